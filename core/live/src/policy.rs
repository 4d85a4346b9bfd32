//! The host's policy for choosing which tabs are voters.
//!
//! [`next`] is a pure function that maps the current configuration and the nodes' status to one step. All changes are
//! ordinary membership changes (Raft paper §6). The host never forces a configuration, because the old majority could
//! come back and commit conflicting entries.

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
    pub is_wanted: bool,
    /// Whether the presenter asked to demote the node.
    pub is_dismissed: bool,
    /// The number of times that the node has been a voter.
    pub turns: u32,
}

/// The host's next action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PolicyAction {
    /// Grant these tabs the right to vote. They must persist the grant before they are promoted.
    Trust(Vec<NodeId>),
    /// Ask the leader for this change.
    Change(MembershipChange),
}

/// Returns the next action for the leader's configuration `members`, if any.
///
/// `nodes` are the native nodes and the admitted tabs. `starts_early` starts a class with fewer tabs than seats.
#[must_use]
pub fn next(mode: Mode, members: &Membership, nodes: &[NodeHealth], starts_early: bool) -> Option<PolicyAction> {
    if members.is_joint() {
        return None;
    }
    let room = Room { protocol: RoomProtocol::Raft, members, nodes };
    room.learners().or_else(|| room.change_voters(mode, starts_early))
}

/// Like [`next`], for PBFT. `members.learners` are the tabs that are clients. They are not members of an epoch, so a
/// change only promotes and removes.
#[must_use]
pub fn next_under_pbft(
    mode: Mode,
    members: &Membership,
    nodes: &[NodeHealth],
    starts_early: bool,
) -> Option<PolicyAction> {
    let mut action = Room { protocol: RoomProtocol::Pbft, members, nodes }.change_voters(mode, starts_early)?;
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

struct Room<'a> {
    protocol: RoomProtocol,
    members: &'a Membership,
    nodes: &'a [NodeHealth],
}

