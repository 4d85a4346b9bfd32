//! Log compaction and snapshot transfer.
//!
//! Implements Raft paper §7 and thesis chapter 5. Each node takes snapshots independently. It requests one from the
//! executor (`Effect::Snapshot`) without blocking, persists the result, and discards the log except for a retained
//! tail. If a follower needs entries that have been compacted, the leader sends its snapshot in chunks. The follower
//! persists the snapshot before restoring its state machine from it (`Effect::Restore`).
//!
//! This implementation refines the paper's Figure 13:
//! * The receiver reports how many bytes it has, and buffers chunks that arrive early. `catch_up` has the
//!   leader's side.
//! * A snapshot and its log compaction are a single write, so a restart never finds one without the other.
//! * A node whose log contains the snapshot's last entry skips the snapshot. It commits up to that entry and keeps the
//!   later entries (Figure 13, step 6).
//!
//! Memory is bounded: a node holds one stored snapshot, one being created, one being received (at most `max_bytes`),
//! and any older ones that it is still sending as leader. Incremental snapshots are not implemented, and copy-on-write
//! (thesis §5.2) is left to the executor.

use std::sync::Arc;

use quorumscope_base::explain;
use quorumscope_base::internal::{SnapshotReceiver, exporter_of};
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::snapshot::{Blob, Exporter, LogBase, Snapshot, SnapshotMeta, Spool};
use quorumscope_base::types::{Digest, LogIndex, MonoTime, NodeId, Now, Term, WriteId};

use crate::extensions::edges::PendingProjection;
use crate::members::ConfigHistory;
use crate::message::{AppendEntries, InstallOutcome, InstallSnapshot, InstallSnapshotReply, Message};
use crate::report::ignore;
use crate::{CommitReason, Effects, Event, IgnoreReason, Raft, SnapshotConfig, SnapshotReason};

/// A node's latest snapshot, and the snapshots being created or received.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotState {
    /// The latest snapshot, which may not be durable yet.
    pub(crate) latest: Option<Arc<Snapshot>>,
    /// The applied index at which a pending snapshot was requested. The result may be at a later index.
    in_progress: Option<LogIndex>,
    /// The time at which the latest snapshot was created or installed.
    since: MonoTime,
    /// Payload bytes that remained in the log after the latest snapshot.
    retained_bytes: u64,
    /// Precomputed thresholds for the next snapshot, so that the check on every step is cheap.
    due: Thresholds,
    /// The projection that the executor is creating for an edge.
    pub(crate) projecting: Option<PendingProjection>,
    /// A partially received snapshot.
    incoming: Option<IncomingSnapshot>,
    /// Where received snapshots are assembled, or `None` for memory.
    spool: Option<Arc<dyn Spool>>,
    /// The write ID and index of a received snapshot that is not yet durable.
    installing: Option<(WriteId, LogIndex)>,
}

/// Thresholds for the next snapshot. Reaching any one of them may trigger it.
#[derive(Clone, Copy, Debug)]
struct Thresholds {
    applied: LogIndex,
    bytes: u64,
    time: MonoTime,
}

/// A partially received snapshot, and the term of the leader that is sending it.
#[derive(Clone, Debug)]
struct IncomingSnapshot {
    term: Term,
    checksum: Option<Digest>,
    assembly: SnapshotReceiver,
}

impl IncomingSnapshot {
    /// Whether `install` is a chunk of this snapshot. For a chunk of another term, only the checksum can show that.
    fn has_bytes_of(&self, install: &InstallSnapshot) -> bool {
        let has_same_checksum = install.checksum.is_some() && install.checksum == self.checksum;
        (self.term == install.term || has_same_checksum) && self.assembly.is_same_snapshot(&install.meta, install.total)
    }
}

impl SnapshotState {
    pub(crate) fn new(latest: Option<Arc<Snapshot>>, since: MonoTime, kept_bytes: u64) -> Self {
        let due = Thresholds { applied: LogIndex::ZERO, bytes: 0, time: since };
        Self {
            latest,
            in_progress: None,
            since,
            retained_bytes: kept_bytes,
            due,
            projecting: None,
            incoming: None,
            spool: None,
            installing: None,
        }
    }

    /// Recomputes the thresholds for the next snapshot, relative to the latest one.
    pub(crate) fn reset_thresholds(&mut self, settings: &SnapshotConfig) {
        let entries = if settings.threshold == 0 { u64::MAX } else { u64::from(settings.threshold) };
        let bytes = if settings.threshold_bytes == 0 { u64::MAX } else { u64::from(settings.threshold_bytes) };
        self.due = Thresholds {
            applied: LogIndex(self.index().0.saturating_add(entries)),
            bytes: self.retained_bytes.saturating_add(bytes),
            time: if settings.interval.0 == 0 { MonoTime(u64::MAX) } else { self.since + settings.interval },
        };
    }

