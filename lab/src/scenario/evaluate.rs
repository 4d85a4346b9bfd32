//! Checks a run against its expectations.
//!
//! An expectation *at* an instant is checked after all events of that instant. One *by* a time passes as soon as it
//! holds. An *always* expectation is checked after every event, and a selector that matches no node yet does not fail
//! it. `facts` evaluates a fact at the current moment.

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
    /// Whether a check exhausted its budget, so that the expectation neither passed nor failed.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.held.is_none() && self.settled.is_some()
    }
}

/// Evaluates expectations during a run.
#[derive(Clone, Debug)]
pub(super) struct Evaluator {
    results: Vec<ExpectationResult>,
    /// The number of pending expectations that are checked after every event.
    watched: u32,
}

impl Evaluator {
    /// Creates a judge with all expectations pending. The expectations of steps come last.
    pub(super) fn new(scenario: &Scenario) -> Self {
        let open =
            |text, sentence| ExpectationResult { text, sentence, held: None, detail: String::new(), settled: None };
        let expect = &scenario.expect;
        let own = expect.iter().map(|expect| open(expect.text(), sentence::expectation(expect)));
        let steps = scenario.steps.iter().filter_map(|step| Some((step, expected_by(step)?)));
        let of_steps = steps.map(|(step, facts)| open(step.text(), sentence::at_step(step, facts)));
        let watched = expect.iter().filter(|expect| is_watched(expect)).count();
        Self { results: own.chain(of_steps).collect(), watched: u32::try_from(watched).unwrap_or(u32::MAX) }
    }

    /// Evaluates a step's expectation when the step runs.
    pub(super) fn step(&mut self, scenario: &Scenario, index: usize, facts: &[Fact], scene: &FactContext<'_>) {
        let before = scenario.steps.iter().take(index).filter(|step| expected_by(step).is_some()).count();
        let Some(result) = self.results.get_mut(scenario.expect.len() + before) else { return };
        match all_hold(facts, scene) {
            Ok(()) => settle(result, scene.simulation.now(), Some(true), String::new()),
            Err(reason) => settle(result, scene.simulation.now(), reason.held(), reason.text()),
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

    /// The earliest time at which a pending `at` expectation is due.
    pub(super) fn next_instant(&self, expect: &[Expect]) -> Option<Time> {
        expect.iter().zip(&self.results).filter_map(|(expect, result)| due_at(expect, result)).min()
    }

    /// Evaluates the expectations that are due at `at`, after the last event of that instant.
    pub(super) fn instant(&mut self, expect: &[Expect], at: Time, scene: &FactContext<'_>) {
        for (expect, result) in expect.iter().zip(&mut self.results) {
            if due_at(expect, result) == Some(at) {
                match holds(expect, scene) {
                    Ok(()) => settle(result, at, Some(true), String::new()),
                    Err(reason) => settle(result, at, reason.held(), reason.text()),
                }
            }
        }
    }

    /// Evaluates the `by` and `always` expectations after an event.
    pub(super) fn event(&mut self, expect: &[Expect], scene: &FactContext<'_>) {
        if !self.is_watching() {
            return;
        }
        let now = scene.simulation.now();
        let at = format_instant(now);
        for (expect, result) in expect.iter().zip(&mut self.results) {
            if result.settled.is_some() || !is_watched(expect) {
                continue;
            }
            match (expect.when, holds(expect, scene)) {
                (When::By(until), Ok(())) if now <= until => {
                    settle(result, now, Some(true), format!("since {at}"));
                    self.watched = self.watched.saturating_sub(1);
                }
                (When::Always, Err(Unmet::Contradiction(detail))) => {
                    settle(result, now, Some(false), format!("at {at}: {detail}"));
                    self.watched = self.watched.saturating_sub(1);
                }
                (When::By(_) | When::Always | When::At(_), Ok(()) | Err(_)) => {}
            }
        }
    }

    /// Settles the expectations that are still pending at the end of the run.
    pub(super) fn end(&mut self, expect: &[Expect], scene: &FactContext<'_>) {
        let now = scene.simulation.now();
        let end = format_instant(now);
        for (expect, result) in expect.iter().zip(&mut self.results).filter(|(_, result)| result.settled.is_none()) {
            match (expect.when, holds(expect, scene)) {
                (When::Always, Ok(()) | Err(Unmet::NoMatch(_))) => settle(result, now, Some(true), String::new()),
                (When::By(until), Ok(())) if now <= until => settle(result, now, Some(true), format!("since {end}")),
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
    (!step.expect.is_empty()).then_some(&step.expect)
}

fn settle(result: &mut ExpectationResult, at: Time, held: Option<bool>, detail: String) {
    result.held = held;
    result.detail = detail;
    result.settled = Some(at);
}

/// The time at which a pending `at` expectation is due.
fn due_at(expect: &Expect, result: &ExpectationResult) -> Option<Time> {
    match expect.when {
        When::At(at) => Some(at).filter(|_| result.settled.is_none()),
        When::By(_) | When::Always => None,
    }
}

/// Whether an expectation is checked after every event. Violations are permanent, so invariants wait for the end.
fn is_watched(expect: &Expect) -> bool {
    let only_at_end = |fact: &Fact| matches!(fact, Fact::Invariant(_) | Fact::Linearizable);
    match expect.when {
        When::At(_) => false,
        When::By(_) => true,
        When::Always => !expect.facts.iter().all(only_at_end),
    }
}

/// Checks that all facts hold. A failed fact takes precedence over an inconclusive one.
fn holds(expect: &Expect, scene: &FactContext<'_>) -> Result<(), Unmet> {
    all_hold(&expect.facts, scene)
}

fn all_hold(facts: &[Fact], scene: &FactContext<'_>) -> Result<(), Unmet> {
    let mut undecided = Ok(());
    for fact in facts {
        match scene.fact(fact) {
            Err(reason @ Unmet::Undecided) => undecided = Err(reason),
            done => done?,
        }
    }
    undecided
}
