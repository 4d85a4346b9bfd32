//! State transfer (PBFT §4.3, §4.4).
//!
//! A replica with a checkpoint certificate changes its own [state tree](quorumscope_base::tree) into the certified one.
//! It requests only the parts whose hashes differ, from all peers in parallel, and verifies each response by itself. A
//! Byzantine peer can therefore delay a few responses and nothing else. `sources` decides which peer gets a request,
//! and when the request times out.
//!
//! A peer keeps a checkpoint while it is being fetched, so a transfer normally ends at the checkpoint that it started
//! with. If the peers no longer serve that one, the transfer continues with a newer one and keeps all verified items.
//!
//! The caller supplies the local tree, sends the requests and installs the result.

mod sources;
#[cfg(test)]
mod tests;
#[allow(missing_docs, reason = "exported only as part of `internal`")]
pub(crate) mod types;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sources::Sources;
pub(crate) use types::{ChunkOutcome, Target, TransferSettings};

use quorumscope_base::crypto::Hash256;
use quorumscope_base::internal::sync::{self, Part, TreeSync};
use quorumscope_base::protocol::TransferProgress;
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{MonoTime, NodeId, TimeDelta};

/// A replica keeps a checkpoint that a peer was fetching for this many further stable checkpoints without a request.
/// Meanwhile it retains at most this many checkpoint intervals of batches.
pub const PIN_INTERVALS: u64 = 8;

/// The number of finished jobs, and of attempts per job, that are remembered. A late response still measures its
/// sender's latency, which is how the timeout adapts to a slow link.
const MAX_REMEMBERED: usize = 16;

/// A larger response holds one large item, and on a slow link it outlasts many timeouts before any latency is measured.
const USUAL_RESPONSE_BYTES: u64 = 64 << 10;

/// For each further byte, a peer is not asked for that item again for this long: a full window's time at 1 Mbit/s.
/// Copies would fill the link, and the only responses to arrive would be those to forgotten attempts.
const REPEAT_US_PER_BYTE: u64 = 32;

/// A request for parts of a checkpoint's state tree.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FetchChunk {
    /// The tree's root hash.
    pub snapshot: Hash256,
    /// A number that the response repeats.
    pub request: u64,
    /// The encoded positions of the parts in the tree.
    #[serde(with = "quorumscope_base::readable")]
    pub parts: Bytes,
}

/// The response to `FetchChunk`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Chunk {
    /// The tree's root hash.
    pub snapshot: Hash256,
    /// The number of the request.
    pub request: u64,
    /// The hashes below each requested subtree, and the content of each requested item. Empty if the sender does not
    /// have this tree.
    #[serde(with = "quorumscope_base::readable")]
    pub data: Bytes,
}

impl FetchChunk {
    /// The number of requested subtrees and items.
    #[must_use]
    pub fn part_count(&self) -> usize {
        sync::requested_parts(&self.parts)
    }

    /// Returns the response from `tree`. It exceeds `chunk_bytes` by one part at most. It is empty if the request is
    /// malformed, too large, or for another tree.
    #[must_use]
    pub fn respond(&self, tree: Option<&StateTree>, chunk_bytes: u32) -> Chunk {
        let data = match tree {
            Some(tree) if tree.root() == self.snapshot => tree.describe(&self.parts, chunk_bytes).unwrap_or_default(),
            Some(_) | None => Vec::new(),
        };
        Chunk { snapshot: self.snapshot, request: self.request, data: data.into() }
    }
}

/// The parts that fit in one response. The first valid response to any attempt finishes the job.
#[derive(Clone, Debug)]
struct Job {
    root: Hash256,
    parts: Vec<Part>,
    attempts: Vec<Attempt>,
    is_finished: bool,
}

/// A request that has no response yet.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    request: u64,
    source: NodeId,
    sent_at: MonoTime,
    /// `None` once the request has timed out.
    deadline: Option<MonoTime>,
    /// The time from which `source` may get the same job again.
    repeat_at: MonoTime,
}

impl Job {
    fn in_flight(&self) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(|attempt| attempt.deadline.is_some())
    }

    /// Whether the job is finished, and none of its requests is in flight.
    fn is_settled(&self) -> bool {
        self.is_finished && self.in_flight().next().is_none()
    }

    fn needs_source(&self) -> bool {
        !self.is_finished && self.in_flight().next().is_none()
    }

    fn may_request_from(&self, now: MonoTime, source: NodeId) -> bool {
        self.needs_source() && self.attempts.iter().all(|attempt| attempt.source != source || attempt.repeat_at <= now)
    }
}

/// An incoming state transfer.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotTransfer {
    settings: TransferSettings,
    target: Target,
    /// The newest checkpoint after `target`.
    newer_target: Option<Target>,
    /// `None` until the local tree has arrived.
    sync: Option<TreeSync>,
    /// Whether the walk to `target` has started.
    is_walking: bool,
    jobs: Vec<Job>,
    sources: Sources,
    last_request: u64,
    received_bytes: u64,
    deadline: Option<MonoTime>,
}

