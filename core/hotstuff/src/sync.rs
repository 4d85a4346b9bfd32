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
    fetching: Option<ChainFetch>,
    /// The missing blocks of the fetches that timed out and gave way to a later QC: at most `max_blocks`, oldest first.
    overdue: Vec<Hash256>,
    /// Whether a request has timed out since blocks last arrived from a peer.
    is_retrying: bool,
    /// A later QC whose block is also missing and will be fetched next, with the peer to request it from.
    queued_qc: Option<(Arc<QuorumCertificate>, NodeId)>,
    /// A proposal whose parent is missing, with its sender.
    buffered_proposal: Option<(NodeId, Arc<Proposal>)>,
    /// The blocks that arrived during the catch-up, outside the current chain: sorted, one per view, at most
    /// `max_blocks`.
    pub(super) kept: Vec<Arc<Block>>,
    /// The write ID and last log index of a fetched snapshot that is not durable yet.
    pub(super) installing: Option<(WriteId, LogIndex)>,
    /// Whether the instance's initial state cannot be fetched, because it exceeds the size limit.
    pub(super) is_initial_state_too_large: bool,
}

/// The limits on the blocks that a replica keeps while it catches up.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeepLimits {
    pub(super) blocks: u32,
    pub(super) bytes: u64,
}

/// A chain of blocks that is being fetched.
#[derive(Clone, Debug)]
struct ChainFetch {
    /// The QC for the newest block of the chain.
    target: Arc<QuorumCertificate>,
    /// The blocks fetched so far, newest first. Each block is followed by its parent.
    chain: Vec<Arc<Block>>,
    /// The hash of the next missing block.
    missing: Hash256,
    /// The peer to which the last request was sent.
    peer: NodeId,
    deadline: MonoTime,
}

impl SyncState {
    pub(super) fn deadline(&self) -> Option<MonoTime> {
        self.fetching.as_ref().map(|fetching| fetching.deadline)
    }

    pub(super) fn is_fetching(&self) -> bool {
        self.fetching.is_some()
    }

    /// The payload bytes of the kept blocks.
    pub(super) fn kept_bytes(&self) -> u64 {
        self.kept.iter().map(|block| block.batch().bytes()).sum()
    }

    /// Keeps a block that a fetch may need later. Beyond the `limits`, drops the oldest.
    pub(super) fn keep(&mut self, block: &Arc<Block>, limits: KeepLimits) {
        if let Err(position) = self.kept.binary_search_by_key(&block.view(), |known| known.view()) {
            self.kept.insert(position, Arc::clone(block));
        }
        while self.kept.len() > limits.blocks as usize || self.kept_bytes() > limits.bytes {
            self.kept.remove(0);
        }
    }

    /// Ends the current fetch. Keeps its blocks, and remembers its request in case the response is only late.
    fn abandon(&mut self, limits: KeepLimits) {
        let Some(fetch) = self.fetching.take() else { return };
        for block in &fetch.chain {
            self.keep(block, limits);
        }
        self.overdue.push(fetch.missing);
        if self.overdue.len() > limits.blocks as usize {
            self.overdue.remove(0);
        }
    }

    /// Keeps the chain of blocks that responds to an overdue request.
    fn keep_if_overdue(&mut self, blocks: &[Arc<Block>], limits: KeepLimits) {
        let Some(first) = blocks.first() else { return };
        let mut expected = first.hash();
        if !self.overdue.contains(&expected) {
            return;
        }
        self.overdue.retain(|hash| *hash != expected);
        for block in blocks {
            if block.hash() != expected {
                return;
            }
            expected = block.parent();
            self.keep(block, limits);
        }
    }

    /// Whether a block request to `node` is outstanding.
    pub(super) fn has_requested(&self, node: NodeId) -> bool {
        self.fetching.as_ref().is_some_and(|fetching| fetching.peer == node)
    }

    /// Whether this is the next missing block.
    pub(super) fn is_next_missing(&self, block: &Block) -> bool {
        self.fetching.as_ref().is_some_and(|fetching| fetching.missing == block.hash())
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
        self.fetching = None;
        self.queued_qc = None;
        self.buffered_proposal = None;
    }

