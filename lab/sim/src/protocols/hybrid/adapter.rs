//! The simulator's adapter for the hybrid.

use quorumscope_core::log::Log;
use quorumscope_core::protocols::hybrid::{Event, Hybrid, Message, rounds, threat};
use quorumscope_core::protocols::pbft;
use quorumscope_core::record::Role;
use quorumscope_core::replica::KernelEvent;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::{Term, TimeDelta};

pub(crate) use crate::check::property::BYZANTINE as PROPERTIES;
use crate::sim::{Coverage, Replica, Routing};

/// A simulated node.
pub(crate) type ProtocolNode = Epochs<Hybrid<Switches>>;

impl Replica for Hybrid<Switches> {
    const NAME: &str = "hybrid";
    const TERM_NOUN: &str = "term";
    const ROUTING: Routing = Routing::Primary;

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn clock_tolerance(config: &Self::Config) -> TimeDelta {
        config.settings.bft.tolerance.clocks
    }

    fn observe(&self) -> ((Role, Term), &Log) {
        ((self.role(), self.term()), self.log())
    }

    fn is_chunk(message: &Message) -> bool {
        let message = if let Message::Later { message, .. } = message { message } else { message };
        matches!(message, Message::Rounds(rounds::Message::Chunk(_)) | Message::Bft(pbft::Message::Chunk(_)))
    }
}

/// Updates the coverage counters for an event of the two-round mode.
pub(crate) fn count_two_round_event(event: &rounds::Event, coverage: &mut Coverage) {
    match event {
        rounds::Event::TermEntered { .. } => coverage.terms_entered += 1,
        rounds::Event::Kernel(KernelEvent::CheckpointStable { .. }) => coverage.stable_checkpoints += 1,
        rounds::Event::CaughtUp { .. } => coverage.caught_up += 1,
        rounds::Event::Proposed { requests, .. } => {
            coverage.proposals += 1;
            if *requests > 1 {
                coverage.shared_batches += 1;
            }
        }
        _ => {}
    }
}

/// Updates the coverage counters for an event.
pub(crate) fn count_event(event: &Event, coverage: &mut Coverage) {
    match event {
        Event::Alarmed { .. } => coverage.alarms += 1,
        Event::Stopped { .. } => coverage.stops += 1,
        Event::Opened { .. } => coverage.openings += 1,
        Event::Switched { held, .. } => {
            coverage.switches += 1;
            if *held {
                coverage.delayed_switches += 1;
            }
        }
        Event::Returned { .. } => coverage.returns += 1,
        Event::ThreatChanged { to, .. } => match to {
            threat::Level::None => {}
            threat::Level::Low => coverage.threat_low += 1,
            threat::Level::Medium => coverage.threat_medium += 1,
            threat::Level::High => coverage.threat_high += 1,
            threat::Level::Critical => coverage.threat_critical += 1,
        },
        _ => {}
    }
}
