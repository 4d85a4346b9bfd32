//! Probe topologies, timing parameters, and the gossip that spreads failure verdicts.
//!
//! Gossip carries only hints; decisions go through the log. If gossip could decide, both sides of a network partition
//! would start the same agent.

use std::collections::BTreeMap;

use quorumscope_core::types::{MonoTime, NodeId, TimeDelta};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::detector::{DetectorSettings, Verdict};
use crate::types::{MAX_NODES, NodeKind, NodeProfile, digest};

/// The number of nodes that each node monitors in the gossip topology.
const MONITORED: usize = 5;
/// The number of monitored nodes that are in other zones, so that a zone outage is still detected.
const MONITORED_REMOTE: usize = 2;
/// The number of peers contacted in each gossip round.
const FANOUT: usize = 3;
/// The interval between gossip rounds.
const GOSSIP_INTERVAL: TimeDelta = TimeDelta::from_millis(200);
/// The maximum number of verdicts per message, chosen to fit a datagram of 1,400 bytes.
const MAX_RUMOURS: usize = 40;

/// The assumed maximum clock drift, in parts per million.
pub const DRIFT_PPM: u64 = 20_000;

/// Determines which nodes monitor each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Topology {
    /// Each node monitors all others.
    Mesh,
    /// The voters monitor all nodes.
    HubAndSpoke,
    /// Each node monitors five others, and verdicts spread by gossip.
    Gossip,
}

/// One node's neighbours in a topology.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Neighbours {
    /// The nodes that this node probes.
    pub watched: Vec<NodeId>,
    /// The nodes that this node uses for indirect probes and gossip.
    pub peers: Vec<NodeId>,
}

impl Topology {
    /// Returns the default topology for a cluster with this many nodes.
    #[must_use]
    pub fn for_size(nodes: usize) -> Self {
        match nodes {
            0..10 => Self::Mesh,
            10..50 => Self::HubAndSpoke,
            50.. => Self::Gossip,
        }
    }

    /// Returns the neighbours of `node` among the live `nodes`.
    #[must_use]
    pub fn links(self, node: NodeId, mut nodes: Vec<(NodeId, NodeProfile)>) -> Neighbours {
        let Some((_, own)) = nodes.iter().copied().find(|(id, _)| *id == node) else { return Neighbours::default() };
        nodes.retain(|(id, _)| *id != node);
        let ids = |nodes: &[(NodeId, NodeProfile)]| nodes.iter().map(|(id, _)| *id).collect::<Vec<_>>();
        match self {
            Self::HubAndSpoke if own.kind != NodeKind::Voter => Neighbours::default(),
            Self::Mesh | Self::HubAndSpoke => Neighbours { watched: ids(&nodes), peers: ids(&nodes) },
            Self::Gossip => {
                // The nodes form a ring, ordered by hash. Gossip via the peers at distances 1, 2, 4, … reaches every
                // node.
                let start = digest(&node).0;
                nodes.sort_by_cached_key(|(id, _)| digest(id).0.wrapping_sub(start));
                let elsewhere = nodes.iter().filter(|(_, profile)| profile.zone != own.zone).take(MONITORED_REMOTE);
                let mut watched: Vec<NodeId> = elsewhere.map(|(id, _)| *id).collect();
                let nearest = nodes.iter().map(|(id, _)| *id).filter(|id| !watched.contains(id));
                watched.extend(nearest.take(MONITORED - watched.len()).collect::<Vec<_>>());
                let peers = (0..usize::BITS).map_while(|power| nodes.get((1 << power) - 1));
                Neighbours { watched, peers: peers.map(|(id, _)| *id).collect() }
            }
        }
    }
}

/// The timing parameters of a cluster. They must be the same on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The failure detector's settings.
    pub detection: DetectorSettings,
    /// The duration of a node's lease.
    pub lease: TimeDelta,
}

impl Timing {
    /// The timing for clusters of up to 49 nodes.
    pub const SMALL: Self = Self::of(250, 50, 2_000);
    /// The timing for clusters of 50 nodes or more.
    pub const LARGE: Self = Self::of(1_000, 100, 10_000);

    const fn of(probe_ms: u64, deviation_ms: u64, lease_ms: u64) -> Self {
        let (probe, least_deviation) = (TimeDelta::from_millis(probe_ms), TimeDelta::from_millis(deviation_ms));
        let detection = DetectorSettings { probe, allowed_pause: probe, least_deviation, history: 100, helpers: 3 };
        Self { detection, lease: TimeDelta::from_millis(lease_ms) }
    }

