//! `quorumscope trace show`: filters and prints records.
//!
//! By default it prints the records that the page lists as events. Options add arrivals and reasons. If nothing
//! matches, it summarizes the trace.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use quorumscope_core::record::{Body, Endpoint, Names, Record};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, RecordId, Time};
use quorumscope_lab::scenario::{ProtocolName, is_kind, parse_duration, unknown};
use quorumscope_lab::state::Content;
use quorumscope_view::View;
use quorumscope_view::causes::{self, Explanation, premises};
use quorumscope_view::event_list;
use serde_json::json;

use crate::failure::Failure;
use crate::incidents;
use crate::report::{self, Format, Output};

/// What to show of a trace.
#[derive(Debug, clap::Args)]
pub struct ShowOptions {
    /// A trace, or the .qs-symptoms file from a node's data directory
    pub file: PathBuf,
    /// The .qs-symptoms files of the other nodes
    #[arg(value_name = "FILE")]
    more_files: Vec<PathBuf>,
    /// Print a scenario with the faults of the incident with this number
    #[arg(long, value_name = "NUMBER")]
    scenario_of: Option<usize>,
    /// Show only this node's events and messages, by its ID or name; may be repeated
    #[arg(long, value_name = "NODE")]
    node: Vec<String>,
    /// Start at this time, such as 1.5s or 300ms
    #[arg(long, allow_hyphen_values = true, value_name = "TIME", value_parser = parse_time)]
    from: Option<Time>,
    /// Stop at this time
    #[arg(long, allow_hyphen_values = true, value_name = "TIME", value_parser = parse_time)]
    until: Option<Time>,
    /// Show only messages of this kind (such as heartbeat or request-vote) and their effects; may be repeated
    #[arg(long, value_name = "KIND", value_parser = parse_message_kind)]
    kind: Vec<&'static str>,
    /// Also show message arrivals
    #[arg(long)]
    arrivals: bool,
    /// Explain each event: the deciding values, the rule and the paper's section
    #[arg(long)]
    reasons: bool,
    #[command(flatten)]
    format: Format,
}

fn parse_time(text: &str) -> Result<Time, String> {
    parse_duration(text).map(|span| Time(span.0))
}

fn parse_message_kind(text: &str) -> Result<&'static str, String> {
    let kinds = ProtocolName::all_message_kinds();
    kinds.iter().copied().find(|kind| *kind == text).ok_or_else(|| unknown("message kind", text, kinds))
}

/// A message's sender, recipient and content.
struct Message {
    endpoints: [Endpoint; 2],
    content: Content,
}

impl ShowOptions {
    /// Prints the incidents if the files hold symptoms, and returns whether they do.
    ///
    /// # Errors
    /// Fails if the files are of different kinds or unreadable, or if an option needs a trace.
    pub fn show_incidents(&self) -> Result<bool, Failure> {
        let files = [std::slice::from_ref(&self.file), &self.more_files].concat();
        if let Some(trace) = files.iter().find(|file| !incidents::is_symptom_file(file)) {
            let message =
                format!("{}: several files and --scenario-of are only for .qs-symptoms files", trace.display());
            return if self.more_files.is_empty() && self.scenario_of.is_none() {
                Ok(false)
            } else {
                Err(Failure::input(message))
            };
        }
        let has_filter = !self.node.is_empty() || !self.kind.is_empty() || self.from.or(self.until).is_some();
        if has_filter || self.arrivals || self.reasons {
            return Err(Failure::input("files of symptoms take no option but --scenario-of and --json".to_owned()));
        }
        incidents::show(&files, self.scenario_of, self.format).map(|()| true)
    }

    /// Checks that every `--node` occurs in the trace.
    ///
    /// # Errors
    /// Fails for an unknown node. The error lists the trace's nodes.
    pub fn resolve_nodes(&self, records: &BTreeMap<RecordId, Record>, names: &Names) -> Result<Vec<NodeId>, Failure> {
        let nodes_of = |record: &Record| match &record.body {
            Body::Began(began) => began.nodes.clone(),
            _ => record.node.into_iter().collect(),
        };
        let nodes: BTreeSet<NodeId> = records.values().flat_map(nodes_of).collect();
        let mut selected = Vec::new();
        for word in &self.node {
            let Some(node) = nodes.iter().find(|node| node.to_string() == *word || names.node(**node) == *word) else {
                let file = self.file.display();
                let nodes = comma_list(nodes.iter().map(|node| names.node(*node)));
                return Err(Failure::input(format!("--node {word}: {file} has no such node; its nodes: {nodes}")));
            };
            selected.push(*node);
        }
        Ok(selected)
    }

    /// Explains an empty result by listing what the trace contains.
    pub fn explain_empty(&self, records: &BTreeMap<RecordId, Record>) -> String {
        let times = || records.values().map(|record| record.at);
        let (Some(first), Some(last)) = (times().min(), times().max()) else {
            return format!("{} contains no records", self.file.display());
        };
        let messages: Vec<Message> = records.values().filter_map(sent_message).collect();
        let occurs = |kind: &&str| messages.iter().any(|message| is_kind(kind, &message.content));
        let kinds = comma_list(ProtocolName::all_message_kinds().into_iter().filter(occurs));
        let first = report::millis(first);
        let last = report::millis(last);
        let file = self.file.display();
        format!("nothing to show: {file} covers {first} to {last} ms; its message kinds: {kinds}")
    }

