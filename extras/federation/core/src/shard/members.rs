//! Membership changes across all groups of a sharded cluster.
//!
//! An operator changes the membership of the global group, and that entry alone decides the change. The global leader
//! then broadcasts its members until they are voters in its own replica of every group. The leader of each group
//! converges on them using [`next_changes`]. All state is in the logs, so any node may fail at any step.
//!
//! A new node joins as a learner, and becomes a voter in each group once it has caught up (Ongaro's thesis, §4.2.1).

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::{InvalidMembershipChange, Membership, MembershipChange};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::quorum::majority;
use quorumscope_core::types::NodeId;

use super::GroupId;

/// The highest node ID that takes part in leader balancing. Nodes with higher IDs lead only by winning an election.
const MAX_PREFERRED_NODE_ID: u32 = 128;

/// A group's membership, as seen by one replica.
#[derive(Clone, Copy, Debug)]
pub struct GroupMembership<'a> {
    /// The group.
    pub group: GroupId,
    /// The latest configuration in the replica's log.
    pub members: &'a Membership,
    /// Whether the configuration is committed and not joint.
    pub is_settled: bool,
}

impl<'a> GroupMembership<'a> {
    /// Reads the membership from a replica.
    #[must_use]
    pub fn from_replica(group: GroupId, raft: &'a Raft) -> Self {
        let members = raft.membership();
        let log = raft.log();
        let mut uncommitted_entries = log.between(raft.commit_index().next(), log.last_index());
        let is_settled = !members.is_joint() && uncommitted_entries.all(|entry| entry.kind != EntryKind::Configuration);
        Self { group, members, is_settled }
    }
}

/// An operator's membership change request, which is safe to retry. Every added node eventually becomes a voter.
#[derive(Clone, Debug, Default)]
pub struct MemberChange {
    /// The nodes to add.
    pub add: Vec<NodeId>,
    /// Nodes that were already added. The request only waits for them to become voters.
    pub promote: Vec<NodeId>,
    /// The nodes to remove.
    pub remove: Vec<NodeId>,
}

/// The global leader's next action for a [`MemberChange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeStep {
    /// Wait, because a membership change is in progress in the global group.
    Wait,
    /// Propose this change to the global group.
    Propose(Box<MembershipChange>),
    /// No action is needed. The change is committed, and the listed groups have yet to complete it.
    Pending(Vec<GroupId>),
}

/// The reason a [`MemberChange`] was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemberChangeError {
    /// The change is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidMembershipChange),
    /// The new node is not connected to the leader.
    #[error("{0} is not connected; start it and try again")]
    NotConnected(NodeId),
    /// The node was removed earlier and is still a member of this group.
    #[error("{0} is still leaving {1}; try again")]
    Leaving(NodeId, GroupId),
    /// This group would lose its majority.
    #[error("the remaining voters would have no majority in {0}; first start or remove the nodes that are down")]
    NoMajority(GroupId),
}

