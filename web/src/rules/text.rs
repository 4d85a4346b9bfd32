//! Text for the rule switches and the counterexample search.

use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_lab::check::property;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::text::pluralize;
use quorumscope_view::ProtocolExt as _;

use super::model::{Phase, PinOrigin, PinnedViolation, Search};
use super::search::Counterexample;
use crate::text::join_names;

/// The label and the tooltip of the Pre-Vote switch.
pub const PRE_VOTE: (&str, &str) =
    ("Pre-Vote", "If on, a node asks whether it could win before it raises its term (thesis §9.6)");
/// The label and the tooltip of the CheckQuorum switch.
pub const CHECK_QUORUM: (&str, &str) =
    ("CheckQuorum", "If on, a leader that does not hear from a quorum steps down (thesis §6.2)");
/// The tag of a rule that has no effect in the open run.
pub const NEEDS_CHECK_QUORUM: &str = "needs CheckQuorum";

/// The label of an extension's switch, with a count if only some of the nodes use it.
pub fn extension_label(label: &str, enabled_nodes: usize, nodes: usize) -> String {
    if enabled_nodes == 0 || enabled_nodes == nodes {
        label.into()
    } else {
        format!("{label} ({enabled_nodes} of {nodes})")
    }
}

/// The button that opens the list.
pub const RULES: &str = "Rules";
/// Accessible name of the status bar below the stage.
pub const STATUS_BAR_LABEL: &str = "Rules that are off";
/// The introduction of the list.
pub const INTRODUCTION: &str =
    "Switch a rule off to see what it is for. The page then shows the same moment without it.";
/// The button that starts the search.
pub const FIND: &str = "Find a counterexample";
/// The button that cancels the search.
pub const CANCEL: &str = "Cancel";
/// The heading of a protocol's main rules.
pub const MAIN_HEADING: &str = "The main rules";
/// The button that goes to the next caption.
pub const NEXT: &str = "Next step";
/// The button that searches for another counterexample than the witness.
pub const SEARCH: &str = "Search random runs";
/// Tooltip of the `SEARCH` button.
pub const SEARCH_TOOLTIP: &str = "Look for another counterexample among runs with random faults, and shrink it";
/// The button that plays the counterexample from its opening.
pub const REPLAY: &str = "Play it again";
/// The button that shows both runs.
pub const COMPARE: &str = "Compare on and off";
/// The button that plays the witness in place of the run that the search found.
pub const WITNESS: &str = "Play the witness";
/// Tooltip that explains what a witness is.
pub const WITNESS_TOOLTIP: &str = "The scenario that the tests use to show that this rule is needed";
/// Prefix of a disabled rule.
pub const OFF: &str = "Off:";
/// The tag of a rule that is needed only for liveness.
pub const LIVENESS: &str = "liveness";

/// The simulator's name for its check of messages that promise something durable.
const DURABLE_PROMISE_CHECK: &str = "a promise waits for its write";

/// How many rules are off.
#[must_use]
pub fn disabled_count_label(count: usize) -> String {
    format!("{} off", pluralize(count, "rule"))
}

/// The label of the `count` folded rules, of which `disabled_count` are off.
#[must_use]
pub fn folded_rules_label(count: usize, disabled_count: usize) -> String {
    if disabled_count == 0 {
        format!("{count} more rules")
    } else {
        format!("{count} more rules, {disabled_count} off")
    }
}

/// The heading of the list.
#[must_use]
pub fn list_title(protocol: ProtocolName) -> String {
    format!("{}: rules", protocol.presentation().title)
}

/// Error for a link with an unknown rule name.
#[must_use]
pub fn unknown_rule(name: &str) -> String {
    const MAX_CHARS: usize = 60;
    let name: String = name.chars().take(MAX_CHARS).collect();
    format!("Unknown rule “{name}”. Click “{RULES}” for a list.")
}

/// The state of a search.
#[must_use]
pub fn search_status(search: &Search) -> String {
    let runs = pluralize(search.runs, "random run");
    let cause = match search.rules_off.len() {
        0 => "",
        1 => " caused by disabling this rule",
        _ => " caused by disabling these rules",
    };
    let no_violation = format!("In {runs}, the search found no violation{cause}.");
    match &search.phase {
        Phase::Trying => format!("Trying runs with random faults: {} so far.", search.runs),
        Phase::Shrinking { original_steps, steps } => {
            format!(
                "Run {} has a violation. Shrinking it: {steps} of {} left.",
                search.runs,
                pluralize(*original_steps, "step")
            )
        }
        Phase::Witness(_) => "Loading the rule's witness.".into(),
        Phase::NotFound if search.rules_off.is_empty() => {
            format!("{no_violation} All rules are on. A few runs prove nothing; switch a rule off to see a violation.")
        }
        Phase::NotFound if search.rules_off.iter().all(|rule| rule.kind() == RuleKind::Liveness) => {
            format!("{no_violation} No witness exists either: the cluster slows down but still makes progress.")
        }
        Phase::NotFound => format!("{no_violation} No witness exists either: only a unit test shows the attack."),
        Phase::FetchFailed if search.runs == 0 => FETCH_FAILED.into(),
        Phase::FetchFailed => format!("{no_violation} {FETCH_FAILED}"),
    }
}

