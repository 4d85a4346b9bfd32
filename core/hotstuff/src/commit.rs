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

impl<R: Rules> HotStuff<R> {
    /// Applies the commit rule to `third`, the block of the highest QC. This may commit its grandparent.
    pub(super) fn commit_by(&mut self, third: &Block, out: &mut Effects) {
        let Some((first, views)) = self.three_chain(third).filter(|(first, _)| self.is_new(first)) else { return };
        if self.commits(views) {
            self.commit(&first, out);
        } else {
            out.note(|| Event::CommitHeld { views }.into());
        }
    }

    /// Applies the commit rule to `third`, a certified block below the highest QC. This may commit its grandparent.
    pub(super) fn commit_on_fork(&mut self, third: &Block, certificate: &Arc<QuorumCertificate>, out: &mut Effects) {
        let Some((first, views)) = self.three_chain(third) else { return };
        // Always true while all rules are enabled. This check must not compensate for a disabled rule.
        let follows = self.committed.block.is_none_or(|committed| self.tree.extends(first.hash(), committed));
        if !self.is_new(&first) || !self.commits(views) || !follows {
            return;
        }
        self.commit(&first, out);
        if self.is_over() {
            // The instance has ended, so only the QC that committed the final block still matters.
            self.high = Arc::clone(certificate);
            self.kernel.persist.changed();
        }
    }

    /// The grandparent of `third`, and the views of all three blocks.
    fn three_chain(&self, third: &Block) -> Option<(Arc<Block>, [Term; 3])> {
        let second = self.tree.parent(third)?;
        let first = self.tree.parent(second)?;
        Some((Arc::clone(first), [first.view(), second.view(), third.view()]))
    }

    /// Whether three blocks with these views commit the first of them once the third is certified.
    fn commits(&self, views: [Term; 3]) -> bool {
        let direct = |pair: &[Term]| pair[0].next() == pair[1];
        views.windows(2).all(direct) || !self.on(Rule::HotStuffConsecutiveViews)
    }

    fn is_new(&self, block: &Block) -> bool {
        block.view() > self.committed.view && !self.held && !self.is_over()
    }

    /// The highest view whose commit `block` proves to its receivers. This replica may know of later commits from a QC
    /// on an abandoned branch, which its peers do not have.
    fn announced_by(&self, block: &Block) -> Term {
        let thirds = self.tree.chain(block.parent()).take_while(|third| third.view() > self.tree.announced());
        let mut chains = thirds.filter_map(|third| self.three_chain(third));
        chains.find(|(_, views)| self.commits(*views)).map_or(Term(0), |(first, _)| first.view())
    }

    /// Records the commits that this block announces to all replicas.
    pub(super) fn mark_announced(&mut self, block: &Block) {
        let announced = self.announced_by(block);
        self.tree.mark_announced(announced);
    }

    /// After a restart, treats the stored blocks as received by all replicas.
    pub(super) fn recover_announced(&mut self) {
        let announced = self.tree.iter().map(|block| self.announced_by(block)).max();
        self.tree.mark_announced(announced.unwrap_or_default());
    }

    fn commit(&mut self, last: &Arc<Block>, out: &mut Effects) {
        let known = self.committed.view;
        let mut chain: Vec<_> =
            self.tree.chain(last.hash()).take_while(|block| block.view() > known).cloned().collect();
        chain.reverse();
        let follows = chain.first().is_some_and(|first| self.committed.block == Some(first.parent()));
        if !out.check(follows, "a committed block extends the previously committed block") {
            return;
        }
        let mut last = last;
        let mut blocks = 0;
        for block in &chain {
            if self.is_over() {
                break;
            }
            self.append(block, out);
            (last, blocks) = (block, blocks + 1);
        }
        self.progress_made();
        self.kernel.persist.changed();
        out.note(|| {
            let (view, block, index) = (last.view(), last.hash(), self.committed.index);
            Event::Committed { view, block, blocks, index }.into()
        });
        self.prune(known, &chain);
    }

    /// Appends a committed block's batch to the log.
    fn append(&mut self, block: &Arc<Block>, out: &mut Effects) {
        let after = self.kernel.log.last_index();
        let entries = self.kernel.append(block.batch(), block.view(), None);
        self.committed = self.committed.with(block);
        self.execute_changes(block, out);
        out.check(self.kernel.log.last_index() == self.committed.index, "the log ends at the last committed block");
        if entries > 0 {
            self.await_application(after, self.committed, block);
        }
    }

