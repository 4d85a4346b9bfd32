//! Handles low disk space on a key-value node.
//!
//! The node rejects writes that add data before proposing them, takes snapshots to compact the log, and transfers
//! leadership to a peer with free space.
//!
//! A Byzantine replica cannot take a snapshot on demand, because checkpoints occur after a fixed number of batches.
//! Instead it proposes *fillers* (dummy reads) one at a time until it reaches a checkpoint. It cannot transfer
//! leadership either. If its disk fills up, a view change replaces it.

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::quorum;
use quorumscope_core::record::Role;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::disk_pressure::RECLAIM_INTERVAL;
use super::event_loop::EventLoop;
use super::handle::{BARRIER_KEY, ExecuteResponse};
use super::packet::Packet;
use super::propose::ProposeError;
use super::protocols::NativeProtocol;
use crate::net::peers::Peers;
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
    next_transfer: MonoTime,
    transfers: usize,
    /// The applied index and the snapshot index at the last check.
    seen: (LogIndex, LogIndex),
    /// The last applied entry that may have changed the state, and the number of checkpoints since then.
    changed: (LogIndex, u8),
    /// Receives the response to the in-flight filler.
    filler: Option<oneshot::Receiver<Result<ExecuteResponse, ProposeError>>>,
}

impl<P: NativeProtocol> EventLoop<P> {
    /// Whether there is space to propose a command that adds `bytes`. Always true on a Raft or Paxos follower that
    /// knows the leader, because it only redirects.
    pub(super) fn admits(&self, bytes: usize) -> bool {
        let (voters, is_byzantine) = (&self.members().voters, self.signer.is_some());
        let quorum = if is_byzantine { quorum::byzantine_quorum } else { quorum::majority }(voters.len() as u32);
        let redirects = !is_byzantine && self.monitor.status.leader.is_some_and(|leader| leader != self.node);
        redirects || !self.is_over_quota() && !self.pressure.lacks_quorum(voters, quorum) && self.disk.admit(bytes)
    }

    /// Whether a write has been blocked on disk space for so long that the node has stopped accepting input.
    pub(super) fn is_stalled(&self) -> bool {
        self.disk.is_stalled() && self.writer.oldest_wait(self.clock.now().mono) >= SLOW_DISK
    }

    /// Notifies peers of the disk's state and, if space is low, transfers leadership and compacts the log.
    pub(super) fn check_disk_space(&mut self, now: MonoTime) {
        let (has_space, peers) = (self.disk.has_free_space(), self.peers.as_ref());
        for peer in self.pressure.poll(now, has_space, || connected(peers)) {
            peers.map(|peers| peers.send(*peer, Packet::<P::Message>::Room(has_space).encode()));
        }
        if self.signer.is_some() {
            return self.fill(now);
        }
        if self.monitor.status.role == Role::Leader && now >= self.work.reclaim.next_transfer {
            self.yield_leadership(now);
        }
        // Only a snapshot frees log space and reveals that deletes have shrunk the state.
        if self.needs_reclaim(now) {
            self.work.reclaim.next = now + RECLAIM_INTERVAL;
            self.executor.on_snapshot_request();
        }
    }

    /// Handles a peer's disk space notice.
    pub(super) fn on_disk_notice(&mut self, from: NodeId, has_space: bool) {
        self.pressure.on_notice(self.clock.now().mono, from, has_space, connected(self.peers.as_ref()));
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

    fn yield_leadership(&mut self, now: MonoTime) {
        let successors = self.pressure.successors(now, &self.executor.members().voters);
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
        if self.work.reclaim.filler.is_some() || !self.needs_reclaim(now) || self.rejection().is_some() {
            return;
        }
        let (applied, saved, filler) = (self.executor.applied(), self.snapshot_index(), filler().encode());
        let ReclaimState { seen, changed, .. } = &mut self.work.reclaim;
        let entries =
            (seen.0.0.max(saved.0) + 1..=applied.0).rev().filter_map(|at| self.executor.log().get(LogIndex(at)));
        let last_change = entries.into_iter().find(|entry| !is_filler(*entry, &filler)).map(|entry| entry.index);
        // Entries compacted since the last check cannot be inspected, so assume that they changed the state.
        if let Some(index) = last_change.or((seen.0 < saved).then_some(saved)) {
            *changed = (index, 0);
        }
        changed.1 = changed.1.saturating_add(u8::from(saved > seen.1 && saved >= changed.0));
        *seen = (applied, saved);
        let usage = self.disk.usage();
        if changed.1 < CHECKPOINTS && usage.log_bytes + usage.snapshot_bytes > FILLERS_BYTES {
            let (caller, response) = oneshot::channel();
            self.gateway.execute(now, filler, None, caller);
            self.work.reclaim.filler = Some(response);
        }
    }
}

fn filler() -> Operation {
    Operation::Get { key: BARRIER_KEY.into() }
}

fn is_filler(entry: EntryRef<'_>, filler: &[u8]) -> bool {
    entry.kind == EntryKind::Command
        && matches!(Payload::decode(entry.payload), Some(Payload::Command { command, .. }) if *command == *filler)
}

/// Returns the currently connected peers.
pub(crate) fn connected(peers: Option<&Peers>) -> Vec<NodeId> {
    peers.into_iter().flat_map(Peers::list).filter(|peer| peer.connected).map(|peer| peer.node).collect()
}
