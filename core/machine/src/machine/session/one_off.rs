//! One-off writes: exactly-once execution with one log entry, for a client that has no open session.
//!
//! A one-off write has a deadline in log time. Until then its [outcome](RawStateMachine::retry_outcome) is stored, and
//! each later copy gets that outcome. From then on no copy executes. Log time never decreases, so no clock can cause a
//! second execution.
//!
//! All one-off writes share one session, which the first of them opens and which is never evicted. A write's deadline
//! is its request number. A deadline is at most the idle timeout ahead, so the session outlives all its deadlines.
//! Snapshots, checkpoints and edges treat it like any other session.
//!
//! Deadlines are grouped into periods of limited capacity, which bounds the memory. A write is *declined* if its period
//! is full, or if another write has the same deadline. The first entry after a period's end discards all its results,
//! so all copies of a declined write are declined. Its client can therefore repeat it in an ordinary session.
//!
//! | response | meaning |
//! | --- | --- |
//! | `Result` | this copy or an earlier one has executed |
//! | `TooManyOutstanding` | declined: no copy ever executes |
//! | `Forgotten` | this copy had no effect, but another may have |

use bytes::Bytes;
use quorumscope_base::types::{ClientId, LogIndex, RequestNumber, WallTime};

use super::{Fingerprint, MAX_RESULT_BYTES, Payload, SessionResponse, Sessions};
use crate::machine::RawStateMachine;

/// The client ID of the shared session. No entry may use it.
pub(super) const SHARED_CLIENT: ClientId = ClientId(1 << 62);

/// The bit that marks a session ID as a one-off write's. No log index has it.
const ONE_OFF_BIT: u64 = 1 << 63;

/// The number of periods in the idle timeout. By default a period lasts 10 s.
const PERIODS_PER_TIMEOUT: u64 = 60;

/// The maximum number of writes whose deadlines are in one period.
const MAX_WRITES_PER_PERIOD: usize = 512;

/// An outcome of this size is always stored, which covers every key-value update. A larger one must fit into
/// [`MAX_RESULT_BYTES`].
const SMALL_RESULT_BYTES: usize = 256;

/// Identifies a one-off write, together with its command. All copies of the write must have the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OneOff {
    /// Distinguishes equal commands with the same deadline. The highest bit is ignored.
    pub nonce: u64,
    /// The log time from which no copy executes. It must be at most the sessions' idle timeout ahead.
    pub deadline: WallTime,
}

impl OneOff {
    /// The payload that executes `command` as this write.
    #[must_use]
    pub fn payload(self, command: Bytes) -> Payload {
        Payload::Command {
            session: LogIndex(self.nonce | ONE_OFF_BIT),
            acknowledged: RequestNumber(self.deadline.0),
            command,
        }
    }

    /// Whether the `session` of a [`Payload::Command`] denotes a one-off write.
    #[inline]
    #[must_use]
    pub fn is_one_off_session(session: LogIndex) -> bool {
        session.0 & ONE_OFF_BIT != 0
    }
}

impl<S: RawStateMachine> Sessions<S> {
    /// Applies a copy of a one-off write. `command` is `None` if it was elided.
    #[cold]
    pub(super) fn apply_one_off(
        &mut self,
        index: LogIndex,
        log_time: WallTime,
        OneOff { nonce, deadline }: OneOff,
        command: Option<&[u8]>,
    ) -> SessionResponse {
        let is_late = deadline <= log_time;
        if is_late || deadline - log_time > self.idle_timeout() {
            return SessionResponse::Forgotten;
        }

        let period_us = self.period_us();
        self.open_session(SHARED_CLIENT, None, RequestNumber(0), index, log_time);
        let Some(session) = self.sessions.get_mut(&SHARED_CLIENT) else { return SessionResponse::Forgotten };

        // A later copy gets the stored outcome. Another write with the same deadline is declined.
        let number = RequestNumber(deadline.0);
        let position = session.position_of(number);
        let fingerprint = Fingerprint::keyed(nonce, command.unwrap_or_default());
        if let Some(stored_result) = session.result_at(position, number) {
            return match Fingerprint::split(stored_result) {
                Some((stored_fingerprint, result)) if stored_fingerprint == fingerprint => {
                    SessionResponse::Result(result)
                }
                Some(_) => SessionResponse::TooManyOutstanding,
                None => SessionResponse::Forgotten,
            };
        }

        // Decline the write if the period of its deadline is full.
        let period_start = deadline.0 - deadline.0 % period_us;
        let period_end = period_start.saturating_add(period_us);
        let writes_in_period =
            session.position_of(RequestNumber(period_end)) - session.position_of(RequestNumber(period_start));
        if writes_in_period >= MAX_WRITES_PER_PERIOD {
            return SessionResponse::TooManyOutstanding;
        }

        // An edge does not know the sizes of results, so they must not decide whether a write executes.
        let result = Self::execute(&mut self.machine, self.subscription.as_deref(), index, log_time, command);
        let outcome = self.machine.retry_outcome(&result);
        let outcome_fits =
            outcome.len() <= SMALL_RESULT_BYTES || session.result_bytes() + outcome.len() <= MAX_RESULT_BYTES;
        let stored_result =
            if outcome_fits && self.subscription.is_none() { fingerprint.prepend_to(&outcome) } else { Bytes::new() };
        if !self.deduplication_off {
            session.results.insert(position, (number, stored_result));
        }
        SessionResponse::Result(result)
    }

    /// Discards the results of the periods that have ended. This does not count as a use of the shared session.
    pub(super) fn expire_one_off_results(&mut self, log_time: WallTime) {
        let period_us = self.period_us();
        let Some(session) = self.sessions.get_mut(&SHARED_CLIENT) else { return };
        let current_period_start = log_time.0 - log_time.0 % period_us;
        let expired_count = session.position_of(RequestNumber(current_period_start));
        if let Some(last_position) = expired_count.checked_sub(1)
            && let Some(&(last_number, _)) = session.results.get(last_position)
        {
            session.acknowledge(last_number);
        }
    }

    fn period_us(&self) -> u64 {
        self.idle_timeout().0.div_ceil(PERIODS_PER_TIMEOUT).max(1)
    }
}

#[cfg(test)]
mod tests;
