//! A cluster state and its enabled transitions.
//!
//! A cluster state is a short array of integers: each node's state, the messages in flight on each link, the history
//! that the properties need, and the counters for the bounds. Node states, messages and the outcomes of inputs are
//! interned, so a transition is a table lookup.
//!
//! **Message loss** is not a separate step. A message stays in flight until it is delivered. If its link is full, a new
//! message is lost or replaces an older one, and the search explores both. Any execution without a message is also
//! possible while that message stays in flight, so the search misses nothing.
//!
//! **Symmetry.** A state's key is the lowest hash over all permutations of the nodes.
//!
//! This file defines the state. `step` computes successors, and `reduction` defines equivalence.

mod reduction;
mod step;

use std::sync::Arc;

use quorumscope_core::protocol::Protocol as _;
use quorumscope_core::protocols::raft::{Config, Message, Rule, Switches};
use quorumscope_core::record::Role;
use quorumscope_core::types::NodeId;

use super::bounds::{Bounds, MAX_NODES};
use super::check::{Committed, Finding, History};
use super::hash::{Hash128, HashIndex};
use super::local::{DiskModel, EntrySummary, LocalState, NodeInput, Outcome, saturating_u8};
use super::moves::{Move, PackedInput, kind};
use reduction::{permutation_index, permutations};

/// The maximum number of crash points tried among the writes of one step.
const MAX_CRASH_POINTS: u8 = 6;

/// The words that follow the link slots in a state: the number of its history, and its packed bound counters.
const TRAILER_WORDS: usize = 2;

/// A renaming of the nodes, which are numbered from 0.
struct Permutation {
    /// The new number of each node.
    names: Vec<u8>,
    /// The inverse of `names`: the nodes in their new order.
    order: Vec<u8>,
}

impl Permutation {
    fn new(names: Vec<u8>) -> Self {
        let mut order = names.clone();
        for (name, node) in names.iter().zip(0..) {
            order[usize::from(*name)] = node;
        }
        Self { names, order }
    }
}

/// Cached facts about a node's state.
struct NodeSummary {
    /// The state's hash under each permutation of the nodes.
    hashes: Box<[u128]>,
    /// The lowest of those hashes, which does not depend on node names.
    symmetry_class: u128,
    log: Box<[EntrySummary]>,
    term: u8,
    is_leader: bool,
    is_candidate: bool,
    has_deadline: bool,
    pending_writes: u8,
    /// The term on disk. It decreases only if the disk is lost.
    durable_term: u8,
    /// The vote on disk: a 1-based node number, or 0 for none.
    durable_vote: u8,
}

/// The memoized outcome of an input.
struct CachedOutcome {
    next: u32,
    /// The messages sent, as pairs of receiver and interned message.
    sends: Box<[(u8, u32)]>,
    /// The outcome, if it matters to a property.
    checked_outcome: Option<Box<Outcome>>,
    /// The number of writes that a crash may interrupt.
    synced_writes: u8,
}

/// The successors of a state.
#[derive(Debug, Default)]
pub(super) struct Successors {
    /// The states, concatenated.
    pub(super) states: Vec<u32>,
    pub(super) moves: Vec<Move>,
    /// The first move that violates a property.
    pub(super) violation: Option<(Move, Finding)>,
}

/// The model: its bounds, and all interned node states, messages and outcomes.
pub(super) struct Model {
    pub(super) bounds: Bounds,
    config: Config<Switches>,
    /// All permutations of the nodes.
    permutations: Vec<Permutation>,
    /// The number of each permutation, indexed by its inverse.
    permutation_numbers: Vec<u8>,
    /// The interned node states. `summaries` has the same order.
    local_states: Vec<LocalState>,
    summaries: Vec<NodeSummary>,
    local_index: HashIndex,
    messages: Vec<Message>,
    message_index: HashIndex,
    outcomes: Vec<CachedOutcome>,
    outcome_index: HashIndex,
    histories: Vec<Arc<History>>,
    history_index: HashIndex,
    scratch: Vec<u32>,
    /// Whether a durable vote is final.
    votes_are_final: bool,
    /// Whether messages that can have no effect stay in flight. See `reduction`.
    pub(super) keeps_idle_messages: bool,
}

