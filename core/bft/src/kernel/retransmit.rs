//! Flow control for retransmissions.
//!
//! A peer that reports a message as missing cannot tell a lost message from one that is queued on a busy link. Sending
//! a queued message again lengthens the queue, until the link carries mostly duplicates (congestion collapse, RFC 896).
//!
//! So a replica sends a [`Marker`] behind its messages, and the peer echoes it. A message that is still missing after
//! the echo was lost. Only a few bytes are retransmitted without waiting for that. A marker that overtakes a message
//! costs one duplicate, and a false echo affects only what its sender receives.

use quorumscope_base::protocol::Effects;
use quorumscope_base::types::{NodeId, WriteId};
use strum::EnumCount;

use crate::Probe;
use crate::probe::{Marker, Stream};

/// The bytes of a stream that may be in flight without evidence of a loss. They keep the recovery of small messages at
/// one round trip.
const SPECULATIVE_BYTES: u64 = 4 << 10;

/// After this many markers without an echo, one retransmission goes ahead. The link may work in one direction only.
/// Each `SPECULATIVE_BYTES` that may still be queued allow for one more marker, because a slow link takes that long.
const MAX_UNANSWERED_MARKERS: u64 = 32;

/// Messages of one stream that a peer lacks.
pub struct Retransmission<M> {
    stream: Stream,
    /// The highest position of the stream that this replica has reached.
    latest_position: u64,
    messages: Vec<MissingMessage<M>>,
}

struct MissingMessage<M> {
    /// The message's position in its stream.
    position: u64,
    /// The message's approximate size.
    bytes: u64,
    message: M,
}

impl<M> Retransmission<M> {
    /// An empty list for a stream that has reached the position `latest_position`.
    pub fn new(stream: Stream, latest_position: u64) -> Self {
        Self { stream, latest_position, messages: Vec::new() }
    }

    /// A single message at the stream's latest position.
    pub fn single(stream: Stream, position: u64, bytes: u64, message: M) -> Self {
        Self { stream, latest_position: position, messages: vec![MissingMessage { position, bytes, message }] }
    }

    /// Adds a message that counts as lost once the peer has echoed a marker at `position` or later.
    pub fn push(&mut self, position: u64, bytes: u64, message: M) {
        self.messages.push(MissingMessage { position: position.min(self.latest_position), bytes, message });
    }
}

/// The state of one stream to one peer.
#[derive(Clone, Copy, Debug, Default)]
struct Flow {
    /// All bytes retransmitted so far.
    sent_bytes: u64,
    /// The highest `bytes` and `position` of the echoed markers.
    echoed_bytes: u64,
    echoed_position: u64,
    /// The number of markers sent since the last echo.
    unanswered_markers: u64,
}

impl Flow {
    fn bytes_in_flight(&self) -> u64 {
        self.sent_bytes - self.echoed_bytes
    }

    /// Whether a marker is due. Sending it early keeps small messages from ever waiting.
    fn needs_marker(&self) -> bool {
        self.bytes_in_flight() > SPECULATIVE_BYTES / 2
    }
}

/// A replica's retransmissions in flight. Has at most one element per voter.
#[derive(Clone, Debug, Default)]
pub struct Retransmitter {
    peers: Vec<PeerFlows>,
}

/// The streams to one peer, indexed by `Stream`.
#[derive(Clone, Debug)]
struct PeerFlows {
    node: NodeId,
    flows: [Flow; Stream::COUNT],
}

impl Retransmitter {
    /// Sends the voter `to` the messages that are small or known to be lost, once the write `after` is durable. The
    /// others are dropped, and the caller offers them again at the next poll. Returns whether all were sent.
    pub fn send<M: From<Probe>, H, E>(
        &mut self,
        to: NodeId,
        Retransmission { stream, latest_position, messages }: Retransmission<M>,
        after: Option<WriteId>,
        out: &mut Effects<M, H, E>,
    ) -> bool {
        if messages.is_empty() {
            return true;
        }
        if self.flow_mut(to, stream).is_none() {
            self.peers.push(PeerFlows { node: to, flows: Default::default() });
        }
        let Some(flow) = self.flow_mut(to, stream) else { return false };
        let queued_bytes = flow.bytes_in_flight().max(messages.iter().map(|missing| missing.bytes).sum());
        if flow.unanswered_markers >= MAX_UNANSWERED_MARKERS + queued_bytes / SPECULATIVE_BYTES {
            *flow = Flow {
                echoed_bytes: flow.sent_bytes,
                echoed_position: latest_position,
                unanswered_markers: 0,
                ..*flow
            };
        }

        let is_drained = !flow.needs_marker();
        let mut has_sent_all = true;
        for MissingMessage { position, bytes, message } in messages {
            let is_lost = is_drained && position <= flow.echoed_position;
            if !is_lost && flow.bytes_in_flight() + bytes > SPECULATIVE_BYTES {
                has_sent_all = false;
                break;
            }
            flow.sent_bytes += bytes;
            out.send(to, message, after);
        }

        if !has_sent_all || flow.needs_marker() {
            flow.unanswered_markers += 1;
            let marker = Marker { stream, bytes: flow.sent_bytes, position: latest_position };
            out.send(to, Probe::Marker(marker).into(), after);
        }
        has_sent_all
    }