    /// Returns the lowest index whose membership a snapshot may still need: the minimum of `applied` and the indexes of
    /// any pending snapshot or projection.
    pub(crate) fn needs_members_from(&self, applied: LogIndex) -> LogIndex {
        let projecting = self.projecting.as_ref().map(PendingProjection::index);
        [self.in_progress, projecting].into_iter().flatten().fold(applied, LogIndex::min)
    }

    /// Index of the latest snapshot, or 0 if there is none.
    pub(crate) fn index(&self) -> LogIndex {
        self.latest.as_ref().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index)
    }

    /// The source of the snapshots to send, if the state is on disk.
    #[inline(always)]
    pub(crate) fn exporter(&self) -> Option<&dyn Exporter> {
        exporter_of(self.spool.as_ref())
    }

    /// Whether a received snapshot is waiting to become durable. No entries are applied until it has been restored.
    pub(crate) fn is_installing(&self) -> bool {
        self.installing.is_some()
    }
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Returns this node's latest snapshot, which may not be durable yet.
    #[must_use]
    pub fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshots.latest.as_ref()
    }

    /// Assembles received snapshots in `spool` instead of in memory.
    pub fn set_spool(&mut self, spool: Arc<dyn Spool>) {
        self.snapshots.spool = Some(spool);
    }

    /// Requests a snapshot if a configured threshold has been reached (thesis §5.1.2).
    #[inline]
    pub(crate) fn snapshot_ready(&mut self, now: Now, out: &mut Effects) {
        let due = &self.snapshots.due;
        if self.last_applied >= due.applied || self.log.bytes() >= due.bytes || now.mono >= due.time {
            self.snapshot_if_due(now, out);
        }
    }

    #[inline(never)]
    fn snapshot_if_due(&mut self, now: Now, out: &mut Effects) {
        let settings = &self.config.snapshots;
        let applied = self.last_applied.0.saturating_sub(self.snapshots.index().0);
        if applied == 0 {
            return;
        }
        let grown = self.log.bytes().saturating_sub(self.snapshots.retained_bytes);
        let age = now.mono - self.snapshots.since;
        let reason = if settings.threshold > 0 && applied >= u64::from(settings.threshold) {
            SnapshotReason::Entries(applied)
        } else if settings.threshold_bytes > 0 && grown >= u64::from(settings.threshold_bytes) {
            SnapshotReason::Bytes(grown)
        } else if settings.interval.0 > 0 && age >= settings.interval {
            SnapshotReason::Interval(age)
        } else {
            return;
        };
        self.request_snapshot(reason, out);
    }

    /// Requests a snapshot from the executor, unless one is in progress or nothing has been applied since the last one.
    pub(crate) fn request_snapshot(&mut self, reason: SnapshotReason, out: &mut Effects) {
        let index = self.last_applied;
        let previous = self.snapshots.index();
        if self.snapshots.in_progress.is_some() || self.snapshots.is_installing() || index <= previous {
            return;
        }
        self.snapshots.in_progress = Some(index);
        out.note(|| Event::SnapshotStarted { index, previous, reason });
        out.snapshot(index);
    }

    /// Persists a finished snapshot and compacts the log in the same write. A tail of entries is retained, because
    /// otherwise even a slightly lagging follower would need a snapshot.
    pub(crate) fn on_snapshot_taken(
        &mut self,
        now: Now,
        index: LogIndex,
        digest: Digest,
        data: Blob,
        out: &mut Effects,
    ) {
        if self.snapshots.in_progress.take().is_none() {
            return;
        }
        if index <= self.snapshots.index() {
            return; // A newer one was installed meanwhile.
        }
        let Some(meta) = self.meta_at(index, digest, self.extensions.subscription) else {
            out.check(false, "a snapshot's last entry is applied and in the log");
            return;
        };
        // The snapshot proves that `index` has been applied, even if the executor has not reported that yet.
        self.last_applied = self.last_applied.max(index);
        let bytes = data.len() as u64;
        let settings = &self.config.snapshots;
        let limit = bytes + u64::from(settings.catch_up_bytes);
        let mut positions = self.catch_up_positions();
        if self.snapshots.exporter().is_some() {
            // An export is expensive, so the tail reaches back to the previous snapshot.
            positions.push(self.snapshots.index());
        }
        let base = self.log.compaction_point(index, settings.retained_entries, &positions, limit);
        // The log may have overtaken a transfer that an earlier leader left unfinished.
        self.snapshots.incoming.take_if(|incoming| incoming.assembly.meta().index <= index);
        let known = self.log.last_index();
        let dropped = self.log.compact(base);
        self.store_snapshot(now, Arc::new(Snapshot { meta, data }), base, known);
        out.note(|| Event::LogCompacted { snapshot: index, bytes, base: base.index, dropped });
    }

    /// Builds snapshot metadata for `index`, which may be ahead of the last reported applied index. Returns `None` if
    /// the executor was never asked to apply `index`, or the entry is no longer in the log.
    pub(crate) fn meta_at(
        &self,
        index: LogIndex,
        digest: Digest,
        subscription: Option<Digest>,
    ) -> Option<SnapshotMeta> {
        if index > self.apply_requested {
            return None;
        }
        let entry = self.log.get(index)?;
        let membership = self.members.at(index).clone();
        Some(SnapshotMeta { index, term: entry.term, log_time: entry.log_time, membership, digest, subscription })
    }

    /// Makes `snapshot` the latest one and adds it to this step's write.
    fn store_snapshot(&mut self, now: Now, snapshot: Arc<Snapshot>, base: LogBase, known: LogIndex) -> WriteId {
        self.snapshots.since = now.mono;
        self.snapshots.retained_bytes = self.log.bytes();
        self.snapshots.latest = Some(Arc::clone(&snapshot));
        self.snapshots.reset_thresholds(&self.config.snapshots);
        self.extensions.subscription = snapshot.meta.subscription;
        self.persist.compacted(snapshot, base, known)
    }

    /// Handles an InstallSnapshot RPC (Figure 13). The log and state machine are only replaced once all chunks have
    /// arrived.
    ///
    /// The steps have the figure's numbers, but two run earlier. Step 6 precedes step 2, which saves a needless
    /// transfer. Step 7 precedes step 5 in memory, and both reach the disk in one write.
    pub(crate) fn on_install_snapshot(
        &mut self,
        now: Now,
        leader: NodeId,
        install: &InstallSnapshot,
        out: &mut Effects,
    ) {
        let index = install.meta.index;
        let term = install.meta.term;

        // 1. Reject a leader of an earlier term.
        let is_current = install.term >= self.hard.current_term;
        explain!(out, "snapshot.term", is_current, [install.term, self.hard.current_term]);
        if !is_current {
            self.salvage_chunk(install);
            out.note(|| Event::MessageIgnored { from: leader, reason: IgnoreReason::StaleTerm });
            return self.reply_to_chunk(leader, (index, 0), InstallOutcome::StaleTerm, LogIndex::ZERO, out);
        }

        let well_formed = install.meta.membership.is_well_formed();
        if index == LogIndex::ZERO || term > install.term || index >= LogIndex::MAX || !well_formed {
            return ignore(leader, IgnoreReason::Malformed, out);
        }

        // Each chunk shows that the leader is alive, and resets the election timer.
        if !self.follow(now, leader, out) {
            return;
        }
        explain!(out, "snapshot.follow", true, [leader, self.timeout_ms()]);

        let is_same_subscription = install.meta.subscription == self.extensions.subscription;
        if !is_same_subscription && !self.may_reset_store(&install.meta) {
            return ignore(leader, IgnoreReason::PartialStore, out);
        }
        let is_on_disk = self.snapshots.exporter().is_some();
        if is_on_disk && self.last_applied < self.snapshots.index() {
            // Installing an export can take minutes.
            let offset = if index == self.snapshots.index() { install.total } else { 0 };
            return self.await_export(leader, install, offset, out);
        }

        // A delayed snapshot must not take the state machine back.
        let is_newer = index > self.commit_index;
        explain!(out, "snapshot.newer", self.checked(is_newer, Rule::StaleSnapshotIgnored), [index, self.commit_index]);
        if !is_newer && self.on(Rule::StaleSnapshotIgnored) {
            return self.skip_snapshot(leader, install, out);
        }

        // 6. If the log has the snapshot's last entry, keep the log. Checking this first saves the transfer.
        let found = self.log.term_at(index);
        let is_missing = found != Some(term);
        explain!(out, "snapshot.missing", self.checked(is_missing, Rule::SnapshotKeepsNewerLog), [index, term, found]);
        if !is_missing && self.on(Rule::SnapshotKeepsNewerLog) {
            return self.skip_snapshot(leader, install, out);
        }

        if is_on_disk && install.total == 0 {
            // The leader has only a marker. The reply makes it export its state.
            return self.await_export(leader, install, 0, out);
        }

        // 2, 3. Begin a file for the first chunk, and add each chunk at its offset.
        let Some(offset) = self.accept_chunk(leader, install, out) else { return };

        // 4. Until the snapshot is complete, reply and wait for more chunks.
        let complete = self.snapshots.incoming.take_if(|incoming| incoming.assembly.is_fully_received());
        let snapshot = complete.and_then(|incoming| incoming.assembly.finish());
        explain!(out, "snapshot.done", snapshot.is_some(), [offset, install.total]);
        let Some(snapshot) = snapshot else {
            let outcome = InstallOutcome::Received { offset };
            return self.reply_to_chunk(leader, (index, install.round), outcome, LogIndex::ZERO, out);
        };

        // 5, 7. Replace the log with the snapshot. Step 8 follows the write, in `restore_after`.
        self.install(now, leader, install.round, snapshot, out);
    }

    /// Keeps the data of a rejected chunk if it belongs to the incoming snapshot. Only a current leader can have that
    /// snapshot installed.
    ///
    /// On a slow link, an election overtakes the chunks that are queued. Without them, a transfer would never end if
    /// elections came more often than the queue drains.
    fn salvage_chunk(&mut self, install: &InstallSnapshot) {
        let settings = self.config.snapshots;
        if let Some(incoming) = &mut self.snapshots.incoming
            && incoming.has_bytes_of(install)
        {
            incoming.assembly.add(install.offset, &install.data, settings.chunks_in_flight, settings.chunk_bytes);
        }
    }

    /// Acknowledges a snapshot whose entries the node already has. The snapshot proves that they are committed.
    fn skip_snapshot(&mut self, leader: NodeId, install: &InstallSnapshot, out: &mut Effects) {
        let index = install.meta.index;
        self.drop_chunks(leader, None, out);
        out.note(|| Event::SnapshotNotNeeded { leader, index, commit: self.commit_index });
        self.commit_to(index, CommitReason::LeaderCommit(leader), out);
        self.reply_to_chunk(leader, (index, install.round), InstallOutcome::Installed, index, out);
    }

    /// Replies while a state on disk is being exported or installed.
    fn await_export(&self, leader: NodeId, install: &InstallSnapshot, offset: u64, out: &mut Effects) {
        // The transfer stays open, so that the leader retains its log and sends no entries.
        explain!(out, "snapshot.export", false, []);
        let outcome = InstallOutcome::Received { offset };
        self.reply_to_chunk(leader, (install.meta.index, install.round), outcome, LogIndex::ZERO, out);
    }

    /// Adds a chunk to the incoming snapshot and returns the number of bytes received. A different snapshot replaces
    /// the incoming one if it has a higher index or comes from a newer leader.
    fn accept_chunk(&mut self, leader: NodeId, install: &InstallSnapshot, out: &mut Effects) -> Option<u64> {
        let known = self.snapshots.incoming.as_ref();
        let settings = self.config.snapshots;
        let same = known.is_some_and(|incoming| incoming.has_bytes_of(install));
        let older = known.is_some_and(|incoming| {
            install.term <= incoming.term && install.meta.index <= incoming.assembly.meta().index
        });
        // A leader may export the state at one index twice, with different bytes.
        let is_new_export = self.snapshots.exporter().is_some()
            && known.is_some_and(|incoming| install.meta.index == incoming.assembly.meta().index);
        if !same && older && !is_new_export {
            ignore(leader, IgnoreReason::Outdated, out);
            return None;
        }

        // 2. The first chunk of a snapshot begins a new file.
        if !same {
            let spool = self.snapshots.spool.clone();
            let assembly = SnapshotReceiver::new(install.meta.clone(), install.total, settings.max_bytes, spool);
            let Some(assembly) = assembly else {
                ignore(leader, IgnoreReason::TooLarge, out);
                return None;
            };
            self.drop_chunks(leader, Some(install.meta.index), out);
            self.snapshots.incoming =
                Some(IncomingSnapshot { term: install.term, checksum: install.checksum, assembly });
        }
        explain!(out, "snapshot.create", !same, [install.total]);

        // 3. Add the chunk at its offset.
        let incoming = self.snapshots.incoming.as_mut()?;
        incoming.term = install.term;
        explain!(out, "snapshot.write", !install.data.is_empty(), [install.offset, install.data.len()]);
        incoming.assembly.add(install.offset, &install.data, settings.chunks_in_flight, settings.chunk_bytes);
        Some(incoming.assembly.offset())
    }

    /// Discards the partially received snapshot, if any.
    fn drop_chunks(&mut self, leader: NodeId, by: Option<LogIndex>, out: &mut Effects) {
        if let Some(IncomingSnapshot { assembly, .. }) = self.snapshots.incoming.take() {
            let index = assembly.meta().index;
            let received = assembly.offset();
            out.note(|| Event::SnapshotPartsDropped { leader, index, received, by });
        }
    }

    /// Replaces the log with a complete snapshot (Figure 13, steps 5 and 7). The state machine is restored only once
    /// the snapshot is durable, so that a restart finds either the old log and state or the new ones.
    fn install(&mut self, now: Now, leader: NodeId, round: u64, snapshot: Snapshot, out: &mut Effects) {
        let base = snapshot.meta.base();
        let bytes = snapshot.data.len() as u64;
        let committed = self.commit_index;
        let superseded = self.log.last_index();

        // 7. Discard the log. Its entries are covered by the snapshot, or conflict with it.
        explain!(out, "snapshot.discard", true, [superseded]);
        if !self.on(Rule::SnapshotKeepsNewerLog) && self.log.last_index() > base.index {
            self.remove_from(leader, base.index.next().max(self.log.base().index.next()), out);
        }
        self.log.compact(base);

        // 5. Save the snapshot and its configuration in place of any older one, in the same write.
        explain!(out, "snapshot.save", true, [base.index, base.term]);
        self.members = ConfigHistory::starting_with(base.index, snapshot.meta.membership.clone(), &self.log);
        let write_id = self.store_snapshot(now, Arc::new(snapshot), base, committed);
        self.snapshots.installing = Some((write_id, base.index));

        out.note(|| Event::SnapshotAccepted { leader, last: (base.index, base.term), bytes, superseded });
        self.on_members_changed(out);
        self.commit_index = self.commit_index.min(self.log.last_index());
        self.commit_to(base.index, CommitReason::LeaderCommit(leader), out);
        if self.snapshots.exporter().is_some() {
            return; // The first heartbeat after the installation gets the reply.
        }
        let promised = if self.on(Rule::SnapshotDurableBeforeReply) { base.index } else { LogIndex::ZERO };
        self.reply_to_chunk(leader, (base.index, round), InstallOutcome::Installed, promised, out);
    }

    /// Replies once the log is durable up to `promised`. The leader never resends a snapshot that was acknowledged as
    /// installed, so a follower that lost it would be stuck.
    fn reply_to_chunk(
        &self,
        leader: NodeId,
        (index, round): (LogIndex, u64),
        outcome: InstallOutcome,
        promised: LogIndex,
        out: &mut Effects,
    ) {
        let after = if promised == LogIndex::ZERO && outcome == InstallOutcome::Installed {
            None
        } else {
            self.persist.barrier(promised)
        };
        let reply = InstallSnapshotReply {
            term: self.hard.current_term,
            index,
            outcome,
            round,
            promise: self.extensions.promise(),
        };
        out.send(leader, Message::InstallSnapshotReply(reply), after);
    }

    /// Restores the state machine from a received snapshot once that is durable.
    #[inline]
    pub(crate) fn restore_ready(&mut self, out: &mut Effects) {
        if let Some((write_id, index)) = self.snapshots.installing {
            self.restore_after(write_id, index, out);
        }
    }

    /// Completes InstallSnapshot (Figure 13).
    #[inline(never)]
    fn restore_after(&mut self, write_id: WriteId, index: LogIndex, out: &mut Effects) {
        // 8. Once the snapshot is durable, reset the state machine from it.
        if self.persist.is_complete(write_id) {
            explain!(out, "restore.state", true, [index]);
            self.snapshots.installing = None;
            self.apply_requested = index;
            out.note(|| Event::SnapshotRestored { index });
            out.restore(index);
        }
    }

    /// Drops entries of a delayed request that are already covered by the snapshot. They are committed, so they must
    /// match the leader's (Leader Completeness) and need no consistency check.
    pub(crate) fn skip_compacted(&self, append: &mut AppendEntries, out: &mut Effects) {
        let base = self.log.base();
        if append.prev_log_index < base.index {
            explain!(out, "append.compacted", true, [append.prev_log_index, base.index]);
            append.entries.skip(append.entries.iter().take_while(|entry| entry.index <= base.index).count());
            append.prev_log_index = base.index;
            append.prev_log_term = base.term;
        }
    }
}
