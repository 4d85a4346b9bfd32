//! Text for the captions that explain a counterexample.

use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::protocols::paxos::Vote;
use quorumscope_core::record::{ClientOperation, Names, OperationResult};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Sequence, Term, Time};
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_view::view_model::{self, EntryClass, ballot_label};

use super::CaptionKind;
use crate::text::format_micros;

/// Accessible name of the list of captions.
pub const LIST_LABEL: &str = "How it goes wrong";
/// Shown in place of a caption until the cursor reaches the first one.
pub const BEFORE_FIRST_CAPTION: &str = "Nothing has gone wrong yet.";

/// The label in front of a caption; empty if it needs none.
#[must_use]
pub fn kind_label(kind: CaptionKind) -> &'static str {
    match kind {
        CaptionKind::Context => "",
        CaptionKind::Rule => "Rule off:",
        CaptionKind::Violation => "Violation:",
        CaptionKind::Client => "Client:",
    }
}

/// An entry's content, as in the log panel.
fn entry_value(entry: &Entry, names: &Names) -> String {
    let display = view_model::entry_display(entry.borrowed(), names);
    match display.class {
        EntryClass::Command => view_model::long_label(entry.borrowed(), names),
        EntryClass::Session => format!("“{}”", display.label),
        EntryClass::Configuration => "a membership change".into(),
        EntryClass::NoOp => format!("a {}", display.label),
    }
}

/// An entry's content, with the client if it has one: `Ann's x=1`.
fn value_with_client(entry: &Entry, names: &Names) -> String {
    let is_command = entry.kind == EntryKind::Command
        && view_model::entry_display(entry.borrowed(), names).class == EntryClass::Command;
    if is_command {
        format!("{}'s {}", names.client(entry.client), entry_value(entry, names))
    } else {
        entry_value(entry, names)
    }
}

/// An entry's position in the protocol's words.
fn entry_position(entry: &Entry, protocol: ProtocolName) -> String {
    let prefix = if protocol == ProtocolName::Paxos { "for instance" } else { "at index" };
    format!("{prefix} {}", entry.index)
}

/// A node commits an entry.
#[must_use]
pub fn entry_committed(node: NodeId, entry: &Entry, protocol: ProtocolName, names: &Names) -> String {
    format!(
        "{node} commits {} {}.",
        value_with_client(entry, names),
        entry_position(entry, protocol),
        node = names.node(node)
    )
}

/// A node has committed a write, and its client gets the response.
#[must_use]
pub fn write_acknowledged(node: NodeId, entry: &Entry, protocol: ProtocolName, names: &Names) -> String {
    let value = entry_value(entry, names);
    let slot = entry_position(entry, protocol);
    let client = names.client(entry.client);
    format!(
        "{node} has committed {value} {slot}, and {client} is told that the write succeeded.",
        node = names.node(node)
    )
}

/// A node commits an entry at an index at which another node has committed a different one.
#[must_use]
pub fn conflicting_commit(
    second: (NodeId, &Entry),
    first: (NodeId, &Entry),
    protocol: ProtocolName,
    names: &Names,
) -> String {
    let (first_node, first_entry) = first;
    let (second_node, second_entry) = second;
    let value = value_with_client(second_entry, names);
    let slot = entry_position(second_entry, protocol);
    let first_value = value_with_client(first_entry, names);
    let other = if first_value == value { "a different one".into() } else { first_value };
    format!(
        "{second_node} commits {value} {slot}, where {first_node} has committed {other}.",
        first_node = names.node(first_node),
        second_node = names.node(second_node)
    )
}

/// The write `lost`, which `node` has committed, is missing at `nodes`, which have committed `kept` at its index.
#[must_use]
pub fn write_lost(
    (node, lost): (NodeId, &Entry),
    is_acknowledged: bool,
    (nodes, kept): (&[NodeId], &Entry),
    names: &Names,
) -> String {
    let nodes = match nodes {
        [all_but_last @ .., last] if !all_but_last.is_empty() => {
            format!("{} and {last} have", names.list(all_but_last), last = names.node(*last))
        }
        _ => format!("{} has", names.list(nodes)),
    };
    let promise = if is_acknowledged {
        format!("{} was told that {} succeeded", names.client(lost.client), entry_value(lost, names))
    } else {
        format!("{node} has committed {}", value_with_client(lost, names), node = names.node(node))
    };
    format!("{promise}, but {nodes} committed {} in its place.", entry_value(kept, names))
}

/// A later read misses a lost write.
#[must_use]
pub fn read_misses_write(reader: ClientId, key: &str, value: Option<&str>, names: &Names) -> String {
    match value {
        None => format!("{} then finds no value for {key}.", names.client(reader)),
        Some(value) => format!("{} then reads {key}={value}.", names.client(reader)),
    }
}

/// The response that makes a history non-linearizable.
#[must_use]
pub fn impossible_response(
    requester: ClientId,
    operation: &ClientOperation,
    result: &OperationResult,
    names: &Names,
) -> String {
    format!("{} gets “{result}” for “{operation}”, which contradicts the other responses.", names.client(requester))
}

/// A request that has no response.
#[must_use]
pub fn still_waiting(requester: ClientId, operation: &ClientOperation, since: Time, names: &Names) -> String {
    format!("{} has been waiting for “{operation}” since {}.", names.client(requester), format_micros(since.0 as f64))
}

