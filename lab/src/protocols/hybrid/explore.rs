//! Settings, counters and fault plans for sweeps of the hybrid.

use quorumscope_core::rules::Rule;
use quorumscope_core::types::TimeDelta;

use super::setup::Settings;
use crate::adversary::Attack;
use crate::explore::hunt::{cuts, forgetful, lie, lossy};
use crate::scenario::profile::{Plan, Profile};
use crate::scenario::sweep::{Covers, Explore, Pace};

const COVERS: Covers = [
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
    fn tune(&mut self, profile: Profile) {
        self.bft.tune(profile);
        self.threat.window = TimeDelta::from_secs(5);
        self.threat.dwell = TimeDelta::from_secs(2);
        self.threat.longest_dwell = TimeDelta::from_secs(8);
    }

    fn pace(&mut self, pace: Pace) {
        self.bft.pace(pace);
    }

    fn covers(&self) -> Covers {
        COVERS
    }

    fn hunt(&self, rule: Rule) -> Plan {
        match rule {
            Rule::HybridPersistBeforeAck | Rule::HybridPersistBeforeVote | Rule::HybridPersistBeforeStop => {
                forgetful(cuts())
            }
            Rule::HybridOneHashPerIndex => lie(&[Attack::Twins]),
            Rule::HybridTimerOfOneRequest => lie(&[Attack::Censor]),
            Rule::HybridOpeningHoldsStatements => lie(&[Attack::Forge, Attack::FalseOpening]),
            Rule::HybridReturnFromProven => lie(&[Attack::Forge, Attack::FalseEnd]),
            Rule::HybridAlarmsOfSeveral => lie(&[Attack::FalseAlarm]),
            Rule::HybridWishesOfSeveral => lie(&[Attack::Inflate]),
            Rule::HybridConvictedNeverLeads => lie(&[Attack::Twins, Attack::Withhold]),
            Rule::HybridCommitOwnTerm
            | Rule::HybridTwoRounds
            | Rule::HybridQuorum
            | Rule::HybridVoteShowsCertificate
            | Rule::HybridGoesOnFromHighest => lossy(),
            _ => Profile::Byzantine.plan(),
        }
    }
}
