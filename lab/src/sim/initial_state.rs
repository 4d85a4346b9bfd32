//! The initial logs, terms and votes of a Raft cluster.
//!
//! The initial state must be reachable in correct Raft. Each entry is given by its term, and the logs must satisfy Log
//! Matching (Raft paper, Figure 3). The checkers assume that this state is valid. All entries are no-ops, and every
//! node starts with commit index 0.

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
use super::setup::NodeSetup;
use super::world::World;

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

/// The highest term in any log, which is each node's default term.
fn highest_term(nodes: &[NodeSetup]) -> Term {
    nodes.iter().filter_map(|node| node.log.last()).max().copied().unwrap_or_default()
}

/// Rejects an unreachable initial state.
pub(crate) fn check(nodes: &[NodeSetup], voters: &[NodeId], committed: LogIndex) -> Result<(), InvalidStart> {
    for (index, node) in nodes.iter().enumerate() {
        check_node(node).map_err(|reason| InvalidStart { node: Some(node.node), reason })?;
        for other in nodes.iter().take(index) {
            check_log_matching(other, node).map_err(|reason| InvalidStart { node: Some(node.node), reason })?;
        }
    }
    check_election_safety(nodes, voters)?;
    check_committed(nodes, voters, committed).map_err(|reason| InvalidStart { node: None, reason })?;
    check_leaders_up_to_date(nodes, voters)
}

fn check_node(NodeSetup { node, log, term, voted_for, .. }: &NodeSetup) -> Result<(), String> {
    if log.len() > MAX_INITIAL_ENTRIES {
        return Err(format!(
            "the initial log of {node} has {} entries, but the limit is {MAX_INITIAL_ENTRIES}",
            log.len()
        ));
    }
    if log.first() == Some(&Term(0)) {
        return Err("terms start at 1".into());
    }
    if let Some(pair) = log.windows(2).find(|pair| pair[0] > pair[1]) {
        return Err(format!(
            "terms must not decrease, but in the log of {node} term {} follows {}",
            pair[1].0, pair[0].0
        ));
    }
    let last = log.last().copied().unwrap_or_default();
    match term {
        Some(term) if *term < last => {
            Err(format!("{node} has an entry of term {} and cannot be in term {}", last.0, term.0))
        }
        Some(Term(0)) if voted_for.is_some() => Err(format!("{node} cannot have voted in term 0")),
        Some(_) | None => Ok(()),
    }
}

/// The first entry of a term in a log.
struct TermStart {
    term: Term,
    index: u64,
    /// The term of the preceding entry; 0 at the start of the log.
    previous_term: Term,
}

/// Returns the first entry of each term in `log`.
fn term_starts(log: &[Term]) -> Vec<TermStart> {
    let mut starts = Vec::new();
    let mut previous_term = Term(0);
    for (index, &term) in (1..).zip(log) {
        if term != previous_term {
            starts.push(TermStart { term, index, previous_term });
        }
        previous_term = term;
    }
    starts
}

/// Checks that two logs agree on where each term starts and on the term before it (Log Matching).
fn check_log_matching(first: &NodeSetup, second: &NodeSetup) -> Result<(), String> {
    let second_starts = term_starts(&second.log);
    for start in term_starts(&first.log) {
        let Some(other_start) = second_starts.iter().find(|other| other.term == start.term) else { continue };
        if start.index != other_start.index {
            return Err(format!(
                "term {} starts at index {} in {}'s log but at index {} in {}'s, although one leader wrote both",
                start.term.0, start.index, first.node, other_start.index, second.node
            ));
        }
        if start.previous_term != other_start.previous_term {
            return Err(format!(
                "term {} follows term {} in {}'s log but term {} in {}'s: logs that share an entry must be identical \
                 up to it (Log Matching)",
                start.term.0, start.previous_term.0, first.node, other_start.previous_term.0, second.node
            ));
        }
    }
    Ok(())
}

