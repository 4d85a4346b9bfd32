//! Plays the operator and the nodes' programs during a rolling upgrade.
//!
//! The decisions are those of a real node: a `Reporter` rehearses and announces each binary and votes,
//! `admit` rejects commands that are too new, and the `UserMachine` activates the version.

use core::fmt::Debug;
use std::collections::VecDeque;

use bytes::Bytes;
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::user::{
    AdmissionError, Agreement, Announcement, Control, Reporter, ReporterAction, admit,
};
use quorumscope_core::record::Command;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, Incarnation, LogIndex, MonoTime, NodeId, Time, TimeDelta};

use super::failure::{FailureKind, Finding};
use super::replica::{self, SharedChecker};
use super::schedule::{Request, UpgradePlan};
use crate::sim::Simulation;
use crate::state::Liveness;

const POLL_INTERVAL: TimeDelta = TimeDelta::from_millis(50);

/// A node proposes the same control command again after this time.
const RETRY_INTERVAL: TimeDelta = TimeDelta::from_secs(5);

/// The client under which all nodes propose their control commands.
const CONTROL_CLIENT: ClientId = ClientId(1);

/// The RNG stream for the nodes that commands are proposed on.
const NODE_RNG_STREAM: u64 = 0x_A994;

/// The state of the upgrade in one run.
pub(super) struct Rollout {
    /// The requests that have not been sent, earliest first. Each has the old binary's command beside the new one's.
    requests: VecDeque<(Request, Bytes)>,
    programs: Vec<Program>,
    rng: Rng,
    next_poll: Time,
    /// The number of commands that a new binary rejected, because its version was not active yet.
    pub(super) rejected: u64,
}

/// The application's program on one node.
struct Program {
    node: NodeId,
    /// `None` once the node runs the new binary.
    upgrade_at: Option<Time>,
    announcement: Announcement,
    process: Option<Process>,
}

/// One incarnation of a program.
struct Process {
    incarnation: Incarnation,
    /// The index that the node must apply before it has caught up.
    catch_up_to: LogIndex,
    reporter: Reporter,
    last_proposal: Option<(Control, Time)>,
}

impl Rollout {
    pub(super) fn new(plan: UpgradePlan, old_announcement: &Announcement, seed: u64) -> Self {
        let program =
            |(node, at)| Program { node, upgrade_at: Some(at), announcement: old_announcement.clone(), process: None };
        Self {
            requests: plan.requests.into(),
            programs: plan.restarts.into_iter().map(program).collect(),
            rng: Rng::new(seed, NODE_RNG_STREAM),
            next_poll: Time(0),
            rejected: 0,
        }
    }

    /// Does everything that is due. Call it after each step of the simulation.
    pub(super) fn poll<S>(&mut self, simulation: &mut Simulation, checker: &SharedChecker<S>) -> Result<(), Finding>
    where
        S: StateMachine<Command: Debug, Output: Debug>,
    {
        let now = simulation.now();
        if now < self.next_poll {
            return Ok(());
        }
        self.next_poll = now + POLL_INTERVAL;

        let mut serving_programs = Vec::new();
        for program in &mut self.programs {
            let Some(agreement) = program.run_reporter(simulation, checker)? else { continue };
            if agreement.version().is_none() {
                continue;
            }
            if program.upgrade_at.is_some_and(|at| at <= now) {
                program.upgrade_at = None;
                program.announcement = Announcement::for_machine::<S>();
                checker.lock().upgraded_nodes.insert(program.node);
                execute(simulation, &Command::Crash(program.node))?;
                execute(simulation, &Command::Restart(program.node))?;
            } else if !agreement.is_activating() {
                serving_programs.push((&*program, agreement));
            }
        }

        while !serving_programs.is_empty()
            && let Some((request, old_command)) = self.requests.pop_front_if(|(request, _)| request.at <= now)
        {
            let (program, agreement) = &serving_programs[self.rng.below(serving_programs.len() as u64) as usize];
            let admitted = match program.upgrade_at {
                Some(_) => Ok(old_command),
                None => admit::<S>(agreement, &request.command),
            };
            match admitted {
                Ok(command) => propose(simulation, request.client, program.node, command)?,
                Err(AdmissionError::NeedsUpgrade(_)) => self.rejected += 1,
                Err(AdmissionError::Encoding(error)) => {
                    let detail = format!("The new version cannot decode a command in the old format: {error}.");
                    return Err(Finding::new(FailureKind::Upgrade, detail));
                }
            }
        }
        Ok(())
    }
}

impl Program {
    /// Runs the node's reporter. Returns the node's agreement, unless the node is down or still catching up.
    fn run_reporter<S>(
        &mut self,
        simulation: &mut Simulation,
        checker: &SharedChecker<S>,
    ) -> Result<Option<Agreement>, Finding>
    where
        S: StateMachine<Command: Debug, Output: Debug>,
    {
        let Some(node) = simulation.node(self.node).filter(|node| node.liveness == Liveness::Up) else {
            return Ok(None);
        };
        if self.process.as_ref().is_some_and(|process| process.incarnation != node.incarnation) {
            self.process = None;
        }

        let process = self.process.get_or_insert_with(|| {
            let catch_up_to = simulation.decided().last().map_or(LogIndex::ZERO, |(index, _)| *index);
            let reporter = Reporter::new(self.node, self.announcement.clone(), catch_up_to);
            Process { incarnation: node.incarnation, catch_up_to, reporter, last_proposal: None }
        });
        let Some(agreement) = replica::applied_agreement(node.machine.machine()) else { return Ok(None) };
        let has_caught_up = node.applied >= process.catch_up_to;

        // The reporter's clock stands still, so it requests no periodic checks. The checker compares every step anyway.
        let frozen_time = MonoTime(0);
        let mut action = process.reporter.next_action(&agreement, LogIndex::ZERO, frozen_time);
        if action == ReporterAction::Rehearse
            && let Some(rehearsal) = checker.lock().rehearse()
        {
            if let Err(reason) = &rehearsal.result {
                return Err(Finding::new(
                    FailureKind::Upgrade,
                    format!("The rehearsal on {} failed: {reason}.", self.node),
                ));
            }
            process.reporter.on_rehearsed(rehearsal, frozen_time, frozen_time);
            action = process.reporter.next_action(&agreement, LogIndex::ZERO, frozen_time);
        }
        let now = simulation.now();
        if let ReporterAction::Propose(control) = action
            && process.should_propose(&control, now)
        {
            propose(simulation, CONTROL_CLIENT, self.node, replica::encode_control(self.node, &control))?;
            process.last_proposal = Some((control, now));
        }
        Ok(if has_caught_up { Some(agreement) } else { None })
    }
}

impl Process {
    /// Whether `control` is a new command, or is due for a retry.
    fn should_propose(&self, control: &Control, now: Time) -> bool {
        let Some((last_control, proposed_at)) = &self.last_proposal else { return true };
        last_control != control || *proposed_at + RETRY_INTERVAL <= now
    }
}

fn propose(simulation: &mut Simulation, client: ClientId, node: NodeId, operation: Bytes) -> Result<(), Finding> {
    execute(simulation, &Command::Ask { client, to: Some(node), operation, class: None, consistency: None })
}

fn execute(simulation: &mut Simulation, command: &Command) -> Result<(), Finding> {
    simulation.command(command).map_err(|error| Finding::new(FailureKind::Setup, format!("The run stopped: {error}.")))
}
