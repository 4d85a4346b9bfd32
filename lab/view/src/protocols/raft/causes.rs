//! Explains why a Raft entry is committed or not.
//!
//! Copies of an entry are counted in the view at the cursor.

use quorumscope_core::event::{CommitReason, Event as AnyEvent};
use quorumscope_core::protocols::raft::Event;
use quorumscope_core::quorum::{Majority, QuorumSystem as _, majority};
use quorumscope_core::record::{Body, Record};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Term};

use super::rationale;
use crate::View;
use crate::causes::Records;
use crate::causes::committed::CommitSupport;
use crate::event_text::{Description, bind};
use crate::text::{format_entry_of_term, named_text};

/// The members that hold an entry.
#[derive(Default)]
struct Copies {
    durable: Vec<NodeId>,
    unsynced: Vec<NodeId>,
    missing: Vec<NodeId>,
    /// Learners, observers and edges: their copies do not count.
    non_voters: Vec<NodeId>,
    is_quorum: bool,
    is_joint: bool,
}

/// Counts the copies of an entry. Fills `{nodes}`; `{have}`, `{of}` and `{needed}` for the voters; and the same with
/// `old_` for the outgoing half of a joint configuration.
fn count_copies(view: &View, index: LogIndex, term: Term, out: &mut Description) -> Copies {
    let members = view.members();
    let mut copies = Copies { is_joint: members.is_joint(), ..Copies::default() };
    for member in members.members() {
        // A snapshot counts for the entries that it replaced.
        let holder =
            view.nodes.get(&member).filter(|node| node.term_at(index) == Some(term) || index < node.base.index);
        match (members.is_voter(member), holder) {
            (true, Some(node)) if node.durable >= index => copies.durable.push(member),
            (true, Some(_)) => copies.unsynced.push(member),
            (true, None) => copies.missing.push(member),
            (false, Some(_)) => copies.non_voters.push(member),
            (false, None) => {}
        }
    }
    copies.is_quorum = Majority::new(&members, false).is_quorum(|voter| copies.durable.contains(&voter));

    let durable_count = |voters: &[NodeId]| voters.iter().filter(|voter| copies.durable.contains(voter)).count();
    let majority_of = |voters: &[NodeId]| majority(u32::try_from(voters.len()).unwrap_or(u32::MAX));
    let new_voters = &members.voters;
    let old_voters = &members.outgoing;
    bind!(out, nodes = copies.durable);
    bind!(out, have = durable_count(new_voters), of = new_voters.len(), needed = majority_of(new_voters));
    bind!(out, old_have = durable_count(old_voters), old_of = old_voters.len(), old_needed = majority_of(old_voters));

    let on_disk =
        out.fill(if copies.is_joint { "{have} of {of} and {old_have} of {old_of}" } else { "{have} of {of}" });
    let needed = out.fill(if copies.is_joint { "{needed} and {old_needed}" } else { "{needed}" });
    out.show_value("on disk", &on_disk).show_value("needed", &needed);
    copies
}

pub(super) fn commit_support(_: Records<'_, '_>, view: &View, index: LogIndex, term: Term) -> CommitSupport {
    let mut out = Description::with_text(NodeId::default(), &view.names);
    let copies = count_copies(view, index, term, &mut out);
    let template = if copies.is_joint {
        "on {have} of {of} new and {old_have} of {old_of} old disks"
    } else {
        "on {have} of {of} disks"
    };
    CommitSupport { nodes: copies.durable, text: out.fill(template) }
}

pub(super) fn explain_committed(
    records: Records<'_, '_>,
    view: &View,
    index: LogIndex,
    term: Term,
    out: &mut Description,
) {
    let (counted_index, counted_term) = later_committing_entry(records, view, index, term).unwrap_or((index, term));
    let copies = count_copies(view, counted_index, counted_term, out);
    let template = match (counted_index == index, copies.is_joint) {
        _ if !copies.is_quorum => {
            "Entry {entry} is committed: a majority stored it during term {term}. Now {have} of {of} voters hold it on \
             disk ({nodes})."
        }
        (true, false) => {
            "Entry {entry} is committed: {have} of {of} voters hold it on disk ({nodes}), and a majority stored it \
             during term {term}."
        }
        (true, true) => {
            "Entry {entry} is committed: {have} of {of} new voters and {old_have} of {old_of} old voters hold it on \
             disk ({nodes}). Joint consensus needs a majority of both."
        }
        (false, _) => {
            "Entry {entry} is committed together with entry {with}: {have} of {of} voters hold that one on disk \
             ({nodes}), and a majority stored it during term {term}."
        }
    };
    bind!(out, with = format_entry_of_term(counted_index, counted_term), term = counted_term).set_sentence(template);
}

