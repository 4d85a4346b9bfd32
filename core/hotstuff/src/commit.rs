//! The commit rule and execution.
//!
//! A block is committed once it, its child and its grandchild are certified in consecutive views (§5: "three-chain",
//! with direct parents). Its ancestors commit with it, and their batches become log entries. Each replica applies the
//! entries once they are durable, and replies to the clients directly.
//!
//! The views must be consecutive. Otherwise a quorum may still be locked below the block while a conflicting branch is
//! certified in one of the skipped views. Omitting this check is a known implementation pitfall.

use std::sync::Arc;

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, Term};
use quorumscope_bft::internal::Execution;

use super::message::QuorumCertificate;
use super::persist::PersistExt as _;
use super::{Block, CommitPoint, Effects, Event, HotStuff, Root};

/// Without checkpoints, one in this many committed blocks is dropped at once, which amortizes the cost of pruning.
const PRUNE_DIVISOR: usize = 4;

/// A block, its child and its grandchild.
struct ThreeChain {
    /// The oldest block, which the chain may commit.
    grandparent: Arc<Block>,
    /// The views of the three blocks, oldest first.
    views: [Term; 3],
}

impl<R: Rules> HotStuff<R> {
    /// Applies the commit rule to `certified`, the block of the highest QC. This may commit its grandparent.
    pub(super) fn try_commit(&mut self, certified: &Block, out: &mut Effects) {
        let Some(ThreeChain { grandparent, views }) = self.three_chain_ending_at(certified) else { return };
        if !self.can_commit(&grandparent) {
            return;
        }
        if self.satisfies_commit_rule(views) {
            self.commit(&grandparent, out);
        } else {
            out.note(|| Event::CommitHeld { views }.into());
        }
    }

    /// Applies the commit rule to `certified`, a certified block below the highest QC. This may commit its grandparent.
    pub(super) fn commit_on_fork(
        &mut self,
        certified: &Block,
        certificate: &Arc<QuorumCertificate>,
        out: &mut Effects,
    ) {
        let Some(ThreeChain { grandparent, views }) = self.three_chain_ending_at(certified) else { return };
        // Always true while all rules are enabled. This check must not compensate for a disabled rule.
        let extends_committed =
            self.committed.block.is_none_or(|committed| self.tree.extends(grandparent.hash(), committed));
        if !self.can_commit(&grandparent) || !self.satisfies_commit_rule(views) || !extends_committed {
            return;
        }
        self.commit(&grandparent, out);
        if self.has_ended() {
            // The instance has ended, so only the QC that committed the final block still matters.
            self.high_qc = Arc::clone(certificate);
            self.kernel.persist.mark_changed();
        }
    }

    /// The three-chain that ends with `certified`, if its parent and grandparent are in the tree.
    fn three_chain_ending_at(&self, certified: &Block) -> Option<ThreeChain> {
        let parent = self.tree.parent(certified)?;
        let grandparent = self.tree.parent(parent)?;
        let views = [grandparent.view(), parent.view(), certified.view()];
        Some(ThreeChain { grandparent: Arc::clone(grandparent), views })
    }

    /// Whether three blocks with these views commit the first of them once the third is certified.
    fn satisfies_commit_rule(&self, views: [Term; 3]) -> bool {
        let [first_view, second_view, third_view] = views;
        let are_consecutive = first_view.next() == second_view && second_view.next() == third_view;
        are_consecutive || !self.on(Rule::HotStuffConsecutiveViews)
    }

    /// Whether `block` is above the last commit, and this replica is able to execute blocks.
    fn can_commit(&self, block: &Block) -> bool {
        block.view() > self.committed.view && !self.awaits_initial_state && !self.has_ended()
    }

