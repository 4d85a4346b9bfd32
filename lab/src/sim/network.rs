//! The simulated network.
//!
//! Links are directed, including those of clients. The network can drop, duplicate and reorder messages. Each message
//! in flight has a slot. The slot's stamp lets the simulator ignore events for a message that is gone.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::{Outcome, ReadRequest};
use quorumscope_core::record::Endpoint;
use quorumscope_core::replica::Bundle;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, RecordId, RequestNumber, Span, Time};

/// The network's latency, loss and duplication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// One-way latency, uniform between two values.
    pub latency: (Span, Span),
    /// Pairs of zones with a latency of their own. Clients belong to no zone.
    pub between: Vec<Between>,
    /// Messages lost, in parts per million.
    pub drop_ppm: u32,
    /// Messages doubled, in parts per million.
    pub duplicate_ppm: u32,
}

/// How long messages take from either of two zones to the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Between {
    /// The zones, by their places in the list of zones; the lower one first.
    pub zones: (u32, u32),
    /// One-way latency, uniform between two values.
    pub latency: (Span, Span),
}

impl Default for Network {
    /// 5 to 15 ms everywhere, nothing lost, nothing doubled.
    fn default() -> Self {
        let latency = (Span::from_millis(5), Span::from_millis(15));
        Self { latency, between: Vec::new(), drop_ppm: 0, duplicate_ppm: 0 }
    }
}

/// The payload of a message.
#[derive(Clone, Debug)]
pub(crate) enum Packet<M> {
    /// Between nodes.
    Peer(M),
    /// From a twin's second copy. Only liars can tell it from `Peer`.
    Twin(M),
    /// From a client.
    Request {
        /// The command.
        proposal: Proposal,
        /// The operation as text.
        text: Arc<str>,
    },
    /// From a client, under its signature.
    Signed {
        /// The commands.
        bundle: Arc<Bundle>,
        /// The operation as text.
        text: Arc<str>,
    },
    /// A client's read that bypasses the log.
    Read {
        /// The query.
        request: ReadRequest,
        /// The operation as text.
        text: Arc<str>,
    },
    /// To a client.
    Answer {
        /// The client's number.
        number: RequestNumber,
        /// The outcome.
        outcome: Outcome,
    },
}

/// A message on its way.
#[derive(Clone, Debug)]
pub(crate) struct Flight<M> {
    /// The record that sent it.
    pub(crate) id: RecordId,
    /// Counts messages in the order in which they left; names the message in the run's digest.
    pub(crate) number: u64,
    /// 0 for the first copy.
    pub(crate) copy: u32,
    /// The sender.
    pub(crate) from: Endpoint,
    /// The receiver.
    pub(crate) to: Endpoint,
    /// The payload.
    pub(crate) packet: Packet<M>,
    /// The clocks of the node that sent it.
    pub(crate) reading: quorumscope_core::clocks::Reading,
    /// When it left.
    pub(crate) departed: Time,
    /// When it arrives.
    pub(crate) arrives: Time,
    /// Whether it was stopped by hand.
    pub(crate) held: bool,
    /// Whether there are, or were, other copies.
    pub(crate) doubled: bool,
    /// The event that delivers it.
    pub(crate) stamp: u64,
}

/// The state of the network.
#[derive(Clone, Debug)]
pub(crate) struct Links<M> {
    /// Latency, loss and duplication.
    pub(crate) conditions: Network,
    /// Nodes and their zones, sorted.
    zones: Vec<(NodeId, u32)>,
    /// Cut links, each in one direction.
    pub(crate) cut: BTreeSet<(Endpoint, Endpoint)>,
    /// One bit for each cut link, so that most messages need no search. Links may share a bit.
    cut_filter: u64,
    /// The nodes that send each answer to a client twice.
    pub(crate) answer_twice: Vec<Endpoint>,
    rng: Rng,
    slots: Vec<Option<Box<Flight<M>>>>,
    free: Vec<u32>,
    numbers: u64,
}

/// The network's decision about a departing message.
pub(crate) enum Fate {
    /// The link is cut.
    Cut,
    /// It is lost on the way.
    Lost,
    /// It arrives after this time, and perhaps once more after another.
    Arrives(Span, Option<Span>),
}

impl<M: Clone> Links<M> {
    /// A network without messages.
    pub(crate) fn new(conditions: Network, zones: Vec<(NodeId, u32)>, rng: Rng) -> Self {
        Self {
            conditions,
            zones,
            cut: BTreeSet::new(),
            cut_filter: 0,
            rng,
            answer_twice: Vec::new(),
            slots: Vec::new(),
            free: Vec::new(),
            numbers: 0,
        }
    }

    /// Whether the link is cut.
    pub(crate) fn is_cut(&self, from: Endpoint, to: Endpoint) -> bool {
        self.cut_filter & link_bit(from, to) != 0 && self.cut.contains(&(from, to))
    }

    /// Puts the changes of `cut` into effect.
    pub(crate) fn apply_cuts(&mut self) {
        self.cut_filter = self.cut.iter().fold(0, |filter, (from, to)| filter | link_bit(*from, *to));
    }

