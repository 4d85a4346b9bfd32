//! Compares two scenarios, giving a title for each and a list of all differences.
//!
//! Both derive from the scenarios alone, so they stay correct after an edit and need not be stored in links.

use quorumscope_core::quorum;
use quorumscope_figure::translate::{lacks, names_a_message};
use quorumscope_lab::scenario::{Expect, Scenario, Step};

use crate::words::pair as words;

/// The differences between the two scenarios of a pair.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ScenarioDiff {
    /// The title of each run.
    pub titles: [String; 2],
    /// For each run, the settings, steps and expectations that the other one lacks.
    pub only: [Vec<ScenarioChange>; 2],
    /// How many faults each run tolerates, if the protocols differ.
    pub tolerance: Option<[String; 2]>,
}

/// A part of one scenario that the other one lacks.
#[derive(Debug, PartialEq, Eq)]
pub struct ScenarioChange {
    /// The setting, step or expectation, in scenario file syntax.
    pub text: String,
    /// An explanation of the item, or the reason why the other protocol does not support it.
    pub reason: Option<String>,
}

impl ScenarioDiff {
    /// Compares two scenarios.
    pub(super) fn of(both: [&Scenario; 2]) -> Self {
        let sides = [(both[0], both[1]), (both[1], both[0])];
        let steps = sides.map(|(own, other)| multiset_difference(&own.steps, &other.steps, is_same_step));
        let titles = [0, 1].map(|side| title(sides[side], &steps[side], &steps[1 - side]));
        let only = [0, 1].map(|side| changes(sides[side], &steps[side]));
        let tolerance = if both[0].protocol == both[1].protocol { None } else { Some(both.map(fault_tolerance)) };
        Self { titles, only, tolerance }
    }

    /// The number of differences.
    #[must_use]
    pub fn count(&self) -> usize {
        self.only.iter().map(Vec::len).sum()
    }
}

/// Returns the multiset difference of `own` and `other`.
fn multiset_difference<'a, T>(own: &'a [T], other: &[T], is_same: fn(&T, &T) -> bool) -> Vec<&'a T> {
    let mut remaining: Vec<&T> = own.iter().collect();
    for item in other {
        if let Some(index) = remaining.iter().position(|own| is_same(own, item)) {
            remaining.remove(index);
        }
    }
    remaining
}

/// Compares steps, ignoring `after`: that event count orders a step within its microsecond and is specific to one run.
fn is_same_step(step: &Step, other: &Step) -> bool {
    (step.at, &step.wait, &step.bind, &step.command, &step.expect)
        == (other.at, &other.wait, &other.bind, &other.command, &other.expect)
}

/// Builds a run's title from its most significant difference.
fn title((own, other): (&Scenario, &Scenario), steps: &[&Step], other_steps: &[&Step]) -> String {
    let disabled = multiset_difference(&own.rules_off, &other.rules_off, PartialEq::eq);
    let enabled = multiset_difference(&other.rules_off, &own.rules_off, PartialEq::eq);
    if own.protocol != other.protocol {
        words::protocol_title(own.protocol, own.nodes.len())
    } else if own.name != other.name {
        own.name.clone()
    } else if !disabled.is_empty() || !enabled.is_empty() {
        words::rules_title(if disabled.is_empty() { &enabled } else { &disabled }, disabled.is_empty())
    } else if own.seed != other.seed {
        words::seed_title(own.seed)
    } else if let Some(first) = steps.first().or(other_steps.first()) {
        let count = if steps.is_empty() { other_steps.len() } else { steps.len() };
        words::steps_title(first, count - 1, !steps.is_empty())
    } else {
        own.name.clone()
    }
}

fn changes((own, other): (&Scenario, &Scenario), steps: &[&Step]) -> Vec<ScenarioChange> {
    let plain = |text: String| ScenarioChange { text, reason: None };
    let lines = [own, other].map(settings);
    let settings = multiset_difference(&lines[0], &lines[1], PartialEq::eq).into_iter().map(|line| {
        let rule = own.rules_off.iter().find(|rule| line.contains(&format!(" {} =", rule.name())));
        ScenarioChange { text: line.clone(), reason: rule.map(|rule| words::rule_text(*rule)) }
    });
    let steps = steps.iter().map(|step| {
        let reason = match &step.command {
            _ if own.protocol == other.protocol => None,
            Some(command) if names_a_message(command) => Some(words::OWN_MESSAGE.into()),
            Some(_) | None => lacks(other, step),
        };
        ScenarioChange { text: words::step(step), reason }
    });
    let expected = multiset_difference(&own.expect, &other.expect, PartialEq::eq).into_iter().map(Expect::text);
    settings.chain(steps).chain(expected.map(|text| plain(words::expectation(&text)))).collect()
}

/// The settings of a scenario that are not defaults, each with its table.
fn settings(scenario: &Scenario) -> Vec<String> {
    let without_script = Scenario {
        name: String::new(),
        about: String::new(),
        steps: Vec::new(),
        expect: Vec::new(),
        ..scenario.clone()
    };
    let text = without_script.to_toml();
    let mut table = "";
    let mut lines = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with("protocol =")) {
        match (line.strip_prefix('['), line.strip_prefix("id = ")) {
            (Some(name), _) | (_, Some(name)) => table = name.trim_matches(['[', ']', '"']),
            (None, None) => lines.push(words::setting(table, line)),
        }
    }
    lines
}

fn fault_tolerance(scenario: &Scenario) -> String {
    let voters = u32::try_from(scenario.voters.len()).unwrap_or(u32::MAX);
    let is_bft = scenario.protocol.is_bft();
    let faults = if is_bft { quorum::max_faulty(voters) } else { voters.saturating_sub(quorum::majority(voters)) };
    words::tolerance(voters, faults, is_bft)
}
