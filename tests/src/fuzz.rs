//! The entry points of the fuzz targets.
//!
//! Both functions derive a test case from arbitrary bytes and panic if a property is violated:
//! * [`fuzz_decoders`]: decoding never panics, and a decoded value survives an encode/decode round trip.
//! * [`fuzz_node`]: a node never panics, and its state and output stay bounded, whatever peers and clients send. The
//!   harness itself obeys the executor contract.
//!
//! The test suite calls the same functions with random bytes (`tests/all/fuzz.rs`), so they also run without a
//! fuzzer.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::edge::Edge;
use quorumscope_core::entry::{DurabilityClass, Entries, Entry, EntryKind, Proposal, Tags};
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{Effect, Effects, Input, Protocol as _, ReadConsistency, ReadRequest};
use quorumscope_core::protocols::raft::{
    AllOn, AppendEntries, AppendEntriesReply, AppendOutcome, Config, FeedEdge, HardState, InstallOutcome,
    InstallSnapshot, InstallSnapshotReply, Message, Raft, ReadIndex, ReadIndexReply, ReadToken, Relay, Relayed,
    RequestVote, RequestVoteReply, SnapshotConfig, TimeoutNow,
};
use quorumscope_core::snapshot::{LogBase, SnapshotMeta};
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{
    ClientId, Digest, Incarnation, LogIndex, MonoTime, NodeId, Now, RequestNumber, Term, TimeDelta, WallTime,
};
use quorumscope_core::wire::{self, Frame};

/// The maximum snapshot size that the node accepts.
const MAX_SNAPSHOT_BYTES: u32 = 64;

/// The maximum number of effects per input: one response or read per pending request, and a few messages per peer.
const MAX_EFFECTS: usize = 512;

/// An upper bound on the number of entries that one input appends to the log.
const MAX_ENTRIES_PER_INPUT: u64 = 16;

/// Runs `bytes` through the frame, message and membership decoders.
pub fn fuzz_decoders(bytes: &[u8]) {
    if let Ok(frame) = Frame::decode(bytes) {
        assert_eq!(Frame::decode(&frame.encode()), Ok(frame), "a frame round-trips");
    }
    if let Ok(message) = wire::decode_message(bytes) {
        assert_eq!(wire::decode_message(&wire::encode_message(&message)), Ok(message), "a message round-trips");
    }
    if let Some(members) = Membership::decode(bytes) {
        assert!(members.is_well_formed(), "a decoded configuration is well formed");
    }
}

/// How far a run of [`fuzz_node`] got.
#[derive(Debug)]
pub struct FuzzOutcome {
    /// The number of inputs that the node processed.
    pub steps: u32,
    /// Whether the node halted on a violated invariant.
    pub has_halted: bool,
}

/// Feeds one node of a three-node cluster the inputs encoded in `bytes`.
pub fn fuzz_node(bytes: &[u8]) -> FuzzOutcome {
    let mut source = ByteSource { remaining: bytes };
    let mut node = FuzzedNode::start(&mut source);
    let mut steps = 0;
    while !source.remaining.is_empty() && !node.has_halted {
        if let Some(input) = node.next_input(&mut source) {
            node.process(input);
        }
        steps += 1;
    }

    let log = node.raft.log();
    let indexes = log.iter().map(|entry| entry.index.0);
    assert!(indexes.eq(log.base().index.0 + 1..=log.last_index().0), "a log has no gap");
    let max_entries = u64::from(steps) * MAX_ENTRIES_PER_INPUT;
    assert!(log.iter().count() as u64 <= max_entries, "a log grows by what it is given");
    FuzzOutcome { steps, has_halted: node.has_halted }
}

/// A source of choices backed by the fuzzer's bytes. Once they are exhausted, every choice is 0.
struct ByteSource<'a> {
    remaining: &'a [u8],
}

