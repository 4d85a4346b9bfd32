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
const MAX_UNANSWERED_MARKERS: u32 = 32;

/// Messages of one stream that a peer lacks.
pub struct Retransmission<M> {
    stream: Stream,
    /// The highest position of the stream that this replica has reached.
    latest: u64,
    /// Each message with its position and its approximate size in bytes.
    messages: Vec<(u64, u64, M)>,
}

impl<M> Retransmission<M> {
    pub fn new(stream: Stream, latest: u64) -> Self {
        Self { stream, latest, messages: Vec::new() }
    }

    /// A single message at the stream's latest position.
    pub fn of(stream: Stream, position: u64, bytes: u64, message: M) -> Self {
        Self { stream, latest: position, messages: vec![(position, bytes, message)] }
    }

    /// Adds a message that counts as lost once the peer has echoed a marker at `position` or later.
    pub fn push(&mut self, position: u64, bytes: u64, message: M) {
        self.messages.push((position.min(self.latest), bytes, message));
    }
}

/// The state of one stream to one peer.
#[derive(Clone, Copy, Debug, Default)]
struct Flow {
    /// All bytes retransmitted so far.
    sent: u64,
    /// The highest `bytes` and `position` of the echoed markers.
    echoed_bytes: u64,
    echoed_position: u64,
    unanswered: u32,
}

impl Flow {
    fn in_flight(&self) -> u64 {
        self.sent - self.echoed_bytes
    }

    /// Whether a marker is due. Asking early keeps small messages from ever waiting.
    fn is_busy(&self) -> bool {
        self.in_flight() > SPECULATIVE_BYTES / 2
    }
}

/// A replica's retransmissions in flight. Has at most one element per voter.
#[derive(Clone, Debug, Default)]
pub struct Retransmitter(Vec<(NodeId, [Flow; Stream::COUNT])>);

impl Retransmitter {
    /// Sends the voter `to` the messages that are small or known to be lost, once the write `after` is durable. The
    /// others are dropped, and the caller offers them again at the next poll. Returns whether all were sent.
    pub fn send<M: From<Probe>, H, E>(
        &mut self,
        to: NodeId,
        Retransmission { stream, latest, messages }: Retransmission<M>,
        after: Option<WriteId>,
        out: &mut Effects<M, H, E>,
    ) -> bool {
        if messages.is_empty() {
            return true;
        }
        if self.flow(to, stream).is_none() {
            self.0.push((to, Default::default()));
        }
        let Some(flow) = self.flow(to, stream) else { return false };
        if flow.unanswered >= MAX_UNANSWERED_MARKERS {
            *flow = Flow { echoed_bytes: flow.sent, echoed_position: latest, unanswered: 0, ..*flow };
        }
        let is_drained = !flow.is_busy();
        let mut is_complete = true;
        for (position, bytes, message) in messages {
            let is_lost = is_drained && position <= flow.echoed_position;
            if !is_lost && flow.in_flight() + bytes > SPECULATIVE_BYTES {
                is_complete = false;
                break;
            }
            flow.sent += bytes;
            out.send(to, message, after);
        }
        if !is_complete || flow.is_busy() {
            flow.unanswered += 1;
            out.send(to, Probe::Marker(Marker { stream, bytes: flow.sent, position: latest }).into(), after);
        }
        is_complete
    }

    /// Records an echo. It may be false, or of a marker from before a restart.
    pub fn on_echo(&mut self, from: NodeId, marker: Marker) {
        if let Some(flow) = self.flow(from, marker.stream) {
            flow.echoed_bytes = flow.echoed_bytes.max(marker.bytes.min(flow.sent));
            flow.echoed_position = flow.echoed_position.max(marker.position);
            flow.unanswered = 0;
        }
    }

    /// Records that `peer` waits for nothing that was sent on `stream`.
    pub fn on_drained(&mut self, peer: NodeId, stream: Stream) {
        self.on_echo(peer, Marker { stream, bytes: u64::MAX, position: 0 });
    }

    /// All bytes retransmitted to `peer` so far.
    pub(super) fn sent_bytes(&self, peer: NodeId) -> u64 {
        let flows = self.0.iter().find(|(known, _)| *known == peer);
        flows.map_or(0, |(_, flows)| flows.iter().map(|flow| flow.sent).sum())
    }

    fn flow(&mut self, peer: NodeId, stream: Stream) -> Option<&mut Flow> {
        self.0.iter_mut().find(|(known, _)| *known == peer)?.1.get_mut(stream as usize)
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::protocol::Effect;

    use super::*;

    const PEER: NodeId = NodeId(2);
    const LARGE: u64 = SPECULATIVE_BYTES + 1;

    /// Offers one message. Returns whether it was sent, and the marker behind it.
    fn offer(sender: &mut Retransmitter, stream: Stream, position: u64, bytes: u64) -> (bool, Option<Marker>) {
        let mut out = Effects::<Option<Probe>, (), ()>::new();
        let is_sent = sender.send(PEER, Retransmission::of(stream, position, bytes, None), None, &mut out);
        let marker = out.drain().find_map(|effect| match effect {
            Effect::Send { message: Some(Probe::Marker(marker)), .. } => Some(marker),
            _ => None,
        });
        (is_sent, marker)
    }

    #[test]
    fn large_message_is_sent_once_per_echo() {
        let mut sender = Retransmitter::default();
        for _ in 0..3 {
            let (is_sent, marker) = offer(&mut sender, Stream::Proposals, 5, LARGE);
            assert!(!is_sent, "the previous copy may be queued");
            sender.on_echo(PEER, marker.unwrap());
            assert!(!offer(&mut sender, Stream::Proposals, 6, LARGE).0, "proposed after the marker");
            assert!(offer(&mut sender, Stream::Proposals, 5, LARGE).0);
            sender.on_echo(PEER, marker.unwrap());
        }
    }

    #[test]
    fn small_messages_wait_only_without_echoes() {
        for (echoes, expected) in [(true, 20), (false, 4)] {
            let mut sender = Retransmitter::default();
            let mut sent = 0;
            for position in 1..=20 {
                let (is_sent, marker) = offer(&mut sender, Stream::Commits, position, 1_000);
                sent += u32::from(is_sent);
                if let Some(marker) = marker.filter(|_| echoes) {
                    sender.on_echo(PEER, marker);
                }
            }
            assert_eq!(sent, expected);
            assert!(offer(&mut sender, Stream::Requests, 0, LARGE).0, "streams are independent");
        }
    }

    #[test]
    fn one_way_link_still_gets_retransmissions() {
        let mut sender = Retransmitter::default();
        let attempts = 0..=3 * MAX_UNANSWERED_MARKERS;
        assert_eq!(attempts.filter(|_| offer(&mut sender, Stream::ViewChanges, 1, LARGE).0).count(), 3);
    }

    #[test]
    fn false_echo_releases_one_message() {
        let mut sender = Retransmitter::default();
        offer(&mut sender, Stream::Commits, 1, LARGE);
        sender.on_echo(PEER, Marker { stream: Stream::Commits, bytes: u64::MAX, position: u64::MAX });
        assert_eq!([(); 2].map(|()| offer(&mut sender, Stream::Commits, 1, LARGE).0), [true, false]);
    }
}
