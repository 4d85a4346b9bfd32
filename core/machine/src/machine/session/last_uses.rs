//! Finds the next session expiry without a scan of the sessions.

use quorumscope_base::types::WallTime;
use serde::{Deserialize, Serialize};

/// The log time of each session's last use, in microseconds and in ascending order. An update moves only the times of
/// the sessions that were used more recently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct LastUses {
    times_us: Vec<u64>,
}

impl LastUses {
    #[inline]
    pub(super) fn oldest(&self) -> Option<WallTime> {
        self.times_us.first().copied().map(WallTime)
    }

    pub(super) fn insert(&mut self, time: WallTime) {
        let position = self.times_us.partition_point(|stored_us| *stored_us <= time.0);
        self.times_us.insert(position, time.0);
    }

    /// Removes one occurrence of `time`.
    pub(super) fn remove(&mut self, time: WallTime) {
        if let Ok(position) = self.times_us.binary_search(&time.0) {
            self.times_us.remove(position);
        }
    }

    #[inline]
    pub(super) fn replace(&mut self, old_time: WallTime, new_time: WallTime) {
        if old_time != new_time {
            self.remove(old_time);
            self.insert(new_time);
        }
    }
}
