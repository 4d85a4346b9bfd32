//! Rounds of [probes](crate::probe), and the criterion for a slow peer.

use quorumscope_base::protocol::Effects;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{MonoTime, NodeId, Now, TimeDelta, WriteId};

use super::{Kernel, RateLimiter};
use crate::Probe;

/// A peer is slow if its delay exceeds the round trip of a quorum by this factor.
const SLOW_FACTOR: u64 = 4;

/// Delays below the initial timeout divided by this number are never slow, so that noise on a fast network has no
/// effect.
const NEGLIGIBLE_DELAY_DIVISOR: u64 = 8;

/// Up to this many queued bytes count as an idle link.
pub const NEGLIGIBLE_BYTES: u64 = 1 << 10;

/// The largest padding of a reply. The time for more bytes is extrapolated.
const MAX_PADDING_BYTES: u64 = 256 << 10;

/// Padding that arrives without a measurable delay may grow at least by this factor in the next round.
const MIN_PADDING_GROWTH: u64 = 4;

/// The longest delay that is never slow, given the initial timeout.
pub fn max_negligible_delay(timeout: TimeDelta) -> TimeDelta {
    TimeDelta(timeout.0 / NEGLIGIBLE_DELAY_DIVISOR)
}

/// One replica's probes and its replies to those of its peers.
#[derive(Clone, Debug, Default)]
pub struct Prober {
    round: Option<ProbeRound>,
    /// Limits the writes that a peer can cause.
    limiter: RateLimiter,
    /// The padding that a quorum can deliver in a negligible time, in bytes. More would delay its votes.
    padding_limit: u64,
    timed_write: Option<TimedWrite>,
    /// The duration of the last timed write.
    write_time: TimeDelta,
}

/// The write of a reply, whose duration is being measured.
#[derive(Clone, Copy, Debug)]
struct TimedWrite {
    write_id: WriteId,
    started_at: MonoTime,
}

/// The replies to the requests that were sent at one time.
#[derive(Clone, Debug, Default)]
pub struct ProbeRound {
    sent: MonoTime,
    /// The padding that the peers were asked for, in bytes.
    padding: u64,
    /// At most one measurement for each voter, in order of arrival.
    replies: Vec<Measurement>,
    /// The time after which the peers that had replied formed a quorum with this replica.
    quorum_round_trip: Option<TimeDelta>,
    /// The time within which each peer of a quorum delivered the padding, without the latency.
    padding_time: Option<TimeDelta>,
    /// The shortest `padding_time` from which to extrapolate, because jitter can hide a shorter one.
    resolution: TimeDelta,
}

#[derive(Clone, Copy, Debug)]
struct Measurement {
    peer: NodeId,
    /// The time until the peer's first reply.
    round_trip: TimeDelta,
    /// How much later the padded reply arrived than the empty one. Without an empty one, its whole round trip.
    padding_time: Option<TimeDelta>,
    /// The time of a write, as the peer states it.
    write_time: TimeDelta,
}

impl Prober {
    /// Whether no round is in progress.
    pub fn is_idle(&self) -> bool {
        self.round.is_none()
    }

    /// Starts a round, and returns the request to send. The replies are padded to stand for `queued_bytes`.
    pub fn start(&mut self, now: Now, queued_bytes: u64) -> Probe {
        let limit = self.padding_limit.clamp(NEGLIGIBLE_BYTES, MAX_PADDING_BYTES);
        let padding = if queued_bytes > NEGLIGIBLE_BYTES { queued_bytes.min(limit) } else { 0 };
        self.round = Some(ProbeRound { sent: now.mono, padding, ..ProbeRound::default() });
        Probe::Request { sent: now.mono, padding }
    }

    /// Whether a round is in progress to which `peer` has not replied.
    pub fn awaits(&self, peer: NodeId) -> bool {
        self.round.as_ref().is_some_and(|round| round.measurement_of(peer).is_none())
    }

