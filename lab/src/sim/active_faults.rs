//! The faults that have not ended yet.
//!
//! Liveness assumes that messages arrive in time and that crashed nodes have restarted. A shrunken run shows a liveness
//! failure only if it leaves no more faults active than the original run.

use quorumscope_core::types::Span;

use super::subject::Subject;
use super::world::World;
use crate::view::Liveness;

/// The faults that are active at one moment of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ActiveFaults {
    /// Directions of links that are cut.
    pub cut: u64,
    /// Crashed or paused nodes, excluding those that a broken invariant stopped.
    pub away: u64,
    /// Loss on all links, in parts per million.
    pub drop_ppm: u32,
    /// Duplication on all links, in parts per million.
    pub duplicate_ppm: u32,
    /// The longest latency of any link.
    pub latency: Span,
    /// The longest sync of any disk.
    pub disk: Span,
}

impl ActiveFaults {
    /// Whether `other` includes all these faults.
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

impl<P: Subject> World<P> {
    pub(super) fn active_faults(&self) -> ActiveFaults {
        let conditions = &self.links.conditions;
        let is_away = |liveness| matches!(liveness, Liveness::Crashed | Liveness::Paused);
        let between = conditions.between.iter().map(|pair| pair.latency.1);
        ActiveFaults {
            cut: self.links.cut.len() as u64,
            away: self.nodes.iter().filter(|node| is_away(node.liveness)).count() as u64,
            drop_ppm: conditions.drop_ppm,
            duplicate_ppm: conditions.duplicate_ppm,
            latency: between.chain([conditions.latency.1]).max().unwrap_or_default(),
            disk: self.nodes.iter().map(|node| node.disk.latency.1).max().unwrap_or_default(),
        }
    }
}
