//! The settings that vary from seed to seed.
//!
//! Each choice is sampled independently, so every combination occurs, such as zones with leases or a lost disk with
//! short sessions. All choices are sampled in a fixed order, even those that the plan does not use.

use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::TimeDelta;

use crate::scenario::document::Scenario;

/// The RNG stream for these choices.
const RNG_STREAM: u64 = 0x_0C0D;

/// The RNG stream that decides whether clients use compare-and-swap.
const SWAP_RNG_STREAM: u64 = 0x_0CA5;

/// The random choices for one seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Variation {
    /// Whether nodes are placed in zones, some of them preferred.
    pub(crate) zones: bool,
    /// Whether clients use lease reads, which rules out monotonic clock jumps.
    pub(super) uses_leases: bool,
    /// Whether a node loses its disk and is replaced by another node.
    pub(super) loses_disk: bool,
    /// Whether a disk hangs permanently once the other faults have ended.
    pub(super) hangs_permanently: bool,
    /// The state machine: the key-value store in half of the runs.
    machine: MachineKind,
    /// A short session timeout, if any.
    session_timeout: Option<TimeDelta>,
    /// The range of TTLs for written values, if they expire.
    ttl: Option<(TimeDelta, TimeDelta)>,
    /// Whether clients choose the class of each write at random.
    mixes_classes: bool,
    /// Whether clients use compare-and-swap.
    uses_compare_and_swap: bool,
    /// Whether a PBFT replica only complains when its timer expires, as on a native node.
    pub(crate) complains: bool,
    /// Which message limits are set low.
    pub(crate) limits: Limits,
    /// The trigger for snapshots.
    pub(crate) snapshots: SnapshotTrigger,
}

/// Which message limits are set low.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limits {
    /// All limits in bytes. A command has about 20 bytes.
    Bytes,
    /// The limits in entries.
    Entries,
    /// The limits per append message, so that a backlog needs several messages.
    Append,
}

/// The trigger for snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SnapshotTrigger {
    Entries,
    Bytes,
    Interval,
}

impl Variation {
    /// Samples the choices for a seed.
    pub(super) fn from_seed(seed: u64) -> Self {
        let mut rng = Rng::new(seed, RNG_STREAM);
        let mut one_in = |count: u64| rng.below(count) == 0;
        let zones = one_in(2);
        let uses_leases = one_in(2);
        let loses_disk = one_in(4);
        let machine = match (one_in(2), one_in(2)) {
            (true, _) => MachineKind::Kv,
            (false, true) => MachineKind::Workflow,
            (false, false) => MachineKind::Cluster,
        };
        let has_short_sessions = one_in(3);
        let values_expire = one_in(2);
        let mixes_classes = one_in(2);
        let limits = match (one_in(2), one_in(2)) {
            (true, _) => Limits::Bytes,
            (false, true) => Limits::Entries,
            (false, false) => Limits::Append,
        };
        let snapshots = match (one_in(2), one_in(2)) {
            (true, _) => SnapshotTrigger::Entries,
            (false, true) => SnapshotTrigger::Bytes,
            (false, false) => SnapshotTrigger::Interval,
        };

        let timeout = rng.duration((TimeDelta::from_millis(1_500), TimeDelta::from_millis(5_000)));
        let session_timeout = has_short_sessions.then_some(timeout);
        let hangs_permanently = rng.below(4) == 0;
        let complains = rng.below(2) == 0;
        let ttl = values_expire.then_some((TimeDelta::from_millis(50), TimeDelta::from_millis(3_000)));
        let uses_compare_and_swap = Rng::new(seed, SWAP_RNG_STREAM).below(2) == 0;
        Self {
            zones,
            uses_leases,
            loses_disk,
            hangs_permanently,
            machine,
            session_timeout,
            ttl,
            mixes_classes,
            uses_compare_and_swap,
            complains,
            limits,
            snapshots,
        }
    }

    /// Applies the choices to a scenario.
    pub(super) fn apply_to(&self, scenario: &mut Scenario, may_swap: bool) {
        scenario.machine.kind = self.machine;
        scenario.machine.session_timeout = self.session_timeout;
        let is_kv = self.machine == MachineKind::Kv;
        for client in &mut scenario.clients {
            if let Some(workload) = &mut client.workload {
                workload.ttl = if is_kv { self.ttl } else { None };
                workload.mixed = self.mixes_classes;
                workload.swaps = may_swap && self.uses_compare_and_swap && is_kv;
            }
            if self.mixes_classes {
                client.class = Default::default();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_combination_of_choices_occurs() {
        let mut combinations = std::collections::BTreeSet::new();
        for seed in 0..100_000 {
            let variation = Variation::from_seed(seed);
            let booleans = [
                variation.zones,
                variation.uses_leases,
                variation.loses_disk,
                variation.session_timeout.is_some(),
                variation.mixes_classes,
            ];
            combinations.insert((
                booleans,
                variation.machine.name(),
                format!("{:?} {:?}", variation.limits, variation.snapshots),
            ));
        }
        assert_eq!(combinations.len(), 32 * 3 * 9);
    }
}
