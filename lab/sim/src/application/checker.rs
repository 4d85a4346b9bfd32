//! Compares every replica with a reference instance of the state machine.
//!
//! The reference takes each step just before the first node does, and is never restored. Its observations are the
//! expected ones. Faults restore a node only a few times per run, so the checker also restores instances of its own
//! after every step. In an upgrade, the reference runs the new version from the start, and an instance of the old
//! version takes the same steps until the activation.

use core::fmt::Debug;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::machine::user::describe::{DETERMINISM_ADVICE, output as describe_output};
use quorumscope_core::machine::user::{Rehearsal, StateChange, UserMachine, decode_output};
use quorumscope_core::machine::{Context, RawStateMachine as _, StateMachine};
use quorumscope_core::types::{LogIndex, NodeId};

use super::calendar::{self, Calendar};
use super::describe;
use super::failure::{FailureKind, Finding};
use super::observation::{Application, Difference, Fault, Input, Observation, is_permutation};

/// The number of replays that must match before a difference is attributed to a snapshot. A random choice may repeat.
const DIAGNOSTIC_REPLAYS: u32 = 16;

const ORDER_ADVICE: &str = "Neither `apply` nor a hand-written `save` may copy the iteration order of a `HashMap` or \
    `HashSet`. Sort the copy, or use `BTreeMap` and `BTreeSet`.";

const UPGRADE_ADVICE: &str = "The other replica runs the new version, which must behave like the old one until it is \
    active. Make each new rule depend on `Context::version`, and describe the old types in `StateMachine::previous`.";

/// The response to a control command, which has no output.
const CONTROL_TEXT: &str = "ok";

const SNAPSHOT_ADVICE: &str = "Replicas that were never restored agree, so the snapshot loses part of the state. Look \
    for `#[serde(skip)]`, or for a field that `save` or `restore` omits.";

const OVERWRITE_ADVICE: &str =
    "`restore` works on a new instance, but must also replace the whole state of a used one.";

/// The checks of one run. Only the first finding is kept.
pub(super) struct Checker<S> {
    application: Application<S>,
    /// The reference's steps, starting with [`Input::Start`].
    steps: Vec<Step>,
    reference: UserMachine,
    /// An instance of the old version, until the new one is active.
    old_version: Option<UserMachine>,
    /// The nodes that start with the new version.
    pub(super) upgraded_nodes: BTreeSet<NodeId>,
    /// A new instance into which the reference's latest snapshot was restored.
    restored: UserMachine,
    /// An instance that restores each of the reference's snapshots over the previous one, like a lagging follower.
    overwritten: UserMachine,
    /// An instance that takes no step. It changes only if instances share their state.
    idle: UserMachine,
    initial_snapshot: Bytes,
    finding: Option<Finding>,
    /// The number of snapshots that nodes have restored.
    pub(super) restores: u64,
    /// The number of the application's commands, in all and under the old version.
    pub(super) commands: u64,
    pub(super) commands_before_upgrade: u64,
    /// The number of the reference's expiries, including those within the step of a command.
    expiries: Arc<AtomicU64>,
}

struct Step {
    input: Input,
    expected: Observation,
    /// The output as clients receive it, if the step is a command.
    output_text: Option<String>,
}

/// A node's state machine, as the checker needs to know it.
pub(super) struct NodeMachine {
    pub(super) node: NodeId,
    pub(super) machine: UserMachine,
    /// The number of steps that led to the current state, including those before a snapshot.
    pub(super) step_count: usize,
    pub(super) was_restored: bool,
    pub(super) calendar: Calendar,
}

