//! Handles low disk space on a replica.
//!
//! The node rejects writes that add data before proposing them, takes snapshots to compact the log, and transfers
//! leadership to a peer with free space. On a node with several groups, leadership moves through Raft's preferred
//! leaders, which waits until the leader is idle and a peer has caught up.
//!
//! A Byzantine replica can store only a stable checkpoint, and checkpoints occur after a fixed number of batches. So it
//! also proposes *fillers* (no-op commands) one at a time until it reaches a checkpoint. It cannot transfer leadership
//! either. If its disk fills up, a view change replaces it.

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::machine::session::Payload;
use quorumscope_core::quorum;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::disk_pressure::{DiskPressure, RECLAIM_INTERVAL};
use super::handle::{Command, CommandResponse};
use super::packet::Packet;
use super::propose::ProposeError;
use super::protocols::NativeProtocol;
use super::replica::Replica;
use crate::storage::writer::SLOW_DISK;

/// Interval between leadership transfer attempts while disk space is low. Each attempt targets the next successor.
const TRANSFER_INTERVAL: TimeDelta = TimeDelta::from_secs(2);

/// Checkpoints needed to reclaim space. The first shrinks the state, but its last segment may hold later entries, so
/// only the second frees the log.
const CHECKPOINTS: u8 = 2;

/// Approximate bytes written by the fillers for one checkpoint. Fillers cannot shrink a store smaller than this.
const FILLERS_BYTES: u64 = 2 << 20;

/// The state of disk space reclamation.
#[derive(Debug, Default)]
pub(super) struct ReclaimState {
    /// The earliest time at which low disk space may trigger another snapshot.
    pub(super) next: MonoTime,
    /// The preferred leaders while no node is low on disk space.
    pub(super) leader_zones: Vec<Vec<NodeId>>,
    next_transfer: MonoTime,
    transfers: usize,
    /// The applied index and the snapshot index at the last check.
    seen: (LogIndex, LogIndex),
    /// The last applied entry that may have changed the state, and the number of checkpoints since then.
    changed: (LogIndex, u8),
    /// Receives the response to the in-flight filler.
    filler: Option<oneshot::Receiver<Result<CommandResponse, ProposeError>>>,
}

impl<P: NativeProtocol> Replica<P> {
    /// Whether to accept a command that adds `bytes`. Always true on a Raft or Paxos follower that knows the leader,
    /// because it only redirects or forwards the command.
    pub(super) fn admits(&self, bytes: usize, pressure: &DiskPressure) -> bool {
        self.signer.is_none() && self.other_leader().is_some() || self.has_space(bytes, pressure)
    }

    /// Whether this replica and a quorum have the disk space for a command that adds `bytes`.
    pub(super) fn has_space(&self, bytes: usize, pressure: &DiskPressure) -> bool {
        let voters = &self.members().voters;
        let quorum = if P::IS_BYZANTINE { quorum::byzantine_quorum } else { quorum::majority }(voters.len() as u32);
        !self.is_over_quota() && !pressure.lacks_quorum(voters, quorum) && self.disk.admit(bytes)
    }

    /// Whether a write has been blocked on disk space for so long that the node has stopped accepting input.
    pub(super) fn is_stalled(&self) -> bool {
        self.disk.is_stalled() && self.writer.oldest_wait(self.clock.now().mono) >= SLOW_DISK
    }

    /// If disk space is low, transfers leadership and compacts the log.
    pub(super) fn check_disk_space(&mut self, now: MonoTime, pressure: &DiskPressure) {
        if self.signer.is_some() {
            return self.fill(now);
        }
        if self.group.is_some() {
            let zones = pressure.leader_zones(now, &self.work.reclaim.leader_zones, self.protocol().latest_voters());
            self.executor.configure(|protocol| protocol.set_preferred_leaders(zones));
        } else if self.is_leader() && now >= self.work.reclaim.next_transfer {
            self.yield_leadership(now, pressure);
        }
        // Only a snapshot frees log space and reveals that deletes have shrunk the state.
        if self.needs_reclaim(now) {
            self.work.reclaim.next = now + RECLAIM_INTERVAL;
            self.executor.on_snapshot_request();
        }
    }

