//! Handles low disk space on a replica.
//!
//! The node rejects writes that add data before proposing them, takes snapshots to compact the log, and transfers
//! leadership to a peer with free space. On a node with several groups, leadership moves through Raft's preferred
//! leaders, which waits until the leader is idle and a peer has caught up.
//!
//! A Byzantine replica can store only a stable checkpoint, and checkpoints occur after a fixed number of batches. So it
//! also proposes *fillers* (no-op commands) one at a time until it reaches a checkpoint. It cannot transfer leadership
//! either. If its disk fills up, a view change replaces it.

use core::time::Duration;

use super::Driver;
use super::disk_pressure::DiskPressure;
use super::interface::{Context, Output, Packet, ProtocolFamily};
use super::request::{Command, RequestId};
use crate::entry::{EntryKind, EntryRef};
use crate::machine::session::Payload;
use crate::quorum;
use crate::types::{LogIndex, MonoTime, NodeId, TimeDelta};

/// A node with one group rejects commands that add data once its snapshot exceeds this size.
/// Followers accept snapshots of up to twice this size.
pub const STATE_QUOTA_BYTES: u32 = 1 << 30;

/// A write that has waited this long counts as slow. If it waits for disk space, the node stops accepting input.
pub const SLOW_DISK: Duration = Duration::from_secs(1);

/// Minimum delay between snapshots triggered by low disk space.
const RECLAIM_INTERVAL: TimeDelta = TimeDelta::from_secs(1);

/// Interval between leadership transfer attempts while disk space is low. Each attempt targets the next successor.
const TRANSFER_INTERVAL: TimeDelta = TimeDelta::from_secs(2);

/// Checkpoints needed to reclaim space. The first shrinks the state, but its last segment may hold later entries, so
/// only the second frees the log.
const CHECKPOINTS_TO_RECLAIM: u8 = 2;

/// Approximate bytes written by the fillers for one checkpoint. Fillers cannot shrink a store smaller than this.
const FILLER_BYTES_PER_CHECKPOINT: u64 = 2 << 20;

/// The state of disk space reclamation.
#[derive(Clone, Debug, Default)]
pub(super) struct ReclaimState {
    /// When low disk space last triggered a snapshot.
    last_snapshot_request: Option<MonoTime>,
    next_transfer: MonoTime,
    transfer_attempts: usize,
    /// The applied index and the snapshot index at the last check.
    seen_applied: LogIndex,
    seen_snapshot: LogIndex,
    /// The last applied entry that may have changed the state, and the number of checkpoints stored since then.
    last_change: LogIndex,
    checkpoints_since_change: u8,
    is_filler_pending: bool,
}

impl ReclaimState {
    /// Updates `last_change` and `checkpoints_since_change` from the entries that were applied since the last call.
    fn track_changes(&mut self, cx: &Context<'_>) {
        let snapshot_index = cx.snapshots.index;
        let unseen_indexes = self.seen_applied.max(snapshot_index).next().0..=cx.applied.0;
        let mut newest_first = unseen_indexes.rev().filter_map(|index| cx.log.get(LogIndex(index)));
        let changed_at = match newest_first.find(|entry| !is_filler(*entry)) {
            Some(entry) => Some(entry.index),
            // Entries compacted since the last check cannot be inspected, so assume that they changed the state.
            None if self.seen_applied < snapshot_index => Some(snapshot_index),
            None => None,
        };

        if let Some(index) = changed_at {
            self.last_change = index;
            self.checkpoints_since_change = 0;
        }
        if snapshot_index > self.seen_snapshot && snapshot_index >= self.last_change {
            self.checkpoints_since_change = self.checkpoints_since_change.saturating_add(1);
        }
        self.seen_applied = cx.applied;
        self.seen_snapshot = snapshot_index;
    }
}

impl Context<'_> {
    /// Whether a write has been blocked on disk space for so long that the node has stopped accepting input.
    pub(super) fn is_out_of_space(&self) -> bool {
        self.disk_wait >= SLOW_DISK && self.host.is_disk_blocked()
    }
}

impl Driver {
    /// Whether this replica and a quorum have the disk space for a command that adds `bytes`. If so, reserves it.
    #[must_use]
    pub fn has_space(&self, cx: &Context<'_>, pressure: &DiskPressure, bytes: usize) -> bool {
        let voter_count = cx.voters.len() as u32;
        let quorum =
            if self.is_byzantine() { quorum::byzantine_quorum(voter_count) } else { quorum::majority(voter_count) };
        !self.is_over_quota(cx) && !pressure.lacks_quorum(cx.voters, quorum) && cx.host.reserve_space(bytes)
    }

    /// Whether to accept a command that adds `bytes`. Always true on a Raft or Paxos follower that knows the leader,
    /// because it only redirects or forwards the command.
    pub(super) fn admits_data(&self, cx: &Context<'_>, pressure: &DiskPressure, bytes: usize) -> bool {
        let is_follower = !self.is_byzantine() && self.remote_leader(cx).is_some();
        is_follower || self.has_space(cx, pressure, bytes)
    }

