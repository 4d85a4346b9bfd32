//! Fetching missing blocks.
//!
//! A replica requests a missing certified block by hash, together with its ancestors down to the last committed block.
//! The response is authenticated by the hashes, so it needs no signature. After a timeout the replica tries the next
//! peer. If no peer has the block, it waits for the next QC. A late response still counts, because on a narrow link all
//! responses are late.
//!
//! Unbounded fetching is a known pitfall. A replica fetches one certified chain at a time, with at most twice
//! `max_blocks` non-empty blocks, and buffers at most one proposal whose parent is missing. Meanwhile it keeps
//! `max_blocks` blocks from proposals and late responses, and looks there before it sends a request.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, WriteId};
use quorumscope_bft::internal::Retransmission;
use quorumscope_bft::probe::Stream;

use super::message::{Fetch, Message, Proposal, QuorumCertificate};
use super::{Block, Effects, Event, HotStuff, IgnoreReason};

/// Bounds the size of a response with many small requests, whose signatures outweigh their payloads.
const MAX_REQUESTS_PER_RESPONSE: u64 = 32_768;

/// The state of fetches in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct SyncState {
    chain_fetch: Option<ChainFetch>,
    /// The missing blocks of the fetches that timed out and gave way to a later QC: at most `max_blocks`, oldest first.
    overdue_hashes: Vec<Hash256>,
    /// Whether a request has timed out since blocks last arrived from a peer.
    is_retrying: bool,
    /// A later QC whose block is also missing and will be fetched next, with the peer to request it from.
    queued_qc: Option<(Arc<QuorumCertificate>, NodeId)>,
    /// A proposal whose parent is missing, with its sender.
    buffered_proposal: Option<(NodeId, Arc<Proposal>)>,
    /// The blocks that arrived during the catch-up, outside the current chain: sorted, one per view, at most
    /// `max_blocks`.
    pub(super) kept_blocks: Vec<Arc<Block>>,
    /// The write ID and last log index of a fetched snapshot that is not durable yet.
    pub(super) pending_install: Option<(WriteId, LogIndex)>,
    /// Whether the instance's initial state cannot be fetched, because it exceeds the size limit.
    pub(super) is_initial_state_too_large: bool,
}

/// The limits on the blocks that a replica keeps while it catches up.
#[derive(Clone, Copy, Debug)]
pub(super) struct CatchUpLimits {
    pub(super) blocks: u32,
    pub(super) bytes: u64,
}

/// A chain of blocks that is being fetched.
#[derive(Clone, Debug)]
struct ChainFetch {
    /// The QC for the newest block of the chain.
    target_qc: Arc<QuorumCertificate>,
    /// The blocks fetched so far, newest first. Each block is followed by its parent.
    chain: Vec<Arc<Block>>,
    /// The hash of the next missing block.
    missing_hash: Hash256,
    /// The peer to which the last request was sent.
    peer: NodeId,
    deadline: MonoTime,
}

impl SyncState {
    pub(super) fn deadline(&self) -> Option<MonoTime> {
        self.chain_fetch.as_ref().map(|fetch| fetch.deadline)
    }

    pub(super) fn is_fetching(&self) -> bool {
        self.chain_fetch.is_some()
    }

    /// The payload bytes of the kept blocks.
    pub(super) fn kept_bytes(&self) -> u64 {
        self.kept_blocks.iter().map(|block| block.batch().bytes()).sum()
    }

    /// Keeps a block that a fetch may need later. Beyond the `limits`, drops the oldest.
    pub(super) fn keep_block(&mut self, block: &Arc<Block>, limits: CatchUpLimits) {
        if let Err(position) = self.kept_blocks.binary_search_by_key(&block.view(), |known| known.view()) {
            self.kept_blocks.insert(position, Arc::clone(block));
        }
        while self.kept_blocks.len() > limits.blocks as usize || self.kept_bytes() > limits.bytes {
            self.kept_blocks.remove(0);
        }
    }

