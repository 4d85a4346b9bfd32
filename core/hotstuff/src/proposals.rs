//! Creating and handling proposals.
//!
//! A leader proposes once it has a QC or TC for the previous view. The new block extends its highest QC (§5,
//! "createLeaf"). It proposes only while requests are pending, or while the commit of a block with requests has not
//! been announced to all replicas. An idle cluster therefore sends no messages.

use std::sync::Arc;

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{MonoTime, NodeId, Now, Term, WallTime};
use quorumscope_bft::Batch;
use quorumscope_bft::internal::batch_limit_bytes;

use super::message::{self, Message, Proposal};
use super::persist::PersistExt as _;
use super::safety::VotingRules;
use super::{Block, Effects, Event, HotStuff, IgnoreReason, VoteRejection};

/// A replica votes only for empty blocks once the bytes since the stable checkpoint fill this many windows.
const MAX_FULL_WINDOWS: u64 = 2;

impl<R: Rules> HotStuff<R> {
    /// Whether work is pending, so that views must advance.
    pub(super) fn needs_view_progress(&self, now: Now) -> bool {
        !self.has_ended() && self.has_pending_work(now)
    }

    fn has_pending_work(&self, now: Now) -> bool {
        let has_new_work = !self.kernel.pool.is_empty() || self.is_tick_due(now);
        self.tree.has_unannounced_commit() || (has_new_work && !self.awaits_checkpoint())
    }

    /// Whether an expiry is due by the wall clock but not yet in log time, so that a tick entry must advance log time.
    fn is_tick_due(&self, now: Now) -> bool {
        let log_time = self.committed.log_time.unwrap_or_default();
        self.kernel.expiry.is_some_and(|expiry| log_time < expiry && expiry <= now.wall)
    }

    /// The time of the next expiry, if it is in the future.
    pub(super) fn next_expiry(&self, now: Now) -> Option<MonoTime> {
        let expiry = self.kernel.expiry?;
        if expiry <= now.wall {
            return None;
        }
        Some(now.mono + (expiry - now.wall))
    }

    /// Proposes a block if this replica leads the view. The view is persisted before the proposal is sent, so that the
    /// replica cannot propose a second block after a restart.
    pub(super) fn propose_if_due(&mut self, now: Now, out: &mut Effects) {
        let view = self.view;
        let may_propose = self.is_leader_of(view) && self.voting.proposed < view && self.voting.voted < view;
        if !may_propose
            || view >= Term::MAX
            || !self.needs_view_progress(now)
            || !self.tree.contains(&self.high_qc.block)
        {
            return;
        }
        if self.is_tree_full() {
            // The leader could not store its own block.
            return;
        }

        // The proposal must prove that the previous view has ended, with its QC or else with a TC.
        let entered_by = if self.high_qc.view.next() == view {
            None
        } else if let Some(tc) = &self.last_tc
            && tc.view.next() == view
            && self.high_qc.view >= tc.highest_qc_view()
        {
            Some(Arc::clone(tc))
        } else if self.on(Rule::HotStuffTimeoutCertificates) {
            // The highest QC reported in the TC has not arrived yet.
            return;
        } else {
            None
        };

        let Some(signer) = self.kernel.signer.clone() else { return };
        let block = Arc::new(Block::new(view, Arc::clone(&self.high_qc), self.next_batch(now)));
        let statement = message::proposal_statement(&self.config.domain(), view, &block.hash());
        let signature = signer.sign(&statement);
        let justify = self.high_qc.view;
        out.note(|| Event::Proposed { view, block: block.hash(), justify, requests: block.request_count() }.into());

        self.voting.proposed = view;
        self.store_block(&block);
        self.mark_announced(&block);
        let write_id = self.kernel.persist.mark_changed();
        let proposal = Arc::new(Proposal { block: Arc::clone(&block), entered_by, signature });
        self.broadcast(&Message::Proposal(proposal), Some(write_id), out);
        self.cast_vote(&block, out);
    }

    /// Builds a batch from the pending requests that are not already in an ancestor of the next block.
    fn next_batch(&mut self, now: Now) -> Batch {
        // Inspect the uncommitted ancestors, newest first.
        self.kernel.pool.mark_all_unproposed();
        let mut uncommitted_log_time = None;
        let mut uncommitted_blocks = 0;
        let mut has_final_block = false;
        for block in self.tree.chain_from(self.high_qc.block).take_while(|block| block.view() > self.committed.view) {
            uncommitted_log_time = uncommitted_log_time.or(block.batch().log_time());
            uncommitted_blocks += 1;
            has_final_block |= self.next_instance_members(block, |_| ()).is_some();
            for bundle in block.batch().bundles() {
                self.kernel.pool.mark_proposed(&bundle.hash());
            }
        }

        // Hold requests back while there are too many uncommitted blocks. After the instance's final block, propose
        // only empty blocks to drain the pipeline.
        let settings = &self.config.settings;
        let backlog_bytes = self.uncommitted_bytes(self.high_qc.block).max(self.uncertified_bytes());
        let is_backlogged =
            uncommitted_blocks > settings.max_blocks / 2 || backlog_bytes > self.max_uncommitted_bytes() / 2;
        let is_ending = has_final_block && self.on(Rule::EpochEndsAtChange);
        if is_backlogged || is_ending || self.awaits_checkpoint() {
            return Batch::null();
        }

        let max_bytes = batch_limit_bytes(settings.max_batch_bytes, self.pacemaker.failed_views);
        let bundles = self.kernel.pool.take_unproposed(settings.max_batch_requests, max_bytes);
        // There is always an uncommitted block. If one of them has a timestamp, it serves as the tick.
        let has_pending_tick = uncommitted_log_time.is_some();
        let needs_tick = self.needs_checkpoint() || (!has_pending_tick && self.is_tick_due(now));
        if bundles.is_empty() && !needs_tick {
            return Batch::null();
        }

        let previous_stamp = uncommitted_log_time.or(self.committed.log_time);
        let stamp =
            previous_stamp.map_or(now.wall, |previous_stamp| settings.tolerance.stamp(now.wall, previous_stamp));
        Batch::new(Some(stamp), bundles)
    }