    /// Ends the round if it has lasted for `period`. `timeout` is the initial timeout.
    pub fn finish(&mut self, now: Now, period: TimeDelta, timeout: TimeDelta) -> Option<ProbeRound> {
        let mut round = self.round.take_if(|round| now.mono - round.sent >= period)?;
        let negligible_delay = max_negligible_delay(timeout);
        let round_trip = round.quorum_round_trip.unwrap_or(period);
        round.resolution = round_trip.min(TimeDelta(negligible_delay.0 / MIN_PADDING_GROWTH));
        if round.is_padded() {
            let padding_time = *round.padding_time.get_or_insert(period);
            let padding_us = padding_time.max(round.resolution).0.max(1);
            self.padding_limit = round.padding.saturating_mul(negligible_delay.0) / padding_us;
        }
        Some(round)
    }

    /// Records the duration of the timed write, if it is complete.
    pub fn time_write<H: Default>(&mut self, now: Now, kernel: &Kernel<H>) {
        if let Some(write) = self.timed_write
            && kernel.persist.is_durable(write.write_id)
        {
            self.timed_write = None;
            self.write_time = now.mono - write.started_at;
        }
    }

    /// Discards the current round.
    pub fn cancel(&mut self) {
        self.round = None;
    }

    /// Handles a probe from a voter. `timeout` is the initial timeout.
    pub fn on_probe<M: From<Probe>, H: Default, E>(
        &mut self,
        now: Now,
        (from, probe): (NodeId, Probe),
        (kernel, quorum, timeout): (&mut Kernel<H>, &ByzantineQuorum, TimeDelta),
        out: &mut Effects<M, H, E>,
    ) {
        let voters = quorum.voters();
        let Ok(index) = voters.binary_search(&from) else { return };
        match probe {
            Probe::Request { sent, padding } => {
                // An honest peer sends at most one request per timeout.
                if self.limiter.try_acquire(index, voters.len(), now, TimeDelta(timeout.0 / 2)) {
                    self.on_request(now, from, sent, padding, kernel, out);
                }
            }
            Probe::Marker(marker) => out.send(from, Probe::Echo(marker).into(), None),
            Probe::Echo(marker) => kernel.retransmitter.on_echo(from, marker),
            Probe::Reply { sent, write_time, padding } => {
                if let Some(round) = &mut self.round
                    && round.sent == sent
                {
                    let round_trip = now.mono - sent;
                    let padding_time = if padding.is_empty() { None } else { Some(round_trip) };
                    round.add_measurement(
                        Measurement { peer: from, round_trip, padding_time, write_time },
                        kernel.id,
                        quorum,
                    );
                }
            }
        }
    }

    /// Replies after one write to the disk. Replies a second time if the peer has requested `padding` bytes.
    fn on_request<M: From<Probe>, H: Default, E>(
        &mut self,
        now: Now,
        from: NodeId,
        sent: MonoTime,
        padding: u64,
        kernel: &mut Kernel<H>,
        out: &mut Effects<M, H, E>,
    ) {
        // Accessing the hard state makes this step issue a write.
        kernel.persist.hard_state_mut();
        let after = kernel.persist.barrier();
        if self.timed_write.is_none()
            && let Some(write_id) = after
        {
            self.timed_write = Some(TimedWrite { write_id, started_at: now.mono });
        }

        let reply = |bytes| Probe::Reply { sent, write_time: self.write_time, padding: vec![0; bytes].into() };
        out.send(from, reply(0).into(), after);
        if padding > 0 && kernel.budget.admit(now.mono, from) {
            let padding = padding.min(MAX_PADDING_BYTES);
            kernel.budget.charge(from, padding);
            out.send(from, reply(padding as usize).into(), after);
        }
    }
}

impl ProbeRound {
    fn measurement_of(&self, peer: NodeId) -> Option<&Measurement> {
        self.replies.iter().find(|reply| reply.peer == peer)
    }

