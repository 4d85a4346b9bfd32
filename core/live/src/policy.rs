//! Which tabs vote?
//!
//! [`next`] is a pure function from the members and what the host has heard to one step. Every step is an ordinary
//! membership change (Raft paper §6). The host never forces a configuration, because the old majority could wake and
//! decide too.

use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::types::{NodeId, Span};

/// Beside native nodes, a tab loses its vote after this much silence.
pub const DEMOTE_AFTER: Span = Span::from_secs(10);

/// In a class, a seat goes to a learner after this much silence.
pub const SWAP_AFTER: Span = Span::from_secs(30);

/// A learner loses its place after this much silence.
pub const REMOVE_AFTER: Span = Span::from_secs(600);

/// Who holds the votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Native nodes are a majority of every configuration, so all tabs may vanish.
    Natives,
    /// Tabs hold this many seats. One native node leads until enough of them have come, and then leaves.
    Class {
        /// The number of seats.
        seats: usize,
    },
}

/// What the host knows of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The node.
    pub node: NodeId,
    /// Whether it is a native node.
    pub is_native: bool,
    /// Whether it answers.
    pub is_awake: bool,
    /// The time since its last answer.
    pub silent_for: Span,
    /// Whether it has nearly all of the leader's log.
    pub is_caught_up: bool,
    /// Whether it has stored a grant that lets it vote.
    pub may_vote: bool,
    /// Whether the presenter wants it to get a vote. In a class this puts it first in line.
    pub is_wanted: bool,
    /// Whether the presenter wants it to lose its vote.
    pub is_dismissed: bool,
    /// How often it has held a seat.
    pub turns: u32,
}

/// What the host does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Grant these tabs the right to vote. They must have stored it before they get a vote.
    Trust(Vec<NodeId>),
    /// Ask the leader for this change.
    Change(MembershipChange),
}

/// The next step for a leader's configuration.
///
/// `nodes` are the native nodes and the tabs with a place. `starts_early` seats a class that has fewer tabs than seats.
#[must_use]
pub fn next(mode: Mode, members: &Membership, nodes: &[Seen], starts_early: bool) -> Option<Step> {
    if members.is_joint() {
        return None;
    }
    let room = Room { members, nodes };
    room.learners().or_else(|| match mode {
        Mode::Natives => room.beside_natives(),
        Mode::Class { seats } if room.voters().any(|voter| voter.is_native) => room.founding(seats, starts_early),
        Mode::Class { seats } => room.seated(seats),
    })
}

/// The most tabs that may vote beside this many native voters.
#[must_use]
pub fn votes_beside(natives: usize) -> usize {
    natives.saturating_sub(1)
}

struct Room<'a> {
    members: &'a Membership,
    nodes: &'a [Seen],
}

impl Room<'_> {
    /// A tab that has lost its place is silent for ever.
    fn seen(&self, node: NodeId) -> Seen {
        let gone = Seen { node, silent_for: Span(u64::MAX), is_dismissed: true, ..Seen::default() };
        self.nodes.iter().find(|seen| seen.node == node).copied().unwrap_or(gone)
    }

    fn voters(&self) -> impl Iterator<Item = Seen> {
        self.members.voters.iter().map(|node| self.seen(*node))
    }

    /// The learners that could take a vote now, the first in line first.
    fn ready(&self) -> Vec<Seen> {
        let learners = self.members.learners.iter().map(|node| self.seen(*node));
        let mut ready: Vec<Seen> = learners.filter(|it| !it.is_native && it.is_awake && it.is_caught_up).collect();
        ready.sort_by_key(|it| (!it.is_wanted, it.turns, it.node));
        ready
    }

    /// Adds new tabs as learners, and removes the learners that have lost their place. No quorum changes.
    fn learners(&self) -> Option<Step> {
        let is_new = |it: &&Seen| !it.is_native && it.is_awake && !self.members.contains(it.node);
        let add: Vec<NodeId> = self.nodes.iter().filter(is_new).map(|it| it.node).collect();
        let has_left = |node: &&NodeId| !self.nodes.iter().any(|it| it.node == **node);
        let remove: Vec<NodeId> = self.members.learners.iter().filter(has_left).copied().collect();
        (!add.is_empty() || !remove.is_empty())
            .then(|| Step::Change(MembershipChange { add, remove, ..MembershipChange::default() }))
    }

    /// With two tabs asleep, three native nodes no longer survive one crash. So silent tabs lose their votes.
    fn beside_natives(&self) -> Option<Step> {
        let (natives, tabs): (Vec<Seen>, Vec<Seen>) = self.voters().partition(|it| it.is_native);
        let most = votes_beside(natives.len());
        let leaves = |it: &&Seen| it.is_dismissed || it.silent_for >= DEMOTE_AFTER || tabs.len() > most;
        if let Some(tab) = tabs.iter().filter(leaves).max_by_key(|it| it.silent_for) {
            return self.exchange(&[], &[*tab]);
        }
        let wanted = self.ready().into_iter().find(|it| it.is_wanted && tabs.len() < most)?;
        self.exchange(&[wanted], &[])
    }

    /// The native node leaves in the change that seats the tabs, so they hold an election of their own.
    fn founding(&self, seats: usize, starts_early: bool) -> Option<Step> {
        let (mut ready, founders): (_, Vec<Seen>) = (self.ready(), self.voters().collect());
        ready.truncate(seats);
        (ready.len() == seats || starts_early).then(|| self.exchange(&ready, &founders))?
    }

    /// Swaps one seat at a time. A swap of a silent seat lowers the number awake in neither half. An awake seat changes
    /// only while all answer: if two slept and the newcomer fell asleep, the joint configuration would be stuck.
    fn seated(&self, seats: usize) -> Option<Step> {
        let newcomer = *self.ready().first()?;
        let is_overdue = |it: &Seen| !it.is_awake && (it.is_dismissed || it.silent_for >= SWAP_AFTER);
        if let Some(silent) = self.voters().filter(is_overdue).max_by_key(|it| it.silent_for) {
            return self.exchange(&[newcomer], &[silent]);
        }
        if !self.voters().all(|it| it.is_awake) {
            return None;
        }
        match self.voters().find(|it| it.is_dismissed) {
            Some(dismissed) => self.exchange(&[newcomer], &[dismissed]),
            None if self.members.voters.len() < seats => self.exchange(&[newcomer], &[]),
            None => None,
        }
    }

    /// Changes the voters, if a majority of both halves is awake. Otherwise the change itself would stop the cluster.
    fn exchange(&self, entering: &[Seen], leaving: &[Seen]) -> Option<Step> {
        let old: Vec<Seen> = self.voters().collect();
        let new: Vec<Seen> = old.iter().filter(|it| !leaving.contains(it)).chain(entering).copied().collect();
        let has_majority = |half: &[Seen]| 2 * half.iter().filter(|it| it.is_awake).count() > half.len();
        if !has_majority(&old) || !has_majority(&new) {
            return None;
        }
        let ids = |nodes: &[Seen], which: fn(&Seen) -> bool| -> Vec<NodeId> {
            nodes.iter().filter(|it| which(it)).map(|it| it.node).collect()
        };
        let untrusted = ids(entering, |it| !it.may_vote);
        if !untrusted.is_empty() {
            return Some(Step::Trust(untrusted));
        }
        Some(Step::Change(MembershipChange {
            promote: ids(entering, |_| true),
            demote: ids(leaving, |it| !it.is_native),
            remove: ids(leaving, |it| it.is_native),
            ..MembershipChange::default()
        }))
    }
}
