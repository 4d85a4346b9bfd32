//! The state and the transitions of one node with its disk.
//!
//! A node's reaction to an input does not depend on the other nodes. So equal states are stored once, and the outcome
//! of each input is computed once. A cluster is then a few numbers (`cluster`).
//!
//! Two states are equal if their *projections* are: role, term, vote, leader, votes, progress, log, commit index,
//! applied entries, disk, and the writes and messages that wait for the disk. The projection omits times, deadlines,
//! generators, rounds, incarnations and pending client requests. Write IDs count from the last durable one. Without
//! leases, check-quorum and pre-vote, the omitted fields affect no decision. A test checks that states with the same
//! projection behave alike, however they were reached (`tests`).

use std::collections::VecDeque;

use quorumscope_core::entry::{DurabilityClass, EntryKind, EntryRef, Proposal, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Effect, Effects, Input, Protocol};
use quorumscope_core::protocols::raft::{Config, HardState, Message, Raft, Switches};
use quorumscope_core::record::{NodeStatus, Role};
use quorumscope_core::storage::{DiskImage, Write};
use quorumscope_core::types::{ClientId, Incarnation, LogIndex, MonoTime, NodeId, Now, RequestNumber, Term, WallTime};

use super::bounds::MAX_NODES;
use super::hash::Hash128;

// The flags in the word that stands for a peer in a projection.
const VOTE_DENIED: u64 = 1;
const VOTE_GRANTED: u64 = 2;
const HAS_PROGRESS: u64 = 4;

/// The parts of an entry that matter here: its term and its command's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct EntrySummary {
    pub(super) term: u8,
    /// 0 for a no-op.
    pub(super) command: u8,
}

impl EntrySummary {
    pub(super) fn from_entry(entry: EntryRef<'_>) -> Self {
        let command = match entry.kind {
            EntryKind::Command | EntryKind::Elided => saturating_u8(entry.number.0),
            EntryKind::NoOp | EntryKind::Configuration | EntryKind::Tick => 0,
        };
        Self { term: saturating_u8(entry.term.0), command }
    }
}

/// Narrows a term, an index or a command's number. The bounds keep them far below 256.
pub(super) fn saturating_u8(number: u64) -> u8 {
    u8::try_from(number).unwrap_or(u8::MAX)
}

/// An input to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NodeInput {
    /// The node's timer fires.
    Timeout,
    /// A client command arrives.
    Command(u8),
    /// The oldest pending write becomes durable.
    Sync,
    /// The node crashes and restarts. The first `durable_writes` pending writes reach the disk.
    Crash { durable_writes: u8 },
    /// The node crashes and restarts with an empty disk.
    StoreLoss,
    /// A message arrives.
    Delivery { from: NodeId, message: Message },
}

/// The disk model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskModel {
    /// Each write completes before the next input, unless the node crashes after `crash_after` writes.
    Lockstep { crash_after: Option<u8> },
    /// Each write completes in a step of its own.
    Overlapping,
}

/// A pending write, and the node's term and last entry when it began.
#[derive(Clone, Debug)]
struct PendingWrite {
    write: Write<HardState>,
    node_term: Term,
    last_index: LogIndex,
    last_term: Term,
}

/// A message that waits for a write.
#[derive(Clone, Debug, PartialEq)]
struct HeldMessage {
    to: NodeId,
    message: Message,
    sequence: u64,
}

/// One node and its disk.
#[derive(Clone, Debug)]
pub(super) struct LocalState {
    pub(super) raft: Raft<Switches>,
    pub(super) image: DiskImage<HardState>,
    writes: VecDeque<PendingWrite>,
    /// The sequence number of the last durable write.
    durable_sequence: u64,
    held_messages: Vec<HeldMessage>,
    apply_requested: LogIndex,
    mono: MonoTime,
}

