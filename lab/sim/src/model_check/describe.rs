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

/// A message that one step sends to several nodes, all of which receive it or lose it.
struct Broadcast {
    message: u32,
    is_in_flight: bool,
    receivers: Vec<u8>,
}

/// Describes one step between two states.
pub(super) fn describe_step(model: &Model, before: &[u32], transition: Move, after: &[u32]) -> String {
    let mut text = describe_input(model, before, transition);
    let node = usize::from(transition.node);
    append_changes(model.local_state(before[node]), model.local_state(after[node]), &mut text);

    let mut broadcasts: Vec<Broadcast> = Vec::new();
    for (to, message) in model.sent_messages(before[node], transition.input) {
        let is_in_flight = after[model.link_slots(node, usize::from(to))].contains(&message);
        match broadcasts
            .iter_mut()
            .find(|broadcast| broadcast.message == message && broadcast.is_in_flight == is_in_flight)
        {
            Some(broadcast) => broadcast.receivers.push(to),
            None => broadcasts.push(Broadcast { message, is_in_flight, receivers: vec![to] }),
        }
    }
    for Broadcast { message, is_in_flight, receivers } in broadcasts {
        let names: Vec<String> = receivers.iter().map(|to| format!("n{}", to + 1)).collect();
        let loss_note = if is_in_flight { "" } else { ", where it is lost" };
        append_message(&mut text, model, "sends", message, &format!("to {}{loss_note}", names.join(" and ")));
    }

    for to in (0..usize::from(model.bounds.nodes)).filter(|to| *to != node) {
        let link = model.link_slots(node, to);
        for message in before[link.clone()].iter().filter(|message| !after[link.clone()].contains(message)) {
            append_message(&mut text, model, "its", *message, &format!("in flight to n{} is lost", to + 1));
        }
    }
    text
}

/// Describes the final step, which violates a property.
pub(super) fn describe_last_step(model: &Model, before: &[u32], transition: Move) -> String {
    let mut text = describe_input(model, before, transition);
    let local = before[usize::from(transition.node)];
    if let Some(new) = model.state_after(local, transition.input) {
        append_changes(model.local_state(local), new, &mut text);
    }
    text
}

fn append_message(text: &mut String, model: &Model, verb: &str, message: u32, destination: &str) {
    if let Some(message) = model.message(message) {
        // Writing to a string cannot fail.
        let _ = write!(text, "; {verb} {} {destination}", describe_message(message));
    }
}

fn describe_input(model: &Model, before: &[u32], transition: Move) -> String {
    let text = describe_input_without_crash(model, before, transition);
    match transition.input.writes_before_crash() {
        None => text,
        Some(0) => format!("{text}, and it crashes before the write reaches its disk"),
        Some(durable_writes) => format!("{text}, and it crashes with {durable_writes} of its writes on disk"),
    }
}

fn describe_input_without_crash(model: &Model, before: &[u32], transition: Move) -> String {
    let id = NodeId(u32::from(transition.node) + 1);
    let pending = model.local_state(before[usize::from(transition.node)]).pending_writes();
    match model.unpack_input(transition.input) {
        NodeInput::Timeout => format!("{id}: its timer fires"),
        NodeInput::Command(number) => format!("{id}: command {number} arrives"),
        NodeInput::Sync => format!("{id}: its disk finishes a write"),
        NodeInput::Crash { .. } if pending == 0 => format!("{id}: crashes and restarts"),
        NodeInput::Crash { durable_writes } => {
            format!("{id}: crashes with {durable_writes} of {pending} pending writes on disk, and restarts")
        }
        NodeInput::StoreLoss => format!("{id}: crashes, loses its store, and restarts"),
        NodeInput::Delivery { from, message } => format!("{id}: receives {} from {from}", describe_message(&message)),
    }
}

/// Appends the changes in a node's state to `text`.
fn append_changes(old: &LocalState, new: &LocalState, text: &mut String) {
    let old_status = old.raft.status();
    let new_status = new.raft.status();
    let has_new_term = old_status.term != new_status.term;
    if has_new_term || old_status.role != new_status.role {
        let _ = write!(text, "; {} in {}", role_name(new_status.role), new_status.term);
    }
    if let Some(vote) = new_status.voted_for
        && (has_new_term || old_status.voted_for != Some(vote))
    {
        let _ = write!(text, "; votes for {vote}");
    }
    if old.log() != new.log() {
        let _ = write!(text, "; log [{}]", describe_entries(new.raft.log().iter()));
    }
    if old.image.log != new.image.log {
        let _ = write!(text, "; on disk [{}]", describe_entries(new.image.log.iter().map(|entry| entry.borrowed())));
    }
    if old_status.commit < new_status.commit {
        let _ = write!(text, "; commit index {}", new_status.commit);
    }
}

fn role_name(role: Role) -> &'static str {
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

fn describe_entries<'a>(entries: impl Iterator<Item = EntryRef<'a>>) -> String {
    let words: Vec<String> = entries.map(|entry| describe_entry(EntrySummary::from_entry(entry))).collect();
    words.join(" ")
}

fn describe_entry(entry: EntrySummary) -> String {
    let EntrySummary { term, command } = entry;
    if command == 0 { format!("t{term}") } else { format!("t{term}#{command}") }
}

fn describe_message(message: &Message) -> String {
    match message {
        Message::RequestVote(request) => {
            format!(
                "RequestVote({}, log ends at {} with {})",
                request.term, request.last_log_index, request.last_log_term
            )
        }
        Message::RequestVoteReply(reply) => {
            let response = if reply.vote_granted { "yes" } else { "no" };
            format!("RequestVoteReply({}, {response})", reply.term)
        }
        Message::AppendEntries(append) => format!(
            "AppendEntries({}, [{}] after {} with {}, commit {})",
            append.term,
            describe_entries(append.entries.iter()),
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
                AppendOutcome::Alive => "alive".to_owned(),
            };
            format!("AppendEntriesReply({}, {outcome})", reply.term)
        }
        _ => format!("{message:?}"),
    }
}
