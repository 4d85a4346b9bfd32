//! How do all groups come to have the same nodes?
//!
//! An operator changes the members of the global group, and that entry is the whole decision. The leader of the global
//! group then sends its members to all nodes until its own replica of each group has them as voters. The leader of each
//! group takes the [`next_changes`] towards them. No node keeps anything beside the logs, so any node may die at any step.
//!
//! A new node is a learner first, and gets its vote in each group once it has caught up there (Ongaro's thesis, §4.2.1).

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::{InvalidChange, Membership, MembershipChange};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::quorum::majority;
use quorumscope_core::types::NodeId;

use super::GroupId;

/// Nodes up to this number take part in the spreading of the leaders. Later ones lead only when they win an election.
const LAST_PREFERRED: u32 = 128;

/// The members of a group, as one replica has them.
#[derive(Clone, Copy, Debug)]
pub struct Seen<'a> {
    /// The group.
    pub group: GroupId,
    /// The latest members in the replica's log.
    pub members: &'a Membership,
    /// Whether they are committed and not joint.
    pub is_settled: bool,
}

impl<'a> Seen<'a> {
    /// Reads a replica.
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

/// An operator's request. It may be repeated. Each node that joins gets a vote.
#[derive(Clone, Debug, Default)]
pub struct Change {
    /// The nodes that join.
    pub add: Vec<NodeId>,
    /// Nodes that have been added. The request only waits for their votes.
    pub promote: Vec<NodeId>,
    /// The nodes that leave.
    pub remove: Vec<NodeId>,
}

/// What the leader of the global group does about a [`Change`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It waits, because the global group's members are changing.
    Wait,
    /// It passes this to the global group.
    Propose(Box<MembershipChange>),
    /// Nothing: the change is decided, and goes on by itself in these groups.
    Pending(Vec<GroupId>),
}

/// Why a [`Change`] is not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// It can never be made.
    #[error(transparent)]
    Invalid(#[from] InvalidChange),
    /// The new node has no link to the leader.
    #[error("{0} is not connected; start it, and try again")]
    NotConnected(NodeId),
    /// The node was removed, and this group still has it.
    #[error("{0} is still leaving {1}; try again")]
    Leaving(NodeId, GroupId),
    /// This group would lose its majority.
    #[error("the voters that stay would have no majority in {0}; start or remove the nodes that are down first")]
    NoMajority(GroupId),
}

impl Change {
    /// The next step, given the leader's replicas. The global group comes first. `last` is the highest node that the
    /// leader has heard of: a repeated removal succeeds, so only a higher one is known to be a mistake.
    ///
    /// # Errors
    /// Nothing has changed.
    pub fn step(&self, groups: &[Seen<'_>], last: NodeId, is_up: impl Fn(NodeId) -> bool) -> Result<Step, Refused> {
        // A node that leaves is a member until the joint configuration has ended.
        let Some(members) = groups.first().filter(|global| global.is_settled).map(|global| global.members) else {
            return Ok(Step::Wait);
        };
        let joining = || self.add.iter().chain(&self.promote);
        let last = groups.iter().flat_map(|seen| seen.members.members()).fold(last, NodeId::max);
        if let Some(node) = self.remove.iter().find(|node| **node > last || joining().any(|other| other == *node)) {
            return Err(InvalidChange::IsNoMember(*node).into());
        } else if let Some(node) = self.promote.iter().find(|node| !members.contains(**node)) {
            return Err(InvalidChange::IsNoLearner(*node).into());
        } else if let Some(node) = self.add.iter().find(|node| !is_up(**node)) {
            return Err(Refused::NotConnected(*node));
        } else if joining().next().is_none() && self.remove.is_empty() {
            return Err(InvalidChange::Nothing.into());
        }
        let add: Vec<_> = self.add.iter().copied().filter(|node| !members.contains(*node)).collect();
        let remove: Vec<_> = self.remove.iter().copied().filter(|node| members.contains(*node)).collect();
        if add.is_empty() && remove.is_empty() {
            let is_done = |Seen { members, is_settled, .. }: &Seen<'_>| {
                let have_left = !self.remove.iter().any(|node| members.contains(*node));
                *is_settled && have_left && joining().all(|node| members.is_voter(*node))
            };
            return Ok(Step::Pending(groups.iter().filter(|seen| !is_done(seen)).map(|seen| seen.group).collect()));
        }
        let change = MembershipChange { add, remove, ..MembershipChange::default() };
        members.after(&change)?;
        for Seen { group, members, .. } in groups {
            if let Some(node) = change.add.iter().find(|node| members.contains(**node)) {
                return Err(Refused::Leaving(*node, *group));
            } else if !change.remove.is_empty() && !can_spare(members, &change.remove, &is_up) {
                return Err(Refused::NoMajority(*group));
            }
        }
        Ok(Step::Propose(Box::new(change)))
    }
}