    fn add_measurement(&mut self, reply: Measurement, this_node: NodeId, quorum: &ByzantineQuorum) {
        match self.replies.iter_mut().find(|earlier| earlier.peer == reply.peer) {
            None => self.replies.push(reply),
            Some(earlier) => match (earlier.padding_time, reply.padding_time) {
                (None, Some(time)) => {
                    earlier.padding_time = Some(TimeDelta(time.0.saturating_sub(earlier.round_trip.0)))
                }
                // The padded reply has overtaken the empty one.
                (Some(time), None) if time == earlier.round_trip => earlier.padding_time = Some(TimeDelta(0)),
                _ => return,
            },
        }

        let padding_times = self.replies.iter().filter_map(|reply| reply.padding_time);
        self.padding_time = padding_times.filter(|limit| self.is_quorum_within(*limit, quorum)).min();

        let repliers = self.replies.iter().map(|reply| reply.peer);
        if self.quorum_round_trip.is_none() && quorum.is_quorum(repliers.chain([this_node])) {
            self.quorum_round_trip = Some(reply.round_trip);
        }
    }

    /// Whether the peers that delivered the padding within `limit` form a quorum with this replica.
    fn is_quorum_within(&self, limit: TimeDelta, quorum: &ByzantineQuorum) -> bool {
        let timely_replies = self.replies.iter().filter(|reply| reply.padding_time.is_some_and(|time| time <= limit));
        timely_replies.count() + 1 >= quorum.needed() as usize
    }

    pub fn is_padded(&self) -> bool {
        self.padding > 0
    }

    /// The round trip to `peer`, or the age of the round if the peer has not replied.
    pub fn round_trip(&self, peer: NodeId, now: Now) -> TimeDelta {
        self.measurement_of(peer).map_or(now.mono - self.sent, |reply| reply.round_trip)
    }

    /// The time that a quorum would take to reply behind `bytes`, or `None` if no quorum has replied. A round without
    /// padding cannot tell the bandwidth from the latency, so its result errs high.
    pub fn transfer_time(&self, bytes: u64) -> Option<TimeDelta> {
        let round_trip = self.quorum_round_trip?;
        let padding_time = match self.padding_time {
            Some(time) if self.is_padded() => time,
            Some(_) | None => {
                let scaled = TimeDelta(round_trip.0.saturating_mul(bytes) / NEGLIGIBLE_BYTES);
                return Some(scaled.max(round_trip));
            }
        };

        let measured_byte_us = padding_time.0.saturating_mul(bytes.min(self.padding));
        let extrapolated_byte_us =
            padding_time.max(self.resolution).0.saturating_mul(bytes.saturating_sub(self.padding));
        let sending_us = measured_byte_us.saturating_add(extrapolated_byte_us) / self.padding;
        Some(TimeDelta(round_trip.0.saturating_add(sending_us)))
    }

    /// Whether `delay` is far above the time that a quorum would take to reply behind `queued_bytes`. A quorum
    /// includes f honest peers, so Byzantine peers cannot lower its round trip below theirs.
    pub fn is_slow(&self, delay: TimeDelta, queued_bytes: u64, timeout: TimeDelta) -> bool {
        self.transfer_time(queued_bytes).is_some_and(|baseline| is_far_above(delay, baseline, timeout))
    }

    /// Whether a write of `peer` takes longer than the round trip of a quorum, and far longer than its writes.
    pub fn has_slow_disk(&self, peer: NodeId, timeout: TimeDelta) -> bool {
        let Some(reply) = self.measurement_of(peer) else { return false };
        let Some(round_trip) = self.quorum_round_trip else { return false };
        let quorum_replies = self.replies.iter().filter(|quorum_reply| quorum_reply.round_trip <= round_trip);
        let baseline =
            quorum_replies.map(|quorum_reply| quorum_reply.write_time.min(round_trip)).max().unwrap_or_default();
        reply.write_time > round_trip && is_far_above(reply.write_time, baseline, timeout)
    }
}

fn is_far_above(delay: TimeDelta, baseline: TimeDelta, timeout: TimeDelta) -> bool {
    delay > max_negligible_delay(timeout) && delay.0 > baseline.0.saturating_mul(SLOW_FACTOR)
}
