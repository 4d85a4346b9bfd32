//! The check that all nodes apply the same entries.
//!
//! The first node to apply an entry, or to take or install a snapshot at an index, sets the reference for all other
//! nodes. This module also collects the violations of all checkers.

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{Digest, LogIndex, NodeId, Time};

use super::oracle::{Finding, vec_index};
use super::property::STATE_MACHINE_SAFETY;
use crate::state::Violation;

/// The maximum number of violations reported per property and run. Once violated, a property can fail on every event.
pub(crate) const MAX_FINDINGS_PER_PROPERTY: u32 = 16;

/// The maximum length of a command in a violation's description. A value may be as large as an entry.
const MAX_COMMAND_CHARS: usize = 60;

/// An entry, and the first node to apply it.
#[derive(Clone, Debug)]
struct FirstApplied {
    entry: Arc<Entry>,
    first_node: NodeId,
}

/// The first entry and state at each index, and the violations found.
#[derive(Clone, Debug)]
pub(crate) struct Execution {
    /// The protocol's word for a term, such as `view`.
    pub(crate) term_noun: &'static str,
    /// The names for the findings.
    pub(crate) names: Arc<Names>,
    /// By index: the first entry applied, and its node.
    applied: Arc<Vec<Option<FirstApplied>>>,
    /// By index: the state of the first node that took or installed a snapshot there.
    states: Arc<LiteMap<LogIndex, (Digest, NodeId)>>,
    findings: Vec<Violation>,
    counts_by_property: LiteMap<&'static str, u32>,
}

impl Execution {
    pub(crate) fn new(term_noun: &'static str) -> Self {
        Self {
            term_noun,
            names: Arc::default(),
            applied: Arc::default(),
            states: Arc::default(),
            findings: Vec::new(),
            counts_by_property: LiteMap::new(),
        }
    }

    /// Checks an applied entry against the first entry that any node applied at the same index.
    pub(crate) fn on_applied(&mut self, at: Time, node: NodeId, entry: &Arc<Entry>) {
        if entry.kind == EntryKind::Elided {
            return; // An elided entry has only a digest; the edge's log and state are checked instead.
        }
        let slot = vec_index(entry.index);
        if let Some(Some(FirstApplied { entry: first, first_node })) = self.applied.get(slot) {
            if Arc::ptr_eq(first, entry) || first == entry {
                return;
            }
            let (description, first_description) = describe_both(entry, first, self.term_noun, &self.names);
            let detail = format!(
                "{node} applied {description} at index {}, but {first_node} applied {first_description}",
                entry.index,
                node = self.names.node(node),
                first_node = self.names.node(*first_node)
            );
            self.report(at, Some(node), (STATE_MACHINE_SAFETY, detail));
            return;
        }

        let applied = Arc::make_mut(&mut self.applied);
        if applied.len() <= slot {
            applied.resize(slot + 1, None);
        }
        applied[slot] = Some(FirstApplied { entry: Arc::clone(entry), first_node: node });
    }

    /// Checks the node's state at `index` after it took or installed a snapshot.
    pub(crate) fn on_snapshot_state(&mut self, at: Time, node: NodeId, index: LogIndex, state: Digest) {
        let Some((first, first_node)) = self.states.get(&index) else {
            Arc::make_mut(&mut self.states).insert(index, (state, node));
            return;
        };
        if *first != state {
            let detail = format!(
                "the state of {node} at index {index} is {state}, but that of {first_node} was {first}",
                node = self.names.node(node),
                first_node = self.names.node(*first_node)
            );
            self.report(at, Some(node), (STATE_MACHINE_SAFETY, detail));
        }
    }

    /// Records a violation.
    pub(crate) fn report(&mut self, at: Time, node: Option<NodeId>, (property, detail): Finding) {
        let count = self.counts_by_property.entry(property).or_default();
        *count += 1;
        if *count <= MAX_FINDINGS_PER_PROPERTY {
            self.findings.push(Violation { at, node, property: property.into(), detail });
        }
    }

    /// Whether there are new violations.
    pub(crate) fn has_findings(&self) -> bool {
        !self.findings.is_empty()
    }

    /// Takes the new violations.
    pub(crate) fn take_findings(&mut self) -> Vec<Violation> {
        std::mem::take(&mut self.findings)
    }
}

/// Describes the content of an entry: `Ann's “set x = 1”`. Other payloads are named by their request number.
pub(crate) fn describe_content(entry: &Entry, names: &Names) -> String {
    let Entry { client, number, .. } = entry;
    match entry.kind {
        EntryKind::Command => match command_text(entry) {
            Some(command) => format!("{}'s “{command}”", names.client(*client)),
            None => format!("{client} {number}", client = names.given_or_id(Endpoint::Client(*client))),
        },
        EntryKind::Configuration => "a configuration".into(),
        EntryKind::NoOp => "a no-op".into(),
        EntryKind::Tick => "a tick".into(),
        EntryKind::Elided => {
            format!("{client} {number} without its payload", client = names.given_or_id(Endpoint::Client(*client)))
        }
    }
}

/// The command in an entry's payload, cut to `MAX_COMMAND_CHARS`.
fn command_text(entry: &Entry) -> Option<String> {
    let Payload::Command { command, .. } = Payload::decode(&entry.payload)? else { return None };
    let text = AnyCommand::decode(&command)?.to_string();
    Some(match text.char_indices().nth(MAX_COMMAND_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    })
}

/// Describes an entry by its content and its term: `a no-op (view 2)`.
pub(crate) fn describe(entry: &Entry, term_noun: &str, names: &Names) -> String {
    let content = describe_content(entry, names);
    let term = entry.term.within_instance().0;
    match entry.term.instance() {
        0 => format!("{content} ({term_noun} {term})"),
        instance => format!("{content} ({term_noun} {term} of instance {instance})"),
    }
}

/// Describes two entries with enough detail to tell them apart.
pub(crate) fn describe_both(first: &Entry, second: &Entry, term_noun: &str, names: &Names) -> (String, String) {
    let first_text = describe(first, term_noun, names);
    let second_text = describe(second, term_noun, names);
    if first_text != second_text {
        return (first_text, second_text);
    }
    let with_log_time = |text: String, entry: &Entry| format!("{text} with log time {} µs", entry.log_time);
    if first.log_time != second.log_time {
        return (with_log_time(first_text, first), with_log_time(second_text, second));
    }
    (first_text, format!("a different entry for {second_text}"))
}
