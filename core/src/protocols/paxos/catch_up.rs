//! Catch-up for lagging nodes, and snapshots.
//!
//! A node fetches missing values from any peer that reports a longer chosen prefix, one request at a time. If the peer
//! has compacted those values, it sends its snapshot in chunks. Chosen values never change, so catch-up ignores
//! ballots.

use std::sync::Arc;

use super::members::Members;
use super::{Body, Effects, Event, Paxos, StepDownReason};
use crate::entry::Entries;
use crate::rules::Rules;
use crate::snapshot::{LogBase, Snapshot, SnapshotAssembler, SnapshotMeta, TakenSnapshot};
use crate::types::{LogIndex, MonoTime, NodeId};

/// Maximum number of values in one fetch response, regardless of their size.
const MAX_VALUES: u32 = 256;

/// Multiplier for the snapshot threshold while a node is serving its snapshot. A new snapshot would restart the
/// transfer.
const SERVING_THRESHOLDS: u64 = 4;

/// A node's snapshot and fetch state.
#[derive(Clone, Debug, Default)]
pub(super) struct CatchUp {
    pub snapshot: Option<Arc<Snapshot>>,
    /// An operator asked for a snapshot.
    pub snapshot_wanted: bool,
    taking: bool,
    incoming: Option<SnapshotAssembler>,
    /// The timeout of the outstanding fetch. No new fetch is sent before then.
    fetching_until: MonoTime,
    /// The time until which a peer is assumed to be still fetching this node's snapshot.
    serving_until: MonoTime,
}

impl CatchUp {
    pub(super) fn new(snapshot: Option<Arc<Snapshot>>) -> Self {
        Self { snapshot, ..Self::default() }
    }

    pub(super) fn snapshot_index(&self) -> LogIndex {
        self.snapshot.as_ref().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index)
    }
}

impl<R: Rules> Paxos<R> {
    pub(super) fn fetch(&mut self, from: NodeId, out: &mut Effects) {
        if self.now.mono < self.catch_up.fetching_until {
            return;
        }
        self.catch_up.fetching_until = self.now.mono + self.settings.heartbeat;
        let incoming = self.catch_up.incoming.as_ref();
        let (snapshot, offset) = incoming.map(|parts| (parts.meta().index, parts.offset())).unwrap_or_default();
        self.send(from, self.hard.promised, Body::Fetch { snapshot, offset }, None, out);
    }

    /// Fetches from a random voter. A non-voter without a leader does this because it may have missed a membership
    /// change in which it replaces the voters.
    pub(super) fn poll(&mut self, out: &mut Effects) {
        let drawn = self.rng.below(self.membership().voters.len() as u64);
        if let Some(voter) = self.membership().voters.get(drawn as usize).filter(|_| self.is_member()) {
            self.fetch(*voter, out);
        }
    }

    pub(super) fn on_fetch(&mut self, from: NodeId, chosen: LogIndex, index: LogIndex, offset: u64, out: &mut Effects) {
        if chosen >= self.chosen() {
            return;
        }
        let limit = u64::from(self.settings.chunk_bytes);
        let body = match self.catch_up.snapshot.as_ref().filter(|_| chosen < self.log.base().index) {
            None => Body::Values(self.log.slice(chosen.next(), MAX_VALUES, u64::MAX, limit).0),
            Some(snapshot) => {
                self.catch_up.serving_until = self.now.mono + self.settings.election_timeout.1;
                let total = snapshot.data.len() as u64;
                let offset = if index == snapshot.meta.index { offset.min(total) } else { 0 };
                // If the chunk is not available, the peer retries.
                let Some(data) = snapshot.data.part(offset, self.settings.chunk_bytes) else { return };
                Body::Chunk { meta: Box::new(snapshot.meta.clone()), total, offset, data }
            }
        };
        self.send(from, self.hard.promised, body, None, out);
    }

