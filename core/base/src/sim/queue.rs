//! The event queue of a discrete-event simulation.

use core::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::types::Time;

/// A priority queue of events, ordered by time. At equal times, urgent events come first, and ties are broken by
/// insertion order.
#[derive(Clone, Debug)]
pub struct Queue<E> {
    /// Time, rank and index into `slots`. Events are stored outside the heap, because they may be large.
    heap: BinaryHeap<Reverse<(Time, u64, usize)>>,
    slots: Vec<Option<E>>,
    free_slots: Vec<usize>,
    pushed: u64,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Self { heap: BinaryHeap::new(), slots: Vec::new(), free_slots: Vec::new(), pushed: 0 }
    }
}

impl<E> Queue<E> {
    /// Adds an event.
    pub fn push(&mut self, time: Time, event: E) {
        self.insert(time, 1 << 63 | self.pushed, event);
    }

    /// Adds an event that precedes the ordinary events of its instant.
    pub fn push_urgent(&mut self, time: Time, event: E) {
        self.insert(time, self.pushed, event);
    }

    /// The time of the next event.
    pub fn next_time(&self) -> Option<Time> {
        self.heap.peek().map(|Reverse((time, ..))| *time)
    }

    /// Removes and returns the next event.
    pub fn pop(&mut self) -> Option<(Time, E)> {
        let Reverse((time, _, slot)) = self.heap.pop()?;
        self.free_slots.push(slot);
        Some((time, self.slots[slot].take()?))
    }

    fn insert(&mut self, time: Time, rank: u64, event: E) {
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.heap.push(Reverse((time, rank, slot)));
        self.pushed += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_pop_by_time_then_urgency_then_arrival() {
        let mut queue = Queue::default();
        [(5, 'e'), (3, 'c'), (3, 'd')].into_iter().for_each(|(time, event)| queue.push(Time(time), event));
        ['a', 'b'].into_iter().for_each(|event| queue.push_urgent(Time(3), event));
        assert_eq!(std::iter::from_fn(|| queue.pop()).map(|(_, event)| event).collect::<String>(), "abcde");
    }
}
