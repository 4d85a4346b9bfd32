//! Settings, counters and fault plans for sweeps of HotStuff.

use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, TimeDelta};

use super::setup::Settings;
use crate::adversary::Attack;
use crate::explore::targeted_search::{partition_plan, slow_disk_crashes, with_attacks};
use crate::scenario::profile::{FaultPlan, Profile};
use crate::scenario::sweep::{Explore, Limits, Pace, RequiredCoverage, SustainedSettings, Variation};

const REQUIRED_COVERAGE: RequiredCoverage = [
    &["results believed by equal replies", "batches proposed", "certificates formed", "checkpoints stable"],
    &["views given up", "timeout certificates formed", "blocks fetched"],
    &[
        "changes of voters",
        "voters retired",
        "votes counted out of timeouts",
        "commits held for a missing view",
        "batches of several requests",
    ],
    &[],
];

impl Explore for Settings {
    /// Short timeouts give many views per run. Small chunks make a lagging replica's snapshot span several messages.
    fn adapt_to_profile(&mut self, profile: Profile) {
        self.view_timeout = TimeDelta::from_millis(200);
        self.max_view_timeout = TimeDelta::from_millis(1_600);
        self.max_batch_requests = 4;
        self.checkpoint_interval = 8;
        self.max_blocks = 64;
        self.max_blocks_per_answer = 4;
        self.chunk_bytes = 96;
        // As on a native node, a restart then often finds a stable checkpoint that is not stored.
        if matches!(profile, Profile::Heavy | Profile::Byzantine) {
            self.snapshot_log_bytes = 50_000;
        }
        // Clock rates differ by at most 4 %, and some clocks jump.
        self.tolerance.clocks = TimeDelta::from_secs(10);
        self.tolerance.jump = TimeDelta::from_secs(600);
    }

    fn scale_timeouts(&mut self, pace: Pace) {
        self.view_timeout = pace.scale(self.view_timeout);
        self.max_view_timeout = pace.scale(self.max_view_timeout);
    }

    fn apply_variation(&mut self, plan: &FaultPlan, variation: &Variation, _voters: &[NodeId]) {
        if plan.varied && variation.limits == Limits::Bytes {
            self.checkpoint_bytes = 4_096;
            self.pool.reply_bytes = 4_096;
        }
    }

    fn adapt_to_sustained_load(&mut self, settings: SustainedSettings) {
        (self.view_timeout, self.max_view_timeout) = settings.timeout;
        self.fetch_retry = settings.retry;
        self.checkpoint_interval = settings.snapshot_interval;
        self.chunk_bytes = settings.chunk_bytes;
    }

    fn required_coverage(&self) -> RequiredCoverage {
        REQUIRED_COVERAGE
    }

    fn targeted_plan(&self, rule: Rule) -> FaultPlan {
        match rule {
            Rule::HotStuffQuorum => partition_plan(),
            // This needs a leader with stale state in between, and timeout certificates would update it.
            Rule::HotStuffSafeNode => FaultPlan { drop_ppm: 150_000, ..without_timeout_certificates(partition_plan()) },
            Rule::HotStuffConsecutiveViews => FaultPlan { drop_ppm: 250_000, partitions: 16, ..partition_plan() },
            Rule::HotStuffVoteOncePerView => {
                without_timeout_certificates(with_attacks(&[Attack::Repeat, Attack::BadParent]))
            }
            Rule::HotStuffPersistBeforeVote => without_timeout_certificates(slow_disk_crashes(partition_plan())),
            Rule::HotStuffCertificateNamesView => with_attacks(&[Attack::Rename]),
            Rule::HotStuffVerifyCertificates => with_attacks(&[Attack::ForgeRival]),
            Rule::HotStuffDistinctSigners => with_attacks(&[Attack::SignThrice]),
            Rule::HotStuffLogTime => with_attacks(&[Attack::FalseTime]),
            // A replica that skips silent leaders would rarely wait for the long timeout.
            Rule::HotStuffTimerIsCapped => {
                FaultPlan { rules_off: vec![Rule::HotStuffSkipFaultyLeader], ..Profile::Byzantine.plan() }
            }
            _ => Profile::Byzantine.plan(),
        }
    }
}

/// Disables DiemBFT's timeout certificates, which would mask a disabled HotStuff rule.
fn without_timeout_certificates(plan: FaultPlan) -> FaultPlan {
    FaultPlan { rules_off: vec![Rule::HotStuffTimeoutCertificates], ..plan }
}
