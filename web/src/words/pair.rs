//! Text for two runs under one cursor.

use quorumscope_core::record::Verdict;
use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_core::types::{ClientId, Span, Time};
use quorumscope_lab::scenario::{ProtocolName, Step};

use super::joined;
use super::marks::clock;
use crate::model::pair::Side;

/// The button that offers a second run.
pub const COMPARE: &str = "Compare";
/// The heading of its menu.
pub const MENU: &str = "Put a second run beside this one";
/// The first offer.
pub const BEFORE: &str = "Before and after the last action";
/// That offer beside Undo.
pub const BOTH_FUTURES: &str = "Compare both";
/// Why that offer is not available.
pub const NO_ACTION: &str = "Change the run first: crash a node, cut a link or send a request.";
/// Why it is not available in a pair.
pub const LEAVE_FIRST: &str = "Keep one of the two runs first.";
/// The second offer.
pub const PROTOCOL: &str = "The same scenario under";
/// The third offer.
pub const RULE: &str = "A rule on and off";
/// A run without a scenario has no second run.
pub const NO_SCENARIO: &str = "This run has no scenario, so it cannot run a second time. Open a scenario to compare.";
/// Leaves the pair.
pub const KEEP: &str = "Keep";
/// The label of the switch between the sides.
pub const INSPECTED: &str = "The inspector explains";
/// What actions do.
pub const ACTIONS: &str = "An action goes to both runs.";
/// The heading of the differences between the scenarios.
pub const SETUP: &str = "How the scenarios differ";
/// The scenarios do not differ.
pub const SAME_SETUP: &str = "The two scenarios are the same.";
/// What a change of protocol keeps.
pub const TRANSLATED: &str =
    "All else is the same: seed, network, disks, clients and steps. Each protocol has its own timeouts.";
/// Why a step on a single message has no counterpart.
pub const OWN_MESSAGE: &str = "it names a message that only this run has";
/// The heading of the definitions.
pub const COUNTED: &str = "What is counted";
/// The name of the table of figures.
pub const FIGURES: &str = "Both runs up to the cursor";
/// The heading between the sides of that table.
pub const UP_TO_CURSOR: &str = "up to the cursor";
/// The figures, each with its definition.
pub const MEASURES: [(&str, &str); 3] = [
    (
        "Messages",
        "Each message that a node has sent to another node up to the cursor, heartbeats and lost messages included. Requests and answers of clients do not count.",
    ),
    ("Bytes", "The length of those messages in the wire format, with their signatures and without framing."),
    (
        "Commit latency",
        "The median time from a client's first try until it accepts the result. It counts the requests that went through the log and are answered, but not the opening of a session.",
    ),
];
/// A run has broken no property.
pub const SAFE: &str = "No property broken";
/// The runs have more records than the page holds.
pub const TOO_LONG: &str = "These runs are too long to find their first difference. Compare them at an earlier time.";
/// A side of the first difference at which no event happens.
pub const NOTHING: &str = "Nothing happens at this moment.";
/// A side of the first difference at which an event has just ended.
pub const NOTHING_MORE: &str = "Nothing more happens at this moment.";

/// The link names a second run that cannot be read.
#[must_use]
pub fn bad_link(reason: &str) -> String {
    format!("the second scenario in this link cannot run: {reason}")
}

/// The letter of a side.
#[must_use]
pub fn letter(side: Side) -> &'static str {
    ["A", "B"][side.index()]
}

/// A side with its title, for screen readers.
#[must_use]
pub fn side(side: Side, title: &str) -> String {
    format!("Run {}: {title}", letter(side))
}

/// The tip of the button that leaves the pair.
#[must_use]
pub fn keep(side: Side) -> String {
    format!("Keep run {} and close the other", letter(side))
}

/// The name and the definition of the first difference.
#[must_use]
pub fn difference(by_answers: bool) -> (&'static str, &'static str) {
    match by_answers {
        true => (
            "First difference for clients",
            "Two protocols share no messages, so only their clients are compared. This is the first answer that a client has in one run and not in the other.",
        ),
        false => {
            ("First difference", "The first event that happens in one run only, or otherwise, or at another time.")
        }
    }
}

