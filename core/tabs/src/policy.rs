//! The host's policy for choosing which tabs are voters.
//!
//! [`next_action`] is a pure function that maps the current configuration and the nodes' status to one step. All
//! changes are ordinary membership changes (Raft paper §6). The host never forces a configuration, because the old
//! majority could come back and commit conflicting entries.

use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::quorum::{byzantine_quorum, majority};
use quorumscope_core::types::{NodeId, TimeDelta};

use crate::message::RoomProtocol;

/// In a cluster with native nodes, a tab is demoted after being unresponsive for this long.
pub const DEMOTE_AFTER: TimeDelta = TimeDelta::from_secs(10);

/// In classroom mode, a voter is replaced by a learner after being unresponsive for this long.
pub const SWAP_AFTER: TimeDelta = TimeDelta::from_secs(30);

/// A learner is removed after being unresponsive for this long.
pub const REMOVE_AFTER: TimeDelta = TimeDelta::from_secs(600);

/// Determines which nodes are the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Native nodes form a majority of every configuration, so the cluster survives the loss of all tabs.
    Natives,
    /// Classroom mode, in which tabs are the voters. A native node leads until enough tabs have joined, then leaves.
    Class {
        /// The number of voters (seats).
        seats: usize,
    },
}

/// The host's view of one node's status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeHealth {
    /// The node's ID.
    pub node: NodeId,
    /// Whether the node is a native node rather than a tab.
    pub is_native: bool,
    /// Whether the node is responsive.
    pub is_responsive: bool,
    /// The time since the node's last report.
    pub silent_for: TimeDelta,
    /// Whether the node has nearly all of the leader's log.
    pub is_caught_up: bool,
    /// Whether the node has persisted a grant that allows it to vote.
    pub may_vote: bool,
    /// Whether the presenter asked to promote the node. In classroom mode, this makes it the first candidate.
    pub is_promotion_requested: bool,
    /// Whether the presenter asked to demote the node.
    pub is_demotion_requested: bool,
    /// The number of times that the node has been a voter.
    pub times_as_voter: u32,
}

/// The host's next action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PolicyAction {
    /// Grant these tabs the right to vote. They must persist the grant before they are promoted.
    GrantVotingRights(Vec<NodeId>),
    /// Ask the leader for this change.
    Change(MembershipChange),
}

/// Returns the next action for the leader's configuration `members`, if any.
///
/// `nodes` are the native nodes and the admitted tabs. `starts_early` starts a class with fewer tabs than seats.
#[must_use]
pub fn next_action(mode: Mode, members: &Membership, nodes: &[NodeHealth], starts_early: bool) -> Option<PolicyAction> {
    if members.is_joint() {
        return None;
    }
    let inputs = PolicyInputs { protocol: RoomProtocol::Raft, members, nodes };
    inputs.change_learners().or_else(|| inputs.change_voters(mode, starts_early))
}

/// Like [`next_action`], for PBFT. `members.learners` are the tabs that are clients. They are not members of an epoch,
/// so a change only promotes and removes.
#[must_use]
pub fn next_action_under_pbft(
    mode: Mode,
    members: &Membership,
    nodes: &[NodeHealth],
    starts_early: bool,
) -> Option<PolicyAction> {
    let mut action = PolicyInputs { protocol: RoomProtocol::Pbft, members, nodes }.change_voters(mode, starts_early)?;
    if let PolicyAction::Change(change) = &mut action {
        change.remove.append(&mut change.demote);
    }
    Some(action)
}

/// Returns the maximum number of voting tabs beside `natives` native voters. Under Raft the tabs are a minority. Under
/// PBFT they are at most f, so all of them may be Byzantine.
#[must_use]
pub fn max_voting_tabs(protocol: RoomProtocol, natives: usize) -> usize {
    match protocol {
        RoomProtocol::Raft => natives.saturating_sub(1),
        RoomProtocol::Pbft => natives.saturating_sub(1) / 2,
    }
}

/// The inputs of one policy decision.
struct PolicyInputs<'a> {
    protocol: RoomProtocol,
    members: &'a Membership,
    nodes: &'a [NodeHealth],
}

