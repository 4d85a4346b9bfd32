//! The harness that compares a protocol's reported rules with its behaviour.
//!
//! It splits a recorded run into steps, checks each evaluation against its definition in `paper.toml`, and tracks the
//! outcomes that the runs have reached. Each protocol's `paper_tests` judges the steps.

use std::collections::BTreeMap;

use quorumscope_core::event::Event;
use quorumscope_core::protocol::{Evaluation, Operand, RuleOutcome};
use quorumscope_core::record::{AnyHard, AnyMessage, Body, Record};
use quorumscope_core::rules::Rule;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{NodeId, WriteId};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::state::NodeView;
use toml::de::{DeTable, DeValue};

use crate::View;

/// One input of an honest node, and its consequences.
#[derive(Clone, Copy)]
pub(super) struct Step<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) node: NodeId,
    /// The record that began the step, with the evaluations.
    pub(super) first: &'a Record,
    /// The delivered message and its sender, if the input came from a peer.
    pub(super) message: Option<(NodeId, &'a AnyMessage)>,
    /// The step's other records.
    pub(super) effects: &'a [Record],
    pub(super) before: &'a NodeView,
    pub(super) after: &'a NodeView,
}

impl<'a> Step<'a> {
    /// The evaluations of `rule`, in order.
    pub(super) fn evaluations_of(&self, rule: &str) -> impl Iterator<Item = &'a Evaluation> {
        self.first.evaluations.iter().filter(move |evaluation| evaluation.rule == rule)
    }

    /// Whether `rule` passed or was waived at least once.
    pub(super) fn is_allowed(&self, rule: &str) -> bool {
        self.evaluations_of(rule).any(|evaluation| evaluation.outcome != RuleOutcome::Failed)
    }

    /// Whether `rule` failed at least once.
    pub(super) fn has_failed(&self, rule: &str) -> bool {
        self.evaluations_of(rule).any(|evaluation| evaluation.outcome == RuleOutcome::Failed)
    }

    /// The sent messages, each with its receiver and the write that it waits for.
    pub(super) fn sent_messages(&self) -> impl Iterator<Item = (NodeId, &'a AnyMessage, Option<WriteId>)> {
        self.effects.iter().filter_map(|record| {
            let Body::Sent { to, message, after } = &record.body else { return None };
            Some((*to, message, *after))
        })
    }

    /// The writes that the step began.
    pub(super) fn writes(&self) -> impl Iterator<Item = &'a Write<AnyHard>> {
        self.effects.iter().filter_map(|record| {
            let Body::WriteBegan(write) = &record.body else { return None };
            Some(write)
        })
    }

    /// The protocol's events.
    pub(super) fn events(&self) -> impl Iterator<Item = &'a Event> {
        self.effects.iter().filter_map(|record| {
            let Body::Event(event) = &record.body else { return None };
            Some(event)
        })
    }
}

/// A rule of `paper.toml`, and the outcomes with which it was reported.
struct RuleDefinition {
    is_action: bool,
    is_extension: bool,
    operand_count: usize,
    has_nodes: bool,
    switch: Option<Rule>,
    reached_outcomes: Vec<RuleOutcome>,
}

/// The rules of one protocol.
pub(super) struct Harness {
    rules: BTreeMap<String, RuleDefinition>,
}

impl Harness {
    /// Reads the text of a `paper.toml`.
    pub(super) fn new(paper: &str) -> Self {
        let paper = DeValue::Table(DeTable::parse(paper).expect("valid TOML").into_inner());
        let mut rules = BTreeMap::new();
        for rule in array_items(&paper, "handler").into_iter().flat_map(|handler| array_items(handler, "rule")) {
            let text = |key: &str| rule.get(key).and_then(|value| value.get_ref().as_str());
            let definition = RuleDefinition {
                is_action: text("kind") == Some("action"),
                is_extension: rule.get("extension").is_some(),
                operand_count: array_items(rule, "operands").len(),
                has_nodes: text("nodes").is_some(),
                switch: text("switch").map(|name| Rule::named(name).expect(name)),
                reached_outcomes: Vec::new(),
            };
            rules.insert(text("name").expect("a rule has a name").to_owned(), definition);
        }
        Self { rules }
    }

