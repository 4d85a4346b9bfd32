//! The contents of a node's state machine at the cursor.
//!
//! Records carry entries and state digests, but not the state. This module replays the applied entries, and shows the
//! result only if its digest matches. It looks up compacted or elided entries among all recorded writes. For an edge it
//! rebuilds the full state and shows the subscribed part.

use std::sync::Arc;

use quorumscope_core::entry::{Entry, EntryKind, EntryRef};
use quorumscope_core::machine::any::{AnyCommand, AnyMachine};
use quorumscope_core::machine::session::{Payload, Sessions, signed_request_id};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::sim::MachineSetup;

use crate::View;

/// The longest log that is replayed for display. A longer replay would take more than one animation frame.
pub const MAX_REPLAYED_INDEX: LogIndex = LogIndex(5_000);

/// A node's applied index and its state at that index, as name-value pairs; `None` if the state cannot be rebuilt,
/// as with an application's state machine. `lookup_entry` looks up full committed entries that are missing from the
/// node's log.
pub fn replay_node_state(
    view: &View,
    id: NodeId,
    lookup_entry: impl Fn(LogIndex) -> Option<Arc<Entry>>,
) -> Option<(LogIndex, Vec<(String, String)>)> {
    let node = view.nodes.get(&id)?;
    let (applied_index, digest) = node.state.filter(|(applied_index, _)| *applied_index <= MAX_REPLAYED_INDEX)?;
    let mut entries = Vec::new();
    for index in (1..=applied_index.0).map(LogIndex) {
        let logged_entry = node.entry(index).filter(|entry| entry.kind != EntryKind::Elided).cloned();
        entries.push(logged_entry.or_else(|| lookup_entry(index))?);
    }

    let (command, is_session_preopened) = first_command(&entries)?;
    // A session without an opening entry has been open since the start of the run. A signed read has no session.
    let open_sessions = if is_session_preopened { view.clients.keys().copied().max() } else { None };
    let mut sessions =
        MachineSetup { kind: command.kind()?, open_sessions, ..MachineSetup::default() }.initial_machine();
    replay(&mut sessions, &entries);
    if let Some(edge) = view.members_at(node).edge(id) {
        sessions = sessions.project(&edge.ranges);
    }

    if sessions.digest() != digest {
        return None;
    }
    Some((applied_index, sessions.machine().rows()))
}

/// The first command among `entries`, and whether its session has been open since the start of the run.
pub(crate) fn first_command(entries: &[Arc<Entry>]) -> Option<(AnyCommand, bool)> {
    entries.iter().find_map(|entry| match Payload::decode(&entry.payload)? {
        Payload::Command { command, session, .. } if entry.kind == EntryKind::Command => {
            let command = AnyCommand::decode(&command)?;
            let is_session_preopened = session == LogIndex::ZERO && signed_request_id(&entry.payload).is_none();
            Some((command, is_session_preopened))
        }
        Payload::Command { .. }
        | Payload::Open
        | Payload::OpenFor { .. }
        | Payload::Close
        | Payload::RaiseFormat { .. } => None,
    })
}

/// Applies committed entries as a node does.
pub(crate) fn replay(sessions: &mut Sessions<AnyMachine>, entries: &[Arc<Entry>]) {
    for entry in entries {
        let (client, number) = signed_request_id(&entry.payload).unwrap_or((entry.client, entry.number));
        sessions.apply_entry(EntryRef { client, number, ..entry.borrowed() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::View;
    use quorumscope_core::record::Body;
    use quorumscope_core::types::Time;
    use quorumscope_lab::scenario::{Run, Scenario};

    fn states_at(scenario: &str, milliseconds: u64) -> Vec<Vec<(String, String)>> {
        let scenario = Scenario::from_toml(scenario).expect("it is a scenario");
        let mut run = Run::new(&scenario).expect("it can run");
        run.run_until(Time(milliseconds * 1_000));
        let mut view = View::default();
        let mut written_entries = Vec::new();
        for record in run.take_records() {
            view.fold(&record);
            if let Body::WriteBegan(write) = &record.body {
                written_entries.extend(write.append.shared().filter(|entry| entry.kind != EntryKind::Elided));
            }
        }
        let committed_entry = |index: LogIndex| {
            let term = view.decided.get(&index)?;
            written_entries.iter().find(|entry| entry.index == index && entry.term == *term).cloned()
        };
        let states = view.nodes.keys().filter_map(|node| replay_node_state(&view, *node, committed_entry));
        states.map(|(_, rows)| rows).collect()
    }

    fn row(name: &str, value: &str) -> (String, String) {
        (name.into(), value.into())
    }

    #[test]
    fn state_shows_keys_until_they_expire() {
        let ttl = include_str!("../../../scenarios/ttl.toml");
        assert_eq!(states_at(ttl, 1_500), vec![vec![row("x", "1"), row("y", "2")]; 3]);
        assert_eq!(states_at(ttl, 2_900), vec![vec![row("y", "2")]; 3]);
    }

    #[test]
    fn state_replays_with_preopened_sessions() {
        let paxos = include_str!("../../../scenarios/paxos-single-decree.toml");
        assert_eq!(states_at(paxos, 200), vec![vec![row("x", "1")]; 3]);
    }

    #[test]
    fn state_includes_entries_compacted_into_snapshot() {
        let snapshot = include_str!("../../../scenarios/snapshot.toml");
        let states = states_at(snapshot, 7_900);
        assert_eq!(states.len(), 3);
        assert!(states.iter().all(|rows| rows.contains(&row("z", "while n3 was down"))));
    }

    #[test]
    fn edge_shows_only_subscribed_keys() {
        let edge = include_str!("../../../scenarios/edge.toml");
        let cart = [row("cart/1", "apple"), row("cart/2", "pear")];
        let all_keys = [cart.as_slice(), &[row("user", "bob")]].concat();
        assert_eq!(states_at(edge, 2_900), [all_keys.clone(), all_keys.clone(), all_keys, cart.to_vec()]);
        // The edge has resynchronized with a different range.
        assert_eq!(states_at(edge, 6_900).last(), Some(&vec![row("user", "bob")]));
    }

    #[test]
    fn workflow_and_cluster_states_list_named_rows() {
        let workflow = states_at(include_str!("../../../scenarios/workflow.toml"), 4_900);
        let case = ["c1", "c1/policies", "c1/overlays", "c1/owner"].map(String::from);
        assert_eq!(workflow[0].iter().map(|(name, _)| name.clone()).collect::<Vec<_>>(), case);
        let cluster = states_at(include_str!("../../../scenarios/cluster-state.toml"), 4_900);
        assert!(cluster[0].contains(&row("epoch", "2")) && cluster[0].contains(&row("setting/size", "big v1")));
        assert!(cluster[0].contains(&row("node/b", "zone-2 0/8 slashed 3 quarantined lied")));
    }
}
