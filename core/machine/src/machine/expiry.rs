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
    pub(super) at: WallTime,
    /// The index of the entry that set the TTL.
    pub(super) by: LogIndex,
}

/// Names ordered by expiry time, earliest first.
///
/// New items usually expire last, so a sorted deque performs like a tree with less code. With mixed TTLs, an insertion
/// moves at most half of the queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ExpiryQueue(VecDeque<(ExpiryTime, String)>);

impl ExpiryQueue {
    /// Builds the queue from names in any order.
    pub(super) fn of<'a>(names: impl Iterator<Item = (&'a String, Option<ExpiryTime>)>) -> Self {
        let mut heap = BinaryHeap::new();
        names.for_each(|(name, due)| heap.extend(due.map(|due| (due, name.clone()))));
        Self(heap.into_sorted_vec().into())
    }

    fn position(&self, due: ExpiryTime) -> usize {
        self.0.partition_point(|(other, _)| *other < due)
    }

    /// Schedules `name` to expire at `due`, if given.
    pub(super) fn schedule(&mut self, due: Option<ExpiryTime>, name: &str) {
        if let Some(due) = due {
            self.0.insert(self.position(due), (due, name.into()));
        }
    }

    /// Cancels the expiry scheduled for `due`, if any.
    pub(super) fn cancel(&mut self, due: Option<ExpiryTime>) {
        if let Some(due) = due
            && let position = self.position(due)
            && self.0.get(position).is_some_and(|(other, _)| *other == due)
        {
            self.0.remove(position);
        }
    }

    /// The log time of the next expiry.
    pub(super) fn next(&self) -> Option<WallTime> {
        self.0.front().map(|(due, _)| due.at)
    }

    /// Removes and returns the next name that has expired by `log_time`.
    pub(super) fn pop_expired(&mut self, log_time: WallTime) -> Option<String> {
        let due = self.next().is_some_and(|at| at <= log_time);
        if due { self.0.pop_front().map(|(_, name)| name) } else { None }
    }
}
