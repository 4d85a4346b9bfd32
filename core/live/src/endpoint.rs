//! One participant's connection to a room: its registration with the relay and an encrypted channel to each peer.
//!
//! Sending opens a channel on demand. The endpoint retransmits handshakes but not messages; callers must retry those.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::types::{MonoTime, TimeDelta};

use crate::channel::{Handshake, Hello, JournalMark, MAX_MESSAGE_BYTES, Packet, Sealed, Session};
use crate::frame::{self, DownFrame, Lane, Registration, RelayRejection, UpFrame};
use crate::message::Message;
use crate::trust::{Address, Credential, Entropy, Key, Room};

/// The interval between pings to the relay.
pub const PING_INTERVAL: TimeDelta = TimeDelta::from_secs(5);

/// The retransmission timeout of a handshake.
const HANDSHAKE_TIMEOUT: TimeDelta = TimeDelta::from_millis(400);

/// The number of messages buffered per peer during its handshake. The oldest is dropped first.
const MAX_WAITING: usize = 4;

/// The maximum number of peers. When the table is full, the longest-idle guest is evicted.
const MAX_PEERS: usize = 4_096;

/// The maximum size of a guest's message, which only needs to hold a secret and a name.
const MAX_GUEST_BYTES: usize = 256;

/// The rate-limit cost of a packet and of a handshake. The host and voters are charged only for handshakes.
const COSTS: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(1), TimeDelta::from_millis(50));

/// The burst size of the per-peer rate limit. Without the limit, one learner could overload a leader, or make it
/// respond faster than the relay allows.
const BURST: TimeDelta = TimeDelta::from_secs(1);

/// The result of handling a frame.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all events are messages, and none is stored")]
pub(crate) enum Event {
    /// The relay has admitted this endpoint.
    Registered,
    /// A message from the peer with this credential.
    Message(Credential, Message),
    /// A peer reports the latest frame of our store that it knows of.
    Seen(Credential, JournalMark),
    Broadcast(Bytes),
    Gone(Address),
    Rejected(RelayRejection),
}

pub(crate) struct Endpoint {
    /// Outgoing frames for the relay.
    pub(crate) frames: Vec<Bytes>,
    /// The frame of a tab's store that the next outgoing messages depend on.
    pub(crate) mark: JournalMark,
    pub(crate) room: Room,
    pub(crate) key: Key,
    pub(crate) entropy: Entropy,
    credential: Credential,
    start: u64,
    challenge: Option<[u8; 32]>,
    is_registered: bool,
    next_ping: MonoTime,
    peers: BTreeMap<Address, Peer>,
}

#[derive(Default)]
struct Peer {
    /// The established sessions, newest first. Two are kept, in case both sides started a handshake at once.
    sessions: VecDeque<(Session, Credential)>,
    opening: Option<(Handshake, MonoTime)>,
    /// An inbound handshake that awaits the initiator's hello: its first message, our response, and the session.
    accepted: Option<(Bytes, Bytes, Session)>,
    waiting: VecDeque<(Lane, Bytes)>,
    seen: JournalMark,
    last_contact: MonoTime,
    /// The time at which the peer's rate-limit allowance is fully replenished.
    paid_until: MonoTime,
}

impl Endpoint {
    pub(crate) fn new(room: Room, key: Key, credential: Credential, start: u64, entropy: Entropy) -> Self {
        Self {
            frames: Vec::new(),
            mark: JournalMark::default(),
            room,
            key,
            entropy,
            credential,
            start,
            challenge: None,
            is_registered: false,
            next_ping: MonoTime(0),
            peers: BTreeMap::new(),
        }
    }

    pub(crate) fn is_registered(&self) -> bool {
        self.is_registered
    }

    /// Switches to a new identity. Drops all sessions, so that peers learn of it through new handshakes.
    pub(crate) fn set_credential(&mut self, key: Key, credential: Credential) {
        (self.key, self.credential, self.is_registered) = (key, credential, false);
        self.peers.values_mut().for_each(|peer| *peer = Peer { seen: peer.seen, ..Peer::default() });
        self.register();
    }