    /// The highest view whose commit `block` proves to its receivers. This replica may know of later commits from a QC
    /// on an abandoned branch, which its peers do not have.
    fn commit_view_announced_by(&self, block: &Block) -> Term {
        let ancestors =
            self.tree.chain_from(block.parent()).take_while(|certified| certified.view() > self.tree.announced_view());
        for certified in ancestors {
            if let Some(ThreeChain { grandparent, views }) = self.three_chain_ending_at(certified)
                && self.satisfies_commit_rule(views)
            {
                return grandparent.view();
            }
        }
        Term(0)
    }

    /// Records the commits that this block announces to all replicas.
    pub(super) fn mark_announced(&mut self, block: &Block) {
        let announced = self.commit_view_announced_by(block);
        self.tree.mark_announced(announced);
    }

    /// After a restart, treats the stored blocks as received by all replicas.
    pub(super) fn recover_announced_commits(&mut self) {
        let announced = self.tree.iter().map(|block| self.commit_view_announced_by(block)).max();
        self.tree.mark_announced(announced.unwrap_or_default());
    }

    /// Commits `tip` and its uncommitted ancestors, oldest first. Stops after the instance's final block.
    fn commit(&mut self, tip: &Arc<Block>, out: &mut Effects) {
        let old_commit_view = self.committed.view;
        let uncommitted = self.tree.chain_from(tip.hash()).take_while(|block| block.view() > old_commit_view);
        let mut chain: Vec<_> = uncommitted.cloned().collect();
        chain.reverse();
        let extends_committed = chain.first().is_some_and(|oldest| self.committed.block == Some(oldest.parent()));
        if !out.check(extends_committed, "a committed block extends the previously committed block") {
            return;
        }

        let mut last_block = tip;
        let mut blocks = 0;
        for block in &chain {
            if self.has_ended() {
                break;
            }
            self.append_to_log(block, out);
            last_block = block;
            blocks += 1;
        }

        self.reset_backoff();
        self.kernel.persist.mark_changed();
        let index = self.committed.index;
        out.note(|| Event::Committed { view: last_block.view(), block: last_block.hash(), blocks, index }.into());
        self.prune_after_commit(old_commit_view, &chain);
    }

    /// Appends a committed block's batch to the log.
    fn append_to_log(&mut self, block: &Arc<Block>, out: &mut Effects) {
        let previous_index = self.kernel.log.last_index();
        let entry_count = self.kernel.append(block.batch(), block.view(), None);
        self.committed = self.committed.after_committing(block);
        self.execute_membership_change(block, out);
        out.check(self.kernel.log.last_index() == self.committed.index, "the log ends at the last committed block");
        if entry_count > 0 {
            self.track_execution(previous_index, self.committed, block);
        }
    }

    /// Queues the client replies, and the snapshot if one is due, for a block whose entries follow `previous_index`.
    fn track_execution(&mut self, previous_index: LogIndex, point: CommitPoint, block: &Block) {
        let execution = Execution { sequence: point.sequence, last: point.index, hash: block.hash() };
        self.kernel.awaiting_reply.push_back((previous_index, execution));
        self.snapshots.count_batch(point.sequence, block.batch().bytes(), self.stable_sequence());
        if self.snapshots.is_checkpoint(point.sequence) || self.is_final_sequence(point.sequence) {
            self.due_checkpoints.push_back(execution);
        }
    }

    /// Drops the blocks that conflict with the newly committed ones. Committed blocks stay for lagging replicas until a
    /// stable checkpoint covers them. If checkpoints are disabled, up to `max_blocks` stay.
    fn prune_after_commit(&mut self, old_commit_view: Term, chain: &[Arc<Block>]) {
        let mut conflicting = Vec::new();
        for block in self.tree.iter() {
            let is_decided = old_commit_view < block.view() && block.view() <= self.committed.view;
            if is_decided && !chain.iter().any(|committed| committed.hash() == block.hash()) {
                conflicting.push(block.hash());
            }
        }
        if !conflicting.is_empty() {
            self.tree.retain(|block| !conflicting.contains(&block.hash()));
            self.kernel.persist.drop_blocks(conflicting);
        }

        let settings = &self.config.settings;
        if settings.checkpoint_interval > 0 || self.tree.len() <= settings.max_blocks as usize {
            return;
        }

        let Some(committed_hash) = self.committed.block else { return };
        let committed_blocks: Vec<_> = self.tree.chain_from(committed_hash).cloned().collect();
        let oldest_first = committed_blocks.iter().skip(1).rev();
        for block in oldest_first.take(committed_blocks.len() / PRUNE_DIVISOR) {
            self.root = self.root.after_committing(block);
        }
        self.tree.move_root(Root { view: self.root.view, block: self.root.block });
    }

