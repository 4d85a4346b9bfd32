//! Checks a run against its expectations.
//!
//! An expectation *at* an instant is checked after all events of that instant. One *by* a time passes as soon as it
//! holds. An *always* expectation is checked after every event, and a selector that matches no node yet does not fail
//! it. `facts` evaluates a fact at the current moment.
//!
//! No expectation passes without a chance to fail. If the facts of a *by* expectation hold from the start, they must
//! hold at the deadline, or become true again before it. An *always* expectation whose selectors never match is
//! undecided.

use quorumscope_core::types::Time;

use super::document::{Expect, Fact, Scenario, Step, When};
use super::facts::{FactContext, UnmetReason};
use super::sentence;
use super::units::format_instant;

/// The result of one expectation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectationResult {
    /// The expectation on one line, in scenario syntax.
    pub text: String,
    /// The expectation as a sentence.
    pub sentence: String,
    /// Whether the expectation held; `None` while it is pending, or if the check was inconclusive.
    pub held: Option<bool>,
    /// Why the expectation failed, or when it became true.
    pub detail: String,
    /// When the result became known: at the expectation's instant, when it passed or failed, or at the end of the run.
    pub settled: Option<Time>,
}

impl ExpectationResult {
    /// Whether a check did not run or exhausted its budget, so that the expectation neither passed nor failed.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.held.is_none() && self.settled.is_some()
    }

    /// Returns an undecided result for each expectation of `original` that `changed` lacks. Its detail is `reason`.
    #[must_use]
    pub fn dropped(original: &Scenario, changed: &Scenario, reason: &str) -> Vec<Self> {
        let kept = Evaluator::new(changed).results;
        let mut dropped = Evaluator::new(original).results;
        dropped.retain(|result| kept.iter().all(|other| other.text != result.text));
        for result in &mut dropped {
            settle(result, Time(0), None, reason.into());
        }
        dropped
    }
}

/// Evaluates expectations during a run.
#[derive(Clone, Debug)]
pub(super) struct Evaluator {
    results: Vec<ExpectationResult>,
    /// For a `by` expectation, whether its facts have been false. For an `always` one, whether they have been true.
    is_exercised: Vec<bool>,
    /// The number of pending expectations that are checked after every event.
    watched_count: u32,
}

impl Evaluator {
    /// Creates an evaluator with all expectations pending. The expectations of steps come last.
    pub(super) fn new(scenario: &Scenario) -> Self {
        let pending =
            |text, sentence| ExpectationResult { text, sentence, held: None, detail: String::new(), settled: None };
        let names = scenario.names();
        let expectations: Vec<Expect> = scenario.expect.iter().map(|expect| expect.with_names(&names)).collect();
        let top_level_results =
            expectations.iter().map(|expect| pending(expect.text(), sentence::expectation_sentence(expect)));
        let steps = scenario.steps.iter().filter(|step| expected_facts(step).is_some());
        let steps: Vec<Step> = steps.map(|step| step.with_names(&names)).collect();
        let steps = steps.iter().filter_map(|step| Some((step, expected_facts(step)?)));
        let step_results =
            steps.map(|(step, facts)| pending(step.text(), sentence::step_expectation_sentence(step, facts)));
        let watched_count = scenario.expect.iter().filter(|expect| is_watched(expect)).count();
        Self {
            results: top_level_results.chain(step_results).collect(),
            is_exercised: vec![false; expectations.len()],
            watched_count: u32::try_from(watched_count).unwrap_or(u32::MAX),
        }
    }

    /// Notes which `by` expectations are false before the first event.
    pub(super) fn on_start(&mut self, expectations: &[Expect], context: &FactContext<'_>) {
        for (expect, is_exercised) in expectations.iter().zip(&mut self.is_exercised) {
            let is_watched_deadline = matches!(expect.when, When::By(_)) && is_watched(expect);
            *is_exercised = is_watched_deadline && check_expectation(expect, context).is_err();
        }
    }

    /// Evaluates a step's expectation when the step runs.
    pub(super) fn on_step(&mut self, scenario: &Scenario, index: usize, facts: &[Fact], context: &FactContext<'_>) {
        let earlier_steps = scenario.steps.iter().take(index).filter(|step| expected_facts(step).is_some()).count();
        let Some(result) = self.results.get_mut(scenario.expect.len() + earlier_steps) else { return };
        match check_facts(facts, context) {
            Ok(()) => settle(result, context.simulation.now(), Some(true), String::new()),
            Err(reason) => settle(result, context.simulation.now(), reason.held(), reason.into_message()),
        }
    }

    /// The results of the expectations so far.
    pub(super) fn results(&self) -> &[ExpectationResult] {
        &self.results
    }

    /// Whether any expectation is checked after every event.
    pub(super) fn is_watching(&self) -> bool {
        self.watched_count > 0
    }

    /// The earliest time at which a pending expectation is due.
    pub(super) fn next_instant(&self, expectations: &[Expect]) -> Option<Time> {
        expectations.iter().enumerate().filter_map(|(index, expect)| self.due_at(index, expect)).min()
    }

