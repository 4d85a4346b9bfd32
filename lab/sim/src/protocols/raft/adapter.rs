//! The simulator's adapter for Raft.

use quorumscope_core::log::Log;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{AppendEntries, Config, Event, HardState, Message, Raft, SnapshotReason};
use quorumscope_core::record::Role;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use crate::adversary::Attackable;
pub(crate) use crate::check::property::RAFT as PROPERTIES;
use crate::check::{Checks, RaftChecks};
use crate::sim::{Coverage, SimProtocol};

/// A simulated node.
pub(crate) type ProtocolNode = Raft<Switches>;

impl Attackable for ProtocolNode {}

impl SimProtocol for ProtocolNode {
    fn name(_config: &Self::Config) -> &'static str {
        "raft"
    }

    fn checks(config: &Self::Config) -> Box<dyn Checks> {
        Box::new(RaftChecks::new(&config.voters))
    }

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn voters(config: &Self::Config) -> &[NodeId] {
        &config.voters
    }

    fn role_and_term(&self) -> (Role, Term) {
        (self.role(), self.current_term())
    }

    fn commit(&self) -> LogIndex {
        self.commit_index()
    }

    fn log(&self) -> &Log {
        self.log()
    }

    fn members(&self) -> Option<&Membership> {
        Some(self.membership())
    }

    fn count_sent(&self, message: &Message, config: &Self::Config, coverage: &mut Coverage) {
        count_message(coverage, message, self.log(), config);
    }

    fn initial_hard_state(current_term: Term, voted_for: Option<NodeId>) -> Option<HardState> {
        Some(HardState { current_term, voted_for, ..HardState::default() })
    }
}

/// Updates the coverage counters for an event.
pub(crate) fn count_event(event: &Event, coverage: &mut Coverage) {
    let counter = match event {
        Event::SnapshotTransferResumed { .. } => &mut coverage.transfers_resumed,
        Event::SnapshotPartsDropped { by: Some(_), .. } => &mut coverage.transfers_superseded,
        Event::SnapshotPartsDropped { by: None, .. } => &mut coverage.transfers_not_needed,
        Event::LeadershipPreferred { .. } => &mut coverage.preferred,
        Event::DiskHangs { .. } => &mut coverage.leadership_declined,
        Event::WindowFull { .. } => &mut coverage.windows_full,
        Event::BecamePreCandidate { .. } => &mut coverage.pre_votes,
        Event::NextIndexMoved { .. } => &mut coverage.next_index_decrements,
        Event::LogTruncated { .. } => &mut coverage.truncations,
        Event::SnapshotStarted { reason: SnapshotReason::Entries(_), .. } => &mut coverage.snapshots_by_entries,
        Event::SnapshotStarted { reason: SnapshotReason::Bytes(_), .. } => &mut coverage.snapshots_by_bytes,
        Event::SnapshotStarted { reason: SnapshotReason::Interval(_), .. } => &mut coverage.snapshots_by_interval,
        _ => return, // Most events have no counter.
    };
    *counter += 1;
}

/// Updates the coverage counters for a sent message. `log` and `config` determine which limit capped an append.
fn count_message(coverage: &mut Coverage, message: &Message, log: &Log, config: &Config<Switches>) {
    match message {
        Message::InstallSnapshot(chunk) if !chunk.data.is_empty() => coverage.snapshot_chunks += 1,
        Message::Relayed(_) => coverage.relayed += 1,
        Message::AppendEntries(append) => count_append(coverage, append, log, config),
        _ => {}
    }
}

fn count_append(coverage: &mut Coverage, append: &AppendEntries, log: &Log, config: &Config<Switches>) {
    let Some(last) = append.entries.last() else { return };
    let count = append.entries.len() as u64;
    if count > 1 {
        coverage.batched += count;
    }

    let Some(next) = log.get(last.index.next()) else { return };
    let bytes = append.entries.iter().chain([next]).map(|entry| entry.payload.len() as u64).sum::<u64>();
    if count >= u64::from(config.max_entries_per_append) {
        coverage.full_by_count += 1;
    } else if bytes > u64::from(config.max_bytes_per_append) {
        coverage.full_by_bytes += 1;
    }
}
