//! The node's side of the relay connection.
//!
//! The relay receives the node's records for the web app. For a node without direct peer connections, it also carries
//! messages and client requests. If records are lost, the node reports the gap and sends its full state.
//!
//! A node with direct connections records only while the relay keeps up, and takes no orders from it. The exception is
//! an application that allows the page to cut its links.

use quorumscope_core::executor::Outgoing;
use quorumscope_core::record::{Body, DropReason, Endpoint};
use quorumscope_core::types::Time;
use quorumscope_core::wire::{
    Capability, ClientResponse, ClusterInfo, Envelope, ErrorCode, Frame, MAX_MEMBERS, Problem, Records, decode_message,
    encode_message,
};

use super::replica::Replica;
use crate::net::link::{LinkEvent, RelayLink};
use crate::net::peers::Peers;
use crate::runtime::protocols::NativeProtocol;

/// Maximum number of frames buffered while paused. Models the socket buffers of a paused process.
const MAX_PAUSED_FRAMES: usize = 1_024;

/// What a node with direct connections tells its relay.
#[derive(Clone, Debug)]
pub(super) struct Reporting {
    /// The cluster as this node's configuration describes it, with the commands that this node accepts.
    pub(super) description: ClusterInfo,
    /// Whether the records must not reveal commands or state.
    pub(super) is_redacted: bool,
}

impl<P: NativeProtocol> Replica<P> {
    pub(super) fn on_relay_event(&mut self, event: LinkEvent) {
        let Some(relay) = &mut self.relay else { return };
        match event {
            // A node with direct connections starts recording only once it knows the relay's epoch.
            LinkEvent::Up if self.peers.is_some() => {
                if let Some(Reporting { description, .. }) = &self.reporting {
                    relay.enqueue(Frame::Cluster(description.clone()).encode());
                }
            }
            LinkEvent::Frame(Frame::Cluster(cluster)) if self.peers.is_some() => {
                relay.is_up = true;
                relay.has_lost_frames = false;
                self.state.relay_error = None;
                self.executor.recorder().records.clear();
                // The replica's clock must change too: `sync_clock` copies it to the executor in every turn.
                self.clock.set_epoch(cluster.epoch_unix_us);
                self.executor.set_clock(self.clock);
                self.executor.set_recording(true);
                self.executor.record_state(true, false);
                self.restate_symptoms(true);
            }
            LinkEvent::Up => {
                relay.is_up = true;
                self.executor.set_recording(true);
                if std::mem::take(&mut relay.has_lost_frames) {
                    self.executor.record_state(true, self.state.is_paused);
                }
            }
            LinkEvent::Down if self.peers.is_some() => {
                relay.on_down();
                self.executor.set_recording(false);
                self.executor.recorder().records.clear();
                // Nobody could heal the links without the relay.
                self.cut_links(&[]);
            }
            LinkEvent::Down => relay.on_down(),
            LinkEvent::Frame(Frame::Problem(problem)) => self.on_relay_problem(problem),
            LinkEvent::Frame(Frame::Links { cut }) => self.cut_links(&cut),
            LinkEvent::Frame(Frame::Resync { round }) => self.on_resync(round),
            LinkEvent::Frame(Frame::Probe { sent, received_bytes, is_delayed }) => {
                relay.adapt_to_probe(received_bytes, is_delayed);
                self.on_probe(sent);
            }
            // A node with direct connections ignores messages and requests from the relay.
            LinkEvent::Frame(_) if self.peers.is_some() => {}
            LinkEvent::Frame(frame) if self.state.is_paused => {
                self.state.paused_frames.push_back(frame);
                if self.state.paused_frames.len() > MAX_PAUSED_FRAMES
                    && let Some(Frame::Peer(dropped)) = self.state.paused_frames.pop_front()
                {
                    self.executor.on_undelivered(dropped.id, DropReason::ReceiverDown);
                }
            }
            LinkEvent::Frame(frame) => self.on_relay_frame(frame),
        }
    }

    fn on_resync(&mut self, round: u64) {
        self.publish_records();
        let Some(relay) = &mut self.relay else { return };
        relay.send(&Frame::Records(Records {
            round: Some(round),
            at: self.executor.global_time(),
            records: Vec::new(),
        }));
        // After a loss, the state follows once the queue has drained.
        if !relay.has_lost_frames {
            self.executor.record_state(false, self.state.is_paused);
            self.restate_symptoms(false);
        }
        self.publish_records();
    }