    /// Ends the current fetch. Keeps its blocks, and remembers its request in case the response is only late.
    fn abandon_fetch(&mut self, limits: CatchUpLimits) {
        let Some(fetch) = self.chain_fetch.take() else { return };
        for block in &fetch.chain {
            self.keep_block(block, limits);
        }
        self.overdue_hashes.push(fetch.missing_hash);
        if self.overdue_hashes.len() > limits.blocks as usize {
            self.overdue_hashes.remove(0);
        }
    }

    /// Keeps the chain of blocks that responds to an overdue request.
    fn keep_if_overdue(&mut self, blocks: &[Arc<Block>], limits: CatchUpLimits) {
        let Some(first) = blocks.first() else { return };
        let mut expected_hash = first.hash();
        if !self.overdue_hashes.contains(&expected_hash) {
            return;
        }
        self.overdue_hashes.retain(|hash| *hash != expected_hash);
        for block in blocks {
            if block.hash() != expected_hash {
                return;
            }
            expected_hash = block.parent();
            self.keep_block(block, limits);
        }
    }

    /// Whether a block request to `node` is outstanding.
    pub(super) fn has_requested(&self, node: NodeId) -> bool {
        self.chain_fetch.as_ref().is_some_and(|fetch| fetch.peer == node)
    }

    /// Whether this is the next missing block.
    pub(super) fn is_next_missing(&self, block: &Block) -> bool {
        self.chain_fetch.as_ref().is_some_and(|fetch| fetch.missing_hash == block.hash())
    }

    /// Buffers a proposal until its parent arrives. Keeps only the proposal with the highest view.
    pub(super) fn buffer_proposal(&mut self, from: NodeId, proposal: &Arc<Proposal>) {
        if let Some((_, buffered)) = &self.buffered_proposal
            && buffered.block.view() >= proposal.block.view()
        {
            return;
        }
        self.buffered_proposal = Some((from, Arc::clone(proposal)));
    }

    /// Cancels all block fetches.
    pub(super) fn cancel_fetches(&mut self) {
        self.chain_fetch = None;
        self.queued_qc = None;
        self.buffered_proposal = None;
    }

    /// The number of fetched blocks that are buffered.
    #[cfg(test)]
    pub(super) fn fetched_blocks(&self) -> usize {
        self.chain_fetch.as_ref().map_or(0, |fetch| fetch.chain.len())
    }
}

impl<R: Rules> HotStuff<R> {
    /// Requests the missing block that `qc` certifies.
    pub(super) fn fetch_block(
        &mut self,
        now: Now,
        qc: &Arc<QuorumCertificate>,
        from: Option<NodeId>,
        out: &mut Effects,
    ) {
        if self.is_tree_full() {
            return;
        }
        let peer = match from {
            Some(sender) if sender != self.kernel.id => Some(sender),
            Some(_) | None => self.peers().next(),
        };
        let Some(peer) = peer else { return };

        // Only one chain is fetched at a time. Queue the latest QC.
        if let Some(chain_fetch) = &self.sync.chain_fetch {
            let latest_view = match &self.sync.queued_qc {
                Some((queued, _)) => queued.view,
                None => chain_fetch.target_qc.view,
            };
            if qc.view > latest_view {
                self.sync.queued_qc = Some((Arc::clone(qc), peer));
            }
            return;
        }

        let block = qc.block;
        out.note(|| Event::FetchBegan { block, view: qc.view, from: peer }.into());
        self.sync.chain_fetch = Some(ChainFetch {
            target_qc: Arc::clone(qc),
            chain: Vec::new(),
            missing_hash: block,
            peer,
            deadline: now.mono,
        });
        self.request_blocks(now, out);
    }

    /// Continues the current fetch with the kept blocks if possible, and otherwise with a request to the peer.
    fn request_blocks(&mut self, now: Now, out: &mut Effects) {
        let Some(chain_fetch) = &mut self.sync.chain_fetch else { return };
        chain_fetch.deadline = now.mono + self.config.settings.fetch_retry;
        let peer = chain_fetch.peer;
        let mut missing_hash = chain_fetch.missing_hash;

        let mut available_blocks = Vec::new();
        for block in self.sync.kept_blocks.iter().rev() {
            if block.hash() == missing_hash {
                missing_hash = block.parent();
                available_blocks.push(Arc::clone(block));
            }
        }
        if !available_blocks.is_empty() {
            return self.extend_fetched_chain(now, peer, &available_blocks, out);
        }

        let fetch = Fetch { block: missing_hash, above: self.committed.view, is_retry: self.sync.is_retrying };
        out.send(peer, Message::Fetch(fetch), None);
    }

