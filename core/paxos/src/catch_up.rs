//! Catch-up for lagging nodes, and snapshots.
//!
//! A node fetches missing values from any peer that reports a longer chosen prefix, and stays with that peer while it
//! makes progress. If the peer has compacted those values, it sends its snapshot in chunks. Chosen values never change,
//! so catch-up ignores ballots. `serve` has the peer's side.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::Entries;
use quorumscope_base::internal::{SnapshotReceiver, exporter_of};
use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::{Exporter, LogBase, Snapshot, SnapshotMeta, Spool, TakenSnapshot};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, WriteId};

use super::members::Members;
use super::{Body, Effects, Event, Paxos, StepDownReason};

/// The offset in the Fetch of a node that is installing an export. The peer retains its log, and sends nothing.
pub(super) const INSTALLING: u64 = u64::MAX;

/// A node's snapshot and fetch state.
#[derive(Clone, Debug, Default)]
pub(super) struct CatchUp {
    pub snapshot: Option<Arc<Snapshot>>,
    /// The write that stores `snapshot`, unless the snapshot was recovered from disk.
    pub snapshot_write: Option<WriteId>,
    /// An operator asked for a snapshot.
    pub snapshot_wanted: bool,
    taking: bool,
    /// A partially received snapshot and its sender. Two nodes may encode one state differently, for example a hash
    /// map, so no other peer can continue the transfer.
    incoming: Option<(NodeId, SnapshotReceiver)>,
    /// Where received snapshots are assembled, or `None` for memory.
    spool: Option<Arc<dyn Spool>>,
    /// Messages with values that arrived before earlier ones. Holds at most one window.
    early: Vec<Entries>,
    /// The timeout of the outstanding fetch. No new fetch is sent before then.
    fetching_until: MonoTime,
    /// The peer that this node is catching up from, and the time until which it waits for that peer's next response.
    source: Option<(NodeId, MonoTime)>,
}

impl CatchUp {
    pub(super) fn new(snapshot: Option<Arc<Snapshot>>) -> Self {
        Self { snapshot, ..Self::default() }
    }

    /// The source of the snapshots to send, if the state is on disk.
    #[inline(always)]
    pub(super) fn exporter(&self) -> Option<&dyn Exporter> {
        exporter_of(self.spool.as_ref())
    }

    pub(super) fn snapshot_index(&self) -> LogIndex {
        self.snapshot.as_ref().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index)
    }
}

impl<R: Rules> Paxos<R> {
    /// Assembles received snapshots in `spool` instead of in memory.
    pub fn set_spool(&mut self, spool: Arc<dyn Spool>) {
        self.catch_up.spool = Some(spool);
    }

    /// The peer that this node is catching up from. Another peer would have a different snapshot, and would not have
    /// retained the log.
    fn source(&self) -> Option<NodeId> {
        self.catch_up.source.filter(|(_, until)| self.now.mono < *until).map(|(node, _)| node)
    }

    /// The chosen prefix, and the index and the received bytes of the incoming snapshot.
    pub(super) fn catch_up_progress(&self) -> (LogIndex, (LogIndex, u64)) {
        let incoming = self.catch_up.incoming.as_ref();
        (self.chosen(), incoming.map(|(_, parts)| (parts.meta().index, parts.offset())).unwrap_or_default())
    }

    /// Allows the next Fetch after a useful response from a peer whose prefix ends at `chosen`. A duplicate does not
    /// count, or each one would double the traffic.
    pub(super) fn on_fetch_progress(&mut self, from: NodeId, chosen: LogIndex) {
        let is_behind = chosen > self.chosen();
        self.catch_up.fetching_until = self.now.mono;
        self.catch_up.source = is_behind.then_some((from, self.now.mono + self.settings.election_timeout.1));
        // On a slow link the leader's heartbeats queue behind a window of responses.
        if is_behind && self.leader == Some(from) {
            self.back_off();
        }
    }

    pub(super) fn fetch(&mut self, from: NodeId, out: &mut Effects) {
        if self.now.mono < self.catch_up.fetching_until {
            return;
        }
        self.catch_up.fetching_until = self.now.mono + self.settings.heartbeat;
        let peer = self.source().unwrap_or(from);
        if self.catch_up.exporter().is_some() && self.applied < self.catch_up.snapshot_index() {
            // Installing can take minutes, and values would pile up in memory.
            self.catch_up.source = Some((peer, self.now.mono + self.settings.election_timeout.1));
            let body = Body::Fetch { snapshot: self.catch_up.snapshot_index(), offset: INSTALLING };
            return self.send(peer, self.hard.promised, body, None, out);
        }
        let incoming = self.catch_up.incoming.as_ref().filter(|(sender, _)| *sender == peer);
        let (snapshot, offset) = incoming.map(|(_, parts)| (parts.meta().index, parts.offset())).unwrap_or_default();
        self.send(peer, self.hard.promised, Body::Fetch { snapshot, offset }, None, out);
    }

