//! The ways in which a peer can know that a node has lost data, and the file in which that node stores the fact.
//!
//! `peer_records` detects a loss. `runtime::own_loss` writes the file, and keeps a node that has it from voting.

use std::fmt;
use std::path::Path;

use quorumscope_core::snapshot::LogBase;
use quorumscope_core::types::{Incarnation, LogIndex, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::small_file;
use super::store::StoreError;

/// Holds the [`LossMark`].
const MARK_FILE: &str = "lost";

/// Evidence that a node has lost data. The message describes that node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Loss {
    /// The node has another store than at its first contact.
    OtherStore,
    /// The node has had a higher incarnation before.
    OldIncarnation { has: Incarnation, seen: Incarnation },
    /// Another process of the node has had this incarnation.
    ClaimedTwice(Incarnation),
    /// The node's logs lack entries that it has acknowledged.
    Entries(Vec<LostEntries>),
}

/// Entries that one replica has acknowledged and lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostEntries {
    /// `None` on a node with one group.
    pub group: Option<u32>,
    /// The term of the acknowledgement.
    pub term: Term,
    /// The last index that the replica had acknowledged.
    pub acknowledged: LogIndex,
    /// The last index that the replica had afterwards.
    pub held: LogIndex,
}

/// A loss that peers have reported to this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LossMark {
    pub(crate) reporters: Vec<NodeId>,
    pub(crate) loss: Loss,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherStore => f.write_str("it had another store before, so its data directory was formatted again"),
            Self::OldIncarnation { has, seen } => {
                write!(f, "its incarnation {has} is below {seen}, so its data directory is an old copy")
            }
            Self::ClaimedTwice(incarnation) => {
                write!(f, "another process claimed its incarnation {incarnation}, so its data directory is a copy")
            }
            Self::Entries(entries) => match entries.first() {
                Some(first) => write!(f, "{first}"),
                None => f.write_str("it has lost entries"),
            },
        }
    }
}

impl fmt::Display for LostEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it acknowledged index {}", self.acknowledged)?;
        if let Some(group) = self.group {
            write!(f, " of group {group}")?;
        }
        write!(f, ", and later held at most {}", self.held)
    }
}

impl fmt::Display for LossMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reporters: Vec<_> = self.reporters.iter().map(NodeId::to_string).collect();
        write!(f, "according to {}, this node has lost data: {}", reporters.join(", "), self.loss)
    }
}

impl LossMark {
    /// Combines the reports of several peers. A loss that no repair can undo takes precedence.
    pub(crate) fn from_reports(reports: Vec<(NodeId, Loss)>) -> Self {
        let reporters = reports.iter().map(|(reporter, _)| *reporter).collect();
        let mut all_entries = Vec::new();
        for (_, loss) in reports {
            match loss {
                Loss::Entries(entries) => all_entries.extend(entries),
                loss => return Self { reporters, loss },
            }
        }
        Self { reporters, loss: Loss::Entries(all_entries) }
    }

    /// The end of the most up-to-date log that `group` is known to have acknowledged.
    pub(crate) fn acknowledged_in(&self, group: Option<u32>) -> Option<LogBase> {
        let Loss::Entries(entries) = &self.loss else { return None };
        let ends = entries.iter().filter(|lost| lost.group == group).map(|lost| (lost.term, lost.acknowledged));
        ends.max().map(|(term, index)| LogBase { index, term })
    }

    /// Reads the mark of a data directory. An unreadable mark still shows that the node has lost data.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, StoreError> {
        small_file::read(&dir.join(MARK_FILE)).map_err(|error| {
            StoreError::ReportedLoss(format!(
                "the file `{MARK_FILE}` shows that this node has lost data, and cannot be read ({error})"
            ))
        })
    }

    pub(crate) fn write(&self, dir: &Path) -> Result<(), StoreError> {
        small_file::write(&dir.join(MARK_FILE), self)
            .map_err(|error| StoreError::Io(format!("writing {MARK_FILE}: {error}")))
    }

    pub(crate) fn remove(dir: &Path) -> Result<(), StoreError> {
        small_file::remove(&dir.join(MARK_FILE))
            .map_err(|error| StoreError::Io(format!("removing {MARK_FILE}: {error}")))
    }
}