    /// Retries the block request with the next peer if it has timed out.
    pub(super) fn retry_fetch(&mut self, now: Now, out: &mut Effects) {
        let Some(chain_fetch) = &self.sync.chain_fetch else { return };
        if now.mono < chain_fetch.deadline {
            return;
        }

        let peer = self.next_peer(chain_fetch.peer);
        self.sync.is_retrying = true;
        // Prefer a later target: all peers may have dropped a block of an abandoned branch.
        if self.sync.queued_qc.is_some() || chain_fetch.target_qc.view <= self.high_qc.view {
            self.sync.abandon_fetch(self.catch_up_limits());
            return self.fetch_queued_qc(now, peer, out);
        }
        if let Some(chain_fetch) = &mut self.sync.chain_fetch {
            chain_fetch.peer = peer.unwrap_or(chain_fetch.peer);
        }
        self.request_blocks(now, out);
    }

    /// The peer after `node` in round-robin order.
    pub(super) fn next_peer(&self, node: NodeId) -> Option<NodeId> {
        self.peers().find(|peer| *peer > node).or_else(|| self.peers().next())
    }

    /// Responds with the requested block and its ancestors in the tree, up to the size limit.
    pub(super) fn on_fetch(&mut self, now: Now, from: NodeId, fetch: &Fetch, out: &mut Effects) {
        if !self.kernel.budget.admit(now.mono, from) {
            return;
        }
        let blocks = self.blocks_to_send(fetch);
        if !blocks.is_empty() {
            if !fetch.is_retry {
                self.kernel.retransmitter.on_drained(from, Stream::Bodies);
            }
            let bytes = blocks.iter().map(|block| block.batch().wire_bytes()).sum();
            let response = Retransmission::single(Stream::Bodies, 0, bytes, Message::Blocks(blocks));
            self.kernel.respond(from, response, None, out);
        } else if let Some(stable) = &self.stable_proof
            && self.view_of(stable.checkpoint.term) > fetch.above
        {
            out.send(from, Message::Stable(Box::new((**stable).clone())), None);
        }
    }

    /// The blocks that respond to `fetch`, newest first. Only the first block may exceed the size limits.
    fn blocks_to_send(&self, fetch: &Fetch) -> Vec<Arc<Block>> {
        let settings = &self.config.settings;
        let requested = self.tree.chain_from(fetch.block).take_while(|block| block.view() > fetch.above);

        let mut blocks = Vec::new();
        let mut bytes = 0;
        let mut requests = 0;
        for block in requested.take(settings.max_blocks_per_answer as usize) {
            let is_first = bytes == 0 && requests == 0;
            bytes += block.batch().bytes();
            requests += block.request_count();
            let fits = bytes <= u64::from(settings.max_batch_bytes) && requests <= MAX_REQUESTS_PER_RESPONSE;
            if !is_first && !fits {
                break;
            }
            blocks.push(Arc::clone(block));
        }
        blocks
    }

    /// Handles a response to the current request or to an overdue one.
    pub(super) fn on_fetch_response(&mut self, now: Now, from: NodeId, blocks: &[Arc<Block>], out: &mut Effects) {
        if self.sync.is_fetching() {
            self.sync.keep_if_overdue(blocks, self.catch_up_limits());
        }
        let skipped_blocks = blocks.iter().take_while(|block| !self.sync.is_next_missing(block)).count();
        if skipped_blocks < blocks.len() {
            self.sync.is_retrying = false;
        }
        self.extend_fetched_chain(now, from, blocks.get(skipped_blocks..).unwrap_or_default(), out);
    }

