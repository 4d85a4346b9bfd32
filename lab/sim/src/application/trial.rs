//! Runs one seed of a state machine test, up to its first failure.

use core::fmt::Debug;
use std::sync::Arc;

use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::user::ReplicaInfo;

use super::checker::Checker;
use super::failure::{FailureKind, Finding, TestFailure};
use super::replica::SharedChecker;
use super::rollout::Rollout;
use super::{StateMachineTest, TestReport, exactly_once, schedule};
use crate::scenario::Run;
use crate::sim::{Simulation, link_driver};

/// The run of one seed. It is always recorded, because a nondeterministic failure may not occur a second time.
pub(super) struct Trial<S> {
    run: Run,
    checker: SharedChecker<S>,
    rollout: Option<Rollout>,
    commands: u32,
}

impl<S: StateMachine<Command: Debug, Output: Debug>> Trial<S> {
    /// Runs `seed` to its end.
    pub(super) fn run(test: &StateMachineTest<S>, seed: u64) -> Result<Self, TestFailure> {
        let mut trial = Self::new(test, seed).map_err(TestFailure::setup::<S>)?;
        match trial.run_steps().and_then(|()| trial.check_whole_run()) {
            Ok(()) => Ok(trial),
            Err(finding) => Err(trial.into_failure(&finding)),
        }
    }

    /// Applies the run's commands to a new instance, and compares it with the run.
    pub(super) fn replay(self) -> Result<(), TestFailure> {
        let replayed = self.checker.lock().replay("a replica that applied the same commands later");
        replayed.map_err(|finding| self.into_failure(&finding))
    }

    pub(super) fn add_to(&self, report: &mut TestReport) {
        let checker = self.checker.lock();
        let coverage = self.run.simulation().coverage();
        report.runs += 1;
        report.commands += checker.commands;
        report.expiries += checker.expiries();
        report.commands_before_upgrade += checker.commands_before_upgrade;
        report.rejected_before_upgrade += self.rollout.as_ref().map_or(0, |rollout| rollout.rejected);
        report.interrupted += coverage.operations_unknown;
        report.crashes += coverage.crashes;
        report.partitions += coverage.partitions;
        report.restores += checker.restores;
        report.duplicates += coverage.duplicates;
    }

    /// An error explains why the test is invalid.
    fn new(test: &StateMachineTest<S>, seed: u64) -> Result<Self, String> {
        let commands = test.options.commands;
        let mut scenario = schedule::fault_scenario(S::name(), &test.options, seed)?;
        let is_signed = scenario.protocol.is_bft();
        let mut application = test.application.clone();
        let mut rollout = None;
        if let Some(old) = &test.old {
            if old.name != S::name() {
                return Err(format!(
                    "a node would refuse the data of `{}`; return that from `StateMachine::name`",
                    old.name
                ));
            }
            if old.version >= S::VERSION {
                return Err(format!("`StateMachine::VERSION` must be higher than the old version {}", old.version));
            }
            // A replica's results do not depend on its own ID.
            let replica = ReplicaInfo::new(scenario.nodes[0], scenario.nodes.clone(), is_signed);
            application.cluster = Some((replica, Arc::clone(&old.factory)));
            let plan = schedule::plan_upgrade(&scenario, commands, &old.generate, &test.generate)?;
            rollout = Some(Rollout::new(plan, &old.announcement, seed));
        } else {
            schedule::add_commands(&mut scenario, &test.options, &test.generate)?;
        }

        application.is_signed = is_signed;
        let checker = SharedChecker::new(Checker::new(application));
        link_driver();
        let run = Run::with_simulation(|setup| Simulation::with_factory(setup, Some(checker.factory())), &scenario)
            .map_err(|error| error.to_string())?;
        Ok(Self { run, checker, rollout, commands })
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
            if let Some(rollout) = &mut self.rollout
                && !self.run.finished()
            {
                rollout.poll(self.run.simulation_mut(), &self.checker)?;
            }
            if !self.run.step() {
                return Ok(());
            }
        }
    }

    /// The checks that need the whole run.
    fn check_whole_run(&self) -> Result<(), Finding> {
        if let Some(error) = self.run.error() {
            return Err(Finding::new(FailureKind::Setup, format!("The run stopped at {error}.")));
        }
        let mut checker = self.checker.lock();
        if checker.commands == 0 {
            let detail = "No command was applied, so the run tested nothing. The clients must send at least one \
                command that is smaller than 1 MiB.";
            return Err(Finding::new(FailureKind::Setup, detail.into()));
        }
        if checker.is_upgrade_pending() {
            return Err(Finding::new(FailureKind::Upgrade, format!("Version {} was never activated.", S::VERSION)));
        }

        checker.run_remaining_expiries()?;
        let simulation = self.run.simulation();
        let applied =
            checker.responses().filter_map(|(index, output)| Some((simulation.decided_entry(index)?, output)));
        exactly_once::check(applied, simulation.history().responses(), |entry| simulation.client_request_of(entry))
            .map_err(|detail| Finding::new(FailureKind::ExactlyOnce, detail))
    }

    fn into_failure(mut self, finding: &Finding) -> TestFailure {
        // The simulator has already recorded its own violations.
        if finding.kind != FailureKind::Protocol {
            self.run.report(finding.node, finding.kind.property(), finding.detail.replace('\n', " "));
        }
        let records = self.run.take_records();
        TestFailure::in_run::<S>(finding, self.run.scenario(), self.commands, records)
    }
}