    /// Stores a block whose parent is in the tree.
    pub(super) fn store_block(&mut self, block: &Arc<Block>) {
        if self.is_tree_full() {
            return;
        }
        if self.tree.insert(block) {
            self.kernel.persist.add_block(block);
            self.copy_root_hash_from_tree();
            if self.is_tree_oversized() {
                self.drop_forks(block);
            }
        }
    }

    /// Whether the tree accepts no more blocks. Until the initial state arrives, nothing commits and nothing is pruned.
    pub(super) fn is_tree_full(&self) -> bool {
        self.awaits_initial_state && self.tree.len() > self.config.settings.max_blocks as usize
    }

    /// Handles a proposal (§5, Algorithm 3, "as a replica").
    pub(super) fn on_proposal(&mut self, now: Now, from: NodeId, proposal: &Arc<Proposal>, out: &mut Effects) {
        let block = &proposal.block;
        self.leader_health.on_proposal(from, block, self.view);
        let has_parent = self.learn_certificate(now, block.justify(), Some(from), out);
        if let Some(tc) = &proposal.entered_by {
            self.learn_timeout_certificate(now, tc, out);
        }
        self.keep_for_catch_up(block);

        if block.view() < self.view && self.sync.is_next_missing(block) {
            // This proposal arrived after its successor, and its block is the one being fetched.
            return self.extend_fetched_chain(now, from, core::slice::from_ref(block), out);
        }
        if block.view() < self.view {
            return Self::ignore(from, IgnoreReason::Outdated, out);
        }
        if !has_parent && !self.tree.contains_parent_of(block) {
            self.sync.buffer_proposal(from, proposal);
            return;
        }
        if block.view() > self.view {
            // The view is unproven, which is only possible if `hotstuff.timeout-certificates` is disabled.
            return Self::ignore(from, IgnoreReason::Malformed, out);
        }
        self.vote_or_reject(now, block, out);
    }

    /// Votes for a block of the current view whose parent is in the tree, or emits an event with the reason for
    /// rejecting it.
    fn vote_or_reject(&mut self, now: Now, block: &Arc<Block>, out: &mut Effects) {
        let rejection = match self.storage_rejection(block) {
            Some(reason) => Some(reason),
            None => {
                self.store_block(block);
                self.mark_announced(block);
                self.rule_rejection(now, block)
            }
        };
        match rejection {
            None => self.cast_vote(block, out),
            Some(reason) => out.note(|| Event::VoteRejected { view: block.view(), block: block.hash(), reason }.into()),
        }
    }

    /// The reason not to store a proposed block, if any.
    fn storage_rejection(&self, block: &Block) -> Option<VoteRejection> {
        let has_conflict = self.tree.iter().any(|known| known.view() == block.view() && known.hash() != block.hash());
        if has_conflict && self.on(Rule::HotStuffVoteOncePerView) {
            return Some(VoteRejection::Equivocation);
        }
        // The voters of a certified block must be able to supply it.
        if !self.has_space_for(block) && !self.tree.contains(&block.hash()) {
            return Some(VoteRejection::TooLong);
        }
        None
    }

    /// The reason not to vote for a stored block, if any.
    fn rule_rejection(&self, now: Now, block: &Block) -> Option<VoteRejection> {
        let rules = VotingRules {
            once_per_view: self.on(Rule::HotStuffVoteOncePerView),
            safe_node: self.on(Rule::HotStuffSafeNode),
        };
        self.voting
            .vote_rejection(block, &self.tree, rules)
            .or_else(|| self.timestamp_rejection(now.wall, block))
            .or_else(|| self.backlog_rejection(block))
    }

    /// Rejects a block with requests if it has more ancestors than an honest leader would allow, counted from the last
    /// commit or from the stable checkpoint.
    fn backlog_rejection(&self, block: &Block) -> Option<VoteRejection> {
        if block.batch().is_null() {
            return None;
        }

        let uncommitted = self.tree.chain_from(block.parent()).take_while(|block| block.view() > self.committed.view);
        let is_too_long = uncommitted.count() > self.config.settings.max_blocks as usize;
        let is_too_large = self.uncommitted_bytes(block.parent()) > self.max_uncommitted_bytes();
        let is_far_ahead =
            self.tree.len() > self.voting_window_blocks() || self.snapshots.full_windows() >= MAX_FULL_WINDOWS;
        let exceeds_window = self.awaits_checkpoint() && is_far_ahead;
        if is_too_long || is_too_large || exceeds_window {
            return Some(VoteRejection::TooLong);
        }
        None
    }

    /// Rejects a timestamp outside the tolerance. The first timestamp in the log is checked only against the clock.
    fn timestamp_rejection(&self, clock: WallTime, block: &Block) -> Option<VoteRejection> {
        let stamp = block.batch().log_time()?;
        let mut uncommitted = self.tree.chain_from(block.parent()).filter(|block| block.view() > self.committed.view);
        let previous_stamp = uncommitted.find_map(|block| block.batch().log_time()).or(self.committed.log_time);
        let is_plausible = self.config.settings.tolerance.accepts(clock, self.view_timeout(), previous_stamp, stamp);
        if !is_plausible && self.on(Rule::HotStuffLogTime) {
            return Some(VoteRejection::LogTime { stamp, clock });
        }
        None
    }
}
