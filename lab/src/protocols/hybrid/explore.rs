//! Settings, counters and fault plans for sweeps of the hybrid.

use quorumscope_core::rules::Rule;
use quorumscope_core::types::Span;

use super::setup::Settings;
use crate::adversary::Trick;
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
        self.threat.window = Span::from_secs(5);
        self.threat.dwell = Span::from_secs(2);
        self.threat.longest_dwell = Span::from_secs(8);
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
            Rule::HybridOneHashPerIndex => lie(&[Trick::Twins]),
            Rule::HybridTimerOfOneRequest => lie(&[Trick::Censor]),
            Rule::HybridOpeningHoldsStatements => lie(&[Trick::Forge, Trick::FalseOpening]),
            Rule::HybridReturnFromProven => lie(&[Trick::Forge, Trick::FalseEnd]),
            Rule::HybridAlarmsOfSeveral => lie(&[Trick::FalseAlarm]),
            Rule::HybridWishesOfSeveral => lie(&[Trick::Inflate]),
            Rule::HybridConvictedNeverLeads => lie(&[Trick::Twins, Trick::Withhold]),
            Rule::HybridCommitOwnTerm
            | Rule::HybridTwoRounds
            | Rule::HybridQuorum
            | Rule::HybridVoteShowsCertificate
            | Rule::HybridGoesOnFromHighest => lossy(),
            _ => Profile::Byzantine.plan(),
        }
    }
}
