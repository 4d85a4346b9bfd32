//! Compares every replica with a reference instance of the state machine.
//!
//! The reference takes each step just before the first node does, and is never restored. Its observations are the
//! expected ones. Faults restore a node only a few times per run, so the checker also restores instances of its own
//! after every step.

use core::fmt::Debug;

use bytes::Bytes;
use quorumscope_core::machine::user::{UserMachine, decode_output};
use quorumscope_core::machine::{RawStateMachine as _, StateMachine};
use quorumscope_core::types::{LogIndex, NodeId};

use super::describe;
use super::failure::{FailureKind, Finding};
use super::observation::{Application, Difference, Fault, Input, Observation, Order, is_permutation};

/// The number of replays that must match before a difference is attributed to a snapshot. A random choice may repeat.
const DIAGNOSTIC_REPLAYS: u32 = 16;

const DETERMINISM_ADVICE: &str = "The state machine must not depend on the system clock (use `Context::time`), random \
    numbers, global variables or the iteration order of a `HashMap`. Use `BTreeMap` in outputs.";

const ORDER_ADVICE: &str = "Byzantine protocols sign snapshots, so equal states must serialize to equal bytes. Use \
    `BTreeMap` and `BTreeSet` instead of `HashMap` and `HashSet`.";

const SNAPSHOT_ADVICE: &str = "Replicas that were never restored agree, so the snapshot loses part of the state. Look \
    for `#[serde(skip)]`, or for a field that `save` or `restore` omits.";

const OVERWRITE_ADVICE: &str =
    "`restore` works on a new instance, but must also replace the whole state of a used one.";

/// The checks of one run. Only the first finding is kept.
pub(super) struct Checker<S> {
    application: Application<S>,
    order: Order,
    /// The reference's steps, starting with [`Input::Start`].
    steps: Vec<Step>,
    reference: UserMachine,
    /// A new instance into which the reference's latest snapshot was restored.
    restored: UserMachine,
    /// An instance that restores each of the reference's snapshots over the previous one, like a lagging follower.
    overwritten: UserMachine,
    /// An instance that takes no step, with its initial snapshot. It changes only if instances share their state.
    idle: (UserMachine, Bytes),
    finding: Option<Finding>,
    /// The number of snapshots that nodes have restored.
    pub(super) restores: u64,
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
    pub(super) steps: usize,
    pub(super) was_restored: bool,
}

impl<S: StateMachine<Command: Debug, Output: Debug>> Checker<S> {
    pub(super) fn new(application: Application<S>, order: Order) -> Self {
        let [reference, restored, overwritten, idle] = [(); 4].map(|()| application.instance());
        let initial = idle.snapshot();
        let idle = (idle, initial);
        Self {
            application,
            order,
            steps: Vec::new(),
            reference,
            restored,
            overwritten,
            idle,
            finding: None,
            restores: 0,
        }
    }

    pub(super) fn finding(&self) -> Option<&Finding> {
        self.finding.as_ref()
    }

    /// Yields the index and the output text of each command that was applied.
    pub(super) fn commands(&self) -> impl Iterator<Item = (LogIndex, &str)> {
        self.steps.iter().filter_map(|step| match step.input {
            Input::Command { index, .. } => Some((index, step.output_text.as_deref()?)),
            Input::Start | Input::Expiry(_) => None,
        })
    }

    /// Creates a node's state machine, and checks its initial state.
    pub(super) fn start(&mut self, node: NodeId) -> NodeMachine {
        let mut started = NodeMachine { node, machine: self.application.instance(), steps: 0, was_restored: false };
        self.step(&mut started, &Input::Start);
        started
    }

    /// Takes a step on a node, and checks the result. Returns the output text of a command.
    pub(super) fn step(&mut self, node: &mut NodeMachine, input: &Input) -> Option<String> {
        let position = node.steps;
        if position == self.steps.len() && self.finding.is_none() {
            self.finding = self.extend(input).err().map(|finding| Finding { node: Some(node.node), ..finding });
        }
        let output = input.apply(&mut node.machine);
        node.steps += 1;
        // Nodes that apply different entries violate the protocol's safety, which the simulator itself reports.
        if self.steps.get(position).is_some_and(|step| step.input == *input) {
            self.check_node(node, output.clone());
        }
        let output = output?;
        // Equal bytes must give equal text on all nodes, even if `Debug` iterates over a `HashMap`.
        match self.steps.get(position).filter(|step| step.expected.output.as_ref() == Some(&output)) {
            Some(step) => step.output_text.clone(),
            None => Some(describe::shorten(describe::output::<S>(&output))),
        }
    }

    /// Checks a node that has restored a snapshot.
    pub(super) fn check_restored(&mut self, node: &NodeMachine) {
        self.restores += 1;
        self.check_node(node, None);
    }

    /// Takes all steps again on a new instance, which `subject` names in a finding.
    pub(super) fn replay(&self, subject: &str) -> Result<(), Finding> {
        let mut machine = self.application.instance();
        for step in &self.steps {
            let output = step.input.apply(&mut machine);
            self.compare(step, &machine, output)
                .map_err(|difference| nondeterminism::<S>(step, subject, &difference))?;
        }
        Ok(())
    }