    /// Returns a node's tick interval.
    #[must_use]
    pub fn tick(&self) -> TimeDelta {
        TimeDelta(self.detection.probe.0 / 5)
    }

    /// Returns the interval between lease renewals.
    #[must_use]
    pub fn renewal(&self) -> TimeDelta {
        TimeDelta(self.lease.0 / 4)
    }

    /// Returns how long a node with a fast clock must wait for a lease on a slow clock to expire: L(1+ρ)/(1−ρ), where L
    /// is the lease duration and ρ the maximum drift.
    #[must_use]
    pub fn wait(&self) -> TimeDelta {
        TimeDelta(self.lease.0.saturating_mul(1_000_000 + DRIFT_PPM).div_ceil(1_000_000 - DRIFT_PPM))
    }
}

/// The verdicts that a node has received. Each is gossiped once to each peer.
#[derive(Clone, Debug, Default)]
pub struct GossipState {
    /// The latest verdict on each node, and the number of peers it has been sent to.
    known: BTreeMap<NodeId, (Verdict, usize)>,
    /// Round-robin index into the peers.
    turn: usize,
    next_round: MonoTime,
}

impl GossipState {
    /// Records a verdict. Returns whether it is new.
    pub fn record(&mut self, verdict: Verdict) -> bool {
        let known = self.known.get(&verdict.node);
        let news = known.map_or(self.known.len() < MAX_NODES, |(known, _)| known.since < verdict.since);
        if news {
            self.known.insert(verdict.node, (verdict, 0));
        }
        news
    }

    /// Schedules the verdict on `node` to be sent to all peers again.
    pub fn resend(&mut self, node: NodeId) {
        self.known.entry(node).and_modify(|(_, verdicts)| *verdicts = 0);
    }

    /// The latest verdict on each node.
    pub fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        self.known.values().map(|(verdict, _)| *verdict)
    }

    /// Runs a gossip round if one is due.
    pub fn tick(&mut self, now: MonoTime, peers: &[NodeId], mut send: impl FnMut(NodeId, Vec<Verdict>)) {
        if now < self.next_round {
            return;
        }
        self.next_round = now + GOSSIP_INTERVAL;
        for _ in 0..FANOUT {
            let mut rumours = Vec::new();
            for (verdict, verdicts) in
                self.known.values_mut().filter(|(_, verdicts)| *verdicts < peers.len()).take(MAX_RUMOURS)
            {
                rumours.push(*verdict);
                *verdicts += 1;
            }
            self.turn = (self.turn + 1) % peers.len().max(1);
            if let Some(peer) = peers.get(self.turn).filter(|_| !rumours.is_empty()) {
                send(*peer, rumours);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::LogIndex;

    use super::*;
    use crate::detector::{Cause, Phi};
    use crate::types::{Resources, Zone, encode};

    #[test]
    fn gossip_node_watches_five_and_has_cross_zone_watcher() {
        let profile =
            |id: u32| NodeProfile { zone: Zone(id % 3), kind: NodeKind::Observer, capacity: Resources::default() };
        let nodes: Vec<_> = (1..=60).map(|id| (NodeId(id), profile(id))).collect();
        let links: Vec<_> = nodes.iter().map(|(id, _)| (*id, Topology::Gossip.links(*id, nodes.clone()))).collect();
        for (id, own) in &links {
            assert_eq!((own.watched.len(), own.peers.len()), (5, 6));
            assert!(links.iter().any(|(other, links)| other.0 % 3 != id.0 % 3 && links.watched.contains(id)), "{id}");
        }
    }

    #[test]
    fn rumours_reach_each_peer_once_within_datagram_size() {
        let (mut rumours, peers) = (GossipState::default(), [1, 2, 3, 4, 5].map(NodeId));
        let cause = Cause::Silent { phi: Phi::MAX, silence: TimeDelta(u64::MAX), helpers: 3 };
        for node in (0..100).map(|below| NodeId(u32::MAX - below)) {
            let verdict = Verdict { node, since: LogIndex::MAX, by: node, cause };
            assert!(rumours.record(verdict) && !rumours.record(verdict));
        }
        let mut told = Vec::new();
        for round in 0..20 {
            rumours.tick(MonoTime(round * GOSSIP_INTERVAL.0), &peers, |peer, verdicts| {
                assert!(encode(&verdicts).len() < 1_400);
                told.extend(verdicts.iter().map(|verdict| (peer, verdict.node)));
            });
        }
        told.sort();
        assert!(told.len() == 500 && told.is_sorted_by(|a, b| a < b));
    }
}
