//! Membership changes.
//!
//! A configuration chosen in instance i takes effect at instance i + α (§3). Each instance therefore has exactly one
//! set of acceptors, and consecutive sets need not overlap. The leader fills the instances in between with no-ops.

use quorumscope_base::entry::{EntryKind, EntryRef};
use quorumscope_base::membership::{Membership, MembershipChange};
use quorumscope_base::protocol::{ChangeRejection, OperatorResponse};
use quorumscope_base::quorum::{Majority, QuorumSystem};
use quorumscope_base::rules::Rules;
use quorumscope_base::small_sort;
use quorumscope_base::types::{LogIndex, NodeId};

use super::{ChangeStage, Effects, Event, Paxos, ValueOrigin};

/// The configurations since the last snapshot, each with its first instance. The list is never empty.
#[derive(Clone, Debug)]
pub(super) struct Members(Vec<(LogIndex, Membership)>);

impl Members {
    pub(super) fn new(snapshot: LogIndex, members: Membership) -> Self {
        Self(vec![(snapshot.next(), members)])
    }

    /// Records a chosen entry. Returns the new configuration and its first instance, if the entry adds one.
    pub(super) fn learn(&mut self, entry: EntryRef<'_>, window: u32) -> Option<&(LogIndex, Membership)> {
        // Ignore a change inside the window of another: it was based on the old membership and would undo the first
        // change.
        if entry.kind != EntryKind::Configuration || entry.index < self.newest_from() {
            return None;
        }
        self.0.push((LogIndex(entry.index.0 + u64::from(window)), Membership::decode(entry.payload)?));
        self.0.last()
    }

    fn position(&self, instance: LogIndex) -> usize {
        self.0.iter().rposition(|(from, _)| *from <= instance).unwrap_or(0)
    }

    fn from(&self, instance: LogIndex) -> impl Iterator<Item = &Membership> {
        self.0.iter().skip(self.position(instance)).map(|(_, members)| members)
    }

    pub(super) fn at(&self, instance: LogIndex) -> &Membership {
        self.from(instance).next().expect("the list is never empty")
    }

    /// The members of this instance and of all later ones.
    pub(super) fn nodes_from(&self, instance: LogIndex) -> Vec<NodeId> {
        small_sort::distinct(self.from(instance).flat_map(Membership::members))
    }

    /// The first instance of the newest configuration.
    pub(super) fn newest_from(&self) -> LogIndex {
        self.0.last().map_or(LogIndex::ZERO, |(from, _)| *from)
    }

    /// Whether the log up to `index` contains a membership change that is not yet in effect at the next instance.
    pub(super) fn is_changing(&self, index: LogIndex, window: u64) -> bool {
        self.0.iter().any(|(from, _)| index.next() < *from && from.0 <= index.0 + window)
    }

    pub(super) fn prune_before(&mut self, instance: LogIndex) {
        self.0.drain(..self.position(instance));
    }
}

pub(super) fn is_quorum(members: &Membership, has: &dyn Fn(NodeId) -> bool) -> bool {
    Majority::of(members, false).is_quorum(has)
}

pub(super) fn reject_change(rejection: ChangeRejection, out: &mut Effects) {
    out.note(|| Event::Change(ChangeStage::Rejected(rejection)));
    out.respond_to_operator(OperatorResponse::ChangeRejected(rejection));
}

impl<R: Rules> Paxos<R> {
    /// Returns the membership of the first instance after the chosen prefix.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.members.at(self.chosen().next())
    }

    pub(super) fn is_member(&self) -> bool {
        self.members.from(self.chosen().next()).any(|members| members.contains(self.id))
    }

    pub(super) fn window(&self) -> u64 {
        u64::from(self.settings.window)
    }

    pub(super) fn on_reconfigure(&mut self, change: &MembershipChange, out: &mut Effects) {
        // Queued commands would take every instance that opens, so the change is queued ahead of them.
        // It also waits if proposed commands alone fill the window.
        let is_changing = self.is_changing();
        if self.leads()
            && self.open_instance().is_none()
            && let Some(proposer) = &mut self.proposer
            && (!proposer.queue.is_empty() || !is_changing)
            && proposer.queued_change.is_none()
        {
            proposer.queued_change = Some(change.clone());
            return;
        }
        match self.check_change(change) {
            Ok((index, members)) => {
                self.propose(self.own_value(index, EntryKind::Configuration, members.encode()), ValueOrigin::Free, out);
                if let Some(proposer) = &mut self.proposer {
                    proposer.change = Some(index);
                }
                out.note(|| Event::Change(ChangeStage::Proposed(index)));
                out.respond_to_operator(OperatorResponse::ChangeAccepted { index, term: self.hard.promised.round });
            }
            Err(rejection) => reject_change(rejection, out),
        }
    }

    /// Whether a membership change is proposed, or chosen but not yet in effect.
    fn is_changing(&self) -> bool {
        let mut slots = self.proposer.iter().flat_map(|proposer| &proposer.slots);
        let is_proposed = slots.any(|slot| slot.value.kind == EntryKind::Configuration);
        is_proposed || self.chosen().next() < self.members.newest_from()
    }

    /// Validates a change and returns its instance and the resulting membership. An open instance is always free,
    /// because every step ends by re-proposing all reported values that fit in the window.
    fn check_change(&self, change: &MembershipChange) -> Result<(LogIndex, Membership), ChangeRejection> {
        let leader = self.leader;
        let proposer = self.proposer.as_ref().filter(|_| self.leads()).ok_or(ChangeRejection::NotLeader { leader })?;
        let next = self.chosen().next();
        if self.is_changing() {
            return Err(ChangeRejection::Pending { index: next });
        }
        let instance = self.open_instance().ok_or(ChangeRejection::Pending { index: next })?;
        let members = self.membership().after(change).map_err(ChangeRejection::Invalid)?;
        // A learner must have persisted its own membership, so that it polls the voters if the leader fails. It reports
        // its log only in heartbeat replies, and a busy leader is more than a window further by then. So it is compared
        // with the leader's log at the last progress check, at most one election timeout ago.
        let recent = proposer.check.chosen.next().max(self.members.newest_from());
        let needed = LogIndex(recent.0.saturating_sub(self.window()));
        match change.promote.iter().find(|node| !proposer.has(**node, &|peer| peer.durable >= needed)) {
            Some(node) => Err(ChangeRejection::NotCaughtUp(*node)),
            None => Ok((instance, members)),
        }
    }
}