    /// If disk space is low, transfers leadership and compacts the log.
    pub(super) fn check_disk_space(&mut self, cx: &Context<'_>, pressure: &DiskPressure) {
        if self.is_byzantine() {
            return self.propose_filler_if_needed(cx);
        }
        if let Some(usual_zones) = &self.settings.leader_zones {
            self.outputs.push_back(Output::PreferLeaders(pressure.leader_zones(cx.now, usual_zones, cx.voters)));
        } else if cx.is_leader() {
            self.yield_leadership(cx, &pressure.successors(cx.now, cx.voters));
        }

        let is_log_too_long =
            self.settings.log_limit_bytes.is_some_and(|limit| cx.log.bytes_after(cx.snapshots.index) > limit);
        // Only a snapshot frees log space and reveals that deletes have shrunk the state.
        if self.needs_reclaim(cx) || (is_log_too_long && !cx.snapshots.is_busy) {
            self.reclaim.last_snapshot_request = Some(cx.now);
            self.outputs.push_back(Output::TakeSnapshot);
        }
    }

    /// Starts an election at the leader's request. Paxos has no leadership transfer, so a peer starts a higher ballot.
    pub(super) fn on_take_over(&mut self, cx: &Context<'_>, pressure: &DiskPressure, from: NodeId) {
        if !self.is_byzantine() && cx.status.leader == Some(from) && !pressure.is_full(self.settings.node) {
            self.outputs.push_back(Output::StartElection);
        }
    }

    /// Proposes the next filler if more are needed. After a failure, the next sweep does.
    pub(super) fn on_filler_completed(&mut self, cx: &Context<'_>, has_committed: bool) {
        self.reclaim.is_filler_pending = false;
        if has_committed {
            // If a snapshot compacted this filler unseen, it would count as a change, and filling would never end.
            self.reclaim.track_changes(cx);
            self.propose_filler_if_needed(cx);
        }
    }

    fn is_over_quota(&self, cx: &Context<'_>) -> bool {
        let has_one_group = self.settings.leader_zones.is_none();
        has_one_group && cx.snapshots.bytes > STATE_QUOTA_BYTES.into()
    }

    fn needs_reclaim(&self, cx: &Context<'_>) -> bool {
        let last_attempt = self.reclaim.last_snapshot_request.max(cx.snapshots.finished);
        let is_due = last_attempt.is_none_or(|last_attempt| cx.now - last_attempt >= RECLAIM_INTERVAL);
        let is_possible = !cx.snapshots.is_busy && !cx.host.is_disk_blocked();
        is_due && is_possible && (cx.host.is_disk_tight() || self.is_over_quota(cx))
    }

    /// Offers leadership to the next of `successors`, unless the last offer is recent.
    pub(super) fn yield_leadership(&mut self, cx: &Context<'_>, successors: &[NodeId]) {
        if successors.is_empty() || cx.now < self.reclaim.next_transfer {
            return;
        }
        let successor = successors[self.reclaim.transfer_attempts % successors.len()];
        self.reclaim.transfer_attempts += 1;
        self.reclaim.next_transfer = cx.now + TRANSFER_INTERVAL;
        if self.settings.family == ProtocolFamily::Raft {
            self.outputs.push_back(Output::TransferLeadership(successor));
        } else {
            self.send(successor, Packet::TakeOver);
        }
    }

    fn propose_filler_if_needed(&mut self, cx: &Context<'_>) {
        // A snapshot that does not fit is staged again and again, until a checkpoint after some deletes replaces it.
        let oversized_checkpoint = if cx.snapshots.is_busy { cx.snapshots.oversized } else { None };
        if self.needs_reclaim(cx) {
            self.outputs.push_back(Output::TakeSnapshot);
        } else if oversized_checkpoint.is_none() || cx.host.is_disk_blocked() {
            return;
        }
        if self.reclaim.is_filler_pending || self.admit(cx, 0).is_err() {
            return;
        }

        self.reclaim.track_changes(cx);
        let needs_checkpoint = match oversized_checkpoint {
            // While no snapshot fits, the log only grows, so fillers stop at the first checkpoint after the last
            // change.
            Some(checkpoint) => checkpoint < self.reclaim.last_change,
            None => self.reclaim.checkpoints_since_change < CHECKPOINTS_TO_RECLAIM,
        };
        if needs_checkpoint && cx.host.stored_bytes() > FILLER_BYTES_PER_CHECKPOINT {
            self.gateway.execute(cx.now, Command::barrier(), None, RequestId::FILLER);
            self.reclaim.is_filler_pending = true;
        }
    }
}

fn is_filler(entry: EntryRef<'_>) -> bool {
    entry.kind == EntryKind::Command
        && matches!(Payload::decode(entry.payload), Some(Payload::Command { command, .. }) if command.is_empty())
}