    /// Formats the records that match the filters, in the given order. `view` has the names and the time of day.
    pub fn format_records(
        &self,
        order: &[RecordId],
        records: &BTreeMap<RecordId, Record>,
        protocol: ProtocolName,
        rules_off: &[Rule],
        view: &View,
        nodes: &[NodeId],
    ) -> String {
        let names = &view.names;
        let lookup = |id: RecordId| records.get(&id);
        let mut text = String::new();
        let is_in_range = |record: &&Record| {
            self.from.is_none_or(|from| record.at >= from) && self.until.is_none_or(|until| record.at <= until)
        };
        for record in order.iter().filter_map(|id| records.get(id)).filter(is_in_range) {
            let message = send_record_id(record).and_then(lookup).and_then(sent_message);
            if !self.matches_filters(record, message.as_ref(), records, nodes) {
                continue;
            }
            let line = event_list::event_line(record, protocol, lookup, names).map(|line| line.text);
            if line.is_none() && !self.is_selected(&record.body) {
                continue;
            }

            let explanation = causes::explain(record, protocol, lookup, names);
            let reasons = if self.reasons { format_reasons(&explanation, rules_off) } else { String::new() };
            // With `--reasons`, print the full explanation, which adds the deciding values to the short line.
            let (sentence, has_full_stop) = match line {
                Some(line) if !self.reasons => (line, false),
                Some(_) | None => (explanation.sentence, true),
            };
            // A line may end in a value, which keeps its dots.
            let shown = if has_full_stop { sentence.strip_suffix('.').unwrap_or(&sentence) } else { &sentence };

            let at_ms = report::millis(record.at);
            let time_of_day = view.time_of_day(record.at);
            let prefix = time_of_day.as_ref().map(|time| format!("{time} UTC")).unwrap_or_default();
            let mut lines = format!("{prefix}{at_ms:>12.3} ms  {shown}\n");
            let node = record.node.map(|node| node.to_string());
            let mut event = json!({ "at_ms": at_ms, "node": node, "text": sentence });
            if let Some(start) = view.start_unix_us {
                event["unix_us"] = start.saturating_add(record.at.0).into();
            }
            if !reasons.is_empty() {
                // Writing to a string cannot fail.
                let _ = writeln!(lines, "{:1$}{reasons}", "", prefix.len() + 17);
                event["reasons"] = reasons.into();
            }
            text += &self.format.render(Output::new(event, lines));
        }
        text
    }

    /// Whether the options select a record that has no line in the default event list.
    fn is_selected(&self, body: &Body) -> bool {
        match body {
            Body::Delivered { .. } => self.arrivals || !self.kind.is_empty(),
            Body::Sent { .. } => !self.kind.is_empty(),
            Body::Event(_) => self.reasons,
            _ => false,
        }
    }

    fn matches_filters(
        &self,
        record: &Record,
        message: Option<&Message>,
        records: &BTreeMap<RecordId, Record>,
        nodes: &[NodeId],
    ) -> bool {
        let involves = |node: &NodeId| {
            let endpoint = Endpoint::Node(*node);
            record.node == Some(*node) || message.is_some_and(|message| message.endpoints.contains(&endpoint))
        };
        if !nodes.is_empty() && !nodes.iter().any(involves) {
            return false;
        }
        if self.kind.is_empty() {
            return true;
        }
        let has_selected_kind = |message: &Message| self.kind.iter().any(|kind| is_kind(kind, &message.content));
        match message {
            Some(message) => has_selected_kind(message),
            None => causing_message(record, records).is_some_and(|message| has_selected_kind(&message)),
        }
    }
}

/// Returns the message whose delivery caused `record`, if any.
fn causing_message(record: &Record, records: &BTreeMap<RecordId, Record>) -> Option<Message> {
    let cause = records.get(&record.cause?)?;
    let Body::Delivered { message: id } = &cause.body else { return None };
    message_by_id(records, *id)
}

/// Formats the rule's purpose, its source in the paper and its name.
fn format_reasons(explanation: &Explanation, rules_off: &[Rule]) -> String {
    let rules = explanation.rules.join(", ");
    let sources: Vec<&str> = [explanation.paper, &rules].into_iter().filter(|source| !source.is_empty()).collect();
    let sources = if sources.is_empty() { String::new() } else { format!("[{}]", sources.join("; ")) };
    let principle = premises::qualify_by_rules(explanation.principle, &explanation.rules, rules_off);
    format!("{} {sources}", quorumscope_figure::glossary::plain(&principle)).trim().to_owned()
}

fn comma_list(names: impl IntoIterator<Item = impl Display>) -> String {
    names.into_iter().map(|name| name.to_string()).collect::<Vec<_>>().join(", ")
}

fn message_by_id(records: &BTreeMap<RecordId, Record>, id: RecordId) -> Option<Message> {
    records.get(&id).and_then(sent_message)
}

/// Returns the id of the send record for the message that `record` refers to.
fn send_record_id(record: &Record) -> Option<RecordId> {
    match &record.body {
        Body::Sent { .. } | Body::RequestSent { .. } | Body::ResponseSent { .. } => Some(record.id),
        Body::Delivered { message }
        | Body::Departed { message, .. }
        | Body::Dropped { message, .. }
        | Body::Held { message } => Some(*message),
        _ => None,
    }
}

/// Extracts the message from a send record.
fn sent_message(sent: &Record) -> Option<Message> {
    let node = sent.node.map(Endpoint::Node);
    Some(match &sent.body {
        Body::Sent { to, message, .. } => {
            Message { endpoints: [node?, Endpoint::Node(*to)], content: Content::Peer(message.clone()) }
        }
        Body::RequestSent { client, number, to, operation, .. } => Message {
            endpoints: [Endpoint::Client(*client), Endpoint::Node(*to)],
            content: Content::Request { number: *number, operation: Arc::clone(operation) },
        },
        Body::ResponseSent { client, number, outcome } => Message {
            endpoints: [node?, Endpoint::Client(*client)],
            content: Content::Response { number: *number, outcome: outcome.clone() },
        },
        _ => return None,
    })
}
