//! Detection of a persistently slow leader, for PBFT and the hybrid's two-round protocol.
//!
//! While proposals arrive, a backup [probes](crate::probe) the leader, at most once per request timeout. If
//! the leader's delay is not negligible, the backup probes all peers to compare. The delay is the leader's round trip
//! or, if longer, the mean time for which the backup had a forwarded request and no proposal to work on. The second
//! measure exposes a Byzantine leader that replies to probes quickly and holds back requests.
//!
//! A leader whose links are saturated is not slow, so the comparison allows for the bytes that were queued ahead of its
//! reply. The load can also saturate its processor or disk, and then its successor is no better. So after f slow
//! leaders in a row, a backup objects only to one that is twice as slow as the last.
//!
//! Limitation: a backup cannot time a request that only the leader has received. A Byzantine leader can hold such a
//! request until its client retries at all replicas. It can also avoid the second measure by proposing only large
//! batches. The request timeout still bounds its delay.

use quorumscope_base::protocol::Effects;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{MonoTime, NodeId, Now, TimeDelta};

use super::AdaptiveTimeout;
use super::prober::{ProbeRound, Prober, max_negligible_delay};
use crate::{Batch, Pool, Probe};

/// The number of proposals between probes of a healthy leader. Bounds the overhead under light load.
const PROPOSALS_PER_PROBE: u32 = 8;

/// A leader is persistently slow after this many consecutive slow rounds.
const SLOW_ROUNDS_TO_REPLACE: u32 = 4;

/// After this many consecutive healthy rounds, earlier slow leaders are forgotten.
const HEALTHY_ROUNDS_TO_FORGET: u32 = 8;

/// The largest payload for which a wait is sampled. A wait includes sending and syncing the payload, but is compared
/// with empty probes. This size takes about 1 ms per peer at 100 Mbit/s.
const MAX_SAMPLED_BYTES: u64 = 16 << 10;

/// A backup's measurements of its leader.
#[derive(Clone, Debug, Default)]
pub struct LeaderMonitor {
    pub prober: Prober,
    /// The proposals accepted since the last probe.
    proposals_since_probe: u32,
    /// The bytes of the proposals that arrived ahead of the leader's reply in this round.
    bytes_ahead_of_reply: u64,
    /// The most bytes of a proposal and the pending requests since the last round. Such a proposal may still be in
    /// transit, and forwarded requests delay the probe.
    peak_bytes: u64,
    /// A decaying maximum of the bytes that delayed the leader's replies.
    recent_bytes: u64,
    /// When the backup forwarded a request while it had no proposal to work on.
    waiting_since: Option<MonoTime>,
    /// The total duration of the waits that have ended since the last round, in microseconds.
    total_wait_us: u64,
    wait_count: u64,
    /// Consecutive rounds in which the leader was slow. All peers are probed while this is positive.
    slow_rounds: u32,
    healthy_rounds: u32,
    /// The leader's delay in the last round, if that was slow compared with the other peers.
    slow_delay: Option<TimeDelta>,
    /// The number of consecutive earlier leaders that were slow.
    slow_leaders: u32,
    /// Twice the delay of the last slow leader.
    tolerated_delay: TimeDelta,
}

impl LeaderMonitor {
    /// Records that the backup forwarded a new request while no batch was in progress.
    pub fn on_forwarded(&mut self, now: Now) {
        self.waiting_since.get_or_insert(now.mono);
    }

    /// Discards the current wait, because the leader may not propose until a checkpoint is stable.
    pub fn cancel_wait(&mut self) {
        self.waiting_since = None;
    }

    /// Records that the backup accepted a new proposal of `leader`, while it had `pending_bytes` of requests.
    pub fn on_proposal(&mut self, now: Now, leader: Option<NodeId>, batch: &Batch, pending_bytes: u64) {
        self.proposals_since_probe = self.proposals_since_probe.saturating_add(1);
        let bytes = batch.wire_bytes();
        self.peak_bytes = self.peak_bytes.max(bytes + pending_bytes);
        if leader.is_some_and(|leader| self.prober.awaits(leader)) {
            self.bytes_ahead_of_reply += bytes;
        }
        if let Some(since) = self.waiting_since.take()
            && batch.bytes().max(pending_bytes) <= MAX_SAMPLED_BYTES
        {
            self.total_wait_us = self.total_wait_us.saturating_add((now.mono - since).0);
            self.wait_count += 1;
        }
    }

