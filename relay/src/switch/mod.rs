//! The switch: it carries sealed packets between the host, the tabs and the native nodes of a room.
//!
//! A room exists while a party is in it. The switch keeps nothing else, so it can restart at any time, and several
//! relays can act as one (`nats`). It admits a party by the host's signature, and cannot read what it carries.
//!
//! A full queue drops the frame, so a party that stops reading delays no other. Read `party` next.

#[cfg(feature = "nats")]
pub(crate) mod nats;
pub(crate) mod party;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;
use quorumscope_live::frame::{self, Down, Lane, Refusal};
use quorumscope_live::trust::{Address, Room};
use tokio::sync::{Semaphore, mpsc, watch};

/// What a switch is started with.
#[derive(Clone)]
pub struct SwitchSettings {
    /// A host must know it to open a room. Tabs never learn it.
    pub token: String,
    /// The most connections.
    pub max_connections: usize,
}

/// Says nothing: secrets do not belong in logs.
impl core::fmt::Debug for SwitchSettings {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("SwitchSettings(…)")
    }
}

/// The rooms of one relay.
#[derive(Debug)]
pub struct Switch {
    settings: SwitchSettings,
    places: Semaphore,
    /// By the room's name, which is part of a NATS subject.
    rooms: RwLock<BTreeMap<String, BTreeMap<Address, Seat>>>,
    counters: Counters,
    #[cfg(feature = "nats")]
    nats: Option<nats::Nats>,
}

/// The way to the connection that holds an address.
#[derive(Clone, Debug)]
struct Seat {
    start: u64,
    queue: mpsc::Sender<Bytes>,
    replaced: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct Counters {
    frames: AtomicU64,
    bytes: AtomicU64,
    dropped: AtomicU64,
    refused: AtomicU64,
}

impl Switch {
    /// A switch of its own.
    #[must_use]
    pub fn new(settings: SwitchSettings) -> Self {
        Self {
            places: Semaphore::new(settings.max_connections.min(Semaphore::MAX_PERMITS)),
            settings,
            rooms: RwLock::default(),
            counters: Counters::default(),
            #[cfg(feature = "nats")]
            nats: None,
        }
    }

    /// Whether it can reach the other relays, if there are any.
    pub(crate) fn is_linked(&self) -> bool {
        #[cfg(feature = "nats")]
        return self.nats.as_ref().is_none_or(nats::Nats::is_connected);
        #[cfg(not(feature = "nats"))]
        true
    }

    /// Its metrics in the text format of Prometheus.
    pub(crate) fn metrics(&self) -> String {
        let Counters { frames, bytes, dropped, refused } = &self.counters;
        let connections = self.settings.max_connections - self.places.available_permits();
        let metrics = [
            ("connections", "gauge", "Open connections.", connections as u64),
            ("max_connections", "gauge", "The limit on connections.", self.settings.max_connections as u64),
            ("rooms", "gauge", "Rooms with a party on this relay.", self.rooms().len() as u64),
            ("healthy", "gauge", "0 while NATS is not connected.", self.is_linked().into()),
            ("frames_total", "counter", "Frames queued for parties.", frames.load(Relaxed)),
            ("bytes_total", "counter", "Bytes of those frames.", bytes.load(Relaxed)),
            ("dropped_frames_total", "counter", "Frames that found a full queue or no NATS.", dropped.load(Relaxed)),
            ("refused_connections_total", "counter", "Connections ended with a refusal.", refused.load(Relaxed)),
        ];
        metrics.iter().fold(String::new(), |mut text, (name, kind, help, value)| {
            let name = format!("quorumscope_relay_{name}");
            let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n");
            text
        })
    }

    /// No step panics half way, so a poisoned lock still guards a whole state.
    fn rooms(&self) -> RwLockReadGuard<'_, BTreeMap<String, BTreeMap<Address, Seat>>> {
        self.rooms.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives an address to a connection. The page of a frozen tab may still hold it, and must not lock out the next.
    fn take(&self, room: &Room, address: Address, seat: Seat) -> Result<(), Refusal> {
        let mut rooms = self.rooms.write().unwrap_or_else(PoisonError::into_inner);
        let seats = rooms.entry(room.to_string()).or_default();
        if seats.get(&address).is_some_and(|holder| holder.start > seat.start) {
            return Err(Refusal::Replaced);
        }
        seats.insert(address, seat).into_iter().for_each(|former| _ = former.replaced.send_replace(true));
        Ok(())
    }

    /// Returns `false` if another connection has taken the address.
    fn release(&self, room: &str, address: Address, seat: &Seat) -> bool {
        let mut rooms = self.rooms.write().unwrap_or_else(PoisonError::into_inner);
        let Some(seats) = rooms.get_mut(room) else { return false };
        let holds = seats.get(&address).is_some_and(|holder| holder.queue.same_channel(&seat.queue));
        if holds && seats.remove(&address).is_some() && seats.is_empty() {
            rooms.remove(room);
        }
        holds
    }

    /// Sends to one party, or to all. Other relays get the frame too, because the party may have moved to one of them.
    fn route(&self, room: &str, to: Option<Address>, lane: Lane, frame: &Down) {
        let bytes = frame::encode(frame);
        self.deliver(room, to, &bytes);
        #[cfg(feature = "nats")]
        if self.nats.as_ref().is_some_and(|nats| !nats.publish(room, to, lane, bytes)) {
            self.counters.dropped.fetch_add(1, Relaxed);
        }
        #[cfg(not(feature = "nats"))]
        let _ = lane;
    }

    fn deliver(&self, room: &str, to: Option<Address>, bytes: &Bytes) {
        let rooms = self.rooms();
        let Some(seats) = rooms.get(room) else { return };
        let receivers = to.map_or_else(|| seats.range(..), |to| seats.range(to..=to));
        for (_, seat) in receivers {
            if seat.queue.try_send(bytes.clone()).is_ok() {
                self.counters.frames.fetch_add(1, Relaxed);
                self.counters.bytes.fetch_add(bytes.len() as u64, Relaxed);
            } else {
                self.counters.dropped.fetch_add(1, Relaxed);
            }
        }
    }
}