/// The effects of an input that other nodes or the properties can observe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    /// The messages sent.
    pub(super) sends: Vec<(NodeId, Message)>,
    /// The term in which the node became leader.
    pub(super) elected_term: Option<u8>,
    /// The entries that the node committed as leader.
    pub(super) committed: Vec<(LogIndex, EntrySummary)>,
    /// The entries that the node applied.
    pub(super) applied: Vec<(LogIndex, EntrySummary)>,
    /// The index from which the node truncated its own log while leader.
    pub(super) truncated_from: Option<LogIndex>,
    /// The internal invariant that the node violated.
    pub(super) broken_invariant: Option<&'static str>,
    /// The number of writes completed by a `DiskModel::Lockstep` disk.
    pub(super) synced_writes: u8,
}

impl LocalState {
    /// A node with a freshly bootstrapped disk.
    pub(super) fn bootstrapped(config: &Config<Switches>, node: NodeId) -> Self {
        let image = DiskImage::formatted(1, node, Membership::from_voters(config.voters.clone()));
        Self::recover(config, node, image, MonoTime(0))
    }

    fn recover(config: &Config<Switches>, node: NodeId, mut image: DiskImage<HardState>, mono: MonoTime) -> Self {
        image.incarnation = Incarnation(image.incarnation.0 + 1);
        let now = Now { mono, wall: WallTime(0) };
        // Valid bounds give valid settings, and checking them again in each state would be slow.
        let raft = Protocol::recover(config, node, &image, u64::from(node.0), now);
        Self {
            raft,
            image,
            writes: VecDeque::new(),
            durable_sequence: 0,
            held_messages: Vec::new(),
            apply_requested: LogIndex::ZERO,
            mono,
        }
    }

    /// The number of pending writes.
    pub(super) fn pending_writes(&self) -> u8 {
        saturating_u8(self.writes.len() as u64)
    }

    /// The entries of the in-memory log.
    pub(super) fn log(&self) -> Vec<EntrySummary> {
        self.raft.log().iter().map(EntrySummary::from_entry).collect()
    }

    /// The node's state after `input`, and the outcome. A disk in lockstep finishes every write first, unless the node
    /// crashes after `crash_after` writes.
    pub(super) fn transition(&self, config: &Config<Switches>, input: &NodeInput, disk: DiskModel) -> (Self, Outcome) {
        let (mut next, mut outcome) = self.handle_input(config, input);
        let DiskModel::Lockstep { crash_after } = disk else { return (next, outcome) };
        while !next.writes.is_empty() {
            if crash_after == Some(outcome.synced_writes) {
                return (Self::recover(config, self.raft.id(), next.image, next.mono), outcome);
            }
            next.sync_oldest_write(&mut outcome);
            outcome.synced_writes += 1;
        }
        (next, outcome)
    }

    fn handle_input(&self, config: &Config<Switches>, input: &NodeInput) -> (Self, Outcome) {
        let mut next = self.clone();
        let mut outcome = Outcome::default();
        match input {
            NodeInput::Timeout => {
                next.mono = next.raft.next_deadline().unwrap_or(next.mono).max(next.mono);
                next.step(Input::DeadlineReached, &mut outcome);
            }
            NodeInput::Command(number) => {
                let proposal = Proposal {
                    client: ClientId(1),
                    number: RequestNumber(u64::from(*number)),
                    class: DurabilityClass::Critical,
                    tags: Tags::new(),
                    payload: bytes::Bytes::new(),
                };
                next.step(Input::Propose(vec![proposal]), &mut outcome);
            }
            NodeInput::Sync => next.sync_oldest_write(&mut outcome),
            NodeInput::Crash { durable_writes } => {
                for pending in self.writes.iter().take(usize::from(*durable_writes)) {
                    outcome.apply_write(&mut next.image, &pending.write);
                }
                next = Self::recover(config, self.raft.id(), next.image, self.mono);
            }
            NodeInput::StoreLoss => {
                let empty = DiskImage { incarnation: self.image.incarnation, ..DiskImage::empty() };
                next = Self::recover(config, self.raft.id(), empty, self.mono);
            }
            NodeInput::Delivery { from, message } => {
                next.step(Input::Receive { from: *from, message: message.clone() }, &mut outcome);
            }
        }
        (next, outcome)
    }

