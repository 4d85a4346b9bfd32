//! Membership changes in a sharded cluster. `shard::members` decides each step, and this module
//! submits it to the groups.

use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Input, Role};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_federation::shard::GroupId;
use quorumscope_federation::shard::members::{
    ChangeStep, GroupMembership, MemberChange, MemberChangeError, next_changes,
};
use serde::{Deserialize, Serialize};

use super::{Handle, RequestError, wire_id};
use quorumscope_node::runtime::{self, groups::Groups};

/// The target membership for all groups, sent by the global group's leader in `term`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TargetMembers {
    term: Term,
    nodes: Vec<NodeId>,
}

/// The progress of a membership change, as seen by the global group's leader.
#[derive(Debug)]
pub(crate) enum ChangeProgress {
    /// This node is not the global group's leader. Contains the leader, if known.
    NotLeader(Option<NodeId>),
    /// The global group has not committed the change yet.
    Proposed,
    /// The global group has committed the change. The other groups follow automatically.
    Committed {
        /// A commit index of the global group that includes the change.
        index: LogIndex,
        /// The members of the global group.
        members: Membership,
        /// The groups that have not completed the change.
        pending: Vec<GroupId>,
    },
}

impl Handle {
    /// Starts a membership change unless it is already under way. Call it repeatedly to poll the progress.
    pub(crate) async fn change_members(
        &self,
        change: MemberChange,
    ) -> Result<Result<ChangeProgress, MemberChangeError>, RequestError> {
        self.on_event_loop(move |_, groups| advance_change(groups, &change)).await
    }
}

/// The replicas of all groups but the local one. The global group comes first.
fn shared_replicas(groups: &Groups) -> impl Iterator<Item = (GroupId, &Raft)> {
    groups.iter().filter_map(|group| Some((group_from_wire_id(group.id())?, group.protocol())))
}

/// The inverse of [`wire_id`]. Returns `None` for a local group.
fn group_from_wire_id(id: runtime::GroupId) -> Option<GroupId> {
    match u16::try_from(id.0).ok()? {
        0 => Some(GroupId::Global),
        shard => Some(GroupId::Shard(shard)),
    }
}

/// This node and all connected peers.
fn list_reachable_nodes(groups: &Groups) -> Vec<NodeId> {
    groups.peers().list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node).chain([groups.node]).collect()
}

fn advance_change(groups: &mut Groups, request: &MemberChange) -> Result<ChangeProgress, MemberChangeError> {
    let Some((_, global)) = shared_replicas(groups).next() else { return Ok(ChangeProgress::NotLeader(None)) };
    if global.role() != Role::Leader {
        return Ok(ChangeProgress::NotLeader(global.leader()));
    }

    let memberships: Vec<_> =
        shared_replicas(groups).map(|(id, raft)| GroupMembership::from_replica(id, raft)).collect();
    let reachable_nodes = list_reachable_nodes(groups);
    let highest_known_id = groups.peers().list().last().map_or(groups.node, |peer| peer.node);
    match request.next_step(&memberships, highest_known_id, |node| reachable_nodes.contains(&node))? {
        ChangeStep::Pending(pending) => {
            return Ok(ChangeProgress::Committed {
                index: global.commit_index(),
                members: global.membership().clone(),
                pending,
            });
        }
        ChangeStep::Propose(change) => groups.submit(wire_id(GroupId::Global), Input::Reconfigure(change)),
        ChangeStep::Wait => {}
    }
    Ok(ChangeProgress::Proposed)
}

/// If this node leads the global group and some group's membership differs, returns the target and its recipients.
///
/// The recipients include removed nodes, because one of them may still lead a group.
pub(super) fn target_to_broadcast(groups: &Groups) -> Option<(TargetMembers, Vec<NodeId>)> {
    let (_, global) = shared_replicas(groups).next()?;
    if global.role() != Role::Leader {
        return None;
    }

    let nodes: Vec<_> = global.membership().members().collect();
    let differs_from_target = |raft: &Raft| raft.membership().voters != nodes || !raft.membership().learners.is_empty();
    let is_due = shared_replicas(groups).any(|(_, raft)| differs_from_target(raft))
        && GroupMembership::from_replica(GroupId::Global, global).is_settled;
    if !is_due {
        return None;
    }
    Some((TargetMembers { term: global.current_term(), nodes }, list_reachable_nodes(groups)))
}

/// Moves each group that this node leads one step toward `target`. Ignores a target from a deposed leader.
pub(super) fn reconcile(groups: &mut Groups, target: &TargetMembers) {
    if shared_replicas(groups).next().is_none_or(|(_, global)| target.term < global.current_term()) {
        return;
    }
    let reachable_nodes = list_reachable_nodes(groups);
    let mut changes_by_group = Vec::new();
    for (id, raft) in shared_replicas(groups) {
        if raft.role() == Role::Leader {
            let changes = next_changes(raft.membership(), &target.nodes, |node| reachable_nodes.contains(&node));
            changes_by_group.push((id, changes));
        }
    }
    for (id, changes) in changes_by_group {
        for change in changes {
            groups.submit(wire_id(id), Input::Reconfigure(Box::new(change)));
        }
    }
}
