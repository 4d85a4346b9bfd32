//! The Multi-Paxos board: accepted and chosen values.
//!
//! Rows are nodes, and columns are instances. A column heading shows global state that no single node can see: a value
//! is chosen by the write that completes a quorum, before any Accepted message arrives.

use quorumscope_core::protocols::paxos::{HardState, Vote};
use quorumscope_core::quorum::majority;
use quorumscope_core::record::{AnyHard, Names};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::state::NodeView;

use super::presentation::paxos_status;
use crate::View;
use crate::causes::committed::CommitSupport;
use crate::text::{named_text, text};
use crate::view_model::{self, Board, Cell, Heading, Row, Table, VoteProgress, is_running};

const LEGEND: &str = "A cell shows an accepted value and its ballot. Dashed: not on disk yet. Filled: the node knows \
                   that the value is chosen. Only votes of one ballot add up to a majority.";

pub(super) fn instance_table(view: &View, max_instances: usize) -> Board {
    let last_instance = view.nodes.values().map(newest_instance).fold(1, u64::max);
    let instances =
        || (last_instance.saturating_sub(max_instances as u64)..last_instance).map(|previous| LogIndex(previous + 1));
    let columns = instances().map(|instance| instance_heading(view, instance)).collect();

    let mut rows = Vec::new();
    for (id, node) in &view.nodes {
        let ballot = paxos_hard_state(node.hard.as_ref()).map(|hard| hard.promised).filter(|ballot| ballot.round.0 > 0);
        let cells = instances().map(|instance| instance_cell(node, instance, &view.names)).collect();
        rows.push(Row {
            node: *id,
            up: is_running(node),
            note: named_text!(&view.names, "promised {ballot}", ballot),
            cells,
        });
    }
    Board::Table(Table { legend: LEGEND, columns, rows })
}

/// The highest instance in which a node has accepted or learned a value.
fn newest_instance(node: &NodeView) -> u64 {
    accepted_votes(node).iter().map(|vote| vote.value.index.0).fold(node.last_index().0, u64::max)
}

fn accepted_votes(node: &NodeView) -> &[Vote] {
    match paxos_hard_state(node.hard.as_ref()) {
        Some(hard) => &hard.accepted,
        None => &[],
    }
}

/// An acceptor's promise, and its vote in the newest instance. A chosen value replaces the vote.
pub(super) fn node_notes(node: &NodeView, names: &Names) -> Vec<String> {
    let state = paxos_hard_state(node.hard.as_ref());
    let promise = match state.map(|state| state.promised).filter(|ballot| ballot.round.0 > 0) {
        Some(ballot) => named_text!(names, "promised {ballot}", ballot),
        None => "no promise".into(),
    };

    let votes = accepted_votes(node);
    let vote = votes.iter().filter(|vote| vote.value.index > node.last_index()).max_by_key(|vote| vote.value.index);
    let entry = vote.map(|vote| &vote.value).or(node.log.last());
    let instance = entry.map_or(node.last_index(), |entry| entry.index);
    let value = entry.map(|entry| view_model::entry_display(entry.borrowed(), names).label);
    let ballot = vote.map(|vote| vote.ballot);

    let template = match (instance.0, &value, ballot) {
        (0, ..) => "accepted nothing",
        (_, None, _) => "learned up to #{instance}",
        (1, _, Some(_)) => "accepted {value} @{ballot}",
        (_, _, Some(_)) => "accepted #{instance}: {value} @{ballot}",
        (1, _, None) => "learned {value}",
        (_, _, None) => "learned #{instance}: {value}",
    };
    vec![promise, named_text!(names, template, instance = instance.0, value, ballot)]
}

/// The acceptors that durably hold an instance's value: those that voted in the ballot with the most votes, and those
/// that have learned it.
fn durable_holders(view: &View, instance: LogIndex) -> Vec<NodeId> {
    let voters = view.members().voters;
    let ballot_of = |id: &NodeId| Some(durable_vote(view.nodes.get(id)?, instance)?.ballot);
    let vote_count = |candidate: &_| voters.iter().filter(|id| ballot_of(id) == Some(*candidate)).count();
    let leading_ballot = voters.iter().filter_map(ballot_of).max_by_key(|ballot| (vote_count(ballot), *ballot));
    let has_learned = |id: &NodeId| view.nodes.get(id).is_some_and(|node| node.durable >= instance);
    let has_voted = |id: &NodeId| leading_ballot.is_some() && ballot_of(id) == leading_ballot;
    voters.iter().copied().filter(|id| has_voted(id) || has_learned(id)).collect()
}

