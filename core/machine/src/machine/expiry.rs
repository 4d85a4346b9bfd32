//! A queue of pending expirations, ordered by log time.
//!
//! The queue is derived from the state, so it is not part of digests or snapshots.

use std::collections::{BinaryHeap, VecDeque};

use quorumscope_base::types::{LogIndex, WallTime};
use serde::{Deserialize, Serialize};

/// An expiry time. The entry's index breaks ties between equal log times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct ExpiryTime {
    /// The log time of the expiry.
    pub(super) log_time: WallTime,
    /// The index of the entry that set the TTL.
    pub(super) set_by: LogIndex,
}

/// Names ordered by expiry time, earliest first.
///
/// New items usually expire last, so a sorted deque performs like a tree with less code. With mixed TTLs, an insertion
/// moves at most half of the queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ExpiryQueue {
    items: VecDeque<(ExpiryTime, String)>,
}

impl ExpiryQueue {
    /// Builds the queue from names in any order.
    pub(super) fn from_names<'a>(names: impl Iterator<Item = (&'a String, Option<ExpiryTime>)>) -> Self {
        let mut heap = BinaryHeap::new();
        for (name, time) in names {
            if let Some(time) = time {
                heap.push((time, name.clone()));
            }
        }
        Self { items: heap.into_sorted_vec().into() }
    }

    fn position_of(&self, time: ExpiryTime) -> usize {
        self.items.partition_point(|(item_time, _)| *item_time < time)
    }

    /// Schedules `name` to expire at `time`, if given.
    pub(super) fn schedule(&mut self, time: Option<ExpiryTime>, name: &str) {
        if let Some(time) = time {
            self.items.insert(self.position_of(time), (time, name.into()));
        }
    }

    /// Cancels the expiry scheduled for `time`, if any.
    pub(super) fn cancel(&mut self, time: Option<ExpiryTime>) {
        let Some(time) = time else { return };
        let position = self.position_of(time);
        if self.items.get(position).is_some_and(|(item_time, _)| *item_time == time) {
            self.items.remove(position);
        }
    }

    /// The log time of the next expiry.
    pub(super) fn next_time(&self) -> Option<WallTime> {
        self.items.front().map(|(time, _)| time.log_time)
    }

    /// Removes and returns the next name that has expired by `log_time`.
    pub(super) fn pop_expired(&mut self, log_time: WallTime) -> Option<String> {
        if self.next_time()? > log_time {
            return None;
        }
        let (_, name) = self.items.pop_front()?;
        Some(name)
    }
}
