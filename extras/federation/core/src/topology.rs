//! Probe topologies, timing parameters, and the gossip that spreads failure verdicts.
//!
//! Gossip carries only hints; decisions go through the log. If gossip could decide, both sides of a network partition
//! would start the same agent.

use std::collections::BTreeMap;

use quorumscope_core::types::{MonoTime, NodeId, TimeDelta};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::detector::{DetectorSettings, Verdict};
use crate::types::{MAX_NODES, NodeKind, NodeProfile, Zone, digest};

/// The number of nodes that each node monitors in the gossip topology.
const MONITORED_NODES: usize = 5;
/// The number of monitored nodes that are in other zones, so that a zone outage is still detected.
const MONITORED_IN_OTHER_ZONES: usize = 2;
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
    pub fn neighbours(self, node: NodeId, mut nodes: Vec<(NodeId, NodeProfile)>) -> Neighbours {
        let Some((_, local_profile)) = nodes.iter().copied().find(|(id, _)| *id == node) else {
            return Neighbours::default();
        };
        nodes.retain(|(id, _)| *id != node);
        match self {
            Self::HubAndSpoke if local_profile.kind != NodeKind::Voter => Neighbours::default(),
            Self::Mesh | Self::HubAndSpoke => {
                let peers: Vec<NodeId> = nodes.iter().map(|(id, _)| *id).collect();
                Neighbours { watched: peers.clone(), peers }
            }
            Self::Gossip => gossip_neighbours(node, local_profile.zone, nodes),
        }
    }
}

/// Returns the neighbours of `node`, which is in `zone`, among the `other_nodes` of the gossip topology.
fn gossip_neighbours(node: NodeId, zone: Zone, mut other_nodes: Vec<(NodeId, NodeProfile)>) -> Neighbours {
    // The nodes form a ring, ordered by hash.
    let ring_position = digest(&node).0;
    other_nodes.sort_by_cached_key(|(id, _)| digest(id).0.wrapping_sub(ring_position));

    // Monitor the nearest nodes of other zones, and then the nearest of the rest.
    let remote_nodes = other_nodes.iter().filter(|(_, profile)| profile.zone != zone);
    let mut watched: Vec<NodeId> = remote_nodes.take(MONITORED_IN_OTHER_ZONES).map(|(id, _)| *id).collect();
    for (id, _) in &other_nodes {
        if watched.len() == MONITORED_NODES {
            break;
        }
        if !watched.contains(id) {
            watched.push(*id);
        }
    }

    // Gossip via the peers at distances 1, 2, 4, … reaches every node.
    let peers = (0..usize::BITS).map_while(|power| other_nodes.get((1 << power) - 1));
    Neighbours { watched, peers: peers.map(|(id, _)| *id).collect() }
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
    pub const SMALL: Self = Self::from_millis(250, 50, 2_000);
    /// The timing for clusters of 50 nodes or more.
    pub const LARGE: Self = Self::from_millis(1_000, 100, 10_000);

    const fn from_millis(probe_ms: u64, deviation_ms: u64, lease_ms: u64) -> Self {
        let probe = TimeDelta::from_millis(probe_ms);
        let min_deviation = TimeDelta::from_millis(deviation_ms);
        let detection = DetectorSettings { probe, allowed_pause: probe, min_deviation, history: 100, helpers: 3 };
        Self { detection, lease: TimeDelta::from_millis(lease_ms) }
    }

    /// Returns a node's tick interval.
    #[must_use]
    pub fn tick_interval(&self) -> TimeDelta {
        TimeDelta(self.detection.probe.0 / 5)
    }

    /// Returns the interval between lease renewals.
    #[must_use]
    pub fn renewal_interval(&self) -> TimeDelta {
        TimeDelta(self.lease.0 / 4)
    }

    /// Returns how long a node with a fast clock must wait for a lease on a slow clock to expire: L(1+ρ)/(1−ρ), where L
    /// is the lease duration and ρ the maximum drift.
    #[must_use]
    pub fn lease_expiry_wait(&self) -> TimeDelta {
        TimeDelta(self.lease.0.saturating_mul(1_000_000 + DRIFT_PPM).div_ceil(1_000_000 - DRIFT_PPM))
    }
}