/// Says how far two runs are known to be the same.
#[must_use]
pub fn no_difference(by_answers: bool, answered: bool, known: f64) -> String {
    match (by_answers, answered) {
        (true, false) => format!("No client gets an answer up to {}. Send a request to compare the two.", clock(known)),
        (true, true) => format!("Clients see no difference up to {}.", clock(known)),
        (false, _) => format!("No event differs up to {}.", clock(known)),
    }
}

/// Adds the time of arrival to the sentence about a message on its way.
#[must_use]
pub fn arriving(sentence: &str, arrives: Time) -> String {
    format!("{}, due at {:.3} ms.", sentence.trim_end_matches('.'), arrives.0 as f64 / 1_000.0)
}

/// An operation in quotes. No line ends at its equals sign.
fn quoted(operation: &str) -> String {
    format!("“{}”", operation.replace(" = ", "\u{a0}=\u{a0}"))
}

/// A client accepts an outcome.
#[must_use]
pub fn told(client: ClientId, operation: &str, verdict: Verdict, after: Span) -> String {
    let what = match verdict {
        Verdict::Ok => "has the result of",
        Verdict::Failed => "learns of the failure of",
        Verdict::Unknown => "stops waiting for",
        Verdict::Early => "has an early answer to",
    };
    format!("{client} {what} {} after {}.", quoted(operation), clock(after.0 as f64))
}

/// A client has no answer yet.
#[must_use]
pub fn waits(client: ClientId, operation: &str) -> String {
    format!("{client} still waits for the result of {}.", quoted(operation))
}

/// A client does not wait for that answer.
#[must_use]
pub fn not_sent(client: ClientId, operation: &str) -> String {
    format!("{client} has no request {} under way.", quoted(operation))
}

/// A count, in groups of three digits.
#[must_use]
pub fn count(count: u64) -> String {
    if count < 1_000 { count.to_string() } else { format!("{},{:03}", self::count(count / 1_000), count % 1_000) }
}

/// A median latency, and the number of requests behind it.
#[must_use]
pub fn latency(median: Option<Span>, requests: u64) -> (String, String) {
    let behind = match requests {
        0 => "none answered yet".into(),
        1 => "1 request".into(),
        _ => format!("median of {requests}"),
    };
    (median.map_or_else(|| "–".into(), |median| clock(median.0 as f64)), behind)
}

fn counted(count: u64, what: &str) -> String {
    match count {
        0 => format!("no {what}"),
        1 => format!("1 {what}"),
        _ => format!("{count} {what}s"),
    }
}

/// The properties that a run has broken.
#[must_use]
pub fn broken(properties: &[&str]) -> String {
    format!("Broken: {}", properties.join(", "))
}

/// The button that leads to the differences between the scenarios.
#[must_use]
pub fn changes(count: usize, by_protocol: bool, skipped: usize) -> String {
    let differences = match (count, by_protocol) {
        (0, true) => "Only the protocol differs".into(),
        (0, false) => "The scenarios are the same".into(),
        (_, true) => format!("Besides the protocol, the scenarios differ in {}", counted(count as u64, "place")),
        (_, false) => format!("The scenarios differ in {}", counted(count as u64, "place")),
    };
    if skipped > 0 { format!("{differences}; {} skipped", counted(skipped as u64, "step")) } else { differences }
}

/// The heading of what one scenario has alone.
#[must_use]
pub fn only_in(side: Side) -> String {
    format!("Only in {}", letter(side))
}

fn title(protocol: ProtocolName) -> &'static str {
    protocol.presentation().title
}

/// The title of a run in a pair of protocols.
#[must_use]
pub fn protocol_title(protocol: ProtocolName, nodes: usize) -> String {
    format!("{}, {}", title(protocol), counted(nodes as u64, "node"))
}

/// The title of a run whose rules are on or off, unlike those of the other.
#[must_use]
pub fn rules_title(rules: &[&Rule], on: bool) -> String {
    format!("Rule {}: {}", if on { "on" } else { "off" }, joined(rules.iter().map(|rule| rule.name()), ", "))
}