/// An entry of an older term is committed with a later entry of the leader's own term. Returns that later entry.
fn later_committing_entry(
    records: Records<'_, '_>,
    view: &View,
    index: LogIndex,
    term: Term,
) -> Option<(LogIndex, Term)> {
    let (last_index, recorded_term) = last_committed_with(records, index)?;
    let last_term = recorded_term.or_else(|| view.nodes.values().find_map(|node| node.term_at(last_index)))?;
    if last_index > index && last_term > term { Some((last_index, last_term)) } else { None }
}

/// The last entry that was committed together with the one at `index`, and its term if the records have it.
fn last_committed_with<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    index: LogIndex,
) -> Option<(LogIndex, Option<Term>)> {
    let mut batch: Option<(Option<RecordId>, LogIndex, Term)> = None;
    let mut commit_from_event = None;
    for record in newest_first {
        match &record.body {
            // Entries that are committed together share one cause. The scan meets the last of them first.
            Body::Decided { index: last, term } => {
                let (batch_index, batch_term) = match batch {
                    Some((cause, batch_index, batch_term)) if cause == record.cause => (batch_index, batch_term),
                    _ => (*last, *term),
                };
                batch = Some((record.cause, batch_index, batch_term));
                if *last == index {
                    return Some((batch_index, Some(batch_term)));
                }
            }
            Body::Event(AnyEvent::Raft(Event::CommitAdvanced { from, to, reason: CommitReason::QuorumHolds }))
                if *from < index && index <= *to =>
            {
                commit_from_event = Some((*to, None));
            }
            _ => {}
        }
    }
    commit_from_event
}

pub(super) fn explain_uncommitted(view: &View, index: LogIndex, term: Term, out: &mut Description) {
    let copies = count_copies(view, index, term, out);
    let leader = view.leader().and_then(|leader| Some((leader, view.nodes.get(&leader)?.status.term)));
    bind!(out, held = copies.durable.len())
        .bind_clause("who", if copies.durable.is_empty() { "" } else { " ({nodes})" });
    match leader.filter(|(_, leader_term)| *leader_term > term) {
        _ if !copies.is_quorum && copies.is_joint => out.set_sentence(
            "Entry {entry} is not committed: joint consensus needs {needed} new and {old_needed} old voters, but \
             {have} and {old_have} hold it on disk{who}.",
        ),
        _ if !copies.is_quorum => out.set_sentence(
            "Entry {entry} is not committed: {have} of the {needed} required voters hold it on disk{who}.",
        ),
        Some((leader, term)) => bind!(out, leader, term)
            .set_sentence(
                "Entry {entry} is not committed although {held} hold it on disk ({nodes}): it is from an older term, \
                 and {leader} leads term {term}.",
            )
            .set_rationale(rationale::OLDER_TERM)
            .add_rules(&[Rule::CommitOwnTermOnly]),
        None => bind!(out, term).set_sentence(
            "Entry {entry} is not committed although {held} hold it on disk now ({nodes}): a copy counts only on a \
             node that is still in term {term}.",
        ),
    };

    let notes = [
        (!copies.is_quorum, copies.unsynced, "In memory only: {nodes}."),
        (!copies.is_quorum, copies.missing, "Missing on: {nodes}."),
        (true, copies.non_voters, "Copies on non-voters, which do not count: {nodes}."),
    ];
    for (is_relevant, nodes, template) in &notes {
        if *is_relevant && !nodes.is_empty() {
            out.add_filled_sentence(&named_text!(&view.names, template, nodes));
        }
    }
    if copies.is_joint {
        out.add_rules(&[Rule::JointConsensus]);
    }
}

#[cfg(test)]
#[path = "causes_tests.rs"]
mod tests;
