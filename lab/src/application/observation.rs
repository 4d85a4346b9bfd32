//! The inputs of a state machine, and what can be observed of it after each.

use core::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::machine::user::{Control, ReplicaInfo, UserMachine};
use quorumscope_core::machine::{RawStateMachine as _, StateMachine};
use quorumscope_core::types::{LogIndex, NodeId, WallTime};

/// A hash map with two entries repeats its order about every second time, but never this often in a row.
const ORDER_PROBES: u32 = 64;

/// The application's code, apart from its command generator.
pub(super) struct Application<S> {
    pub(super) factory: Arc<dyn Fn() -> S + Send + Sync>,
    pub(super) invariants: Vec<Arc<Invariant<S>>>,
    /// The cluster and the old version, in the run of an upgrade.
    pub(super) cluster: Option<(ReplicaInfo, OldFactory)>,
}

pub(super) type OldFactory = Arc<dyn Fn(ReplicaInfo) -> UserMachine + Send + Sync>;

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
    Control {
        index: LogIndex,
        log_time: WallTime,
        from: NodeId,
        control: Control,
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
    Order {
        expected: Bytes,
        actual: Bytes,
    },
    Expiry {
        expected: Option<WallTime>,
        actual: Option<WallTime>,
    },
}

impl<S: StateMachine> Application<S> {
    /// A new instance in the initial state.
    pub(super) fn instance(&self) -> UserMachine {
        match &self.cluster {
            Some((replica, _)) => UserMachine::in_cluster((self.factory)(), replica.clone()),
            None => UserMachine::new((self.factory)()),
        }
    }

    /// A new instance of the old version, in the run of an upgrade.
    pub(super) fn old_instance(&self) -> Option<UserMachine> {
        self.cluster.as_ref().map(|(replica, factory)| factory(replica.clone()))
    }

    /// Whether the order of a snapshot's bytes survives a restore, and so is part of the state. It does not if a
    /// hand-written `save` iterates over a `HashMap`.
    pub(super) fn keeps_order(&self, snapshot: &Bytes) -> bool {
        (0..ORDER_PROBES).all(|_| {
            let mut machine = self.instance();
            machine.restore(snapshot).is_ok() && machine.snapshot() == snapshot
        })
    }

    /// Observes a machine whose last step returned `output`, and checks the invariants.
    pub(super) fn observe(&self, machine: &UserMachine, output: Option<Bytes>) -> Result<Observation, Fault> {
        let snapshot = machine.snapshot();
        if let Some(reason) = machine.failure() {
            return Err(Fault::Fatal(reason.into()));
        }
        // New fields have no meaning before their version is active.
        if machine.version() == Some(S::VERSION)
            && let Some(state) = machine.state::<S>()
        {
            self.check_invariants(state)?;
        }
        Ok(Observation { output, snapshot, next_expiry: machine.next_expiry() })
    }

    fn check_invariants(&self, state: &S) -> Result<(), Fault> {
        for invariant in &self.invariants {
            // The run ends after a panic.
            let result = std::panic::catch_unwind(AssertUnwindSafe(|| invariant(state))).unwrap_or_else(|panic| {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                Err(text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("it panicked").into())
            });
            result.map_err(Fault::Invariant)?;
        }
        Ok(())
    }
}

impl<S> Clone for Application<S> {
    fn clone(&self) -> Self {
        Self { factory: Arc::clone(&self.factory), invariants: self.invariants.clone(), cluster: self.cluster.clone() }
    }
}

impl Input {
    pub(super) fn log_time(&self) -> WallTime {
        match self {
            Self::Start => super::calendar::START,
            Self::Command { log_time, .. } | Self::Control { log_time, .. } | Self::Expiry(log_time) => *log_time,
        }
    }

    /// Takes the step. Returns the encoded result of a command.
    pub(super) fn apply(&self, machine: &mut UserMachine) -> Option<Bytes> {
        match self {
            Self::Start => None,
            Self::Command { index, log_time, command } => Some(machine.apply(*index, *log_time, command)),
            Self::Control { index, log_time, from, control } => {
                machine.apply_control(*index, *log_time, *from, control);
                None
            }
            Self::Expiry(log_time) => {
                machine.advance(*log_time);
                None
            }
        }
    }
}

impl Observation {
    /// Compares `actual` with this observation. A restore has no output, so a missing one is not a difference.
    pub(super) fn compare(&self, actual: Result<Self, Fault>) -> Result<(), Difference> {
        let actual = actual.map_err(Difference::Fault)?;
        if let (Some(expected), Some(actual)) = (&self.output, actual.output)
            && *expected != actual
        {
            return Err(Difference::Output { expected: expected.clone(), actual });
        }
        if !is_permutation(&self.snapshot, &actual.snapshot) {
            return Err(Difference::State { expected: self.snapshot.clone(), actual: actual.snapshot });
        }
        if self.next_expiry != actual.next_expiry {
            return Err(Difference::Expiry { expected: self.next_expiry, actual: actual.next_expiry });
        }
        // This comes last, because the caller may tolerate it.
        if self.snapshot != actual.snapshot {
            return Err(Difference::Order { expected: self.snapshot.clone(), actual: actual.snapshot });
        }
        Ok(())
    }
}

/// Whether two snapshots have the same bytes in any order.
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
