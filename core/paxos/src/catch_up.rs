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
use quorumscope_base::types::{Digest, LogIndex, MonoTime, NodeId, WriteId};

use super::members::Members;
use super::{Body, Effects, Event, Paxos, StepDownReason};

/// The offset in the Fetch of a node that is installing an export. The peer retains its log, and sends nothing.
pub(super) const INSTALLING_OFFSET: u64 = u64::MAX;

/// A node's snapshot and fetch state.
#[derive(Clone, Debug, Default)]
pub(super) struct CatchUp {
    pub snapshot: Option<Arc<Snapshot>>,
    /// The write that stores `snapshot`, unless the snapshot was recovered from disk.
    pub snapshot_write: Option<WriteId>,
    /// Whether an operator has requested a snapshot.
    pub is_snapshot_requested: bool,
    is_taking_snapshot: bool,
    incoming: Option<IncomingSnapshot>,
    /// Where received snapshots are assembled, or `None` for memory.
    spool: Option<Arc<dyn Spool>>,
    /// Messages with values that arrived before earlier ones. Holds at most one window.
    out_of_order: Vec<Entries>,
    /// The timeout of the outstanding fetch. No new fetch is sent before then.
    fetch_deadline: MonoTime,
    source: Option<CatchUpSource>,
}

/// A partially received snapshot.
#[derive(Clone, Debug)]
struct IncomingSnapshot {
    sender: NodeId,
    /// Any peer whose snapshot has this checksum can continue the transfer. Without one, only `sender` can.
    checksum: Option<Digest>,
    receiver: SnapshotReceiver,
}

/// The snapshot that a chunk belongs to.
#[derive(Clone, Debug)]
pub(super) struct OfferedSnapshot {
    pub meta: SnapshotMeta,
    pub total_bytes: u64,
    pub checksum: Option<Digest>,
}

/// The peer that a node is catching up from.
#[derive(Clone, Copy, Debug)]
struct CatchUpSource {
    peer: NodeId,
    /// The time until which the node waits for the peer's next response.
    deadline: MonoTime,
}

/// How much of a snapshot has arrived. The index and the offset are zero if no transfer is in progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TransferPosition {
    pub snapshot_index: LogIndex,
    /// The number of bytes received.
    pub offset: u64,
    /// The checksum of the snapshot that the bytes are from, if it has one.
    pub checksum: Option<Digest>,
}

/// A node's position in the log and in the incoming snapshot. A useful response changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CatchUpProgress {
    pub chosen: LogIndex,
    pub transfer: TransferPosition,
}

impl TransferPosition {
    /// The number of bytes of `snapshot` that have arrived.
    pub(super) fn offset_in(self, snapshot: &Snapshot) -> u64 {
        let has_same_bytes = self.checksum.is_none() || self.checksum == snapshot.data.checksum();
        if snapshot.meta.index == self.snapshot_index && has_same_bytes {
            self.offset.min(snapshot.data.len() as u64)
        } else {
            0
        }
    }
}

impl IncomingSnapshot {
    fn position(&self) -> TransferPosition {
        TransferPosition {
            snapshot_index: self.receiver.meta().index,
            offset: self.receiver.offset(),
            checksum: self.checksum,
        }
    }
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
    fn current_source(&self) -> Option<NodeId> {
        let source = self.catch_up.source?;
        if self.now.mono < source.deadline { Some(source.peer) } else { None }
    }

    /// Makes `peer` the source for the next election timeout.
    fn set_source(&mut self, peer: NodeId) {
        let deadline = self.now.mono + self.settings.max_election_timeout();
        self.catch_up.source = Some(CatchUpSource { peer, deadline });
    }

    pub(super) fn catch_up_progress(&self) -> CatchUpProgress {
        let transfer = self.catch_up.incoming.as_ref().map(IncomingSnapshot::position).unwrap_or_default();
        CatchUpProgress { chosen: self.last_chosen(), transfer }
    }

    /// Allows the next Fetch after a useful response from a peer whose prefix ends at `peer_chosen`. A duplicate does
    /// not count, or each one would double the traffic.
    pub(super) fn on_fetch_progress(&mut self, from: NodeId, peer_chosen: LogIndex) {
        self.catch_up.fetch_deadline = self.now.mono;
        if peer_chosen <= self.last_chosen() {
            self.catch_up.source = None;
            return;
        }

        self.set_source(from);
        // A response shows that the leader is alive, as a heartbeat does.
        if self.leader == Some(from) {
            self.reset_election_timer();
        }
    }