impl PolicyInputs<'_> {
    fn change_voters(&self, mode: Mode, starts_early: bool) -> Option<PolicyAction> {
        match mode {
            Mode::Natives => self.change_voting_tabs(),
            Mode::Class { seats } if self.voters().any(|voter| voter.is_native) => {
                self.start_class(seats, starts_early)
            }
            Mode::Class { seats } => self.replace_voter(seats),
        }
    }

    fn has_responsive_quorum(&self, voters: &[NodeHealth]) -> bool {
        let count = u32::try_from(voters.len()).unwrap_or(u32::MAX);
        let needed = match self.protocol {
            RoomProtocol::Raft => majority(count),
            RoomProtocol::Pbft => byzantine_quorum(count),
        };
        voters.iter().filter(|voter| voter.is_responsive).count() >= needed as usize
    }

    /// Returns a node's status. A tab that is no longer admitted counts as permanently unresponsive.
    fn health(&self, node: NodeId) -> NodeHealth {
        let departed =
            NodeHealth { node, silent_for: TimeDelta(u64::MAX), is_demotion_requested: true, ..NodeHealth::default() };
        self.nodes.iter().find(|health| health.node == node).copied().unwrap_or(departed)
    }

    fn voters(&self) -> impl Iterator<Item = NodeHealth> {
        self.members.voters.iter().map(|node| self.health(*node))
    }

    /// Returns the learners that are eligible for promotion, in priority order.
    fn candidates(&self) -> Vec<NodeHealth> {
        let learners = self.members.learners.iter().map(|node| self.health(*node));
        let eligible = learners.filter(|learner| !learner.is_native && learner.is_responsive && learner.is_caught_up);
        let mut candidates: Vec<NodeHealth> = eligible.collect();
        candidates
            .sort_by_key(|candidate| (!candidate.is_promotion_requested, candidate.times_as_voter, candidate.node));
        candidates
    }

    /// Adds new tabs as learners and removes learners that are no longer admitted. Does not affect any quorum.
    fn change_learners(&self) -> Option<PolicyAction> {
        let responsive_tabs = self.nodes.iter().filter(|health| !health.is_native && health.is_responsive);
        let add: Vec<NodeId> =
            responsive_tabs.map(|tab| tab.node).filter(|node| !self.members.contains(*node)).collect();

        let is_admitted = |node: NodeId| self.nodes.iter().any(|health| health.node == node);
        let remove: Vec<NodeId> = self.members.learners.iter().copied().filter(|node| !is_admitted(*node)).collect();

        if add.is_empty() && remove.is_empty() {
            return None;
        }
        Some(PolicyAction::Change(MembershipChange { add, remove, ..MembershipChange::default() }))
    }

    /// Beside native voters, demotes an unresponsive tab or promotes a wanted one. With two unresponsive voters, three
    /// native nodes could no longer tolerate a crash.
    fn change_voting_tabs(&self) -> Option<PolicyAction> {
        let (natives, tabs): (Vec<NodeHealth>, Vec<NodeHealth>) = self.voters().partition(|voter| voter.is_native);
        let max_tabs = max_voting_tabs(self.protocol, natives.len());
        let has_too_many = tabs.len() > max_tabs;
        let demotable =
            tabs.iter().filter(|tab| has_too_many || tab.is_demotion_requested || tab.silent_for >= DEMOTE_AFTER);
        if let Some(tab) = demotable.max_by_key(|tab| tab.silent_for) {
            return self.swap_voters(&[], &[*tab]);
        }

        if tabs.len() >= max_tabs {
            return None;
        }
        let candidate = self.candidates().into_iter().find(|candidate| candidate.is_promotion_requested)?;
        self.swap_voters(&[candidate], &[])
    }

    /// Replaces the native node with the tabs in a single change, so that the tabs hold their own election.
    fn start_class(&self, seats: usize, starts_early: bool) -> Option<PolicyAction> {
        let mut candidates = self.candidates();
        if candidates.len() < seats && !starts_early {
            return None;
        }
        candidates.truncate(seats);
        let native_voters: Vec<NodeHealth> = self.voters().collect();
        self.swap_voters(&candidates, &native_voters)
    }

    /// Replaces one voter at a time. Replacing an unresponsive voter weakens neither half of the joint configuration. A
    /// responsive voter is replaced only while all voters respond: with two of them down, a failure of the new voter
    /// would block the joint configuration.
    fn replace_voter(&self, seats: usize) -> Option<PolicyAction> {
        let newcomer = *self.candidates().first()?;
        let unresponsive = self.voters().filter(|voter| !voter.is_responsive);
        let overdue = unresponsive.filter(|voter| voter.is_demotion_requested || voter.silent_for >= SWAP_AFTER);
        if let Some(silent_voter) = overdue.max_by_key(|voter| voter.silent_for) {
            return self.swap_voters(&[newcomer], &[silent_voter]);
        }
        if !self.voters().all(|voter| voter.is_responsive) {
            return None;
        }
        match self.voters().find(|voter| voter.is_demotion_requested) {
            Some(dismissed) => self.swap_voters(&[newcomer], &[dismissed]),
            None if self.members.voters.len() < seats => self.swap_voters(&[newcomer], &[]),
            None => None,
        }
    }

    /// Changes the voters if both the old and new sets have a responsive quorum. Otherwise the cluster would stall.
    fn swap_voters(&self, entering: &[NodeHealth], leaving: &[NodeHealth]) -> Option<PolicyAction> {
        let old_voters: Vec<NodeHealth> = self.voters().collect();
        let staying = old_voters.iter().filter(|voter| !leaving.contains(voter));
        let new_voters: Vec<NodeHealth> = staying.chain(entering).copied().collect();
        if !self.has_responsive_quorum(&old_voters) || !self.has_responsive_quorum(&new_voters) {
            return None;
        }

        let without_grant: Vec<NodeId> = entering.iter().filter(|tab| !tab.may_vote).map(|tab| tab.node).collect();
        if !without_grant.is_empty() {
            return Some(PolicyAction::GrantVotingRights(without_grant));
        }

        // A tab stays as a learner, whereas a native node leaves the cluster.
        Some(PolicyAction::Change(MembershipChange {
            promote: entering.iter().map(|tab| tab.node).collect(),
            demote: leaving.iter().filter(|voter| !voter.is_native).map(|voter| voter.node).collect(),
            remove: leaving.iter().filter(|voter| voter.is_native).map(|voter| voter.node).collect(),
            ..MembershipChange::default()
        }))
    }
}
