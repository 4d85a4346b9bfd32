//! Display data for Raft's messages. Fields have the paper's names.

use quorumscope_core::protocols::raft::{
    AppendEntries, AppendEntriesReply, AppendOutcome, InstallOutcome, InstallSnapshot, InstallSnapshotReply, Message,
    Relay, RequestVote, RequestVoteReply,
};
use quorumscope_core::record::Names;
use quorumscope_core::types::LogIndex;

use crate::text::Count::Bytes;
use crate::text::{TemplateValue as _, format_entry_range, format_index_and_term, text, values};
use crate::view_model::{MessageDisplay, MessageKind, entry_display};

const HEARTBEAT_SUMMARY: &str = "{from} tells {to} that it still leads term {term}";
const NEWER_TERM_SUMMARY: &str = "{from} tells {to} that term {term} has begun";

pub(crate) fn display(message: &Message, names: &Names) -> MessageDisplay {
    match message {
        Message::PreVote(request) => display_vote_request(MessageKind::PreVoteRequest, "PreVote t{term}", request)
            .with_short_name("PreVote")
            .with_summary("{from} asks {to} whether it would vote for it in term {term}"),
        Message::RequestVote(request) => display_vote_request(MessageKind::VoteRequest, "RequestVote t{term}", request)
            .with_short_name("RequestVote")
            .with_summary("{from} asks {to} for its vote in term {term}"),
        Message::PreVoteReply(reply) if reply.vote_granted => {
            display_vote_reply(MessageKind::PreVoteReply, "PreVote granted", reply)
                .with_summary("{from} tells {to} that it would vote for it in term {term}")
        }
        Message::PreVoteReply(reply) => display_vote_reply(MessageKind::PreVoteReply, "PreVote denied", reply)
            .with_summary("{from} tells {to} that it would not vote for it, and is in term {term}"),
        Message::RequestVoteReply(reply) if reply.vote_granted => {
            display_vote_reply(MessageKind::VoteReply, "RequestVote granted", reply)
                .with_summary("{from} gives {to} its vote in term {term}")
        }
        Message::RequestVoteReply(reply) => display_vote_reply(MessageKind::VoteReply, "RequestVote denied", reply)
            .with_summary("{from} denies {to} its vote, and is in term {term}"),
        Message::AppendEntries(request) => display_append(request, names),
        Message::FeedEdge(feed) => {
            display_append(&feed.append, names).with_fields(values![subscription = feed.subscription])
        }
        Message::Relayed(relayed) => {
            display_append(&relayed.append, names).with_fields(values![leader = names.node(relayed.leader)])
        }
        Message::Relay(request) => display_relay(request, names),
        Message::AppendEntriesReply(reply) => display_append_reply(reply),
        Message::InstallSnapshot(chunk) => display_snapshot_chunk(chunk),
        Message::InstallSnapshotReply(reply) => display_snapshot_reply(reply),
        Message::ReadIndex(request) => MessageKind::ReadIndex
            .display("ReadIndex", values![term = request.term, token = request.token.sequence])
            .with_short_name("ReadIndex")
            .with_term(request.term)
            .with_summary("{from} asks {to} for a read index"),
        Message::ReadIndexReply(reply) => {
            let (name, summary) = match reply.index {
                Some(_) => ("ReadIndex {readIndex}", "{from} tells {to} that a read has to wait for entry {readIndex}"),
                None => ("ReadIndex rejected", "{from} rejects {to}'s ReadIndex request because it is not the leader"),
            };
            MessageKind::ReadIndexReply
                .display(name, values![term = reply.term, token = reply.token.sequence, readIndex = reply.index])
                .with_term(reply.term)
                .with_outcome(reply.index.is_some())
                .with_summary(summary)
        }
        Message::TimeoutNow(request) => MessageKind::TimeoutNow
            .display("TimeoutNow", values![term = request.term])
            .with_short_name("TimeoutNow")
            .with_term(request.term)
            .with_summary("{from} tells {to} to start an election immediately"),
        Message::KeepAlive(keep_alive) => MessageKind::Heartbeat
            .display("Keep-alive", values![term = keep_alive.term, round = keep_alive.round])
            .with_term(keep_alive.term)
            .with_summary(HEARTBEAT_SUMMARY),
    }
}

fn display_vote_request(kind: MessageKind, name: &str, request: &RequestVote) -> MessageDisplay {
    let RequestVote { term, last_log_index, last_log_term, transfer } = *request;
    let display =
        kind.display(name, values![term, lastLogIndex = last_log_index, lastLogTerm = last_log_term]).with_term(term);
    if transfer { display.with_fields(values![transfer = "requested by the leader"]) } else { display }
}

fn display_vote_reply(kind: MessageKind, name: &str, reply: &RequestVoteReply) -> MessageDisplay {
    let RequestVoteReply { term, vote_granted } = *reply;
    kind.display(name, values![term, voteGranted = vote_granted]).with_term(term).with_outcome(vote_granted)
}