impl Room<'_> {
    fn change_voters(&self, mode: Mode, starts_early: bool) -> Option<PolicyAction> {
        match mode {
            Mode::Natives => self.with_natives(),
            Mode::Class { seats } if self.voters().any(|voter| voter.is_native) => self.founding(seats, starts_early),
            Mode::Class { seats } => self.seated(seats),
        }
    }

    fn has_responsive_quorum(&self, voters: &[NodeHealth]) -> bool {
        let count = u32::try_from(voters.len()).unwrap_or(u32::MAX);
        let needed = match self.protocol {
            RoomProtocol::Raft => majority(count),
            RoomProtocol::Pbft => byzantine_quorum(count),
        };
        voters.iter().filter(|it| it.is_responsive).count() >= needed as usize
    }

    /// Returns a node's status. A tab that is no longer admitted counts as permanently unresponsive.
    fn health(&self, node: NodeId) -> NodeHealth {
        let gone = NodeHealth { node, silent_for: TimeDelta(u64::MAX), is_dismissed: true, ..NodeHealth::default() };
        self.nodes.iter().find(|seen| seen.node == node).copied().unwrap_or(gone)
    }

    fn voters(&self) -> impl Iterator<Item = NodeHealth> {
        self.members.voters.iter().map(|node| self.health(*node))
    }

    /// Returns the learners that are eligible for promotion, in priority order.
    fn ready(&self) -> Vec<NodeHealth> {
        let learners = self.members.learners.iter().map(|node| self.health(*node));
        let mut ready: Vec<NodeHealth> =
            learners.filter(|it| !it.is_native && it.is_responsive && it.is_caught_up).collect();
        ready.sort_by_key(|it| (!it.is_wanted, it.turns, it.node));
        ready
    }

    /// Adds new tabs as learners and removes learners that are no longer admitted. Does not affect any quorum.
    fn learners(&self) -> Option<PolicyAction> {
        let is_new = |it: &&NodeHealth| !it.is_native && it.is_responsive && !self.members.contains(it.node);
        let add: Vec<NodeId> = self.nodes.iter().filter(is_new).map(|it| it.node).collect();
        let has_left = |node: &&NodeId| !self.nodes.iter().any(|it| it.node == **node);
        let remove: Vec<NodeId> = self.members.learners.iter().filter(has_left).copied().collect();
        (!add.is_empty() || !remove.is_empty())
            .then(|| PolicyAction::Change(MembershipChange { add, remove, ..MembershipChange::default() }))
    }

    /// Demotes unresponsive tabs. With two such voters, three native nodes could no longer tolerate a crash.
    fn with_natives(&self) -> Option<PolicyAction> {
        let (natives, tabs): (Vec<NodeHealth>, Vec<NodeHealth>) = self.voters().partition(|it| it.is_native);
        let most = max_voting_tabs(self.protocol, natives.len());
        let leaves = |it: &&NodeHealth| it.is_dismissed || it.silent_for >= DEMOTE_AFTER || tabs.len() > most;
        if let Some(tab) = tabs.iter().filter(leaves).max_by_key(|it| it.silent_for) {
            return self.exchange(&[], &[*tab]);
        }
        let wanted = self.ready().into_iter().find(|it| it.is_wanted && tabs.len() < most)?;
        self.exchange(&[wanted], &[])
    }

    /// Replaces the native node with the tabs in a single change, so that the tabs hold their own election.
    fn founding(&self, seats: usize, starts_early: bool) -> Option<PolicyAction> {
        let (mut ready, founders): (_, Vec<NodeHealth>) = (self.ready(), self.voters().collect());
        ready.truncate(seats);
        (ready.len() == seats || starts_early).then(|| self.exchange(&ready, &founders))?
    }

    /// Replaces one voter at a time. Replacing an unresponsive voter weakens neither half of the joint configuration. A
    /// responsive voter is replaced only while all voters respond: with two of them down, a failure of the new voter
    /// would block the joint configuration.
    fn seated(&self, seats: usize) -> Option<PolicyAction> {
        let newcomer = *self.ready().first()?;
        let is_overdue = |it: &NodeHealth| !it.is_responsive && (it.is_dismissed || it.silent_for >= SWAP_AFTER);
        if let Some(silent) = self.voters().filter(is_overdue).max_by_key(|it| it.silent_for) {
            return self.exchange(&[newcomer], &[silent]);
        }
        if !self.voters().all(|it| it.is_responsive) {
            return None;
        }
        match self.voters().find(|it| it.is_dismissed) {
            Some(dismissed) => self.exchange(&[newcomer], &[dismissed]),
            None if self.members.voters.len() < seats => self.exchange(&[newcomer], &[]),
            None => None,
        }
    }

    /// Changes the voters if both the old and new sets have a responsive quorum. Otherwise the cluster would stall.
    fn exchange(&self, entering: &[NodeHealth], leaving: &[NodeHealth]) -> Option<PolicyAction> {
        let old: Vec<NodeHealth> = self.voters().collect();
        let new: Vec<NodeHealth> = old.iter().filter(|it| !leaving.contains(it)).chain(entering).copied().collect();
        if !self.has_responsive_quorum(&old) || !self.has_responsive_quorum(&new) {
            return None;
        }
        let ids = |nodes: &[NodeHealth], which: fn(&NodeHealth) -> bool| -> Vec<NodeId> {
            nodes.iter().filter(|it| which(it)).map(|it| it.node).collect()
        };
        let untrusted = ids(entering, |it| !it.may_vote);
        if !untrusted.is_empty() {
            return Some(PolicyAction::Trust(untrusted));
        }
        Some(PolicyAction::Change(MembershipChange {
            promote: ids(entering, |_| true),
            demote: ids(leaving, |it| !it.is_native),
            remove: ids(leaving, |it| it.is_native),
            ..MembershipChange::default()
        }))
    }
}
