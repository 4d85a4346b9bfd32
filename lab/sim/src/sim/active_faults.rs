//! A summary of the faults that are still active.
//!
//! Liveness assumes that messages arrive in time and that crashed nodes have restarted. A shrunk run therefore only
//! demonstrates a liveness failure if it leaves no more faults active than the original run.

use quorumscope_core::types::TimeDelta;

use super::protocol::SimProtocol;
use super::world::World;
use crate::state::Liveness;

/// The faults that are active at one moment of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ActiveFaults {
    /// The number of cut links. Each direction counts separately.
    pub cut_links: u64,
    /// The number of crashed or paused nodes, excluding those halted by an invariant violation.
    pub unavailable_nodes: u64,
    /// The message loss rate on all links, in parts per million.
    pub drop_ppm: u32,
    /// The message duplication rate on all links, in parts per million.
    pub duplicate_ppm: u32,
    /// The maximum latency of any link.
    pub latency: TimeDelta,
    /// The maximum sync latency of any disk.
    pub max_disk_latency: TimeDelta,
}

impl ActiveFaults {
    /// Returns whether a link is cut, a node is unavailable, or a disk is slower than `normal_sync_latency`.
    #[must_use]
    pub fn has_lasting_fault(&self, normal_sync_latency: TimeDelta) -> bool {
        self.cut_links > 0 || self.unavailable_nodes > 0 || self.max_disk_latency > normal_sync_latency
    }

    /// Returns whether each fault is at most as severe as in `other`.
    #[must_use]
    pub fn is_within(&self, other: &Self) -> bool {
        let Self { cut_links, unavailable_nodes, drop_ppm, duplicate_ppm, latency, max_disk_latency } = *self;
        cut_links <= other.cut_links
            && unavailable_nodes <= other.unavailable_nodes
            && drop_ppm <= other.drop_ppm
            && duplicate_ppm <= other.duplicate_ppm
            && latency <= other.latency
            && max_disk_latency <= other.max_disk_latency
    }
}

impl<P: SimProtocol> World<P> {
    pub(super) fn active_faults(&self) -> ActiveFaults {
        let conditions = &self.links.conditions;
        let is_unavailable = |liveness| matches!(liveness, Liveness::Crashed | Liveness::Paused);
        let zone_latencies = conditions.between.iter().map(|pair| pair.latency.1);
        ActiveFaults {
            cut_links: self.links.cut.len() as u64,
            unavailable_nodes: self.nodes.iter().filter(|node| is_unavailable(node.liveness)).count() as u64,
            drop_ppm: conditions.drop_ppm,
            duplicate_ppm: conditions.duplicate_ppm,
            latency: zone_latencies.chain([conditions.latency.1]).max().unwrap_or_default(),
            max_disk_latency: self.nodes.iter().map(|node| node.disk.latency.1).max().unwrap_or_default(),
        }
    }
}