impl ByteSource<'_> {
    fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.remaining.split_first() else { return 0 };
        self.remaining = rest;
        *first
    }

    fn below(&mut self, bound: u8) -> u8 {
        self.byte() % bound
    }

    fn flag(&mut self) -> bool {
        self.below(2) == 0
    }

    /// Returns a number that is usually small, to match the node's state, and sometimes near `u64::MAX` or arbitrary.
    fn number(&mut self) -> u64 {
        match self.byte() {
            byte @ 0..=239 => u64::from(byte % 8),
            byte @ 240..=251 => u64::MAX - u64::from(byte - 240),
            _ => u64::from_le_bytes(core::array::from_fn(|_| self.byte())),
        }
    }

    fn node_id(&mut self) -> NodeId {
        NodeId(u32::from(self.below(5)))
    }

    fn node_ids(&mut self) -> Vec<NodeId> {
        (0..self.below(4)).map(|_| self.node_id()).collect()
    }

    fn bytes(&mut self) -> Vec<u8> {
        (0..self.below(8)).map(|_| self.byte()).collect()
    }

    /// Assigns some of the nodes to one of two zones.
    fn zones(&mut self) -> Vec<(NodeId, u32)> {
        let mut zones = Vec::new();
        for node in 1..=4 {
            if let Some(zone) = self.below(3).checked_sub(1) {
                zones.push((NodeId(node), u32::from(zone)));
            }
        }
        zones
    }

    /// Generates up to two preferred leader zones. The fuzzed node may be in either or in none.
    fn leader_zones(&mut self) -> Vec<Vec<NodeId>> {
        let mut zones = vec![Vec::new(), Vec::new()];
        for node in 1..=3 {
            if let Some(zone) = zones.get_mut(usize::from(self.below(3))) {
                zone.push(NodeId(node));
            }
        }
        zones.retain(|zone| !zone.is_empty());
        zones
    }

    fn entry(&mut self, index: u64) -> Arc<Entry> {
        let kind = match self.below(8) {
            0 => EntryKind::Configuration,
            1 => EntryKind::NoOp,
            2 => EntryKind::Tick,
            3 => EntryKind::Elided,
            _ => EntryKind::Command,
        };
        let payload = if kind == EntryKind::Configuration && self.flag() {
            self.membership().encode()
        } else {
            self.bytes().into()
        };
        let client = ClientId(self.number());
        let number = RequestNumber(self.number());
        let term = Term(self.number());
        let log_time = WallTime(self.number());
        let class = DurabilityClass::Critical;
        // One entry in sixteen has an arbitrary index.
        let index = LogIndex(if self.below(16) == 0 { self.number() } else { index });
        Arc::new(Entry { index, term, kind, log_time, client, number, class, tags: Tags::new(), payload })
    }

    fn membership(&mut self) -> Membership {
        Membership {
            voters: self.node_ids(),
            outgoing: self.node_ids(),
            learners: self.node_ids(),
            observers: self.node_ids(),
            edges: self.edges(),
        }
    }

    fn edges(&mut self) -> Vec<Edge> {
        (0..self.below(2)).map(|_| Edge::new(self.node_id(), [u64::from(self.byte()), 1])).collect()
    }

    fn snapshot_meta(&mut self) -> SnapshotMeta {
        let membership = self.membership();
        let index = LogIndex(self.number());
        let term = Term(self.number());
        let log_time = WallTime(self.number());
        let digest = Digest(self.number());
        SnapshotMeta { index, term, log_time, membership, digest, subscription: self.subscription() }
    }

    fn subscription(&mut self) -> Option<Digest> {
        self.flag().then(|| Edge::new(NodeId(1), [u64::from(self.below(2)), 1]).subscription())
    }

    fn read_token(&mut self) -> ReadToken {
        ReadToken { incarnation: Incarnation(u32::from(self.below(3))), sequence: self.number() }
    }

    fn vote_request(&mut self, term: Term) -> RequestVote {
        let last_log_index = LogIndex(self.number());
        let last_log_term = Term(self.number());
        RequestVote { term, last_log_index, last_log_term, transfer: self.below(4) == 0 }
    }

    fn append_entries(&mut self, term: Term) -> AppendEntries {
        let prev_log_index = LogIndex(self.number());
        let prev_log_term = Term(self.number());
        let first_index = prev_log_index.0.wrapping_add(1);
        let entries: Entries =
            (0..self.below(4)).map(|offset| self.entry(first_index.wrapping_add(u64::from(offset)))).collect();
        let leader_commit = LogIndex(self.number());
        let round = self.number();
        AppendEntries { term, prev_log_index, prev_log_term, entries, leader_commit, round }
    }

    fn message(&mut self) -> Message {
        let term = Term(self.number());
        match self.below(14) {
            12 => {
                let to = self.node_id();
                let subscription = self.subscription();
                let mut append = self.append_entries(term);
                append.entries = Entries::new();
                let last = LogBase { index: LogIndex(self.number()), term: Term(self.number()) };
                Message::Relay(Box::new(Relay { to, subscription, append, last }))
            }
            13 => {
                let leader = self.node_id();
                let subscription = self.subscription();
                let append = self.append_entries(term);
                Message::Relayed(Box::new(Relayed { leader, subscription, append }))
            }
            0 => Message::PreVote(self.vote_request(term)),
            1 => Message::PreVoteReply(RequestVoteReply { term, vote_granted: self.flag() }),
            2 => Message::RequestVote(self.vote_request(term)),
            3 => Message::RequestVoteReply(RequestVoteReply { term, vote_granted: self.flag() }),
            4 => Message::TimeoutNow(TimeoutNow { term }),
            5 => Message::ReadIndex(ReadIndex { term, token: self.read_token() }),
            6 => {
                let token = self.read_token();
                let index = self.flag().then(|| LogIndex(self.number()));
                Message::ReadIndexReply(ReadIndexReply { term, token, index })
            }
            7 => {
                let outcome = match self.below(4) {
                    3 => AppendOutcome::OtherSubscription,
                    0 => AppendOutcome::Matched(LogIndex(self.number())),
                    1 => AppendOutcome::StaleTerm,
                    _ => {
                        let rejected = LogIndex(self.number());
                        let first = LogIndex(self.number());
                        AppendOutcome::Conflict { rejected, term: self.flag().then(|| Term(self.number())), first }
                    }
                };
                Message::AppendEntriesReply(AppendEntriesReply {
                    term,
                    outcome,
                    round: self.number(),
                    promise: TimeDelta(self.number()),
                })
            }
            8 => {
                let meta = self.snapshot_meta();
                let total = self.number();
                let offset = self.number();
                let data = self.bytes().into();
                let round = self.number();
                Message::InstallSnapshot(Box::new(InstallSnapshot {
                    term,
                    meta,
                    total,
                    checksum: None,
                    offset,
                    data,
                    round,
                }))
            }
            9 => {
                let outcome = match self.below(3) {
                    0 => InstallOutcome::Received { offset: self.number() },
                    1 => InstallOutcome::Installed,
                    _ => InstallOutcome::StaleTerm,
                };
                let index = LogIndex(self.number());
                let round = self.number();
                Message::InstallSnapshotReply(InstallSnapshotReply {
                    term,
                    index,
                    outcome,
                    round,
                    promise: TimeDelta(self.number()),
                })
            }
            10 => {
                let subscription = Edge::new(NodeId(1), [u64::from(self.below(2)), 1]).subscription();
                Message::FeedEdge(Box::new(FeedEdge { subscription, append: self.append_entries(term) }))
            }
            _ => Message::AppendEntries(self.append_entries(term)),
        }
    }
}