    /// Queues the client replies, and the snapshot if one is due, for a block whose entries start after index `after`.
    fn await_application(&mut self, after: LogIndex, at: CommitPoint, block: &Block) {
        let execution = Execution { sequence: at.sequence, last: at.index, hash: block.hash() };
        self.kernel.awaiting_reply.push_back((after, execution));
        self.snapshots.count_batch(at.sequence, block.batch().bytes(), self.low());
        if self.snapshots.is_checkpoint(at.sequence) || self.is_end(at.sequence) {
            self.due.push_back(execution);
        }
    }

    /// Drops the blocks that conflict with the newly committed ones. Committed blocks stay for lagging replicas until a
    /// stable checkpoint covers them. If checkpoints are disabled, up to `max_blocks` stay.
    fn prune(&mut self, known: Term, chain: &[Arc<Block>]) {
        let committed = self.committed.view;
        let is_dead = |block: &&Arc<Block>| {
            let decided = known < block.view() && block.view() <= committed;
            decided && !chain.iter().any(|committed| committed.hash() == block.hash())
        };
        let dead: Vec<_> = self.tree.iter().filter(is_dead).map(|block| block.hash()).collect();
        if !dead.is_empty() {
            self.tree.retain(|block| !dead.contains(&block.hash()));
            self.kernel.persist.dropped(dead);
        }
        let settings = &self.config.settings;
        if settings.checkpoint_interval > 0 || self.tree.len() <= settings.max_blocks as usize {
            return;
        }
        // Drop a quarter of the committed blocks at once to amortize the cost.
        let Some(last) = self.committed.block else { return };
        let kept: Vec<_> = self.tree.chain(last).cloned().collect();
        for block in kept.iter().skip(1).rev().take(kept.len() / 4) {
            self.root = self.root.with(block);
        }
        self.tree.move_root(Root { view: self.root.view, block: self.root.block });
    }

    /// Shrinks an oversized tree by dropping the blocks that conflict with the highest QC's chain. A dropped block is
    /// fetched again if it later turns out to be certified.
    ///
    /// Blocks above the highest QC stay, because a later QC may need them. So does the block that was just `stored`,
    /// which the rest of a fetched chain may extend. The ancestors of both stay too, because they commit with them.
    pub(super) fn drop_forks(&mut self, stored: &Block) {
        let high = self.high.view;
        let chain: Vec<_> = self.tree.chain(self.high.block).collect();
        let is_fork = |block: &&Arc<Block>| {
            let position = chain.partition_point(|ancestor| ancestor.view() > block.view());
            block.view() < high && chain.get(position).is_none_or(|ancestor| ancestor.hash() != block.hash())
        };
        let mut forks: Vec<_> = self.tree.iter().filter(is_fork).map(|block| block.hash()).collect();
        let parents = self.tree.iter().filter(|block| block.view() >= high).map(|block| block.parent());
        for needed in parents.chain([stored.hash()]) {
            for block in self.tree.chain(needed) {
                let Some(position) = forks.iter().position(|fork| *fork == block.hash()) else { break };
                forks.remove(position);
            }
        }
        if !forks.is_empty() {
            self.tree.retain(|block| !forks.contains(&block.hash()));
            self.kernel.persist.dropped(forks);
        }
    }

    /// Asks the executor to apply the durable entries. The log holds only committed entries.
    pub(super) fn apply_ready(&mut self, out: &mut Effects) {
        if self.sync.installing.is_some() || self.held {
            return; // The log continues from a snapshot that is not restored yet.
        }
        let through = self.kernel.persist.durable().min(self.kernel.log.last_index());
        while let Some(at) = self.due.front().copied().filter(|at| at.last <= through) {
            self.kernel.apply_through(at.last, out);
            // Replicas may skip different checkpoints, so only the latest one is certain to get a quorum of votes.
            let is_required = self.due.len() == 1 || self.is_end(at.sequence);
            if is_required && !self.snapshots.is_idle() {
                return;
            }
            self.due.pop_front();
            self.snapshot_at(at, out);
        }
        self.kernel.apply_through(through, out);
    }

    /// After a restart, finds the committed blocks of the entries that must be applied again.
    pub(super) fn recover_executing(&mut self) {
        let Some(last) = self.committed.block else { return };
        let chain: Vec<_> = self.tree.chain(last).cloned().collect();
        let mut at: CommitPoint = self.root;
        for block in chain.iter().rev() {
            let after = at.index;
            at = at.with(block);
            self.check_end(at, block, |_| ());
            if at.index > self.kernel.applied && !block.batch().is_null() {
                self.await_application(after, at, block);
            }
        }
    }
}