/// The verdicts that a node has received. Each is gossiped once to each peer.
#[derive(Clone, Debug, Default)]
pub struct GossipState {
    /// The latest verdict on each node.
    rumours: BTreeMap<NodeId, Rumour>,
    /// Round-robin index into the peers.
    peer_index: usize,
    next_round: MonoTime,
}

#[derive(Clone, Debug)]
struct Rumour {
    verdict: Verdict,
    /// The number of peers that the verdict has been sent to.
    send_count: usize,
}

impl GossipState {
    /// Records a verdict. Returns whether it is new.
    pub fn record(&mut self, verdict: Verdict) -> bool {
        let is_new = match self.rumours.get(&verdict.node) {
            Some(rumour) => rumour.verdict.since < verdict.since,
            None => self.rumours.len() < MAX_NODES,
        };
        if is_new {
            self.rumours.insert(verdict.node, Rumour { verdict, send_count: 0 });
        }
        is_new
    }

    /// Schedules the verdict on `node` to be sent to all peers again.
    pub fn resend(&mut self, node: NodeId) {
        if let Some(rumour) = self.rumours.get_mut(&node) {
            rumour.send_count = 0;
        }
    }

    /// The latest verdict on each node.
    pub fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        self.rumours.values().map(|rumour| rumour.verdict)
    }

    /// Runs a gossip round if one is due.
    pub fn tick(&mut self, now: MonoTime, peers: &[NodeId], mut send: impl FnMut(NodeId, Vec<Verdict>)) {
        if now < self.next_round {
            return;
        }
        self.next_round = now + GOSSIP_INTERVAL;
        for _ in 0..FANOUT {
            let mut verdicts = Vec::new();
            let unsent_rumours = self.rumours.values_mut().filter(|rumour| rumour.send_count < peers.len());
            for rumour in unsent_rumours.take(MAX_RUMOURS) {
                verdicts.push(rumour.verdict);
                rumour.send_count += 1;
            }

            self.peer_index = (self.peer_index + 1) % peers.len().max(1);
            if !verdicts.is_empty()
                && let Some(peer) = peers.get(self.peer_index)
            {
                send(*peer, verdicts);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::LogIndex;

    use super::*;
    use crate::detector::{Cause, Phi};
    use crate::types::{Resources, encode};

    #[test]
    fn gossip_node_watches_five_and_has_cross_zone_watcher() {
        let profile =
            |id: u32| NodeProfile { zone: Zone(id % 3), kind: NodeKind::Observer, capacity: Resources::default() };
        let nodes: Vec<_> = (1..=60).map(|id| (NodeId(id), profile(id))).collect();
        let neighbours_by_node: Vec<_> =
            nodes.iter().map(|(id, _)| (*id, Topology::Gossip.neighbours(*id, nodes.clone()))).collect();
        for (id, neighbours) in &neighbours_by_node {
            assert_eq!((neighbours.watched.len(), neighbours.peers.len()), (MONITORED_NODES, 6));
            let watchers = neighbours_by_node.iter().filter(|(_, neighbours)| neighbours.watched.contains(id));
            let mut watcher_zones = watchers.map(|(watcher, _)| profile(watcher.0).zone);
            assert!(watcher_zones.any(|zone| zone != profile(id.0).zone), "{id}");
        }
    }

    #[test]
    fn rumours_reach_each_peer_once_within_datagram_size() {
        let mut gossip = GossipState::default();
        let peers = [1, 2, 3, 4, 5].map(NodeId);
        let cause = Cause::Silent { phi: Phi::MAX, silence: TimeDelta(u64::MAX), helpers: 3 };
        for node in (0..100).map(|offset| NodeId(u32::MAX - offset)) {
            let verdict = Verdict { node, since: LogIndex::MAX, by: node, cause };
            assert!(gossip.record(verdict) && !gossip.record(verdict));
        }

        let mut deliveries = Vec::new();
        for round in 0..20 {
            gossip.tick(MonoTime(round * GOSSIP_INTERVAL.0), &peers, |peer, verdicts| {
                assert!(encode(&verdicts).len() < 1_400);
                deliveries.extend(verdicts.iter().map(|verdict| (peer, verdict.node)));
            });
        }

        // Each of the 100 verdicts reaches each of the 5 peers exactly once.
        deliveries.sort();
        assert!(deliveries.len() == 500 && deliveries.is_sorted_by(|a, b| a < b));
    }
}