/// The title of a run with another seed.
#[must_use]
pub fn seed_title(seed: u64) -> String {
    format!("Seed {seed}")
}

/// The title of a run that has some steps, or lacks them.
#[must_use]
pub fn steps_title(first: &Step, more: usize, has: bool) -> String {
    let more = if more > 0 { format!(" and {}", counted(more as u64, "other step")) } else { String::new() };
    format!("{} {}{more}", if has { "With" } else { "Without" }, step(first))
}

/// A step, without the punctuation of a scenario file.
#[must_use]
pub fn step(step: &Step) -> String {
    match step.action_text().filter(|_| step.wait.is_none()) {
        Some(action) => format!("“{}” at {}", bare(&action), clock(step.at.0 as f64)),
        None => format!("“{}”", bare(&step.text())),
    }
}

fn bare(text: &str) -> String {
    text.replace(['"', '{', '}', '='], "").split_whitespace().collect::<Vec<_>>().join(" ").replace(" ,", ",")
}

/// An expectation of a scenario.
#[must_use]
pub fn expectation(text: &str) -> String {
    format!("expects {}", bare(text))
}

/// A setting in a table of a scenario file.
#[must_use]
pub fn setting(table: &str, line: &str) -> String {
    let line = line.replace('"', "");
    if table.is_empty() { line } else { format!("{table}: {line}") }
}

/// How many faults a cluster tolerates.
#[must_use]
pub fn tolerance(voters: u32, faults: u32, byzantine: bool) -> String {
    let kind = if byzantine { "that may crash or lie" } else { "that may crash, and none that lies" };
    format!("With {}, it tolerates {} {kind}.", counted(voters.into(), "voter"), counted(faults.into(), "node"))
}

/// The name of a translated scenario.
#[must_use]
pub fn name_under(name: &str, from: ProtocolName, to: ProtocolName) -> String {
    format!("{} under {}", name.strip_suffix(&format!(" under {}", title(from))).unwrap_or(name), title(to))
}

/// A scenario with given logs has no translation.
#[must_use]
pub fn no_given_state(protocol: ProtocolName) -> String {
    format!("This scenario starts from given logs or terms, and {} cannot: compare another scenario.", title(protocol))
}

/// A scenario has no translation.
#[must_use]
pub fn cannot_run(protocol: ProtocolName, reason: &str) -> String {
    format!("This scenario cannot run under {}, so choose another protocol ({reason}).", title(protocol))
}

/// The other protocol is the same.
#[must_use]
pub fn same_protocol(protocol: ProtocolName) -> String {
    format!("This scenario runs {} already: choose another protocol.", title(protocol))
}

/// The protocol does not have a rule.
#[must_use]
pub fn no_such_rule(protocol: ProtocolName, rule: Rule) -> String {
    format!("{} has no rule {}: choose one of its own.", title(protocol), rule.name())
}

/// Says which runs an action has gone to: this one alone, or both.
#[must_use]
pub fn acted(alone: Option<Side>) -> String {
    match alone {
        Some(side) => format!("Only run {} has this message, so the other run stays as it is.", letter(side)),
        None => "The action went to both runs.".into(),
    }
}

/// This run, or both, refused an action.
#[must_use]
pub fn refused(side: Option<Side>, reason: &str) -> String {
    let who = side.map_or_else(|| "Both runs".into(), |side| format!("Run {}", letter(side)));
    format!("{who} refused the action: {}.", reason.trim_end_matches('.'))
}

/// A problem of one run.
#[must_use]
pub fn in_run(side: Side, problem: &str) -> String {
    format!("Run {}: {problem}", letter(side))
}

/// The tip of a side's title.
#[must_use]
pub fn inspect(of: Side, title: &str) -> String {
    format!("{}. Click to inspect it.", side(of, title))
}

/// The heading of the rules of one kind.
#[must_use]
pub fn rules_of(kind: RuleKind) -> &'static str {
    match kind {
        RuleKind::Safety => "Safety rules",
        RuleKind::Liveness => "Liveness rules",
    }
}

/// What a rule demands while it is on.
#[must_use]
pub fn rule_says(rule: Rule) -> String {
    format!("The rule says: {}", super::rules::says(rule).0)
}
