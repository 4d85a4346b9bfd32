//! Creating and handling proposals.
//!
//! A leader proposes once it has a QC or TC for the previous view. The new block extends its highest QC (§5,
//! "createLeaf"). It proposes only while requests are pending, or while the commit of a block with requests has not
//! been announced to all replicas. An idle cluster therefore sends no messages.

use std::sync::Arc;

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{MonoTime, NodeId, Now, Term, WallTime};
use quorumscope_bft::Batch;

use super::message::{self, Message, Proposal};
use super::persist::PersistExt as _;
use super::safety::VotingRules;
use super::{Block, Effects, Event, HotStuff, IgnoreReason, VoteRejection};

impl<R: Rules> HotStuff<R> {
    /// Whether work is pending, so that views must advance.
    pub(super) fn wants_progress(&self, now: Now) -> bool {
        !self.is_over() && self.wants_more(now)
    }

    fn wants_more(&self, now: Now) -> bool {
        let has_new_work = !self.kernel.pool.is_empty() || self.tick_is_due(now);
        self.tree.has_unannounced() || (has_new_work && !self.awaits_checkpoint())
    }

    /// Whether an expiry is due by the wall clock but not yet in log time, so that a tick entry must advance log time.
    fn tick_is_due(&self, now: Now) -> bool {
        let previous = self.committed.log_time.unwrap_or_default();
        self.kernel.expiry.is_some_and(|at| previous < at && at <= now.wall)
    }

    /// The time of the next expiry, if it is in the future.
    pub(super) fn next_expiry(&self, now: Now) -> Option<MonoTime> {
        let at = self.kernel.expiry.filter(|at| *at > now.wall)?;
        Some(now.mono + (at - now.wall))
    }

    /// Proposes a block if this replica leads the view. The view is persisted before the proposal is sent, so that the
    /// replica cannot propose a second block after a restart.
    pub(super) fn propose_if_due(&mut self, now: Now, out: &mut Effects) {
        let view = self.view;
        let may = self.leads(view) && self.voting.proposed < view && self.voting.voted < view;
        if !may || view >= Term::MAX || !self.wants_progress(now) || !self.tree.contains(&self.high.block) {
            return;
        }
        if self.is_full() {
            // The leader could not store its own block.
            return;
        }
        let entered_by = match &self.entered_by {
            _ if self.high.view.next() == view => None,
            Some(proof) if proof.view.next() == view && self.high.view >= proof.highest() => Some(Arc::clone(proof)),
            _ if !self.on(Rule::HotStuffTimeoutCertificates) => None,
            // The highest QC reported in the TC has not arrived yet.
            Some(_) | None => return,
        };
        let Some(signer) = self.kernel.signer.clone() else { return };
        let block = Arc::new(Block::new(view, Arc::clone(&self.high), self.next_batch(now)));
        let statement = message::proposal_statement(&self.config.domain(), view, &block.hash());
        let signature = signer.sign(&statement);
        out.note(|| {
            let (block, justify, requests) = (block.hash(), self.high.view, block.requests());
            Event::Proposed { view, block, justify, requests }.into()
        });
        self.voting.proposed = view;
        self.store_block(&block);
        self.mark_announced(&block);
        let write_id = self.kernel.persist.changed();
        let proposal = Arc::new(Proposal { block: Arc::clone(&block), entered_by, signature });
        self.broadcast(&Message::Proposal(proposal), Some(write_id), out);
        self.vote(&block, out);
    }

    /// Builds a batch from the pending requests that are not already in an ancestor of the next block.
    fn next_batch(&mut self, now: Now) -> Batch {
        self.kernel.pool.unmark_all();
        let (mut previous, mut length, mut ends) = (None, 0, false);
        for block in self.tree.chain(self.high.block).take_while(|block| block.view() > self.committed.view) {
            previous = previous.or(block.batch().log_time());
            length += 1;
            ends |= self.changed_by(block, |_| ()).is_some();
            for bundle in block.batch().bundles() {
                self.kernel.pool.mark_proposed(&bundle.hash());
            }
        }
        let settings = &self.config.settings;
        // Hold requests back while there are too many uncommitted blocks. After the instance's final block, propose
        // only empty blocks to drain the pipeline.
        let bytes = self.uncommitted_bytes(self.high.block).max(self.uncertified_bytes());
        let is_large = bytes > self.max_uncommitted_bytes() / 2;
        if length > settings.max_blocks / 2 || is_large || (ends && self.on(Rule::EpochEndsAtChange)) {
            return Batch::null();
        }
        if self.awaits_checkpoint() {
            return Batch::null();
        }
        let bundles = self.kernel.pool.take(settings.max_batch_requests, settings.max_batch_bytes);
        // There is always an uncommitted block. If one of them has a timestamp, it serves as the tick.
        let passes = previous.is_some();
        let previous = previous.or(self.committed.log_time);
        let needs_tick = self.needs_checkpoint() || (!passes && self.tick_is_due(now));
        if bundles.is_empty() && !needs_tick {
            return Batch::null();
        }
        let stamp = previous.map_or(now.wall, |previous| settings.tolerance.stamp(now.wall, previous));
        Batch::new(Some(stamp), bundles)
    }

