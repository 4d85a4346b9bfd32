//! Formats nodes, memberships and counts, for the simulator's messages and for the crates that use it.

use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocols::paxos::Ballot;
use quorumscope_core::record::Names;
use quorumscope_core::types::{NodeId, Term};

/// Formats an error with the name of `node`. The error must have no other argument that could contain an ID.
#[must_use]
pub fn format_error_about(node: NodeId, error: &dyn core::fmt::Display, names: &Names) -> String {
    error.to_string().replacen(&node.to_string(), &names.node(node), 1)
}

/// Formats a count with a noun that has a regular plural: `1 line`, `2 lines`.
#[must_use]
pub fn pluralize(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Formats a Raft term for a sentence: `term 2`.
pub(crate) fn format_term(term: Term) -> String {
    format!("term {}", term.0)
}

/// Formats a Paxos ballot as its round and its proposer: `2.n1`.
#[must_use]
pub fn format_ballot(ballot: Ballot, names: &Names) -> String {
    format!("{}.{}", ballot.round.0, names.node(ballot.node))
}

/// Formats a list of nodes: `n1, n2, n4`, or `nobody` if the list is empty.
#[must_use]
pub fn format_nodes(nodes: &[NodeId], names: &Names) -> String {
    if nodes.is_empty() {
        return "nobody".into();
    }
    names.list(nodes)
}

/// Formats a membership: `voters n1, n2; outgoing voters n3; learners n4; observers n5`.
#[must_use]
pub fn format_membership(members: &Membership, names: &Names) -> String {
    let Membership { voters, outgoing, learners, observers, edges } = members;
    let edges: Vec<NodeId> = edges.iter().map(|edge| edge.node).collect();
    format_labelled_lists(
        &[
            ("voters", voters),
            ("outgoing voters", outgoing),
            ("learners", learners),
            ("observers", observers),
            ("edges", &edges),
        ],
        "; ",
        names,
    )
}

/// Formats a membership change request: `n1 is asked to change the membership: add n4, remove n2`.
pub(crate) fn format_membership_change(node: NodeId, change: &MembershipChange, names: &Names) -> String {
    let MembershipChange { add, promote, remove, observe, edge, demote } = change;
    let edges: Vec<NodeId> = edge.iter().map(|edge| edge.node).collect();
    let parts = format_labelled_lists(
        &[
            ("add", add),
            ("promote", promote),
            ("demote", demote),
            ("remove", remove),
            ("add observers", observe),
            ("subscribe", &edges),
        ],
        ", ",
        names,
    );
    format!("{node} is asked to change the membership: {parts}", node = names.node(node))
}

/// Formats each non-empty list of nodes after its label, and joins the results with `separator`.
fn format_labelled_lists(lists: &[(&str, &[NodeId])], separator: &str, names: &Names) -> String {
    let mut parts = Vec::new();
    for (label, nodes) in lists {
        if !nodes.is_empty() {
            parts.push(format!("{label} {}", format_nodes(nodes, names)));
        }
    }
    parts.join(separator)
}

/// An absent value, in a sentence.
pub const NO_VALUE: &str = "no value";
