//! Rounds of [probes](crate::replica::probe), and the criterion for a slow peer.

use super::{Kernel, RateLimiter};
use crate::protocol::Effects;
use crate::quorum::ByzantineQuorum;
use crate::replica::Probe;
use crate::types::{MonoTime, NodeId, Now, TimeDelta};

/// A peer is slow if its delay exceeds the round trip of a quorum by this factor.
const SLOW_FACTOR: u64 = 4;

/// Delays below the initial timeout divided by this number are never slow, so that noise on a fast network has no
/// effect.
const TIMEOUT_PER_NEGLIGIBLE: u64 = 8;

/// The longest delay that is never slow, given the initial timeout.
pub(crate) fn negligible(timeout: TimeDelta) -> TimeDelta {
    TimeDelta(timeout.0 / TIMEOUT_PER_NEGLIGIBLE)
}

/// One replica's probes and its replies to those of its peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Prober {
    round: Option<ProbeRound>,
    /// Limits the writes that a peer can cause.
    limiter: RateLimiter,
}

/// The replies to the requests that were sent at one time.
#[derive(Clone, Debug)]
pub(crate) struct ProbeRound {
    sent: MonoTime,
    /// At most one round trip for each voter.
    replies: Vec<(NodeId, TimeDelta)>,
    /// The time after which the peers that had replied formed a quorum with this replica.
    quorum: Option<TimeDelta>,
}

impl Prober {
    pub(crate) fn is_idle(&self) -> bool {
        self.round.is_none()
    }

    /// Starts a round, and returns the request to send.
    pub(crate) fn start(&mut self, now: Now) -> Probe {
        self.round = Some(ProbeRound { sent: now.mono, replies: Vec::new(), quorum: None });
        Probe::Request(now.mono)
    }

    /// Ends the round if it has lasted for `period`.
    pub(crate) fn finish(&mut self, now: Now, period: TimeDelta) -> Option<ProbeRound> {
        self.round.take_if(|round| now.mono - round.sent >= period)
    }

    pub(crate) fn cancel(&mut self) {
        self.round = None;
    }

    /// Handles a probe from a voter. `timeout` is the initial timeout, and `wrap` builds the protocol's message.
    pub(crate) fn on_probe<M, H: Default, E>(
        &mut self,
        now: Now,
        (from, probe): (NodeId, Probe),
        (kernel, quorum, timeout): (&mut Kernel<H>, &ByzantineQuorum, TimeDelta),
        wrap: fn(Probe) -> M,
        out: &mut Effects<M, H, E>,
    ) {
        let voters = quorum.voters();
        let Ok(index) = voters.binary_search(&from) else { return };
        match probe {
            // An honest peer sends at most one request per timeout.
            Probe::Request(sent) if self.limiter.allow(index, voters.len(), now, TimeDelta(timeout.0 / 2)) => {
                kernel.persist.hard();
                out.send(from, wrap(Probe::Reply(sent)), kernel.persist.barrier());
            }
            Probe::Request(_) => {}
            Probe::Reply(sent) => {
                if let Some(round) = self.round.as_mut().filter(|round| round.sent == sent) {
                    round.add(from, now.mono - sent, kernel.id, quorum);
                }
            }
        }
    }
}

impl ProbeRound {
    fn add(&mut self, from: NodeId, round_trip: TimeDelta, me: NodeId, quorum: &ByzantineQuorum) {
        if self.replies.iter().any(|(peer, _)| *peer == from) {
            return;
        }
        self.replies.push((from, round_trip));
        if self.quorum.is_none() && quorum.is_quorum(self.replies.iter().map(|(peer, _)| *peer).chain([me])) {
            self.quorum = Some(round_trip);
        }
    }

    /// The round trip to `peer`, or the age of the round if the peer has not replied.
    pub(crate) fn round_trip(&self, peer: NodeId, now: Now) -> TimeDelta {
        self.replies.iter().find(|(known, _)| *known == peer).map_or(now.mono - self.sent, |(_, time)| *time)
    }

    /// Whether `delay` is far above the round trip of a quorum. False if no quorum has replied. A quorum includes f
    /// honest peers, so Byzantine peers cannot lower its round trip below theirs.
    pub(crate) fn is_slow(&self, delay: TimeDelta, timeout: TimeDelta) -> bool {
        delay > negligible(timeout) && self.quorum.is_some_and(|usual| delay.0 > usual.0.saturating_mul(SLOW_FACTOR))
    }
}