    fn on_probe(&mut self, sent: Time) {
        self.publish_records();
        let peers = self.peers.iter().flat_map(Peers::list);
        let unconnected = peers.filter(|peer| !peer.connected).map(|peer| peer.node).take(MAX_MEMBERS).collect();
        if let Some(relay) = &mut self.relay {
            relay.reply_to_probe(sent, self.executor.global_time(), unconnected);
        }
    }

    /// Logs why the relay has closed the connection, unless the last attempt ended for the same reason.
    fn on_relay_problem(&mut self, problem: Problem) {
        let is_repeated = self.state.relay_problem.replace(problem.code) == Some(problem.code);
        if problem.code == ErrorCode::ShuttingDown {
            return;
        }
        // The relay's own text for a wrong token addresses a browser.
        let reason = if problem.code == ErrorCode::NotAdmitted && self.peers.is_some() {
            "the relay has rejected the token; give both the same one".into()
        } else {
            problem.text
        };
        if !is_repeated {
            tracing::warn!(reason, "the relay has closed the connection; retrying");
        }
        self.state.relay_error = Some(reason);
    }

    /// Drops this node's messages on the links in `cut`, if the node allows that.
    fn cut_links(&self, cut: &[(Endpoint, Endpoint)]) {
        let (Some(reporting), Some(peers)) = (&self.reporting, &self.peers) else { return };
        if !reporting.description.abilities.contains(&Capability::Links) {
            return;
        }
        let mut unreachable_peers = Vec::new();
        for link in cut {
            if let (Endpoint::Node(from), Endpoint::Node(to)) = *link
                && from == self.node
            {
                unreachable_peers.push(to);
            }
        }
        peers.set_cut(&unreachable_peers);
    }

    pub(super) fn set_paused(&mut self, is_paused: bool) {
        if self.state.is_paused != is_paused {
            self.state.is_paused = is_paused;
            self.executor.record(if is_paused { Body::Paused } else { Body::Resumed });
        }
        while !is_paused && let Some(frame) = self.state.paused_frames.pop_front() {
            self.on_relay_frame(frame);
        }
    }

    fn on_relay_frame(&mut self, frame: Frame) {
        if self.executor.stop_reason().is_some() {
            return;
        }
        match frame {
            Frame::Peer(envelope) => match decode_message(&envelope.message).ok().and_then(P::unwrap_message) {
                Some(message) => self.executor.on_message(envelope.from, envelope.id, message),
                // The sender runs another version or protocol. Treat the message as lost.
                None => self.executor.on_undelivered(envelope.id, DropReason::Loss),
            },
            Frame::Request(request) => self.executor.on_request(request.id, request.proposal),
            Frame::Signed(request) => self.executor.on_signed_request(request.id, request.bundle),
            Frame::Read(read) => self.executor.on_client_read(read.id, read.request),
            Frame::Returned { message, reason } => self.executor.on_undelivered(message, reason),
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
            | Frame::Rejoin { .. }
            | Frame::Block(_)
            | Frame::Filled(_)
            | Frame::Lag(_)
            | Frame::Probe { .. }
            | Frame::ProbeReply { .. }
            | Frame::Problem(_) => {}
        }
    }

    pub(super) fn send_by_relay(&mut self, Outgoing { to, id, cause, message, .. }: Outgoing<P::Message>) -> bool {
        let message = encode_message(&message.into());
        self.send_frame(&Frame::Peer(Envelope { from: self.node, to, id, cause: Some(cause), message }))
    }

    pub(super) fn respond_by_relay(&mut self, response: ClientResponse) {
        let id = response.id;
        self.executor.on_response_sent(id);
        self.publish_records();
        if !self.send_frame(&Frame::Answer(response)) {
            self.executor.on_undelivered(id, DropReason::ReceiverDown);
        }
    }

    /// Publishes pending records. If too many accumulate while disconnected, recording stops until the node reconnects.
    /// On a node with direct connections it also stops while the link to the relay drains.
    pub(super) fn publish_records(&mut self) {
        if self.relay.as_mut().is_some_and(RelayLink::take_loss) {
            self.executor.set_recording(true);
            self.executor.record_state(true, self.state.is_paused);
            self.restate_symptoms(false);
        }
        let Some(relay) = &mut self.relay else { return };
        if let Some(tabs) = &mut self.tabs
            && tabs.filter(&mut self.executor.recorder().records)
        {
            self.executor.reset_status();
        }
        let now = self.executor.global_time();
        let is_published = relay.publish(&mut self.executor.recorder().records, now);
        if !is_published || (relay.has_lost_frames && self.peers.is_some()) {
            self.executor.set_recording(false);
        }
    }

    fn send_frame(&mut self, frame: &Frame) -> bool {
        self.relay.as_mut().is_some_and(|relay| relay.send(frame))
    }
}
