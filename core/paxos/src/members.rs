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

/// A membership, and the instance at which it takes effect.
#[derive(Clone, Debug)]
pub(super) struct Configuration {
    pub first_instance: LogIndex,
    pub membership: Membership,
}

/// The configurations since the last snapshot.
#[derive(Clone, Debug)]
pub(super) struct Members {
    /// Oldest first, and never empty.
    configurations: Vec<Configuration>,
}

impl Members {
    pub(super) fn new(snapshot_index: LogIndex, membership: Membership) -> Self {
        Self { configurations: vec![Configuration { first_instance: snapshot_index.next(), membership }] }
    }

    /// Records a chosen entry. Returns the new configuration, if the entry adds one.
    pub(super) fn learn(&mut self, entry: EntryRef<'_>, window: u32) -> Option<&Configuration> {
        // Ignore a change inside the window of another: it was based on the old membership and would undo the first
        // change.
        if entry.kind != EntryKind::Configuration || entry.index < self.newest_first_instance() {
            return None;
        }
        let first_instance = LogIndex(entry.index.0 + u64::from(window));
        let membership = Membership::decode(entry.payload)?;
        self.configurations.push(Configuration { first_instance, membership });
        self.configurations.last()
    }

    /// The position of the configuration that is in effect at `instance`.
    fn position_at(&self, instance: LogIndex) -> usize {
        self.configurations.iter().rposition(|configuration| configuration.first_instance <= instance).unwrap_or(0)
    }

    /// The memberships of `instance` and of all later instances.
    fn memberships_from(&self, instance: LogIndex) -> impl Iterator<Item = &Membership> {
        self.configurations.iter().skip(self.position_at(instance)).map(|configuration| &configuration.membership)
    }

    /// The membership of `instance`.
    pub(super) fn membership_at(&self, instance: LogIndex) -> &Membership {
        self.memberships_from(instance).next().expect("the list is never empty")
    }

    /// The members of `instance` and of all later instances.
    pub(super) fn nodes_from(&self, instance: LogIndex) -> Vec<NodeId> {
        small_sort::distinct(self.memberships_from(instance).flat_map(Membership::members))
    }

    /// The first instance of the newest configuration.
    pub(super) fn newest_first_instance(&self) -> LogIndex {
        self.configurations.last().map_or(LogIndex::ZERO, |newest| newest.first_instance)
    }

    /// Whether the log up to `index` contains a membership change that is not yet in effect at the next instance.
    pub(super) fn has_pending_change(&self, index: LogIndex, window: u64) -> bool {
        self.configurations.iter().any(|configuration| {
            let is_chosen = configuration.first_instance.0 <= index.0 + window;
            let is_in_effect = configuration.first_instance <= index.next();
            is_chosen && !is_in_effect
        })
    }

    /// Discards the configurations that ended before `instance`.
    pub(super) fn prune_before(&mut self, instance: LogIndex) {
        let position = self.position_at(instance);
        self.configurations.drain(..position);
    }
}

/// Whether the nodes that satisfy `includes` are a majority of the voters.
pub(super) fn is_quorum(membership: &Membership, includes: &dyn Fn(NodeId) -> bool) -> bool {
    let is_weakened = false;
    Majority::new(membership, is_weakened).is_quorum(includes)
}

pub(super) fn reject_change(rejection: ChangeRejection, out: &mut Effects) {
    out.note(|| Event::Change(ChangeStage::Rejected(rejection)));
    out.respond_to_operator(OperatorResponse::ChangeRejected(rejection));
}

impl<R: Rules> Paxos<R> {
    /// Returns the membership of the first instance after the chosen prefix.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.members.membership_at(self.last_chosen().next())
    }

    pub(super) fn is_member(&self) -> bool {
        self.members.memberships_from(self.last_chosen().next()).any(|membership| membership.contains(self.id))
    }

    pub(super) fn window(&self) -> u64 {
        u64::from(self.settings.window)
    }

    /// Proposes, queues or rejects an operator's membership change.
    pub(super) fn on_reconfigure(&mut self, change: &MembershipChange, out: &mut Effects) {
        // Queued commands would take every instance that opens, so the change is queued ahead of them.
        // It also waits if proposed commands alone fill the window.
        let is_changing = self.is_membership_changing();
        if self.is_leader()
            && self.open_instance().is_none()
            && let Some(proposer) = &mut self.proposer
            && (!proposer.queue.is_empty() || !is_changing)
            && proposer.queued_change.is_none()
        {
            proposer.queued_change = Some(change.clone());
            return;
        }

        let (index, membership) = match self.check_change(change) {
            Ok(validated) => validated,
            Err(rejection) => return reject_change(rejection, out),
        };

        let value = self.internal_value(index, EntryKind::Configuration, membership.encode());
        self.propose(value, ValueOrigin::Free, out);
        if let Some(proposer) = &mut self.proposer {
            proposer.change_instance = Some(index);
        }
        out.note(|| Event::Change(ChangeStage::Proposed(index)));
        out.respond_to_operator(OperatorResponse::ChangeAccepted { index, term: self.hard.promised.round });
    }

    /// Whether a membership change is proposed, or chosen but not yet in effect.
    fn is_membership_changing(&self) -> bool {
        let mut slots = self.proposer.iter().flat_map(|proposer| &proposer.slots);
        let is_proposed = slots.any(|slot| slot.value.kind == EntryKind::Configuration);
        is_proposed || self.last_chosen().next() < self.members.newest_first_instance()
    }

    /// Validates a change and returns its instance and the resulting membership. An open instance is always free,
    /// because every step ends by re-proposing all reported values that fit in the window.
    fn check_change(&self, change: &MembershipChange) -> Result<(LogIndex, Membership), ChangeRejection> {
        let proposer = match &self.proposer {
            Some(proposer) if self.is_leader() => proposer,
            Some(_) | None => return Err(ChangeRejection::NotLeader { leader: self.leader }),
        };

        let next_instance = self.last_chosen().next();
        if self.is_membership_changing() {
            return Err(ChangeRejection::Pending { index: next_instance });
        }
        let instance = self.open_instance().ok_or(ChangeRejection::Pending { index: next_instance })?;
        let membership = self.membership().with_change(change).map_err(ChangeRejection::Invalid)?;

        // A learner must have persisted its own membership, so that it polls the voters if the leader fails. It reports
        // its log only in heartbeat replies, and a busy leader is more than a window further by then. So it is compared
        // with the leader's log at the last progress check, at most one election timeout ago.
        let recent_index = proposer.progress_check.chosen.next().max(self.members.newest_first_instance());
        let required_index = LogIndex(recent_index.0.saturating_sub(self.window()));
        for &learner in &change.promote {
            if !proposer.peer_satisfies(learner, &|peer| peer.durable >= required_index) {
                return Err(ChangeRejection::NotCaughtUp(learner));
            }
        }
        Ok((instance, membership))
    }
}
