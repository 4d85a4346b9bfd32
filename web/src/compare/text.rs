//! Text for the side-by-side comparison of two runs.

use quorumscope_core::record::{ClientOperation, Names, Verdict};
use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_core::types::{ClientId, Time, TimeDelta};
use quorumscope_lab::scenario::{ProtocolName, Step};
use quorumscope_lab::text::pluralize;
use quorumscope_view::ProtocolExt as _;

use super::model::Side;
use crate::text::{format_micros, join_names};

/// Button that opens the comparison menu.
pub const COMPARE: &str = "Compare";
/// Heading of the comparison menu.
pub const MENU: &str = "Put a second run beside this one";
/// Menu item that compares the run before and after the last action.
pub const BEFORE: &str = "Before and after the last action";
/// Shortcut to the `BEFORE` comparison, shown beside Undo in a notice.
pub const COMPARE_BOTH: &str = "Compare both";
/// Explains that `BEFORE` requires an earlier action.
pub const NO_ACTION: &str = "Change the run first: crash a node, cut a link or send a request.";
/// Explains that `BEFORE` is unavailable during a comparison.
pub const KEEP_ONE_FIRST: &str = "Keep one of the two runs first.";
/// Menu heading for comparing with another protocol.
pub const PROTOCOL: &str = "The same scenario under";
/// Menu heading for comparing a rule enabled and disabled.
pub const RULE: &str = "A rule on and off";
/// Error for comparing a run that has no scenario.
pub const NO_SCENARIO: &str = "This run has no scenario, so it cannot run a second time. Open a scenario to compare.";
/// Button that closes the comparison and keeps one run.
pub const KEEP: &str = "Keep";
/// The label of the switch between the sides.
pub const INSPECTED: &str = "The inspector shows";
/// Note that commands apply to both runs.
pub const ACTIONS_APPLY_TO_BOTH: &str = "Actions apply to both runs.";
/// The heading of the differences between the scenarios.
pub const DIFFERENCES_HEADING: &str = "How the scenarios differ";
/// The scenarios do not differ.
pub const SAME_SCENARIOS: &str = "The two scenarios are the same.";
/// Lists the settings that a protocol comparison keeps equal.
pub const SHARED_SETTINGS: &str =
    "Everything else is the same: seed, network, disks, clients and steps. Each protocol has its own timeouts.";
/// Why a step on a single message has no counterpart.
pub const MESSAGE_IN_ONE_RUN: &str = "it refers to a message that exists only in this run";
/// The heading of the definitions.
pub const DEFINITIONS_HEADING: &str = "What is counted";
/// Accessible name of the metrics table.
pub const METRICS: &str = "Both runs up to the cursor";
/// Heading of the middle column of the metrics table.
pub const UP_TO_CURSOR: &str = "up to the cursor";
/// The name and definition of each metric.
pub const METRIC_DEFINITIONS: [(&str, &str); 4] = [
    (
        "Messages per command",
        "The messages that replicate commands, divided by the commands that clients have sent up to the cursor. Opening a session is a command too. Elections and heartbeats are not counted.",
    ),
    (
        "All messages",
        "All messages between nodes up to the cursor, including lost ones. Client requests and responses are not counted.",
    ),
    ("Bytes", "The length of all messages in the wire format, with their signatures and without framing."),
    (
        "Commit latency",
        "The median time from a client's first attempt until it accepts the result. It covers completed requests that went through the log, except for opening a session.",
    ),
];
/// The parts of the bar of all messages.
pub const MESSAGE_CATEGORIES: [&str; 4] = ["replication", "election", "heartbeat", "other"];
/// Shown in place of a metric that has no value yet.
pub const NO_VALUE: &str = "–";
/// Explains why there is no number of messages per command.
pub const NO_COMMANDS: &str = "no command yet";
/// Status of a run without property violations.
pub const NO_VIOLATIONS: &str = "No violations";
/// The runs have more records than the page holds.
pub const TOO_LONG: &str = "These runs are too long to find their first difference. Compare them at an earlier time.";
/// Describes the run that has no event at the first divergence.
pub const NO_EVENT: &str = "Nothing happens at this moment.";
/// Describes the run whose event has just ended at the first divergence.
pub const NO_FURTHER_EVENT: &str = "Nothing else happens at this moment.";

/// The link names a second run that cannot be read.
#[must_use]
pub fn bad_link(reason: &str) -> String {
    format!("the second scenario in this link cannot run: {reason}")
}

/// The letter of a side.
#[must_use]
pub fn side_letter(side: Side) -> &'static str {
    match side {
        Side::A => "A",
        Side::B => "B",
    }
}

/// A side with its title, for screen readers.
#[must_use]
pub fn side_label(side: Side, title: &str) -> String {
    format!("Run {}: {title}", side_letter(side))
}

/// Tooltip of the `KEEP` button.
#[must_use]
pub fn keep_tooltip(side: Side) -> String {
    format!("Keep run {} and close the other", side_letter(side))
}