impl<S: StateMachine<Command: Debug, Output: Debug>> Checker<S> {
    pub(super) fn new(application: Application<S>) -> Self {
        let reference = application.new_instance();
        let restored = application.new_instance();
        let overwritten = application.new_instance();
        let idle = UserMachine::new((application.factory)());
        let initial_snapshot = idle.snapshot();

        let expiries = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&expiries);
        let reference = reference.with_observer(Box::new(move |change| {
            if matches!(change, StateChange::Expired { .. }) {
                counter.fetch_add(1, Relaxed);
            }
        }));
        Self {
            old_version: application.new_old_version_instance(),
            upgraded_nodes: BTreeSet::new(),
            application,
            steps: Vec::new(),
            reference,
            restored,
            overwritten,
            idle,
            initial_snapshot,
            finding: None,
            restores: 0,
            commands: 0,
            commands_before_upgrade: 0,
            expiries,
        }
    }

    pub(super) fn finding(&self) -> Option<&Finding> {
        self.finding.as_ref()
    }

    pub(super) fn expiries(&self) -> u64 {
        self.expiries.load(Relaxed)
    }

    pub(super) fn is_upgrade_pending(&self) -> bool {
        self.old_version.is_some()
    }

    /// Rehearses the migration of the newest state. A node that needs the result has that state too, or soon will.
    pub(super) fn rehearse(&self) -> Option<Rehearsal> {
        let step = self.steps.last()?;
        Some(self.application.restored_instance(&step.expected.snapshot).rehearse(step.input.log_time()))
    }

    /// Yields the index and the response text of each request that was applied.
    pub(super) fn responses(&self) -> impl Iterator<Item = (LogIndex, &str)> {
        self.steps.iter().filter_map(|step| match step.input {
            Input::Command { index, .. } => Some((index, step.output_text.as_deref()?)),
            Input::Control { index, .. } => Some((index, CONTROL_TEXT)),
            Input::Start | Input::Expiry(_) => None,
        })
    }

    /// Creates a node's state machine, and checks its initial state.
    pub(super) fn start(&mut self, node: NodeId) -> NodeMachine {
        let old_machine =
            if self.upgraded_nodes.contains(&node) { None } else { self.application.new_old_version_instance() };
        let machine = old_machine.unwrap_or_else(|| self.application.new_instance());
        let mut node_machine =
            NodeMachine { node, machine, step_count: 0, was_restored: false, calendar: Calendar::new() };
        self.step(&mut node_machine, &Input::Start);
        node_machine
    }

    /// Takes a step on a node, and checks the result. Returns the output text of a command.
    pub(super) fn step(&mut self, node: &mut NodeMachine, input: &Input) -> Option<String> {
        let position = node.step_count;
        if position == self.steps.len()
            && self.finding.is_none()
            && let Err(finding) = self.step_reference(input)
        {
            self.finding = Some(Finding { node: Some(node.node), ..finding });
        }

        let output = input.apply(&mut node.machine);
        node.step_count += 1;
        node.calendar.on_step(node.step_count, input.log_time(), node.machine.next_expiry());

        // Nodes that apply different entries violate the protocol's safety, which the simulator itself reports.
        if self.steps.get(position).is_some_and(|step| step.input == *input) {
            self.check_node(node, output.clone());
        }

        if matches!(input, Input::Control { .. }) {
            return Some(CONTROL_TEXT.into());
        }
        let output = output?;
        // Equal outputs must give equal text on all nodes, even if `Debug` iterates over a `HashMap`.
        if let Some(step) = self.steps.get(position)
            && let Some(expected) = &step.expected.output
            && self.application.is_same_output(expected, &output)
        {
            return step.output_text.clone();
        }
        Some(describe::shorten(describe_output::<S>(&output)))
    }

    /// Checks a node that has restored a snapshot.
    pub(super) fn check_restored(&mut self, node: &NodeMachine) {
        self.restores += 1;
        self.check_node(node, None);
    }

    /// Advances the reference through the expiries that remain at the end of a run.
    pub(super) fn run_remaining_expiries(&mut self) -> Result<(), Finding> {
        let mut expiry_number = 0;
        while let Some(last) = self.steps.last()
            && let Some(due) = last.expected.next_expiry
            && let Some(date) = calendar::final_expiry_date(expiry_number, last.input.log_time(), due)
        {
            self.step_reference(&Input::Expiry(date))?;
            expiry_number += 1;
        }
        Ok(())
    }

    /// Takes all steps again on a new instance, which `subject` names in a finding.
    pub(super) fn replay(&self, subject: &str) -> Result<(), Finding> {
        let mut machine = self.application.new_instance();
        for step in &self.steps {
            let output = step.input.apply(&mut machine);
            self.compare(step, &machine, output)
                .map_err(|difference| nondeterminism_finding::<S>(step, subject, &difference))?;
        }
        Ok(())
    }

    fn check_node(&mut self, node: &NodeMachine, output: Option<Bytes>) {
        if self.finding.is_some() {
            return;
        }
        let Some(step) = node.step_count.checked_sub(1).and_then(|position| self.steps.get(position)) else { return };
        let Err(difference) = self.compare(step, &node.machine, output) else { return };
        let finding = if node.was_restored {
            self.diagnose(step, &format!("{}, restored from a snapshot,", node.node), &difference, SNAPSHOT_ADVICE)
        } else {
            nondeterminism_finding::<S>(step, &node.node.to_string(), &difference)
        };
        self.finding = Some(Finding { node: Some(node.node), ..finding });
    }

    /// Takes a new step on the reference, and runs the checks that need no node.
    fn step_reference(&mut self, input: &Input) -> Result<(), Finding> {
        let finding_of =
            |kind, text: String| Finding::new(kind, format!("{}: {text}", describe::step_prefix::<S>(input)));
        let frozen = self.reference.freeze();
        let earlier_expiries = self.expiries();
        let output = input.apply(&mut self.reference);
        let expected = self.application.observe(&self.reference, output).map_err(|fault| match fault {
            Fault::Fatal(reason) => finding_of(FailureKind::Fatal, reason),
            Fault::Invariant(reason) => finding_of(FailureKind::Invariant, reason),
        })?;
        if let Some(Err(error)) = expected.output.as_deref().and_then(decode_output::<S>) {
            return Err(finding_of(FailureKind::Fatal, format!("the output cannot be encoded and decoded: {error}")));
        }

        if !is_permutation(&self.idle.snapshot(), &self.initial_snapshot) {
            let text = "an instance that applied nothing has changed.\nThe factory must return independent instances: \
                create any `Arc` inside it, and keep no state in a `static`. `save` must depend on the state alone.";
            return Err(finding_of(FailureKind::Setup, text.into()));
        }
        if let (Some(frozen), Some(previous)) = (frozen, self.steps.last())
            && !is_permutation(&frozen.snapshot(), &previous.expected.snapshot)
        {
            if let Some(reason) = frozen.failure() {
                return Err(finding_of(FailureKind::Fatal, reason.into()));
            }
            let text = "the copy that `freeze` returned before this step no longer has the state of that time.\n\
                The copy must be complete, and must not share mutable state with the original.";
            return Err(finding_of(FailureKind::Snapshot, text.into()));
        }

        if self.expiries() > earlier_expiries {
            self.check_immediate_expiry(input).map_err(|text| finding_of(FailureKind::Expiry, text))?;
        }

        if matches!(input, Input::Command { .. }) {
            self.commands += 1;
            if self.is_upgrade_pending() {
                self.commands_before_upgrade += 1;
            }
        }
        let output_text = expected.output.as_deref().map(describe_output::<S>).map(describe::shorten);
        self.steps.push(Step { input: input.clone(), expected, output_text });
        self.check_old_version()?;
        self.check_round_trips()
    }

    /// Checks a new step in which data has expired at once.
    fn check_immediate_expiry(&self, input: &Input) -> Result<(), String> {
        if let Input::Command { index, log_time, command } = input
            && let Some(previous) = self.steps.last()
            && !self.is_upgrade_pending()
        {
            let context = Context::new(*index, *log_time).with_version(S::VERSION);
            let factory = &*self.application.factory;
            if let Some(due) = calendar::probe_truncated_expiry(factory, &previous.expected.snapshot, command, context)
            {
                return Err(format!(
                    "at log time {} µs, the next expiry is at {} µs, which is years earlier.\n`next_expiry` returns \
                     microseconds since 1970. Check its unit, and store times in 64 bits.",
                    log_time.0, due.0
                ));
            }
        }
        Ok(())
    }

    /// Checks that the old version takes the newest step like the reference, unless the step has replaced it.
    fn check_old_version(&mut self) -> Result<(), Finding> {
        let (Some(mut old_machine), Some(step)) = (self.old_version.take(), self.steps.last()) else { return Ok(()) };
        if self.reference.version() == Some(S::VERSION) {
            return Ok(());
        }
        let output = step.input.apply(&mut old_machine);
        if let Err(difference) = self.compare(step, &old_machine, output) {
            self.check_determinism()?;
            let detail = explain_difference::<S>(step, "a replica of the old version", &difference, UPGRADE_ADVICE);
            return Err(Finding::new(FailureKind::Upgrade, detail));
        }
        self.old_version = Some(old_machine);
        Ok(())
    }

    /// Checks that a restored instance takes the newest step correctly, and that the resulting snapshot restores.
    fn check_round_trips(&mut self) -> Result<(), Finding> {
        let Some(step) = self.steps.last() else { return Ok(()) };
        let output = step.input.apply(&mut self.restored);
        let subject = if step.input == Input::Start { "a new replica" } else { "a replica restored one step earlier" };
        self.compare(step, &self.restored, output)
            .map_err(|difference| self.diagnose(step, subject, &difference, SNAPSHOT_ADVICE))?;

        self.restored = self.application.restored_instance(&step.expected.snapshot);
        let subject = "a replica restored from a snapshot of this state";
        self.compare(step, &self.restored, None)
            .map_err(|difference| self.diagnose(step, subject, &difference, SNAPSHOT_ADVICE))?;

        let _ = self.overwritten.restore(&step.expected.snapshot);
        let subject = "a lagging replica that installed a snapshot of this state";
        self.compare(step, &self.overwritten, None)
            .map_err(|difference| self.diagnose(step, subject, &difference, OVERWRITE_ADVICE))
    }

    fn compare(&self, step: &Step, machine: &UserMachine, output: Option<Bytes>) -> Result<(), Difference> {
        self.application.compare(&step.expected, machine, output)
    }

    fn check_determinism(&self) -> Result<(), Finding> {
        for _ in 0..DIAGNOSTIC_REPLAYS {
            self.replay("a replica that applied the same commands")?;
        }
        Ok(())
    }

    /// Explains a difference of a restored instance. The snapshot is to blame only if replays without one match.
    fn diagnose(&self, step: &Step, subject: &str, difference: &Difference, advice: &str) -> Finding {
        if matches!(difference, Difference::Order { .. }) {
            return nondeterminism_finding::<S>(step, subject, difference);
        }
        match self.check_determinism() {
            Ok(()) => Finding::new(FailureKind::Snapshot, explain_difference::<S>(step, subject, difference, advice)),
            Err(finding) => finding,
        }
    }
}

fn nondeterminism_finding<S>(step: &Step, subject: &str, difference: &Difference) -> Finding
where
    S: StateMachine<Command: Debug, Output: Debug>,
{
    let advice = if matches!(difference, Difference::Order { .. }) { ORDER_ADVICE } else { DETERMINISM_ADVICE };
    Finding::new(FailureKind::Determinism, explain_difference::<S>(step, subject, difference, advice))
}

fn explain_difference<S>(step: &Step, subject: &str, difference: &Difference, advice: &str) -> String
where
    S: StateMachine<Command: Debug, Output: Debug>,
{
    format!(
        "{}: {}.\n{advice}",
        describe::step_prefix::<S>(&step.input),
        describe::difference::<S>(subject, difference)
    )
}
