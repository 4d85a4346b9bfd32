//! The node's side of the relay.
//!
//! The relay receives the node's records for the page. For a node without direct links it also carries messages and
//! clients' requests. If records get lost, the node says so and sends its whole state.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumscope_core::record::{Body, DropReason};
use quorumscope_core::wire::{Answer, Batch, Envelope, Frame, Records, decode_message, encode_message};
use tokio::sync::mpsc;

use super::event_loop::EventLoop;
use crate::net::link::{Link, LinkEvent};
use crate::node::protocols::Native;
use crate::os::clock::Clock;
use quorumscope_core::executor::Outgoing;

/// Messages that a paused node keeps for later, as its machine's buffers would.
const MAX_STALLED: usize = 1_024;

/// Records that wait for a connection. Beyond it the node stops recording until it has one.
const MAX_UNPUBLISHED: usize = 4_096;

#[derive(Debug)]
pub(super) struct Relay {
    link: Link,
    /// Whether the relay has let the node in.
    up: bool,
    /// Whether records were dropped since the relay last knew everything.
    lost: bool,
    stalled: VecDeque<Frame>,
}

impl Relay {
    pub(super) fn new(link: Link) -> Self {
        Self { link, up: false, lost: false, stalled: VecDeque::new() }
    }

    pub(super) fn events(&mut self) -> &mut mpsc::Receiver<LinkEvent> {
        &mut self.link.events
    }

    /// Hands a frame to the link. A full link means that the relay does not read.
    fn push(&mut self, frame: Bytes) -> bool {
        let sent = self.up && self.link.out.try_send(frame).is_ok();
        self.lost |= self.up && !sent;
        sent
    }
}

impl<P: Native> EventLoop<P> {
    pub(super) fn on_link(&mut self, event: LinkEvent) {
        let Some(relay) = &mut self.relay else { return };
        match event {
            // A node with direct links records from the moment that it knows the relay's epoch.
            LinkEvent::Up if self.peers.is_some() => {}
            LinkEvent::Frame(Frame::Cluster(cluster)) if self.peers.is_some() => {
                (relay.up, relay.lost) = (true, false);
                self.executor.recorder().records.clear();
                self.executor.set_clock(Clock::since_epoch(cluster.epoch_unix_us));
                self.executor.set_watched(true);
                self.executor.record_state(true, false);
            }
            LinkEvent::Up => {
                relay.up = true;
                self.executor.set_watched(true);
                if std::mem::take(&mut relay.lost) {
                    self.executor.record_state(true, self.work.paused);
                }
            }
            LinkEvent::Down => {
                // What was on its way out may not have arrived.
                relay.lost |= relay.up;
                relay.up = false;
            }
            LinkEvent::Frame(Frame::Resync { round }) => {
                self.publish();
                self.executor.record_state(false, self.work.paused);
                let (at, records) =
                    (self.executor.global_time(), std::mem::take(&mut self.executor.recorder().records));
                self.push(&Frame::Records(Records { round: Some(round), at, records }));
            }
            // A node with direct links takes no message and no request from the relay.
            LinkEvent::Frame(_) if self.peers.is_some() => {}
            LinkEvent::Frame(frame) if self.work.paused => {
                relay.stalled.push_back(frame);
                if relay.stalled.len() > MAX_STALLED
                    && let Some(Frame::Peer(lost)) = relay.stalled.pop_front()
                {
                    self.executor.on_returned(lost.id, DropReason::ReceiverDown);
                }
            }
            LinkEvent::Frame(frame) => self.on_frame(frame),
        }
    }

    pub(super) fn set_paused(&mut self, paused: bool) {
        if std::mem::replace(&mut self.work.paused, paused) != paused {
            self.executor.tell(if paused { Body::Paused } else { Body::Resumed });
        }
        while !paused && let Some(frame) = self.relay.as_mut().and_then(|relay| relay.stalled.pop_front()) {
            self.on_frame(frame);
        }
    }

    fn on_frame(&mut self, frame: Frame) {
        match frame {
            _ if self.executor.broken().is_some() => {}
            Frame::Peer(envelope) => match decode_message(&envelope.message).ok().and_then(P::own) {
                Some(message) => self.executor.on_message(envelope.from, envelope.id, message),
                // The sender runs another version or protocol. Treat the message as lost.
                None => self.executor.on_returned(envelope.id, DropReason::Loss),
            },
            Frame::Request(request) => self.executor.on_request(request.id, request.proposal),
            Frame::Read(question) => self.executor.on_question(question.id, question.request),
            Frame::Returned { message, reason } => self.executor.on_returned(message, reason),
            Frame::Hello(_)
            | Frame::Welcome(_)
            | Frame::Cluster(_)
            | Frame::Answer(_)
            | Frame::Records(_)
            | Frame::Resync { .. }
            | Frame::Command { .. }
            | Frame::Done { .. }
            | Frame::Links { .. }
            | Frame::Joined(_)
            | Frame::Left(_)
            | Frame::Problem(_) => {}
        }
    }

    pub(super) fn send_by_relay(&mut self, Outgoing { to, id, cause, message }: Outgoing<P::Message>) -> bool {
        let message = encode_message(&message.into());
        self.push(&Frame::Peer(Envelope { from: self.node, to, id, cause: Some(cause), message }))
    }

    pub(super) fn answer_by_relay(&mut self, answer: Answer) {
        let id = answer.id;
        self.executor.on_answer_sent(id);
        self.publish();
        if !self.push(&Frame::Answer(answer)) {
            self.executor.on_returned(id, DropReason::ReceiverDown);
        }
    }

    /// Publishes the records, or keeps them while there is no connection.
    pub(super) fn publish(&mut self) {
        let Some(relay) = &mut self.relay else { return };
        if relay.up {
            let at = self.executor.global_time();
            for frame in Batch::frames(self.executor.recorder().records.drain(..), at) {
                relay.push(frame);
            }
        } else if self.executor.recorder().records.len() > MAX_UNPUBLISHED {
            self.executor.recorder().records.clear();
            self.executor.set_watched(false);
            relay.lost = true;
        }
    }

    fn push(&mut self, frame: &Frame) -> bool {
        self.relay.as_mut().is_some_and(|relay| relay.push(frame.encode()))
    }
}
