//! The limits in bytes on queued requests, proposals and votes.
//!
//! Each limit exempts the first item, so that a large command never waits forever.

use quorumscope_base::rules::Rules;
use quorumscope_base::usage::BufferUsage;

use super::{HardState, Paxos, Settings, Vote};

/// Whether an item of `bytes` may join the `held` bytes.
pub(super) fn fits(held: u64, bytes: usize, limit: u32) -> bool {
    held == 0 || held + bytes as u64 <= u64::from(limit)
}

/// The limit on an acceptor's votes. It must keep the `recovered` ones even if the setting was lowered.
pub(super) fn max_vote_bytes(settings: &Settings, recovered: &HardState) -> u64 {
    let later = recovered.accepted.iter().filter(|vote| vote.value.index > recovered.chosen.next());
    later.map(vote_bytes).sum::<u64>().max(2 * u64::from(settings.max_bytes_in_flight))
}

impl<R: Rules> Paxos<R> {
    /// Whether this acceptor can hold `vote`. Otherwise it must catch up first, and the leader retransmits the Accept.
    pub(super) fn has_space_for(&self, vote: &Vote) -> bool {
        let others = self.later_votes().filter(|held| held.value.index != vote.value.index);
        let bytes = others.map(vote_bytes).sum::<u64>() + vote_bytes(vote);
        vote.value.index <= self.chosen().next() || bytes <= self.max_vote_bytes
    }

    /// The votes after the first instance that is not chosen.
    fn later_votes(&self) -> impl Iterator<Item = &Vote> {
        let next = self.chosen().next();
        self.hard.accepted.iter().filter(move |vote| vote.value.index > next)
    }

    pub(super) fn list_buffers(&self, usage: &mut Vec<BufferUsage>) {
        let votes = self.later_votes().map(vote_bytes).sum();
        usage.push(BufferUsage { name: "accepted values", bytes: votes, limit_bytes: self.max_vote_bytes });
        let Some(proposer) = &self.proposer else { return };
        let mut list_queue = |name, sizes: &mut dyn Iterator<Item = usize>| {
            let bytes = sizes.filter(|bytes| *bytes > 0).skip(1).sum::<usize>() as u64;
            usage.push(BufferUsage { name, bytes, limit_bytes: self.settings.max_queued_bytes.into() });
        };
        list_queue("queued commands", &mut proposer.queue.iter().map(|proposal| proposal.payload.len()));
        list_queue("pending reads", &mut proposer.reads.iter().map(|read| read.request.query.len()));
    }
}

pub(super) fn vote_bytes(vote: &Vote) -> u64 {
    vote.value.payload.len() as u64
}
