//! Log time for chosen values.
//!
//! A proposer does not know which entry will precede its value, so every replica adjusts the value's log time
//! deterministically. An ordinary value advances log time by at most [`TICK_INTERVAL`]. After a longer downtime, the
//! leader first proposes a *leap*: a specially marked tick that is exempt from the limit.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::clocks::TOLERANCE;
use quorumscope_base::entry::{Entry, EntryKind, TICK_INTERVAL};
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{LogIndex, WallTime};

use super::Paxos;

/// The payload of a leap. Other ticks have none.
const LEAP_PAYLOAD: &[u8] = &[1];

/// Returns the log time of a chosen value, given the log time of the preceding entry, if any.
#[must_use]
pub fn log_time_after(previous_time: Option<WallTime>, value: &Entry) -> WallTime {
    let Some(previous_time) = previous_time else { return value.log_time };
    let log_time = value.log_time.max(previous_time);
    if is_leap(value) { log_time } else { log_time.min(previous_time + TICK_INTERVAL) }
}

fn is_leap(value: &Entry) -> bool {
    value.kind == EntryKind::Tick && value.payload == LEAP_PAYLOAD
}

impl<R: Rules> Paxos<R> {
    /// Returns a leap for `instance` if an ordinary value would get a log time far in the past. Without the leap, a
    /// session opened by that value would expire at the next entry.
    pub(super) fn leap_if_due(&self, instance: LogIndex) -> Option<Arc<Entry>> {
        let is_far_behind = |time: WallTime| self.now.wall - (time + TICK_INTERVAL) > TOLERANCE;
        let proposer = self.proposer.as_ref()?;
        if !is_far_behind(self.log_time()?) {
            return None;
        }
        let has_recent_leap =
            proposer.slots.iter().any(|slot| is_leap(&slot.value) && !is_far_behind(slot.value.log_time));
        if has_recent_leap {
            return None;
        }
        Some(self.internal_value(instance, EntryKind::Tick, Bytes::from_static(LEAP_PAYLOAD)))
    }
}
