//! One step of a node, as the protocol debugger shows it: the input, the paper's rules, and the effects.
//!
//! A step begins with a record that has evaluations. Every verdict comes from those, and nothing here evaluates a
//! protocol again. `find` locates steps in a timeline, `rules` lists their rules, and `reasons` explains those.

pub mod find;
pub mod reasons;
mod rules;
#[cfg(test)]
mod tests;

use quorumscope_core::record::{Body, Endpoint, Names, Record};
use quorumscope_core::types::{NodeId, RecordId, Time};

use super::causes::explain;
use super::circumstances::is_manual_timeout;
use super::timeline::{Reader, Timeline};
use super::view_model::{self, Glyph};
use crate::ProtocolExt as _;
use crate::text::text;
pub use rules::{Compared, ComparedEntries, RuleRow};

/// The most records of a step, including those of other nodes that a live stream puts between them.
const MAX_RECORDS: u64 = 4_096;

/// A node's handling of one input.
pub struct Step {
    /// The record that began the step.
    pub id: RecordId,
    /// The position of that record.
    pub position: u64,
    /// The position of the last view without the input.
    pub before: u64,
    /// The position of the first view with all effects.
    pub after: u64,
    /// The time of the step.
    pub at: Time,
    /// The node.
    pub node: NodeId,
    /// The names of the run's nodes and clients.
    pub names: Names,
    /// Whether the node is Byzantine, so that its messages need not follow from its rules.
    pub is_byzantine: bool,
    /// Whether the input is a timer that was fired manually.
    is_manual_timeout: bool,
    /// The number of voters in the node's epoch, if the protocol is Byzantine and the view has that epoch's voters.
    byzantine_voter_count: Option<u32>,
    /// The input.
    pub input: StepInput,
    /// The rules of each handler that ran.
    pub rules: Vec<RuleRow>,
    /// The number of evaluations that `rules` omits, because they repeat a rule too often.
    pub repeated: usize,
    /// The number of evaluations that match no rule of the paper.
    pub unknown: usize,
    /// The node's variables.
    pub variables: Vec<Variable>,
    /// The protocol's events, as sentences.
    pub events: Vec<String>,
    /// The writes, applied entries and responses to clients, as sentences.
    pub effects: Vec<String>,
    /// The messages to other nodes.
    pub sent: Vec<SentMessage>,
}

/// The input of a step.
#[derive(Default)]
pub struct StepInput {
    /// A name that completes "n3 handles …".
    pub name: String,
    /// The record that sent the input, if it is a message.
    pub message: Option<RecordId>,
    /// The message's sender.
    pub sender: Option<Endpoint>,
    /// The message's fields.
    pub fields: Vec<(&'static str, String)>,
}

/// A variable of the node. A value is `None` while the node does not keep the variable.
pub struct Variable {
    /// The name in the paper.
    pub name: String,
    /// The value before the step.
    pub before: Option<String>,
    /// The value after the step.
    pub after: Option<String>,
}

/// A message that a step has sent.
pub struct SentMessage {
    /// The `Sent` record.
    pub id: RecordId,
    /// The receiver.
    pub to: NodeId,
    /// The display name.
    pub name: String,
    /// The number of the write that must be durable before the message leaves.
    pub after_write: Option<u64>,
}

impl Step {
    /// Describes the step that begins with the record at `position`. Returns `None` if the record has no known node,
    /// or if the protocol has no paper.
    pub fn starting_at(timeline: &mut Timeline, position: u64) -> Option<Self> {
        let paper = timeline.protocol().paper()?;
        let first_record = timeline.record(position)?;
        let node = first_record.node?;
        let delivery = find::delivery_of_request(timeline, &first_record);
        let reader = timeline.reader();
        let mut step = Self {
            id: first_record.id,
            position,
            before: delivery.unwrap_or(position),
            after: position + 1,
            at: first_record.at,
            node,
            names: timeline.names().clone(),
            is_byzantine: false,
            is_manual_timeout: is_manual_timeout(&first_record, &|id| reader.record_by_id(id)),
            byzantine_voter_count: None,
            input: StepInput::from_first_record(timeline, &first_record),
            rules: Vec::new(),
            repeated: 0,
            unknown: 0,
            variables: Vec::new(),
            events: Vec::new(),
            effects: Vec::new(),
            sent: Vec::new(),
        };
        step.add_effects(&reader);
        drop(reader);

        let view = &timeline.view_at(step.before).clone();
        let view_after = timeline.view_at(step.after);
        step.add_rules(paper, &first_record.evaluations, view, view_after);
        let node_before = view.nodes.get(&node)?;
        step.is_byzantine = node_before.is_byzantine;
        if view.is_bft() && node_before.epoch() == view.epoch {
            step.byzantine_voter_count = u32::try_from(view.voters.len()).ok();
        }
        for (name, value) in (paper.variables)(view, node_before) {
            step.variables.push(Variable { name, before: Some(value), after: None });
        }

        let node_after = view_after.nodes.get(&node)?;
        for (name, value) in (paper.variables)(view_after, node_after) {
            match step.variables.iter_mut().find(|variable| variable.name == name) {
                Some(variable) => variable.after = Some(value),
                None => step.variables.push(Variable { name, before: None, after: Some(value) }),
            }
        }
        Some(step)
    }

