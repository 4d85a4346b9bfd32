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
pub(crate) fn count_rounds(event: &rounds::Event, coverage: &mut Coverage) {
    let is = |yes: bool| u64::from(yes);
    coverage.terms_entered += is(matches!(event, rounds::Event::TermEntered { .. }));
    coverage.stable_checkpoints += is(matches!(event, rounds::Event::Kernel(KernelEvent::CheckpointStable { .. })));
    coverage.caught_up += is(matches!(event, rounds::Event::CaughtUp { .. }));
    if let rounds::Event::Proposed { requests, .. } = event {
        coverage.proposals += 1;
        coverage.shared_batches += is(*requests > 1);
    }
}

/// Updates the coverage counters for an event.
pub(crate) fn count(event: &Event, coverage: &mut Coverage) {
    let is = |yes: bool| u64::from(yes);
    coverage.alarms += is(matches!(event, Event::Alarmed { .. }));
    coverage.stops += is(matches!(event, Event::Stopped { .. }));
    coverage.openings += is(matches!(event, Event::Opened { .. }));
    coverage.switches += is(matches!(event, Event::Switched { .. }));
    coverage.returns += is(matches!(event, Event::Returned { .. }));
    coverage.rescues += is(matches!(event, Event::Switched { held: true, .. }));
    if let Event::ThreatChanged { to, .. } = event {
        match to {
            threat::Level::None => {}
            threat::Level::Low => coverage.threat_low += 1,
            threat::Level::Medium => coverage.threat_medium += 1,
            threat::Level::High => coverage.threat_high += 1,
            threat::Level::Critical => coverage.threat_critical += 1,
        }
    }
}