/// The name and the definition of the first difference.
#[must_use]
pub fn difference_definition(by_responses: bool) -> (&'static str, &'static str) {
    if by_responses {
        (
            "First difference for clients",
            "Different protocols use different messages, so only clients are compared. This is the first response that a client gets in one run but not in the other.",
        )
    } else {
        ("First difference", "The first event that occurs in only one run, or differs in content or time.")
    }
}

/// Says how far two runs are known to be the same.
#[must_use]
pub fn no_difference(by_responses: bool, has_responses: bool, known_us: f64) -> String {
    match (by_responses, has_responses) {
        (true, false) => {
            format!("No client gets a response up to {}. Send a request to compare the runs.", format_micros(known_us))
        }
        (true, true) => format!("Clients see no difference up to {}.", format_micros(known_us)),
        (false, _) => format!("No event differs up to {}.", format_micros(known_us)),
    }
}

/// Appends the arrival time to the description of an in-flight message.
#[must_use]
pub fn with_arrival_time(sentence: &str, arrives: Time) -> String {
    format!("{}, due at {:.3} ms.", sentence.trim_end_matches('.'), arrives.0 as f64 / 1_000.0)
}

/// Quotes an operation, with non-breaking spaces around its equals sign.
fn quoted(operation: &ClientOperation) -> String {
    format!("“{}”", operation.to_string().replace(" = ", "\u{a0}=\u{a0}"))
}

/// A client accepts an outcome.
#[must_use]
pub fn client_accepted(
    client: ClientId,
    operation: &ClientOperation,
    verdict: Verdict,
    latency: TimeDelta,
    names: &Names,
) -> String {
    let verb = match verdict {
        Verdict::Ok => "gets the result of",
        Verdict::Failed => "gets an error for",
        Verdict::Unknown => "stops waiting for",
        Verdict::Early => "gets an early response to",
    };
    format!("{} {verb} {} after {}.", names.client(client), quoted(operation), format_micros(latency.0 as f64))
}

/// Describes a client that is still waiting for a response.
#[must_use]
pub fn client_waiting(client: ClientId, operation: &ClientOperation, names: &Names) -> String {
    format!("{} is still waiting for the result of {}.", names.client(client), quoted(operation))
}

/// Describes a client that has no such request outstanding.
#[must_use]
pub fn request_not_sent(client: ClientId, operation: &ClientOperation, names: &Names) -> String {
    format!("{} has no request {} in progress.", names.client(client), quoted(operation))
}

/// Formats a count with thousands separators.
#[must_use]
pub fn format_count(count: u64) -> String {
    if count < 1_000 { count.to_string() } else { format!("{},{:03}", format_count(count / 1_000), count % 1_000) }
}

/// Formats a number that is given in tenths. A whole number has no decimal.
#[must_use]
pub fn format_tenths(tenths: u64) -> String {
    match tenths % 10 {
        0 => format_count(tenths / 10),
        last_digit => format!("{}.{last_digit}", format_count(tenths / 10)),
    }
}

/// A protocol's names for the messages that propose a command, acknowledge it and commit it.
#[must_use]
pub fn phase_names(protocol: ProtocolName) -> [&'static str; 3] {
    match protocol {
        ProtocolName::Raft => ["AppendEntries", "reply", "commit"],
        ProtocolName::Paxos => ["Accept", "Accepted", "Chosen"],
        ProtocolName::Pbft => ["pre-prepare", "prepare", "commit"],
        ProtocolName::HotStuff => ["proposal", "vote", "QC"],
        ProtocolName::Hybrid => ["proposal", "vote", "commit"],
    }
}

/// Formats a median latency and its sample size.
#[must_use]
pub fn format_latency(median: Option<TimeDelta>, requests: u64) -> (String, String) {
    let sample_size = match requests {
        0 => "none completed yet".into(),
        1 => "1 request".into(),
        _ => format!("median of {requests}"),
    };
    let value = match median {
        Some(median) => format_micros(median.0 as f64),
        None => NO_VALUE.into(),
    };
    (value, sample_size)
}

/// Like [`pluralize`], but zero is `no node`.
fn count_or_none(count: usize, noun: &str) -> String {
    if count == 0 { format!("no {noun}") } else { pluralize(count, noun) }
}

/// Lists the properties that a run has violated.
#[must_use]
pub fn violation_list(properties: &[&str]) -> String {
    format!("Violated: {}", properties.join(", "))
}

/// The button that leads to the differences between the scenarios.
#[must_use]
pub fn changes_summary(count: usize, by_protocol: bool, skipped: usize) -> String {
    let differences = match (count, by_protocol) {
        (0, true) => "Only the protocol differs".into(),
        (0, false) => "The scenarios are the same".into(),
        (_, true) => format!("Besides the protocol, the scenarios differ in {}", pluralize(count, "place")),
        (_, false) => format!("The scenarios differ in {}", pluralize(count, "place")),
    };
    if skipped > 0 { format!("{differences}; {} skipped", pluralize(skipped, "step")) } else { differences }
}

