//! The choice of a peer for each request of a state transfer, and the request's timeout.
//!
//! The fastest peer gets requests until its window is full, then the next one. A peer that fails to respond, lacks the
//! state or forges it gets a pause, and afterwards one request at a time until it has responded.

use quorumscope_base::types::{MonoTime, NodeId, TimeDelta};
use quorumscope_base::{quorum, small_sort};

/// The maximum number of requests in flight to one peer.
const MAX_IN_FLIGHT: usize = 4;

/// A request times out after this multiple of the usual latency.
const TIMEOUT_FACTOR: u64 = 4;

/// The timeout also allows for the response to arrive at this many bytes per microsecond (MB/s).
const SLOW_BYTES_PER_US: u64 = 4;

/// A peer's pause doubles with each consecutive failure, up to this many times.
const MAX_DOUBLINGS: u32 = 3;

/// Ranks a peer behind all that have responded correctly, in microseconds.
const LAST_RANK_US: u64 = 1 << 40;

#[derive(Clone, Copy, Debug, Default)]
struct Source {
    node: NodeId,
    /// The latency of the last valid response.
    latency: Option<TimeDelta>,
    /// Microseconds that are added to the latency for ranking. Decays with each valid response, so one quick response
    /// does not make a peer the first choice again.
    penalty_us: u64,
    /// The number of consecutive failures.
    failures: u32,
    paused_until: MonoTime,
    /// Whether the peer has responded that it lacks the checkpoint.
    lacks_state: bool,
}

impl Source {
    /// The number of requests that may be in flight to this peer.
    fn window(&self) -> usize {
        if self.failures == 0 && self.latency.is_some() { MAX_IN_FLIGHT } else { 1 }
    }

    /// The peer with the lowest rank is the first choice.
    fn rank(&self) -> u64 {
        let latency_us = self.latency.map_or(LAST_RANK_US, |latency| latency.0);
        latency_us.saturating_add(self.penalty_us)
    }
}

/// The peers of one transfer.
#[derive(Clone, Debug)]
pub(super) struct Sources {
    /// The shortest timeout and the shortest pause.
    min_retry_delay: TimeDelta,
    peers: Vec<Source>,
}

impl Sources {
    pub(super) fn new(min_retry_delay: TimeDelta) -> Self {
        Self { min_retry_delay, peers: Vec::new() }
    }

    /// Sets the peers for another checkpoint. Keeps their ranks, and forgets their failures.
    pub(super) fn reset(&mut self, nodes: &[NodeId]) {
        let old_sources = core::mem::take(&mut self.peers);
        for &node in nodes {
            let previous = old_sources.iter().find(|source| source.node == node).copied().unwrap_or_default();
            self.peers.push(Source {
                node,
                latency: previous.latency,
                penalty_us: previous.penalty_us,
                ..Source::default()
            });
        }
    }

    /// The best peer that can take another request.
    pub(super) fn choose(&self, now: MonoTime, in_flight: &dyn Fn(NodeId) -> usize) -> Option<NodeId> {
        let available =
            self.peers.iter().filter(|source| source.paused_until <= now && in_flight(source.node) < source.window());
        available.min_by_key(|source| source.rank()).map(|source| source.node)
    }

    /// The timeout for a response of `bytes`. The usual latency is that of the (f+1)-th fastest peer, so f Byzantine
    /// peers can neither shorten the timeout nor stretch it. If at most 2f peers have responded, the f slowest are
    /// still left out: a timeout that is too short only repeats requests, because late responses are used.
    ///
    /// A peer that has never responded gets the shortest timeout. It may be down, and the others' latency includes the
    /// time that their responses were queued.
    pub(super) fn timeout(&self, node: NodeId, bytes: u64) -> TimeDelta {
        let mut latencies_us: Vec<u64> =
            self.peers.iter().filter_map(|source| source.latency).map(|latency| latency.0).collect();
        small_sort::sort(&mut latencies_us, |a, b| a < b);

        let max_faulty = self.max_faulty_peers();
        let position = max_faulty.min(latencies_us.len().saturating_sub(max_faulty + 1));
        let has_responded = self.peers.iter().any(|source| source.node == node && source.latency.is_some());
        let usual_latency = if has_responded { latencies_us.get(position).copied().unwrap_or(0) } else { 0 };
        let latency_allowance = usual_latency.saturating_mul(TIMEOUT_FACTOR).max(self.min_retry_delay.0);
        TimeDelta(latency_allowance.saturating_add(bytes / SLOW_BYTES_PER_US))
    }

    /// The next end of a pause.
    pub(super) fn next_resume(&self, now: MonoTime) -> Option<MonoTime> {
        self.peers.iter().map(|source| source.paused_until).filter(|resume_at| *resume_at > now).min()
    }

    /// Whether the checkpoint should be given up for a newer one: more than f peers lack it or keep failing, and one
    /// of them lacks it. f Byzantine peers alone cannot make a transfer start over. Neither can timeouts alone: on a
    /// slow link, each restart would discard the responses in flight.
    pub(super) fn are_exhausted(&self) -> bool {
        let unusable_count =
            self.peers.iter().filter(|source| source.lacks_state || source.failures > MAX_DOUBLINGS).count();
        unusable_count > self.max_faulty_peers() && self.peers.iter().any(|source| source.lacks_state)
    }

    /// The number of peers that may be Byzantine.
    fn max_faulty_peers(&self) -> usize {
        quorum::max_faulty(self.peers.len() as u32 + 1) as usize
    }

    pub(super) fn on_response(&mut self, node: NodeId, latency: TimeDelta) {
        if let Some(source) = self.get_mut(node) {
            let penalty_us = source.penalty_us - source.penalty_us / 4;
            *source = Source { node, latency: Some(latency), penalty_us, ..Source::default() };
        }
    }

    pub(super) fn on_timeout(&mut self, now: MonoTime, node: NodeId, waited: TimeDelta) {
        self.on_failure(now, node, waited.0);
    }

    pub(super) fn on_forged(&mut self, now: MonoTime, node: NodeId) {
        self.on_failure(now, node, LAST_RANK_US);
    }

    pub(super) fn on_missing(&mut self, now: MonoTime, node: NodeId) {
        self.on_failure(now, node, self.min_retry_delay.0);
        if let Some(source) = self.get_mut(node) {
            source.lacks_state = true;
        }
    }

    /// The failures of requests that were in flight together cause one pause.
    fn on_failure(&mut self, now: MonoTime, node: NodeId, penalty_us: u64) {
        let min_retry_delay = self.min_retry_delay;
        let Some(source) = self.get_mut(node) else { return };
        source.penalty_us = source.penalty_us.saturating_add(penalty_us);
        if source.paused_until <= now {
            let doublings = source.failures.min(MAX_DOUBLINGS);
            source.paused_until = now + TimeDelta(min_retry_delay.0.saturating_mul(1 << doublings));
            source.failures = source.failures.saturating_add(1);
        }
    }

    fn get_mut(&mut self, node: NodeId) -> Option<&mut Source> {
        self.peers.iter_mut().find(|source| source.node == node)
    }
}
