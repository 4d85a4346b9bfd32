//! A queue of pending expirations, ordered by log time.
//!
//! The queue is derived from the state, so it is not part of digests or snapshots.

use std::collections::{BinaryHeap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::types::{LogIndex, WallTime};

/// An expiry time. The entry's index breaks ties between equal log times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct Due {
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
pub(super) struct Expiry(VecDeque<(Due, String)>);

impl Expiry {
    /// Builds the queue from names in any order.
    pub(super) fn of<'a>(names: impl Iterator<Item = (&'a String, Option<Due>)>) -> Self {
        let mut heap = BinaryHeap::new();
        names.for_each(|(name, due)| heap.extend(due.map(|due| (due, name.clone()))));
        Self(heap.into_sorted_vec().into())
    }

    fn place(&self, due: Due) -> usize {
        self.0.partition_point(|(other, _)| *other < due)
    }

    /// Schedules `name` to expire at `due`, if given.
    pub(super) fn plan(&mut self, due: Option<Due>, name: &str) {
        if let Some(due) = due {
            self.0.insert(self.place(due), (due, name.into()));
        }
    }

    /// Cancels the expiry scheduled for `due`, if any.
    pub(super) fn cancel(&mut self, due: Option<Due>) {
        if let Some(due) = due
            && let place = self.place(due)
            && self.0.get(place).is_some_and(|(other, _)| *other == due)
        {
            self.0.remove(place);
        }
    }

    /// The log time of the next expiry.
    pub(super) fn next(&self) -> Option<WallTime> {
        self.0.front().map(|(due, _)| due.at)
    }

    /// Removes and returns the next name that has expired by `log_time`.
    pub(super) fn take(&mut self, log_time: WallTime) -> Option<String> {
        let due = self.next().is_some_and(|at| at <= log_time);
        if due { self.0.pop_front().map(|(_, name)| name) } else { None }
    }
}
