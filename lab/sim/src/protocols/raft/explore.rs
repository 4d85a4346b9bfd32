//! Settings and counters for sweeps of Raft.

use quorumscope_core::protocols::raft::{Config, SnapshotConfig};
use quorumscope_core::rules::{Rule, Switches};
use quorumscope_core::types::{NodeId, TimeDelta};

use super::setup::{Settings, defaults};
use crate::protocols::Configure as _;
use crate::scenario::profile::{FaultPlan, Profile};
use crate::scenario::sweep::{Explore, Limits, Pace, RequiredCoverage, SnapshotTrigger, SustainedSettings, Variation};

const REQUIRED_COVERAGE: RequiredCoverage = [
    &["elections", "leaders elected"],
    &["snapshots taken", "snapshot parts sent", "snapshots installed", "index reads", "lease reads", "transfers"],
    &[
        "leadership left for a hung disk",
        "learners promoted",
        "leaders removed",
        "joint configurations",
        "nodes replaced",
        "snapshots by entries",
        "snapshots by bytes",
        "snapshots by interval",
        "snapshot transfers resumed",
        "snapshot transfers superseded",
        "pre-votes",
        "next indexes moved back",
        "logs truncated",
        "commits ahead of the leader's disk",
        "entries sent in batches",
        "appends full by count",
        "appends full by bytes",
        "sessions opened again",
        "check-quorum step-downs",
        "stale reads",
        "lost disks",
        "entries at observers",
        "index reads at observers",
        "entries at edges",
        "bodies left out",
        "projections made",
        "appends by feeders",
        "requests refused as overloaded",
        "windows full",
        "answered early",
        "early answers lost",
        "hand-overs to preferred zones",
    ],
    &[],
];

impl Explore for Settings {
    fn adapt_to_profile(&mut self, profile: Profile) {
        match profile {
            Profile::None | Profile::Sustained | Profile::SustainedByzantine => {}
            Profile::Light => self.config = small_snapshot_config(30),
            Profile::Heavy | Profile::Byzantine | Profile::Swarm => {
                self.config = with_small_limits(small_snapshot_config(12))
            }
        }
    }

    fn scale_timeouts(&mut self, pace: Pace) {
        self.set_profile(pace.0);
    }

    fn apply_variation(&mut self, plan: &FaultPlan, variation: &Variation, voters: &[NodeId]) {
        let default_config = Self::from_profile(self.profile).config;
        let config = &mut self.config;
        if plan.zones && variation.zones {
            // Prefer two zones, each with a third of the nodes.
            let zone_size = voters.len().div_ceil(3);
            config.leader_zones = voters.chunks(zone_size).take(2).map(<[NodeId]>::to_vec).collect();
        }

        if !plan.varied {
            return;
        }
        match variation.limits {
            Limits::Bytes => {}
            Limits::Entries => {
                config.max_entries_per_append = 2;
                config.max_entries_in_flight = 4;
                config.max_uncommitted = 6;
                config.max_bytes_per_append = default_config.max_bytes_per_append;
                config.max_bytes_in_flight = default_config.max_bytes_in_flight;
                config.max_uncommitted_bytes = default_config.max_uncommitted_bytes;
            }
            Limits::Append => {
                config.max_bytes_per_append = 50;
                config.max_bytes_in_flight = 200;
                config.max_uncommitted_bytes = default_config.max_uncommitted_bytes;
            }
        }

        let snapshots = config.snapshots;
        config.snapshots = match variation.snapshots {
            SnapshotTrigger::Entries => snapshots,
            SnapshotTrigger::Bytes => SnapshotConfig { threshold: 0, threshold_bytes: 200, ..snapshots },
            SnapshotTrigger::Interval => {
                SnapshotConfig { threshold: 0, interval: TimeDelta::from_millis(1_000), ..snapshots }
            }
        };
    }

    fn has_leases(&self) -> bool {
        self.config.check_quorum
    }

    /// The election timeout range must be wider than the message latency, or votes split repeatedly (§9.3). The plans
    /// that target lost votes use a narrow range on purpose.
    fn guarantees_liveness(&self, latency: TimeDelta) -> bool {
        let (low, high) = self.config.election_timeout;
        high.0 - low.0 > latency.0
    }

    /// Pre-Vote keeps such a voter from deposing the leader, and CheckQuorum keeps it from staying leader.
    fn resists_disruption(&self) -> bool {
        self.config.pre_vote && self.config.check_quorum
    }

    fn adapt_to_sustained_load(&mut self, settings: SustainedSettings) {
        let config = &mut self.config;
        config.election_timeout = settings.timeout;
        config.heartbeat = settings.retry;
        config.snapshots.threshold = settings.snapshot_interval;
        config.snapshots.retained_entries = settings.snapshot_interval / 4;
        config.snapshots.chunk_bytes = settings.chunk_bytes;
        // A full window must not hold up a narrow link for longer than an election timeout.
        config.max_bytes_per_append = 2 * settings.chunk_bytes;
        config.max_bytes_in_flight = 8 * settings.chunk_bytes;
    }

    fn required_coverage(&self) -> RequiredCoverage {
        REQUIRED_COVERAGE
    }

    fn targeted_plan(&self, rule: Rule) -> FaultPlan {
        super::targeted_search::plan_for_rule(rule)
    }
}

/// Frequent snapshots, a short retained log and small chunks, so that a lagging node needs several messages.
pub(super) fn small_snapshot_config(threshold: u32) -> Config<Switches> {
    let snapshots = SnapshotConfig { threshold, retained_entries: 3, chunk_bytes: 48, ..SnapshotConfig::default() };
    Config { snapshots, ..defaults().config }
}

/// Byte limits so low that runs reach each of them. A command has about 20 bytes.
fn with_small_limits(settings: Config<Switches>) -> Config<Switches> {
    Config {
        max_bytes_per_append: 30,
        max_bytes_in_flight: 40,
        max_uncommitted_bytes: 30,
        max_entry_bytes: 30,
        ..settings
    }
}
