//! Restores the causal order of records from nodes that communicate directly.
//!
//! The relay does not carry these nodes' messages, so it may get a message's `Delivered` record before the `Departed`
//! record, and it cannot observe message loss. It therefore buffers the receiver's records until the `Departed` record
//! arrives, and reports a message as lost if no `Delivered` record follows.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{NodeId, RecordId};

/// Maximum time a `Delivered` record waits for its `Departed` record. The sender may not be connected to the relay.
const MAX_HOLD_TIME: Duration = Duration::from_millis(200);

/// A message is reported as lost if it has not been delivered within this time.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// The longest announced flight time that is added to `LOST_AFTER`. A classroom cluster in slow motion
/// announces flight times.
const MAX_FLIGHT_TIME: Duration = Duration::from_secs(2);

/// Maximum number of buffered records per node, and of tracked in-flight messages.
const MAX_BUFFERED: usize = 16_384;

/// An item in a node's record stream.
#[derive(Debug, PartialEq)]
pub(crate) enum Item {
    Record(Box<Record>),
    /// The node has responded to this resync round.
    Round(u64),
    /// No node received this message.
    Lost(RecordId),
}

#[derive(Debug)]
struct BufferedItem {
    item: Item,
    received_at: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct ReorderBuffer {
    /// The buffered items of each origin, in the order received.
    queues: BTreeMap<NodeId, VecDeque<BufferedItem>>,
    /// The expected arrival time of each message that has departed, and is not yet delivered or dropped.
    in_flight: BTreeMap<RecordId, Instant>,
}

impl ReorderBuffer {
    /// Buffers a node's next items. Returns the items, from any node, that can now be appended to the stream.
    pub(crate) fn push(
        &mut self,
        node: NodeId,
        items: impl Iterator<Item = Item>,
        now: Instant,
    ) -> Vec<(NodeId, Item)> {
        for item in items {
            // Queue by origin: the host also publishes for each tab, and one origin must not block another.
            let origin = if let Item::Record(record) = &item { record.id.origin } else { node };
            self.queues.entry(origin).or_default().push_back(BufferedItem { item, received_at: now });
        }
        self.queues.retain(|_, queue| !queue.is_empty());

        let mut ready = self.take_ready(now);
        let is_full = self.in_flight.len() > MAX_BUFFERED;
        for (message, _) in self.in_flight.extract_if(.., |_, arrival| is_full || now >= *arrival + LOST_AFTER) {
            ready.push((message.origin, Item::Lost(message)));
        }
        ready
    }

    /// Removes the items that need not wait any longer. A `Departed` record in one queue can unblock another queue, so
    /// this repeats until no queue advances.
    fn take_ready(&mut self, now: Instant) -> Vec<(NodeId, Item)> {
        let mut ready = Vec::new();
        loop {
            let previous_len = ready.len();
            for (node, queue) in &mut self.queues {
                while let Some(item) = pop_ready(queue, &self.in_flight, now) {
                    track_in_flight(&item, &mut self.in_flight, now);
                    ready.push((*node, item));
                }
            }
            if ready.len() == previous_len {
                return ready;
            }
        }
    }

    /// Releases all buffered items of a node that has disconnected.
    pub(crate) fn release(&mut self, node: NodeId, now: Instant) -> Vec<(NodeId, Item)> {
        let mut released = Vec::new();
        for BufferedItem { item, .. } in self.queues.remove(&node).unwrap_or_default() {
            track_in_flight(&item, &mut self.in_flight, now);
            released.push((node, item));
        }
        released
    }
}

/// Removes the oldest item of `queue` if it is ready, has waited too long, or the queue is full.
fn pop_ready(
    queue: &mut VecDeque<BufferedItem>,
    in_flight: &BTreeMap<RecordId, Instant>,
    now: Instant,
) -> Option<Item> {
    let oldest = queue.front()?;
    let is_overdue = now >= oldest.received_at + MAX_HOLD_TIME;
    let is_full = queue.len() > MAX_BUFFERED;
    if is_overdue || is_full || is_ready(&oldest.item, in_flight) {
        return queue.pop_front().map(|buffered| buffered.item);
    }
    None
}

/// Returns `false` for a delivery whose departure from another node has not been seen yet.
fn is_ready(item: &Item, in_flight: &BTreeMap<RecordId, Instant>) -> bool {
    let Item::Record(record) = item else { return true };
    let Body::Delivered { message } = &record.body else { return true };
    message.origin == record.id.origin || in_flight.contains_key(message)
}

fn track_in_flight(item: &Item, in_flight: &mut BTreeMap<RecordId, Instant>, now: Instant) {
    let Item::Record(record) = item else { return };
    if let Body::Departed { message, arrives, .. } = record.body {
        let flight_time = Duration::from_micros(arrives.map_or(0, |arrives| (arrives - record.at).0));
        in_flight.insert(message, now + flight_time.min(MAX_FLIGHT_TIME));
    } else if let Body::Delivered { message } | Body::Dropped { message, .. } = &record.body {
        in_flight.remove(message);
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::{MonoTime, Time};

    use super::*;

    const MESSAGE: RecordId = RecordId { origin: NodeId(1), sequence: 1 };
    const DEPARTED: Body = Body::Departed { message: MESSAGE, arrives: None, duplicate: false };
    const DELIVERED: Body = Body::Delivered { message: MESSAGE };

    fn record_item(node: u32, body: Body) -> (NodeId, Item) {
        let id = RecordId { origin: NodeId(node), sequence: 2 };
        let record = Record {
            id,
            cause: None,
            at: Time(0),
            node: Some(id.origin),
            mono: MonoTime(0),
            body,
            evaluations: Vec::new(),
        };
        (id.origin, Item::Record(Box::new(record)))
    }

    fn push_item(buffer: &mut ReorderBuffer, (node, item): (NodeId, Item), now: Instant) -> Vec<(NodeId, Item)> {
        buffer.push(node, [item].into_iter(), now)
    }

    /// A `Delivered` record and the node's later records are held until the `Departed` record arrives.
    #[test]
    fn delivery_waits_for_departure() {
        let mut buffer = ReorderBuffer::default();
        let now = Instant::now();
        assert_eq!(push_item(&mut buffer, record_item(2, DELIVERED), now), []);
        assert_eq!(push_item(&mut buffer, record_item(2, Body::Paused), now), []);
        let ready = push_item(&mut buffer, record_item(1, DEPARTED), now);
        assert_eq!(ready, [record_item(1, DEPARTED), record_item(2, DELIVERED), record_item(2, Body::Paused)]);
        assert_eq!(buffer.push(NodeId(1), [].into_iter(), now + LOST_AFTER), []);
    }

    #[test]
    fn unmatched_delivery_and_departure_time_out() {
        let mut buffer = ReorderBuffer::default();
        let now = Instant::now();
        push_item(&mut buffer, record_item(2, DELIVERED), now);
        assert_eq!(buffer.push(NodeId(3), [].into_iter(), now + MAX_HOLD_TIME), [record_item(2, DELIVERED)]);
        push_item(&mut buffer, record_item(1, DEPARTED), now);
        assert_eq!(buffer.push(NodeId(3), [].into_iter(), now + LOST_AFTER), [(NodeId(1), Item::Lost(MESSAGE))]);
    }
}
