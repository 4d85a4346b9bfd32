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
pub(crate) fn count_event(event: &Event, coverage: &mut Coverage) {
    match event {
        Event::CertificateFormed { .. } => coverage.certificates += 1,
        Event::VoteCounted { in_timeout: true, .. } => coverage.late_votes += 1,
        Event::TimedOut { .. } | Event::LeaderSkipped { .. } => coverage.views_timed_out += 1,
        Event::TimeoutCertificateFormed { .. } => coverage.timeout_certificates += 1,
        Event::CommitHeld { .. } => coverage.commits_held += 1,
        Event::CheckpointStable { .. } => coverage.stable_checkpoints += 1,
        Event::Proposed { requests, .. } => {
            coverage.proposals += 1;
            if *requests > 1 {
                coverage.shared_batches += 1;
            }
        }
        Event::Fetched { blocks, .. } => coverage.blocks_fetched += blocks,
        _ => {}
    }
}
