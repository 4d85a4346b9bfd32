//! Merges the records of nodes that communicate directly into one stream, in the order of time and cause.
//!
//! Each node's records arrive with their own delay. So a record waits until the *horizon*, the time up to which all
//! nodes have reported, has passed it. Clocks differ a little, and therefore a delivery also waits for its departure.
//! The relay does not carry these nodes' messages, so it never claims that one is lost.

use std::collections::{BTreeMap, VecDeque};

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{NodeId, RecordId, Time, TimeDelta};

/// How long a delivery waits for its departure. The departure may be in a gap, or its node may not be connected.
const DEPARTURE_WAIT: TimeDelta = TimeDelta::from_millis(200);

/// The most items that wait, and the most departures that are remembered.
const MAX_ITEMS: usize = 65_536;

/// The most bytes that wait, as received.
const MAX_BYTES: usize = 32 << 20;

/// An item in a member's record stream.
#[derive(Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "almost every item is a record")]
pub(crate) enum Item {
    Record(Record),
    /// The member's response to this resync round follows.
    Round(u64),
}

#[derive(Debug)]
struct WaitingItem {
    item: Item,
    /// The time by which the item is sorted, and then the order of arrival.
    key: (Time, u64),
    bytes: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Merger {
    /// The waiting items of each origin, in the order received.
    queues: BTreeMap<NodeId, VecDeque<WaitingItem>>,
    item_count: usize,
    bytes: usize,
    arrival_count: u64,
    /// The time of each released departure whose message is neither delivered nor dropped.
    departures: BTreeMap<RecordId, Time>,
}

impl Merger {
    /// Adds the next item of `origin`, which belongs at the time `at`. `bytes` is its share of its frame.
    pub(crate) fn push(&mut self, origin: NodeId, item: Item, at: Time, bytes: usize) {
        self.arrival_count += 1;
        self.item_count += 1;
        self.bytes += bytes;
        self.queues.entry(origin).or_default().push_back(WaitingItem { item, key: (at, self.arrival_count), bytes });
    }

    /// Removes the next item, if no member can still report an earlier one than `horizon`, or if too many wait.
    pub(crate) fn pop(&mut self, horizon: Time) -> Option<Item> {
        let heads = self.queues.iter().filter_map(|(origin, queue)| Some((self.due_key(queue.front()?), *origin)));
        let ((due, _), origin) = heads.min()?;
        if due > horizon && self.item_count <= MAX_ITEMS && self.bytes <= MAX_BYTES {
            return None;
        }
        let WaitingItem { item, bytes, .. } = self.queues.get_mut(&origin)?.pop_front()?;
        self.item_count -= 1;
        self.bytes -= bytes;
        if let Item::Record(record) = &item {
            match record.body {
                Body::Departed { message, .. } if self.departures.len() < MAX_ITEMS => {
                    self.departures.insert(message, due);
                }
                Body::RequestSent { .. } if self.departures.len() < MAX_ITEMS => {
                    self.departures.insert(record.id, due);
                }
                Body::Delivered { message } | Body::Dropped { message, .. } => _ = self.departures.remove(&message),
                _ => {}
            }
        }
        Some(item)
    }

    /// Forgets the departures before `time`, and the origins that have left.
    pub(crate) fn forget_before(&mut self, time: Time) {
        self.departures.retain(|_, at| *at >= time);
        self.queues.retain(|_, queue| !queue.is_empty());
    }

    fn due_key(&self, WaitingItem { item, key: (at, arrival), .. }: &WaitingItem) -> (Time, u64) {
        if let Item::Record(Record { id, body: Body::Delivered { message }, .. }) = item
            && message.origin != id.origin
            && !self.departures.contains_key(message)
        {
            return (*at + DEPARTURE_WAIT, *arrival);
        }
        (*at, *arrival)
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::MonoTime;

    use super::*;

    const MESSAGE: RecordId = RecordId { origin: NodeId(1), sequence: 1 };
    const DEPARTED: Body = Body::Departed { message: MESSAGE, arrives: None, duplicate: false };
    const DELIVERED: Body = Body::Delivered { message: MESSAGE };

    fn push(merger: &mut Merger, node: u32, millis: u64, body: Body) {
        let id = RecordId { origin: NodeId(node), sequence: 2 };
        let at = Time(millis * 1_000);
        let record = Record { id, cause: None, at, node: None, mono: MonoTime(0), body, evaluations: Vec::new() };
        merger.push(id.origin, Item::Record(record), at, 10);
    }

    fn release(merger: &mut Merger, horizon_millis: u64) -> Vec<Body> {
        let items = core::iter::from_fn(|| merger.pop(Time(horizon_millis * 1_000)));
        items.filter_map(|item| if let Item::Record(record) = item { Some(record.body) } else { None }).collect()
    }

    #[test]
    fn records_of_a_late_node_keep_their_place() {
        let mut merger = Merger::default();
        push(&mut merger, 2, 11, DELIVERED);
        push(&mut merger, 3, 900, Body::Paused);
        assert_eq!(release(&mut merger, 5), []);
        push(&mut merger, 1, 10, DEPARTED);
        assert_eq!(release(&mut merger, 899), [DEPARTED, DELIVERED]);
        assert_eq!(release(&mut merger, 900), [Body::Paused]);
    }

    #[test]
    fn delivery_follows_its_departure_although_clocks_differ() {
        let mut merger = Merger::default();
        push(&mut merger, 2, 10, DELIVERED);
        push(&mut merger, 2, 11, Body::Paused);
        push(&mut merger, 1, 60, DEPARTED);
        assert_eq!(release(&mut merger, 1_000), [DEPARTED, DELIVERED, Body::Paused]);
    }

    #[test]
    fn missing_counterpart_invents_nothing() {
        let mut merger = Merger::default();
        push(&mut merger, 2, 10, DELIVERED);
        assert_eq!(release(&mut merger, 209), []);
        assert_eq!(release(&mut merger, 210), [DELIVERED]);
        push(&mut merger, 1, 300, DEPARTED);
        assert_eq!(release(&mut merger, 100_000), [DEPARTED]);
    }

    #[test]
    fn full_merger_stops_waiting() {
        let mut merger = Merger::default();
        for _ in 0..MAX_ITEMS + 3 {
            push(&mut merger, 1, 10, Body::Paused);
        }
        assert_eq!(release(&mut merger, 0).len(), 3);
    }
}