    fn sync_oldest_write(&mut self, outcome: &mut Outcome) {
        let Some(PendingWrite { write, .. }) = self.writes.pop_front() else { return };
        outcome.apply_write(&mut self.image, &write);
        self.durable_sequence = write.write_id.sequence;
        let durable = self.durable_sequence;
        let ready = self.held_messages.extract_if(.., |held| held.sequence <= durable);
        outcome.sends.extend(ready.map(|held| (held.to, held.message)));
        self.step(Input::Written(write.write_id), outcome);
    }

    /// The node's term, if it is the leader.
    fn leader_term(&self) -> Option<Term> {
        if self.raft.role() == Role::Leader { Some(self.raft.current_term()) } else { None }
    }

    /// Runs one protocol step. The state machine applies committed entries immediately.
    fn step(&mut self, input: Input<Message>, outcome: &mut Outcome) {
        let old_leader_term = self.leader_term();
        let old_commit = self.raft.commit_index();
        let mut out = Effects::new();
        self.raft.step(Now { mono: self.mono, wall: WallTime(0) }, input, &mut out);
        if let Err(invariant) = self.raft.check_invariants() {
            out.fatal(invariant);
        }

        let leader_term = self.leader_term();
        let stays_leader = leader_term.is_some() && leader_term == old_leader_term;
        if let Some(term) = leader_term {
            if !stays_leader {
                outcome.elected_term = Some(saturating_u8(term.0));
            }
            for index in (old_commit.0 + 1..=self.raft.commit_index().0).map(LogIndex) {
                if let Some(entry) = self.raft.log().get(index) {
                    outcome.committed.push((index, EntrySummary::from_entry(entry)));
                }
            }
        }

        let mut applied_through = None;
        for effect in out.drain() {
            match effect {
                Effect::Send { to, message, after } => {
                    let message = without_round(message);
                    match after {
                        Some(write_id) if write_id.sequence > self.durable_sequence => {
                            self.hold_message(HeldMessage { to, message, sequence: write_id.sequence });
                        }
                        Some(_) | None => outcome.sends.push((to, message)),
                    }
                }
                Effect::Write(write) => {
                    if stays_leader {
                        outcome.truncated_from = outcome.truncated_from.or(write.truncate);
                    }
                    let log = self.raft.log();
                    self.writes.push_back(PendingWrite {
                        write,
                        node_term: self.raft.current_term(),
                        last_index: log.last_index(),
                        last_term: log.last_term(),
                    });
                }
                Effect::Apply { from, through } => {
                    for entry in self.image.entries(from, through) {
                        outcome.applied.push((entry.index, EntrySummary::from_entry(entry.borrowed())));
                    }
                    self.apply_requested = through;
                    applied_through = Some(through);
                }
                Effect::Fatal(invariant) => outcome.broken_invariant = outcome.broken_invariant.or(Some(invariant)),
                // The search ignores clients and never requests snapshots or reads.
                Effect::Respond { .. }
                | Effect::RespondToOperator(_)
                | Effect::Diverged(_)
                | Effect::Snapshot { .. }
                | Effect::Checkpoint { .. }
                | Effect::Stage(_)
                | Effect::Restore { .. }
                | Effect::Project { .. }
                | Effect::Read { .. }
                | Effect::Evaluated(_)
                | Effect::Note(_) => {}
            }
        }
        if let Some(through) = applied_through {
            self.step(Input::Applied { through, results: Vec::new() }, outcome);
        }
    }

    /// Holds a message until its write is durable. Drops a duplicate, which the link would lose anyway.
    fn hold_message(&mut self, held: HeldMessage) {
        if !self.held_messages.contains(&held) {
            self.held_messages.push(held);
        }
    }

