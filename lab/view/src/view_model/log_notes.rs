//! The state that governs a node's log: its configuration in Raft, and its watermarks and checkpoint in PBFT.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::protocols::pbft::ReplicaStatus;
use quorumscope_core::quorum::majority;
use quorumscope_core::record::{Detail, Role};
use quorumscope_core::types::NodeId;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::NodeView;

use super::{Seat, SeatRow, is_running};
use crate::View;
use crate::text::text;

/// The maximum number of nodes or sequence numbers that fit into a note.
const MAX_ITEMS: usize = 8;

/// A short list of nodes or sequence numbers between two labels: `old n1 n2 n3 ✓ majority`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogNote {
    /// The text before the items.
    pub title: String,
    /// The nodes, as in a tally.
    pub seats: Vec<(NodeId, Seat)>,
    /// The name of each sequence number, and whether it is in use.
    pub slots: Vec<(String, bool)>,
    /// The text after the items. May be empty.
    pub result: String,
    /// Whether the node can proceed. `None` if it is not counting.
    pub is_met: Option<bool>,
}

/// The meaning of an item that counts. `None` if the logs get no notes: they appear only in small clusters, and only
/// once membership changes or checkpoints matter.
#[must_use]
pub fn log_note_legend(view: &View) -> Option<&'static str> {
    if view.nodes.len() > MAX_ITEMS {
        return None;
    }
    if view.protocol_name() == ProtocolName::Raft {
        let has_change = |node: &NodeView| node.log.iter().any(|entry| entry.kind == EntryKind::Configuration);
        return view.nodes.values().any(has_change).then_some("acknowledged the last entry, or voted");
    }
    let mut replicas = view.nodes.values().filter_map(pbft_status);
    let checkpoints_matter = replicas.any(|replica| replica.checkpoint.0 > 0 || has_small_window(replica));
    checkpoints_matter.then_some("in use, or signed; h, H: watermarks")
}

/// The notes of one node, if [`log_note_legend`] says that the logs have any.
#[must_use]
pub fn log_notes(view: &View, id: NodeId) -> Vec<LogNote> {
    let Some(node) = view.nodes.get(&id).filter(|node| is_running(node)) else { return Vec::new() };
    if let Some(replica) = pbft_status(node) {
        let mut notes = vec![watermark_note(replica)];
        if replica.checkpoint.0 > 0 {
            notes.push(checkpoint_note(replica, &view.voters));
        }
        return notes;
    }
    let members = view.members_at(node);
    if members.is_joint() {
        vec![
            configuration_note("old", &members.outgoing, id, node),
            configuration_note("new", &members.voters, id, node),
        ]
    } else {
        vec![configuration_note("voters", &members.voters, id, node)]
    }
}

/// A leader counts the `voters` that have its last entry, and a candidate those that voted for it (Raft paper, §6).
fn configuration_note(title: &str, voters: &[NodeId], id: NodeId, node: &NodeView) -> LogNote {
    let status = &node.status;
    let last_index = node.last_index();
    let is_counted = |voter: NodeId| match status.role {
        Role::Leader if voter == id => status.durable >= last_index,
        Role::Leader => status.progress.iter().any(|progress| progress.node == voter && progress.matched >= last_index),
        Role::PreCandidate | Role::Candidate => status.votes.contains(&(voter, true)),
        Role::Follower | Role::Learner | Role::Observer | Role::Edge => false,
    };
    let counted: Vec<NodeId> = voters.iter().copied().filter(|voter| is_counted(*voter)).collect();
    let row = SeatRow::new(title, voters, &counted, majority(voters.len() as u32));
    let is_majority = row.has_quorum();
    let note = LogNote { title: row.label, seats: row.seats, ..LogNote::default() };
    if !matches!(status.role, Role::Leader | Role::PreCandidate | Role::Candidate) {
        return note;
    }

    let result = if is_majority { "✓ majority" } else { "too few" };
    LogNote { result: result.into(), is_met: Some(is_majority), ..note }
}

/// The sequence numbers between the watermarks (PBFT paper, §4.3).
fn watermark_note(replica: &ReplicaStatus) -> LogNote {
    let low = replica.stable.0;
    let high = replica.high_watermark.0;
    let is_used = |number| replica.slots.iter().any(|slot| slot.sequence.0 == number && slot.hash.is_some());
    let mut slots = Vec::new();
    if has_small_window(replica) {
        for previous in low..high {
            let number = previous + 1;
            slots.push((text!("s{number}", number), is_used(number)));
        }
    }

    let is_full = is_used(high);
    let result = if replica.executed.0 >= high && replica.waiting > 0 {
        text!("H={high}, {count} waiting", high, count = replica.waiting)
    } else {
        text!("H={high}", high)
    };
    let is_met = if is_full { Some(false) } else { None };
    LogNote { title: text!("h={low}", low), seats: Vec::new(), slots, result, is_met }
}

/// The signers of the replica's latest checkpoint.
fn checkpoint_note(replica: &ReplicaStatus, voters: &[NodeId]) -> LogNote {
    let is_stable = replica.checkpoint <= replica.stable;
    LogNote {
        title: text!("checkpoint s{number}", number = replica.checkpoint.0),
        seats: Seat::for_voters(voters, &replica.checkpoint_signers),
        slots: Vec::new(),
        result: if is_stable { "✓ stable" } else { "too few" }.into(),
        is_met: Some(is_stable),
    }
}

fn has_small_window(replica: &ReplicaStatus) -> bool {
    let size = replica.high_watermark.0.saturating_sub(replica.stable.0);
    (1..=MAX_ITEMS as u64).contains(&size)
}

fn pbft_status(node: &NodeView) -> Option<&ReplicaStatus> {
    if let Detail::Pbft(replica) = node.status.detail.as_deref()? { Some(replica) } else { None }
}
