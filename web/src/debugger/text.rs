//! Text for the protocol debugger. The wording of the rules is in each protocol's `paper.toml`.

use quorumscope_core::protocol::RuleOutcome;
use quorumscope_core::record::Names;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_view::paper::{PaperRule, PaperRuleKind};
use quorumscope_view::step::{RuleRow, SentMessage, Step};

use super::model::{Moment, Tab};
use crate::text::format_time;

/// The introduction to the list of all rules.
pub const INTRODUCTION: &str = "Press Next step to see how a node applies the paper's rules. Or select a rule, and run until it decides something.";
/// The button that goes to the previous step.
pub const PREVIOUS: &str = "Previous step";
/// The button that goes to the next step.
pub const NEXT: &str = "Next step";
/// The button that lists all rules.
pub const ALL_RULES: &str = "All rules";
/// The label of the buttons that move the cursor to the step.
pub const SHOW_CLUSTER: &str = "Show the cluster";
/// Marks a rule that the paper does not have.
pub const EXTENSION: &str = "extension";
/// The heading of a step's events.
pub const RESULT: &str = "Result";
/// The heading of the variables that a step has changed.
pub const CHANGED: &str = "Changed";
/// The heading of the other variables.
pub const UNCHANGED: &str = "Unchanged";
/// The heading of a step's writes and responses.
pub const EFFECTS: &str = "Stored and applied";
/// The heading of a step's messages.
pub const SENT: &str = "Sent";
/// The heading of the input's fields.
pub const RECEIVED: &str = "Received";
/// Stands for an empty list.
pub const NOTHING: &str = "Nothing.";
/// The heading of a node's latest steps.
pub const LATEST_STEPS: &str = "Debug a recent step";
/// Warns that an attack may override the handler.
pub const BYZANTINE: &str = "This node is Byzantine: its attack may change or withhold the handler's messages.";
/// Shown while a search waits for records.
pub const SEARCHING: &str = "Running until the breakpoint…";
/// The button that goes to a breakpoint's earlier hit.
pub const EARLIER_HIT: &str = "Go to the last time it did";
/// The button that goes to a violation.
pub const SHOW_VIOLATION: &str = "Go to the violation";
/// The result of stepping back from the first step.
pub const NO_EARLIER_STEP: &str = "The records have no earlier step.";
/// The result of a link with an invalid rule.
pub const UNKNOWN_RULE: &str = "The link names an unknown rule. Select one from the list.";
/// An element requests the debugger for a protocol that has none.
pub const UNSUPPORTED_PROTOCOL: &str =
    "The debugger covers Raft and PBFT. Remove the option debugger, or choose another scenario.";
/// The result of a replay that diverges before the step.
pub const DIVERGES_EARLIER: &str = "Without the rule, the run differs earlier. This is the first step that ignores it.";
/// The result of a replay that still has the step, although it has diverged.
pub const IGNORED_EARLIER: &str = "The rule is off on all nodes, and an earlier step has already ignored it.";
/// The result of a replay without the step.
pub const STEP_IS_GONE: &str = "The new run does not have that step. Undo returns to the previous run.";
/// Explains a message that is dropped.
pub const LOST: &str = "This message is lost, so no node handles it.";
/// Explains a message whose receiver reports nothing.
pub const NO_RULES: &str = "The receiver evaluates none of the paper's rules for this message.";
/// Explains a message without a known delivery.
pub const NOT_DELIVERED: &str = "The rules appear once this message is delivered.";

/// The name of a tab.
#[must_use]
pub fn tab_name(tab: Tab) -> &'static str {
    match tab {
        Tab::Rules => "Rules",
        Tab::Code => "Code",
        Tab::State => "State",
    }
}

/// The button that moves the cursor to one side of the step.
#[must_use]
pub fn moment_label(moment: Moment) -> &'static str {
    match moment {
        Moment::Before => "before",
        Moment::After => "after",
    }
}

/// The heading of a step.
#[must_use]
pub fn step_title(node: NodeId, input: &str, names: &Names) -> String {
    format!("{node} handles {input}", node = names.node(node))
}

fn sender_suffix(step: &Step) -> String {
    step.input.sender.map(|sender| format!(" from {}", step.names.given_or_id(sender))).unwrap_or_default()
}

/// The time of a step and the sender of its input.
#[must_use]
pub fn step_origin(step: &Step) -> String {
    format!("At {}{}", format_time(step.at), sender_suffix(step))
}

