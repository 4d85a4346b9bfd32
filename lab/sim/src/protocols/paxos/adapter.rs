//! The simulator's adapter for Multi-Paxos.

use quorumscope_core::log::Log;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::paxos::{Body, Event, Message, Paxos, StepDownReason};
use quorumscope_core::record::Role;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::checks::PaxosChecks;
use crate::adversary::Attackable;
use crate::check::{Checks, property};
use crate::sim::{Coverage, SimProtocol};

/// A simulated node.
pub(crate) type ProtocolNode = Paxos<Switches>;

pub(crate) const PROPERTIES: &[&str] = &[
    property::STATE_MACHINE_SAFETY,
    property::COMMIT_IS_DECIDED,
    property::DECIDED_IS_FINAL,
    property::DURABILITY,
    property::LOG_TIME,
    property::AGREEMENT,
    property::VALIDITY,
    property::INTEGRITY,
];

impl Attackable for ProtocolNode {}

impl SimProtocol for ProtocolNode {
    fn name(_config: &Self::Config) -> &'static str {
        "paxos"
    }

    fn checks(config: &Self::Config) -> Box<dyn Checks> {
        Box::new(PaxosChecks::new(&config.voters, config.settings.window))
    }

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn voters(config: &Self::Config) -> &[NodeId] {
        &config.voters
    }

    fn role_and_term(&self) -> (Role, Term) {
        (self.role(), self.promised().round)
    }

    fn commit(&self) -> LogIndex {
        self.log().last_index()
    }

    fn log(&self) -> &Log {
        self.log()
    }

    fn members(&self) -> Option<&Membership> {
        Some(self.membership())
    }

    fn count_sent(&self, message: &Message, _config: &Self::Config, coverage: &mut Coverage) {
        if matches!(message.body, Body::Chunk { .. }) {
            coverage.snapshot_chunks += 1;
        }
    }
}

/// Updates the coverage counters for an event.
pub(crate) fn count_event(event: &Event, coverage: &mut Coverage) {
    if matches!(event, Event::SteppedDown(_, StepDownReason::DiskHangs)) {
        coverage.leadership_declined += 1;
    }
}