    /// Accepts fetched blocks while their hashes continue the missing chain.
    pub(super) fn extend_fetched_chain(&mut self, now: Now, from: NodeId, blocks: &[Arc<Block>], out: &mut Effects) {
        let max_non_empty_blocks = self.voting_window_blocks();
        let Some(chain_fetch) = &mut self.sync.chain_fetch else {
            return Self::ignore(from, IgnoreReason::Unsolicited, out);
        };
        let old_length = chain_fetch.chain.len();
        let mut reaches_tree = false;
        for block in blocks {
            if reaches_tree || block.hash() != chain_fetch.missing_hash {
                break;
            }
            reaches_tree = self.tree.contains_parent_of(block);
            chain_fetch.missing_hash = block.parent();
            chain_fetch.chain.push(Arc::clone(block));
        }
        if reaches_tree {
            return self.finish_fetch(now, out);
        }

        let bypasses_commit = chain_fetch.chain.last().is_some_and(|last| last.justify().view < self.committed.view);
        // Honest replicas certify any number of empty blocks while views fail, so those cannot count.
        let non_empty_blocks = chain_fetch.chain.iter().filter(|block| !block.batch().is_null()).count();
        if bypasses_commit || non_empty_blocks > max_non_empty_blocks {
            // The chain is too long, or does not extend the last committed block. Wait for the next QC.
            self.sync.chain_fetch = None;
            return Self::ignore(from, IgnoreReason::Malformed, out);
        }

        if chain_fetch.chain.len() > old_length {
            chain_fetch.peer = from;
            self.request_blocks(now, out);
        } else {
            Self::ignore(from, IgnoreReason::Unsolicited, out);
        }
    }

    /// Resumes the fetch after a snapshot was installed, because the fetched blocks may now connect to the tree. Drops
    /// blocks older than the snapshot: they can never connect, and no peer has their ancestors (a case found by
    /// simulation with Byzantine nodes).
    pub(super) fn resume_fetch(&mut self, now: Now, out: &mut Effects) {
        let root_view = self.root.view;
        let Some(chain_fetch) = &mut self.sync.chain_fetch else { return };
        chain_fetch.chain.retain(|block| block.view() > root_view);
        let oldest = chain_fetch.chain.last();
        chain_fetch.missing_hash = oldest.map_or(chain_fetch.target_qc.block, |oldest| oldest.parent());

        let reaches_tree = oldest.is_some_and(|oldest| self.tree.contains_parent_of(oldest));
        let bypasses_root = oldest.is_some_and(|oldest| oldest.justify().view < root_view);
        if reaches_tree {
            self.finish_fetch(now, out);
        } else if chain_fetch.target_qc.view <= self.committed.view || bypasses_root {
            self.sync.chain_fetch = None;
            self.fetch_queued_qc(now, None, out);
        } else {
            self.request_blocks(now, out);
        }
    }

    /// Starts fetching the block of the queued QC, if that QC is still above the highest QC.
    fn fetch_queued_qc(&mut self, now: Now, peer: Option<NodeId>, out: &mut Effects) {
        if let Some((qc, from)) = self.sync.queued_qc.take()
            && qc.view > self.high_qc.view
        {
            self.fetch_block(now, &qc, peer.or(Some(from)), out);
        }
    }

    /// Processes the complete fetched chain, oldest block first, then the queued QC and the buffered proposal.
    fn finish_fetch(&mut self, now: Now, out: &mut Effects) {
        let Some(ChainFetch { target_qc, chain, peer, .. }) = self.sync.chain_fetch.take() else { return };
        let view = target_qc.view;
        out.note(|| Event::Fetched { blocks: chain.len() as u64, view }.into());

        // Each kept block is used once. Otherwise a chain that the tree does not accept would be tried without end.
        self.sync.kept_blocks.retain(|block| block.view() > view);
        for block in chain.iter().rev() {
            self.learn_certificate(now, block.justify(), None, out);
            self.store_block(block);
        }
        self.on_certificate(now, &target_qc, peer, out);

        if let Some((qc, from)) = self.sync.queued_qc.take() {
            self.learn_certificate(now, &qc, Some(from), out);
        }
        if let Some((from, proposal)) = self.sync.buffered_proposal.take() {
            self.on_proposal(now, from, &proposal, out);
        }
    }
}