    /// The instant at which an expectation is due, if it is pending and has one.
    fn due_at(&self, index: usize, expect: &Expect) -> Option<Time> {
        if self.results[index].settled.is_some() {
            return None;
        }
        match expect.when {
            When::At(at) => Some(at),
            When::By(deadline) if !self.is_exercised[index] => Some(deadline),
            When::By(_) | When::Always => None,
        }
    }

    /// Evaluates the expectations that are due at `at`, after the last event of that instant.
    pub(super) fn on_instant(&mut self, expectations: &[Expect], at: Time, context: &FactContext<'_>) {
        for (index, expect) in expectations.iter().enumerate() {
            if self.due_at(index, expect) == Some(at) {
                let result = &mut self.results[index];
                match check_expectation(expect, context) {
                    Ok(()) => settle(result, at, Some(true), String::new()),
                    Err(reason) => settle(result, at, reason.held(), reason.into_message()),
                }
                if is_watched(expect) {
                    self.watched_count = self.watched_count.saturating_sub(1);
                }
            }
        }
    }

    /// Evaluates the `by` and `always` expectations after an event.
    pub(super) fn on_event(&mut self, expectations: &[Expect], context: &FactContext<'_>) {
        if !self.is_watching() {
            return;
        }
        let now = context.simulation.now();
        let now_text = format_instant(now);
        for (index, expect) in expectations.iter().enumerate() {
            let result = &mut self.results[index];
            if result.settled.is_some() || !is_watched(expect) {
                continue;
            }
            match (expect.when, check_expectation(expect, context)) {
                (When::By(deadline), Ok(())) if now <= deadline && self.is_exercised[index] => {
                    settle(result, now, Some(true), format!("since {now_text}"));
                    self.watched_count = self.watched_count.saturating_sub(1);
                }
                (When::Always, Err(UnmetReason::Contradiction(detail))) => {
                    settle(result, now, Some(false), format!("at {now_text}: {detail}"));
                    self.watched_count = self.watched_count.saturating_sub(1);
                }
                (When::By(_), Err(_)) | (When::Always, Ok(())) => self.is_exercised[index] = true,
                (When::By(_), Ok(())) | (When::Always, Err(_)) | (When::At(_), _) => {}
            }
        }
    }

    /// Settles the expectations that are still pending at the end of the run.
    pub(super) fn on_end(&mut self, expectations: &[Expect], context: &FactContext<'_>) {
        let now = context.simulation.now();
        let end_text = format_instant(now);
        for (index, expect) in expectations.iter().enumerate() {
            let result = &mut self.results[index];
            if result.settled.is_some() {
                continue;
            }
            match (expect.when, check_expectation(expect, context)) {
                (When::Always, Err(UnmetReason::NoMatch(detail))) if !self.is_exercised[index] => {
                    settle(result, now, None, detail)
                }
                (When::Always, Ok(()) | Err(UnmetReason::NoMatch(_))) => settle(result, now, Some(true), String::new()),
                (When::By(deadline), Ok(())) if now < deadline && !self.is_exercised[index] && is_watched(expect) => {
                    settle(result, now, None, format!("the run ends earlier, at {end_text}"))
                }
                (When::By(deadline), Ok(())) if now <= deadline => {
                    settle(result, now, Some(true), format!("since {end_text}"))
                }
                (When::At(_), _) => settle(result, now, Some(false), format!("the run ends earlier, at {end_text}")),
                (When::By(_), Ok(())) => {
                    settle(result, now, Some(false), format!("it became true only after the deadline, by {end_text}"))
                }
                (When::By(_) | When::Always, Err(reason)) => settle(result, now, reason.held(), reason.into_message()),
            }
        }

        // The remaining results belong to steps.
        for result in self.results.iter_mut().skip(expectations.len()).filter(|result| result.settled.is_none()) {
            settle(result, now, Some(false), "the step did not run".into());
        }
    }
}

/// The facts that a step expects, if any.
fn expected_facts(step: &Step) -> Option<&[Fact]> {
    if step.expect.is_empty() { None } else { Some(&step.expect) }
}

fn settle(result: &mut ExpectationResult, at: Time, held: Option<bool>, detail: String) {
    result.held = held;
    result.detail = detail;
    result.settled = Some(at);
}

/// Whether an expectation is checked after every event. Violations are permanent, so invariants wait for the end.
fn is_watched(expect: &Expect) -> bool {
    let only_at_end = |fact: &Fact| matches!(fact, Fact::Invariant(_) | Fact::Linearizable);
    match expect.when {
        When::At(_) => false,
        When::By(_) | When::Always => !expect.facts.iter().all(only_at_end),
    }
}

/// Checks that all facts hold. A contradiction takes precedence over a missing node, and that over an undecided fact.
fn check_expectation(expect: &Expect, context: &FactContext<'_>) -> Result<(), UnmetReason> {
    check_facts(&expect.facts, context)
}

fn check_facts(facts: &[Fact], context: &FactContext<'_>) -> Result<(), UnmetReason> {
    let mut result = Ok(());
    for fact in facts {
        match context.check_fact(fact) {
            Err(reason @ UnmetReason::Contradiction(_)) => return Err(reason),
            Err(reason) if !matches!(result, Err(UnmetReason::NoMatch(_))) => result = Err(reason),
            Ok(()) | Err(_) => {}
        }
    }
    result
}