    /// Runs `scenario`, and panics at the first step that `judge` rejects.
    ///
    /// Whenever a rule has a new outcome, the harness also substitutes the opposite verdict, which `judge` must reject.
    pub(super) fn run(&mut self, scenario: &Scenario, mut judge: impl FnMut(&Step<'_>) -> Result<(), String>) {
        let mut run = Run::new(scenario).expect("a valid scenario");
        run.set_recording(true);
        let batches = core::iter::from_fn(|| run.step().then(|| run.take_records()));
        for_each_step(scenario, batches, |step| {
            assert_accepted(step, judge(step));

            for (position, evaluation) in step.first.evaluations.iter().enumerate() {
                if self.record_outcome(evaluation, &scenario.rules_off) {
                    let mut falsified_record = step.first.clone();
                    let has_failed = evaluation.outcome == RuleOutcome::Failed;
                    falsified_record.evaluations[position].outcome =
                        if has_failed { RuleOutcome::Passed } else { RuleOutcome::Failed };
                    let is_detected = judge(&Step { first: &falsified_record, ..*step }).is_err();
                    assert!(is_detected, "the opposite of `{evaluation}` is accepted too\n{}", describe_step(step));
                }
            }
        });
    }

    /// Checks `evaluation` against its definition. Returns whether its rule has this outcome for the first time.
    pub(super) fn record_outcome(&mut self, evaluation: &Evaluation, rules_off: &[Rule]) -> bool {
        let Some(rule) = self.rules.get_mut(&*evaluation.rule) else { panic!("paper.toml lacks `{evaluation}`") };
        let Some(nodes) = evaluation.operands.get(rule.operand_count..) else {
            panic!("`{evaluation}` lacks an operand")
        };
        let is_listed = |operand: &Operand| rule.has_nodes && matches!(operand, Operand::Node(_));
        assert!(nodes.iter().all(is_listed), "`{evaluation}` has too many operands");
        if evaluation.outcome == RuleOutcome::Waived {
            assert!(rule.switch.is_some_and(|switch| rules_off.contains(&switch)), "`{evaluation}` is switched on");
        }

        let is_new = !rule.reached_outcomes.contains(&evaluation.outcome);
        if is_new {
            rule.reached_outcomes.push(evaluation.outcome);
        }
        is_new
    }

    /// The outcomes that no run has reached, such as `vote.log failed`. An action must pass. A check or a condition
    /// must fail, and also pass unless it is an extension, which may be reported only if it fails.
    pub(super) fn unreached(&self) -> Vec<String> {
        let mut unreached = Vec::new();
        for (name, rule) in &self.rules {
            if (rule.is_action || !rule.is_extension) && !rule.reached_outcomes.contains(&RuleOutcome::Passed) {
                unreached.push(format!("{name} passed"));
            }
            if !rule.is_action && !rule.reached_outcomes.contains(&RuleOutcome::Failed) {
                unreached.push(format!("{name} failed"));
            }
        }
        unreached
    }
}

fn array_items<'a>(table: &'a DeValue<'a>, key: &str) -> Vec<&'a DeValue<'a>> {
    let array = table.get(key).and_then(|value| value.get_ref().as_array());
    array.into_iter().flatten().map(|item| item.get_ref()).collect()
}

/// Panics with a description of `step` if a judge has rejected it.
pub(super) fn assert_accepted(step: &Step<'_>, verdict: Result<(), String>) {
    if let Err(reason) = verdict {
        panic!("{reason}\n{}", describe_step(step));
    }
}

/// Visits the steps in the records of a run. No step may span two of the `batches`.
pub(super) fn for_each_step(
    scenario: &Scenario,
    batches: impl IntoIterator<Item = impl AsRef<[Record]>>,
    mut visit: impl FnMut(&Step<'_>),
) {
    let mut sent_messages = BTreeMap::new();
    // Folding each record twice is cheaper than cloning a node's log for each step.
    let mut before = View::default();
    let mut after = View::default();
    for batch in batches {
        for records in batch.as_ref().chunk_by(|_, next| !begins_step(next)) {
            let [first, effects @ ..] = records else { continue };
            fold_nodes(&mut after, records);
            if let Some(node) = first.node
                && begins_step(first)
                && let Some(before) = before.nodes.get(&node)
                && let Some(after) = after.nodes.get(&node)
                && !after.is_byzantine
            {
                let delivered =
                    if let Body::Delivered { message } = &first.body { sent_messages.get(message) } else { None };
                let message = delivered.map(|(from, message)| (*from, message));
                visit(&Step { scenario, node, first, message, effects, before, after });
            }
            fold_nodes(&mut before, records);
            for record in records {
                if let Body::Sent { message, .. } = &record.body
                    && let Some(from) = record.node
                {
                    sent_messages.insert(record.id, (from, message.clone()));
                }
            }
        }
    }
}

fn begins_step(record: &Record) -> bool {
    let is_consequence = matches!(record.body, Body::ConditionChanged { .. }) && record.cause.is_some();
    !record.evaluations.is_empty() || (record.body.begins_an_event() && !is_consequence)
}

/// Folds the records, except those of messages in flight, which no judge reads.
fn fold_nodes(view: &mut View, records: &[Record]) {
    for record in records {
        let is_traffic = matches!(
            record.body,
            Body::Sent { .. }
                | Body::RequestSent { .. }
                | Body::ResponseSent { .. }
                | Body::Departed { .. }
                | Body::Delivered { .. }
                | Body::Dropped { .. }
        );
        if !is_traffic {
            view.fold(record);
        }
    }
}

fn describe_step(step: &Step<'_>) -> String {
    let Scenario { name, seed, rules_off, .. } = step.scenario;
    let mut lines = vec![
        format!("{name}, seed {seed}, without {rules_off:?}: {} at {:?}", step.node, step.first.at),
        format!("input: {:?} {:?}", step.first.body, step.message),
        format!("before: {:?}", step.before.status),
    ];
    lines.extend(step.first.evaluations.iter().map(ToString::to_string));
    lines.extend(step.effects.iter().map(|record| format!("{:?}", record.body)));
    lines.join("\n")
}
