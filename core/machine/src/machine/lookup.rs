//! Queries of the workflow and cluster machines.
//!
//! A query is read-only, so it can either bypass the log or go through it like a command. It holds a name in the form
//! that [`RawStateMachine::lookup`](super::RawStateMachine::lookup) accepts, and returns the value as text. The key-value
//! store uses `get` instead.

use core::fmt;

use bytes::Bytes;

use super::any::MachineKind;
use super::{cluster, is_word, workflow};

/// The first byte of every encoded query, which distinguishes it from commands.
pub const QUERY_PREFIX: u8 = 0x4C;

/// A query for the value of a name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LookupQuery {
    machine: MachineKind,
    name: String,
}

/// The error for a name that is not valid in the queried state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidName {
    /// The key-value store uses `get` instead of this query.
    #[error("expected a key-value query such as get = \"x\"")]
    Store,
    /// The name is not valid in the workflow state machine.
    #[error("expected a case such as \"c1\", or one of its fields: \"c1/owner\", \"c1/policies\" or \"c1/overlays\"")]
    Case,
    /// The name is not valid in the cluster state machine.
    #[error("expected \"epoch\", \"node/n1\", \"agent/a1\", \"resource/r1\", \"setting/size\" or \"evidence/e1\"")]
    Cluster,
}

impl LookupQuery {
    /// Creates a query for `name` in this kind of state machine.
    ///
    /// # Errors
    /// Fails if `name` can never exist in that state machine, because the result would always be empty.
    pub fn new(machine: MachineKind, name: &str) -> Result<Self, InvalidName> {
        let (prefix, suffix) = name.split_once('/').unwrap_or((name, ""));
        match machine {
            MachineKind::Kv => return Err(InvalidName::Store),
            MachineKind::Workflow => {
                let is_valid = is_word(name) && !prefix.is_empty() && !name.ends_with('/');
                if !is_valid {
                    return Err(InvalidName::Case);
                }
            }
            MachineKind::Cluster => {
                let is_valid = name == "epoch" || (is_word(suffix) && cluster::OBJECT_KINDS.contains(&prefix));
                if !is_valid {
                    return Err(InvalidName::Cluster);
                }
            }
        }
        Ok(Self { machine, name: name.into() })
    }

    /// The kind of state machine to query.
    #[must_use]
    pub fn machine(&self) -> MachineKind {
        self.machine
    }

    /// The name to look up.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Encodes the query for a log entry or a read request.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let machine_prefix = match self.machine {
            MachineKind::Kv => 0,
            MachineKind::Workflow => workflow::COMMAND_PREFIX,
            MachineKind::Cluster => cluster::COMMAND_PREFIX,
        };
        [&[QUERY_PREFIX, machine_prefix], self.name.as_bytes()].concat().into()
    }

    /// Decodes a query. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (machine_prefix, name) = bytes.strip_prefix(&[QUERY_PREFIX])?.split_first()?;
        let machine = match *machine_prefix {
            cluster::COMMAND_PREFIX => MachineKind::Cluster,
            workflow::COMMAND_PREFIX => MachineKind::Workflow,
            _ => return None,
        };
        Self::new(machine, core::str::from_utf8(name).ok()?).ok()
    }

    /// A short label for displaying the query in a log view.
    #[must_use]
    pub fn label(&self) -> String {
        format!("{}?", self.name)
    }
}

impl fmt::Display for LookupQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "get {}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_rejects_invalid_names() {
        let workflow_error = |name| LookupQuery::new(MachineKind::Workflow, name).err();
        assert_eq!(["c1", "c1/owner", "node/n1"].map(workflow_error), [None; 3]);
        assert_eq!(["", "c 1", "/owner", "c1/"].map(workflow_error), [Some(InvalidName::Case); 4]);

        let cluster_error = |name| LookupQuery::new(MachineKind::Cluster, name).err();
        assert_eq!(
            ["epoch", "node/n1", "agent/a1", "resource/r1", "setting/s", "evidence/e"].map(cluster_error),
            [None; 6]
        );
        assert_eq!(
            ["", "n1", "epoch/1", "node/", "node/ n1", "case/c1"].map(cluster_error),
            [Some(InvalidName::Cluster); 6]
        );
        assert_eq!(LookupQuery::new(MachineKind::Kv, "x"), Err(InvalidName::Store));
    }

    #[test]
    fn lookup_decode_rejects_invalid_bytes() {
        let lookup = LookupQuery::new(MachineKind::Cluster, "node/n1").expect("a name");
        let mut bytes = lookup.encode().to_vec();
        assert_eq!(LookupQuery::decode(&bytes), Some(lookup));
        bytes[1] = 0;
        assert_eq!(LookupQuery::decode(&bytes), None);
        assert_eq!(LookupQuery::decode(&[QUERY_PREFIX, cluster::COMMAND_PREFIX, b'n', 0xff]), None);
        assert_eq!(LookupQuery::decode(&[QUERY_PREFIX]), None);
    }
}