    /// Stores a block whose parent is in the tree.
    pub(super) fn store_block(&mut self, block: &Arc<Block>) {
        if self.is_full() {
            return;
        }
        if self.tree.insert(block) {
            self.kernel.persist.block(block);
            self.set_root_hash();
            if self.is_tree_oversized() {
                self.drop_forks(block);
            }
        }
    }

    /// Whether the tree accepts no more blocks. Until the initial state arrives, nothing commits and nothing is pruned.
    pub(super) fn is_full(&self) -> bool {
        self.held && self.tree.len() > self.config.settings.max_blocks as usize
    }

    /// Handles a proposal (§5, Algorithm 3, "as a replica").
    pub(super) fn on_proposal(&mut self, now: Now, from: NodeId, proposal: &Arc<Proposal>, out: &mut Effects) {
        let block = &proposal.block;
        self.leaders.on_proposal(from, block, self.view);
        let is_here = self.learn_certificate(now, block.justify(), Some(from), out);
        if let Some(proof) = &proposal.entered_by {
            self.learn_timeout_certificate(now, proof, out);
        }
        self.keep_for_catch_up(block);
        if block.view() < self.view && self.sync.is_next_missing(block) {
            // This proposal arrived after its successor, and its block is the one being fetched.
            return self.on_blocks(now, from, core::slice::from_ref(block), out);
        }
        if block.view() < self.view {
            return Self::ignore(from, IgnoreReason::Outdated, out);
        }
        if !is_here && !self.tree.connects(block) {
            self.sync.buffer_proposal(from, proposal);
            return;
        }
        if block.view() > self.view {
            // The view is unproven, which is only possible if `hotstuff.timeout-certificates` is disabled.
            return Self::ignore(from, IgnoreReason::Malformed, out);
        }
        self.maybe_vote(now, block, out);
    }

    /// Votes for a block of the current view whose parent is in the tree, or emits an event with the reason for
    /// rejecting it.
    fn maybe_vote(&mut self, now: Now, block: &Arc<Block>, out: &mut Effects) {
        let is_other = |known: &Arc<Block>| known.view() == block.view() && known.hash() != block.hash();
        let rejection = if self.tree.iter().any(is_other) && self.on(Rule::HotStuffVoteOncePerView) {
            Some(VoteRejection::Equivocation)
        } else if !self.has_space_for(block) && !self.tree.contains(&block.hash()) {
            // The voters of a certified block must be able to supply it.
            Some(VoteRejection::TooLong)
        } else {
            self.store_block(block);
            self.mark_announced(block);
            let once = self.on(Rule::HotStuffVoteOncePerView);
            let guards = VotingRules { once, safe_node: self.on(Rule::HotStuffSafeNode) };
            self.voting
                .rejection(block, &self.tree, guards)
                .or_else(|| self.check_timestamp(now.wall, block))
                .or_else(|| self.check_backlog(block))
        };
        match rejection {
            None => self.vote(block, out),
            Some(reason) => out.note(|| Event::VoteRejected { view: block.view(), block: block.hash(), reason }.into()),
        }
    }

    /// Rejects a block with requests if it has more ancestors than an honest leader would allow, counted from the last
    /// commit or from the stable checkpoint.
    fn check_backlog(&self, block: &Block) -> Option<VoteRejection> {
        let committed = self.committed.view;
        let before = self.tree.chain(block.parent()).take_while(|block| block.view() > committed).count();
        let too_long = !block.batch().is_null() && before > self.config.settings.max_blocks as usize;
        let too_large =
            !block.batch().is_null() && self.uncommitted_bytes(block.parent()) > self.max_uncommitted_bytes();
        let is_far_ahead = self.tree.len() > self.voting_window() || self.snapshots.full_windows() >= 2;
        let exceeds_window = !block.batch().is_null() && self.awaits_checkpoint() && is_far_ahead;
        (too_long || too_large || exceeds_window).then_some(VoteRejection::TooLong)
    }

    /// Rejects a timestamp outside the tolerance. The first timestamp in the log is checked only against the clock.
    fn check_timestamp(&self, clock: WallTime, block: &Block) -> Option<VoteRejection> {
        let stamp = block.batch().log_time()?;
        let stamped = |block: &Arc<Block>| block.batch().log_time().filter(|_| block.view() > self.committed.view);
        let previous = self.tree.chain(block.parent()).find_map(stamped).or(self.committed.log_time);
        let believed = self.config.settings.tolerance.accepts(clock, self.view_timeout(), previous, stamp);
        (!believed && self.on(Rule::HotStuffLogTime)).then_some(VoteRejection::LogTime { stamp, clock })
    }
}
