//! Answers the standard questions about a set of Raft logs, each given by the terms of its entries.
//!
//! * [`judge`] decides whether the logs can occur, and whether an index can be committed in them.
//! * [`candidates`] lists who can win the next election, and with whose votes.
//! * [`losses`] lists the entries that a later leader can still overwrite.
//!
//! The model is Figure 2 of the Raft paper with fixed membership. A leader need not append an entry, and an
//! AppendEntries request may carry any number of entries. A node's term never decreases, and a request changes a log
//! only in its own term. So every run can be reordered into a sequence of [`Leadership`]s, one for each term with a
//! leader. Each "yes" comes with such a sequence, which `Scenario::from_leaderships` plays in the simulator.
//!
//! `consistency` checks what needs no search. `past` searches for a history, `future` looks ahead, and `answers` words
//! the results.

mod answers;
mod consistency;
mod future;
mod past;
#[cfg(test)]
mod tests;

use quorumscope_core::quorum;
use quorumscope_core::types::{LogIndex, NodeId, Term};

pub use answers::{Answer, answers};
pub use future::{Candidate, Loss, candidates, losses, safe_index};

/// The state of one voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLog {
    /// The node.
    pub node: NodeId,
    /// The term of each entry.
    pub log: Vec<Term>,
    /// The node's `currentTerm`, if it is known. The node has not voted or received entries in any later term.
    pub current_term: Option<Term>,
}

/// The election of one term's leader, and the changes that this leader makes to the logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The term.
    pub term: Term,
    /// The leader.
    pub leader: NodeId,
    /// The nodes that vote for the leader, including itself.
    pub voters: Vec<NodeId>,
    /// The number of entries that the leader appends.
    pub appended: usize,
    /// The followers whose logs change, each with the length of the prefix of the leader's log that it ends with.
    pub replicated: Vec<(NodeId, usize)>,
}

/// A sequence of leaderships that leads from empty logs to the given ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The leaderships, in the order of their terms.
    pub leaderships: Vec<Leadership>,
    /// The term of the nodes without a `current_term`. It is the highest term in any log, unless the history needs
    /// later elections.
    pub default_term: Term,
}

/// The reason why a state cannot occur in Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Impossibility {
    /// The node whose log shows the problem; `None` if the problem is the commit index.
    pub node: Option<NodeId>,
    /// A sentence in lower case, without a full stop.
    pub reason: String,
}

/// Whether a state can occur in Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// This history leads to the state.
    Possible(History),
    /// No run leads to the state.
    Impossible(Impossibility),
    /// The search has reached one of its limits. The text says which, in lower case and without a full stop.
    Undecided(&'static str),
}

/// Decides whether the voters `nodes` can have their logs, after a leader has committed the index `committed`.
///
/// The work is bounded, and the verdict does not depend on the machine.
#[must_use]
pub fn judge(nodes: &[NodeLog], committed: LogIndex) -> Verdict {
    if let Err(impossibility) = consistency::check(nodes) {
        return Verdict::Impossible(impossibility);
    }
    match past::search(nodes, committed) {
        Verdict::Impossible(impossibility) => {
            Verdict::Impossible(blame_current_terms(nodes, committed).unwrap_or(impossibility))
        }
        verdict @ (Verdict::Possible(_) | Verdict::Undecided(_)) => verdict,
    }
}

/// Returns the reason against an impossible state, if its logs could occur with higher current terms.
fn blame_current_terms(nodes: &[NodeLog], committed: LogIndex) -> Option<Impossibility> {
    if nodes.iter().all(|node| node.current_term.is_none()) {
        return None;
    }
    let without_terms: Vec<NodeLog> = nodes.iter().map(|node| NodeLog { current_term: None, ..node.clone() }).collect();
    let Verdict::Possible(history) = past::search(&without_terms, committed) else { return None };
    let needed_term = history.default_term;
    let node = nodes.iter().find(|node| node.current_term.is_some_and(|term| term < needed_term))?.node;
    let reason = format!(
        "these logs can occur, but their elections do not fit the given current terms. Raise the term of {node}, and \
         any other that is lower, to {}",
        needed_term.0
    );
    Some(Impossibility { node: Some(node), reason })
}

/// The highest term in any log; 0 if all are empty.
#[must_use]
pub fn highest_term(nodes: &[NodeLog]) -> Term {
    nodes.iter().map(|node| LogEnd::of(&node.log).term).max().unwrap_or_default()
}

/// The number of votes that a candidate needs among `nodes`.
#[must_use]
pub fn votes_needed(nodes: &[NodeLog]) -> usize {
    quorum::majority(u32::try_from(nodes.len()).unwrap_or(u32::MAX)) as usize
}

/// The last entry of a log. By Log Matching, it identifies the whole log. The greater of two values belongs to the
/// more up-to-date log (§5.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LogEnd {
    term: Term,
    length: usize,
}

impl LogEnd {
    const EMPTY: Self = Self { term: Term(0), length: 0 };

    fn of(log: &[Term]) -> Self {
        Self { term: log.last().copied().unwrap_or_default(), length: log.len() }
    }

    /// The end of the first `length` entries of `log`.
    fn of_prefix(log: &[Term], length: usize) -> Self {
        Self::of(log.get(..length).unwrap_or(log))
    }

    /// Whether `log` has this entry, and therefore all entries before it.
    fn is_in(self, log: &[Term]) -> bool {
        Self::of_prefix(log, self.length) == self
    }
}

/// Returns the entry before the first one of `term` in `log`. That term's leader was elected with this log.
fn end_before(log: &[Term], term: Term) -> LogEnd {
    LogEnd::of_prefix(log, log.partition_point(|other| *other < term))
}

/// Returns the last entry of each term in `log`.
fn term_ends(log: &[Term]) -> Vec<LogEnd> {
    let mut ends = Vec::new();
    for (length, &term) in (1..).zip(log) {
        if log.get(length) != Some(&term) {
            ends.push(LogEnd { term, length });
        }
    }
    ends
}
