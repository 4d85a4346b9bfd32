//! The failures of a state machine test.

use core::fmt;

use quorumscope_core::machine::StateMachine;
use quorumscope_core::record::Record;
use quorumscope_core::types::NodeId;

use crate::scenario::Scenario;
use crate::trace::{self, Header};

/// The check that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureKind {
    /// The same commands produced different outputs or states.
    Determinism,
    /// A snapshot does not reproduce the state that it was taken from.
    Snapshot,
    /// Before its activation, the new version behaves differently from the old one, or it is never activated.
    Upgrade,
    /// An expiry time is truncated, or has the wrong unit.
    Expiry,
    /// One of the application's invariants does not hold.
    Invariant,
    /// The state machine panicked, or its state or output cannot be serialized.
    Fatal,
    /// A command was applied twice, or a client did not receive its command's output. This is a bug in Quorumscope.
    ExactlyOnce,
    /// The protocol violated one of its own properties. This is a bug in Quorumscope.
    Protocol,
    /// The test itself is invalid. For example, the factory shares its state, or no command was applied.
    Setup,
}

impl FailureKind {
    /// The name of the violated property, in messages and traces.
    pub(super) fn property(self) -> &'static str {
        match self {
            Self::Determinism => "Determinism",
            Self::Snapshot => "Snapshot round trip",
            Self::Upgrade => "Rolling upgrade",
            Self::Expiry => "Expiry time",
            Self::Invariant => "Application invariant",
            Self::Fatal => "No panic or encoding error",
            Self::ExactlyOnce => "Exactly-once execution",
            Self::Protocol => "Protocol correctness",
            Self::Setup => "Valid test setup",
        }
    }
}

/// A failed check within a run.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) kind: FailureKind,
    /// The node whose step exposed the failure.
    pub(super) node: Option<NodeId>,
    pub(super) detail: String,
}

impl Finding {
    pub(super) fn new(kind: FailureKind, detail: String) -> Self {
        Self { kind, node: None, detail }
    }
}

/// The first failure of a [`StateMachineTest`](super::StateMachineTest).
///
/// Its message says what failed and how to repeat it. `Debug` prints the same message, for `unwrap` and `?` in tests.
#[derive(Clone, thiserror::Error)]
#[error("{message}")]
pub struct TestFailure {
    kind: FailureKind,
    message: String,
    run: Option<Box<FailedRun>>,
}

#[derive(Clone)]
struct FailedRun {
    seed: u64,
    header: Header,
    records: Vec<Record>,
}

impl TestFailure {
    /// A failure that prevents a run from starting.
    pub(super) fn setup<S: StateMachine>(detail: String) -> Self {
        Self { kind: FailureKind::Setup, message: format!("cannot test {}: {detail}", S::name()), run: None }
    }

    /// A failure in a run of `scenario`, which was generated for this number of commands.
    pub(super) fn in_run<S: StateMachine>(
        finding: &Finding,
        scenario: &Scenario,
        commands: u32,
        records: Vec<Record>,
    ) -> Self {
        let protocol = scenario.protocol;
        let nodes = scenario.nodes.len();
        let seed = scenario.seed;
        let message = format!(
            "{name} failed the check \"{property}\" under {protocol_name} with seed {seed}:\n{detail}\n\
             repeat: .protocol(ProtocolName::{protocol:?}).nodes({nodes}).commands({commands}).seeds({seed}..{end})",
            name = S::name(),
            property = finding.kind.property(),
            protocol_name = protocol.name(),
            detail = finding.detail,
            end = seed + 1,
        );
        // The header has no scenario, because only this program could replay it.
        let header = Header::recording(protocol.name(), &scenario.name);
        Self { kind: finding.kind, message, run: Some(Box::new(FailedRun { seed, header, records })) }
    }

    /// The check that failed.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        self.kind
    }

    /// The seed of the failed run; `None` if no run could start.
    #[must_use]
    pub fn seed(&self) -> Option<u64> {
        self.run.as_ref().map(|run| run.seed)
    }

    /// The contents of a `.qs-trace` file with the run up to the failure; `None` if no run could start.
    ///
    /// The page and `quorumscope trace` open the file. It shows commands and outputs as their `Debug` text.
    #[must_use]
    pub fn trace(&self) -> Option<String> {
        self.run.as_ref().map(|run| trace::write(run.header.clone(), &run.records))
    }
}

impl fmt::Debug for TestFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
