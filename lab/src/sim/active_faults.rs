//! A summary of the faults that are still active.
//!
//! Liveness assumes that messages arrive in time and that crashed nodes have restarted. A shrunk run therefore only
//! demonstrates a liveness failure if it leaves no more faults active than the original run.

use quorumscope_core::types::TimeDelta;

use super::protocol::SimProtocol;
use super::world::World;
use crate::view::Liveness;

/// The faults that are active at one moment of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ActiveFaults {
    /// The number of cut links. Each direction counts separately.
    pub cut: u64,
    /// The number of crashed or paused nodes, excluding those halted by an invariant violation.
    pub away: u64,
    /// The message loss rate on all links, in parts per million.
    pub drop_ppm: u32,
    /// The message duplication rate on all links, in parts per million.
    pub duplicate_ppm: u32,
    /// The maximum latency of any link.
    pub latency: TimeDelta,
    /// The maximum sync latency of any disk.
    pub disk: TimeDelta,
}

impl ActiveFaults {
    /// Returns whether a link is cut, a node is away, or a disk is slower than `usual_sync`.
    #[must_use]
    pub fn is_any(&self, usual_sync: TimeDelta) -> bool {
        self.cut > 0 || self.away > 0 || self.disk > usual_sync
    }

    /// Returns whether each fault is at most as severe as in `other`.
    #[must_use]
    pub fn is_within(&self, other: &Self) -> bool {
        let Self { cut, away, drop_ppm, duplicate_ppm, latency, disk } = *self;
        cut <= other.cut
            && away <= other.away
            && drop_ppm <= other.drop_ppm
            && duplicate_ppm <= other.duplicate_ppm
            && latency <= other.latency
            && disk <= other.disk
    }
}

impl<P: SimProtocol> World<P> {
    pub(super) fn active_faults(&self) -> ActiveFaults {
        let conditions = &self.links.conditions;
        let is_away = |liveness| matches!(liveness, Liveness::Crashed | Liveness::Paused);
        let zone_latencies = conditions.between.iter().map(|pair| pair.latency.1);
        ActiveFaults {
            cut: self.links.cut.len() as u64,
            away: self.nodes.iter().filter(|node| is_away(node.liveness)).count() as u64,
            drop_ppm: conditions.drop_ppm,
            duplicate_ppm: conditions.duplicate_ppm,
            latency: zone_latencies.chain([conditions.latency.1]).max().unwrap_or_default(),
            disk: self.nodes.iter().map(|node| node.disk.latency.1).max().unwrap_or_default(),
        }
    }
}
