//! Catch-up by snapshot: the leader's side.
//!
//! If a follower needs entries that have been compacted, the leader sends its snapshot in chunks (Raft paper §7). This
//! implementation adds the following, so that a follower catches up while clients keep writing:
//! * Chunks are pipelined within a window. The receiver reports how many bytes it has, so an interrupted transfer can
//!   resume, also under a new leader that has the same snapshot.
//! * During a transfer, heartbeats are empty chunks that poll the receiver's offset. A chunk counts as lost only if the
//!   reply to a later heartbeat round lacks it, so a slow link causes no retransmissions.
//! * A transfer that starts again at byte 0 takes the newest snapshot. A transfer that makes progress keeps its
//!   snapshot, because it might otherwise never finish.
//! * The leader retains the log after that snapshot until the follower has caught up (`raft.catch-up-retains-log`).
//!   `Log::compaction_point` states the bound.
//! * If the state is on disk, a transfer starts with the marker, which has no chunks. It switches to an export once the
//!   follower responds, so a dead follower costs nothing.
//!
//! `snapshot` has the follower's side.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::explain;
use quorumscope_base::internal::{SendWindow, catch_up_deadline};
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::snapshot::{Exporter, Snapshot};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, Term};

use crate::extensions::flow_control::{Mode, OutgoingSnapshot, Retention};
use crate::message::{AppendEntries, InstallOutcome, InstallSnapshot, InstallSnapshotReply, Message};
use crate::report::ignore;
use crate::state::{Progress, Role};
use crate::{Effects, Event, IgnoreReason, Raft};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Starts a snapshot transfer to a follower whose next entry has been compacted.
    #[inline(never)]
    pub(crate) fn start_transfer(&mut self, position: usize, out: &mut Effects) {
        if self.edge_at(position).is_some() {
            return self.project_for(position, out);
        }
        let Some(snapshot) = self.snapshots.latest.clone() else {
            out.check(false, "compacted entries are covered by a snapshot");
            return;
        };
        self.transfer(position, snapshot, out);
    }

    /// Replaces the follower's transfer with one of the newest snapshot.
    fn restart_transfer(&mut self, position: usize, out: &mut Effects) {
        let Some(progress) = self.progress_at(position) else { return };
        progress.flow.mode = Mode::Probe { sent: false };
        self.start_transfer(position, out);
    }

    /// Switches the follower to `Mode::Snapshot` and sends the first chunk.
    pub(crate) fn transfer(&mut self, position: usize, snapshot: Arc<Snapshot>, out: &mut Effects) {
        let base = self.log.base().index;
        let Some(progress) = self.progress_at(position) else { return };
        let follower = progress.node;
        let next = progress.next_index;
        let index = snapshot.meta.index;
        let bytes = snapshot.data.len() as u64;

        // The snapshot takes the place of the entries that the leader no longer has (§7).
        explain!(out, "catch-up.snapshot", true, [follower, next, index]);
        progress.flow.mode =
            Mode::Snapshot(Box::new(OutgoingSnapshot { snapshot, window: SendWindow::starting_at(0) }));
        out.note(|| match &progress.flow.edge {
            None => Event::SnapshotTransferStarted { follower, next, base, index, bytes },
            Some(edge) => Event::ProjectionSent { edge: edge.node, index, bytes },
        });
        // Only the first chunk leaves now, and its delay says little about the link.
        self.send_chunks(position, MonoTime(0), out);
    }

    /// Fills the follower's window with chunks. If the data is not available yet, the next reply triggers a retry.
    /// Chunks that are acknowledged before `due` grow the window.
    fn send_chunks(&mut self, position: usize, due: MonoTime, out: &mut Effects) {
        let term = self.hard.current_term;
        let round = self.round();
        let settings = self.config.snapshots;
        let Some(progress) = self.progress_at(position) else { return };
        let Mode::Snapshot(sending) = &mut progress.flow.mode else { return };
        while let Some(offset) = sending.window.next_start(settings.chunks_in_flight)
            && let Some(data) = sending.snapshot.data.try_read_chunk(offset, settings.chunk_bytes)
            && !data.is_empty()
        {
            sending.window.on_sent(offset + data.len() as u64, round, due);
            out.send(progress.node, chunk(&sending.snapshot, term, round, offset, data), None);
        }
    }

    /// Sends an empty chunk as a heartbeat during a transfer. The reply reports the follower's offset, which reveals
    /// lost chunks. Without this, message loss could leave the follower stuck in `Mode::Snapshot`.
    pub(crate) fn poll_offset(&mut self, position: usize, out: &mut Effects) {
        let term = self.hard.current_term;
        let round = self.round();
        let retries = self.on(Rule::SnapshotRetry);
        let Some(progress) = self.progress_at(position) else { return };
        let Mode::Snapshot(sending) = &mut progress.flow.mode else { return };
        let heartbeat = if retries {
            chunk(&sending.snapshot, term, round, sending.window.acknowledged(), Bytes::new())
        } else {
            Message::AppendEntries(AppendEntries {
                term,
                prev_log_index: LogIndex::ZERO,
                prev_log_term: Term(0),
                entries: quorumscope_base::entry::Entries::new(),
                leader_commit: LogIndex::ZERO,
                round: 0,
            })
        };
        out.send(progress.node, heartbeat, None);
    }

    /// Handles a reply to InstallSnapshot (§7).
    pub(crate) fn on_install_snapshot_reply(
        &mut self,
        now: Now,
        follower: NodeId,
        reply: &InstallSnapshotReply,
        out: &mut Effects,
    ) {
        if reply.term < self.hard.current_term {
            return ignore(follower, IgnoreReason::StaleTerm, out);
        }
        let position = self.on_contact(now, follower, reply.round, reply.promise);
        let until = catch_up_deadline(now.mono, self.config.election_timeout.1);
        let mut was_silent = false;
        if let Some((_, progress)) = self.progress_of(follower)
            && let Mode::Snapshot(sending) = &progress.flow.mode
        {
            was_silent = progress.flow.retention.replace(Retention { until, matched: progress.match_index }).is_none();
            if reply.outcome == InstallOutcome::Installed && sending.snapshot.meta.index == reply.index {
                // If the log has been compacted further in the meantime, another transfer starts immediately.
                progress.flow.mode = Mode::Probe { sent: false };
                out.note(|| Event::SnapshotTransferEnded { follower, index: reply.index });
            }
        }

        // Continue with the next chunks, or with the entries after the snapshot.
        explain!(out, "snapshot-reply.done", reply.outcome == InstallOutcome::Installed, [follower, reply.index]);
        match reply.outcome {
            InstallOutcome::Received { offset } => self.on_received(now, follower, reply, offset, was_silent, out),
            InstallOutcome::Installed => self.on_matched(follower, position, reply.index, out),
            // This reply carries the follower's newer term, which `observe_term` has already adopted.
            InstallOutcome::StaleTerm => {}
        }
    }

    /// Advances or rewinds the follower's window, and fills it. `was_silent` is whether the log was not retained for
    /// the follower until this reply.
    fn on_received(
        &mut self,
        now: Now,
        follower: NodeId,
        reply: &InstallSnapshotReply,
        offset: u64,
        was_silent: bool,
        out: &mut Effects,
    ) {
        let round = self.round();
        let base = self.log.base().index;
        let newest = self.snapshots.index();
        let is_on_disk = self.snapshots.exporter().is_some();
        let horizon = if self.on(Rule::SnapshotRetry) { reply.round } else { 0 };
        let Some((position, progress)) = self.progress_of(follower) else {
            return ignore(follower, IgnoreReason::WrongRole, out);
        };
        let Mode::Snapshot(sending) = &mut progress.flow.mode else {
            return ignore(follower, IgnoreReason::Outdated, out);
        };
        let index = sending.snapshot.meta.index;
        let is_marker = is_on_disk && sending.snapshot.data.is_empty();
        if (was_silent || is_marker) && index < base {
            // The follower would need another snapshot after this one.
            return self.restart_transfer(position, out);
        }
        if reply.index != index || offset > sending.snapshot.data.len() as u64 {
            return ignore(follower, IgnoreReason::Outdated, out);
        }
        if sending.window.on_ack(now.mono, offset, round, horizon) {
            if offset == 0 && index < newest {
                return self.restart_transfer(position, out);
            }
            out.note(|| Event::SnapshotTransferResumed { follower, index, offset });
        }
        if is_marker
            && let Some(exporter) = self.snapshots.exporter()
            && let Some(export) = exporter.export(base)
        {
            return self.transfer(position, export, out);
        }
        self.send_chunks(position, now.mono + self.config.election_timeout.1, out);
    }

    /// Ends log retention for followers that have caught up or are silent, and releases the outdated snapshots of
    /// silent followers. Called on every heartbeat, which keeps this work off the replication path.
    pub(crate) fn update_retention(&mut self, now: Now, out: &mut Effects) {
        let commit = self.commit_index;
        let base = self.log.base().index;
        let retries = self.on(Rule::SnapshotRetry);
        let until = catch_up_deadline(now.mono, self.config.election_timeout.1);
        for position in 0.. {
            let Some(progress) = self.progress_at(position) else { return };
            let matched = progress.match_index;
            progress.flow.retention = match progress.flow.retention {
                Some(_) if matched >= commit => None,
                Some(retention) if matched > retention.matched => Some(Retention { until, matched }),
                retention => retention.filter(|retention| now.mono < retention.until),
            };
            let is_outdated =
                matches!(&progress.flow.mode, Mode::Snapshot(sending) if sending.snapshot.meta.index < base);
            // A projection is expensive, so an edge gets a new one only once it responds.
            if is_outdated && progress.flow.retention.is_none() && progress.flow.edge.is_none() && retries {
                self.restart_transfer(position, out);
            }
        }
    }

    /// Returns, for each follower that is catching up, the index after which it needs the log.
    #[must_use]
    pub fn catch_up_positions(&self) -> Vec<LogIndex> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let export_has_failed = self.snapshots.exporter().is_some_and(Exporter::has_failed);
        let position = |progress: &Progress| match &progress.flow.mode {
            Mode::Snapshot(sending) if export_has_failed && sending.snapshot.data.is_empty() => None,
            Mode::Snapshot(sending) => Some(sending.snapshot.meta.index),
            Mode::Probe { .. } | Mode::Replicate => Some(progress.match_index),
        };
        let retains = self.on(Rule::CatchUpRetainsLog);
        leader
            .progress
            .iter()
            .filter(|progress| retains && progress.flow.retention.is_some())
            .filter_map(position)
            .collect()
    }
}

fn chunk(snapshot: &Snapshot, term: Term, round: u64, offset: u64, data: Bytes) -> Message {
    let meta = snapshot.meta.clone();
    let total = snapshot.data.len() as u64;
    let checksum = snapshot.data.checksum();
    Message::InstallSnapshot(Box::new(InstallSnapshot { term, meta, total, checksum, offset, data, round }))
}