impl SnapshotTransfer {
    /// Creates a transfer that waits for [`Self::set_local_tree`].
    pub(crate) fn new(settings: TransferSettings, target: Target) -> Self {
        let sources = Sources::new(settings.retry);
        Self {
            settings,
            target,
            newer_target: None,
            sync: None,
            is_walking: false,
            jobs: Vec::new(),
            sources,
            last_request: 0,
            received_bytes: 0,
            deadline: None,
        }
    }

    /// The checkpoint that is being fetched.
    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    /// The newest checkpoint that the transfer knows.
    pub(crate) fn newest_target(&self) -> &Target {
        self.newer_target.as_ref().unwrap_or(&self.target)
    }

    /// Records a checkpoint that is newer than [`Self::newest_target`].
    pub(crate) fn set_newer(&mut self, newer_target: Target) {
        self.newer_target = Some(newer_target);
    }

    pub(crate) fn lacks_local_tree(&self) -> bool {
        self.sync.is_none()
    }

    /// Sets the tree to start from, unless there is one. Any tree is correct, but a similar one saves work.
    pub(crate) fn set_local_tree(&mut self, tree: StateTree) {
        self.sync.get_or_insert_with(|| TreeSync::new(tree));
    }

    /// The total size of the responses that were used, in bytes.
    pub(crate) fn received_bytes(&self) -> u64 {
        self.received_bytes
    }

    /// How much of the target's state the replica is known to have.
    pub(crate) fn progress(&self) -> TransferProgress {
        let checkpoint = &self.target.proof.checkpoint;
        let offset = self.sync.as_ref().map_or(0, |sync| sync.verified_bytes);
        TransferProgress { index: checkpoint.index, offset, total: checkpoint.bytes }
    }

    /// When [`Self::poll`] must be called at the latest.
    pub(crate) fn deadline(&self) -> Option<MonoTime> {
        self.deadline
    }

    /// The target's tree, once it is complete.
    pub(crate) fn finished_tree(&self) -> Option<&StateTree> {
        if !self.is_walk_over() {
            return None;
        }
        let tree = &self.sync.as_ref()?.tree;
        let is_accepted = !self.settings.verifies || tree.root() == self.target.proof.checkpoint.snapshot;
        if is_accepted { Some(tree) } else { None }
    }

    fn is_walk_over(&self) -> bool {
        self.is_walking && !self.has_parts() && self.jobs.iter().all(|job| job.is_finished)
    }

    fn has_parts(&self) -> bool {
        self.sync.as_ref().is_some_and(TreeSync::has_parts)
    }

    /// Handles timeouts, and returns the requests to send. Call it after every input.
    pub(crate) fn poll(&mut self, now: MonoTime) -> Vec<(NodeId, FetchChunk)> {
        let mut requests = Vec::new();
        if self.lacks_local_tree() || self.finished_tree().is_some() {
            return requests;
        }
        self.expire_attempts(now);
        let must_switch = self.newer_target.is_some() && self.sources.are_exhausted();
        if !self.is_walking || self.is_walk_over() || must_switch {
            self.start_walk(now, &mut requests);
        }

        while let Some(source) = self.sources.choose(now, &|source| self.load_of(now, source)) {
            let Some(job) = self.next_job(now, source) else { break };
            requests.push(self.start_attempt(now, job, source));
        }
        self.deadline = self.next_deadline(now);
        requests
    }

    /// The number of requests in flight to `source`. A source for which there is no work counts as fully loaded.
    fn load_of(&self, now: MonoTime, source: NodeId) -> usize {
        let has_work = self.has_parts() || self.jobs.iter().any(|job| job.may_request_from(now, source));
        if has_work { self.requests_in_flight_to(source) } else { usize::MAX }
    }

    /// Returns the position of a job for `source`. Makes a new job if there is none.
    fn next_job(&mut self, now: MonoTime, source: NodeId) -> Option<usize> {
        match self.jobs.iter().position(|job| job.may_request_from(now, source)) {
            Some(position) => Some(position),
            None => self.add_job(),
        }
    }

    /// The next timeout of a request or, if work waits for a source, the next end of a pause or of a wait to repeat it.
    fn next_deadline(&self, now: MonoTime) -> Option<MonoTime> {
        let has_work = self.has_parts() || self.jobs.iter().any(Job::needs_source);
        let resume_at = if has_work { self.sources.next_resume(now) } else { None };
        let timeouts = self.jobs.iter().flat_map(|job| &job.attempts).filter_map(|attempt| attempt.deadline);
        let timed_out = self.jobs.iter().filter(|job| job.needs_source()).flat_map(|job| &job.attempts);
        let repeats = timed_out.map(|attempt| attempt.repeat_at).filter(|repeat_at| *repeat_at > now);
        timeouts.chain(resume_at).chain(repeats).min()
    }