    /// Hashes the node's projection after renaming the nodes. `names` holds each node's new name.
    pub(super) fn projection_hash(&self, status: &NodeStatus, names: &[u8]) -> u128 {
        let name = |node: NodeId| names.get(node.0 as usize - 1).map_or(0, |name| name + 1);
        let optional_name = |node: Option<NodeId>| u64::from(node.map_or(0, name));
        let mut hash = Hash128::new();
        let scalar_fields = [
            u64::from(name(self.raft.id())),
            status.role as u64,
            status.term.0,
            optional_name(status.voted_for),
            optional_name(status.leader),
            status.commit.0,
            status.applied.0,
            status.durable.0,
            self.apply_requested.0,
            self.image.hard.current_term.0,
            optional_name(self.image.hard.voted_for),
            u64::from(self.image.format.is_some()),
        ];
        for number in scalar_fields {
            hash.mix_u64(number);
        }

        // One integer per node, indexed by its new name: votes and progress.
        let mut peers = [0; MAX_NODES];
        for (node, granted) in &status.votes {
            peers[usize::from(name(*node)) - 1] = if *granted { VOTE_GRANTED } else { VOTE_DENIED };
        }
        for peer in &status.progress {
            let indexes = peer.next.0 << 16 | peer.matched.0;
            let word = indexes << 8 | u64::from(peer.probing) << 4 | HAS_PROGRESS;
            peers[usize::from(name(peer.node)) - 1] = word;
        }
        for word in peers {
            hash.mix_u64(word);
        }

        hash_entries(&mut hash, self.raft.log().iter());
        hash_entries(&mut hash, self.image.log.iter().map(|entry| entry.borrowed()));

        // Each pending write begins with 1, and 0 ends the list.
        for PendingWrite { write, node_term, last_index, last_term } in &self.writes {
            let hard = match &write.hard {
                Some(hard) => 1 + (hard.current_term.0 << 8 | optional_name(hard.voted_for)),
                None => 0,
            };
            let truncate = write.truncate.map_or(0, |from| from.0);
            for word in [1, hard, truncate, node_term.0, last_index.0, last_term.0] {
                hash.mix_u64(word);
            }
            hash_entries(&mut hash, write.append.iter());
        }
        hash.mix_u64(0);

        // Links are independent of each other, so only the order of messages to one node counts.
        let mut held: Vec<_> = self.held_messages.iter().map(|held| (name(held.to), held)).collect();
        held.sort_by_key(|(to, _)| *to);
        for (to, held) in held {
            hash.mix_u64(u64::from(to) << 32 | (held.sequence - self.durable_sequence));
            hash.mix_u128(Hash128::hash_one(&held.message));
        }
        hash.value()
    }
}

impl Outcome {
    /// Applies a write to the disk. A write that leaves a gap is a broken invariant.
    fn apply_write(&mut self, image: &mut DiskImage<HardState>, write: &Write<HardState>) {
        if image.apply(write).is_err() {
            self.broken_invariant = Some("writes leave no gap in the log");
        }
    }
}

/// Hashes a list of entries. Each word has a marker bit, so that none equals the 0 that ends the list.
fn hash_entries<'a>(hash: &mut Hash128, entries: impl Iterator<Item = EntryRef<'a>>) {
    for entry in entries.map(EntrySummary::from_entry) {
        hash.mix_u64(1 << 32 | u64::from(entry.term) << 8 | u64::from(entry.command));
    }
    hash.mix_u64(0);
}

/// Clears the round. Rounds serve leases and reads, which the search does not model.
fn without_round(mut message: Message) -> Message {
    match &mut message {
        Message::AppendEntries(append) => append.round = 0,
        Message::AppendEntriesReply(reply) => reply.round = 0,
        Message::FeedEdge(feed) => feed.append.round = 0,
        Message::Relay(order) => order.append.round = 0,
        Message::Relayed(relayed) => relayed.append.round = 0,
        Message::InstallSnapshot(install) => install.round = 0,
        Message::InstallSnapshotReply(reply) => reply.round = 0,
        Message::PreVote(_)
        | Message::PreVoteReply(_)
        | Message::RequestVote(_)
        | Message::RequestVoteReply(_)
        | Message::ReadIndex(_)
        | Message::ReadIndexReply(_)
        | Message::TimeoutNow(_)
        | Message::KeepAlive(_) => {}
    }
    message
}
