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
const MAX_BUFFERED_MESSAGES: usize = 4;

/// The maximum number of peers. When the table is full, the longest-idle guest is evicted.
const MAX_PEERS: usize = 4_096;

/// The maximum size of a guest's message, which only needs to hold a secret and a name.
const MAX_GUEST_BYTES: usize = 256;

/// The rate-limit cost of a packet in an established session. The host and voters are not charged.
const PACKET_COST: TimeDelta = TimeDelta::from_millis(1);

/// The rate-limit cost of a handshake message, or of any other packet outside a session.
const HANDSHAKE_COST: TimeDelta = TimeDelta::from_millis(50);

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
    KnownMark(Credential, JournalMark),
    /// An unverified broadcast.
    Broadcast(Bytes),
    /// The participant with this address has left the relay.
    Disconnected(Address),
    /// The relay is about to close the connection.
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
    /// The handshake that this endpoint has started.
    outbound: Option<OutboundHandshake>,
    /// The handshake that the peer has started.
    inbound: Option<InboundHandshake>,
    /// The messages that wait for a session.
    buffered: VecDeque<(Lane, Bytes)>,
    /// The latest frame of the peer's store that this endpoint knows of.
    known_mark: JournalMark,
    last_contact: MonoTime,
    /// The time at which the peer's rate-limit allowance is fully replenished.
    replenished_at: MonoTime,
}

/// A handshake that awaits the responder's message.
struct OutboundHandshake {
    handshake: Handshake,
    /// When the first message is next sent.
    send_at: MonoTime,
}

/// A handshake that awaits the initiator's hello.
struct InboundHandshake {
    first_message: Bytes,
    /// The frame with this endpoint's response, kept for retransmission.
    response: Bytes,
    session: Session,
}

