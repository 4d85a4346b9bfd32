//! The limits in bytes on links that are not committed yet.
//!
//! The window limits only their number, and a Byzantine leader could fill it with batches of the largest size. A
//! dropped link is retransmitted like a lost one.

use std::sync::Arc;

use quorumscope_base::rules::Rules;
use quorumscope_base::types::Sequence;
use quorumscope_base::usage::BufferUsage;
use quorumscope_pbft::{Pbft, internal};

use super::link::ChainLink;
use super::{MAX_LINKS_PER_RESPONSE, Rounds};

impl<R: Rules> Rounds<R> {
    /// Lists the size of each queue and cache.
    pub(crate) fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        self.kernel.pool.buffers(usage);
        usage.push(BufferUsage {
            name: "buffered appends",
            bytes: self.early_bytes(),
            limit_bytes: self.max_early_bytes(),
        });
    }

    /// Steps a PBFT instance with this instance's response budget, so that a peer has one budget for all phases.
    pub(crate) fn with_budget(&mut self, instance: &mut Pbft<R>, step: impl FnOnce(&mut Pbft<R>)) {
        std::mem::swap(&mut self.kernel.budget, internal::budget(instance));
        step(instance);
        std::mem::swap(&mut self.kernel.budget, internal::budget(instance));
    }

    /// Whether a follower can append `link`. Links within one pipeline of its commit point may have any size, because
    /// an honest leader waits for their acknowledgement.
    pub(super) fn has_space_for(&self, link: &ChainLink) -> bool {
        if self.snapshots.is_window_full() {
            return false;
        }
        let pipeline_end = Sequence(self.committed.0.saturating_add(self.config.settings.pipeline.into()));
        if link.sequence() <= pipeline_end {
            return true;
        }
        let excess_bytes: u64 = self.chain.links_after(pipeline_end).map(|stored| stored.batch().bytes()).sum();
        excess_bytes + link.batch().bytes() <= self.snapshots.window_bytes()
    }

    /// The payload bytes of the messages that wait for an earlier link.
    pub(super) fn early_bytes(&self) -> u64 {
        self.early_appends.iter().flat_map(|append| &append.links).map(|link| link.batch().bytes()).sum()
    }

    pub(super) fn max_early_bytes(&self) -> u64 {
        2 * self.pipeline_bytes()
    }

    /// The payload bytes of a pipeline of full batches.
    fn pipeline_bytes(&self) -> u64 {
        let settings = &self.config.settings;
        settings.pipeline.saturating_mul(settings.max_batch_bytes).into()
    }

    /// The links after `peer_last` that fit in one retransmission. The last one may exceed the size of a pipeline.
    pub(super) fn links_to_resend(&self, peer_last: Sequence) -> Vec<Arc<ChainLink>> {
        let mut links = Vec::new();
        let mut bytes = 0;
        for link in self.chain.links_after(peer_last).take(MAX_LINKS_PER_RESPONSE) {
            links.push(Arc::clone(link));
            bytes += link.batch().bytes();
            if bytes > self.pipeline_bytes() {
                break;
            }
        }
        links
    }
}
