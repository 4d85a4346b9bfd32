//! Decides which control command a node proposes next.
//!
//! Each decision compares the applied [`Agreement`] with what it should contain, so a lost or reordered command is
//! simply proposed again. Control commands do not count as changes, so an idle cluster stays idle.

use quorumscope_base::types::{LogIndex, MonoTime, NodeId, TimeDelta};

use super::Rehearsal;
use super::agreement::{Agreement, Announcement, Consent, Control, Scope};

/// The time from a change until the node requests a check.
const CHECK_DELAY: TimeDelta = TimeDelta::from_millis(500);

/// A check of the state waits this long for each byte. Hashing then takes less than a hundredth of the time.
const STATE_DELAY_US_PER_BYTE: u64 = 1;

/// A failed rehearsal is repeated, because a command may repair the data. The delay doubles within these limits.
const MIN_REHEARSAL_DELAY: TimeDelta = TimeDelta::from_secs(1);
const MAX_REHEARSAL_DELAY: TimeDelta = TimeDelta::from_secs(60);

/// The delay is also at least this multiple of the rehearsal's duration, because commands wait for a rehearsal.
const REHEARSAL_DELAY_FACTOR: u64 = 100;

/// The next action of a [`Reporter`]'s node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReporterAction {
    /// Propose this command, and wait until the local replica has applied it.
    Propose(Control),
    /// [Rehearse](super::UserMachine::rehearse) the migration, and call [`Reporter::on_rehearsed`].
    Rehearse,
    /// Wait for new input, at most until this time.
    Wait(Option<MonoTime>),
}

/// Rehearses and announces a node's version, requests checks, and votes in checks and activations.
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
    last_rehearsal: Option<Rehearsal>,
    /// When to repeat the last rehearsal, if it has failed.
    rehearse_at: Option<MonoTime>,
    rehearsal_delay: TimeDelta,
    /// The last cancellation before the operator's request to activate the version. A later one ends the request.
    requested_after: Option<LogIndex>,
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
            last_rehearsal: None,
            rehearse_at: None,
            rehearsal_delay: MIN_REHEARSAL_DELAY,
            requested_after: None,
        }
    }

    /// Whether a quorum has confirmed the state with which the node started, knows its version, and has decided any
    /// activation.
    #[must_use]
    pub fn has_started(&self, agreement: &Agreement) -> bool {
        let is_rehearsed = !self.is_upgrade(agreement) || self.last_rehearsal.is_some();
        let is_announced = is_rehearsed && self.due_announcement(agreement).is_none();
        self.is_start_state_confirmed(agreement) && is_announced && !agreement.is_activating()
    }

    /// Takes the outcome of [`ReporterAction::Rehearse`], which ran from `start` to `end`.
    pub fn on_rehearsed(&mut self, rehearsal: Rehearsal, start: MonoTime, end: MonoTime) {
        self.rehearse_at = None;
        if rehearsal.result.is_err() {
            let delay_for_cost = TimeDelta((end - start).0.saturating_mul(REHEARSAL_DELAY_FACTOR));
            self.rehearse_at = Some(end + self.rehearsal_delay.max(delay_for_cost));
            self.rehearsal_delay = TimeDelta(2 * self.rehearsal_delay.0).min(MAX_REHEARSAL_DELAY);
        }
        self.last_rehearsal = Some(rehearsal);
    }

    /// Passes on the operator's request to activate this binary's version. `last_cancellation` is
    /// [`Agreement::last_cancellation_index`] at the time of the request.
    pub fn request_activation(&mut self, last_cancellation: LogIndex) {
        self.requested_after = Some(last_cancellation);
    }

    /// Returns the next action. A snapshot at index `snapshot_index` waits for the confirmation of its state; 0 means
    /// none.
    pub fn next_action(&mut self, agreement: &Agreement, snapshot_index: LogIndex, now: MonoTime) -> ReporterAction {
        if let Some(announcement) = self.due_announcement(agreement) {
            return ReporterAction::Propose(Control::Announce(announcement));
        }
        // A binary that has diverged must not help to activate its version, which would prevent the rollback.
        if self.is_start_state_confirmed(agreement)
            && let Some(action) = self.next_upgrade_action(agreement, now)
        {
            return action;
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

    fn next_upgrade_action(&self, agreement: &Agreement, now: MonoTime) -> Option<ReporterAction> {
        if let Some(activation) = &agreement.activation
            && agreement.is_voter(self.node)
            && !activation.results.contains_key(&self.node)
        {
            let result = match &self.last_rehearsal {
                _ if activation.version != self.announcement.version => None,
                Some(rehearsal) if rehearsal.activation == Some(activation.index) => rehearsal.result.clone().ok(),
                Some(_) | None => return Some(ReporterAction::Rehearse),
            };
            return Some(ReporterAction::Propose(Control::Vote { activation: activation.index, result }));
        }

        let is_due = self.last_rehearsal.is_none() || self.rehearse_at.is_some_and(|time| time <= now);
        if self.is_upgrade(agreement) && is_due { Some(ReporterAction::Rehearse) } else { None }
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
        if self.is_upgrade(agreement) {
            deadlines.extend(self.rehearse_at);
        }
        ReporterAction::Wait(deadlines.into_iter().min())
    }

    fn is_start_state_confirmed(&self, agreement: &Agreement) -> bool {
        agreement.last_confirmed(Scope::Format) >= self.first_new_index
    }

    /// Whether an older version than this binary's is active.
    fn is_upgrade(&self, agreement: &Agreement) -> bool {
        agreement.version.is_some_and(|active_version| active_version < self.announcement.version)
    }

    /// The announcement that the log lacks, if any.
    fn due_announcement(&self, agreement: &Agreement) -> Option<Announcement> {
        if !agreement.is_voter(self.node) {
            return None;
        }
        let announcement = self.current_announcement(agreement)?;
        let is_active = Some(announcement.version) == agreement.version;
        let is_known = agreement.announcements.get(&self.node).is_some_and(|known| {
            known.version == announcement.version && (is_active || known.consent == announcement.consent)
        });
        // A version is due if the last voter without it was removed.
        if !is_known || agreement.due_version().is_some() { Some(announcement) } else { None }
    }

    /// Returns `None` until an upgraded node has rehearsed. After a failure, the node announces the active version.
    fn current_announcement(&self, agreement: &Agreement) -> Option<Announcement> {
        if !self.is_upgrade(agreement) {
            return Some(self.announcement.clone());
        }
        if self.last_rehearsal.as_ref()?.result.is_err() {
            return Some(Announcement { version: agreement.version?, ..self.announcement });
        }

        let last_cancellation = agreement.last_cancellation_index();
        let consent = if self.requested_after == Some(last_cancellation) {
            Consent::Requested
        } else if last_cancellation >= self.first_new_index {
            Consent::Withheld
        } else {
            self.announcement.consent
        };
        Some(Announcement { consent, ..self.announcement })
    }
}