impl MemberChange {
    /// Returns the next action, given the leader's replicas with the global group first. `highest_known_id` is the
    /// highest node ID known to the leader. Removal is idempotent, so only the removal of a higher ID can be rejected
    /// as unknown.
    ///
    /// # Errors
    /// Returns the reason if the change is invalid or currently unsafe. Nothing is changed in that case.
    pub fn next_step(
        &self,
        groups: &[GroupMembership<'_>],
        highest_known_id: NodeId,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Result<ChangeStep, MemberChangeError> {
        // A removed node remains a member until the group leaves the joint configuration.
        let members = match groups.first() {
            Some(global) if global.is_settled => global.members,
            Some(_) | None => return Ok(ChangeStep::Wait),
        };
        let highest_id = groups.iter().flat_map(|group| group.members.members()).fold(highest_known_id, NodeId::max);
        self.validate(members, highest_id, &is_up)?;

        // If the global group has made the change, wait for the other groups.
        let add: Vec<_> = self.add.iter().copied().filter(|node| !members.contains(*node)).collect();
        let remove: Vec<_> = self.remove.iter().copied().filter(|node| members.contains(*node)).collect();
        if add.is_empty() && remove.is_empty() {
            let pending_groups = groups.iter().filter(|membership| !self.is_complete_in(membership));
            return Ok(ChangeStep::Pending(pending_groups.map(|membership| membership.group).collect()));
        }

        let change = MembershipChange { add, remove, ..MembershipChange::default() };
        members.with_change(&change)?;
        for GroupMembership { group, members, .. } in groups {
            if let Some(node) = change.add.iter().find(|node| members.contains(**node)) {
                return Err(MemberChangeError::Leaving(*node, *group));
            }
            if !change.remove.is_empty() && !keeps_majority_without(members, &change.remove, &is_up) {
                return Err(MemberChangeError::NoMajority(*group));
            }
        }
        Ok(ChangeStep::Propose(Box::new(change)))
    }

    /// Checks the request against the `members` of the global group.
    fn validate(
        &self,
        members: &Membership,
        highest_id: NodeId,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Result<(), MemberChangeError> {
        for node in &self.remove {
            let is_joining = self.add.contains(node) || self.promote.contains(node);
            if *node > highest_id || is_joining {
                return Err(InvalidMembershipChange::IsNoMember(*node).into());
            }
        }
        if let Some(node) = self.promote.iter().find(|node| !members.contains(**node)) {
            return Err(InvalidMembershipChange::IsNoLearner(*node).into());
        }
        if let Some(node) = self.add.iter().find(|node| !is_up(**node)) {
            return Err(MemberChangeError::NotConnected(*node));
        }
        if self.add.is_empty() && self.promote.is_empty() && self.remove.is_empty() {
            return Err(InvalidMembershipChange::Nothing.into());
        }
        Ok(())
    }

    fn is_complete_in(&self, group: &GroupMembership<'_>) -> bool {
        let have_left = !self.remove.iter().any(|node| group.members.contains(*node));
        let have_joined = self.add.iter().chain(&self.promote).all(|node| group.members.is_voter(*node));
        group.is_settled && have_left && have_joined
    }
}

/// Returns whether a majority of the remaining voters is up. Without one, the change could neither finish nor revert.
fn keeps_majority_without(members: &Membership, leaving: &[NodeId], is_up: impl Fn(NodeId) -> bool) -> bool {
    let remaining_voters = members.voters.iter().filter(|voter| !leaving.contains(voter));
    let voter_count = remaining_voters.clone().count() as u32;
    let live_count = remaining_voters.filter(|voter| is_up(**voter)).count() as u32;
    live_count >= majority(voter_count)
}

/// Returns the changes that move a group towards the voter set `target_voters`, in priority order.
///
/// The leader proposes all of them, and Raft accepts the first that it can. Raft rejects the promotion of a learner
/// that has not caught up.
#[must_use]
pub fn next_changes(
    members: &Membership,
    target_voters: &[NodeId],
    is_up: impl Fn(NodeId) -> bool,
) -> Vec<MembershipChange> {
    let mut changes = Vec::new();
    let remove: Vec<_> = members.members().filter(|node| !target_voters.contains(node)).collect();
    if !remove.is_empty() && keeps_majority_without(members, &remove, &is_up) {
        changes.push(MembershipChange { remove, ..MembershipChange::default() });
    }
    let add: Vec<_> = target_voters.iter().copied().filter(|node| !members.contains(*node)).collect();
    if !add.is_empty() {
        changes.push(MembershipChange { add, ..MembershipChange::default() });
    }
    // Check `is_up`, because in an idle group a failed learner still appears to be caught up.
    let learners = members.learners.iter().filter(|node| target_voters.contains(node) && is_up(**node));
    changes.extend(learners.map(|node| MembershipChange { promote: vec![*node], ..MembershipChange::default() }));
    changes
}

/// Returns a group's preferred leaders in priority order, in the format of Raft's `leader_zones`.
///
/// Groups are assigned to the founders round-robin. Nodes added later share the groups whose founder is gone. The order
/// depends only on the founders, so nodes with different views of the membership never transfer leadership back and
/// forth.
#[must_use]
pub fn preferred_leaders(group: GroupId, founders: &[NodeId]) -> Vec<Vec<NodeId>> {
    let mut zones = Vec::new();
    if let Some(founder) = group.preferred_leader(founders) {
        zones.push(vec![founder]);
    }

    let group_number: u32 = if let GroupId::Shard(number) = group { number.into() } else { 0 };
    let founder_count = founders.len() as u32;
    let last_founder = founders.iter().map(|node| node.0).max().unwrap_or(0);
    for rank in 0..founder_count {
        let later_ids = last_founder.saturating_add(1)..=MAX_PREFERRED_NODE_ID;
        let zone: Vec<_> = later_ids.filter(|id| (id + group_number) % founder_count == rank).map(NodeId).collect();
        if !zone.is_empty() {
            zones.push(zone);
        }
    }
    zones
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// Returns every non-empty subset of n1 to n5.
    fn node_subsets() -> impl Iterator<Item = Vec<NodeId>> {
        (1..32_u32).map(|bits| (1..=5_u32).filter(|node| (bits >> (node - 1)) & 1 == 1).map(NodeId).collect())
    }

    #[test]
    fn reconfiguration_reaches_target_without_losing_majority() {
        let cases =
            node_subsets().flat_map(|voters| node_subsets().map(move |live_nodes| (voters.clone(), live_nodes)));
        for (target_voters, live_nodes) in cases {
            let mut members = Membership::from_voters(nodes(&[1, 2, 3]));
            let is_up = |node| live_nodes.contains(&node);
            let has_majority = |members: &Membership| {
                2 * members.voters.iter().filter(|voter| is_up(**voter)).count() > members.voters.len()
            };
            if !has_majority(&members) {
                continue;
            }
            while let Some(change) = next_changes(&members, &target_voters, is_up).first() {
                members = members.with_change(change).unwrap();
                assert!(has_majority(&members), "{members:?} with {live_nodes:?}");
            }
            if target_voters.iter().all(|node| is_up(*node)) {
                assert_eq!(members, Membership::from_voters(target_voters));
            }
        }
    }

    /// Returns the next step when the global group has these members, g1 has n1 to n3, and n3 is down.
    fn next_step_with(change: &MemberChange, global: &Membership) -> Result<ChangeStep, MemberChangeError> {
        let shard = Membership::from_voters(nodes(&[1, 2, 3]));
        let membership =
            |(group, members)| GroupMembership { group, members, is_settled: !Membership::is_joint(members) };
        change.next_step(&[(GroupId::Global, global), (GroupId::Shard(1), &shard)].map(membership), NodeId(4), |node| {
            node.0 != 3
        })
    }

    #[test]
    fn removal_is_idempotent_at_each_step() {
        let change = MemberChange { remove: nodes(&[3]), ..MemberChange::default() };
        let before = Membership::from_voters(nodes(&[1, 2, 3]));
        let Ok(ChangeStep::Propose(proposed)) = next_step_with(&change, &before) else {
            panic!("the removal is not proposed")
        };
        let after = before.with_change(&proposed).unwrap();
        assert_eq!(
            next_step_with(&change, &Membership { outgoing: before.voters, ..after.clone() }),
            Ok(ChangeStep::Wait)
        );
        assert_eq!(next_step_with(&change, &after), Ok(ChangeStep::Pending(vec![GroupId::Shard(1)])));
    }

    #[test]
    fn change_is_rejected_if_invalid_for_any_group() {
        let add = |ids: &[u32]| MemberChange { add: nodes(ids), ..MemberChange::default() };
        let remove = |ids: &[u32]| MemberChange { remove: nodes(ids), ..MemberChange::default() };
        let shard = GroupId::Shard(1);
        let four_voters = Membership::from_voters(nodes(&[1, 2, 3, 4]));
        assert_eq!(
            next_step_with(&remove(&[1]), &four_voters),
            Err(MemberChangeError::NoMajority(shard)),
            "n4 does not vote there yet"
        );
        assert_eq!(
            next_step_with(&add(&[2]), &Membership::from_voters(nodes(&[1]))),
            Err(MemberChangeError::Leaving(NodeId(2), shard))
        );
        assert_eq!(next_step_with(&add(&[3]), &four_voters), Err(MemberChangeError::NotConnected(NodeId(3))));
        assert_eq!(
            next_step_with(&remove(&[5]), &four_voters),
            Err(InvalidMembershipChange::IsNoMember(NodeId(5)).into())
        );
        assert_eq!(
            next_step_with(&MemberChange::default(), &four_voters),
            Err(InvalidMembershipChange::Nothing.into())
        );
    }

    #[test]
    fn preferred_leaders_stay_spread_after_replacing_founders() {
        let leader = |group, present: &[NodeId]| {
            let zones = preferred_leaders(GroupId::Shard(group), &nodes(&[1, 2, 3]));
            zones.into_iter().flatten().find(|node| present.contains(node)).map(|node| node.0)
        };
        assert_eq!([1, 2, 3].map(|group| leader(group, &nodes(&[1, 2, 4]))), [2, 4, 1].map(Some));
        assert_eq!([1, 2, 3].map(|group| leader(group, &[4, 5, 6].map(NodeId))), [5, 4, 6].map(Some));
    }
}
