//! The initial logs, terms and votes of a Raft cluster.
//!
//! The initial logs and terms must be reachable in correct Raft, which `log_judge` decides. A state that it leaves
//! undecided is accepted. The checkers assume that this state is valid. All entries are no-ops, and every node starts
//! with commit index 0.

use std::hash::Hash;
use std::sync::Arc;

use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::{Majority, QuorumSystem as _};
use quorumscope_core::record::{Body, NodeState, NodeStatus};
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId, RequestNumber, Term, WallTime};

use super::execute::tag;
use super::protocol::SimProtocol;
use super::setup::{NodeSetup, Setup};
use super::world::World;
use crate::log_judge::{self, NodeLog, Verdict};

/// The maximum number of entries in an initial log.
pub const MAX_INITIAL_ENTRIES: usize = 1_000;

/// An error for initial logs, terms or votes that correct Raft cannot reach.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct InvalidStart {
    /// The node whose state is invalid; `None` if the error is about the commit index.
    pub node: Option<NodeId>,
    /// A description of the problem.
    pub reason: String,
}

/// Returns whether any node has an explicit initial state.
fn has_initial_state(nodes: &[NodeSetup]) -> bool {
    nodes.iter().any(|node| !node.log.is_empty() || node.term.is_some() || node.voted_for.is_some())
}

impl Setup {
    /// The initial log and term of each voter.
    #[must_use]
    pub fn voter_logs(&self) -> Vec<NodeLog> {
        let mut logs = Vec::new();
        for &node in &self.voters {
            let overrides = self.node_overrides.iter().find(|overrides| overrides.node == node);
            let log = overrides.map(|overrides| overrides.log.clone()).unwrap_or_default();
            logs.push(NodeLog { node, log, current_term: overrides.and_then(|overrides| overrides.term) });
        }
        logs
    }
}

/// Returns the initial term of the nodes that do not set one: the earliest in which the logs can occur.
pub(super) fn default_term(setup: &Setup) -> Result<Term, InvalidStart> {
    if !has_initial_state(&setup.node_overrides) && setup.committed == LogIndex::ZERO {
        return Ok(Term(0));
    }
    let logs = setup.voter_logs();
    match log_judge::judge(&logs, setup.committed) {
        Verdict::Possible(history) => Ok(history.default_term),
        Verdict::Undecided(_) => Ok(log_judge::highest_term(&logs)),
        Verdict::Impossible(impossibility) => {
            Err(InvalidStart { node: impossibility.node, reason: impossibility.reason })
        }
    }
}

/// Rejects an unreachable initial state.
pub(crate) fn check(setup: &Setup) -> Result<(), InvalidStart> {
    for node in &setup.node_overrides {
        check_node(node, &setup.voters).map_err(|reason| InvalidStart { node: Some(node.node), reason })?;
    }
    check_election_safety(&setup.node_overrides, &setup.voters, default_term(setup)?)
}

fn check_node(NodeSetup { node, log, term, voted_for, .. }: &NodeSetup, voters: &[NodeId]) -> Result<(), String> {
    if log.len() > MAX_INITIAL_ENTRIES {
        return Err(format!(
            "the initial log of {node} has {} entries, but the limit is {MAX_INITIAL_ENTRIES}",
            log.len()
        ));
    }
    if !log.is_empty() && !voters.contains(node) {
        return Err(format!("{node} is not a voter, so no leader has sent it entries"));
    }
    if *term == Some(Term(0)) && voted_for.is_some() {
        return Err(format!("{node} cannot have voted in term 0"));
    }
    Ok(())
}

/// Checks that the votes leave no room for a second leader in a term that already has entries (Election Safety).
fn check_election_safety(nodes: &[NodeSetup], voters: &[NodeId], default_term: Term) -> Result<(), InvalidStart> {
    let setup_of = |voter: NodeId| nodes.iter().find(|node| node.node == voter);
    let term_of = |voter: NodeId| setup_of(voter).and_then(|node| node.term).unwrap_or(default_term);
    let quorum = Majority::new(&Membership::from_voters(voters.to_vec()), false);

    // A quorum that can still vote in one term can also vote in all later ones, so the last term with entries decides.
    let term = nodes.iter().filter_map(|node| node.log.last()).max().copied().unwrap_or_default();
    let Some(candidate) = voters.iter().find(|voter| term_of(**voter) < term) else { return Ok(()) };
    let has_vote = |voter: NodeId| {
        let voter_term = term_of(voter);
        let voted_for = setup_of(voter).and_then(|node| node.voted_for);
        voter_term < term || (voter_term == term && voted_for.is_none())
    };
    if quorum.is_quorum(has_vote) {
        let reason = format!(
            "{candidate} could become a second leader of term {}, because no quorum has voted in it. Set voted_for on \
             the voters, or omit the term of {candidate}",
            term.0
        );
        return Err(InvalidStart { node: Some(*candidate), reason });
    }
    Ok(())
}