    /// Starts an election at the leader's request. Paxos has no leadership transfer, so a peer starts a higher ballot.
    pub(super) fn on_take_over(&mut self, from: NodeId) {
        if self.signer.is_none() && self.monitor.status.leader == Some(from) && self.disk.has_free_space() {
            self.executor.on_timeout_request();
        }
    }

    /// Proposes the next filler if the previous one succeeded and more are needed. Returns whether filling continues.
    pub(super) fn keep_filling(&mut self) -> bool {
        let Some(response) = self.work.reclaim.filler.as_mut().map(oneshot::Receiver::try_recv) else { return false };
        if !matches!(response, Err(TryRecvError::Empty)) {
            self.work.reclaim.filler = None;
        }
        // After a failure, the next sweep retries.
        let goes_on = matches!(response, Ok(Ok(_))) && !self.work.paused;
        if goes_on {
            self.fill(self.clock.now().mono);
        }
        goes_on
    }

    fn needs_reclaim(&self, now: MonoTime) -> bool {
        let is_ready = !self.work.snapshotting && now >= self.work.reclaim.next && !self.disk.is_stalled();
        is_ready && (self.disk.is_tight() || self.is_over_quota())
    }

    fn yield_leadership(&mut self, now: MonoTime, pressure: &DiskPressure) {
        let successors = pressure.successors(now, &self.executor.members().voters);
        let Some(successor) = successors.get(self.work.reclaim.transfers % successors.len().max(1)).copied() else {
            return;
        };
        self.work.reclaim.transfers += 1;
        self.work.reclaim.next_transfer = now + TRANSFER_INTERVAL;
        if let (None, Some(peers)) = (self.transfer_leadership(successor), &self.peers) {
            peers.send(successor, Packet::<P::Message>::TakeOver.encode());
        }
    }

    fn fill(&mut self, now: MonoTime) {
        // A snapshot that does not fit is staged again and again, until a checkpoint after some deletes replaces it.
        let is_retrying = self.work.snapshotting && self.work.checkpoints.is_too_large;
        if self.needs_reclaim(now) {
            self.executor.on_snapshot_request();
        } else if !is_retrying || self.disk.is_stalled() {
            return;
        }
        if self.work.reclaim.filler.is_some() || self.rejection().is_some() {
            return;
        }
        let (applied, saved) = (self.executor.applied(), self.snapshot_index());
        let ReclaimState { seen, changed, .. } = &mut self.work.reclaim;
        let entries =
            (seen.0.0.max(saved.0) + 1..=applied.0).rev().filter_map(|at| self.executor.log().get(LogIndex(at)));
        let last_change = entries.into_iter().find(|entry| !is_filler(*entry)).map(|entry| entry.index);
        // Entries compacted since the last check cannot be inspected, so assume that they changed the state.
        if let Some(index) = last_change.or((seen.0 < saved).then_some(saved)) {
            *changed = (index, 0);
        }
        changed.1 = changed.1.saturating_add(u8::from(saved > seen.1 && saved >= changed.0));
        *seen = (applied, saved);
        let usage = self.disk.usage();
        // While no snapshot fits, the log only grows, so fillers stop at the first checkpoint after the last change.
        let needs_checkpoint =
            if is_retrying { self.work.checkpoints.index < changed.0 } else { changed.1 < CHECKPOINTS };
        if needs_checkpoint && usage.log_bytes + usage.snapshot_bytes > FILLERS_BYTES {
            let (caller, response) = oneshot::channel();
            self.gateway.execute(now, Command::barrier(), None, caller);
            self.work.reclaim.filler = Some(response);
        }
    }
}

fn is_filler(entry: EntryRef<'_>) -> bool {
    entry.kind == EntryKind::Command
        && matches!(Payload::decode(entry.payload), Some(Payload::Command { command, .. }) if command.is_empty())
}
