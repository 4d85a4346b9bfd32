//! The connection to a room on the relay.
//!
//! The link drops frames while it is disconnected or its queue is full. Afterwards its owner resends its state.
//! A slow link also pauses the records, so that those that follow are recent.

use bytes::Bytes;
use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{NodeId, Time};
use quorumscope_core::wire::{ErrorCode, Frame, Hello, RecordBatch, VERSION, WireError};

use super::redact::Redactor;
use super::socket::Socket;

/// Maximum number of records buffered while disconnected.
const MAX_UNPUBLISHED_RECORDS: usize = 4_096;

/// Records pause if the relay's probes are delayed and this many bytes are on their way. A link that is only long has
/// fewer.
const MAX_DELAYED_BYTES: u64 = 64 << 10;

/// Records resume once only this many bytes are on their way, apart from the replies to probes.
const DRAINED_BYTES: u64 = 4 << 10;

/// The address of a relay and the credentials for joining a room.
#[derive(Clone, Debug)]
pub struct RelayAddress {
    /// The relay's URL, of the form `ws://host:port/peer`.
    pub url: String,
    /// The handshake message to send after connecting.
    pub hello: Hello,
}

/// An event that the link reports to its owner.
#[derive(Debug)]
pub enum LinkEvent {
    /// The relay accepted the connection. Frames sent earlier may have been lost.
    Up,
    /// A frame arrived.
    Frame(Frame),
    /// The connection was closed. The link will reconnect.
    Down,
}

/// A relay connection that reconnects automatically until it is dropped.
#[derive(Debug)]
pub struct RelayLink {
    pub socket: Socket<LinkEvent>,
    /// Whether the owner has handled `LinkEvent::Up` for the current connection.
    pub is_up: bool,
    /// Whether frames were lost since the relay was last in sync.
    pub has_lost_frames: bool,
    /// The bytes of the frames that were queued on this connection.
    sent_bytes: u64,
    /// `sent_bytes` after the state that has followed the last gap.
    restated_bytes: u64,
    /// Whether the records pause until the link has carried those in its buffers.
    is_draining: bool,
    /// Only set if the records must not reveal commands or state.
    redactor: Option<Redactor>,
}

impl RelayLink {
    /// Connects in the background and reconnects after failures.
    pub fn spawn(address: RelayAddress, seed: u64) -> Self {
        let hello = Frame::Hello(address.hello).encode();
        let socket = Socket::spawn(address.url, Some(hello), seed, decode_event, || LinkEvent::Down);
        Self {
            socket,
            is_up: false,
            has_lost_frames: false,
            sent_bytes: 0,
            restated_bytes: 0,
            is_draining: false,
            redactor: None,
        }
    }

    /// Makes [`Self::publish`] remove an application's data from all records.
    pub(crate) fn redact_records(&mut self) {
        self.redactor = Some(Redactor::new());
    }

    /// Handles a disconnect. The most recent frames may have been lost.
    pub fn on_down(&mut self) {
        if self.is_up {
            self.has_lost_frames = true;
        }
        self.is_up = false;
        self.sent_bytes = 0;
        self.restated_bytes = 0;
        self.is_draining = false;
    }

    /// Responds to a [`Frame::Probe`]. The owner must have published its records up to `at`.
    pub fn reply_to_probe(&mut self, sent: Time, at: Time, unconnected: Vec<NodeId>) {
        self.send(&Frame::ProbeReply { sent, at, unconnected });
    }

    /// Pauses or resumes the records according to a [`Frame::Probe`]. A pause counts as a loss of frames.
    pub(crate) fn adapt_to_probe(&mut self, received_bytes: u64, is_delayed: bool) {
        let unreceived_bytes = self.sent_bytes.saturating_sub(received_bytes);
        // A large state must not cause the next gap, which would be followed by that state again.
        let bytes_after_state = self.sent_bytes - self.restated_bytes;
        if is_delayed && unreceived_bytes.min(bytes_after_state) > MAX_DELAYED_BYTES {
            self.is_draining = true;
            self.has_lost_frames = true;
        } else if unreceived_bytes < DRAINED_BYTES {
            self.is_draining = false;
        }
    }

    /// Returns `true` once if frames were lost and the link can send again. The owner must then record a gap and its
    /// state, because later records hold only changes.
    pub fn take_loss(&mut self) -> bool {
        if !self.is_up || self.is_draining || self.socket.is_congested() {
            return false;
        }
        std::mem::take(&mut self.has_lost_frames)
    }

    /// Queues a frame. Returns `false` if it was dropped.
    pub fn send(&mut self, frame: &Frame) -> bool {
        self.is_up && self.enqueue(frame.encode())
    }

