//! The inputs of a state machine, and what can be observed of it after each.

use core::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::machine::user::UserMachine;
use quorumscope_core::machine::{RawStateMachine as _, StateMachine};
use quorumscope_core::types::{LogIndex, WallTime};

/// The application's code, apart from its command generator.
pub(super) struct Application<S> {
    pub(super) factory: Arc<dyn Fn() -> S + Send + Sync>,
    pub(super) invariants: Vec<Arc<Invariant<S>>>,
}

type Invariant<S> = dyn Fn(&S) -> Result<(), String> + Send + Sync;

/// One step of a state machine. All replicas take the same steps in the same order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Input {
    /// The first step, which leaves the initial state unchanged.
    Start,
    Command {
        index: LogIndex,
        log_time: WallTime,
        command: Bytes,
    },
    /// Log time has reached the state machine's next expiry.
    Expiry(WallTime),
}

/// A state machine after a step.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    /// The encoded result; `None` unless the step applied a command.
    pub(super) output: Option<Bytes>,
    pub(super) snapshot: Bytes,
    pub(super) next_expiry: Option<WallTime>,
}

/// The reason why a state machine is unusable after a step.
#[derive(Clone, Debug)]
pub(super) enum Fault {
    /// A real node would stop with this message.
    Fatal(String),
    /// An invariant failed with this explanation.
    Invariant(String),
}

/// How an observation differs from the expected one.
#[derive(Clone, Debug)]
pub(super) enum Difference {
    Fault(Fault),
    Output {
        expected: Bytes,
        actual: Bytes,
    },
    State {
        expected: Bytes,
        actual: Bytes,
    },
    /// The snapshots have the same bytes in a different order.
    Order,
    Expiry {
        expected: Option<WallTime>,
        actual: Option<WallTime>,
    },
}

/// Whether equal states must serialize their contents in the same order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Significant,
    Ignored,
}

impl<S: StateMachine> Application<S> {
    /// A new instance in the initial state.
    pub(super) fn instance(&self) -> UserMachine {
        UserMachine::new((self.factory)())
    }

    /// Observes a machine whose last step returned `output`, and checks the invariants.
    pub(super) fn observe(&self, machine: &UserMachine, output: Option<Bytes>) -> Result<Observation, Fault> {
        let snapshot = machine.snapshot();
        let Some(state) = machine.state::<S>() else {
            return Err(Fault::Fatal(machine.failure().expect("only a failure hides the state").into()));
        };
        for invariant in &self.invariants {
            // The run ends after a panic.
            let result = std::panic::catch_unwind(AssertUnwindSafe(|| invariant(state))).unwrap_or_else(|panic| {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                Err(text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("it panicked").into())
            });
            result.map_err(Fault::Invariant)?;
        }
        Ok(Observation { output, snapshot, next_expiry: machine.next_expiry() })
    }
}

impl<S> Clone for Application<S> {
    fn clone(&self) -> Self {
        Self { factory: Arc::clone(&self.factory), invariants: self.invariants.clone() }
    }
}

impl Input {
    /// Takes the step. Returns the encoded result of a command.
    pub(super) fn apply(&self, machine: &mut UserMachine) -> Option<Bytes> {
        match self {
            Self::Start => None,
            Self::Command { index, log_time, command } => Some(machine.apply(*index, *log_time, command)),
            Self::Expiry(log_time) => {
                machine.advance(*log_time);
                None
            }
        }
    }
}

impl Observation {
    /// Compares `actual` with this observation. A restore has no output, so a missing one is not a difference.
    pub(super) fn compare(&self, actual: Result<Self, Fault>, order: Order) -> Result<(), Difference> {
        let actual = actual.map_err(Difference::Fault)?;
        if let (Some(expected), Some(actual)) = (&self.output, actual.output)
            && *expected != actual
        {
            return Err(Difference::Output { expected: expected.clone(), actual });
        }
        if !is_permutation(&self.snapshot, &actual.snapshot) {
            return Err(Difference::State { expected: self.snapshot.clone(), actual: actual.snapshot });
        }
        if order == Order::Significant && self.snapshot != actual.snapshot {
            return Err(Difference::Order);
        }
        if self.next_expiry != actual.next_expiry {
            return Err(Difference::Expiry { expected: self.next_expiry, actual: actual.next_expiry });
        }
        Ok(())
    }
}

/// Whether two snapshots have the same bytes in any order, as those of equal `HashMap`s do.
///
/// A snapshot's structure is unknown, so this also accepts some unequal states, such as two swapped balances. Those
/// fail once they lead to different outputs.
pub(super) fn is_permutation(one: &[u8], other: &[u8]) -> bool {
    let histogram = |bytes: &[u8]| {
        let mut counts = [0_u64; 256];
        for byte in bytes {
            counts[usize::from(*byte)] += 1;
        }
        counts
    };
    one == other || histogram(one) == histogram(other)
}
