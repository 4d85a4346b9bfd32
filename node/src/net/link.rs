//! The connection to a room of the relay.
//!
//! The link drops frames while it is disconnected. After reconnecting it notifies its owner, which sends its state.

use bytes::Bytes;
use quorumscope_core::record::Record;
use quorumscope_core::types::Time;
use quorumscope_core::wire::{Batch, Frame, Hello};

use super::socket::Socket;

/// At most this many records wait for a connection.
const MAX_UNPUBLISHED: usize = 4_096;

/// Where a relay is and how to join a room there.
#[derive(Clone, Debug)]
pub struct Address {
    /// `ws://host:port/peer`.
    pub url: String,
    /// What to say there.
    pub hello: Hello,
}

/// What the link tells its owner.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// The relay has let us in. What was sent before may not have arrived.
    Up,
    /// A frame arrived.
    Frame(Frame),
    /// The connection is over; another try follows.
    Down,
}

/// A connection that is kept up until it is dropped.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) socket: Socket<LinkEvent>,
    /// Whether the owner has heard that the relay let it in.
    pub(crate) up: bool,
    /// Whether frames were lost since the relay last knew everything.
    pub(crate) lost: bool,
}

impl Link {
    /// Connects, and keeps connecting.
    pub(crate) fn keep(address: Address, seed: u64) -> Self {
        let hello = Frame::Hello(address.hello).encode();
        Self { socket: Socket::keep(address.url, Some(hello), seed, read, || LinkEvent::Down), up: false, lost: false }
    }

    /// The connection is over. The last frames may not have arrived.
    pub(crate) fn on_down(&mut self) {
        self.lost |= std::mem::take(&mut self.up);
    }

    /// Returns `false` if the frame is lost already.
    pub(crate) fn send(&mut self, frame: &Frame) -> bool {
        self.up && self.push(frame.encode())
    }

    /// Sends the records, or leaves them while there is no connection. Returns `false` if it has dropped too many.
    pub(crate) fn publish(&mut self, records: &mut Vec<Record>, at: Time) -> bool {
        if self.up {
            for frame in Batch::frames(records.drain(..), at) {
                self.push(frame);
            }
        } else if records.len() > MAX_UNPUBLISHED {
            records.clear();
            self.lost = true;
            return false;
        }
        true
    }

    fn push(&mut self, frame: Bytes) -> bool {
        let sent = self.socket.send(frame);
        self.lost |= !sent;
        sent
    }
}

/// A problem or an unreadable frame ends the connection: the relay has refused us, or runs another version.
fn read(bytes: Bytes) -> Option<LinkEvent> {
    match Frame::decode(&bytes).ok()? {
        Frame::Problem(_) => None,
        Frame::Welcome(_) => Some(LinkEvent::Up),
        frame => Some(LinkEvent::Frame(frame)),
    }
}