    /// Decides the fate of a message.
    pub(crate) fn decide(&mut self, from: Endpoint, to: Endpoint) -> Fate {
        if self.is_cut(from, to) {
            return Fate::Cut;
        }
        if self.conditions.drop_ppm > 0 && self.rng.chance_ppm(self.conditions.drop_ppm) {
            return Fate::Lost;
        }
        let latency = self.latency(from, to);
        let first = self.rng.span(latency);
        let doubled = self.conditions.duplicate_ppm > 0 && self.rng.chance_ppm(self.conditions.duplicate_ppm);
        let doubled = doubled || (matches!(to, Endpoint::Client(_)) && self.answer_twice.contains(&from));
        Fate::Arrives(first, doubled.then(|| self.rng.span(latency)))
    }

    /// A latency for a copy that was made by hand.
    pub(crate) fn draw_latency(&mut self, from: Endpoint, to: Endpoint) -> Span {
        self.rng.span(self.latency(from, to))
    }

    /// How long messages take on a link.
    fn latency(&self, from: Endpoint, to: Endpoint) -> (Span, Span) {
        let Network { latency, between, .. } = &self.conditions;
        if between.is_empty() {
            return *latency;
        }
        let zones = self.zone(from).zip(self.zone(to)).map(|(one, other)| (one.min(other), one.max(other)));
        let own = between.iter().find(|pair| Some(pair.zones) == zones);
        own.map_or(*latency, |pair| pair.latency)
    }

    fn zone(&self, end: Endpoint) -> Option<u32> {
        let Endpoint::Node(node) = end else { return None };
        let at = self.zones.binary_search_by(|(zoned, _)| zoned.cmp(&node)).ok()?;
        self.zones.get(at).map(|(_, zone)| *zone)
    }

    /// Sets the latency of all links, including those between zones.
    pub(crate) fn set_latency(&mut self, latency: (Span, Span)) {
        (self.conditions.latency, self.conditions.between) = (latency, Vec::new());
    }

    /// The number of the next message to leave.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// A slot that `put` will fill.
    pub(crate) fn reserve(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            u32::try_from(self.slots.len() - 1).expect("fewer messages on their way than fit in memory")
        })
    }

    /// Puts a message into a reserved slot.
    pub(crate) fn put(&mut self, slot: u32, flight: Box<Flight<M>>) {
        if let Some(place) = self.slots.get_mut(slot as usize) {
            *place = Some(flight);
        }
    }

    /// The message in a slot.
    pub(crate) fn get(&self, slot: u32) -> Option<&Flight<M>> {
        self.slots.get(slot as usize)?.as_deref()
    }

    /// The message in a slot, to change it.
    pub(crate) fn get_mut(&mut self, slot: u32) -> Option<&mut Flight<M>> {
        self.slots.get_mut(slot as usize)?.as_deref_mut()
    }

    /// Takes the message out of a slot.
    pub(crate) fn take(&mut self, slot: u32) -> Option<Box<Flight<M>>> {
        let place = self.slots.get_mut(slot as usize)?;
        if place.is_some() {
            self.free.push(slot);
        }
        place.take()
    }

    /// The messages on their way, by the record that sent them.
    pub(crate) fn ids(&self) -> Vec<RecordId> {
        self.iter().map(|(_, flight)| flight.id).collect()
    }

    /// All messages on their way.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, &Flight<M>)> {
        (0u32..).zip(&self.slots).filter_map(|(slot, flight)| Some((slot, flight.as_deref()?)))
    }

    /// The slot of the copy that a message's id refers to at `now`, by [`choose_copy`].
    pub(crate) fn copy_meant(&self, id: RecordId, now: Time) -> Option<u32> {
        let copies = self.iter().filter(|(_, flight)| flight.id == id);
        choose_copy(now, copies.map(|(slot, flight)| (Some(flight.arrives), flight.copy, flight.held, slot)))
    }

    /// The number for a further copy of a message.
    pub(crate) fn next_copy(&self, id: RecordId) -> u32 {
        self.iter().filter(|(_, flight)| flight.id == id).map(|(_, flight)| flight.copy + 1).max().unwrap_or(0)
    }

    /// Swaps the copy numbers and arrival times of two copies of one message.
    pub(crate) fn exchange(&mut self, one: u32, other: u32) {
        let Some((copy, arrives)) = self.get(one).map(|flight| (flight.copy, flight.arrives)) else { return };
        let Some(second) = self.get_mut(other) else { return };
        let taken = (std::mem::replace(&mut second.copy, copy), std::mem::replace(&mut second.arrives, arrives));
        if let Some(first) = self.get_mut(one) {
            (first.copy, first.arrives) = taken;
        }
    }
}

/// Chooses the copy that a record refers to if it names only the message: the earliest that is due and not held, else a
/// held one, else the next to arrive. World and fold follow the same rule.
pub(crate) fn choose_copy<T>(now: Time, copies: impl Iterator<Item = (Option<Time>, u32, bool, T)>) -> Option<T> {
    copies
        .map(|(arrives, copy, held, name)| {
            let arrives = arrives.unwrap_or(Time(u64::MAX));
            let class = if held {
                1u8
            } else if arrives <= now {
                0
            } else {
                2
            };
            ((class, if held { Time(0) } else { arrives }, copy), name)
        })
        .min_by_key(|(key, _)| *key)
        .map(|(_, name)| name)
}

fn link_bit(from: Endpoint, to: Endpoint) -> u64 {
    let column = |end| if let Endpoint::Node(node) = end { node.0 % 8 } else { 0 };
    1 << (column(from) * 8 + column(to))
}