    /// Records an echo. It may be false, or of a marker from before a restart.
    pub fn on_echo(&mut self, from: NodeId, marker: Marker) {
        if let Some(flow) = self.flow_mut(from, marker.stream) {
            flow.echoed_bytes = flow.echoed_bytes.max(marker.bytes.min(flow.sent_bytes));
            flow.echoed_position = flow.echoed_position.max(marker.position);
            flow.unanswered_markers = 0;
        }
    }

    /// Records that `peer` waits for nothing that was sent on `stream`.
    pub fn on_drained(&mut self, peer: NodeId, stream: Stream) {
        self.on_echo(peer, Marker { stream, bytes: u64::MAX, position: 0 });
    }

    /// All bytes retransmitted to `peer` so far.
    pub(super) fn sent_bytes(&self, peer: NodeId) -> u64 {
        let Some(peer_flows) = self.peers.iter().find(|peer_flows| peer_flows.node == peer) else { return 0 };
        peer_flows.flows.iter().map(|flow| flow.sent_bytes).sum()
    }

    fn flow_mut(&mut self, peer: NodeId, stream: Stream) -> Option<&mut Flow> {
        let peer_flows = self.peers.iter_mut().find(|peer_flows| peer_flows.node == peer)?;
        peer_flows.flows.get_mut(stream as usize)
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::protocol::Effect;

    use super::*;

    const PEER: NodeId = NodeId(2);
    const LARGE_BYTES: u64 = SPECULATIVE_BYTES + 1;

    /// Offers one message. Returns whether it was sent, and the marker behind it.
    fn offer(sender: &mut Retransmitter, stream: Stream, position: u64, bytes: u64) -> (bool, Option<Marker>) {
        let mut out = Effects::<Option<Probe>, (), ()>::new();
        let is_sent = sender.send(PEER, Retransmission::single(stream, position, bytes, None), None, &mut out);
        let marker = out.drain().find_map(|effect| match effect {
            Effect::Send { message: Some(Probe::Marker(marker)), .. } => Some(marker),
            _ => None,
        });
        (is_sent, marker)
    }

    /// Offers a large message. Returns whether it was sent.
    fn offer_large(sender: &mut Retransmitter, stream: Stream, position: u64) -> bool {
        let (is_sent, _) = offer(sender, stream, position, LARGE_BYTES);
        is_sent
    }

    #[test]
    fn large_message_is_sent_once_per_echo() {
        let mut sender = Retransmitter::default();
        for _ in 0..3 {
            let (is_sent, marker) = offer(&mut sender, Stream::Proposals, 5, LARGE_BYTES);
            assert!(!is_sent, "the previous copy may be queued");
            sender.on_echo(PEER, marker.unwrap());
            assert!(!offer_large(&mut sender, Stream::Proposals, 6), "proposed after the marker");
            assert!(offer_large(&mut sender, Stream::Proposals, 5));
            sender.on_echo(PEER, marker.unwrap());
        }
    }

    #[test]
    fn small_messages_wait_only_without_echoes() {
        for (peer_echoes, expected) in [(true, 20), (false, 4)] {
            let mut sender = Retransmitter::default();
            let mut sent_count = 0;
            for position in 1..=20 {
                let (is_sent, marker) = offer(&mut sender, Stream::Commits, position, 1_000);
                if is_sent {
                    sent_count += 1;
                }
                if peer_echoes && let Some(marker) = marker {
                    sender.on_echo(PEER, marker);
                }
            }
            assert_eq!(sent_count, expected);
            assert!(offer_large(&mut sender, Stream::Requests, 0), "streams are independent");
        }
    }

    #[test]
    fn one_way_link_still_gets_retransmissions() {
        let mut sender = Retransmitter::default();
        let mut sent_count = 0;
        for _ in 0..=3 * (MAX_UNANSWERED_MARKERS + 1) {
            if offer_large(&mut sender, Stream::ViewChanges, 1) {
                sent_count += 1;
            }
        }
        assert_eq!(sent_count, 3);
    }

    #[test]
    fn missing_echo_is_awaited_longer_behind_more_bytes() {
        let mut sender = Retransmitter::default();
        let mut attempts = 1..;
        let first_sent = attempts.find(|_| offer(&mut sender, Stream::Commits, 1, 100 * SPECULATIVE_BYTES).0);
        assert_eq!(first_sent, Some(MAX_UNANSWERED_MARKERS + 101));
    }

    #[test]
    fn false_echo_releases_one_message() {
        let mut sender = Retransmitter::default();
        offer(&mut sender, Stream::Commits, 1, LARGE_BYTES);
        sender.on_echo(PEER, Marker { stream: Stream::Commits, bytes: u64::MAX, position: u64::MAX });
        assert!(offer_large(&mut sender, Stream::Commits, 1));
        assert!(!offer_large(&mut sender, Stream::Commits, 1));
    }
}