pub(super) fn commit_support(view: &View, instance: LogIndex) -> CommitSupport {
    let informed_count = view.nodes.values().filter(|node| knows_chosen_value(node, instance)).count();
    let template = if informed_count == 0 { "no node knows yet" } else { "known to {known} of {of}" };
    let text = text!(template, known = informed_count, of = view.nodes.len());
    CommitSupport { text, nodes: durable_holders(view, instance) }
}

/// The caption that announces an instance's chosen value.
pub(super) fn chosen_caption(view: &View, instance: LogIndex) -> Option<String> {
    let entry = match view.nodes.values().find_map(|node| node.entry(instance)) {
        Some(learned_entry) => learned_entry,
        None => {
            let holder = *durable_holders(view, instance).first()?;
            &durable_vote(view.nodes.get(&holder)?, instance)?.value
        }
    };
    Some(text!("{value} is chosen", value = view_model::entry_display(entry.borrowed(), &view.names).label))
}

fn paxos_hard_state(hard: Option<&AnyHard>) -> Option<&HardState> {
    if let AnyHard::Paxos(hard) = hard? { Some(hard) } else { None }
}

fn durable_vote(node: &NodeView, instance: LogIndex) -> Option<&Vote> {
    paxos_hard_state(node.durable_hard.as_ref())?.vote(instance)
}

fn knows_chosen_value(node: &NodeView, instance: LogIndex) -> bool {
    instance <= node.last_index() || paxos_status(node).is_some_and(|replica| replica.ahead.contains(&instance))
}

fn instance_heading(view: &View, instance: LogIndex) -> Heading {
    let informed_nodes: Vec<NodeId> =
        view.nodes.iter().filter(|(_, node)| knows_chosen_value(node, instance)).map(|(id, _)| *id).collect();
    let (progress, state) = if view.nodes.values().any(|node| node.status.applied >= instance) {
        (VoteProgress::Done, "executed")
    } else if !informed_nodes.is_empty() {
        (VoteProgress::Done, "known to {by}")
    } else if view.decided.contains_key(&instance) || is_chosen_after_gap(view, instance) {
        (VoteProgress::Partial, "chosen, not yet learned")
    } else {
        (VoteProgress::Open, "not chosen")
    };
    Heading { label: instance.to_string(), state: named_text!(&view.names, state, by = informed_nodes), progress }
}

/// The oracle reports instances in order. After a gap, the board counts the votes of the current voters.
fn is_chosen_after_gap(view: &View, instance: LogIndex) -> bool {
    let voters = view.members().voters;
    let ballots = || voters.iter().filter_map(|id| Some(durable_vote(view.nodes.get(id)?, instance)?.ballot));
    let quorum = majority(voters.len() as u32) as usize;
    let has_quorum = |ballot| ballots().filter(|other| *other == ballot).count() >= quorum;
    instance.0 > view.decided.len() as u64 + 1 && ballots().any(has_quorum)
}

fn instance_cell(node: &NodeView, instance: LogIndex, names: &Names) -> Cell {
    let vote = paxos_hard_state(node.hard.as_ref()).and_then(|hard| hard.vote(instance));
    let entry = node.entry(instance).or(vote.map(|vote| &vote.value));
    let (progress, label_template, description_template) = match (entry, knows_chosen_value(node, instance)) {
        (Some(_), true) => (VoteProgress::Done, "{value}", "knows that {value} is chosen"),
        (None, true) => (VoteProgress::Done, Cell::COMPACTED, "knows the chosen value"),
        (None, false) => (VoteProgress::Open, "", "has accepted nothing"),
        (Some(_), false) => {
            let progress =
                if durable_vote(node, instance) == vote { VoteProgress::Partial } else { VoteProgress::Open };
            (progress, "{value} @{ballot}", "accepted {value} in ballot {ballot}")
        }
    };
    let value = entry.map(|entry| view_model::entry_display(entry.borrowed(), names).label);
    let ballot = vote.map(|vote| vote.ballot);
    let term = ballot.map(|ballot| ballot.round).or(entry.map(|entry| entry.term));
    Cell {
        text: named_text!(names, label_template, value, ballot),
        description: named_text!(names, description_template, value, ballot),
        term,
        progress,
    }
}
