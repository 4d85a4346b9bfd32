//! Skipping the views of silent and slow leaders (the rule `hotstuff.skip-faulty-leader`, which extends the paper).
//!
//! Leaders rotate, so a dead replica costs two timeouts in every rotation: the QC of the view before its turn is sent
//! to it and lost, and then its own view times out. A replica that expects this broadcasts the QC instead, and sends
//! its timeout as soon as the view begins. Ending the view still takes a quorum of timeouts.
//!
//! The order of the leaders never changes. If replicas chose leaders by what they suspect, they would disagree on who
//! leads.
//!
//! * A leader is *silent* if its last view ended with a TC, and nothing has arrived from it since that view began. Any
//!   message ends this, and a running replica sends a vote or a timeout to every other in each rotation.
//! * A leader is *slow* if several rounds of [probes](quorumscope_bft::probe) in a row say so. Probing starts only
//!   after some views have taken much longer than usual, so a healthy cluster keeps linear message complexity.
//!
//! Large blocks also delay replies and views. A reply that follows a large block does not count against its sender. If
//! the timer expires while blocks are large, a padded round tells the pacemaker how long such a block may take.

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Term, TimeDelta};
use quorumscope_bft::Probe;
use quorumscope_bft::internal::{NEGLIGIBLE_BYTES, ProbeRound, Prober, max_negligible_delay};

use super::{Block, Effects, HotStuff, Message};

/// Probing starts after this many outliers.
const OUTLIERS_PER_PROBE: u32 = 3;

/// A leader is slow after this many consecutive slow rounds of probes.
const SLOW_ROUNDS: u32 = 3;

/// A normal view contributes one part in this many to the moving average.
const AVERAGE_DIVISOR: u64 = 8;

/// An outlier raises the moving average by one part in this many.
const OUTLIER_DIVISOR: u64 = 16;

/// A peer whose replies to probes are slow.
#[derive(Clone, Copy, Debug)]
struct SlowPeer {
    peer: NodeId,
    consecutive_rounds: u32,
}

/// A replica's observations of the other leaders. Each list has at most one element per voter.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderHealth {
    /// The leaders whose last view failed, and that have sent nothing since.
    silent_leaders: Vec<NodeId>,
    /// Whether a message has arrived from the leader of the current view since that view began.
    has_heard_leader: bool,
    /// The peers that were slow in the last round of probes.
    slow_peers: Vec<SlowPeer>,
    /// The moving average of the view durations, in microseconds.
    average_view_us: Option<u64>,
    /// The number of unusually long views since the last round of probes began.
    outlier_views: u32,
    pub(super) prober: Prober,
    /// The peers that have sent a large block ahead of their reply in this round.
    busy_peers: Vec<NodeId>,
    /// The size of the largest current proposal that arrived in this view, in bytes.
    block_bytes: u64,
    /// Whether the view timer has expired since the last padded round began.
    pub(super) has_expired: bool,
    /// The last padded round.
    padded_round: Option<ProbeRound>,
}

impl LeaderHealth {
    /// The number of consecutive rounds in which `peer` was slow, up to the last finished one.
    fn slow_rounds_of(&self, peer: NodeId) -> u32 {
        let record = self.slow_peers.iter().find(|record| record.peer == peer);
        record.map_or(0, |record| record.consecutive_rounds)
    }

    /// Records a proposal from `leader`, which arrived in `view`.
    pub(super) fn on_proposal(&mut self, leader: NodeId, block: &Block, view: Term) {
        let bytes = block.batch().wire_bytes();
        if bytes <= NEGLIGIBLE_BYTES || block.view() < view {
            return;
        }
        self.block_bytes = self.block_bytes.max(bytes);
        if self.prober.awaits(leader) && !self.busy_peers.contains(&leader) {
            self.busy_peers.push(leader);
        }
    }

    /// The time that an honest leader may need to deliver this view's proposal. Zero if it is small.
    pub(super) fn transfer_time(&self) -> TimeDelta {
        if self.block_bytes > 0
            && let Some(round) = &self.padded_round
        {
            return round.transfer_time(self.block_bytes).unwrap_or_default();
        }
        TimeDelta(0)
    }

    /// Counts a view as an outlier if it took over twice as long as usual, and the difference is not negligible. An
    /// outlier raises the average only a little, so a slow leader stands out, but a slower network becomes usual.
    fn record_view(&mut self, duration: TimeDelta, negligible: TimeDelta) {
        let average_us = self.average_view_us.get_or_insert(duration.max(negligible).0);
        let excess_us = duration.0.saturating_sub(*average_us);
        if excess_us > *average_us && excess_us > negligible.0 {
            self.outlier_views = self.outlier_views.saturating_add(1);
            *average_us += average_us.div_ceil(OUTLIER_DIVISOR);
        } else {
            *average_us = *average_us - *average_us / AVERAGE_DIVISOR + duration.0 / AVERAGE_DIVISOR;
        }
    }
}

