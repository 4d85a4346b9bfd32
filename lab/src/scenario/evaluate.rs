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
use super::facts::{FactContext, Unmet};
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
}

/// Evaluates expectations during a run.
#[derive(Clone, Debug)]
pub(super) struct Evaluator {
    results: Vec<ExpectationResult>,
    /// For a `by` expectation, whether its facts have been false. For an `always` one, whether they have been true.
    is_exercised: Vec<bool>,
    /// The number of pending expectations that are checked after every event.
    watched: u32,
}

impl Evaluator {
    /// Creates an evaluator with all expectations pending. The expectations of steps come last.
    pub(super) fn new(scenario: &Scenario) -> Self {
        let pending =
            |text, sentence| ExpectationResult { text, sentence, held: None, detail: String::new(), settled: None };
        let expect = &scenario.expect;
        let top_level_results = expect.iter().map(|expect| pending(expect.text(), sentence::expectation(expect)));
        let steps = scenario.steps.iter().filter_map(|step| Some((step, expected_by(step)?)));
        let step_results = steps.map(|(step, facts)| pending(step.text(), sentence::at_step(step, facts)));
        let watched = expect.iter().filter(|expect| is_watched(expect)).count();
        Self {
            results: top_level_results.chain(step_results).collect(),
            is_exercised: vec![false; expect.len()],
            watched: u32::try_from(watched).unwrap_or(u32::MAX),
        }
    }

    /// Notes which `by` expectations are false before the first event.
    pub(super) fn begin(&mut self, expect: &[Expect], context: &FactContext<'_>) {
        for (expect, is_exercised) in expect.iter().zip(&mut self.is_exercised) {
            *is_exercised = matches!(expect.when, When::By(_)) && is_watched(expect) && holds(expect, context).is_err();
        }
    }

    /// Evaluates a step's expectation when the step runs.
    pub(super) fn step(&mut self, scenario: &Scenario, index: usize, facts: &[Fact], context: &FactContext<'_>) {
        let earlier_steps = scenario.steps.iter().take(index).filter(|step| expected_by(step).is_some()).count();
        let Some(result) = self.results.get_mut(scenario.expect.len() + earlier_steps) else { return };
        match all_hold(facts, context) {
            Ok(()) => settle(result, context.simulation.now(), Some(true), String::new()),
            Err(reason) => settle(result, context.simulation.now(), reason.held(), reason.text()),
        }
    }

    /// The results of the expectations so far.
    pub(super) fn results(&self) -> &[ExpectationResult] {
        &self.results
    }

    /// Whether any expectation is checked after every event.
    pub(super) fn is_watching(&self) -> bool {
        self.watched > 0
    }

    /// The earliest time at which a pending expectation is due.
    pub(super) fn next_instant(&self, expect: &[Expect]) -> Option<Time> {
        expect.iter().enumerate().filter_map(|(index, expect)| self.due_at(index, expect)).min()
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
    pub(super) fn instant(&mut self, expect: &[Expect], at: Time, context: &FactContext<'_>) {
        for (index, expect) in expect.iter().enumerate() {
            if self.due_at(index, expect) == Some(at) {
                let result = &mut self.results[index];
                match holds(expect, context) {
                    Ok(()) => settle(result, at, Some(true), String::new()),
                    Err(reason) => settle(result, at, reason.held(), reason.text()),
                }
                if is_watched(expect) {
                    self.watched = self.watched.saturating_sub(1);
                }
            }
        }
    }

    /// Evaluates the `by` and `always` expectations after an event.
    pub(super) fn event(&mut self, expect: &[Expect], context: &FactContext<'_>) {
        if !self.is_watching() {
            return;
        }
        let now = context.simulation.now();
        let at = format_instant(now);
        for (index, expect) in expect.iter().enumerate() {
            let result = &mut self.results[index];
            if result.settled.is_some() || !is_watched(expect) {
                continue;
            }
            match (expect.when, holds(expect, context)) {
                (When::By(deadline), Ok(())) if now <= deadline && self.is_exercised[index] => {
                    settle(result, now, Some(true), format!("since {at}"));
                    self.watched = self.watched.saturating_sub(1);
                }
                (When::Always, Err(Unmet::Contradiction(detail))) => {
                    settle(result, now, Some(false), format!("at {at}: {detail}"));
                    self.watched = self.watched.saturating_sub(1);
                }
                (When::By(_), Err(_)) | (When::Always, Ok(())) => self.is_exercised[index] = true,
                (When::By(_), Ok(())) | (When::Always, Err(_)) | (When::At(_), _) => {}
            }
        }
    }

    /// Settles the expectations that are still pending at the end of the run.
    pub(super) fn end(&mut self, expect: &[Expect], context: &FactContext<'_>) {
        let now = context.simulation.now();
        let end = format_instant(now);
        for (index, expect) in expect.iter().enumerate() {
            let result = &mut self.results[index];
            if result.settled.is_some() {
                continue;
            }
            match (expect.when, holds(expect, context)) {
                (When::Always, Err(Unmet::NoMatch(detail))) if !self.is_exercised[index] => {
                    settle(result, now, None, detail)
                }
                (When::Always, Ok(()) | Err(Unmet::NoMatch(_))) => settle(result, now, Some(true), String::new()),
                (When::By(deadline), Ok(())) if now < deadline && !self.is_exercised[index] && is_watched(expect) => {
                    settle(result, now, None, format!("the run ends earlier, at {end}"))
                }
                (When::By(deadline), Ok(())) if now <= deadline => {
                    settle(result, now, Some(true), format!("since {end}"))
                }
                (When::At(_), _) => settle(result, now, Some(false), format!("the run ends earlier, at {end}")),
                (When::By(_), Ok(())) => {
                    settle(result, now, Some(false), format!("it became true only after the deadline, by {end}"))
                }
                (When::By(_) | When::Always, Err(reason)) => settle(result, now, reason.held(), reason.text()),
            }
        }
        for result in self.results.iter_mut().skip(expect.len()).filter(|result| result.settled.is_none()) {
            settle(result, now, Some(false), "the step did not run".into());
        }
    }
}

/// The facts that a step expects, if any.
fn expected_by(step: &Step) -> Option<&[Fact]> {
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
fn holds(expect: &Expect, context: &FactContext<'_>) -> Result<(), Unmet> {
    all_hold(&expect.facts, context)
}

fn all_hold(facts: &[Fact], context: &FactContext<'_>) -> Result<(), Unmet> {
    let mut result = Ok(());
    for fact in facts {
        match context.fact(fact) {
            Err(reason @ Unmet::Contradiction(_)) => return Err(reason),
            Err(reason) if !matches!(result, Err(Unmet::NoMatch(_))) => result = Err(reason),
            Ok(()) | Err(_) => {}
        }
    }
    result
}
