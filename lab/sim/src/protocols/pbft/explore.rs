//! Settings, counters and fault plans for sweeps of PBFT.

use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, TimeDelta};

use super::setup::Settings;
use crate::adversary::Attack;
use crate::explore::targeted_search::{lossy_plan, partition_plan, slow_disk_crashes, with_attacks};
use crate::scenario::profile::{FaultPlan, Profile};
use crate::scenario::sweep::{Explore, Limits, Pace, RequiredCoverage, SustainedSettings, Variation};

const REQUIRED_COVERAGE: RequiredCoverage = [
    &["results believed by equal replies", "batches proposed", "checkpoints stable"],
    &["view changes", "views begun", "batches caught up by proof"],
    &[
        "changes of voters",
        "epochs begun without the state",
        "voters retired",
        "batches of several requests",
        "batches ordered again in a new view",
    ],
    &[],
];

impl Explore for Settings {
    /// Short timeouts give several views per run. Small chunks make a lagging replica's snapshot span several messages.
    fn adapt_to_profile(&mut self, profile: Profile) {
        self.request_timeout = (TimeDelta::from_millis(400), TimeDelta::from_millis(1_600));
        self.max_batch_requests = 4;
        self.pipeline = 4;
        self.checkpoint_interval = 8;
        self.window = 24;
        self.chunk_bytes = 96;
        // As on a native node, a restart then often finds a stable checkpoint that is not stored.
        if matches!(profile, Profile::Heavy | Profile::Byzantine) {
            self.snapshot_log_bytes = 50_000;
        }
        // Clock rates differ by at most 4 %, and some clocks jump.
        self.tolerance.clocks = TimeDelta::from_secs(10);
    }

    fn scale_timeouts(&mut self, pace: Pace) {
        self.request_timeout = pace.range(self.request_timeout);
    }

    fn adapt_to_sustained_load(&mut self, settings: SustainedSettings) {
        self.request_timeout = settings.timeout;
        self.retransmit = settings.retry;
        self.checkpoint_interval = settings.snapshot_interval;
        self.window = 4 * settings.snapshot_interval;
        self.chunk_bytes = settings.chunk_bytes;
    }

    fn apply_variation(&mut self, plan: &FaultPlan, variation: &Variation, _voters: &[NodeId]) {
        if plan.varied && variation.complains {
            self.complain_on_timeout = true;
        }
        if plan.varied && variation.limits == Limits::Bytes {
            self.checkpoint_bytes = 4_096;
            self.limits.reply_bytes = 4_096;
        }
    }

    fn required_coverage(&self) -> RequiredCoverage {
        REQUIRED_COVERAGE
    }

    fn targeted_plan(&self, rule: Rule) -> FaultPlan {
        match rule {
            Rule::PbftPersistBeforePrepare | Rule::PbftPersistBeforeCommit | Rule::PbftPersistBeforeViewChange => {
                slow_disk_crashes(partition_plan())
            }
            Rule::PbftNewViewFollows => FaultPlan { attacks: vec![Attack::FalseNewView], ..lossy_plan() },
            Rule::PbftSnapshotMatchesProof => with_attacks(&[Attack::Corrupt]),
            Rule::PbftVotesMatchDigest => with_attacks(&[Attack::Twins]),
            Rule::PbftOneDigestPerSlot => with_attacks(&[Attack::Corrupt, Attack::Replay]),
            Rule::PbftTimerOfOneRequest => with_attacks(&[Attack::Censor]),
            Rule::PbftQuorum | Rule::PbftCommitAfterPrepared | Rule::PbftViewChangeKeepsPrepared => lossy_plan(),
            Rule::EpochLinkOfQuorum => FaultPlan { epochs: 3, ..with_attacks(&[Attack::Forge]) },
            Rule::EpochEndsAtChange => FaultPlan { epochs: 3, ..partition_plan() },
            _ => Profile::Byzantine.plan(),
        }
    }
}
