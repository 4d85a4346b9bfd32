//! The switch forwards end-to-end encrypted packets between the host, tabs and native nodes of a room.
//!
//! A room exists only while a party is connected to it. The switch has no other state, so it can restart at any time,
//! and several relays can act as one (see `nats`). Parties are authenticated by the host's signature. The switch cannot
//! read the packets it forwards.
//!
//! Frames are dropped if the recipient's queue is full, so a party that stops reading cannot block others. Read `party`
//! next.

#[cfg(feature = "nats")]
pub(crate) mod nats;
pub(crate) mod party;

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quorumscope_tabs::frame::{self, DownFrame, Lane, RelayRejection};
use quorumscope_tabs::trust::{Address, Room};
use tokio::sync::{mpsc, watch};

use crate::admission::Admission;

/// Configuration for a `Switch`.
#[derive(Clone)]
pub struct SwitchSettings {
    /// Secret that a host needs to open a room. It is never revealed to tabs.
    pub token: String,
    /// Maximum number of concurrent connections.
    pub max_connections: usize,
}

/// Omits all fields, to keep the token out of logs.
impl core::fmt::Debug for SwitchSettings {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("SwitchSettings(…)")
    }
}

/// Forwards encrypted packets between the parties of each room on this relay.
#[derive(Debug)]
pub struct Switch {
    settings: SwitchSettings,
    admission: Admission,
    /// Connections by room name and address. The room name is a string because it is part of the NATS subject.
    rooms: RwLock<BTreeMap<String, BTreeMap<Address, PartyHandle>>>,
    counters: Counters,
    #[cfg(feature = "nats")]
    nats: Option<nats::Nats>,
}

/// Handle to the connection that currently holds an address.
#[derive(Clone, Debug)]
struct PartyHandle {
    /// Increases with each restart of the party. A connection cannot replace one with a higher value.
    start_number: u64,
    queue: mpsc::Sender<Bytes>,
    /// Set when another connection takes over the address.
    replaced: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct Counters {
    frames: Counter,
    bytes: Counter,
    dropped_frames: Counter,
    rejected_connections: Counter,
}

impl Switch {
    /// Creates a standalone switch that is not connected to other relays.
    #[must_use]
    pub fn new(settings: SwitchSettings) -> Self {
        Self {
            admission: Admission::new(settings.max_connections),
            settings,
            rooms: RwLock::default(),
            counters: Counters::default(),
            #[cfg(feature = "nats")]
            nats: None,
        }
    }

    /// Returns `false` if NATS is configured but disconnected.
    pub(crate) fn is_healthy(&self) -> bool {
        #[cfg(feature = "nats")]
        return self.nats.as_ref().is_none_or(nats::Nats::is_connected);
        #[cfg(not(feature = "nats"))]
        true
    }

    pub(crate) fn max_connections(&self) -> usize {
        self.settings.max_connections
    }

    /// Returns the switch's metrics in the Prometheus text format. `connections` counts all of the relay's sockets.
    pub(crate) fn metrics(&self, connections: usize) -> String {
        let Counters { frames, bytes, dropped_frames, rejected_connections } = &self.counters;
        let websockets = self.admission.connection_count();
        let gauge = |value: usize| ConstGauge::new(value as u64);

        // The registry appends a full stop to each help text, and `_total` to each counter's name.
        let mut registry = Registry::with_prefix("quorumscope_relay");
        registry.register("connections", "Open connections, including HTTP connections", gauge(connections));
        registry.register("websockets", "Open WebSockets of participants", gauge(websockets));
        registry.register(
            "max_connections",
            "The limit on WebSockets of participants",
            gauge(self.settings.max_connections),
        );
        registry.register("rooms", "Rooms with a participant on this relay", gauge(self.read_rooms().len()));
        registry.register("healthy", "0 while NATS is not connected", gauge(self.is_healthy().into()));
        registry.register("frames", "Frames queued for participants", frames.clone());
        registry.register("bytes", "Bytes of those frames", bytes.clone());
        let help = "Frames dropped because a queue was full or NATS was unavailable";
        registry.register("dropped_frames", help, dropped_frames.clone());
        registry.register("refused_connections", "Connections closed with an error", rejected_connections.clone());

        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry).expect("writing to a String cannot fail");
        text
    }

    /// Ignores lock poisoning: no update panics midway, so the state is always consistent.
    fn read_rooms(&self) -> RwLockReadGuard<'_, BTreeMap<String, BTreeMap<Address, PartyHandle>>> {
        self.rooms.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Assigns an address to a connection, replacing an older holder. A frozen tab may still hold the address and must
    /// not lock out its successor.
    fn assign_address(&self, room: &Room, address: Address, handle: PartyHandle) -> Result<(), RelayRejection> {
        let mut rooms = self.rooms.write().unwrap_or_else(PoisonError::into_inner);
        let parties = rooms.entry(room.to_string()).or_default();
        if parties.get(&address).is_some_and(|holder| holder.start_number > handle.start_number) {
            return Err(RelayRejection::Replaced);
        }
        if let Some(previous_holder) = parties.insert(address, handle) {
            previous_holder.replaced.send_replace(true);
        }
        Ok(())
    }

    /// Releases an address. Returns `false` if another connection has taken it over.
    fn release_address(&self, room: &str, address: Address, handle: &PartyHandle) -> bool {
        let mut rooms = self.rooms.write().unwrap_or_else(PoisonError::into_inner);
        let Some(parties) = rooms.get_mut(room) else { return false };
        let is_holder = parties.get(&address).is_some_and(|holder| holder.queue.same_channel(&handle.queue));
        if !is_holder {
            return false;
        }
        parties.remove(&address);
        if parties.is_empty() {
            rooms.remove(room);
        }
        true
    }

    /// Sends a frame to one party, or to all if `to` is `None`. The frame is also published to the other relays,
    /// because the party may have reconnected to one of them.
    fn route(&self, room: &str, to: Option<Address>, lane: Lane, frame: &DownFrame) {
        let bytes = frame::encode(frame);
        self.deliver_locally(room, to, &bytes);
        #[cfg(feature = "nats")]
        if let Some(nats) = &self.nats
            && !nats.publish(room, to, lane, bytes)
        {
            self.counters.dropped_frames.inc();
        }
        #[cfg(not(feature = "nats"))]
        let _ = lane;
    }

    /// Queues a frame for one party on this relay, or for all if `to` is `None`.
    fn deliver_locally(&self, room: &str, to: Option<Address>, bytes: &Bytes) {
        let rooms = self.read_rooms();
        let Some(parties) = rooms.get(room) else { return };
        let receivers = match to {
            Some(address) => parties.range(address..=address),
            None => parties.range(..),
        };
        for (_, handle) in receivers {
            if handle.queue.try_send(bytes.clone()).is_ok() {
                self.counters.frames.inc();
                self.counters.bytes.inc_by(bytes.len() as u64);
            } else {
                self.counters.dropped_frames.inc();
            }
        }
    }
}
