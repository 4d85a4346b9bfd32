//! Decides which control command a node proposes next.
//!
//! Each decision compares the applied [`Agreement`] with what it should contain, so a lost or reordered command is
//! simply proposed again. Control commands do not count as changes, so an idle cluster stays idle.

use quorumscope_base::types::{LogIndex, MonoTime, NodeId, TimeDelta};

use super::agreement::{Agreement, Announcement, Control, Scope};

/// The time from a change until the node requests a check.
const CHECK_DELAY: TimeDelta = TimeDelta::from_millis(500);

/// A check of the state waits this long for each byte. Hashing then takes less than a hundredth of the time.
const STATE_DELAY_US_PER_BYTE: u64 = 1;

/// The next action of a [`Reporter`]'s node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReporterAction {
    /// Propose this command, and wait until the local replica has applied it.
    Propose(Control),
    /// Wait for new input, at most until this time.
    Wait(Option<MonoTime>),
}

/// Announces a node's version, requests checks and votes in them.
#[derive(Clone, Debug)]
pub struct Reporter {
    node: NodeId,
    announcement: Announcement,
    /// The first index after the entries that were committed before the node started.
    first_new_index: LogIndex,
    /// The oldest change that no check of the outputs covers.
    unchecked_outputs: Option<UncheckedChange>,
    /// The oldest change that no check of the state covers.
    unchecked_state: Option<UncheckedChange>,
}

#[derive(Clone, Copy, Debug)]
struct UncheckedChange {
    index: LogIndex,
    /// The time at which the reporter first saw the change.
    noticed_at: MonoTime,
}

impl Reporter {
    /// Creates the reporter of a node that has started, and has then caught up by applying the entries to
    /// `applied_index`.
    #[must_use]
    pub fn new(node: NodeId, announcement: Announcement, applied_index: LogIndex) -> Self {
        Self {
            node,
            announcement,
            first_new_index: applied_index.next(),
            unchecked_outputs: None,
            unchecked_state: None,
        }
    }

    /// Whether a quorum has confirmed the state with which the node started, and knows its version.
    #[must_use]
    pub fn has_started(&self, agreement: &Agreement) -> bool {
        self.is_start_state_confirmed(agreement) && !self.must_announce(agreement)
    }

    /// Returns the next action. A snapshot at index `snapshot_index` waits for the confirmation of its state; 0 means
    /// none.
    pub fn next_action(&mut self, agreement: &Agreement, snapshot_index: LogIndex, now: MonoTime) -> ReporterAction {
        // A binary that has diverged must not help to activate its version, which would prevent the rollback.
        let is_upgrade = agreement.version.is_some_and(|active_version| active_version < self.announcement.version);
        if self.must_announce(agreement) && (!is_upgrade || self.is_start_state_confirmed(agreement)) {
            return ReporterAction::Propose(Control::Announce(self.announcement.clone()));
        }
        if !agreement.may_request_check(self.node) {
            return ReporterAction::Wait(None);
        }

        let urgent_checks = [
            (Scope::Format, self.first_new_index),
            (Scope::State, snapshot_index.min(agreement.changed)),
            (Scope::Outputs, agreement.skipped),
        ];
        for (scope, from) in urgent_checks {
            if !agreement.has_check(scope, from) {
                return ReporterAction::Propose(Control::Check { scope, from });
            }
        }

        if let Some(check) = &agreement.check {
            let must_abstain = agreement.replay_mismatch.is_some();
            let hashes = if must_abstain { None } else { Some(check.local_hashes.clone()) };
            if agreement.is_voter(self.node) && check.reports.get(&self.node) != Some(&hashes) {
                return ReporterAction::Propose(Control::Report { check: check.index, hashes });
            }
        }
        self.next_periodic_check(agreement, now)
    }

    fn next_periodic_check(&mut self, agreement: &Agreement, now: MonoTime) -> ReporterAction {
        let state_delay = CHECK_DELAY.max(TimeDelta(agreement.state_bytes.saturating_mul(STATE_DELAY_US_PER_BYTE)));
        let schedules = [
            (Scope::State, &mut self.unchecked_state, state_delay),
            (Scope::Outputs, &mut self.unchecked_outputs, CHECK_DELAY),
        ];
        let mut deadlines = Vec::new();
        for (scope, unchecked_change, delay) in schedules {
            unchecked_change.take_if(|change| agreement.has_check(scope, change.index));
            if agreement.has_check(scope, agreement.changed) {
                continue;
            }
            let change = unchecked_change.get_or_insert(UncheckedChange { index: agreement.changed, noticed_at: now });
            let deadline = change.noticed_at + delay;
            if deadline <= now {
                return ReporterAction::Propose(Control::Check { scope, from: change.index });
            }
            deadlines.push(deadline);
        }
        ReporterAction::Wait(deadlines.into_iter().min())
    }

    fn is_start_state_confirmed(&self, agreement: &Agreement) -> bool {
        agreement.last_confirmed(Scope::Format) >= self.first_new_index
    }

    fn must_announce(&self, agreement: &Agreement) -> bool {
        let is_known = agreement.announcements.get(&self.node) == Some(&self.announcement);
        // A version is due if the last voter without it was removed.
        agreement.is_voter(self.node) && (!is_known || agreement.due_version().is_some())
    }
}