    /// Collects the records that the step has caused, up to the node's next input.
    fn add_effects(&mut self, timeline: &Reader<'_>) {
        for position in self.position + 1..self.position + MAX_RECORDS {
            let Some(record) = timeline.record(position) else { break };
            // All records of a simulation have one origin. A live node is the origin of its own.
            if record.id.origin != self.id.origin {
                continue;
            }
            let is_caused_by_step = record.cause == Some(self.id);
            let is_backlog_notice = is_caused_by_step && matches!(record.body, Body::ConditionChanged { .. });
            if record.body.begins_an_event() && !is_backlog_notice {
                break;
            }
            if is_caused_by_step || record.at == self.at {
                self.after = position + 1;
            }
            if !is_caused_by_step {
                continue;
            }

            let sentence =
                || explain(record, timeline.protocol(), |id| timeline.record_by_id(id), timeline.names()).sentence;
            if let Body::Sent { to, message, after } = &record.body {
                let after_write = after.map(|write_id| write_id.sequence);
                self.sent.push(SentMessage {
                    id: record.id,
                    to: *to,
                    name: view_model::peer_message_display(message, timeline.names()).name,
                    after_write,
                });
            } else if matches!(record.body, Body::Event(_) | Body::Halted { .. } | Body::Violated { .. }) {
                self.events.push(sentence());
            } else if matches!(
                record.body,
                Body::WriteBegan(_) | Body::AppliedThrough { .. } | Body::ResponseSent { .. }
            ) {
                self.effects.push(sentence());
            }
        }
    }
}

impl StepInput {
    /// Describes the input of the step that `first_record` began.
    #[must_use]
    pub fn from_first_record(timeline: &Timeline, first_record: &Record) -> Self {
        let timeline = timeline.reader();
        let delivery =
            find::delivery_of_request(&timeline, first_record).and_then(|position| timeline.record(position));
        if let Body::Delivered { message: id } = delivery.unwrap_or(first_record).body
            && let Some(sent) = timeline.record_by_id(id)
        {
            if let Body::Sent { message, .. } = &sent.body {
                let display = view_model::peer_message_display(message, timeline.names());
                let sender = sent.node.map(Endpoint::Node);
                let is_reply = matches!(display.glyph, Some(Glyph::Plus | Glyph::Minus));
                let name = if is_reply { text!("the reply “{name}”", name = display.name) } else { display.name };
                return Self { name, message: Some(id), sender, fields: display.fields };
            }
            if let Body::RequestSent { client, operation, .. } = &sent.body {
                let name = text!("the request “{operation}”", operation);
                return Self { name, message: Some(id), sender: Some(Endpoint::Client(*client)), fields: Vec::new() };
            }
        }

        let name = match first_record.body {
            Body::Delivered { .. } => "a message",
            Body::DeadlineReached => "a timeout",
            Body::Written { .. } => "a completed write",
            Body::Proposed { .. } => "a client request",
            Body::SnapshotTaken { .. } => "a completed snapshot",
            Body::ConditionChanged { .. } | Body::SnapshotRequested => "an operator's request",
            // A file can attach evaluations to any record.
            _ => "an input",
        };
        Self { name: name.into(), ..Self::default() }
    }
}
