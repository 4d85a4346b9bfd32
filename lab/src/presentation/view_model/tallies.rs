//! The state that governs a node's log: its configuration in Raft, and its watermarks and checkpoint in PBFT.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::protocols::pbft::ReplicaStatus;
use quorumscope_core::quorum::majority;
use quorumscope_core::record::{Detail, Role};
use quorumscope_core::types::NodeId;

use super::is_running;
use crate::protocols::ProtocolName;
use crate::text::text;
use crate::view::{NodeView, View};

/// The maximum number of nodes or sequence numbers that fit into a tally.
const MAX_ITEMS: usize = 8;

/// A short list of nodes or sequence numbers between two labels: `old n1 n2 n3 ✓ majority`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    /// The text before the items.
    pub title: String,
    /// The name of each item, and whether it counts.
    pub items: Vec<(String, bool)>,
    /// The text after the items. May be empty.
    pub result: String,
    /// Whether the node can proceed. `None` if it is not counting.
    pub is_met: Option<bool>,
}

/// The meaning of an item that counts. `None` if the logs get no tallies: they appear only in small clusters, and only
/// once membership changes or checkpoints matter.
#[must_use]
pub fn tally_legend(view: &View) -> Option<&'static str> {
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

/// The tallies of one node, if [`tally_legend`] says that the logs have any.
#[must_use]
pub fn tallies(view: &View, id: NodeId) -> Vec<Tally> {
    let Some(node) = view.nodes.get(&id).filter(|node| is_running(node)) else { return Vec::new() };
    if let Some(replica) = pbft_status(node) {
        let mut tallies = vec![watermark_tally(replica)];
        if replica.checkpoint.0 > 0 {
            tallies.push(checkpoint_tally(replica, &view.voters));
        }
        return tallies;
    }
    let members = view.members_at(node);
    if members.is_joint() {
        vec![
            configuration_tally("old", &members.outgoing, id, node),
            configuration_tally("new", &members.voters, id, node),
        ]
    } else {
        vec![configuration_tally("voters", &members.voters, id, node)]
    }
}

/// A leader counts the `voters` that have its last entry, and a candidate those that voted for it (Raft paper, §6).
fn configuration_tally(title: &str, voters: &[NodeId], id: NodeId, node: &NodeView) -> Tally {
    let status = &node.status;
    let last_index = node.last_index();
    let is_counted = |voter: NodeId| match status.role {
        Role::Leader if voter == id => status.durable >= last_index,
        Role::Leader => status.progress.iter().any(|progress| progress.node == voter && progress.matched >= last_index),
        Role::PreCandidate | Role::Candidate => status.votes.contains(&(voter, true)),
        Role::Follower | Role::Learner | Role::Observer | Role::Edge => false,
    };
    let items = node_items(voters, &is_counted);
    if !matches!(status.role, Role::Leader | Role::PreCandidate | Role::Candidate) {
        return Tally { title: title.into(), items, result: String::new(), is_met: None };
    }

    let count = items.iter().filter(|(_, is_counted)| *is_counted).count();
    let is_majority = count as u32 >= majority(voters.len() as u32);
    let result = if is_majority { "✓ majority" } else { "too few" };
    Tally { title: title.into(), items, result: result.into(), is_met: Some(is_majority) }
}

/// The sequence numbers between the watermarks (PBFT paper, §4.3).
fn watermark_tally(replica: &ReplicaStatus) -> Tally {
    let low = replica.stable.0;
    let high = replica.high_watermark.0;
    let is_used = |number| replica.slots.iter().any(|slot| slot.sequence.0 == number && slot.hash.is_some());
    let mut items = Vec::new();
    if has_small_window(replica) {
        for previous in low..high {
            let number = previous + 1;
            items.push((text!("s{number}", number), is_used(number)));
        }
    }

    let is_full = is_used(high);
    let result = if replica.executed.0 >= high && replica.waiting > 0 {
        text!("H={high}, {count} waiting", high, count = replica.waiting)
    } else {
        text!("H={high}", high)
    };
    let is_met = if is_full { Some(false) } else { None };
    Tally { title: text!("h={low}", low), items, result, is_met }
}

/// The signers of the replica's latest checkpoint.
fn checkpoint_tally(replica: &ReplicaStatus, voters: &[NodeId]) -> Tally {
    let is_stable = replica.checkpoint <= replica.stable;
    Tally {
        title: text!("checkpoint s{number}", number = replica.checkpoint.0),
        items: node_items(voters, &|voter| replica.checkpoint_signers.contains(&voter)),
        result: if is_stable { "✓ stable" } else { "too few" }.into(),
        is_met: Some(is_stable),
    }
}

fn node_items(nodes: &[NodeId], is_counted: &dyn Fn(NodeId) -> bool) -> Vec<(String, bool)> {
    nodes.iter().map(|node| (node.to_string(), is_counted(*node))).collect()
}

fn has_small_window(replica: &ReplicaStatus) -> bool {
    let size = replica.high_watermark.0.saturating_sub(replica.stable.0);
    (1..=MAX_ITEMS as u64).contains(&size)
}

fn pbft_status(node: &NodeView) -> Option<&ReplicaStatus> {
    if let Detail::Pbft(replica) = node.status.detail.as_deref()? { Some(replica) } else { None }
}