    /// The number of fetched blocks that are buffered.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.fetching.as_ref().map_or(0, |fetching| fetching.chain.len())
    }
}

impl<R: Rules> HotStuff<R> {
    /// Requests the missing block that `certificate` certifies.
    pub(super) fn fetch_block(
        &mut self,
        now: Now,
        certificate: &Arc<QuorumCertificate>,
        from: Option<NodeId>,
        out: &mut Effects,
    ) {
        if self.is_full() {
            return;
        }
        let peer = from.filter(|from| *from != self.kernel.id).or_else(|| self.peers().next());
        let Some(peer) = peer else { return };

        // Only one chain is fetched at a time. Queue the latest QC.
        if let Some(fetching) = &self.sync.fetching {
            let latest_view = match &self.sync.queued_qc {
                Some((queued, _)) => queued.view,
                None => fetching.target.view,
            };
            if certificate.view > latest_view {
                self.sync.queued_qc = Some((Arc::clone(certificate), peer));
            }
            return;
        }

        let block = certificate.block;
        out.note(|| Event::FetchBegan { block, view: certificate.view, from: peer }.into());
        self.sync.fetching = Some(ChainFetch {
            target: Arc::clone(certificate),
            chain: Vec::new(),
            missing: block,
            peer,
            deadline: now.mono,
        });
        self.request_blocks(now, out);
    }

    /// Continues the current fetch with the kept blocks if possible, and otherwise with a request to the peer.
    fn request_blocks(&mut self, now: Now, out: &mut Effects) {
        let Some(fetching) = &mut self.sync.fetching else { return };
        fetching.deadline = now.mono + self.config.settings.fetch_retry;
        let peer = fetching.peer;
        let mut missing = fetching.missing;

        let mut available = Vec::new();
        for block in self.sync.kept.iter().rev() {
            if block.hash() == missing {
                missing = block.parent();
                available.push(Arc::clone(block));
            }
        }
        if !available.is_empty() {
            return self.on_blocks(now, peer, &available, out);
        }

        let fetch = Fetch { block: missing, above: self.committed.view, is_retry: self.sync.is_retrying };
        out.send(peer, Message::Fetch(fetch), None);
    }