    /// Requests the missing values from the current source, or else from `from`, unless a Fetch is outstanding.
    pub(super) fn fetch_missing_values(&mut self, from: NodeId, out: &mut Effects) {
        if self.now.mono < self.catch_up.fetch_deadline {
            return;
        }
        self.catch_up.fetch_deadline = self.now.mono + self.settings.heartbeat;
        self.send_fetch(self.current_source().unwrap_or(from), 0, out);
    }

    /// Stays with a peer whose responses are queued on a slow link, and reports what has arrived.
    pub(super) fn on_fetch_poll(&mut self, from: NodeId, stamp: Option<u64>, out: &mut Effects) {
        if self.current_source().is_some_and(|source| source != from) {
            return;
        }
        match stamp {
            Some(stamp) => self.send_fetch(from, stamp, out),
            None => self.set_source(from),
        }
    }

    fn send_fetch(&mut self, peer: NodeId, stamp: u64, out: &mut Effects) {
        let is_installing = self.catch_up.exporter().is_some() && self.applied < self.catch_up.snapshot_index();
        if is_installing {
            // Installing can take minutes, and values would pile up in memory.
            self.set_source(peer);
            let body = Body::Fetch {
                snapshot: self.catch_up.snapshot_index(),
                offset: INSTALLING_OFFSET,
                checksum: None,
                stamp,
            };
            return self.send(peer, self.hard.promised, body, None, out);
        }

        let position = match &self.catch_up.incoming {
            Some(incoming) if incoming.sender == peer || incoming.checksum.is_some() => incoming.position(),
            Some(_) | None => TransferPosition::default(),
        };
        let body = Body::Fetch {
            snapshot: position.snapshot_index,
            offset: position.offset,
            checksum: position.checksum,
            stamp,
        };
        self.send(peer, self.hard.promised, body, None, out);
    }

    /// Fetches from a random voter. A non-voter without a leader does this because it may have missed a membership
    /// change in which it replaces the voters.
    pub(super) fn fetch_from_random_voter(&mut self, out: &mut Effects) {
        let position = self.rng.below(self.membership().voters.len() as u64) as usize;
        if self.is_member()
            && let Some(&voter) = self.membership().voters.get(position)
        {
            self.fetch_missing_values(voter, out);
        }
    }

    /// Learns fetched values. Values after a gap are buffered until the gap is filled.
    pub(super) fn on_values(&mut self, from: NodeId, values: Entries, out: &mut Effects) {
        let old_chosen = self.last_chosen();
        let mut batches = std::mem::take(&mut self.catch_up.out_of_order);
        batches.push(values);
        while let Some(position) = batches.iter().position(|batch| self.leaves_no_gap(batch)) {
            let batch = batches.remove(position);
            for value in batch.shared() {
                if value.index == self.last_chosen().next() {
                    self.learn(&value, out);
                }
            }
        }

        // Bound the batches that still wait for a gap to be filled.
        if batches.len() > self.settings.chunks_in_flight as usize {
            batches.remove(0);
        }
        self.catch_up.out_of_order = batches;

        if self.last_chosen() > old_chosen {
            self.catch_up.incoming = None;
            out.note(|| Event::Learned(self.last_chosen(), from));
            self.learn_from_slots(out);
        }
    }

    /// Whether `values` start within the chosen prefix or directly after it.
    fn leaves_no_gap(&self, values: &Entries) -> bool {
        let Some(first_value) = values.iter().next() else { return true };
        first_value.index <= self.last_chosen().next()
    }

