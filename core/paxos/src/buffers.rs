//! The limits in bytes on queued requests, proposals and votes.
//!
//! Each limit exempts the first item, so that a large command never waits forever. A queue also has the spare slot of
//! a `Waitlist`.

use quorumscope_base::internal::Space;
use quorumscope_base::rules::Rules;
use quorumscope_base::usage::BufferUsage;

use super::{HardState, Paxos, Settings, Vote};

/// Whether an item of `item_bytes` fits into a buffer that already holds `used_bytes`.
pub(super) fn fits_in_buffer(used_bytes: u64, item_bytes: usize, limit_bytes: u32) -> bool {
    used_bytes == 0 || used_bytes + item_bytes as u64 <= u64::from(limit_bytes)
}

/// The space for a request of `item_bytes` in a proposer's queue that holds `count` requests of `used_bytes` in total.
pub(super) fn queue_space(settings: &Settings, count: usize, used_bytes: u64, item_bytes: usize) -> Space {
    let max_count = u64::from(settings.max_queued);
    let count = count as u64;
    if count < max_count && fits_in_buffer(used_bytes, item_bytes, settings.max_queued_bytes) {
        return Space::Free;
    }
    let is_within_limits = count <= max_count && (count == 1 || used_bytes <= u64::from(settings.max_queued_bytes));
    if is_within_limits { Space::Spare } else { Space::Full }
}

/// The limit on an acceptor's votes. It must keep those in `recovered_state` even if the setting was lowered.
pub(super) fn max_vote_bytes(settings: &Settings, recovered_state: &HardState) -> u64 {
    let votes_ahead = recovered_state.accepted.iter().filter(|vote| vote.value.index > recovered_state.chosen.next());
    let recovered_bytes: u64 = votes_ahead.map(vote_bytes).sum();
    recovered_bytes.max(2 * u64::from(settings.max_bytes_in_flight))
}

impl<R: Rules> Paxos<R> {
    /// Whether this acceptor can hold `vote`. Otherwise it must catch up first, and the leader retransmits the Accept.
    pub(super) fn has_space_for(&self, vote: &Vote) -> bool {
        let other_votes = self.votes_ahead().filter(|stored| stored.value.index != vote.value.index);
        let bytes = other_votes.map(vote_bytes).sum::<u64>() + vote_bytes(vote);
        let is_exempt = vote.value.index <= self.last_chosen().next();
        is_exempt || bytes <= self.max_vote_bytes
    }

    /// The votes after the first instance that is not chosen.
    fn votes_ahead(&self) -> impl Iterator<Item = &Vote> {
        let next_instance = self.last_chosen().next();
        self.hard.accepted.iter().filter(move |vote| vote.value.index > next_instance)
    }

    pub(super) fn list_buffers(&self, usage: &mut Vec<BufferUsage>) {
        let bytes = self.votes_ahead().map(vote_bytes).sum();
        usage.push(BufferUsage { name: "accepted values", bytes, limit_bytes: self.max_vote_bytes });

        let Some(proposer) = &self.proposer else { return };
        let mut command_sizes = proposer.queue.iter().map(|proposal| proposal.payload.len());
        usage.push(self.queue_usage("queued commands", &mut command_sizes));
        let mut query_sizes = proposer.reads.iter().map(|read| read.request.query.len());
        usage.push(self.queue_usage("pending reads", &mut query_sizes));
    }

    /// The usage of a queue whose items have these `sizes`. The first non-empty item is exempt from the limit, and so
    /// is the last, which may be in the spare slot.
    fn queue_usage(&self, name: &'static str, sizes: &mut dyn Iterator<Item = usize>) -> BufferUsage {
        let mut counted_sizes: Vec<usize> = sizes.filter(|size| *size > 0).skip(1).collect();
        counted_sizes.pop();
        let bytes: usize = counted_sizes.iter().sum();
        BufferUsage { name, bytes: bytes as u64, limit_bytes: self.settings.max_queued_bytes.into() }
    }
}

pub(super) fn vote_bytes(vote: &Vote) -> u64 {
    vote.value.payload.len() as u64
}