impl Model {
    pub(super) fn new(bounds: Bounds) -> Self {
        let mut history_index = HashIndex::new();
        history_index.insert(Hash128::hash_one(&Vec::<Committed>::new()));

        let permutations: Vec<_> = permutations(bounds.nodes).into_iter().map(Permutation::new).collect();
        let mut permutation_numbers = vec![0; MAX_NODES.pow(u32::from(bounds.nodes))];
        for (permutation, number) in permutations.iter().zip(0..) {
            permutation_numbers[permutation_index(&permutation.order)] = number;
        }

        let is_on = |rule: Rule| !bounds.rules_off.contains(&rule);
        let votes_are_final = is_on(Rule::OneVotePerTerm) && is_on(Rule::VoteKeptWithinTerm);
        // A node that loses its store can return to an earlier term. Without a check of terms, stale messages have
        // effects.
        let keeps_idle_messages =
            bounds.lost_stores > 0 || !is_on(Rule::RejectStaleLeader) || !is_on(Rule::IgnoreStaleReplies);
        Self {
            config: bounds.raft_config(),
            permutations,
            permutation_numbers,
            local_states: Vec::new(),
            summaries: Vec::new(),
            local_index: HashIndex::new(),
            messages: Vec::new(),
            message_index: HashIndex::new(),
            outcomes: Vec::new(),
            outcome_index: HashIndex::new(),
            histories: vec![Arc::default()],
            history_index,
            scratch: Vec::new(),
            votes_are_final,
            keeps_idle_messages,
            bounds,
        }
    }

    fn node_count(&self) -> usize {
        usize::from(self.bounds.nodes)
    }

    /// The length of a state in words: nodes, link slots, history and bound counters.
    pub(super) fn state_width(&self) -> usize {
        let link_count = self.node_count() * (self.node_count() - 1);
        self.node_count() + link_count * usize::from(self.bounds.in_flight) + TRAILER_WORDS
    }

    /// The slots for messages from one node to another.
    pub(super) fn link_slots(&self, from: usize, to: usize) -> core::ops::Range<usize> {
        let capacity = usize::from(self.bounds.in_flight);
        // A node has no link to itself.
        let peer = if to > from { to - 1 } else { to };
        let start = self.node_count() + (from * (self.node_count() - 1) + peer) * capacity;
        start..start + capacity
    }

    /// The initial state.
    pub(super) fn initial_state(&mut self) -> Vec<u32> {
        let mut state: Vec<u32> = (1..=u32::from(self.bounds.nodes))
            .map(|node| self.intern_local_state(LocalState::bootstrapped(&self.config, NodeId(node))))
            .collect();
        state.resize(self.state_width(), 0);
        state
    }

    pub(super) fn local_state(&self, number: u32) -> &LocalState {
        &self.local_states[number as usize]
    }

    /// The message that a slot holds.
    pub(super) fn message(&self, slot: u32) -> Option<&Message> {
        self.messages.get(slot.checked_sub(1)? as usize)
    }

    fn intern_local_state(&mut self, local: LocalState) -> u32 {
        let status = local.raft.status().map(Into::into);
        let hashes: Box<[u128]> =
            self.permutations.iter().map(|permutation| local.projection_hash(&status, &permutation.names)).collect();
        // The first permutation is the identity.
        let (number, is_new) = self.local_index.insert(hashes[0]);
        if is_new {
            let symmetry_class = hashes.iter().copied().min().unwrap_or_default();
            self.summaries.push(NodeSummary {
                hashes,
                symmetry_class,
                log: local.log().into(),
                term: saturating_u8(status.term.0),
                is_leader: status.role == Role::Leader,
                is_candidate: status.role == Role::Candidate,
                has_deadline: local.raft.next_deadline().is_some(),
                pending_writes: local.pending_writes(),
                durable_term: saturating_u8(local.image.hard.current_term.0),
                durable_vote: local.image.hard.voted_for.map_or(0, |node| saturating_u8(u64::from(node.0))),
            });
            self.local_states.push(local);
        }
        number
    }