    pub(crate) fn on_closed(&mut self) {
        (self.challenge, self.is_registered) = (None, false);
        self.frames.clear();
    }

    pub(crate) fn on_wake(&mut self, now: MonoTime) {
        if self.is_registered && now >= self.next_ping {
            self.next_ping = now + PING_INTERVAL;
            self.frames.push(frame::encode(&UpFrame::Ping));
        }
    }

    /// Handles a frame from the relay. Drops packets from addresses for which `hears` returns false.
    pub(crate) fn on_frame(&mut self, now: MonoTime, bytes: &[u8], hears: impl Fn(Address) -> bool) -> Option<Event> {
        match frame::decode(bytes).unwrap_or(DownFrame::Rejected(RelayRejection::Malformed)) {
            DownFrame::Challenge(challenge) => {
                (self.challenge, self.is_registered) = (Some(challenge), false);
                self.register();
                None
            }
            DownFrame::Entered(address) => {
                self.is_registered = address == self.credential.address();
                self.is_registered.then_some(Event::Registered)
            }
            DownFrame::Deliver { from, packet } if hears(from) => self.on_packet(now, from, frame::read(&packet)?),
            DownFrame::Broadcast(bytes) => Some(Event::Broadcast(bytes)),
            DownFrame::Gone(address) => Some(Event::Gone(address)),
            DownFrame::Deliver { .. } | DownFrame::Pong => None,
            DownFrame::Rejected(rejection) => Some(Event::Rejected(rejection)),
        }
    }

    /// Sends a message on a best-effort basis. Returns `false` if it was dropped immediately.
    pub(crate) fn send(&mut self, now: MonoTime, to: Address, message: &Message) -> bool {
        let (lane, bytes) = (message.lane(), frame::write(message));
        if !self.is_registered || bytes.len() > MAX_MESSAGE_BYTES {
            return false;
        }
        let peer = self.peer(to);
        if peer.waiting.len() == MAX_WAITING {
            peer.waiting.pop_front();
        }
        peer.waiting.push_back((lane, bytes));
        self.flush(now, to);
        true
    }

    pub(crate) fn broadcast(&mut self, bytes: Bytes) {
        if self.is_registered {
            self.frames.push(frame::encode(&UpFrame::Broadcast(bytes)));
        }
    }

    #[cfg(test)]
    pub(crate) fn pretend_to_have_seen(&mut self, peer: Address, frame: u64) {
        self.peer(peer).seen = JournalMark { frame, start: 0 };
    }

    fn register(&mut self) {
        if let Some(challenge) = &self.challenge {
            let entrance = Registration::new(challenge, self.room, self.credential, self.start, &self.key);
            self.frames.push(frame::encode(&UpFrame::Enter(Box::new(entrance))));
        }
    }

