//! Which log time does a chosen value get?
//!
//! A proposer does not know the entry before its value, so each replica corrects the value's log time in the same way.
//! An ordinary value moves log time by [`TICK_INTERVAL`] at most. Stored votes and replicas of earlier releases rely on
//! that. After a longer downtime the leader first proposes a *leap*: a marked tick without that limit.

use std::sync::Arc;

use bytes::Bytes;

use super::Paxos;
use crate::clocks::TOLERANCE;
use crate::entry::{Entry, EntryKind, TICK_INTERVAL};
use crate::rules::Rules;
use crate::types::{LogIndex, Wall};

/// The payload of a leap. Other ticks have none.
const LEAP: &[u8] = &[1];

/// The log time of a chosen value after an entry of `previous`.
#[must_use]
pub fn log_time_after(previous: Option<Wall>, value: &Entry) -> Wall {
    let Some(previous) = previous else { return value.log_time };
    let time = value.log_time.max(previous);
    if is_leap(value) { time } else { time.min(previous + TICK_INTERVAL) }
}

fn is_leap(value: &Entry) -> bool {
    value.kind == EntryKind::Tick && value.payload == LEAP
}

impl<R: Rules> Paxos<R> {
    /// A leap for this instance, if an ordinary value would get a log time in the past. The next entry would then end
    /// a session that the value opens.
    pub(super) fn leap_if_due(&self, instance: LogIndex) -> Option<Arc<Entry>> {
        let is_far = |time: Wall| self.now.wall - (time + TICK_INTERVAL) > TOLERANCE;
        let mut proposed = self.proposer.as_ref()?.slots.iter().map(|slot| &slot.value);
        let is_due = is_far(self.log_time()?) && proposed.all(|value| !is_leap(value) || is_far(value.log_time));
        is_due.then(|| self.own_value(instance, EntryKind::Tick, Bytes::from_static(LEAP)))
    }
}
