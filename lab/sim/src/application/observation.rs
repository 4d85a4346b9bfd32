//! The inputs of a state machine, and what can be observed of it after each.

use core::any::Any;
use core::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::machine::user::{Control, ReplicaInfo, UserMachine, decode_output};
use quorumscope_core::machine::{Fingerprint, RawStateMachine as _, StateMachine, encoding};
use quorumscope_core::types::{LogIndex, NodeId, WallTime};

/// A hash map with two entries repeats its order about every second time, but never this often in a row.
const ORDER_PROBES: u32 = 64;

/// The application's code, apart from its command generator.
pub(super) struct Application<S> {
    pub(super) factory: Arc<dyn Fn() -> S + Send + Sync>,
    pub(super) invariants: Vec<Arc<Invariant<S>>>,
    /// The cluster and the old version, in the run of an upgrade.
    pub(super) cluster: Option<(ReplicaInfo, OldFactory)>,
    /// Whether the protocol signs snapshots and results, so that their bytes must be equal.
    pub(super) is_signed: bool,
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
    /// A real node would stop, or fail to take a snapshot, with this message.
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
    pub(super) fn new_instance(&self) -> UserMachine {
        match &self.cluster {
            Some((replica, _)) => UserMachine::in_cluster((self.factory)(), replica.clone()),
            None => UserMachine::new((self.factory)()).with_signed_snapshots(self.is_signed),
        }
    }

    /// A new instance of the old version, in the run of an upgrade.
    pub(super) fn new_old_version_instance(&self) -> Option<UserMachine> {
        self.cluster.as_ref().map(|(replica, factory)| factory(replica.clone()))
    }

    /// Compares a machine whose last step returned `output` with the expected observation. A restore has no output, so a
    /// missing one is not a difference.
    pub(super) fn compare(
        &self,
        expected: &Observation,
        machine: &UserMachine,
        output: Option<Bytes>,
    ) -> Result<(), Difference> {
        let actual = self.observe(machine, output).map_err(Difference::Fault)?;
        if let (Some(expected), Some(actual)) = (&expected.output, actual.output)
            && !self.is_same_output(expected, &actual)
        {
            return Err(Difference::Output { expected: expected.clone(), actual });
        }
        if !is_permutation(&expected.snapshot, &actual.snapshot) {
            return Err(Difference::State { expected: expected.snapshot.clone(), actual: actual.snapshot });
        }
        if expected.next_expiry != actual.next_expiry {
            return Err(Difference::Expiry { expected: expected.next_expiry, actual: actual.next_expiry });
        }
        self.compare_order(&expected.snapshot, actual.snapshot)
    }

    /// Whether two results differ at most in the order of a hash table, and the protocol allows that.
    pub(super) fn is_same_output(&self, first: &[u8], second: &[u8]) -> bool {
        if first == second {
            return true;
        }
        if self.is_signed || !is_permutation(first, second) {
            return false;
        }

        let decode = |result| decode_output::<S>(result).and_then(Result::ok);
        let encoded = encoding::encode(&decode(first));
        let keeps_order = (0..ORDER_PROBES).all(|_| encoding::encode(&decode(first)) == encoded);
        !keeps_order && Fingerprint::of(&decode(first)) == Fingerprint::of(&decode(second))
    }

    /// Compares two snapshots that have the same bytes in some order.
    fn compare_order(&self, expected: &Bytes, mut actual: Bytes) -> Result<(), Difference> {
        if *expected == actual {
            return Ok(());
        }
        let must_be_equal = self.is_signed || (self.keeps_order(expected) && self.keeps_order(&actual));
        if !must_be_equal {
            if self.restored_instance(expected).fingerprint() == self.restored_instance(&actual).fingerprint() {
                return Ok(());
            }
            // A message names the first difference, which should not be the harmless one of a hash table.
            let copies = (0..ORDER_PROBES).map(|_| self.restored_instance(&actual).snapshot());
            let common_prefix_length = |copy: &Bytes| copy.iter().zip(expected).take_while(|(a, b)| a == b).count();
            actual = copies.filter(|copy| copy != expected).max_by_key(common_prefix_length).unwrap_or(actual);
        }
        Err(Difference::Order { expected: expected.clone(), actual })
    }

    /// Whether the order of a snapshot's bytes survives a restore. It does not if the state has a `HashMap`.
    fn keeps_order(&self, snapshot: &Bytes) -> bool {
        (0..ORDER_PROBES).all(|_| self.restored_instance(snapshot).snapshot() == snapshot)
    }

    /// A new instance that has restored `snapshot`. It remembers a failed restore, which a comparison reports.
    pub(super) fn restored_instance(&self, snapshot: &[u8]) -> UserMachine {
        let mut machine = self.new_instance();
        let _ = machine.restore(snapshot);
        machine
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
            match std::panic::catch_unwind(AssertUnwindSafe(|| invariant(state))) {
                Ok(result) => result.map_err(Fault::Invariant)?,
                Err(payload) => return Err(Fault::Invariant(panic_message(&*payload).into())),
            }
        }
        Ok(())
    }
}

impl<S> Clone for Application<S> {
    fn clone(&self) -> Self {
        Self {
            factory: Arc::clone(&self.factory),
            invariants: self.invariants.clone(),
            cluster: self.cluster.clone(),
            is_signed: self.is_signed,
        }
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

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    if let Some(message) = payload.downcast_ref::<String>() {
        return message;
    }
    payload.downcast_ref::<&str>().copied().unwrap_or("it panicked")
}

/// Whether two snapshots have the same bytes in any order.
pub(super) fn is_permutation(first: &[u8], second: &[u8]) -> bool {
    let histogram = |bytes: &[u8]| {
        let mut counts = [0_u64; 256];
        for byte in bytes {
            counts[usize::from(*byte)] += 1;
        }
        counts
    };
    first == second || histogram(first) == histogram(second)
}