    /// Starts from the root of the newest checkpoint. All peers get the first request, which makes them keep the
    /// checkpoint and measures their latency.
    fn start_walk(&mut self, now: MonoTime, requests: &mut Vec<(NodeId, FetchChunk)>) {
        if let Some(newer_target) = self.newer_target.take() {
            self.target = newer_target;
        }
        for job in &mut self.jobs {
            job.is_finished = true;
        }
        self.is_walking = true;
        self.sources.reset(&self.target.sources);
        if let Some(sync) = &mut self.sync {
            sync.start(self.target.proof.checkpoint.snapshot);
        }
        if let Some(job) = self.add_job() {
            for source in self.target.sources.clone() {
                requests.push(self.start_attempt(now, job, source));
            }
        }
    }

    /// Times out the overdue requests, and forgets the oldest finished jobs.
    fn expire_attempts(&mut self, now: MonoTime) {
        for attempt in self.jobs.iter_mut().flat_map(|job| &mut job.attempts) {
            if attempt.deadline.is_some_and(|deadline| deadline <= now) {
                attempt.deadline = None;
                self.sources.on_timeout(now, attempt.source, now - attempt.sent_at);
            }
        }
        self.jobs.retain(|job| !job.is_finished || !job.attempts.is_empty());
        while self.jobs.iter().filter(|job| job.is_settled()).count() > MAX_REMEMBERED {
            let Some(oldest) = self.jobs.iter().position(Job::is_settled) else { break };
            self.jobs.remove(oldest);
        }
    }

    fn requests_in_flight_to(&self, source: NodeId) -> usize {
        self.jobs.iter().flat_map(Job::in_flight).filter(|attempt| attempt.source == source).count()
    }

    /// Makes a job of the next differing parts, and returns its position.
    fn add_job(&mut self) -> Option<usize> {
        if !self.has_parts() {
            return None;
        }
        let parts = self.sync.as_mut()?.take_parts(self.settings.chunk_bytes);
        let root = self.target.proof.checkpoint.snapshot;
        self.jobs.push(Job { root, parts, attempts: Vec::new(), is_finished: false });
        Some(self.jobs.len() - 1)
    }

    fn start_attempt(&mut self, now: MonoTime, job: usize, source: NodeId) -> (NodeId, FetchChunk) {
        // The time makes the number differ from those of earlier transfers, whose responses may still arrive.
        self.last_request = self.last_request.saturating_add(1).max(now.0);
        let request = self.last_request;
        let job = &mut self.jobs[job];
        let response_bytes: u64 = job.parts.iter().map(|part| part.bytes).sum();
        let timeout = self.sources.timeout(source, response_bytes);
        if job.attempts.len() >= MAX_REMEMBERED && job.needs_source() {
            job.attempts.remove(0);
        }
        let excess_bytes = response_bytes.saturating_sub(USUAL_RESPONSE_BYTES);
        let repeat_at = now + TimeDelta(excess_bytes.saturating_mul(REPEAT_US_PER_BYTE));
        job.attempts.push(Attempt { request, source, sent_at: now, deadline: Some(now + timeout), repeat_at });
        (source, FetchChunk { snapshot: job.root, request, parts: sync::request(&job.parts).into() })
    }

    /// Returns the positions of the job and of its attempt that `chunk` responds to.
    fn find_attempt(&self, from: NodeId, chunk: &Chunk) -> Option<(usize, usize)> {
        let matches_chunk = |attempt: &Attempt| attempt.request == chunk.request && attempt.source == from;
        for (position, job) in self.jobs.iter().enumerate() {
            if job.root == chunk.snapshot
                && let Some(attempt) = job.attempts.iter().position(matches_chunk)
            {
                return Some((position, attempt));
            }
        }
        None
    }

    /// Handles a chunk received from `from`.
    pub(crate) fn on_chunk(&mut self, now: MonoTime, from: NodeId, chunk: &Chunk) -> ChunkOutcome {
        let Some((job, attempt)) = self.find_attempt(from, chunk) else { return ChunkOutcome::Ignored };
        let Some(sync) = &mut self.sync else { return ChunkOutcome::Ignored };
        let job = &mut self.jobs[job];
        let attempt = job.attempts.remove(attempt);
        let latency = now - attempt.sent_at;

        // An empty response means that the peer lacks the tree.
        if chunk.data.is_empty() {
            if job.root == self.target.proof.checkpoint.snapshot {
                self.sources.on_missing(now, from);
            }
            return ChunkOutcome::Accepted;
        }
        let Some(descriptions) = sync::read_response(&job.parts, &chunk.data, self.settings.verifies) else {
            self.sources.on_forged(now, from);
            return ChunkOutcome::Forged;
        };
        self.sources.on_response(from, latency);
        if !job.is_finished {
            job.is_finished = true;
            self.received_bytes += chunk.data.len() as u64;
            for description in descriptions {
                sync.apply(description);
            }
        }
        ChunkOutcome::Accepted
    }
}