    /// Sends the records, or keeps them while disconnected. Returns `false` if too many accumulated and were dropped.
    pub fn publish(&mut self, records: &mut Vec<Record>, now: Time) -> bool {
        if self.is_up {
            let has_gap = records.iter().any(|record| matches!(record.body, Body::Gap { .. }));
            let frames = match &mut self.redactor {
                Some(redactor) => RecordBatch::pack(redactor.encode_all(records), now),
                None => RecordBatch::frames(records.drain(..), now),
            };
            for frame in frames {
                self.enqueue(frame);
            }
            if has_gap {
                self.restated_bytes = self.sent_bytes;
            }
        } else if records.len() > MAX_UNPUBLISHED_RECORDS {
            records.clear();
            self.has_lost_frames = true;
            return false;
        }
        true
    }

    /// Queues an encoded frame, even before the owner has declared the link up.
    pub(crate) fn enqueue(&mut self, frame: Bytes) -> bool {
        let bytes = frame.len() as u64;
        let is_queued = self.socket.send(frame);
        self.sent_bytes += if is_queued { bytes } else { 0 };
        self.has_lost_frames |= !is_queued;
        is_queued
    }
}

/// Decodes a frame. Returns `None`, which closes the connection, if it is malformed. After a problem, the relay closes it.
fn decode_event(bytes: Bytes) -> Option<LinkEvent> {
    match Frame::decode(&bytes) {
        Ok(Frame::Welcome(_)) => Some(LinkEvent::Up),
        Ok(frame) => Some(LinkEvent::Frame(frame)),
        Err(WireError::Version { found }) => {
            let text = format!("it has wire version {found}, but this node has {VERSION}; use the same release");
            Some(LinkEvent::Frame(Frame::Problem(ErrorCode::WrongVersion.with_message(text))))
        }
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{SinkExt as _, StreamExt as _};
    use quorumscope_core::wire::Role;
    use quorumscope_harness::asynchronous::with_timeout;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn queue_is_bounded_in_bytes() {
        let hello = Hello { role: Role::Host, room: "room".into(), token: "token".into(), cluster: None };
        let mut link = RelayLink::spawn(RelayAddress { url: "ws://127.0.0.1:1/peer".into(), hello }, 1);
        let megabyte = Bytes::from(vec![0; 1 << 20]);
        let queued = (0..1_000).take_while(|_| link.enqueue(megabyte.clone())).count();
        assert_eq!(queued, 32);
        assert!(link.has_lost_frames && link.socket.is_congested());
    }

    #[tokio::test]
    async fn delayed_link_pauses_until_it_has_drained() {
        let hello = Hello { role: Role::Host, room: "room".into(), token: "token".into(), cluster: None };
        let mut link = RelayLink::spawn(RelayAddress { url: "ws://127.0.0.1:1/peer".into(), hello }, 1);
        link.is_up = true;
        link.enqueue(Bytes::from(vec![0; 100_000]));
        link.adapt_to_probe(0, false);
        link.adapt_to_probe(90_000, true);
        assert!(!link.has_lost_frames);

        link.adapt_to_probe(10_000, true);
        link.adapt_to_probe(50_000, false);
        assert!(link.has_lost_frames && !link.take_loss());
        link.adapt_to_probe(99_000, true);
        assert!(link.take_loss());

        let record = |body| Record {
            id: Default::default(),
            cause: None,
            at: Time(0),
            node: None,
            mono: Default::default(),
            body,
            evaluations: Vec::new(),
        };
        let large_state = Body::Halted { fault: "x".repeat(200_000) };
        link.publish(&mut vec![record(Body::Gap { missing: None }), record(large_state)], Time(0));
        link.adapt_to_probe(100_000, true);
        assert!(!link.has_lost_frames, "the state alone causes no pause");
    }

    #[tokio::test]
    async fn overflow_is_reported_once_after_queue_drains() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ws://{}/peer", listener.local_addr().unwrap());
        let hello = Hello { role: Role::Host, room: "room".into(), token: "token".into(), cluster: None };
        let mut link = RelayLink::spawn(RelayAddress { url, hello }, 1);
        let (stream, _) = with_timeout("the link connects", listener.accept()).await.unwrap();
        let mut relay = tokio_tungstenite::accept_async(stream).await.unwrap();

        // Receiving a frame shows that the link is connected.
        let frame = Frame::Resync { round: 1 };
        relay.send(frame.encode().into()).await.unwrap();
        with_timeout("the frame arrives", link.socket.events.recv()).await.unwrap();
        link.is_up = true;
        assert!(!link.take_loss());

        // The socket's task shares this thread, so it cannot drain the queue during the loop.
        let mut queued = 0;
        while link.send(&frame) {
            queued += 1;
        }
        assert!(!link.take_loss(), "the state would be dropped too");

        // The relay drains the queue.
        for _ in 0..queued {
            with_timeout("a queued frame arrives", relay.next()).await.unwrap().unwrap();
        }
        assert!(link.take_loss());
        assert!(!link.take_loss());
    }
}
