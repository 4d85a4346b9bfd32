//! Keeps a replica running while its state cannot be saved.
//!
//! The log still has every command, so no data is at risk, and a later command may repair the state. Under Raft and
//! Paxos the protocol keeps waiting for its snapshot, and the replica captures a newer state after a delay. A Byzantine
//! replica can save only the state of a checkpoint, so it skips that one and tries the next.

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

impl<P: NativeProtocol> Replica<P> {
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