/// The first difference between the run without a rule and the run with it. Returns `None` if neither has an event.
#[must_use]
pub fn first_difference(without_rule: Option<String>, with_rule: Option<String>) -> Option<String> {
    match (without_rule, with_rule) {
        (Some(without_rule), Some(with_rule)) => Some(format!("{without_rule} With the rule on: {with_rule}")),
        (Some(without_rule), None) => Some(format!("{without_rule} With the rule on, this does not happen now.")),
        (None, Some(with_rule)) => Some(format!("This happens only with the rule on: {with_rule}")),
        (None, None) => None,
    }
}

/// Raft: a candidate wins without a majority.
#[must_use]
pub fn minority_leader(node: NodeId, term: Term, votes: u32, voters: u32, names: &Names) -> String {
    format!(
        "{node} becomes the leader of term {} with only {votes} of {voters} votes.",
        term.0,
        node = names.node(node)
    )
}

/// Raft: a node votes twice in one term.
#[must_use]
pub fn second_vote(node: NodeId, term: Term, first: NodeId, second: NodeId, names: &Names) -> String {
    format!(
        "{node} votes for {second} in term {}, although it has already voted for {first}.",
        term.0,
        node = names.node(node),
        first = names.node(first),
        second = names.node(second)
    )
}

/// Raft: a leader commits an entry of an earlier term by counting its copies.
#[must_use]
pub fn commit_of_older_term(node: NodeId, term: Term, entry: &Entry, names: &Names) -> String {
    format!(
        "{node} leads term {} and commits {} because a majority stores it, although the entry is from term {}.",
        term.0,
        entry_value(entry, names),
        entry.term.0,
        node = names.node(node)
    )
}

/// Raft: a follower removes an entry because of a request that does not conflict with it.
#[must_use]
pub fn truncation_without_conflict(
    node: NodeId,
    leader: NodeId,
    sent_at: Time,
    removed: &Entry,
    names: &Names,
) -> String {
    format!(
        "{node} gets a delayed AppendEntries, which {leader} sent at {}. It removes {}, although nothing conflicts.",
        format_micros(sent_at.0 as f64),
        entry_value(removed, names),
        node = names.node(node),
        leader = names.node(leader)
    )
}

/// Raft: a node restores a snapshot that lacks the client sessions.
#[must_use]
pub fn snapshot_without_sessions(node: NodeId, index: LogIndex, names: &Names) -> String {
    format!(
        "{node} restores a snapshot up to index {index}, which has the values but not the clients' sessions.",
        node = names.node(node)
    )
}

/// Raft: a leader does not follow up a lost InstallSnapshot.
#[must_use]
pub fn snapshot_chunk_lost(leader: NodeId, follower: NodeId, names: &Names) -> String {
    format!(
        "{leader} sends {follower} an InstallSnapshot, which is lost. {leader} waits for the reply forever.",
        leader = names.node(leader),
        follower = names.node(follower)
    )
}

/// PBFT: a replica fetches a state that it will not verify.
#[must_use]
pub fn unverified_transfer(node: NodeId, sequence: Sequence, names: &Names) -> String {
    format!(
        "{node} fetches checkpoint {}, and does not compare it with the hash that a quorum has signed.",
        sequence.0,
        node = names.node(node)
    )
}

/// A node executes the retry of a request that it has executed at `first_index`.
#[must_use]
pub fn second_execution(node: NodeId, first_index: LogIndex, retry: &Entry, names: &Names) -> String {
    let value = value_with_client(retry, names);
    format!(
        "{node} executes the retry of {value} at index {}, although it ran at index {first_index}.",
        retry.index,
        node = names.node(node)
    )
}

/// A node sends a message without waiting for its disk, and a crash loses the write.
#[must_use]
pub fn announced_write_lost(node: NodeId, message: &str, names: &Names) -> String {
    format!(
        "{node} has sent “{message}” without waiting for its disk. Now it crashes, and loses that write.",
        node = names.node(node)
    )
}

/// Paxos: a proposer adopts the value of a ballot that is not the highest reported one.
#[must_use]
pub fn lower_ballot_adopted(node: NodeId, lower: &Vote, higher: &Vote, names: &Names) -> String {
    if entry_value(&lower.value, names) == entry_value(&higher.value, names) {
        let lower = ballot_label(lower.ballot, names);
        let higher = ballot_label(higher.ballot, names);
        return format!(
            "{node} proposes the entry of ballot {lower}, although a promise reports the higher ballot {higher}.",
            node = names.node(node)
        );
    }
    format!(
        "{node} proposes {} from ballot {}, although a promise reports {} from the higher ballot {}.",
        entry_value(&lower.value, names),
        ballot_label(lower.ballot, names),
        entry_value(&higher.value, names),
        ballot_label(higher.ballot, names),
        node = names.node(node)
    )
}

/// PBFT: a replica sends a commit for a batch that it has not prepared.
#[must_use]
pub fn unprepared_commit(node: NodeId, sequence: Sequence, names: &Names) -> String {
    format!(
        "{node} sends its commit for sequence number {}, although it has not prepared it.",
        sequence.0,
        node = names.node(node)
    )
}

/// PBFT: a view change leaves out a prepared batch.
#[must_use]
pub fn view_change_omits_prepared(node: NodeId, view: Term, sequence: Sequence, names: &Names) -> String {
    format!(
        "{node} asks for view {} without reporting that it has prepared sequence number {}.",
        view.0,
        sequence.0,
        node = names.node(node)
    )
}

/// HotStuff: a replica votes for a block whose parent, from view `parent`, is older than its locked block.
#[must_use]
pub fn vote_against_lock(node: NodeId, view: Term, parent: Term, lock: Term, names: &Names) -> String {
    format!(
        "{node} is locked on the block of view {}, but votes in view {} for a block that branches off at view {}.",
        lock.0,
        view.0,
        parent.0,
        node = names.node(node)
    )
}
