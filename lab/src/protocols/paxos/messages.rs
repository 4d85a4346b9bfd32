//! Display data for Multi-Paxos messages.

use quorumscope_core::protocols::paxos::{Body, Message, Vote};

use crate::presentation::view_model::kinds::FillStyle;
use crate::presentation::view_model::{self, MessageDisplay, MessageKind, MessageStyle, Shape};
use crate::text::{Count, text, values};

const fn message_style(
    shape: Shape,
    letter: &'static str,
    style: FillStyle,
    label: &'static str,
    help: &'static str,
) -> MessageStyle {
    MessageStyle { shape, letter, style, label, help }
}

const PREPARE: &MessageStyle =
    &message_style(Shape::Diamond, "P", FillStyle::Filled, "prepare", "Paxos: requests a promise");
pub(crate) const PROMISE: &MessageStyle =
    &message_style(Shape::Diamond, "P", FillStyle::Response, "promise", "the reply; − rejects a ballot");
const ACCEPT: &MessageStyle =
    &message_style(Shape::Square, "a", FillStyle::Filled, "accept", "Paxos: proposes a value");
const ACCEPTED: &MessageStyle = &message_style(Shape::Square, "a", FillStyle::Response, "accepted", "the reply");
const CHOSEN: &MessageStyle =
    &message_style(Shape::Square, "L", FillStyle::Hollow, "chosen", "Paxos: chosen values, for learners");

pub(super) const KINDS: &[&MessageStyle] = &[PREPARE, PROMISE, ACCEPT, ACCEPTED, CHOSEN];

pub(crate) fn display(message: &Message) -> MessageDisplay {
    use MessageKind::{Heartbeat, Own, Question, Snapshot};
    let Message { ballot, chosen, body } = message;
    let (kind, name, summary) = match body {
        Body::Prepare => (Own(PREPARE), "Prepare {ballot}", "{from} asks {to} to promise ballot {ballot}"),
        Body::Promise(_) => (Own(PROMISE), "Promise {ballot}", "{from} promises ballot {ballot}; its votes: {votes}"),
        Body::Accept(_) => {
            (Own(ACCEPT), "Accept {instance}", "{from} asks {to} to accept {value} for instance {instance}")
        }
        Body::Accepted(_) => {
            (Own(ACCEPTED), "Accepted {instance}", "{from} has accepted {to}'s value for instance {instance}")
        }
        Body::Rejected => (Own(PROMISE), "Rejected", "{from} rejects {to}'s ballot; it has promised {ballot}"),
        Body::Chosen => (Own(CHOSEN), "Chosen {chosen}", "{from} tells {to} that instances up to {chosen} are chosen"),
        Body::Heartbeat(_) => (Heartbeat, "Heartbeat", "{from} tells {to} that it leads ballot {ballot}"),
        Body::HeartbeatReply { .. } => (Heartbeat, "Heartbeat reply", "{from} has promised no ballot above {ballot}"),
        Body::Fetch { .. } => (Question, "Fetch", "{from} asks {to} for the values after instance {chosen}"),
        Body::Values(_) => (Own(CHOSEN), "Chosen values", "{from} sends {to} {values}"),
        Body::Chunk { .. } => (Snapshot, "Snapshot {index}", "{from} sends {to} a snapshot chunk"),
    };
    let display = kind.display("", values![ballot, chosen]).in_term(ballot.round).with_summary(summary);
    let display = match body {
        Body::Prepare | Body::Chosen | Body::Fetch { .. } => display,
        Body::Promise(votes) => display.with(values![votes = votes_text(votes)]).granted(true),
        Body::Accept(value) => {
            display.with(values![instance = value.index, value = view_model::entry(value.borrowed()).label])
        }
        Body::Accepted(instance) => display.with(values![instance]).granted(true),
        Body::Rejected => display.granted(false),
        Body::Heartbeat(beat) | Body::HeartbeatReply { beat, .. } => display.with(values![beat]),
        Body::Values(values) => display.with(values![values = Count::Entries(values.len() as u64)]),
        Body::Chunk { meta, total, offset, data } => {
            display.with(values![index = meta.index, offset, total]).carrying(meta.digest, *offset, data, *total)
        }
    };
    display.named(name)
}

/// Lists the votes of a promise, or returns `None` if there are none.
fn votes_text(votes: &[Vote]) -> Option<String> {
    let (first, rest) = votes.split_first()?;
    let mut list = vote_text(first);
    for vote in rest {
        list.push_str(", ");
        list.push_str(&vote_text(vote));
    }
    Some(list)
}

fn vote_text(Vote { ballot, value }: &Vote) -> String {
    text!(
        "{value} for instance {instance} in {ballot}",
        value = view_model::entry(value.borrowed()).label,
        instance = value.index,
        ballot
    )
}
