//! The messages of the narrator's current step.
//!
//! A message is gone once it has arrived, which is when a sentence can first speak of it. So its arrow stays until the
//! next step begins.

use quorumscope_core::record::{Endpoint, Record};
use quorumscope_core::types::NodeId;
use quorumscope_view::View;
use quorumscope_view::timeline::Timeline;
use quorumscope_view::view_model::{Focus, MessageKind};

use super::bundle::Bundle;

/// The most records that are searched for the messages of a step.
const MAX_RECORDS: u64 = 2_048;

/// With more arrows than this, only those to one node are drawn. It suffices for four nodes that all send to all.
const MAX_ARROWS: usize = 12;

/// What the ring shows of a step.
#[derive(Clone, Debug, Default)]
pub struct Step {
    /// The parts of the picture that the sentence is about.
    pub focus: Option<Focus>,
    /// Whether the cursor is at the end of the step. Otherwise the messages of the next one are arriving.
    pub has_ended: bool,
    /// The messages that have arrived, newest first. They are all of one kind.
    arrived: Vec<Bundle>,
}

impl Step {
    /// The step that has the records from the position `start` up to `end`, at which `view` is. If it `has_ended`,
    /// it keeps the messages like the one that has ended it, and otherwise those like the latest.
    #[must_use]
    pub fn new(
        timeline: &Timeline,
        view: &View,
        (start, end): (u64, u64),
        has_ended: bool,
        focus: Option<Focus>,
    ) -> Self {
        let reader = timeline.reader();
        let records = || (start.max(end.saturating_sub(MAX_RECORDS))..end).rev().filter_map(|at| reader.record(at));
        let arrival = |record: &Record| {
            let (id, message) = reader.delivered_message(record)?;
            Some(Bundle::single(view, (id, 0), &message))
        };
        let kind = if has_ended {
            records().find(|record| record.body.begins_an_event()).and_then(arrival)
        } else {
            records().filter_map(arrival).find(|bundle| !bundle.is_routine())
        };
        let mut step = Self { focus, has_ended, arrived: Vec::new() };
        if let Some(last) = kind.filter(|last| !last.is_routine() && (has_ended || !step.is_side_event(last))) {
            let belongs = |bundle: &Bundle| {
                let is_named = |node| step.focus.as_ref().is_none_or(|focus| focus.nodes.contains(&node));
                let is_for_named = match bundle.to {
                    Endpoint::Node(node) => !has_ended || is_named(node),
                    Endpoint::Client(_) => bundle.to == last.to,
                };
                bundle.display.kind == last.display.kind && !bundle.is_routine() && is_for_named
            };
            let mut links = Vec::new();
            // A retransmission would otherwise be counted as a second message.
            let is_new_link = |bundle: &Bundle| {
                let is_new = !links.contains(&(bundle.from, bundle.to));
                links.push((bundle.from, bundle.to));
                is_new
            };
            step.arrived = records().filter_map(arrival).filter(belongs).filter(is_new_link).collect();
        }
        step
    }

    /// A step that only points at parts of the picture.
    #[must_use]
    pub fn without_messages(focus: Option<Focus>) -> Self {
        Self { focus, ..Self::default() }
    }

    /// The nodes that stand out: those that the sentence names, and the senders of their messages. Empty if all do.
    #[must_use]
    pub fn named_nodes(&self) -> Vec<NodeId> {
        let Some(focus) = self.focus.as_ref().filter(|focus| self.has_ended || focus.is_about_logs) else {
            return Vec::new();
        };
        let mut nodes = focus.nodes.clone();
        for bundle in &self.arrived {
            if let Endpoint::Node(sender) = bundle.from {
                nodes.push(sender);
            }
        }
        nodes
    }

    /// The messages whose arrows are drawn. If they are too many, these are the ones to `selected`, or else to the node
    /// that has received the last.
    pub fn shown_arrivals(&self, selected: Option<NodeId>) -> impl Iterator<Item = &Bundle> {
        let to_selected = self.arrived.iter().find(|bundle| Some(bundle.to) == selected.map(Endpoint::Node));
        let followed = to_selected.or(self.arrived.first()).map(|bundle| bundle.to);
        self.arrived.iter().filter(move |bundle| self.arrived.len() <= MAX_ARROWS || Some(bundle.to) == followed)
    }

    /// Whether messages in flight are beside the point of the sentence.
    #[must_use]
    pub fn is_side_event(&self, bundle: &Bundle) -> bool {
        let Some(focus) = &self.focus else { return false };
        if bundle.held {
            return false;
        }
        // The next step's messages have just left, and would cover the arrows of this one.
        if self.has_ended && !self.arrived.is_empty() {
            return bundle.display.snapshot.is_none();
        }
        let is_part_of_write = matches!(
            bundle.display.kind,
            MessageKind::ClientRequest
                | MessageKind::ClientResponse
                | MessageKind::Forwarded
                | MessageKind::Append
                | MessageKind::AppendReply
                | MessageKind::Proposal
                | MessageKind::Prepare
                | MessageKind::Vote
                | MessageKind::Commit
                | MessageKind::Certificate
        );
        focus.is_about_logs && is_part_of_write
    }
}