/// Says that the cursor has not reached the step.
#[must_use]
pub fn step_ahead_note(can_intervene: bool) -> &'static str {
    if can_intervene {
        "This step is still ahead. It happens as shown, unless you intervene."
    } else {
        "This step is still ahead."
    }
}

/// The caption of the picture at a step.
#[must_use]
pub fn step_caption(step: &Step, moment: Moment) -> String {
    let verb = if moment == Moment::Before { "is about to handle" } else { "has handled" };
    format!("{} {verb} {}{}.", step.names.node(step.node), step.input.name, sender_suffix(step))
}

/// The label of the checkbox that keeps stepping at one node.
#[must_use]
pub fn same_node_label(node: NodeId, names: &Names) -> String {
    format!("Only {node}", node = names.node(node))
}

/// A rule's title, after its number in the paper.
#[must_use]
pub fn rule_title(rule: &PaperRule) -> String {
    if rule.number.is_empty() { rule.title.clone() } else { format!("{}. {}", rule.number, rule.title) }
}

/// The symbol and the name of a row's verdict.
#[must_use]
pub fn verdict(row: &RuleRow) -> (&'static str, &'static str) {
    match (row.outcome, row.rule.kind) {
        (None, _) => ("–", "not reached"),
        (Some(RuleOutcome::Waived), _) => ("!", "switched off"),
        (Some(RuleOutcome::Passed), PaperRuleKind::Action) => ("✓", "done"),
        (Some(RuleOutcome::Passed), _) => ("✓", "yes"),
        (Some(RuleOutcome::Failed), PaperRuleKind::Check) => ("✕", "rejected"),
        (Some(RuleOutcome::Failed), PaperRuleKind::Condition) => ("○", "no"),
        (Some(RuleOutcome::Failed), PaperRuleKind::Action) => ("○", "nothing to do"),
    }
}

/// The button that sets a breakpoint.
#[must_use]
pub fn run_until_label(rule: &PaperRule, is_on: bool) -> &'static str {
    match rule.kind {
        PaperRuleKind::Check if is_on => "Run until it rejects",
        PaperRuleKind::Check => "Run until it would reject",
        PaperRuleKind::Condition | PaperRuleKind::Action => "Run until it applies",
    }
}

/// The button that toggles a rule's switch.
#[must_use]
pub fn replay_label(rule: &PaperRule, is_on: bool) -> String {
    let noun = if rule.kind == PaperRuleKind::Check { "check" } else { "rule" };
    format!("{} this {noun}", if is_on { "Replay without" } else { "Restore" })
}

/// The consequence of a disabled rule in the records up to `known`.
#[must_use]
pub fn consequence(violation: Option<(Time, &str)>, known: Time) -> String {
    match violation {
        Some((time, property)) => format!("Violation of “{property}” at {}.", format_time(time)),
        None => format!("No violation is recorded up to {}. Another run may have one.", format_time(known)),
    }
}

/// The result of a search that has found nothing up to `end`.
#[must_use]
pub fn no_hit(rule: Option<&PaperRule>, end: Time) -> String {
    let Some(rule) = rule else { return format!("There is no further step up to {}.", format_time(end)) };
    format!("“{}” does not {} later in this run, up to {}.", rule.title, hit_verb(rule), format_time(end))
}

/// The result of a search for a rule that steps evaluate, but without a hit up to `end`.
#[must_use]
pub fn only_evaluated(rule: &PaperRule, end: Time) -> String {
    format!("“{}” does not {} up to {}. This step evaluates it.", rule.title, hit_verb(rule), format_time(end))
}

fn hit_verb(rule: &PaperRule) -> &'static str {
    if rule.kind == PaperRuleKind::Check { "reject anything" } else { "apply" }
}

/// The link to a run that evaluates a rule.
#[must_use]
pub fn example_link_label(title: &str) -> String {
    format!("See it in “{title}”")
}

/// Counts the evaluations that a step does not list. Empty if it lists all.
#[must_use]
pub fn omitted_evaluations(step: &Step) -> String {
    let mut text = String::new();
    if step.repeated > 0 {
        text += &format!("Further recorded evaluations of the same rules: {}. ", step.repeated);
    }
    if step.unknown > 0 {
        text += &format!("Evaluations that this version of Quorumscope cannot read: {}.", step.unknown);
    }
    text
}

/// The button that goes to the handling of a sent message.
#[must_use]
pub fn follow_message_label(message: &SentMessage, names: &Names) -> String {
    let wait = message.after_write.map(|write| format!(" (leaves once write {write} is on disk)")).unwrap_or_default();
    format!("Follow “{}” to {}{wait}", message.name, names.node(message.to))
}
