//! Display data for Multi-Paxos messages.

use quorumscope_core::protocols::paxos::{Body, Message, Vote};
use quorumscope_core::record::Names;

use crate::text::{Count, TemplateValue as _, named_text, values};
use crate::view_model::kinds::FillStyle;
use crate::view_model::{self, MessageDisplay, MessageKind, MessageStyle};

const PREPARE: &MessageStyle = &MessageStyle { fill: FillStyle::Filled, label: "prepare" };
pub(crate) const PROMISE: &MessageStyle = &MessageStyle { fill: FillStyle::Response, label: "promise" };
const ACCEPT: &MessageStyle = &MessageStyle { fill: FillStyle::Filled, label: "accept" };
const ACCEPTED: &MessageStyle = &MessageStyle { fill: FillStyle::Response, label: "accepted" };
const CHOSEN: &MessageStyle = &MessageStyle { fill: FillStyle::Hollow, label: "chosen" };

const HEARTBEAT_SUMMARY: &str = "{from} tells {to} that it leads ballot {ballot}";

pub(crate) fn display(message: &Message, names: &Names) -> MessageDisplay {
    use MessageKind::{Heartbeat, ProtocolSpecific, Query, Snapshot};
    let Message { ballot, chosen, body } = message;
    let (kind, name, summary) = match body {
        Body::Prepare => (ProtocolSpecific(PREPARE), "Prepare {ballot}", "{from} asks {to} to promise ballot {ballot}"),
        Body::Promise(_) => {
            (ProtocolSpecific(PROMISE), "Promise {ballot}", "{from} promises ballot {ballot}; its votes: {votes}")
        }
        Body::Accept(_) => (
            ProtocolSpecific(ACCEPT),
            "Accept {instance}",
            "{from} asks {to} to accept {value} for instance {instance}",
        ),
        Body::Accepted(_) => (
            ProtocolSpecific(ACCEPTED),
            "Accepted {instance}",
            "{from} has accepted {to}'s value for instance {instance}",
        ),
        Body::Rejected => {
            (ProtocolSpecific(PROMISE), "Rejected", "{from} rejects {to}'s ballot; it has promised {ballot}")
        }
        Body::Chosen => {
            (ProtocolSpecific(CHOSEN), "Chosen {chosen}", "{from} tells {to} that instances up to {chosen} are chosen")
        }
        Body::Heartbeat(_) => (Heartbeat, "Heartbeat", HEARTBEAT_SUMMARY),
        Body::KeepAlive(_) => (Heartbeat, "Keep-alive", HEARTBEAT_SUMMARY),
        Body::AwaitingPromise => (Heartbeat, "Awaiting promise", "{from} still waits for promises of ballot {ballot}"),
        Body::PromiseSent { .. } => (Heartbeat, "Promise sent", "{from} has sent its promise of ballot {ballot}"),
        Body::HeartbeatReply { .. } | Body::KeepAliveReply(_) => {
            (Heartbeat, "Heartbeat reply", "{from} has promised no ballot above {ballot}")
        }
        Body::Fetch { .. } => (Query, "Fetch", "{from} asks {to} for the values after instance {chosen}"),
        Body::FetchPoll(_) => (Query, "Fetch poll", "{from} asks {to} what it has received"),
        Body::Values(_) => (ProtocolSpecific(CHOSEN), "Chosen values", "{from} sends {to} {values}"),
        Body::Chunk { .. } => (Snapshot, "Snapshot {index}", "{from} sends {to} a snapshot chunk"),
    };

    let display =
        kind.display("", values![ballot = ballot.format(names), chosen]).with_term(ballot.round).with_summary(summary);
    let display = match body {
        Body::Prepare
        | Body::Chosen
        | Body::Fetch { .. }
        | Body::AwaitingPromise
        | Body::PromiseSent { .. }
        | Body::FetchPoll(_) => display,
        Body::Promise(votes) => display.with_fields(values![votes = votes_text(votes, names)]).with_outcome(true),
        Body::Accept(value) => display.with_fields(values![
            instance = value.index,
            value = view_model::entry_display(value.borrowed(), names).label
        ]),
        Body::Accepted(instance) => display.with_fields(values![instance]).with_outcome(true),
        Body::Rejected => display.with_outcome(false),
        Body::Heartbeat(beat)
        | Body::HeartbeatReply { beat, .. }
        | Body::KeepAlive(beat)
        | Body::KeepAliveReply(beat) => display.with_fields(values![beat]),
        Body::Values(values) => display.with_fields(values![values = Count::Entries(values.len() as u64)]),
        Body::Chunk { meta, total, offset, data, .. } => display
            .with_fields(values![index = meta.index, offset, total])
            .with_chunk(meta.digest, *offset, data, *total),
    };
    display.with_name(name)
}

/// Lists the votes of a promise, or returns `None` if there are none.
fn votes_text(votes: &[Vote], names: &Names) -> Option<String> {
    let (first, later_votes) = votes.split_first()?;
    let mut list = vote_text(first, names);
    for vote in later_votes {
        list.push_str(", ");
        list.push_str(&vote_text(vote, names));
    }
    Some(list)
}

fn vote_text(Vote { ballot, value }: &Vote, names: &Names) -> String {
    named_text!(
        names,
        "{value} for instance {instance} in {ballot}",
        value = view_model::entry_display(value.borrowed(), names).label,
        instance = value.index,
        ballot
    )
}
