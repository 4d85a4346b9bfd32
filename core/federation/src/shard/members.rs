//! How do all groups come to have the same nodes?
//!
//! An operator changes the members of the global group, and that entry is the whole decision. The leader of the global
//! group then sends its members to all nodes until its own replica of each group has them as voters. The leader of each
//! group takes the [`next_changes`] towards them. No node keeps anything beside the logs, so any node may die at any step.
//!
//! A new node is a learner first, and gets its vote in each group once it has caught up there (Ongaro's thesis, §4.2.1).

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::quorum::majority;
use quorumscope_core::types::NodeId;

use super::GroupId;

/// Nodes up to this number take part in the spreading of the leaders. Later ones lead only when they win an election.
const LAST_PREFERRED: u32 = 128;

/// The members of a replica, unless a change is under way in its log.
#[must_use]
pub fn settled(raft: &Raft) -> Option<&Membership> {
    let mut open = raft.log().between(raft.commit_index().next(), raft.log().last_index());
    Some(raft.membership()).filter(|it| !it.is_joint() && open.all(|entry| entry.kind != EntryKind::Configuration))
}

/// Whether a majority of the voters that stay is up. Without one the group could neither end the change nor undo it.
#[must_use]
pub fn can_spare(members: &Membership, leaving: &[NodeId], is_up: impl Fn(NodeId) -> bool) -> bool {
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