/// Returns the first node whose entry at `index` is stored on a quorum.
fn find_quorum_entry_holder<'a>(nodes: &'a [NodeSetup], voters: &[NodeId], index: LogIndex) -> Option<&'a NodeSetup> {
    let quorum = Majority::new(&Membership::from_voters(voters.to_vec()), false);
    let has_same_entry = |node: &NodeSetup, voter: NodeId| {
        let other = nodes.iter().find(|other| other.node == voter);
        other.and_then(|other| term_at(other, index)) == term_at(node, index)
    };
    let mut holders = nodes.iter().filter(|node| term_at(node, index).is_some());
    holders.find(|node| quorum.is_quorum(|voter| has_same_entry(node, voter)))
}

fn term_at(node: &NodeSetup, index: LogIndex) -> Option<Term> {
    node.log.get(usize::try_from(index.0).ok()?.checked_sub(1)?).copied()
}

/// Creates a no-op entry with the given index and term. Its request number distinguishes it from a leader's no-op,
/// which has 0.
fn no_op_entry(index: u64, term: Term) -> Arc<Entry> {
    Arc::new(Entry {
        index: LogIndex(index),
        term,
        kind: EntryKind::NoOp,
        log_time: WallTime(0),
        client: ClientId(0),
        number: RequestNumber(index),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: bytes::Bytes::new(),
    })
}

impl<P: SimProtocol> World<P> {
    /// Writes the initial state to a node's disk. Returns the emitted record, or `cause` if there is no such state.
    pub(super) fn write_initial_state(&mut self, index: usize, default_term: Term, cause: RecordId) -> RecordId {
        if !has_initial_state(&self.setup.node_overrides) {
            return cause;
        }
        let Some(node) = self.nodes.get_mut(index) else { return cause };
        let overrides = self.setup.node_overrides.iter().find(|overrides| overrides.node == node.id);
        let term = overrides.and_then(|overrides| overrides.term).unwrap_or(default_term);
        let Some(hard) = P::initial_hard_state(term, overrides.and_then(|overrides| overrides.voted_for)) else {
            return cause;
        };

        let terms = overrides.map_or(&[][..], |overrides| &overrides.log);
        let log: Vec<_> = (1..).zip(terms).map(|(index, term)| no_op_entry(index, *term)).collect();
        let image = Arc::make_mut(&mut node.disk.image);
        image.log = log.clone();
        image.hard = hard.clone();
        node.disk.has_hard = true;
        (tag::INITIAL, &log, &hard).hash(&mut self.run_digest);

        let incarnation = node.incarnation;
        let hard = hard.into();
        let stamp = self.stamp(index, Some(cause));
        self.recorder.emit(stamp, || {
            Body::NodeState(Box::new(NodeState {
                incarnation,
                new_disk: false,
                up: false,
                status: NodeStatus::default(),
                hard,
                log,
                base: LogBase::NONE,
                snapshot: None,
            }))
        })
    }

    /// Passes the initial state to the checkers, which assume that it is valid.
    pub(super) fn watch_initial_state(&mut self, cause: RecordId) {
        if !has_initial_state(&self.setup.node_overrides) {
            return;
        }
        for index in 0..self.nodes.len() {
            self.watch_initial_disk(index);
        }
        let committed = self.setup.committed;
        if let Some(overrides) =
            find_quorum_entry_holder(&self.setup.node_overrides, P::voters(&self.config), committed)
            && let Some(index) = self.node_index(overrides.node)
            && let Some(node) = self.nodes.get(index)
        {
            self.checks.set_initial_entries(node.disk.image.entries(LogIndex(1), committed));
        }
        self.watch_findings(cause);
    }
}
