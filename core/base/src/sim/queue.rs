//! The event queue of a discrete-event simulation.

use core::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::types::Time;

/// Set in the rank of an ordinary event, which then follows all urgent events of its instant.
const ORDINARY_RANK: u64 = 1 << 63;

/// An event's place in the queue. Keys are ordered by time, and then by rank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct EventKey {
    time: Time,
    rank: u64,
    /// The event's index in `Queue::slots`.
    slot: usize,
}

/// A priority queue of events, ordered by time. At equal times, urgent events come first, and ties are broken by
/// insertion order.
#[derive(Clone, Debug)]
pub struct Queue<E> {
    heap: BinaryHeap<Reverse<EventKey>>,
    /// Events are stored outside the heap, because they may be large.
    slots: Vec<Option<E>>,
    free_slots: Vec<usize>,
    push_count: u64,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Self { heap: BinaryHeap::new(), slots: Vec::new(), free_slots: Vec::new(), push_count: 0 }
    }
}

impl<E> Queue<E> {
    /// Adds an event.
    pub fn push(&mut self, time: Time, event: E) {
        self.insert(time, ORDINARY_RANK | self.push_count, event);
    }

    /// Adds an event that precedes the ordinary events of its instant.
    pub fn push_urgent(&mut self, time: Time, event: E) {
        self.insert(time, self.push_count, event);
    }

    /// The time of the next event.
    pub fn next_time(&self) -> Option<Time> {
        self.heap.peek().map(|Reverse(key)| key.time)
    }

    /// Removes and returns the next event.
    pub fn pop(&mut self) -> Option<(Time, E)> {
        let Reverse(EventKey { time, slot, .. }) = self.heap.pop()?;
        self.free_slots.push(slot);
        Some((time, self.slots[slot].take()?))
    }

    fn insert(&mut self, time: Time, rank: u64, event: E) {
        let slot = match self.free_slots.pop() {
            Some(slot) => slot,
            None => {
                self.slots.push(None);
                self.slots.len() - 1
            }
        };
        self.slots[slot] = Some(event);
        self.heap.push(Reverse(EventKey { time, rank, slot }));
        self.push_count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_pop_by_time_then_urgency_then_arrival() {
        let mut queue = Queue::default();
        queue.push(Time(5), 'e');
        queue.push(Time(3), 'c');
        queue.push(Time(3), 'd');
        queue.push_urgent(Time(3), 'a');
        queue.push_urgent(Time(3), 'b');
        assert_eq!(std::iter::from_fn(|| queue.pop()).map(|(_, event)| event).collect::<String>(), "abcde");
    }
}
