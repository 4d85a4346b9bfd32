//! The event queue.
//!
//! The simulator has one queue, ordered by time and then by insertion, so simultaneous events have a deterministic
//! order. Obsolete events stay in the queue. Their stamp identifies them when they reach its head. See `world` for the
//! event loop.

use quorumscope_core::types::{Incarnation, RequestNumber, Time};

/// A scheduled event. Nodes and clients are identified by their index in `World`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// A node's timer expires.
    Deadline {
        /// The node's index.
        node: u32,
    },
    /// A message reaches its receiver.
    Arrive {
        /// The message's slot in the network.
        slot: u32,
    },
    /// A node's disk sync completes.
    Synced {
        /// The node's index.
        node: u32,
        /// A sync of an earlier incarnation is ignored.
        incarnation: Incarnation,
    },
    /// A node finishes its oldest background job.
    JobFinished {
        /// The node's index.
        node: u32,
        /// The work of an earlier incarnation is ignored.
        incarnation: Incarnation,
    },
    /// A node's state machine finishes a batch of deferred tasks.
    TasksFinished {
        /// The node's index.
        node: u32,
        /// The work of an earlier incarnation is ignored.
        incarnation: Incarnation,
    },
    /// A client request's timeout or retry backoff expires.
    Request {
        /// The client's index.
        client: u32,
        /// The request number.
        number: RequestNumber,
    },
    /// The next event of the nodes' drivers is due.
    Driver,
    /// The nodes exchange clock readings.
    Pings,
    /// A client starts its next operation.
    Think {
        /// The client's index.
        client: u32,
    },
}

/// An event with its sort key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScheduledEvent {
    pub(crate) at: Time,
    /// Orders simultaneous events, and identifies this one.
    pub(crate) stamp: u64,
    pub(crate) event: Event,
}

/// The pending events, sorted with the next one last. The queue is short and most new events are due soon, so an
/// insertion shifts few elements. This is faster than a heap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    events: Vec<ScheduledEvent>,
    last_stamp: u64,
}

impl Queue {
    /// Schedules an event and returns its stamp.
    pub(crate) fn push(&mut self, at: Time, event: Event) -> u64 {
        self.last_stamp += 1;
        let due = ScheduledEvent { at, stamp: self.last_stamp, event };
        let mut index = self.events.len();
        self.events.push(due);
        // The new stamp is the highest, so the event fires after all others with the same time.
        let events = self.events.as_mut_slice();
        while index > 0 && events[index - 1].at <= at {
            events[index] = events[index - 1];
            index -= 1;
        }
        events[index] = due;
        self.last_stamp
    }

    /// Returns the next event without removing it.
    pub(crate) fn peek(&self) -> Option<ScheduledEvent> {
        self.events.last().copied()
    }

    /// Removes and returns the next event.
    pub(crate) fn pop(&mut self) -> Option<ScheduledEvent> {
        self.events.pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simultaneous_events_pop_in_insertion_order() {
        let mut queue = Queue::default();
        queue.push(Time(5), Event::Think { client: 0 });
        queue.push(Time(3), Event::Think { client: 1 });
        queue.push(Time(3), Event::Think { client: 2 });
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).map(|due| due.event).collect();
        assert_eq!(order, [1, 2, 0].map(|client| Event::Think { client }));
    }
}