    /// Discards the measurements of the previous leader.
    pub fn on_view_change(&mut self) {
        if let Some(delay) = self.slow_delay {
            self.slow_leaders = self.slow_leaders.saturating_add(1);
            self.tolerated_delay = TimeDelta(delay.0.saturating_mul(2));
        }
        self.prober.cancel();
        let prober = std::mem::take(&mut self.prober);
        *self =
            Self { prober, slow_leaders: self.slow_leaders, tolerated_delay: self.tolerated_delay, ..Self::default() };
    }

    /// Evaluates the round once it has lasted for one request timeout. Returns the leader's delay if the leader should
    /// be replaced.
    pub fn evaluate(
        &mut self,
        now: Now,
        leader: NodeId,
        quorum: &ByzantineQuorum,
        pool: &Pool,
        request_timeout: &AdaptiveTimeout,
    ) -> Option<TimeDelta> {
        if pool.is_empty() {
            // Without a pending request, the backup waits for no proposal.
            self.waiting_since = None;
        }

        let timeout = request_timeout.initial();
        let period = request_timeout.current();
        let round = self.prober.finish(now, period, timeout)?;
        let delay = self.take_delay(&round, leader, now);
        let queued_bytes = self.take_queued_bytes(quorum);

        if self.slow_rounds == 0 && delay > max_negligible_delay(timeout) {
            // Only the leader was probed, so there is nothing to compare with yet.
            self.slow_rounds = 1;
            return None;
        }

        let has_slow_disk = round.is_padded() && round.has_slow_disk(leader, timeout);
        let is_slow = has_slow_disk || round.is_slow(delay, queued_bytes, timeout);
        if !is_slow {
            self.slow_delay = None;
            self.slow_rounds = 0;
            self.healthy_rounds = self.healthy_rounds.saturating_add(1);
            if self.healthy_rounds >= HEALTHY_ROUNDS_TO_FORGET {
                self.slow_leaders = 0;
            }
            return None;
        }

        self.slow_delay = Some(delay);
        self.healthy_rounds = 0;
        self.slow_rounds = self.slow_rounds.saturating_add(1);
        let may_improve = self.slow_leaders < quorum.max_faulty() || delay > self.tolerated_delay;
        if self.slow_rounds >= SLOW_ROUNDS_TO_REPLACE && may_improve { Some(delay) } else { None }
    }

    /// Returns the leader's delay in this round, and resets the waits.
    fn take_delay(&mut self, round: &ProbeRound, leader: NodeId, now: Now) -> TimeDelta {
        let mean_wait = TimeDelta(self.total_wait_us / self.wait_count.max(1));
        self.total_wait_us = 0;
        self.wait_count = 0;
        round.round_trip(leader, now).max(mean_wait)
    }

    /// Estimates the bytes that delayed the leader's reply in this round, and resets the counters.
    fn take_queued_bytes(&mut self, quorum: &ByzantineQuorum) -> u64 {
        // The leader's links may share one uplink. The factor for a slow peer covers three of its 3f copies.
        let copies = u64::from(quorum.max_faulty().max(1));
        let queued_bytes = copies * self.bytes_ahead_of_reply.max(self.peak_bytes);
        self.bytes_ahead_of_reply = 0;
        self.peak_bytes = 0;

        let decayed_bytes = self.recent_bytes - self.recent_bytes / 4;
        self.recent_bytes = queued_bytes.max(decayed_bytes);
        queued_bytes
    }

    /// Starts a round if one is due. It includes the other peers of the backup `this_node` only if the leader seems
    /// slow.
    pub fn probe_if_due<M: From<Probe>, H, E>(
        &mut self,
        now: Now,
        this_node: NodeId,
        leader: NodeId,
        quorum: &ByzantineQuorum,
        out: &mut Effects<M, H, E>,
    ) {
        let probes_all_peers = self.slow_rounds > 0;
        let proposals_needed = if probes_all_peers { 1 } else { PROPOSALS_PER_PROBE };
        if !self.prober.is_idle() || self.proposals_since_probe < proposals_needed {
            return;
        }

        self.proposals_since_probe = 0;
        let queued_bytes = if probes_all_peers { self.recent_bytes } else { 0 };
        let padded_request = self.prober.start(now, queued_bytes);
        for peer in quorum.voters().iter().copied() {
            if peer == leader {
                out.send(peer, Probe::Request { sent: now.mono, padding: 0 }.into(), None);
            } else if probes_all_peers && peer != this_node {
                out.send(peer, padded_request.clone().into(), None);
            }
        }
    }
}