    /// Handles `data` at byte `offset` of a snapshot, and installs the snapshot once it is complete.
    pub(super) fn on_chunk(
        &mut self,
        from: NodeId,
        OfferedSnapshot { meta, total_bytes, checksum }: OfferedSnapshot,
        offset: u64,
        data: &Bytes,
        out: &mut Effects,
    ) {
        let is_obsolete = meta.index <= self.last_chosen();
        if is_obsolete || meta.index >= LogIndex::MAX || !meta.membership.is_well_formed() {
            return;
        }

        // A peer may export the state at one index twice, with different bytes.
        if self.catch_up.exporter().is_some()
            && let Some(IncomingSnapshot { sender, receiver, .. }) = &self.catch_up.incoming
            && *sender == from
            && receiver.meta().index == meta.index
            && !receiver.is_same_snapshot(&meta, total_bytes)
        {
            self.catch_up.incoming = None;
        }

        let continues_transfer = match &self.catch_up.incoming {
            Some(incoming) => {
                let has_same_bytes =
                    if incoming.checksum.is_some() { checksum == incoming.checksum } else { incoming.sender == from };
                has_same_bytes && incoming.receiver.is_same_snapshot(&meta, total_bytes)
            }
            None => false,
        };
        if !continues_transfer {
            let index = meta.index;
            if offset > 0 || !self.may_start_transfer(from, index) {
                return;
            }
            let spool = self.catch_up.spool.clone();
            let receiver = SnapshotReceiver::new(meta, total_bytes, self.settings.max_snapshot_bytes, spool);
            self.catch_up.incoming = receiver.map(|receiver| IncomingSnapshot { sender: from, checksum, receiver });
            // A new sender counts as progress even if its first chunk ends where the previous transfer stopped.
            if self.catch_up.incoming.is_some() && !data.is_empty() {
                self.on_fetch_progress(from, index);
            }
        }

        let Some(mut incoming) = self.catch_up.incoming.take() else { return };
        incoming.receiver.add(offset, data, self.settings.chunks_in_flight, self.settings.chunk_bytes);
        if !incoming.receiver.is_fully_received() {
            self.catch_up.incoming = Some(incoming);
        } else if let Some(snapshot) = incoming.receiver.finish() {
            self.install_snapshot(from, snapshot, out);
        }
    }

    /// Whether `from` may start sending its snapshot at `index`. A delayed chunk, or one from another peer, must not
    /// replace a transfer that makes progress.
    fn may_start_transfer(&self, from: NodeId, index: LogIndex) -> bool {
        let Some(source) = self.current_source() else { return true };
        let is_newer = self.catch_up.incoming.as_ref().is_none_or(|incoming| incoming.receiver.meta().index < index);
        source == from && is_newer
    }

    fn install_snapshot(&mut self, from: NodeId, snapshot: Snapshot, out: &mut Effects) {
        let base = snapshot.meta.base();
        // A leader cannot tell from a snapshot whether its own proposals were chosen.
        if self.is_leader() {
            self.become_follower(StepDownReason::Overtaken, out);
        }

        out.note(|| Event::SnapshotInstalled(base.index, from));
        self.members = Members::new(base.index, snapshot.meta.membership.clone());
        self.hard.advance_chosen(base.index);
        self.store_snapshot(snapshot, base);
    }

    pub(super) fn snapshot_if_due(&mut self, out: &mut Effects) {
        let threshold = u64::from(self.settings.snapshot_threshold);
        let is_over_threshold = threshold > 0 && self.applied.0 >= self.catch_up.snapshot_index().0 + threshold;
        let is_due = is_over_threshold || self.catch_up.is_snapshot_requested;
        if is_due && !self.catch_up.is_taking_snapshot && self.can_snapshot(self.applied) {
            self.catch_up.is_taking_snapshot = true;
            self.catch_up.is_snapshot_requested = false;
            out.snapshot(self.applied);
        }
    }

    /// A snapshot records a single configuration, so it cannot be taken while a membership change is chosen but not yet
    /// in effect.
    fn can_snapshot(&self, index: LogIndex) -> bool {
        index > self.catch_up.snapshot_index() && !self.members.has_pending_change(index, self.window())
    }

    /// Whether the applied state at `index` may be exported. As for a snapshot, no membership change may be pending.
    #[must_use]
    pub fn can_export(&self, index: LogIndex) -> bool {
        index == self.catch_up.snapshot_index() || self.can_snapshot(index)
    }

    /// Stores the state machine's snapshot, and compacts the log as far as the peers that are catching up allow.
    pub(super) fn on_snapshot_taken(
        &mut self,
        TakenSnapshot { index, digest, data, .. }: TakenSnapshot,
        out: &mut Effects,
    ) {
        self.catch_up.is_taking_snapshot = false;
        if !self.can_snapshot(index) {
            return;
        }
        let Some(last_entry) = self.log.get(index) else { return out.fatal("a snapshot's last entry is in the log") };
        let membership = self.members.membership_at(index.next()).clone();
        let meta = SnapshotMeta {
            index,
            term: last_entry.term,
            log_time: last_entry.log_time,
            membership,
            digest,
            subscription: None,
        };

        let max_retained_bytes = data.len() as u64 + u64::from(self.settings.catch_up_bytes);
        let mut needed_positions = self.catch_up_positions();
        if self.catch_up.exporter().is_some() {
            // An export is expensive, so the tail reaches back to the previous snapshot.
            needed_positions.push(self.catch_up.snapshot_index());
        }
        let base =
            self.log.compaction_point(index, self.settings.retained_entries, &needed_positions, max_retained_bytes);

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