/// Heading of the items that only one scenario has.
#[must_use]
pub fn only_in_heading(side: Side) -> String {
    format!("Only in {}", side_letter(side))
}

fn protocol_name(protocol: ProtocolName) -> &'static str {
    protocol.presentation().title
}

/// The title of a run in a protocol comparison.
#[must_use]
pub fn protocol_title(protocol: ProtocolName, nodes: usize) -> String {
    format!("{}, {}", protocol_name(protocol), pluralize(nodes, "node"))
}

/// The title of a run in a rule comparison.
#[must_use]
pub fn rules_title(rules: &[&Rule], is_on: bool) -> String {
    format!("Rule {}: {}", if is_on { "on" } else { "off" }, join_names(rules.iter().map(|rule| rule.name()), ", "))
}

/// The title of a run with another seed.
#[must_use]
pub fn seed_title(seed: u64) -> String {
    format!("Seed {seed}")
}

/// The title of a run that has some steps, or lacks them.
#[must_use]
pub fn steps_title(first: &Step, other_steps: usize, has_steps: bool) -> String {
    let other_steps =
        if other_steps > 0 { format!(" and {}", pluralize(other_steps, "other step")) } else { String::new() };
    format!("{} {}{other_steps}", if has_steps { "With" } else { "Without" }, step_text(first))
}

/// A step, without the punctuation of a scenario file.
#[must_use]
pub fn step_text(step: &Step) -> String {
    match step.action_text() {
        Some(action) if step.wait.is_none() => {
            format!("“{}” at {}", without_punctuation(&action), format_micros(step.at.0 as f64))
        }
        _ => format!("“{}”", without_punctuation(&step.text())),
    }
}

fn without_punctuation(text: &str) -> String {
    let stripped = text.replace(['"', '{', '}', '='], "");
    let words: Vec<&str> = stripped.split_whitespace().collect();
    words.join(" ").replace(" ,", ",")
}

/// An expectation of a scenario.
#[must_use]
pub fn expectation_text(text: &str) -> String {
    format!("expects {}", without_punctuation(text))
}

/// A setting in a table of a scenario file.
#[must_use]
pub fn setting_text(table: &str, line: &str) -> String {
    let line = line.replace('"', "");
    if table.is_empty() { line } else { format!("{table}: {line}") }
}

/// How many faults a cluster tolerates.
#[must_use]
pub fn fault_tolerance(voters: u32, faults: u32, is_byzantine: bool) -> String {
    let kind =
        if is_byzantine { "with crash or Byzantine faults" } else { "with crash faults, but no Byzantine faults" };
    format!(
        "With {}, it tolerates {} {kind}.",
        count_or_none(voters as usize, "voter"),
        count_or_none(faults as usize, "node")
    )
}

/// Error for comparing a protocol with itself.
#[must_use]
pub fn same_protocol(protocol: ProtocolName) -> String {
    format!("This scenario already runs {}: choose another protocol.", protocol_name(protocol))
}

/// The protocol does not have a rule.
#[must_use]
pub fn no_such_rule(protocol: ProtocolName, rule: Rule) -> String {
    format!("{} has no rule {}: choose one of its rules.", protocol_name(protocol), rule.name())
}

/// Says whether a command applied to both runs or only to `only_side`.
#[must_use]
pub fn action_applied(only_side: Option<Side>) -> String {
    match only_side {
        Some(side) => format!("Only run {} has this message, so the other run is unchanged.", side_letter(side)),
        None => "The action was applied to both runs.".into(),
    }
}

/// Says that one run rejected a command, or both if `side` is `None`.
#[must_use]
pub fn action_rejected(side: Option<Side>, reason: &str) -> String {
    let subject = match side {
        Some(side) => format!("Run {}", side_letter(side)),
        None => "Both runs".into(),
    };
    format!("{subject} rejected the action: {}.", reason.trim_end_matches('.'))
}

/// Prefixes an error with the run that it occurred in.
#[must_use]
pub fn error_in_run(side: Side, problem: &str) -> String {
    format!("Run {}: {problem}", side_letter(side))
}

/// Tooltip of a side's title.
#[must_use]
pub fn inspect_tooltip(side: Side, title: &str) -> String {
    format!("{}. Click to inspect it.", side_label(side, title))
}

/// The heading of the rules of one kind.
#[must_use]
pub fn rule_kind_heading(kind: RuleKind) -> &'static str {
    match kind {
        RuleKind::Safety => "Safety rules",
        RuleKind::Liveness => "Liveness rules",
    }
}

/// Describes what a rule requires while it is enabled.
#[must_use]
pub fn rule_text(rule: Rule) -> String {
    let sentence = rule.description().sentence;
    format!("The rule says: {sentence}")
}
