//! Settings, counters and fault plans for sweeps of Multi-Paxos.

use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::NodeId;

use super::setup::Settings;
use crate::explore::targeted_search::{SLOW_DISK, busy_plan, slow_disk_crashes};
use crate::scenario::profile::{FaultPlan, Profile};
use crate::scenario::sweep::{Explore, Limits, Pace, RequiredCoverage, SustainedSettings, Variation};

/// The counters that the profiles `None`, `Light`, `Heavy` and `Byzantine` each add to those of the previous profile.
const REQUIRED_COVERAGE: RequiredCoverage = [
    &["elections", "leaders elected"],
    &["index reads", "snapshots taken"],
    &[
        "stale reads",
        "learners promoted",
        "leaders removed",
        "nodes replaced",
        "lost disks",
        "leadership left for a hung disk",
        "entries at observers",
        "requests refused as overloaded",
    ],
    &[],
];

impl Explore for Settings {
    /// Small chunks make a lagging node's snapshot span several messages.
    fn adapt_to_profile(&mut self, profile: Profile) {
        if profile != Profile::None {
            self.snapshot_threshold = 12;
            self.retained_entries = 3;
            self.chunk_bytes = 96;
        }
    }

    fn scale_timeouts(&mut self, pace: Pace) {
        self.election_timeout = pace.range(self.election_timeout);
        self.heartbeat = pace.scale(self.heartbeat);
    }

    fn apply_variation(&mut self, plan: &FaultPlan, variation: &Variation, _voters: &[NodeId]) {
        if !plan.varied {
            return;
        }

        // Lower one kind of limit, so that the run reaches it.
        match variation.limits {
            Limits::Bytes => {
                self.window = 3;
                self.max_queued = 2;
            }
            Limits::Entries => {
                self.window = 1;
                self.max_queued = 2;
            }
            Limits::Append => {
                self.max_queued_bytes = 2_048;
                self.max_bytes_in_flight = 2_048;
            }
        }
    }

    /// A proposer that hears no leader starts a higher ballot, and every acceptor promises it (§2.4).
    fn resists_disruption(&self) -> bool {
        false
    }

    fn adapt_to_sustained_load(&mut self, settings: SustainedSettings) {
        self.election_timeout = settings.timeout;
        self.heartbeat = settings.retry;
        self.snapshot_threshold = settings.snapshot_interval;
        self.retained_entries = settings.snapshot_interval / 4;
        self.chunk_bytes = settings.chunk_bytes;
    }

    fn required_coverage(&self) -> RequiredCoverage {
        REQUIRED_COVERAGE
    }

    /// Most rules matter only when ballots compete, so every plan has many partitions and high message loss.
    fn targeted_plan(&self, rule: Rule) -> FaultPlan {
        let contested_plan = FaultPlan { partitions: 12, drop_ppm: 200_000, ..busy_plan() };
        match rule {
            Rule::PaxosPersistPromise | Rule::PaxosPersistAccepted | Rule::PaxosPersistBeforePrepare => {
                slow_disk_crashes(contested_plan)
            }
            Rule::PaxosPrepareNewMembers => FaultPlan { membership_changes: 4, ..contested_plan },
            Rule::PaxosReadAfterRecovery => {
                FaultPlan { reads: [Some(ReadConsistency::Index); 4], disk: SLOW_DISK, keys: 1, ..contested_plan }
            }
            _ => contested_plan,
        }
    }
}