/// One node and a contract-abiding executor whose writes and snapshots complete asynchronously.
struct FuzzedNode {
    raft: Raft<AllOn>,
    image: DiskImage<HardState>,
    pending_writes: VecDeque<Write<HardState>>,
    pending_snapshot: Option<LogIndex>,
    pending_projection: Option<LogIndex>,
    now: Now,
    has_halted: bool,
}

impl FuzzedNode {
    fn start(source: &mut ByteSource<'_>) -> Self {
        let voters = [1, 2, 3].map(NodeId).to_vec();
        let formatted = DiskImage::formatted(1, NodeId(1), Membership::from_voters(voters.clone()));
        let image = DiskImage { incarnation: Incarnation(1), ..formatted };
        let snapshots = SnapshotConfig {
            threshold: u32::from(source.below(6)),
            retained_entries: u32::from(source.below(3)),
            chunk_bytes: 5,
            max_bytes: MAX_SNAPSHOT_BYTES,
            ..SnapshotConfig::default()
        };
        let append_bytes = u32::from(source.below(16));
        let extra_in_flight_bytes = u32::from(source.below(16));
        let entry_bytes = u32::from(source.below(16));
        let extra_uncommitted_bytes = u32::from(source.below(16));
        let config = Config {
            pre_vote: source.flag(),
            check_quorum: source.flag(),
            max_entries_per_append: 1 + u32::from(source.below(4)),
            max_uncommitted: 16,
            // Payloads have at most seven bytes, so these limits range from accepting all of them to almost none.
            max_bytes_per_append: 1 + append_bytes,
            max_bytes_in_flight: 1 + append_bytes + extra_in_flight_bytes,
            max_entry_bytes: 1 + entry_bytes,
            max_uncommitted_bytes: 1 + entry_bytes + extra_uncommitted_bytes,
            zones: source.zones(),
            leader_zones: source.leader_zones(),
            pipelining: source.flag(),
            conflict_hints: source.flag(),
            snapshots,
            ..Config::new(voters, AllOn)
        };
        let now = Now { mono: MonoTime(0), wall: WallTime(0) };
        let raft = Raft::recover(&config, NodeId(1), &image, 1, now).expect("valid settings");
        Self {
            raft,
            image,
            pending_writes: VecDeque::new(),
            pending_snapshot: None,
            pending_projection: None,
            now,
            has_halted: false,
        }
    }