    /// Interns a message. IDs start at 1, because 0 marks an empty slot.
    fn intern_message(&mut self, message: Message) -> u32 {
        let (number, is_new) = self.message_index.insert(Hash128::hash_one(&message));
        if is_new {
            self.messages.push(message);
        }
        number + 1
    }

    pub(super) fn unpack_input(&self, input: PackedInput) -> NodeInput {
        let argument = input.argument();
        match input.kind() {
            kind::TIMEOUT => NodeInput::Timeout,
            kind::SYNC => NodeInput::Sync,
            kind::STORE_LOSS => NodeInput::StoreLoss,
            kind::COMMAND => NodeInput::Command(saturating_u8(u64::from(argument))),
            kind::CRASH => NodeInput::Crash { durable_writes: saturating_u8(u64::from(argument)) },
            _ => {
                let message = self.message(argument).expect("only stored messages are delivered").clone();
                NodeInput::Delivery { from: NodeId(input.sender() + 1), message }
            }
        }
    }

    fn cached_outcome(&self, local: u32, input: PackedInput) -> Option<&CachedOutcome> {
        self.outcomes.get(self.outcome_index.find(outcome_key(local, input))? as usize)
    }

    /// The messages that a node in this state sends on `input`, if that was explored.
    pub(super) fn sent_messages(&self, local: u32, input: PackedInput) -> impl Iterator<Item = (u8, u32)> {
        self.cached_outcome(local, input).into_iter().flat_map(|outcome| outcome.sends.iter().copied())
    }

    /// The node's state after `input`, if that was explored.
    pub(super) fn state_after(&self, local: u32, input: PackedInput) -> Option<&LocalState> {
        self.cached_outcome(local, input).map(|outcome| self.local_state(outcome.next))
    }

    /// Returns the index of the cached outcome of `input` in node state `local`, computing it on first use.
    fn intern_outcome(&mut self, local: u32, input: PackedInput) -> usize {
        let (number, is_new) = self.outcome_index.insert(outcome_key(local, input));
        if is_new {
            let node_input = self.unpack_input(input);
            let disk = match self.bounds.pending {
                0 => DiskModel::Lockstep { crash_after: input.writes_before_crash() },
                _ => DiskModel::Overlapping,
            };
            let (next, mut outcome) = self.local_states[local as usize].transition(&self.config, &node_input, disk);

            let synced_writes = std::mem::take(&mut outcome.synced_writes).min(MAX_CRASH_POINTS);
            let mut sends = Vec::new();
            for (to, message) in std::mem::take(&mut outcome.sends) {
                sends.push((saturating_u8(u64::from(to.0)) - 1, self.intern_message(message)));
            }
            let sends = sends.into_boxed_slice();
            let next = self.intern_local_state(next);
            let checked_outcome = if outcome == Outcome::default() { None } else { Some(Box::new(outcome)) };
            self.outcomes.push(CachedOutcome { next, sends, checked_outcome, synced_writes });
        }
        number as usize
    }

    /// The numbers of interned node states and cached outcomes.
    pub(super) fn interned_counts(&self) -> (u64, u64) {
        (self.local_states.len() as u64, self.outcomes.len() as u64)
    }

    /// The approximate memory use, in bytes.
    pub(super) fn memory_bytes(&self) -> u64 {
        // The measured size of one node state with its log, disk and hashes.
        const LOCAL_STATE_BYTES: u64 = 2_500;
        const OUTCOME_BYTES: u64 = 80;
        let hash_bytes = (self.permutations.len() * size_of::<u128>()) as u64;
        self.local_states.len() as u64 * (LOCAL_STATE_BYTES + hash_bytes)
            + self.outcomes.len() as u64 * OUTCOME_BYTES
            + self.local_index.memory_bytes()
            + self.outcome_index.memory_bytes()
    }
}

/// The index in `state` of the number of its history.
fn history_slot(state: &[u32]) -> usize {
    state.len() - TRAILER_WORDS
}

/// The index in `state` of its packed bound counters.
fn usage_slot(state: &[u32]) -> usize {
    state.len() - 1
}

fn outcome_key(local: u32, input: PackedInput) -> u128 {
    let mut key = Hash128::new();
    key.mix_u64(u64::from(local) << 32 | u64::from(input.0));
    key.value()
}
