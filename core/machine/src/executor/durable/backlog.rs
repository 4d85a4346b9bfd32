//! Bounds the work that waits for a slow disk or a slow state machine.
//!
//! The *backlog* consists of the writes that are not yet durable and the deferred tasks of the state machine. A
//! protocol's windows do not bound it, because a follower can learn from a quorum of its peers without its own disk.
//!
//! Above the limit, the node drops its peers' messages and rejects requests. To the protocol this is message loss, and
//! it catches up afterwards. Timers keep running, so that a leader can step down. They cause writes too, so they are
//! suspended at twice the limit.
//!
//! A slow state machine must not cause an election. If the writes alone are within the limit, the node still receives
//! heartbeats and votes ([`Protocol::throttle`]), up to twice the limit.

use quorumscope_base::clocks::TOLERANCE;
use quorumscope_base::protocol::{EffectsOf, Input, Outcome, Protocol};
use quorumscope_base::storage::{Hard, Write};
use quorumscope_base::types::{MonoTime, Now};
use quorumscope_base::usage::BufferUsage;

use super::DurableExecutor;
use super::tasks::MachineTask;

/// The default limit of the backlog, in bytes.
pub const MAX_BACKLOG_BYTES: u64 = 64 << 20;

/// The size of a write or a task without its payloads, in bytes. Through it, the limit also bounds their number.
pub(super) const ITEM_OVERHEAD_BYTES: u64 = 1 << 10;

/// A step that begins below a limit is completed, and the work in progress can cause further items.
const ITEMS_OVER_LIMIT: u64 = 8;

/// The memory that a pending write keeps alive. A snapshot does not count, because the node holds it in any case.
#[inline]
pub(super) fn write_bytes<H: Hard>(write: &Write<H>) -> u64 {
    ITEM_OVERHEAD_BYTES + write.append.payload_bytes() + write.hard.as_ref().map_or(0, H::payload_bytes)
}

impl<P: Protocol, M, H> DurableExecutor<P, M, H> {
    /// Replaces the limit of the backlog, [`MAX_BACKLOG_BYTES`].
    pub fn set_backlog_limit(&mut self, bytes: u64) {
        self.max_backlog_bytes = bytes;
    }

    /// Whether the node drops messages and rejects requests until its disk and its state machine have caught up.
    pub fn is_backlogged(&self) -> bool {
        self.backlog_bytes > self.max_backlog_bytes
    }

    /// The time at which to deliver [`Input::DeadlineReached`]. There is none if the node has halted, or while its
    /// backlog exceeds twice the limit.
    pub fn next_deadline(&self) -> Option<MonoTime> {
        if self.stop_reason.is_some() || self.backlog_bytes > self.max_bytes_for_timers() {
            return None;
        }
        if let Some(deadline) = self.protocol.next_deadline() {
            return Some(deadline);
        }
        // An idle HotStuff replica starts without a timer, and might never take its first step.
        let time_to_expiry = self.initial_expiry? - self.stepped_at.wall;
        Some(self.stepped_at.mono + time_to_expiry)
    }

    /// Whether to deliver [`Input::DeadlineReached`] early, because the wall clock has jumped ahead since the last step.
    /// The protocol waits for an expiry on the monotonic clock, so an idle node would otherwise miss it.
    pub fn is_deadline_outdated(&self, now: Now) -> bool {
        let expected_wall_time = self.stepped_at.wall + (now.mono - self.stepped_at.mono);
        let has_expiry = self.reported_expiry.is_some() || self.initial_expiry.is_some();
        has_expiry && now.wall > expected_wall_time + TOLERANCE && self.next_deadline().is_some()
    }

    /// Lists the size of the backlog and of the protocol's buffers.
    pub fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        let write_sizes = self.pending_writes.iter().map(|write| write.bytes);
        let mut bytes = 0;
        let mut largest_item_bytes = 0;
        for item_bytes in write_sizes.chain(self.tasks.iter().map(MachineTask::bytes)) {
            bytes += item_bytes;
            largest_item_bytes = item_bytes.max(largest_item_bytes);
        }

        let limit_bytes = self.max_bytes_for_timers().saturating_add(ITEMS_OVER_LIMIT * largest_item_bytes);
        usage.push(BufferUsage { name: "backlog", bytes, limit_bytes });
        self.protocol.buffers(usage);
    }

    /// The size of the backlog above which timers are suspended.
    fn max_bytes_for_timers(&self) -> u64 {
        self.max_backlog_bytes.saturating_mul(2)
    }

    /// Steps the protocol, unless the input would add new work.
    #[cold]
    pub(super) fn step_backlogged(&mut self, now: Now, input: Input<P::Message>, out: &mut EffectsOf<P>) {
        let is_disk_slow = self.backlog_bytes - self.task_bytes > self.max_backlog_bytes;
        let is_throttled = !is_disk_slow && self.backlog_bytes <= self.max_bytes_for_timers();
        match input {
            Input::Receive { from, mut message } if is_throttled => {
                if self.protocol.throttle(&mut message) {
                    self.protocol.step(now, Input::Receive { from, message }, out);
                }
            }
            // A Byzantine protocol's client sends its request to the other replicas after a timeout.
            Input::Receive { .. } | Input::Forged { .. } | Input::Requests(_) => {}
            Input::Propose(proposals) => {
                for proposal in proposals {
                    out.respond(proposal.client, proposal.number, Outcome::Overloaded);
                }
            }
            // Reads only add to the state machine's queue, so a node with a hung disk still serves stale reads.
            Input::Read(reads) if self.task_bytes > 0 => {
                for read in reads {
                    out.respond(read.client, read.number, Outcome::Overloaded);
                }
            }
            Input::Read(_)
            | Input::DeadlineReached
            | Input::Written(_)
            | Input::Applied { .. }
            | Input::Reconfigure(_)
            | Input::SnapshotTaken(_)
            | Input::Projected { .. }
            | Input::TakeSnapshot
            | Input::ExpiryAt(_)
            | Input::Convicted(_)
            | Input::TransferLeadership { .. }
            | Input::Staged { .. } => self.protocol.step(now, input, out),
        }
    }
}