    /// Generates an input. Returns `None` if the choice is to complete a write or a snapshot, and none is pending.
    fn next_input(&mut self, source: &mut ByteSource<'_>) -> Option<Input<Message>> {
        self.now.mono = self.now.mono + TimeDelta::from_millis(u64::from(source.below(64)));
        Some(match source.below(24) {
            0 | 1 => {
                self.now.mono = self.raft.next_deadline().unwrap_or_default().max(self.now.mono);
                Input::DeadlineReached
            }
            2..=4 => {
                let write = self.pending_writes.pop_front()?;
                assert_eq!(self.image.apply(&write), Ok(()), "a write continues the log");
                Input::Written(write.write_id)
            }
            5 => {
                let proposal = |source: &mut ByteSource<'_>| Proposal {
                    client: ClientId(source.number()),
                    number: RequestNumber(source.number()),
                    class: if source.flag() { DurabilityClass::Relaxed } else { DurabilityClass::Critical },
                    tags: Tags::new(),
                    payload: source.bytes().into(),
                };
                Input::Propose((0..source.below(4)).map(|_| proposal(source)).collect())
            }
            6 => {
                let consistency = [ReadConsistency::Index, ReadConsistency::Lease, ReadConsistency::Stale]
                    [usize::from(source.below(3))];
                let client = ClientId(source.number());
                let number = RequestNumber(source.number());
                Input::Read(vec![ReadRequest { client, number, consistency, query: source.bytes().into() }])
            }
            7 => Input::Reconfigure(Box::new(MembershipChange {
                add: source.node_ids(),
                promote: source.node_ids(),
                remove: source.node_ids(),
                observe: source.node_ids(),
                edge: source.edges(),
                demote: source.node_ids(),
            })),
            8 => Input::TransferLeadership { to: source.node_id() },
            9 => Input::TakeSnapshot,
            10 => {
                let index = self.pending_snapshot.take()?;
                Input::snapshot_taken(index, Digest(index.0), source.bytes().into())
            }
            12 => {
                let index = self.pending_projection.take()?;
                Input::Projected { index, digest: Digest(index.0), data: source.bytes().into() }
            }
            11 => {
                self.now.wall = WallTime(source.number());
                Input::ExpiryAt(source.flag().then(|| WallTime(source.number())))
            }
            _ => Input::Receive { from: source.node_id(), message: source.message() },
        })
    }

    /// Steps the node with `input`, and executes its effects.
    fn process(&mut self, input: Input<Message>) {
        let mut inputs = VecDeque::from([input]);
        let mut out = Effects::listening();
        // The loop terminates: each follow-up input is an `Applied`, and the log is finite.
        while !self.has_halted
            && let Some(input) = inputs.pop_front()
        {
            self.raft.step(self.now, input, &mut out);
            assert!(out.as_slice().len() <= MAX_EFFECTS, "one input has few effects");
            for effect in out.drain() {
                match effect {
                    Effect::Write(write) => self.pending_writes.push_back(write),
                    Effect::Apply { through, .. } | Effect::Restore { index: through } => {
                        inputs.push_back(Input::Applied { through, results: Vec::new() });
                    }
                    Effect::Snapshot { index } => self.pending_snapshot = Some(index),
                    Effect::Project { index, .. } => self.pending_projection = Some(index),
                    Effect::Send { message: Message::InstallSnapshotReply(reply), .. } => {
                        let received_bytes = match reply.outcome {
                            InstallOutcome::Received { offset } => offset,
                            InstallOutcome::Installed | InstallOutcome::StaleTerm => 0,
                        };
                        assert!(
                            received_bytes <= u64::from(MAX_SNAPSHOT_BYTES),
                            "the received bytes are within the limit"
                        );
                    }
                    Effect::Fatal(_) | Effect::Diverged(_) => self.has_halted = true,
                    Effect::Send { .. }
                    | Effect::Checkpoint { .. }
                    | Effect::Stage(_)
                    | Effect::Respond { .. }
                    | Effect::RespondToOperator(_)
                    | Effect::Read { .. }
                    | Effect::Evaluated(_)
                    | Effect::Note(_) => {}
                }
            }
        }
    }
}
