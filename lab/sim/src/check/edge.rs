//! Checks that an edge node holds exactly its subscribed part of the state.
//!
//! For each edge, a reference machine applies the oracle's committed entries, with their bodies, up to the edge's
//! index. The committed configuration at that index defines the edge's part. The check does not depend on the messages
//! or the snapshot that the edge received.
//!
//! The reference machine applies each entry once. If the edge restarts from an older snapshot, the machine replays from
//! the first entry.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::Names;
use quorumscope_core::types::{LogIndex, NodeId};

use super::oracle::{Decided, Finding, vec_index};
use super::property::EDGE_STATE;

/// The full state at an edge's applied index.
#[derive(Clone, Debug)]
pub(super) struct ReferenceState {
    applied: LogIndex,
    machine: Sessions<AnyMachine>,
    members: Membership,
}

impl ReferenceState {
    /// Creates the reference state before the first entry. `machine` must be empty.
    pub(super) fn new(machine: Sessions<AnyMachine>) -> Self {
        Self { applied: LogIndex::ZERO, machine, members: Membership::default() }
    }

    /// Returns whether the reference state has not advanced past `index`.
    pub(super) fn is_at_or_before(&self, index: LogIndex) -> bool {
        self.applied <= index
    }

    /// Applies the committed entries up to `through`. Returns false if the oracle lacks some.
    pub(super) fn advance(&mut self, decided: &[Decided], through: LogIndex) -> bool {
        let Some(unapplied) = decided.get(vec_index(self.applied.next())..vec_index(through.next())) else {
            return false;
        };
        for entry in unapplied.iter().map(|decided| &decided.entry) {
            match entry.kind {
                EntryKind::Command => {
                    self.machine.apply(entry.index, entry.log_time, entry.client, entry.number, &entry.payload);
                }
                EntryKind::Elided | EntryKind::NoOp | EntryKind::Tick => self.machine.advance(entry.log_time),
                EntryKind::Configuration => {
                    self.machine.advance(entry.log_time);
                    self.members = Membership::decode(&entry.payload).unwrap_or_default();
                }
            }
        }
        self.applied = through;
        true
    }

    /// Compares an edge's state with its part of the full state, if the configuration lists the edge.
    pub(super) fn compare(&self, node: NodeId, state: &Sessions<AnyMachine>, names: &Names) -> Option<Finding> {
        let edge = self.members.edge(node)?;
        let projection = self.machine.project(&edge.ranges);
        if projection.digest() == state.digest() {
            return None;
        }
        let component = if projection.machine() == state.machine() { "sessions" } else { "state" };
        let detail = format!(
            "the {component} of {node} at index {} is {}, but its subscribed part of the full state is {}",
            self.applied,
            state.digest(),
            projection.digest(),
            node = names.node(node)
        );
        Some((EDGE_STATE, detail))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorumscope_core::edge::Edge;
    use quorumscope_core::entry::Entry;
    use quorumscope_core::machine::any::AnyCommand;
    use quorumscope_core::machine::kv::Operation;
    use quorumscope_core::machine::range_of;
    use quorumscope_core::machine::session::Payload;
    use quorumscope_core::types::RequestNumber;

    use super::super::raft::testing::log_with_terms;
    use super::*;

    const EDGE: NodeId = NodeId(4);

    /// Builds a committed log that opens a session, sets x and y, and adds n4 as an edge node subscribed to x.
    fn committed_log() -> Vec<Decided> {
        let set = |key: &str| AnyCommand::Kv(Operation::Set { key: key.into(), value: "1".into() }).encode();
        let command =
            |key| Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(0), command: set(key) }.encode();
        let edges = vec![Edge::new(EDGE, [range_of("x")])];
        let members = Membership { edges, ..Membership::from_voters(vec![NodeId(1)]) };
        let payloads = [Payload::Open.encode(), command("x"), command("y"), members.encode()];
        let entries = log_with_terms(&[1, 1, 1, 1]);
        let entries = entries.iter().zip(payloads).map(|(entry, payload)| {
            let kind = if entry.index == LogIndex(4) { EntryKind::Configuration } else { EntryKind::Command };
            Entry { kind, payload, client: quorumscope_core::types::ClientId(1), ..Entry::clone(entry) }
        });
        entries.map(|entry| Decided { in_term: entry.term, entry: Arc::new(entry) }).collect()
    }

    #[test]
    fn edge_state_must_equal_its_projection() {
        let committed = committed_log();
        let mut reference = ReferenceState::new(Sessions::default());
        assert!(!reference.advance(&committed, LogIndex(5)), "entries unknown to the oracle are not compared");
        assert!(reference.advance(&committed, LogIndex(4)));
        let full_state = reference.machine.clone();
        let violation = |ranges: &[u64]| {
            reference.compare(EDGE, &full_state.project(ranges), Names::NONE).map(|(property, _)| property)
        };
        assert_eq!(violation(&[range_of("x")]), None);
        assert_eq!(violation(&[range_of("y")]), Some(EDGE_STATE));
        assert_eq!(
            violation(&[range_of("x"), range_of("y")]),
            Some(EDGE_STATE),
            "the edge holds keys outside its range"
        );
        assert_eq!(violation(&[]), Some(EDGE_STATE));
        assert_eq!(
            reference.compare(NodeId(5), &full_state, Names::NONE).map(|(property, _)| property),
            None,
            "n5 is not an edge"
        );
        assert!(reference.is_at_or_before(LogIndex(4)) && !reference.is_at_or_before(LogIndex(3)));
    }
}
