//! Finds the sides of a network partition and checks whether each has a quorum.

use std::collections::BTreeSet;

use quorumscope_core::internal::small_sort;
use quorumscope_core::quorum::{ByzantineQuorum, majority};
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;
use quorumscope_lab::scenario::{QUORUM_RULES, Scenario};
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::View;

/// Whether a scenario runs with quorums that are one vote too small.
#[must_use]
pub fn is_weakened(scenario: &Scenario) -> bool {
    scenario.rules_off.iter().any(|rule| QUORUM_RULES.contains(rule))
}

/// Splits the nodes of `view` into connected components, given the cut links. Two nodes are adjacent if at least one
/// direction between them is open. A single component means that there is no partition.
#[must_use]
pub fn connected_components(view: &View, cut: &BTreeSet<(Endpoint, Endpoint)>) -> Vec<Vec<NodeId>> {
    let is_cut = |from, to| cut.contains(&(Endpoint::Node(from), Endpoint::Node(to)));
    let mut remaining: Vec<NodeId> = view.nodes.keys().copied().collect();
    let mut groups = Vec::new();
    while !remaining.is_empty() {
        let mut group = vec![remaining.remove(0)];
        let mut visited_count = 0;
        while let Some(member) = group.get(visited_count).copied() {
            visited_count += 1;
            group.extend(remaining.extract_if(.., |other| !is_cut(member, *other) || !is_cut(*other, member)));
        }
        small_sort::sort(&mut group, |a, b| a < b);
        groups.push(group);
    }
    groups
}

/// The result of the quorum check for one side of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumCheck {
    /// The number of available voters out of all voters: `3 of 5`.
    pub count: String,
    /// The outcome as text: `a majority`.
    pub label: &'static str,
    /// Whether the side has enough voters to make progress.
    pub has_quorum: bool,
}

/// Checks whether `side` has a quorum. Uses the configuration of the side's leader, or else of its node with the most
/// up-to-date log. Other sides may have a different configuration.
#[must_use]
pub fn check_quorum(view: &View, side: &[NodeId], weakened: bool) -> QuorumCheck {
    let nodes = || side.iter().filter_map(|id| view.nodes.get(id));
    let rank = |node: &&NodeView| {
        let is_up = node.liveness == Liveness::Up;
        let led_term = if is_up && view.is_leader(node) { Some(node.status.term) } else { None };
        let last_log_term = node.term_at(node.last_index());
        (is_up, led_term, last_log_term, node.last_index())
    };
    let members = nodes().max_by_key(rank).map(|node| view.members_at(node)).unwrap_or_default();

    let can_vote = |id: &&NodeId| {
        side.contains(id)
            && view.nodes.get(*id).is_some_and(|node| {
                matches!(node.liveness, Liveness::Up | Liveness::Unknown) && !view.is_abstaining(node)
            })
    };
    let available_votes = |voters: &[NodeId]| voters.iter().filter(can_vote).count() as u32;
    let needed_votes = |voters: &[NodeId], weakened: bool| {
        if view.is_bft() {
            ByzantineQuorum::new(voters, weakened).needed()
        } else {
            let size = majority(voters.len() as u32);
            if weakened { (size - 1).max(1) } else { size }
        }
    };
    let new_voters = &members.voters[..];
    let old_voters = &members.outgoing[..];
    let has_quorum = |weakened| {
        available_votes(new_voters) >= needed_votes(new_voters, weakened)
            && (old_voters.is_empty() || available_votes(old_voters) >= needed_votes(old_voters, weakened))
    };

    let mut count = format!("{} of {}", available_votes(new_voters), new_voters.len());
    if members.is_joint() {
        count = format!("{} of {} old, {count} new", available_votes(old_voters), old_voters.len());
    } else if side.iter().any(|id| members.is_voter(*id) && !can_vote(&id)) {
        count += " can vote";
    } else if view.nodes.len() != new_voters.len() {
        count += " voters";
    }

    let label = match (has_quorum(false), view.is_bft() || members.is_joint()) {
        (true, true) => "a quorum",
        (true, false) => "a majority",
        (false, _) if has_quorum(weakened) => "enough, rule off",
        (false, true) => "no quorum",
        (false, false) => "no majority",
    };
    QuorumCheck { count, label, has_quorum: has_quorum(weakened) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Figure, Overrides, Script, read_time};

    /// Returns the caption of `side` at time `at` in the scenario `source`.
    fn caption(source: &str, at: &str, side: &[u32]) -> String {
        let mut figure = Figure::new(Script::read(source, &Overrides::default()).expect(source)).expect(source);
        let at = read_time(at).expect(at);
        let weakened = is_weakened(&figure.script().scenario);
        while !figure.prepare(at) {}
        let side: Vec<NodeId> = side.iter().copied().map(NodeId).collect();
        let QuorumCheck { count, label, .. } = check_quorum(figure.view(at), &side, weakened);
        format!("{count}: {label}")
    }

    #[test]
    fn quorum_check_compares_live_voters_with_protocol_quorum() {
        let crash = "[[step]]\nat = '1ms'\ncrash = 'n1'";
        for (source, side, expected) in [
            ("nodes = 5", &[1, 3, 5][..], "3 of 5: a majority"),
            ("nodes = 4", &[1, 2], "2 of 4: no majority"),
            (crash, &[1, 2, 3], "2 of 5 can vote: no majority"),
            ("protocol = 'pbft'\nnodes = 7", &[1, 2, 3, 4], "4 of 7: no quorum"),
            ("protocol = 'hotstuff'\nnodes = 4", &[1, 2, 4], "3 of 4: a quorum"),
            ("[rules]\n'raft.majority-quorum' = false", &[1, 2], "2 of 5: enough, rule off"),
        ] {
            assert_eq!(caption(source, "5ms", side), expected);
        }
    }

    /// Learners do not count towards either majority.
    #[test]
    fn joint_quorum_check_requires_both_majorities() {
        let joint = crate::scenarios::by_name("Joint consensus").expect("it is built in").toml;
        assert_eq!(caption(joint, "1490ms", &[2, 4, 5]), "1 of 3 voters: no majority");
        assert_eq!(caption(joint, "1500ms", &[2, 4, 5]), "1 of 3 old, 3 of 3 new: no quorum");
        assert_eq!(caption(joint, "1500ms", &[1, 2, 4]), "2 of 3 old, 2 of 3 new: a quorum");
    }
}
