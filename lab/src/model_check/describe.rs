//! Counterexamples as text.
//!
//! Each step is one line: the node, its input, its new state and its messages. An entry is written as its term and its
//! command's number (`t2#1`); a no-op has no number.

use std::fmt::Write as _;

use quorumscope_core::entry::EntryRef;
use quorumscope_core::protocol::Protocol as _;
use quorumscope_core::protocols::raft::{AppendOutcome, Message};
use quorumscope_core::record::Role;
use quorumscope_core::types::NodeId;

use super::cluster::Model;
use super::local::{EntrySummary, LocalState, NodeInput};
use super::moves::Move;

/// Describes one step between two states.
pub(super) fn step(model: &Model, before: &[u32], taken: Move, after: &[u32]) -> String {
    let mut text = describe_input(model, before, taken);
    let node = usize::from(taken.node);
    let (was, is) = (model.local(before[node]), model.local(after[node]));
    change(was, is, &mut text);
    let mut told: Vec<(u32, bool, Vec<u8>)> = Vec::new();
    for (to, message) in model.sent(before[node], taken.act) {
        let arrived = after[model.link(node, usize::from(to))].contains(&message);
        match told.iter_mut().find(|(known, fate, _)| (*known, *fate) == (message, arrived)) {
            Some((_, _, receivers)) => receivers.push(to),
            None => told.push((message, arrived, vec![to])),
        }
    }
    for (message, arrived, to) in told {
        let names: Vec<String> = to.iter().map(|to| format!("n{}", to + 1)).collect();
        let fate = if arrived { "" } else { ", where it is lost" };
        append_message(&mut text, model, "sends", message, &format!("to {}{fate}", names.join(" and ")));
    }
    for to in (0..usize::from(model.bounds.nodes)).filter(|to| *to != node) {
        let link = model.link(node, to);
        for message in before[link.clone()].iter().filter(|message| !after[link.clone()].contains(message)) {
            append_message(&mut text, model, "its", *message, &format!("in flight to n{} is lost", to + 1));
        }
    }
    text
}

/// Describes the final step, which violates a property.
pub(super) fn last(model: &Model, before: &[u32], taken: Move) -> String {
    let mut text = describe_input(model, before, taken);
    if let Some(is) = model.reached(before[usize::from(taken.node)], taken.act) {
        change(model.local(before[usize::from(taken.node)]), is, &mut text);
    }
    text
}

fn append_message(text: &mut String, model: &Model, verb: &str, message: u32, rest: &str) {
    if let Some(message) = model.message(message) {
        // Writing to a string cannot fail.
        let _ = write!(text, "; {verb} {} {rest}", describe(message));
    }
}

fn describe_input(model: &Model, before: &[u32], taken: Move) -> String {
    let text = describe_first_input(model, before, taken);
    match taken.act.cut_after() {
        None => text,
        Some(0) => format!("{text}, and it crashes before the write reaches its disk"),
        Some(kept) => format!("{text}, and it crashes with {kept} of its writes on disk"),
    }
}

fn describe_first_input(model: &Model, before: &[u32], taken: Move) -> String {
    let id = NodeId(u32::from(taken.node) + 1);
    let pending = model.local(before[usize::from(taken.node)]).pending();
    match model.input_of(taken.act) {
        NodeInput::TimesOut => format!("{id}: its timer fires"),
        NodeInput::Command(number) => format!("{id}: command {number} arrives"),
        NodeInput::Syncs => format!("{id}: its disk finishes a write"),
        NodeInput::Crashes { .. } if pending == 0 => format!("{id}: crashes and restarts"),
        NodeInput::Crashes { kept } => {
            format!("{id}: crashes with {kept} of {pending} pending writes on disk, and restarts")
        }
        NodeInput::LosesStore => format!("{id}: crashes, loses its store, and restarts"),
        NodeInput::Receives { from, message } => format!("{id}: receives {} from {from}", describe(&message)),
    }
}

/// Appends the changes in a node's state to `text`.
fn change(was: &LocalState, is: &LocalState, text: &mut String) {
    let (before, now) = (was.raft.status(), is.raft.status());
    if (before.role, before.term) != (now.role, now.term) {
        let _ = write!(text, "; {} in {}", role(now.role), now.term);
    }
    if let Some(vote) = now.voted_for.filter(|_| (before.voted_for, before.term) != (now.voted_for, now.term)) {
        let _ = write!(text, "; votes for {vote}");
    }
    if was.log() != is.log() {
        let _ = write!(text, "; log [{}]", entries(is.raft.log().iter()));
    }
    if was.image.log != is.image.log {
        let _ = write!(text, "; on disk [{}]", entries(is.image.log.iter().map(|entry| entry.borrowed())));
    }
    if before.commit < now.commit {
        let _ = write!(text, "; commit index {}", now.commit);
    }
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Learner => "without a vote",
        Role::Observer => "observer",
        Role::Edge => "edge",
    }
}

fn entries<'a>(list: impl Iterator<Item = EntryRef<'a>>) -> String {
    let words: Vec<String> = list.map(|entry| brief(EntrySummary::of(entry))).collect();
    words.join(" ")
}

fn brief(entry: EntrySummary) -> String {
    let EntrySummary { term, command } = entry;
    if command == 0 { format!("t{term}") } else { format!("t{term}#{command}") }
}

fn describe(message: &Message) -> String {
    match message {
        Message::RequestVote(request) => {
            let (index, last) = (request.last_log_index, request.last_log_term);
            format!("RequestVote({}, log ends at {index} with {last})", request.term)
        }
        Message::RequestVoteReply(reply) => {
            let response = if reply.vote_granted { "yes" } else { "no" };
            format!("RequestVoteReply({}, {response})", reply.term)
        }
        Message::AppendEntries(append) => format!(
            "AppendEntries({}, [{}] after {} with {}, commit {})",
            append.term,
            entries(append.entries.iter()),
            append.prev_log_index,
            append.prev_log_term,
            append.leader_commit
        ),
        Message::AppendEntriesReply(reply) => {
            let outcome = match &reply.outcome {
                AppendOutcome::Matched(index) => format!("matches up to {index}"),
                AppendOutcome::Conflict { rejected, .. } => format!("conflict at {rejected}"),
                AppendOutcome::StaleTerm => "stale term".to_owned(),
                AppendOutcome::OtherSubscription => "different subscription".to_owned(),
            };
            format!("AppendEntriesReply({}, {outcome})", reply.term)
        }
        _ => format!("{message:?}"),
    }
}