    fn peer(&mut self, address: Address) -> &mut Peer {
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&address) {
            let worth =
                |(address, peer): &(&Address, &Peer)| (!matches!(address, Address::Guest(_)), peer.last_contact);
            let least = self.peers.iter().min_by_key(worth).map(|(address, _)| *address);
            self.peers.remove(&least.unwrap_or(address));
        }
        self.peers.entry(address).or_default()
    }

    /// Sends the messages buffered for a peer, or starts a handshake if there is no session.
    fn flush(&mut self, now: MonoTime, to: Address) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        if let Some((session, _)) = peer.sessions.front_mut() {
            for (lane, message) in peer.waiting.drain(..) {
                let parts = session.send(lane, self.mark, &message).into_iter();
                self.frames.extend(parts.map(|part| addressed(to, lane, &Packet::Sealed(part))));
            }
            return;
        }
        if peer.opening.is_none() {
            peer.opening = Handshake::new(self.entropy.bytes()).map(|opening| (opening, now));
        }
        if let Some((opening, due)) = peer.opening.as_mut().filter(|(_, due)| now >= *due) {
            *due = now + HANDSHAKE_TIMEOUT;
            self.frames.push(addressed(to, Lane::Control, &Packet::Open(opening.message.clone())));
        }
    }

    fn on_packet(&mut self, now: MonoTime, from: Address, packet: Packet) -> Option<Event> {
        let peer = self.peer(from);
        let sender = |sealed: &Sealed| peer.sessions.iter().find(|(session, _)| session.id == sealed.session);
        let cost = match if let Packet::Sealed(sealed) = &packet { sender(sealed) } else { None } {
            Some((_, credential)) if credential.is_trusted() => TimeDelta(0),
            Some(_) => COSTS.0,
            None => COSTS.1,
        };
        if cost > TimeDelta(0) && peer.paid_until > now + BURST {
            return None;
        }
        peer.paid_until = peer.paid_until.max(now) + cost;
        match packet {
            Packet::Open(first) => self.on_open(now, from, first).and(None),
            Packet::Accept(response, hello) => {
                let peer = self.peers.get_mut(&from)?;
                let mut session = peer.opening.as_mut()?.0.finish(&response)?;
                peer.opening = None;
                let hello = session.check(&hello, &self.room, from, self.credential.address())?;
                let own = session.hello(&self.key, self.credential, from, peer.seen);
                self.frames.push(addressed(from, Lane::Control, &Packet::Finish(own)));
                self.establish(now, from, session, &hello)
            }
            Packet::Finish(hello) => {
                let accepted = &mut self.peers.get_mut(&from)?.accepted;
                let hello = accepted.as_mut()?.2.check(&hello, &self.room, from, self.credential.address())?;
                let (_, _, session) = accepted.take()?;
                self.establish(now, from, session, &hello)
            }
            Packet::Sealed(sealed) => self.on_sealed(now, from, &sealed),
            Packet::Unknown(id) => {
                self.peers.get_mut(&from)?.sessions.retain(|(session, _)| session.id != id);
                self.flush(now, from);
                None
            }
        }
    }

    /// A retransmitted first message gets the same response, because the initiator may already be using that response.
    fn on_open(&mut self, now: MonoTime, from: Address, first: Bytes) -> Option<()> {
        let peer = self.peer(from);
        peer.last_contact = now;
        let seen = peer.seen;
        if peer.accepted.as_ref().is_none_or(|(known, ..)| *known != first) {
            let (mut session, response) = Session::accept(&first, self.entropy.bytes())?;
            let accept = Packet::Accept(response, session.hello(&self.key, self.credential, from, seen));
            self.peer(from).accepted = Some((first, addressed(from, Lane::Control, &accept), session));
        }
        self.frames.push(self.peers.get(&from)?.accepted.as_ref()?.1.clone());
        Some(())
    }

    fn establish(&mut self, now: MonoTime, from: Address, session: Session, hello: &Hello) -> Option<Event> {
        let peer = self.peers.get_mut(&from)?;
        peer.sessions.truncate(1);
        peer.sessions.push_front((session, hello.credential));
        self.flush(now, from);
        Some(Event::Seen(hello.credential, hello.seen))
    }

    fn on_sealed(&mut self, now: MonoTime, from: Address, sealed: &Sealed) -> Option<Event> {
        let is_meant = |(session, _): &&mut (Session, Credential)| session.id == sealed.session;
        let found = self.peers.get_mut(&from).and_then(|Peer { sessions, seen, last_contact: heard, .. }| {
            sessions.iter_mut().find(is_meant).map(|found| (found, seen, heard))
        });
        let Some(((session, credential), seen, heard)) = found else {
            self.frames.push(addressed(from, Lane::Control, &Packet::Unknown(sealed.session)));
            return None;
        };
        let limit = if matches!(from, Address::Guest(_)) { MAX_GUEST_BYTES } else { MAX_MESSAGE_BYTES };
        let (mark, message) = session.receive(sealed, limit)?;
        (*seen, *heard) = (mark.max(*seen), now);
        Some(Event::Message(*credential, frame::read(&message)?))
    }
}

fn addressed(to: Address, lane: Lane, packet: &Packet) -> Bytes {
    frame::encode(&UpFrame::Send { to, lane, packet: frame::write(packet) })
}
