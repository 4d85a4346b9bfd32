//! Settings, counters and fault plans for sweeps of the hybrid.

use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, TimeDelta};

use super::setup::Settings;
use crate::adversary::Attack;
use crate::explore::targeted_search::{lossy_plan, partition_plan, slow_disk_crashes, with_attacks};
use crate::scenario::profile::{FaultPlan, Profile};
use crate::scenario::sweep::{Explore, Pace, RequiredCoverage, SustainedSettings, Variation};

const REQUIRED_COVERAGE: RequiredCoverage = [
    &["results believed by equal replies", "batches proposed", "checkpoints stable"],
    &["terms entered", "batches caught up by proof"],
    &[
        "threat levels: high",
        "alarms",
        "stops",
        "openings decided",
        "switches to PBFT",
        "view changes",
        "views begun",
        "batches of several requests",
    ],
    &["threat levels: low", "threat levels: medium", "threat levels: critical"],
];

impl Explore for Settings {
    /// Shortens the timers so that replicas can detect a threat, switch to PBFT and switch back within 30 s.
    fn adapt_to_profile(&mut self, profile: Profile) {
        self.bft.adapt_to_profile(profile);
        self.threat.window = TimeDelta::from_secs(5);
        self.threat.dwell = TimeDelta::from_secs(2);
        self.threat.longest_dwell = TimeDelta::from_secs(8);
    }

    fn scale_timeouts(&mut self, pace: Pace) {
        self.bft.scale_timeouts(pace);
    }

    fn adapt_to_sustained_load(&mut self, settings: SustainedSettings) {
        self.bft.adapt_to_sustained_load(settings);
    }

    fn apply_variation(&mut self, plan: &FaultPlan, variation: &Variation, voters: &[NodeId]) {
        self.bft.apply_variation(plan, variation, voters);
    }

    fn required_coverage(&self) -> RequiredCoverage {
        REQUIRED_COVERAGE
    }

    fn targeted_plan(&self, rule: Rule) -> FaultPlan {
        match rule {
            Rule::HybridPersistBeforeAck | Rule::HybridPersistBeforeVote | Rule::HybridPersistBeforeStop => {
                slow_disk_crashes(partition_plan())
            }
            Rule::HybridOneHashPerIndex => with_attacks(&[Attack::Twins]),
            Rule::HybridTimerOfOneRequest => with_attacks(&[Attack::Censor]),
            Rule::HybridOpeningHoldsStatements => with_attacks(&[Attack::Forge, Attack::FalseOpening]),
            Rule::HybridReturnFromProven => with_attacks(&[Attack::Forge, Attack::FalseEnd]),
            Rule::HybridAlarmsOfSeveral => with_attacks(&[Attack::FalseAlarm]),
            Rule::HybridWishesOfSeveral => with_attacks(&[Attack::Inflate]),
            Rule::HybridConvictedNeverLeads => with_attacks(&[Attack::Twins, Attack::Withhold]),
            Rule::HybridCommitOwnTerm
            | Rule::HybridTwoRounds
            | Rule::HybridQuorum
            | Rule::HybridVoteShowsCertificate
            | Rule::HybridGoesOnFromHighest => lossy_plan(),
            _ => Profile::Byzantine.plan(),
        }
    }
}