const FETCH_FAILED: &str = "The rule's witness could not be loaded. Check the connection, and try again.";

/// Names the violated property and the time of the violation.
#[must_use]
pub fn headline(counterexample: &Counterexample) -> String {
    let name = if counterexample.property == property::BROKEN_INVARIANT {
        "a node's internal invariant"
    } else {
        &counterexample.property
    };
    format!("Counterexample to {name}")
}

/// Opens the origin of a counterexample, and the buttons that lead to other runs.
pub const OTHER_RUNS: &str = "Other runs";

/// Describes the violation in one sentence.
#[must_use]
pub fn violation_summary(counterexample: &Counterexample) -> String {
    let node = counterexample.node.as_deref().unwrap_or("A node");
    let template = match counterexample.property.as_str() {
        property::ELECTION_SAFETY => "# wins a term that another node has also won.",
        property::LEADER_APPEND_ONLY => "# removes an entry from its own log while it is leader.",
        property::LOG_MATCHING => "# and another node share an entry, but their logs differ at or before it.",
        property::LEADER_COMPLETENESS => "# is leader but lacks a committed entry.",
        property::STATE_MACHINE_SAFETY => "# and another node apply different commands at the same index.",
        property::COMMIT_IS_DECIDED => "# treats an uncommitted entry as committed.",
        property::DECIDED_IS_FINAL => "The cluster decides two different values for one log index.",
        property::DURABILITY => "# loses a committed entry that was on its disk.",
        property::EDGE_STATE => "# holds data that does not match its subscription.",
        property::LOG_TIME => "# has a log in which time runs backwards or jumps ahead.",
        property::AGREEMENT => "# and another honest replica decide different entries for one index.",
        property::VALIDITY => "# decides a request that no client sent.",
        property::INTEGRITY => "# does not decide each index exactly once and in order.",
        property::NO_HONEST_CONVICTED => "An honest replica is convicted of lying.",
        property::LINEARIZABILITY => "A client gets a response that a single copy of the store could not have given.",
        property::LIVENESS => "The faults have ended, but the cluster still makes no progress. Safety is not violated.",
        DURABLE_PROMISE_CHECK => "# acknowledges a write that is not on its disk yet.",
        property::BROKEN_INVARIANT => {
            return format!("{node} stops because this invariant is violated: {}.", counterexample.detail);
        }
        _ => "# fails a simulator check.",
    };
    template.replace('#', node)
}

/// Returns the checker's message as a sentence. Empty if there is none, or if [`violation_summary`] includes it.
#[must_use]
pub fn violation_detail(counterexample: &Counterexample) -> String {
    if counterexample.property == property::BROKEN_INVARIANT || counterexample.detail.is_empty() {
        return String::new();
    }
    format!("{}.", counterexample.detail)
}

/// Describes the source of the pinned counterexample.
#[must_use]
pub fn origin_description(pin: &PinnedViolation) -> String {
    let mut text = match pin.origin {
        PinOrigin::Search { runs, original_steps } => {
            let remaining_steps = pin.scenario.steps().len();
            let shrunk = if remaining_steps < original_steps {
                format!(", and shrank the run from {original_steps} steps to {remaining_steps}")
            } else {
                String::new()
            };
            format!("The search found a violation on attempt {runs}{shrunk}.")
        }
        PinOrigin::Expected => "This run's scenario expects this violation.".into(),
        PinOrigin::Witness { runs: 0 } => {
            "This is the rule's witness: a hand-written scenario, simulated just now.".into()
        }
        PinOrigin::Witness { runs } => {
            format!(
                "The search found no violation in {}, so the page plays the rule's witness.",
                pluralize(runs, "run")
            )
        }
    };
    // Several protocols share some rules, and the witness runs one of them.
    if let (PinOrigin::Witness { .. }, Some(scenario)) = (pin.origin, pin.scenario.parsed())
        && pin.blamed.iter().any(|rule| !rule.name().starts_with(scenario.protocol.name()))
    {
        text = format!("{text} It runs {}.", scenario.protocol.presentation().title);
    }
    let other_rules_off = pin.scenario.disabled_rules().iter().filter(|rule| !pin.blamed.contains(rule)).count();
    match other_rules_off {
        0 => text,
        1 => text + " One more rule is off, because it would hide the failure.",
        _ => text + " More rules are off, because they would hide the failure.",
    }
}

/// The name and the description of a run that the search found. Both stay true if the rules are switched on again.
#[must_use]
pub fn found_run_name_and_description(disabled_rules: &[Rule], property: &str) -> (String, String) {
    let names = join_names(disabled_rules.iter().map(|rule| rule.name()), " and ");
    let provenance = "The search chose its settings, clients and faults at random.";
    if disabled_rules.is_empty() {
        return (
            "A run with a violation".into(),
            format!("This run fails the check “{property}”. {provenance} Please report it."),
        );
    }
    ("A counterexample".into(), format!("With {names} off, this run fails the check “{property}”. {provenance}"))
}

/// The description of a witness. It stays true if the rule is switched on again.
#[must_use]
pub fn witness_description(rule: Rule, about: &str) -> String {
    format!("With {} off, this happens. {about}", rule.name())
}