impl Peer {
    /// The rate-limit cost of a packet from this peer.
    fn rate_limit_cost(&self, packet: &Packet) -> TimeDelta {
        let Packet::Sealed(sealed) = packet else { return HANDSHAKE_COST };
        match self.sessions.iter().find(|(session, _)| session.id == sealed.session) {
            Some((_, credential)) if credential.is_trusted() => TimeDelta(0),
            Some(_) => PACKET_COST,
            None => HANDSHAKE_COST,
        }
    }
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
        self.key = key;
        self.credential = credential;
        self.is_registered = false;
        for peer in self.peers.values_mut() {
            *peer = Peer { known_mark: peer.known_mark, ..Peer::default() };
        }
        self.register();
    }

    pub(crate) fn on_closed(&mut self) {
        self.challenge = None;
        self.is_registered = false;
        self.frames.clear();
    }

    pub(crate) fn on_wake(&mut self, now: MonoTime) {
        if self.is_registered && now >= self.next_ping {
            self.next_ping = now + PING_INTERVAL;
            self.frames.push(frame::encode(&UpFrame::Ping));
        }
    }

    /// Handles a frame from the relay. Drops packets from addresses for which `is_sender_accepted` returns false.
    pub(crate) fn on_frame(
        &mut self,
        now: MonoTime,
        bytes: &[u8],
        is_sender_accepted: impl Fn(Address) -> bool,
    ) -> Option<Event> {
        match frame::decode(bytes).unwrap_or(DownFrame::Rejected(RelayRejection::Malformed)) {
            DownFrame::Challenge(challenge) => {
                self.challenge = Some(challenge);
                self.is_registered = false;
                self.register();
                None
            }
            DownFrame::Entered(address) => {
                self.is_registered = address == self.credential.address();
                if self.is_registered { Some(Event::Registered) } else { None }
            }
            DownFrame::Deliver { from, packet } if is_sender_accepted(from) => {
                self.on_packet(now, from, frame::deserialize(&packet)?)
            }
            DownFrame::Broadcast(bytes) => Some(Event::Broadcast(bytes)),
            DownFrame::Gone(address) => Some(Event::Disconnected(address)),
            DownFrame::Deliver { .. } | DownFrame::Pong => None,
            DownFrame::Rejected(rejection) => Some(Event::Rejected(rejection)),
        }
    }

    /// Sends a message on a best-effort basis. Returns `false` if it was dropped immediately.
    pub(crate) fn send(&mut self, now: MonoTime, to: Address, message: &Message) -> bool {
        let lane = message.lane();
        let bytes = frame::serialize(message);
        if !self.is_registered || bytes.len() > MAX_MESSAGE_BYTES {
            return false;
        }
        let peer = self.peer_or_insert(to);
        if peer.buffered.len() == MAX_BUFFERED_MESSAGES {
            peer.buffered.pop_front();
        }
        peer.buffered.push_back((lane, bytes));
        self.flush_peer(now, to);
        true
    }

    pub(crate) fn broadcast(&mut self, bytes: Bytes) {
        if self.is_registered {
            self.frames.push(frame::encode(&UpFrame::Broadcast(bytes)));
        }
    }

    #[cfg(test)]
    pub(crate) fn set_known_mark(&mut self, peer: Address, frame: u64) {
        self.peer_or_insert(peer).known_mark = JournalMark { frame, startup_id: 0 };
    }

    fn register(&mut self) {
        if let Some(challenge) = &self.challenge {
            let registration = Registration::new(challenge, self.room, self.credential, self.start, &self.key);
            self.frames.push(frame::encode(&UpFrame::Enter(Box::new(registration))));
        }
    }

    /// Returns the state of a peer, and creates it if necessary. See [`MAX_PEERS`].
    fn peer_or_insert(&mut self, address: Address) -> &mut Peer {
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&address) {
            let lowest_priority = self.peers.iter().min_by_key(|(address, peer)| {
                let is_member = !matches!(address, Address::Guest(_));
                (is_member, peer.last_contact)
            });
            if let Some((&evicted, _)) = lowest_priority {
                self.peers.remove(&evicted);
            }
        }
        self.peers.entry(address).or_default()
    }

    /// Sends the messages buffered for a peer, or starts a handshake if there is no session.
    fn flush_peer(&mut self, now: MonoTime, to: Address) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        if let Some((session, _)) = peer.sessions.front_mut() {
            for (lane, message) in peer.buffered.drain(..) {
                for fragment in session.send(lane, self.mark, &message) {
                    self.frames.push(encode_packet(to, lane, &Packet::Sealed(fragment)));
                }
            }
            return;
        }

        if peer.outbound.is_none() {
            let handshake = Handshake::new(self.entropy.bytes());
            peer.outbound = handshake.map(|handshake| OutboundHandshake { handshake, send_at: now });
        }
        if let Some(outbound) = &mut peer.outbound
            && now >= outbound.send_at
        {
            outbound.send_at = now + HANDSHAKE_TIMEOUT;
            self.frames.push(encode_packet(to, Lane::Control, &Packet::Open(outbound.handshake.message.clone())));
        }
    }

    /// Handles a peer's packet, unless the peer has exceeded its rate limit.
    fn on_packet(&mut self, now: MonoTime, from: Address, packet: Packet) -> Option<Event> {
        let peer = self.peer_or_insert(from);
        let cost = peer.rate_limit_cost(&packet);
        if cost > TimeDelta(0) && peer.replenished_at > now + BURST {
            return None;
        }
        peer.replenished_at = peer.replenished_at.max(now) + cost;

        match packet {
            Packet::Open(first_message) => {
                self.on_open(now, from, first_message);
                None
            }
            Packet::Accept(response, hello) => self.on_accept(now, from, &response, &hello),
            Packet::Finish(hello) => self.on_finish(now, from, &hello),
            Packet::Sealed(sealed) => self.on_sealed(now, from, &sealed),
            Packet::Unknown(id) => {
                self.peers.get_mut(&from)?.sessions.retain(|(session, _)| session.id != id);
                self.flush_peer(now, from);
                None
            }
        }
    }

    /// Responds to the first handshake message. A retransmitted one gets the same response, because the initiator may
    /// already be using that response.
    fn on_open(&mut self, now: MonoTime, from: Address, first_message: Bytes) {
        let peer = self.peer_or_insert(from);
        peer.last_contact = now;
        if let Some(inbound) = &peer.inbound
            && inbound.first_message == first_message
        {
            let response = inbound.response.clone();
            return self.frames.push(response);
        }

        let known_mark = peer.known_mark;
        let Some((mut session, second_message)) = Session::accept(&first_message, self.entropy.bytes()) else { return };
        let hello = session.sign_hello(&self.key, self.credential, from, known_mark);
        let response = encode_packet(from, Lane::Control, &Packet::Accept(second_message, hello));
        self.frames.push(response.clone());
        self.peer_or_insert(from).inbound = Some(InboundHandshake { first_message, response, session });
    }

    /// Completes this endpoint's handshake, and sends its hello.
    fn on_accept(&mut self, now: MonoTime, from: Address, response: &[u8], hello: &Sealed) -> Option<Event> {
        let peer = self.peers.get_mut(&from)?;
        let mut session = peer.outbound.as_mut()?.handshake.finish(response)?;
        peer.outbound = None;
        let hello = session.verify_hello(hello, &self.room, from, self.credential.address())?;
        let own_hello = session.sign_hello(&self.key, self.credential, from, peer.known_mark);
        self.frames.push(encode_packet(from, Lane::Control, &Packet::Finish(own_hello)));
        self.establish_session(now, from, session, &hello)
    }

    /// Completes the peer's handshake. After an invalid hello, a valid one is still accepted.
    fn on_finish(&mut self, now: MonoTime, from: Address, hello: &Sealed) -> Option<Event> {
        let peer = self.peers.get_mut(&from)?;
        let hello = peer.inbound.as_mut()?.session.verify_hello(hello, &self.room, from, self.credential.address())?;
        let session = peer.inbound.take()?.session;
        self.establish_session(now, from, session, &hello)
    }

    fn establish_session(&mut self, now: MonoTime, from: Address, session: Session, hello: &Hello) -> Option<Event> {
        let peer = self.peers.get_mut(&from)?;
        peer.sessions.truncate(1);
        peer.sessions.push_front((session, hello.credential));
        self.flush_peer(now, from);
        Some(Event::KnownMark(hello.credential, hello.known_mark))
    }

    /// Decrypts a fragment, and returns its message if that is now complete.
    fn on_sealed(&mut self, now: MonoTime, from: Address, sealed: &Sealed) -> Option<Event> {
        let peer = self.peers.get_mut(&from)?;
        let Some((session, credential)) = peer.sessions.iter_mut().find(|(session, _)| session.id == sealed.session)
        else {
            self.frames.push(encode_packet(from, Lane::Control, &Packet::Unknown(sealed.session)));
            return None;
        };

        let limit = if matches!(from, Address::Guest(_)) { MAX_GUEST_BYTES } else { MAX_MESSAGE_BYTES };
        let (mark, message) = session.receive(sealed, limit)?;
        peer.known_mark = peer.known_mark.max(mark);
        peer.last_contact = now;
        Some(Event::Message(*credential, frame::deserialize(&message)?))
    }
}

/// Encodes the frame that asks the relay to forward `packet`.
fn encode_packet(to: Address, lane: Lane, packet: &Packet) -> Bytes {
    frame::encode(&UpFrame::Send { to, lane, packet: frame::serialize(packet) })
}
