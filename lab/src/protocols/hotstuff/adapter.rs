//! The simulator's adapter for HotStuff.

use quorumscope_core::log::Log;
use quorumscope_core::protocols::hotstuff::{Event, HotStuff, Message};
use quorumscope_core::record::Role;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::{Term, TimeDelta};

pub(crate) use crate::check::property::BYZANTINE as PROPERTIES;
use crate::sim::{Coverage, Replica, Routing};

/// A simulated node.
pub(crate) type ProtocolNode = Epochs<HotStuff<Switches>>;

impl Replica for HotStuff<Switches> {
    const NAME: &str = "hotstuff";
    const ROUTING: Routing = Routing::All;

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn clock_tolerance(config: &Self::Config) -> TimeDelta {
        config.settings.tolerance.clocks
    }

    fn observe(&self) -> ((Role, Term), &Log) {
        ((self.role(), self.term()), self.log())
    }

    fn queued_requests(&self) -> u64 {
        self.pending_requests()
    }

    fn is_chunk(message: &Message) -> bool {
        matches!(message, Message::Chunk(_))
    }
}

/// Updates the coverage counters for an event.
pub(crate) fn count(event: &Event, coverage: &mut Coverage) {
    let is = |yes: bool| u64::from(yes);
    coverage.certificates += is(matches!(event, Event::CertificateFormed { .. }));
    coverage.late_votes += is(matches!(event, Event::VoteCounted { in_timeout: true, .. }));
    coverage.views_given_up += is(matches!(event, Event::TimedOut { .. } | Event::LeaderSkipped { .. }));
    coverage.timeout_certificates += is(matches!(event, Event::TimeoutCertificateFormed { .. }));
    coverage.commits_held += is(matches!(event, Event::CommitHeld { .. }));
    coverage.stable_checkpoints += is(matches!(event, Event::CheckpointStable { .. }));
    if let Event::Proposed { requests, .. } = event {
        coverage.proposals += 1;
        coverage.shared_batches += is(*requests > 1);
    }
    if let Event::Fetched { blocks, .. } = event {
        coverage.blocks_fetched += blocks;
    }
}