    fn check_node(&mut self, node: &NodeMachine, output: Option<Bytes>) {
        if self.finding.is_some() {
            return;
        }
        let Some(step) = node.steps.checked_sub(1).and_then(|position| self.steps.get(position)) else { return };
        let Err(difference) = self.compare(step, &node.machine, output) else { return };
        let finding = if node.was_restored {
            self.diagnose(step, &format!("{}, restored from a snapshot,", node.node), &difference, SNAPSHOT_ADVICE)
        } else {
            nondeterminism::<S>(step, &node.node.to_string(), &difference)
        };
        self.finding = Some(Finding { node: Some(node.node), ..finding });
    }

    /// Takes a new step on the reference, and runs the checks that need no node.
    fn extend(&mut self, input: &Input) -> Result<(), Finding> {
        let found = |kind, text: String| Finding::new(kind, format!("{}: {text}", describe::moment::<S>(input)));
        let frozen = self.reference.freeze();
        let output = input.apply(&mut self.reference);
        let expected = self.application.observe(&self.reference, output).map_err(|fault| match fault {
            Fault::Fatal(reason) => found(FailureKind::Fatal, reason),
            Fault::Invariant(reason) => found(FailureKind::Invariant, reason),
        })?;
        if let Some(Err(error)) = expected.output.as_deref().and_then(decode_output::<S>) {
            return Err(found(FailureKind::Fatal, format!("the output cannot be encoded and decoded: {error}")));
        }

        let (idle, initial) = &self.idle;
        if !is_permutation(&idle.snapshot(), initial) {
            let text = "an instance that applied nothing has changed.\nThe factory must return independent instances: \
                create any `Arc` inside it, and keep no state in a `static`. `save` must depend on the state alone.";
            return Err(found(FailureKind::Setup, text.into()));
        }
        if let (Some(frozen), Some(previous)) = (frozen, self.steps.last())
            && !is_permutation(&frozen.snapshot(), &previous.expected.snapshot)
        {
            let text = "the copy that `freeze` returned before this step no longer has the state of that time.\n\
                The copy must be complete, and must not share mutable state with the original.";
            return Err(found(FailureKind::Snapshot, text.into()));
        }

        let output_text = expected.output.as_deref().map(describe::output::<S>).map(describe::shorten);
        self.steps.push(Step { input: input.clone(), expected, output_text });
        self.check_round_trips()
    }

    /// Checks that a restored instance takes the newest step correctly, and that the resulting snapshot restores.
    fn check_round_trips(&mut self) -> Result<(), Finding> {
        let Some(step) = self.steps.last() else { return Ok(()) };
        let output = step.input.apply(&mut self.restored);
        let subject = if step.input == Input::Start { "a new replica" } else { "a replica restored one step earlier" };
        self.compare(step, &self.restored, output)
            .map_err(|difference| self.diagnose(step, subject, &difference, SNAPSHOT_ADVICE))?;

        // A machine remembers a failed restore, and the comparison reports it.
        self.restored = self.application.instance();
        let _ = self.restored.restore(&step.expected.snapshot);
        let subject = "a replica restored from a snapshot of this state";
        self.compare(step, &self.restored, None)
            .map_err(|difference| self.diagnose(step, subject, &difference, SNAPSHOT_ADVICE))?;

        let _ = self.overwritten.restore(&step.expected.snapshot);
        let subject = "a lagging replica that installed a snapshot of this state";
        self.compare(step, &self.overwritten, None)
            .map_err(|difference| self.diagnose(step, subject, &difference, OVERWRITE_ADVICE))
    }

    fn compare(&self, step: &Step, machine: &UserMachine, output: Option<Bytes>) -> Result<(), Difference> {
        step.expected.compare(self.application.observe(machine, output), self.order)
    }

    /// Explains a difference of a restored instance. The snapshot is to blame only if replays without one match.
    fn diagnose(&self, step: &Step, subject: &str, difference: &Difference, advice: &str) -> Finding {
        if matches!(difference, Difference::Order) {
            return nondeterminism::<S>(step, subject, difference);
        }
        match (0..DIAGNOSTIC_REPLAYS).try_for_each(|_| self.replay("a replica that applied the same commands")) {
            Ok(()) => Finding::new(FailureKind::Snapshot, explain::<S>(step, subject, difference, advice)),
            Err(finding) => finding,
        }
    }
}

fn nondeterminism<S>(step: &Step, subject: &str, difference: &Difference) -> Finding
where
    S: StateMachine<Command: Debug, Output: Debug>,
{
    let advice = if matches!(difference, Difference::Order) { ORDER_ADVICE } else { DETERMINISM_ADVICE };
    Finding::new(FailureKind::Determinism, explain::<S>(step, subject, difference, advice))
}

fn explain<S>(step: &Step, subject: &str, difference: &Difference, advice: &str) -> String
where
    S: StateMachine<Command: Debug, Output: Debug>,
{
    format!("{}: {}.\n{advice}", describe::moment::<S>(&step.input), describe::difference::<S>(subject, difference))
}
