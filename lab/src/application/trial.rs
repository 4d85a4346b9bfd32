//! Runs one seed of a state machine test, up to its first failure.

use core::fmt::Debug;

use quorumscope_core::machine::StateMachine;

use super::checker::Checker;
use super::failure::{FailureKind, Finding, TestFailure};
use super::observation::Order;
use super::replica::SharedChecker;
use super::{StateMachineTest, TestReport, exactly_once, schedule};
use crate::scenario::Run;
use crate::sim::Simulation;

/// The run of one seed. It is always recorded, because a nondeterministic failure may not occur a second time.
pub(super) struct Trial<S> {
    run: Run,
    checker: SharedChecker<S>,
    commands: u32,
}

impl<S: StateMachine<Command: Debug, Output: Debug>> Trial<S> {
    /// Runs `seed` to its end.
    pub(super) fn run(test: &StateMachineTest<S>, seed: u64) -> Result<Self, TestFailure> {
        let scenario = schedule::scenario::<S>(&test.options, &test.generate, seed).map_err(TestFailure::setup::<S>)?;
        let order = if scenario.protocol.signs() { Order::Significant } else { Order::Ignored };
        let checker = SharedChecker::new(Checker::new(test.application.clone(), order));
        let run = Run::by(|setup| Simulation::with_factory(setup, Some(checker.factory())), &scenario)
            .map_err(|error| TestFailure::setup::<S>(error.to_string()))?;
        let mut trial = Self { run, checker, commands: test.options.commands };
        match trial.run_steps().and_then(|()| trial.check_end()) {
            Ok(()) => Ok(trial),
            Err(finding) => Err(trial.fail(&finding)),
        }
    }

    /// Applies the run's commands to a new instance, and compares it with the run.
    pub(super) fn replay(self) -> Result<(), TestFailure> {
        let replayed = self.checker.lock().replay("a replica that applied the same commands later");
        replayed.map_err(|finding| self.fail(&finding))
    }

    pub(super) fn add_to(&self, report: &mut TestReport) {
        let checker = self.checker.lock();
        let coverage = self.run.simulation().coverage();
        report.runs += 1;
        report.commands += checker.commands().count() as u64;
        report.interrupted += coverage.operations_unknown;
        report.crashes += coverage.crashes;
        report.partitions += coverage.partitions;
        report.restores += checker.restores;
        report.duplicates += coverage.duplicates;
    }

    fn run_steps(&mut self) -> Result<(), Finding> {
        loop {
            // The application's finding comes first, because it may be the cause of the simulator's.
            if let Some(finding) = self.checker.lock().finding() {
                return Err(finding.clone());
            }
            if let Some(violation) = self.run.simulation().violations().first() {
                let detail = format!("{}: {}", violation.property, violation.detail);
                return Err(Finding::new(FailureKind::Protocol, detail));
            }
            if !self.run.step() {
                return Ok(());
            }
        }
    }

    /// The checks that need the whole run.
    fn check_end(&self) -> Result<(), Finding> {
        if let Some(error) = self.run.error() {
            return Err(Finding::new(FailureKind::Setup, format!("The run stopped at {error}.")));
        }
        let checker = self.checker.lock();
        if checker.commands().next().is_none() {
            let detail = "No command was applied, so the run tested nothing. The clients must send at least one \
                command that is smaller than 1 MiB.";
            return Err(Finding::new(FailureKind::Setup, detail.into()));
        }
        let simulation = self.run.simulation();
        let applied = checker.commands().filter_map(|(index, output)| Some((simulation.decided_entry(index)?, output)));
        exactly_once::check(applied, simulation.history().responses(), |entry| simulation.origin(entry))
            .map_err(|detail| Finding::new(FailureKind::ExactlyOnce, detail))
    }

    fn fail(mut self, finding: &Finding) -> TestFailure {
        // The simulator has already recorded its own violations.
        if finding.kind != FailureKind::Protocol {
            self.run.report(finding.node, finding.kind.property(), finding.detail.replace('\n', " "));
        }
        let records = self.run.take_records();
        TestFailure::in_run::<S>(finding, self.run.scenario(), self.commands, records)
    }
}
