//! Display data for the hybrid's messages.
//!
//! Terms count across instances, as those of nodes and entries do, so that one term has one hue everywhere.

use quorumscope_core::protocols::hybrid::rounds::{Mark, Message as Round, Prepared};
use quorumscope_core::protocols::hybrid::{Message, Phase};
use quorumscope_core::types::NodeId;

use crate::presentation::view_model::{MessageDisplay, MessageKind};
use crate::protocols::pbft::messages as pbft;
use crate::protocols::replica::messages as shared;
use crate::text::{Value, text, values};

/// Each era has three instances: the two-round mode, the opening that decides the switch, and PBFT.
pub(super) const INSTANCES: u64 = 3;
pub(super) const OPENING: u64 = 1;
pub(super) const BFT: u64 = 2;

impl Value for Mark {
    fn text(&self) -> String {
        text!("s{sequence} of term {term}", sequence = self.sequence, term = self.term)
    }
}

impl Value for Prepared {
    fn text(&self) -> String {
        self.mark.text()
    }
}

pub(crate) fn display(message: &Message) -> MessageDisplay {
    display_in_era(0, message)
}

fn display_in_era(era: u64, message: &Message) -> MessageDisplay {
    let of_instance = |display: MessageDisplay, offset: u64| {
        let instance = era.saturating_mul(INSTANCES).saturating_add(offset);
        MessageDisplay { term: display.term.map(|term| term.in_instance(instance)), ..display }
    };
    match message {
        Message::Later { era, message } => display_in_era(*era, message),
        Message::InEpoch { epoch, message } => display_in_era(era, message).with(values![epoch]),
        Message::Rounds(message) => of_instance(display_round(message), 0),
        Message::Opening(message) => {
            let display = of_instance(pbft::display(message), OPENING);
            MessageDisplay { name: text!("{name} (switch)", name = display.name), ..display }
                .with_summary("{from} sends {to} “{name}”")
        }
        Message::Bft(message) => of_instance(pbft::display(message), BFT),
        Message::Alarms(alarms) => MessageKind::Alarm.display("Alarm from {by}", values![by = signers(alarms)]),
        Message::Calm(reports) => MessageKind::Alarm.display("All clear: {by}", values![by = signers(reports)]),
        Message::Stop(stop) => {
            let checkpoint = stop.stable.as_ref().map(|stable| stable.proof.checkpoint.sequence);
            let prepared = stop.prepared.as_deref();
            MessageKind::Stop
                .display("Stop statement from {replica}", values![replica = stop.replica, checkpoint, prepared])
        }
        Message::Opened(committed) => {
            MessageKind::Proof.display("Proof of PBFT's initial state", values![v = committed.proof.subject.view])
        }
        Message::InPhase(phase) => {
            let phase = match phase {
                Phase::Rounds => "two-round mode",
                Phase::Stopped => "stopped",
                Phase::Opened => "fetches PBFT's initial state",
                Phase::Bft => "PBFT",
            };
            MessageKind::Question.display("Status: {phase}", values![phase])
        }
        Message::Root(signed) => {
            let (root, _) = &**signed;
            shared::checkpoint(&root.checkpoint).named("PBFT ended at s{n}").with_short_name("PBFT")
        }
        Message::Evidence(evidence) => shared::evidence(evidence),
        Message::Epoch(message) => shared::epoch(message),
    }
}

fn display_round(message: &Round) -> MessageDisplay {
    match message {
        Round::Requests(bundles, _) => shared::forwarded(bundles.iter().map(|bundle| bundle.proposals().len()).sum()),
        Round::Append(append) => {
            let (kind, name) = match append.links.as_slice() {
                [] => (MessageKind::Heartbeat, "Append s{n} (certificates)".into()),
                [link] => (MessageKind::Append, format!("Append {}", link.sequence())),
                [first, .., last] => (MessageKind::Append, format!("Append {}–{}", first.sequence(), last.sequence())),
            };
            let committed = append.committed.as_ref().map(|proof| proof.mark);
            display_mark(kind, &name, &append.ack.mark).with(values![prepared = append.prepared.as_deref(), committed])
        }
        Round::Ack(ack) => {
            display_mark(MessageKind::AppendReply, "Ack s{n}", &ack.mark).with(values![names = ack.named])
        }
        Round::Wishes(wishes) => {
            let term = wishes.iter().map(|(_, wish)| wish.term).max().unwrap_or_default();
            MessageKind::ViewChange
                .display("Request for term {term}", values![term, by = signers(wishes)])
                .in_term(term)
        }
        Round::Vote(vote) => MessageKind::VoteReply
            .display(
                "Vote for term {term}",
                values![term = vote.term, by = vote.by, prepared = vote.prepared.as_deref()],
            )
            .in_term(vote.term),
        Round::Lead(lead) => {
            let votes: Vec<NodeId> = lead.votes.iter().map(|vote| vote.by).collect();
            let start = lead.start().map(|start| start.mark);
            MessageKind::NewView
                .display("Term {term} begins", values![term = lead.term, votes, start])
                .in_term(lead.term)
        }
        Round::Probe(probe) => shared::probe(probe),
        Round::Checkpoint(signed) => {
            let (chain_checkpoint, _) = &**signed;
            shared::checkpoint(&chain_checkpoint.checkpoint).with(values![chain = chain_checkpoint.chain])
        }
        Round::StatusReport(status) => MessageKind::Question
            .display("Status", values![term = status.term, stable = status.stable])
            .with(values![committed = status.committed, last = status.last])
            .in_term(status.term),
        Round::Decided(decided) => {
            display_mark(MessageKind::Proof, "Proof that s{n} is committed", &decided.committed.mark)
        }
        Round::Stable(stable) => shared::stable(&stable.proof.checkpoint),
        Round::FetchLinks { hash, after } => MessageKind::Question.display("Fetch history", values![h = hash, after]),
        Round::Links(links) => {
            let name = match (links.first(), links.last()) {
                (Some(first), Some(last)) => {
                    text!("History s{first}–s{last}", first = first.sequence(), last = last.sequence())
                }
                _ => "History".into(),
            };
            MessageKind::Proof.display(&name, &[])
        }
        Round::FetchChunk(request) => shared::fetch_chunk(request),
        Round::Chunk(chunk) => shared::chunk(chunk),
    }
}

fn display_mark(kind: MessageKind, name: &str, mark: &Mark) -> MessageDisplay {
    kind.display(name, values![term = mark.term, n = mark.sequence, h = mark.hash]).in_term(mark.term)
}

fn signers<T>(signatures: &[(NodeId, T)]) -> Vec<NodeId> {
    signatures.iter().map(|(signer, _)| *signer).collect()
}