/// Whether a majority of the voters that stay is up. Without one the group could neither end the change nor undo it.
fn can_spare(members: &Membership, leaving: &[NodeId], is_up: impl Fn(NodeId) -> bool) -> bool {
    let staying = || members.voters.iter().filter(|voter| !leaving.contains(voter));
    staying().filter(|voter| is_up(**voter)).count() as u32 >= majority(staying().count() as u32)
}

/// The changes that bring a group nearer to having `wanted` as its voters, the most urgent first.
///
/// The leader passes all to Raft, which takes the first that it can. It refuses a learner that has not caught up.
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
    // In an idle group a dead learner still counts as caught up.
    let learners = members.learners.iter().filter(|node| wanted.contains(node) && is_up(**node));
    changes.extend(learners.map(|node| MembershipChange { promote: vec![*node], ..none() }));
    changes
}

/// The nodes that should lead a group, the best first, as Raft's `leader_zones`.
///
/// The founders take the groups in turn. Later nodes share the groups whose founder is gone. The order depends on the
/// founders alone, so nodes that know different members never pass a group back and forth.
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
    fn a_group_reaches_the_wanted_voters_and_no_step_costs_it_its_majority() {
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

    /// The step if the global group has these members, g1 has n1 to n3, and n3 is down.
    fn step(change: &Change, global: &Membership) -> Result<Step, Refused> {
        let shard = Membership::of(nodes(0b111));
        let seen = |(group, members)| Seen { group, members, is_settled: !Membership::is_joint(members) };
        change.step(&[(GroupId::Global, global), (GroupId::Shard(1), &shard)].map(seen), NodeId(4), |node| node.0 != 3)
    }

    #[test]
    fn a_removal_may_be_repeated_at_each_of_its_steps() {
        let (change, before) = (Change { remove: nodes(0b100), ..Change::default() }, Membership::of(nodes(0b111)));
        let Ok(Step::Propose(proposed)) = step(&change, &before) else { panic!("the removal is not proposed") };
        let after = before.after(&proposed).unwrap();
        assert_eq!(step(&change, &Membership { outgoing: before.voters, ..after.clone() }), Ok(Step::Wait));
        assert_eq!(step(&change, &after), Ok(Step::Pending(vec![GroupId::Shard(1)])));
    }

    #[test]
    fn a_change_is_refused_if_any_group_cannot_take_it() {
        let add = |bits| Change { add: nodes(bits), ..Change::default() };
        let remove = |bits| Change { remove: nodes(bits), ..Change::default() };
        let (shard, four) = (GroupId::Shard(1), Membership::of(nodes(0b1111)));
        assert_eq!(step(&remove(0b1), &four), Err(Refused::NoMajority(shard)), "n4 does not vote there yet");
        assert_eq!(step(&add(0b10), &Membership::of(nodes(0b1))), Err(Refused::Leaving(NodeId(2), shard)));
        assert_eq!(step(&add(0b100), &four), Err(Refused::NotConnected(NodeId(3))));
        assert_eq!(step(&remove(0b10000), &four), Err(InvalidChange::IsNoMember(NodeId(5)).into()));
        assert_eq!(step(&Change::default(), &four), Err(InvalidChange::Nothing.into()));
    }

    #[test]
    fn the_successors_of_all_founders_share_the_groups() {
        let leader = |group, present: &[NodeId]| {
            let zones = preferred_leaders(GroupId::Shard(group), &nodes(0b111));
            zones.into_iter().flatten().find(|node| present.contains(node)).map(|node| node.0)
        };
        assert_eq!([1, 2, 3].map(|group| leader(group, &nodes(0b1011))), [2, 4, 1].map(Some));
        assert_eq!([1, 2, 3].map(|group| leader(group, &[4, 5, 6].map(NodeId))), [5, 4, 6].map(Some));
    }
}