fn display_append(append: &AppendEntries, names: &Names) -> MessageDisplay {
    /// The maximum number of entries to list.
    const MAX_LISTED_ENTRIES: usize = 8;
    let labels = append.entries.iter().map(|entry| {
        format!("{} {}", format_index_and_term(entry.index, entry.term), entry_display(entry, names).label)
    });
    let mut entry_list: Vec<String> = labels.take(MAX_LISTED_ENTRIES).collect();
    if append.entries.len() > MAX_LISTED_ENTRIES {
        entry_list.push(format!("+{}", append.entries.len() - MAX_LISTED_ENTRIES));
    }
    let entry_list = if entry_list.is_empty() { "[]".into() } else { entry_list.join(", ") };

    let display = match append.entries.first().zip(append.entries.last()) {
        Some((first_entry, last_entry)) => {
            let first = first_entry.index;
            let last = last_entry.index;
            let name = if first == last { "AppendEntries {first}" } else { "AppendEntries {first}–{last}" };
            MessageKind::Append
                .display(&text!(name, first, last), &[])
                .with_summary(&text!("{from} sends {to} {entries}", entries = format_entry_range(first, last)))
        }
        None => MessageKind::Heartbeat.display("AppendEntries (heartbeat)", &[]).with_summary(HEARTBEAT_SUMMARY),
    };
    display
        .with_short_name("AppendEntries")
        .with_term(append.term)
        .with_fields(values![
            term = append.term,
            prevLogIndex = append.prev_log_index,
            prevLogTerm = append.prev_log_term
        ])
        .with_fields(values![entries = entry_list, leaderCommit = append.leader_commit, round = append.round])
}

fn display_relay(Relay { to, append, last, .. }: &Relay, names: &Names) -> MessageDisplay {
    let entries = format!("{}–{}", append.prev_log_index.next(), last.index);
    MessageKind::Heartbeat
        .display("send {entries} to {to}", values![term = append.term, to = to.format(names), entries])
        .with_fields(&[("last term", &last.term), ("leaderCommit", &append.leader_commit), ("round", &append.round)])
        .with_term(append.term)
}

fn display_append_reply(reply: &AppendEntriesReply) -> MessageDisplay {
    let success = matches!(reply.outcome, AppendOutcome::Matched(_) | AppendOutcome::Alive);
    let display = MessageKind::AppendReply
        .display("", values![term = reply.term, round = reply.round, success])
        .with_term(reply.term)
        .with_outcome(success);
    match reply.outcome {
        AppendOutcome::Matched(index) => display
            .with_fields(values![matchIndex = index])
            .with_name("AppendEntries matched {matchIndex}")
            .with_summary(match index {
                LogIndex::ZERO => "{from} acknowledges {to}'s heartbeat",
                _ => "{from} tells {to} that entry {matchIndex} is on its disk",
            }),
        AppendOutcome::Conflict { rejected, term, first } => {
            let term = term.map_or("log too short".into(), |term| term.0.to_string());
            display
                .with_fields(&[
                    ("rejected prevLogIndex", &rejected),
                    ("conflictTerm", &term),
                    ("conflictIndex", &first),
                ])
                .with_name("AppendEntries conflict at {rejected prevLogIndex}")
                .with_summary("{from} tells {to} that its entry {rejected prevLogIndex} is missing or conflicts")
        }
        AppendOutcome::Alive => {
            display.with_name("Keep-alive reply").with_summary("{from} acknowledges {to}'s heartbeat")
        }
        AppendOutcome::StaleTerm => display
            .with_fields(values![reason = "older term"])
            .with_name("AppendEntries rejected, older term")
            .with_summary(NEWER_TERM_SUMMARY),
        AppendOutcome::OtherSubscription => display
            .with_fields(values![reason = "needs its part of the state"])
            .with_name("AppendEntries rejected, other subscription")
            .with_summary("{from} tells {to} that it needs its part of the state first"),
    }
}

fn display_snapshot_chunk(InstallSnapshot { term, meta, offset, data, total, .. }: &InstallSnapshot) -> MessageDisplay {
    let index = meta.index;
    let end = offset.saturating_add(data.len() as u64);
    let display = if data.is_empty() {
        let name = text!("InstallSnapshot {index} (heartbeat)", index);
        MessageKind::Heartbeat.display(&name, &[]).with_summary(HEARTBEAT_SUMMARY)
    } else {
        let name = text!("InstallSnapshot {index}, bytes {offset} to {end} of {total}", index, offset, end, total);
        MessageKind::Snapshot
            .display(&name, &[])
            .with_summary("{from} sends {to} a chunk of its snapshot through entry {lastIncludedIndex}")
    };
    display
        .with_short_name("InstallSnapshot")
        .with_term(*term)
        .with_chunk(meta.digest, *offset, data, *total)
        .with_fields(values![term, lastIncludedIndex = index, lastIncludedTerm = meta.term, offset])
        .with_fields(values![data = Bytes(data.len() as u64), total = Bytes(*total), done = end == *total])
}

fn display_snapshot_reply(reply: &InstallSnapshotReply) -> MessageDisplay {
    let display = MessageKind::SnapshotReply
        .display("", values![term = reply.term, lastIncludedIndex = reply.index])
        .with_term(reply.term)
        .with_outcome(reply.outcome != InstallOutcome::StaleTerm);
    match reply.outcome {
        InstallOutcome::Received { offset } => display
            .with_fields(values![received = Bytes(offset)])
            .with_name("InstallSnapshot {lastIncludedIndex}: {received} received")
            .with_summary("{from} tells {to} that it has {received} of the snapshot through entry {lastIncludedIndex}"),
        InstallOutcome::Installed => display
            .with_fields(values![matchIndex = reply.index])
            .with_name("InstallSnapshot {matchIndex} installed")
            .with_summary("{from} tells {to} that the snapshot through entry {matchIndex} is on its disk"),
        InstallOutcome::StaleTerm => display
            .with_fields(values![reason = "older term"])
            .with_name("InstallSnapshot rejected, older term")
            .with_summary(NEWER_TERM_SUMMARY),
    }
}