/// Checks that no second leader can be elected in a term that already has entries (Election Safety).
fn check_election_safety(nodes: &[NodeSetup], voters: &[NodeId]) -> Result<(), InvalidStart> {
    let highest_term = highest_term(nodes);
    let setup_of = |voter: NodeId| nodes.iter().find(|node| node.node == voter);
    let term_of = |voter: NodeId| setup_of(voter).and_then(|node| node.term).unwrap_or(highest_term);
    let quorum = Majority::new(&Membership::from_voters(voters.to_vec()), false);
    for TermStart { term, .. } in nodes.iter().flat_map(|node| term_starts(&node.log)) {
        let Some(candidate) = voters.iter().find(|voter| term_of(**voter) < term) else { continue };
        let has_vote = |voter: NodeId| {
            let voter_term = term_of(voter);
            let voted_for = setup_of(voter).and_then(|node| node.voted_for);
            voter_term < term || (voter_term == term && voted_for.is_none())
        };
        if quorum.is_quorum(has_vote) {
            let reason = format!(
                "{candidate} could become a second leader of term {}, because no quorum has voted in it. Set voted_for \
                 on the voters, or omit the term of {candidate}",
                term.0
            );
            return Err(InvalidStart { node: Some(*candidate), reason });
        }
    }
    Ok(())
}

/// Checks that the leader of each term had a log for which a quorum could vote (Raft paper, §5.4.1).
fn check_leaders_up_to_date(nodes: &[NodeSetup], voters: &[NodeId]) -> Result<(), InvalidStart> {
    let highest_term = highest_term(nodes);
    let quorum = Majority::new(&Membership::from_voters(voters.to_vec()), false);
    for node in nodes {
        for TermStart { term, index, previous_term } in term_starts(&node.log) {
            let may_have_voted = |voter| {
                let Some(voter) = nodes.iter().find(|other| other.node == voter) else { return true };
                let last_term = voter.log.last().copied().unwrap_or_default();
                // This leader or a later one may have changed the voter's log since the election.
                let may_have_changed = last_term >= term || voter.term.unwrap_or(highest_term) > term;
                may_have_changed || (last_term, voter.log.len() as u64) < (previous_term, index)
            };
            if !quorum.is_quorum(may_have_voted) {
                let reason = format!(
                    "term {} starts at index {index} in {}'s log, but its leader could not have been elected: too many \
                     voters have logs that are more up to date than the entries before that index",
                    term.0, node.node
                );
                return Err(InvalidStart { node: Some(node.node), reason });
            }
        }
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

/// Checks that a quorum holds the committed entry, as does every node with an entry of a later term (Leader
/// Completeness).
fn check_committed(nodes: &[NodeSetup], voters: &[NodeId], index: LogIndex) -> Result<(), String> {
    if index == LogIndex::ZERO {
        return Ok(());
    }
    let Some(term) = find_quorum_entry_holder(nodes, voters, index).and_then(|node| term_at(node, index)) else {
        return Err(format!("index {index} cannot be committed: no quorum of voters has the same entry there"));
    };
    for node in nodes {
        if let Some(newer_term) = node.log.iter().find(|other| **other > term)
            && term_at(node, index) != Some(term)
        {
            return Err(format!(
                "index {index} of term {} cannot be committed: {} lacks it but has an entry of term {}, whose leader \
                 must have had it (Leader Completeness)",
                term.0, node.node, newer_term.0
            ));
        }
    }
    Ok(())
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
    pub(super) fn write_initial_state(&mut self, index: usize, cause: RecordId) -> RecordId {
        if !has_initial_state(&self.setup.node_overrides) {
            return cause;
        }
        let highest_term = highest_term(&self.setup.node_overrides);
        let Some(node) = self.nodes.get_mut(index) else { return cause };
        let overrides = self.setup.node_overrides.iter().find(|overrides| overrides.node == node.id);
        let term = overrides.and_then(|overrides| overrides.term).unwrap_or(highest_term);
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
        if !self.is_checking || !has_initial_state(&self.setup.node_overrides) {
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
