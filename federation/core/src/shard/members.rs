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
const LAST_PREFERRED: u32 = 128;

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
    pub fn of(group: GroupId, raft: &'a Raft) -> Self {
        let (members, mut open) =
            (raft.membership(), raft.log().between(raft.commit_index().next(), raft.log().last_index()));
        Self {
            group,
            members,
            is_settled: !members.is_joint() && open.all(|entry| entry.kind != EntryKind::Configuration),
        }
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
    /// Returns the next action, given the leader's replicas with the global group first. `last` is the highest node ID
    /// known to the leader. Removal is idempotent, so only the removal of a higher ID can be rejected as unknown.
    ///
    /// # Errors
    /// Returns the reason if the change is invalid or currently unsafe. Nothing is changed in that case.
    pub fn step(
        &self,
        groups: &[GroupMembership<'_>],
        last: NodeId,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Result<ChangeStep, MemberChangeError> {
        // A removed node remains a member until the group leaves the joint configuration.
        let Some(members) = groups.first().filter(|global| global.is_settled).map(|global| global.members) else {
            return Ok(ChangeStep::Wait);
        };
        let joining = || self.add.iter().chain(&self.promote);
        let last = groups.iter().flat_map(|seen| seen.members.members()).fold(last, NodeId::max);
        if let Some(node) = self.remove.iter().find(|node| **node > last || joining().any(|other| other == *node)) {
            return Err(InvalidMembershipChange::IsNoMember(*node).into());
        } else if let Some(node) = self.promote.iter().find(|node| !members.contains(**node)) {
            return Err(InvalidMembershipChange::IsNoLearner(*node).into());
        } else if let Some(node) = self.add.iter().find(|node| !is_up(**node)) {
            return Err(MemberChangeError::NotConnected(*node));
        } else if joining().next().is_none() && self.remove.is_empty() {
            return Err(InvalidMembershipChange::Nothing.into());
        }
        let add: Vec<_> = self.add.iter().copied().filter(|node| !members.contains(*node)).collect();
        let remove: Vec<_> = self.remove.iter().copied().filter(|node| members.contains(*node)).collect();
        if add.is_empty() && remove.is_empty() {
            let is_done = |GroupMembership { members, is_settled, .. }: &GroupMembership<'_>| {
                let have_left = !self.remove.iter().any(|node| members.contains(*node));
                *is_settled && have_left && joining().all(|node| members.is_voter(*node))
            };
            return Ok(ChangeStep::Pending(
                groups.iter().filter(|seen| !is_done(seen)).map(|seen| seen.group).collect(),
            ));
        }
        let change = MembershipChange { add, remove, ..MembershipChange::default() };
        members.after(&change)?;
        for GroupMembership { group, members, .. } in groups {
            if let Some(node) = change.add.iter().find(|node| members.contains(**node)) {
                return Err(MemberChangeError::Leaving(*node, *group));
            } else if !change.remove.is_empty() && !can_spare(members, &change.remove, &is_up) {
                return Err(MemberChangeError::NoMajority(*group));
            }
        }
        Ok(ChangeStep::Propose(Box::new(change)))
    }
}

/// Returns whether a majority of the remaining voters is up. Without one, the change could neither finish nor revert.
fn can_spare(members: &Membership, leaving: &[NodeId], is_up: impl Fn(NodeId) -> bool) -> bool {
    let staying = || members.voters.iter().filter(|voter| !leaving.contains(voter));
    staying().filter(|voter| is_up(**voter)).count() as u32 >= majority(staying().count() as u32)
}

/// Returns the changes that move a group towards the voter set `wanted`, in priority order.
///
/// The leader proposes all of them, and Raft accepts the first that it can. Raft rejects the promotion of a learner
/// that has not caught up.
#[must_use]
pub fn next_changes(members: &Membership, wanted: &[NodeId], is_up: impl Fn(NodeId) -> bool) -> Vec<MembershipChange> {
    let (mut changes, none) = (Vec::new(), MembershipChange::default);
    let remove: Vec<_> = members.members().filter(|node| !wanted.contains(node)).collect();
    if !remove.is_empty() && can_spare(members, &remove, &is_up) {
        changes.push(MembershipChange { remove, ..none() });
    }
    let add: Vec<_> = wanted.iter().copied().filter(|node| !members.contains(*node)).collect();
    if !add.is_empty() {
        changes.push(MembershipChange { add, ..none() });
    }
    // Check `is_up`, because in an idle group a failed learner still appears to be caught up.
    let learners = members.learners.iter().filter(|node| wanted.contains(node) && is_up(**node));
    changes.extend(learners.map(|node| MembershipChange { promote: vec![*node], ..none() }));
    changes
}

/// Returns a group's preferred leaders in priority order, in the format of Raft's `leader_zones`.
///
/// Groups are assigned to the founders round-robin. Nodes added later share the groups whose founder is gone. The order
/// depends only on the founders, so nodes with different views of the membership never transfer leadership back and
/// forth.
#[must_use]
pub fn preferred_leaders(group: GroupId, founders: &[NodeId]) -> Vec<Vec<NodeId>> {
    let turn = if let GroupId::Shard(number) = group { number.into() } else { 0 };
    let (count, last) = (founders.len() as u32, founders.iter().map(|node| node.0).max().unwrap_or(0));
    let later = |rank| (last.saturating_add(1)..=LAST_PREFERRED).filter(move |node| (node + turn) % count == rank);
    let zones = (0..count).map(|rank| later(rank).map(NodeId).collect::<Vec<_>>()).filter(|zone| !zone.is_empty());
    group.preferred_leader(founders).map(|founder| vec![founder]).into_iter().chain(zones).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(bits: u32) -> Vec<NodeId> {
        (1..=5).filter(|node| bits >> (node - 1) & 1 == 1).map(NodeId).collect()
    }

    #[test]
    fn reconfiguration_reaches_target_without_losing_majority() {
        for (wanted, up) in (1..32).flat_map(|wanted| (1..32).map(move |up| (nodes(wanted), nodes(up)))) {
            let (mut members, is_up) = (Membership::of(nodes(0b111)), |node| up.contains(&node));
            let has_majority =
                |it: &Membership| 2 * it.voters.iter().filter(|it| is_up(**it)).count() > it.voters.len();
            if !has_majority(&members) {
                continue;
            }
            while let Some(change) = next_changes(&members, &wanted, is_up).first() {
                members = members.after(change).unwrap();
                assert!(has_majority(&members), "{members:?} with {up:?}");
            }
            if wanted.iter().all(|node| is_up(*node)) {
                assert_eq!(members, Membership::of(wanted));
            }
        }
    }

    /// Returns the next step when the global group has these members, g1 has n1 to n3, and n3 is down.
    fn step(change: &MemberChange, global: &Membership) -> Result<ChangeStep, MemberChangeError> {
        let shard = Membership::of(nodes(0b111));
        let seen = |(group, members)| GroupMembership { group, members, is_settled: !Membership::is_joint(members) };
        change.step(&[(GroupId::Global, global), (GroupId::Shard(1), &shard)].map(seen), NodeId(4), |node| node.0 != 3)
    }

    #[test]
    fn removal_is_idempotent_at_each_step() {
        let (change, before) =
            (MemberChange { remove: nodes(0b100), ..MemberChange::default() }, Membership::of(nodes(0b111)));
        let Ok(ChangeStep::Propose(proposed)) = step(&change, &before) else { panic!("the removal is not proposed") };
        let after = before.after(&proposed).unwrap();
        assert_eq!(step(&change, &Membership { outgoing: before.voters, ..after.clone() }), Ok(ChangeStep::Wait));
        assert_eq!(step(&change, &after), Ok(ChangeStep::Pending(vec![GroupId::Shard(1)])));
    }

    #[test]
    fn change_is_rejected_if_invalid_for_any_group() {
        let add = |bits| MemberChange { add: nodes(bits), ..MemberChange::default() };
        let remove = |bits| MemberChange { remove: nodes(bits), ..MemberChange::default() };
        let (shard, four) = (GroupId::Shard(1), Membership::of(nodes(0b1111)));
        assert_eq!(step(&remove(0b1), &four), Err(MemberChangeError::NoMajority(shard)), "n4 does not vote there yet");
        assert_eq!(step(&add(0b10), &Membership::of(nodes(0b1))), Err(MemberChangeError::Leaving(NodeId(2), shard)));
        assert_eq!(step(&add(0b100), &four), Err(MemberChangeError::NotConnected(NodeId(3))));
        assert_eq!(step(&remove(0b10000), &four), Err(InvalidMembershipChange::IsNoMember(NodeId(5)).into()));
        assert_eq!(step(&MemberChange::default(), &four), Err(InvalidMembershipChange::Nothing.into()));
    }

    #[test]
    fn preferred_leaders_stay_spread_after_replacing_founders() {
        let leader = |group, present: &[NodeId]| {
            let zones = preferred_leaders(GroupId::Shard(group), &nodes(0b111));
            zones.into_iter().flatten().find(|node| present.contains(node)).map(|node| node.0)
        };
        assert_eq!([1, 2, 3].map(|group| leader(group, &nodes(0b1011))), [2, 4, 1].map(Some));
        assert_eq!([1, 2, 3].map(|group| leader(group, &[4, 5, 6].map(NodeId))), [5, 4, 6].map(Some));
    }
}
