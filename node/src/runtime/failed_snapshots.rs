//! Keeps a replica running while its state cannot be saved.
//!
//! The log still has every command, so no data is at risk, and a later command may repair the state. Under Raft and
//! Paxos the protocol keeps waiting for its snapshot, and the replica captures a newer state after a delay. A Byzantine
//! replica can save only the state of a checkpoint, so it skips that one and tries the next.
//!
//! PBFT and the hybrid order only four checkpoint intervals beyond the last stable checkpoint (PBFT §4.3), and a view
//! change carries all of them, so that window cannot grow. A Byzantine node therefore admits fewer requests with each
//! failure, and reserves the last interval for a repair. See [`FailedCheckpoints`].

use quorumscope_core::types::{LogIndex, MonoTime, TimeDelta};

use super::Replica;
use super::protocols::NativeProtocol;

/// The delay doubles with each failure, because commands wait while the state is serialized.
const MIN_RETRY_DELAY: TimeDelta = TimeDelta::from_secs(1);
const MAX_RETRY_DELAY: TimeDelta = TimeDelta::from_secs(60);

/// The failure of a replica's latest snapshot.
#[derive(Clone, Debug)]
pub struct SnapshotFailure {
    /// The last entry in the state that could not be saved.
    pub index: LogIndex,
    /// The state machine's error.
    pub reason: String,
    retry_delay: TimeDelta,
    /// `None` while the next attempt is running, and under a Byzantine protocol.
    retry_at: Option<MonoTime>,
}

/// The consecutive checkpoints that a Byzantine replica could not save. After one, the node still serves all requests.
#[derive(Clone, Debug, Default)]
pub struct FailedCheckpoints {
    pub count: u32,
    /// The state machine's latest error.
    pub reason: String,
}

impl FailedCheckpoints {
    /// Whether the node spends log entries only on commands that add no data, and on repairs. Linearizable reads and
    /// expiries need entries too.
    pub fn restricts_requests(&self) -> bool {
        self.count >= 2
    }

    /// Whether the node accepts only repairs.
    pub fn admits_only_repairs(&self) -> bool {
        self.count >= 3
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Counts a Byzantine replica's checkpoint. `error` is `None` if it was saved.
    pub(super) fn count_checkpoint(&mut self, error: Option<String>) {
        let Some(verification) = &self.state.verification else { return };
        verification.send_if_modified(|verification| {
            let previous_count = verification.failed_checkpoints.count;
            verification.failed_checkpoints = match error {
                Some(reason) => FailedCheckpoints { count: previous_count.saturating_add(1), reason },
                None => FailedCheckpoints::default(),
            };
            verification.failed_checkpoints.count != previous_count
        });
        let is_restricted = verification.borrow().failed_checkpoints.restricts_requests();
        self.suspend_expiry(is_restricted);
    }

    pub(super) fn on_snapshot_failed(&mut self, now: MonoTime, index: LogIndex, reason: String) {
        tracing::error!(index = index.0, reason, "cannot take a snapshot, so the log keeps growing");
        self.monitor.counters.snapshot_failures += 1;
        let retry_delay = match &self.state.snapshot_failure {
            Some(previous) => TimeDelta(2 * previous.retry_delay.0).min(MAX_RETRY_DELAY),
            None => MIN_RETRY_DELAY,
        };
        let retry_at = if P::FAMILY.is_byzantine() { None } else { Some(now + retry_delay) };
        self.state.snapshot_failure = Some(SnapshotFailure { index, reason, retry_delay, retry_at });
    }

    /// Captures the state again if the delay after a failure ends by `deadline`.
    pub(super) fn retry_failed_snapshot(&mut self, deadline: MonoTime) {
        let Some(failure) = &mut self.state.snapshot_failure else { return };
        if failure.retry_at.take_if(|retry_at| *retry_at <= deadline).is_some() {
            self.has_input = true;
            self.executor.retry_snapshot();
        }
    }

    /// Handles an operator's request for a snapshot, which does not wait for the delay after a failure.
    pub(super) fn on_snapshot_request(&mut self, now: MonoTime) {
        self.executor.on_snapshot_request();
        self.retry_failed_snapshot(now + MAX_RETRY_DELAY);
    }
}