    /// Shrinks an oversized tree by dropping the blocks that conflict with the highest QC's chain. A dropped block is
    /// fetched again if it later turns out to be certified.
    ///
    /// Blocks above the highest QC stay, because a later QC may need them. So does `new_block`, which the rest of a
    /// fetched chain may extend. The ancestors of both stay too, because they commit with them.
    pub(super) fn drop_forks(&mut self, new_block: &Block) {
        let high_view = self.high_qc.view;
        let main_chain: Vec<_> = self.tree.chain_from(self.high_qc.block).collect();
        let is_on_main_chain = |block: &Block| {
            let position = main_chain.partition_point(|ancestor| ancestor.view() > block.view());
            main_chain.get(position).is_some_and(|ancestor| ancestor.hash() == block.hash())
        };
        let fork_blocks = self.tree.iter().filter(|block| block.view() < high_view && !is_on_main_chain(block));
        let mut fork_hashes: Vec<_> = fork_blocks.map(|block| block.hash()).collect();

        // Spare the ancestors of the blocks that stay.
        let parents = self.tree.iter().filter(|block| block.view() >= high_view).map(|block| block.parent());
        for needed_hash in parents.chain([new_block.hash()]) {
            for block in self.tree.chain_from(needed_hash) {
                let Some(position) = fork_hashes.iter().position(|fork| *fork == block.hash()) else { break };
                fork_hashes.remove(position);
            }
        }
        if !fork_hashes.is_empty() {
            self.tree.retain(|block| !fork_hashes.contains(&block.hash()));
            self.kernel.persist.drop_blocks(fork_hashes);
        }
    }

    /// Asks the executor to apply the durable entries. The log holds only committed entries.
    pub(super) fn apply_ready(&mut self, out: &mut Effects) {
        if self.sync.pending_install.is_some() || self.awaits_initial_state {
            return; // The log continues from a snapshot that is not restored yet.
        }
        let last_durable = self.kernel.persist.durable().min(self.kernel.log.last_index());
        while let Some(&checkpoint) = self.due_checkpoints.front()
            && checkpoint.last <= last_durable
        {
            self.kernel.apply_through(checkpoint.last, out);
            // Replicas may skip different checkpoints, so only the latest one is certain to get a quorum of votes.
            let is_required = self.due_checkpoints.len() == 1 || self.is_final_sequence(checkpoint.sequence);
            if is_required && !self.snapshots.is_idle() {
                return;
            }
            self.due_checkpoints.pop_front();
            self.request_checkpoint_snapshot(checkpoint, out);
        }
        self.kernel.apply_through(last_durable, out);
    }

    /// After a restart, finds the committed blocks of the entries that must be applied again.
    pub(super) fn recover_pending_executions(&mut self) {
        let Some(committed_hash) = self.committed.block else { return };
        let chain: Vec<_> = self.tree.chain_from(committed_hash).cloned().collect();
        let mut point = self.root;
        for block in chain.iter().rev() {
            let previous_index = point.index;
            point = point.after_committing(block);
            self.record_end_if_final(point, block, |_| ());
            if point.index > self.kernel.applied && !block.batch().is_null() {
                self.track_execution(previous_index, point, block);
            }
        }
    }
}