    /// Retries the block request with the next peer if it has timed out.
    pub(super) fn retry_fetch(&mut self, now: Now, out: &mut Effects) {
        let Some(fetching) = &self.sync.fetching else { return };
        if now.mono < fetching.deadline {
            return;
        }

        let peer = self.next_peer(fetching.peer);
        self.sync.is_retrying = true;
        // Prefer a later target: all peers may have dropped a block of an abandoned branch.
        if self.sync.queued_qc.is_some() || fetching.target.view <= self.high_qc.view {
            self.sync.abandon(self.keep_limits());
            return self.fetch_next(now, peer, out);
        }
        if let Some(fetching) = &mut self.sync.fetching {
            fetching.peer = peer.unwrap_or(fetching.peer);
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
        let blocks = self.blocks_for(fetch);
        if !blocks.is_empty() {
            if !fetch.is_retry {
                self.kernel.retransmitter.on_drained(from, Stream::Bodies);
            }
            let bytes = blocks.iter().map(|block| block.batch().wire_bytes()).sum();
            let response = Retransmission::single(Stream::Bodies, 0, bytes, Message::Blocks(blocks));
            self.kernel.respond(from, response, None, out);
        } else if let Some(stable) = &self.stable
            && self.view_of(stable.checkpoint.term) > fetch.above
        {
            out.send(from, Message::Stable(Box::new((**stable).clone())), None);
        }
    }

    /// The blocks that respond to `fetch`, newest first. Only the first block may exceed the size limits.
    fn blocks_for(&self, fetch: &Fetch) -> Vec<Arc<Block>> {
        let settings = &self.config.settings;
        let requested = self.tree.chain(fetch.block).take_while(|block| block.view() > fetch.above);

        let mut blocks = Vec::new();
        let mut bytes = 0;
        let mut requests = 0;
        for block in requested.take(settings.max_blocks_per_answer as usize) {
            let is_first = bytes == 0 && requests == 0;
            bytes += block.batch().bytes();
            requests += block.requests();
            let fits = bytes <= u64::from(settings.max_batch_bytes) && requests <= MAX_REQUESTS_PER_RESPONSE;
            if !is_first && !fits {
                break;
            }
            blocks.push(Arc::clone(block));
        }
        blocks
    }

    /// Handles a response to the current request or to an overdue one.
    pub(super) fn on_fetched(&mut self, now: Now, from: NodeId, blocks: &[Arc<Block>], out: &mut Effects) {
        if self.sync.is_fetching() {
            self.sync.keep_if_overdue(blocks, self.keep_limits());
        }
        let skipped = blocks.iter().take_while(|block| !self.sync.is_next_missing(block)).count();
        if skipped < blocks.len() {
            self.sync.is_retrying = false;
        }
        self.on_blocks(now, from, blocks.get(skipped..).unwrap_or_default(), out);
    }

    /// Accepts fetched blocks while their hashes continue the missing chain.
    pub(super) fn on_blocks(&mut self, now: Now, from: NodeId, blocks: &[Arc<Block>], out: &mut Effects) {
        let limit = self.voting_window();
        let Some(fetching) = &mut self.sync.fetching else { return Self::ignore(from, IgnoreReason::Unsolicited, out) };
        let old_length = fetching.chain.len();
        let mut connects = false;
        for block in blocks {
            if connects || block.hash() != fetching.missing {
                break;
            }
            connects = self.tree.connects(block);
            fetching.missing = block.parent();
            fetching.chain.push(Arc::clone(block));
        }
        if connects {
            return self.connect(now, out);
        }

        let bypasses_commit = fetching.chain.last().is_some_and(|last| last.justify().view < self.committed.view);
        // Honest replicas certify any number of empty blocks while views fail, so those cannot count.
        let non_empty_blocks = fetching.chain.iter().filter(|block| !block.batch().is_null()).count();
        if bypasses_commit || non_empty_blocks > limit {
            // The chain is too long, or does not extend the last committed block. Wait for the next QC.
            self.sync.fetching = None;
            return Self::ignore(from, IgnoreReason::Malformed, out);
        }

        if fetching.chain.len() > old_length {
            fetching.peer = from;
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
        let Some(fetching) = &mut self.sync.fetching else { return };
        fetching.chain.retain(|block| block.view() > root_view);
        let oldest = fetching.chain.last();
        fetching.missing = oldest.map_or(fetching.target.block, |oldest| oldest.parent());

        let connects = oldest.is_some_and(|oldest| self.tree.connects(oldest));
        let bypasses_root = oldest.is_some_and(|oldest| oldest.justify().view < root_view);
        if connects {
            self.connect(now, out);
        } else if fetching.target.view <= self.committed.view || bypasses_root {
            self.sync.fetching = None;
            self.fetch_next(now, None, out);
        } else {
            self.request_blocks(now, out);
        }
    }

    /// Starts fetching the block of the queued QC, if that QC is still above the highest QC.
    fn fetch_next(&mut self, now: Now, peer: Option<NodeId>, out: &mut Effects) {
        if let Some((certificate, from)) = self.sync.queued_qc.take()
            && certificate.view > self.high_qc.view
        {
            self.fetch_block(now, &certificate, peer.or(Some(from)), out);
        }
    }

    /// Processes the complete fetched chain, oldest block first, then the queued QC and the buffered proposal.
    fn connect(&mut self, now: Now, out: &mut Effects) {
        let Some(ChainFetch { target, chain, peer, .. }) = self.sync.fetching.take() else { return };
        let view = target.view;
        out.note(|| Event::Fetched { blocks: chain.len() as u64, view }.into());

        // Each kept block is used once. Otherwise a chain that the tree does not accept would be tried without end.
        self.sync.kept.retain(|block| block.view() > view);
        for block in chain.iter().rev() {
            self.learn_certificate(now, block.justify(), None, out);
            self.store_block(block);
        }
        self.on_certificate(now, &target, peer, out);

        if let Some((certificate, from)) = self.sync.queued_qc.take() {
            self.learn_certificate(now, &certificate, Some(from), out);
        }
        if let Some((from, proposal)) = self.sync.buffered_proposal.take() {
            self.on_proposal(now, from, &proposal, out);
        }
    }
}
