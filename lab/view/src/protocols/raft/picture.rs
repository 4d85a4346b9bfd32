//! Raft's data in the cluster picture.

use quorumscope_core::protocols::raft::{AppendEntries, AppendOutcome, HardState, InstallOutcome, Message};
use quorumscope_core::record::{AnyHard, AnyMessage, Endpoint, Progress};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::state::{Content, MessageView, NodeView};

use crate::View;
use crate::text::named_text;
use crate::view_model::{MessageContext, MessageLabel, NodeSet, newest_command_holders};

pub(super) fn message_label(message: &AnyMessage, context: MessageContext<'_>) -> Option<MessageLabel> {
    let AnyMessage::Raft(message) = message else { return None };
    let append_label = |append: &AppendEntries| {
        MessageLabel::named("AppendEntries").with_entries(append.entries.iter(), context.sender_log().as_ref())
    };
    Some(match message {
        Message::PreVote(_) => MessageLabel::named("PreVote"),
        Message::PreVoteReply(_) => MessageLabel::named("pre-vote"),
        Message::RequestVote(_) => MessageLabel::named("RequestVote"),
        Message::RequestVoteReply(_) => MessageLabel::named("vote"),
        Message::AppendEntries(request) => append_label(request),
        Message::FeedEdge(feed) => append_label(&feed.append),
        Message::Relayed(relayed) => append_label(&relayed.append),
        Message::AppendEntriesReply(reply) => match reply.outcome {
            AppendOutcome::Matched(index) => acknowledgement_label(index, context),
            AppendOutcome::Conflict { .. } => MessageLabel::named("log mismatch"),
            AppendOutcome::StaleTerm => MessageLabel::named("stale term"),
            AppendOutcome::OtherSubscription => MessageLabel::named("rejected"),
            AppendOutcome::Alive => MessageLabel::default(),
        },
        Message::InstallSnapshot(_) => MessageLabel::named("InstallSnapshot"),
        Message::InstallSnapshotReply(reply) => MessageLabel::named(match reply.outcome {
            InstallOutcome::Received { .. } => "chunk received",
            InstallOutcome::Installed => "installed",
            InstallOutcome::StaleTerm => "stale term",
        }),
        Message::Relay(_)
        | Message::ReadIndex(_)
        | Message::ReadIndexReply(_)
        | Message::TimeoutNow(_)
        | Message::KeepAlive(_) => return None,
    })
}

/// A response that will not raise the leader's `matchIndex` is routine.
fn acknowledgement_label(
    index: LogIndex,
    MessageContext { view, message, receiver }: MessageContext<'_>,
) -> MessageLabel {
    let is_sender = |progress: &&Progress| Endpoint::Node(progress.node) == message.from;
    let progress = receiver.and_then(|leader| leader.status.progress.iter().find(is_sender));
    let is_same_reply = |other: &MessageView| {
        let Content::Peer(AnyMessage::Raft(Message::AppendEntriesReply(reply))) = &other.content else { return false };
        other.from == message.from && reply.outcome == AppendOutcome::Matched(index)
    };
    let first_same_reply = view.messages.values().find(|other| is_same_reply(other));

    let raises_match_index = progress.is_some_and(|progress| progress.matched < index);
    let is_duplicate = first_same_reply.is_some_and(|first| first != message);
    if !raises_match_index || is_duplicate {
        return MessageLabel::default();
    }
    MessageLabel::named("stored")
}

/// The holders of the newest command, and the voters of each candidate in a later term. Leader Completeness rests on
/// their overlap (§5.4.1).
pub(super) fn node_sets(view: &View) -> Vec<NodeSet> {
    let mut sets = newest_command_holders(view);
    let Some(term) = view.nodes.values().filter_map(raft_hard_state).map(|hard| hard.current_term).max() else {
        return sets;
    };
    let has_command = |node: &NodeView| node.log.last().is_some_and(|entry| entry.term == term && entry.client.0 > 0);
    if view.nodes.values().any(has_command) {
        return sets;
    }

    for candidate in view.nodes.keys() {
        let has_voted = |node: &NodeView| {
            raft_hard_state(node).is_some_and(|state| state.current_term == term && state.voted_for == Some(*candidate))
        };
        let nodes: Vec<NodeId> = view.nodes.iter().filter(|(_, node)| has_voted(node)).map(|(id, _)| *id).collect();
        if !nodes.is_empty() {
            sets.push(NodeSet {
                nodes,
                predicate: named_text!(&view.names, "voted for {candidate}", candidate),
                term: Some(term),
            });
        }
    }
    sets
}

fn raft_hard_state(node: &NodeView) -> Option<&HardState> {
    if let AnyHard::Raft(hard) = node.hard.as_ref()? { Some(hard) } else { None }
}