    pub(super) fn on_values(&mut self, from: NodeId, values: &Entries, out: &mut Effects) {
        let before = self.chosen();
        for value in values.shared() {
            if value.index == self.chosen().next() {
                self.learn(&value, out);
            }
        }
        if self.chosen() > before {
            (self.catch_up.fetching_until, self.catch_up.incoming) = (self.now.mono, None);
            out.note(|| Event::Learned(self.chosen(), from));
            self.learn_from_slots(out);
        }
    }

    pub(super) fn on_chunk(
        &mut self,
        from: NodeId,
        meta: SnapshotMeta,
        total: u64,
        offset: u64,
        data: &[u8],
        out: &mut Effects,
    ) {
        if meta.index <= self.chosen() || meta.index >= LogIndex::MAX || !meta.membership.is_well_formed() {
            return;
        }
        let known = self.catch_up.incoming.take().filter(|parts| parts.is_of(&meta, total));
        let Some(mut parts) = known.or_else(|| SnapshotAssembler::new(meta, total, self.settings.max_snapshot_bytes))
        else {
            return;
        };
        // Only a new chunk triggers the next request. Otherwise each duplicate would double the traffic.
        if offset == parts.offset() {
            self.catch_up.fetching_until = self.now.mono;
        }
        parts.add(offset, data);
        if !parts.is_complete() {
            self.catch_up.incoming = Some(parts);
        } else if let Some(snapshot) = parts.finish() {
            let base = snapshot.meta.base();
            // A leader cannot tell from a snapshot whether its own proposals were chosen.
            if self.leads() {
                self.become_follower(StepDownReason::Overtaken, out);
            }
            out.note(|| Event::SnapshotInstalled(base.index, from));
            self.members = Members::new(base.index, snapshot.meta.membership.clone());
            self.hard.trim(base.index);
            self.store_snapshot(snapshot, base);
        }
    }

    pub(super) fn snapshot_if_due(&mut self, out: &mut Effects) {
        let factor = if self.now.mono < self.catch_up.serving_until { SERVING_THRESHOLDS } else { 1 };
        let threshold = u64::from(self.settings.snapshot_threshold) * factor;
        let grown = threshold > 0 && self.applied.0 >= self.catch_up.snapshot_index().0 + threshold;
        if (grown || self.catch_up.snapshot_wanted) && !self.catch_up.taking && self.can_snapshot(self.applied) {
            (self.catch_up.taking, self.catch_up.snapshot_wanted) = (true, false);
            out.snapshot(self.applied);
        }
    }

    /// A snapshot records a single configuration, so it cannot be taken while a membership change is chosen but not yet
    /// in effect.
    fn can_snapshot(&self, index: LogIndex) -> bool {
        index > self.catch_up.snapshot_index() && !self.members.is_changing(index, self.window())
    }

    pub(super) fn on_snapshot_taken(
        &mut self,
        TakenSnapshot { index, digest, data, .. }: TakenSnapshot,
        out: &mut Effects,
    ) {
        self.catch_up.taking = false;
        let Some(last) = self.log.get(index).filter(|_| self.can_snapshot(index)) else { return };
        let membership = self.members.at(index.next()).clone();
        let meta =
            SnapshotMeta { index, term: last.term, log_time: last.log_time, membership, digest, subscription: None };
        let dropped = self.log.get(LogIndex(index.0.saturating_sub(self.settings.retained_entries.into())));
        let base = dropped.map_or(self.log.base(), |entry| LogBase { index: entry.index, term: entry.term });
        out.note(|| Event::Compacted(index));
        self.members.prune_before(index.next());
        self.store_snapshot(Snapshot { meta, data }, base);
    }

    fn store_snapshot(&mut self, snapshot: Snapshot, base: LogBase) {
        let snapshot = Arc::new(snapshot);
        self.log.compact(base);
        self.persist.snapshot(Arc::clone(&snapshot), base);
        self.catch_up.snapshot = Some(snapshot);
    }
}
