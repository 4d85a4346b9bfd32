//! The simulator's adapter for PBFT.

use quorumscope_core::log::Log;
use quorumscope_core::protocols::pbft::{Event, Message, Pbft};
use quorumscope_core::record::Role;
use quorumscope_core::replica::KernelEvent;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::{Term, TimeDelta};

pub(crate) use crate::check::property::BYZANTINE as PROPERTIES;
use crate::sim::{Coverage, Replica, Routing};

/// A simulated node.
pub(crate) type ProtocolNode = Epochs<Pbft<Switches>>;

impl Replica for Pbft<Switches> {
    const NAME: &str = "pbft";
    const ROUTING: Routing = Routing::Primary;

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn clock_tolerance(config: &Self::Config) -> TimeDelta {
        config.settings.tolerance.clocks
    }

    fn observe(&self) -> ((Role, Term), &Log) {
        ((self.role(), self.term()), self.log())
    }

    fn is_chunk(message: &Message) -> bool {
        matches!(message, Message::Chunk(_))
    }
}

/// Updates the coverage counters for an event.
pub(crate) fn count_event(event: &Event, coverage: &mut Coverage) {
    match event {
        Event::ViewChangeBegan { .. } => coverage.view_changes += 1,
        Event::NewViewMade { after, through, .. } => {
            coverage.new_views += 1;
            coverage.reproposed += through.0.saturating_sub(after.0);
        }
        Event::Kernel(KernelEvent::CheckpointStable { .. }) => coverage.stable_checkpoints += 1,
        Event::CaughtUp { .. } => coverage.caught_up += 1,
        Event::Proposed { requests, .. } => {
            coverage.proposals += 1;
            if *requests > 1 {
                coverage.shared_batches += 1;
            }
        }
        _ => {}
    }
}