    /// Fetches from a random voter. A non-voter without a leader does this because it may have missed a membership
    /// change in which it replaces the voters.
    pub(super) fn poll(&mut self, out: &mut Effects) {
        let drawn = self.rng.below(self.membership().voters.len() as u64);
        if let Some(voter) = self.membership().voters.get(drawn as usize).filter(|_| self.is_member()) {
            self.fetch(*voter, out);
        }
    }

    pub(super) fn on_values(&mut self, from: NodeId, values: Entries, out: &mut Effects) {
        let before = self.chosen();
        let mut early = std::mem::take(&mut self.catch_up.early);
        early.push(values);
        let follows = |values: &Entries, next| values.iter().next().is_none_or(|first| first.index <= next);
        while let Some(position) = early.iter().position(|values| follows(values, self.chosen().next())) {
            let values = early.remove(position);
            for value in values.shared() {
                if value.index == self.chosen().next() {
                    self.learn(&value, out);
                }
            }
        }
        if early.len() > self.settings.chunks_in_flight as usize {
            early.remove(0);
        }
        self.catch_up.early = early;
        if self.chosen() > before {
            self.catch_up.incoming = None;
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
        data: &Bytes,
        out: &mut Effects,
    ) {
        if meta.index <= self.chosen() || meta.index >= LogIndex::MAX || !meta.membership.is_well_formed() {
            return;
        }
        if self.catch_up.exporter().is_some() {
            // A peer may export the state at one index twice, with different bytes.
            self.catch_up.incoming.take_if(|(sender, parts)| {
                *sender == from && parts.meta().index == meta.index && !parts.is_of(&meta, total)
            });
        }
        let (incoming, settings) = (self.catch_up.incoming.as_ref(), self.settings);
        if !incoming.is_some_and(|(sender, parts)| *sender == from && parts.is_of(&meta, total)) {
            // A delayed chunk, or one from another peer, must not replace a transfer that makes progress.
            let is_newer = incoming.is_none_or(|(_, parts)| parts.meta().index < meta.index);
            if offset > 0 || self.source().is_some_and(|source| source != from || !is_newer) {
                return;
            }
            let index = meta.index;
            let spool = self.catch_up.spool.clone();
            self.catch_up.incoming =
                SnapshotReceiver::new(meta, total, settings.max_snapshot_bytes, spool).map(|parts| (from, parts));
            // A new sender counts as progress even if its first chunk ends where the previous transfer stopped.
            if self.catch_up.incoming.is_some() && !data.is_empty() {
                self.on_fetch_progress(from, index);
            }
        }
        let Some((_, mut parts)) = self.catch_up.incoming.take() else { return };
        parts.add(offset, data, settings.chunks_in_flight, settings.chunk_bytes);
        if !parts.is_complete() {
            self.catch_up.incoming = Some((from, parts));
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
        let threshold = u64::from(self.settings.snapshot_threshold);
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

    /// Whether the applied state at `index` may be exported. As for a snapshot, no membership change may be pending.
    #[must_use]
    pub fn can_export(&self, index: LogIndex) -> bool {
        index == self.catch_up.snapshot_index() || self.can_snapshot(index)
    }

    pub(super) fn on_snapshot_taken(
        &mut self,
        TakenSnapshot { index, digest, data, .. }: TakenSnapshot,
        out: &mut Effects,
    ) {
        self.catch_up.taking = false;
        if !self.can_snapshot(index) {
            return;
        }
        let Some(last) = self.log.get(index) else { return out.fatal("a snapshot's last entry is in the log") };
        let membership = self.members.at(index.next()).clone();
        let meta =
            SnapshotMeta { index, term: last.term, log_time: last.log_time, membership, digest, subscription: None };
        let limit = data.len() as u64 + u64::from(self.settings.catch_up_bytes);
        let mut positions = self.catch_up_positions();
        if self.catch_up.exporter().is_some() {
            // An export is expensive, so the tail reaches back to the previous snapshot.
            positions.push(self.catch_up.snapshot_index());
        }
        let base = self.log.compaction_point(index, self.settings.retained_entries, &positions, limit);
        out.note(|| Event::Compacted(index));
        self.members.prune_before(index.next());
        self.store_snapshot(Snapshot { meta, data }, base);
    }

    fn store_snapshot(&mut self, snapshot: Snapshot, base: LogBase) {
        let snapshot = Arc::new(snapshot);
        self.log.compact(base);
        self.catch_up.snapshot_write = Some(self.persist.snapshot(Arc::clone(&snapshot), base));
        self.catch_up.snapshot = Some(snapshot);
    }
}