impl<R: Rules> HotStuff<R> {
    fn is_leader_skipping_on(&self) -> bool {
        self.on(Rule::HotStuffSkipFaultyLeader) && self.on(Rule::HotStuffTimeoutCertificates)
    }

    /// Whether this replica gives up `view` without waiting for a proposal.
    pub(super) fn should_skip_view(&self, view: Term) -> bool {
        if !self.is_leader_skipping_on() {
            return false;
        }
        let Some(leader) = self.leader_of(view) else { return false };
        // A commit needs three consecutive views. If other leaders fail too, the slow ones may be needed for that.
        let can_spare_slow_leader = self.pacemaker.failed_views < self.quorum.max_faulty();
        let is_slow = self.leader_health.slow_rounds_of(leader) >= SLOW_ROUNDS;
        self.leader_health.silent_leaders.contains(&leader) || (is_slow && can_spare_slow_leader)
    }

    /// Records that a message has arrived from `peer`.
    pub(super) fn record_message_from(&mut self, peer: NodeId) {
        self.leader_health.silent_leaders.retain(|leader| *leader != peer);
        if self.leader_of(self.view) == Some(peer) {
            self.leader_health.has_heard_leader = true;
        }
    }

    /// Records that a TC has ended the current view.
    pub(super) fn record_failed_view(&mut self) {
        let Some(leader) = self.leader_of(self.view) else { return };
        let is_silent = leader != self.kernel.id && !self.leader_health.has_heard_leader;
        if is_silent && !self.leader_health.silent_leaders.contains(&leader) {
            self.leader_health.silent_leaders.push(leader);
        }
    }

    /// Records the end of the current view, and probes the peers if that is due. `duration` is `None` if the view's
    /// timer was not running.
    pub(super) fn monitor_leaders(&mut self, now: Now, duration: Option<TimeDelta>, out: &mut Effects) {
        self.leader_health.has_heard_leader = false;
        let block_bytes = std::mem::take(&mut self.leader_health.block_bytes);
        if !self.quorum.is_voter(self.kernel.id) {
            return;
        }
        let timeout = self.config.settings.view_timeout;
        if let Some(duration) = duration {
            self.leader_health.record_view(duration, max_negligible_delay(timeout));
        }

        if let Some(round) = self.leader_health.prober.finish(now, self.pacemaker.timeout.current(), timeout) {
            let mut slow_peers = Vec::new();
            for peer in self.peers() {
                let consecutive_rounds = self.slow_rounds_including(now, peer, &round);
                if consecutive_rounds > 0 {
                    slow_peers.push(SlowPeer { peer, consecutive_rounds });
                }
            }
            self.leader_health.slow_peers = slow_peers;
            self.leader_health.busy_peers.clear();
            if round.is_padded() {
                self.leader_health.padded_round = Some(round);
            }
        }

        let needs_padding = self.leader_health.has_expired && block_bytes > 0 && self.on(Rule::HotStuffKeepTimeout);
        let suspects_leader =
            self.leader_health.outlier_views >= OUTLIERS_PER_PROBE || !self.leader_health.slow_peers.is_empty();
        let needs_probe = needs_padding || (suspects_leader && self.is_leader_skipping_on());
        if needs_probe && self.leader_health.prober.is_idle() {
            self.leader_health.outlier_views = 0;
            if needs_padding {
                self.leader_health.has_expired = false;
            }
            let padding_bytes = if needs_padding { block_bytes } else { 0 };
            let probe = self.leader_health.prober.start(now, padding_bytes);
            self.broadcast(&Message::Probe(probe), None, out);
        }
    }

    /// The number of consecutive rounds in which `peer` was slow, up to `round`.
    fn slow_rounds_including(&self, now: Now, peer: NodeId, round: &ProbeRound) -> u32 {
        let timeout = self.config.settings.view_timeout;
        if !round.is_slow(round.round_trip(peer, now), 0, timeout) {
            return 0;
        }
        let earlier_rounds = self.leader_health.slow_rounds_of(peer);
        let is_excused = self.leader_health.busy_peers.contains(&peer) && !round.has_slow_disk(peer, timeout);
        let rounds = if is_excused { earlier_rounds } else { earlier_rounds + 1 };
        rounds.min(SLOW_ROUNDS)
    }

    pub(super) fn on_probe(&mut self, now: Now, from: NodeId, probe: Probe, out: &mut Effects) {
        let replica = (&mut self.kernel, &self.quorum, self.config.settings.view_timeout);
        self.leader_health.prober.on_probe(now, (from, probe), replica, out);
    }
}
