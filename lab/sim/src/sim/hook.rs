//! The hook through which the simulator observes a node's executor.

use std::collections::VecDeque;
use std::hash::{Hash as _, Hasher as _};

use quorumscope_core::digest::DigestChain;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::executor::{ApplyHook, DurableExecutor, Hook, LogApplier as _, StopReason};
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::protocol::{ApplyResult, Protocol};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{LogIndex, RecordId, Term};

use super::count::FirstExecution;
use super::machine::SimMachine;

/// The executor of a simulated node.
pub(crate) type SimExecutor<P> = DurableExecutor<P, SimMachine, SimHook>;

/// Something that the executor did and that its outbox does not show.
#[derive(Clone, Debug)]
pub(super) enum Observation {
    /// The state machine applied an entry. `first_execution` is set if no node had applied it before.
    Entry {
        index: LogIndex,
        term: Term,
        first_execution: Option<FirstExecution>,
    },
    /// The state machine finished a batch of entries, whose results have this digest.
    Applied {
        through: LogIndex,
        results: u64,
    },
    /// The state machine restored the snapshot at this index.
    Restored(LogIndex),
    /// Too many messages were waiting for a write, and this one was dropped.
    Dropped(RecordId),
    Halted(StopReason),
}

/// Collects observations, which the simulator takes after each effect.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimHook {
    pub(super) observations: VecDeque<Observation>,
    /// The highest index that any node has applied.
    pub(super) highest_applied: LogIndex,
    /// The results of the current batch.
    results: DigestChain,
}

impl<P: Protocol> Hook<P, SimMachine> for SimHook {
    fn on_dropped(&mut self, message: RecordId) {
        self.observations.push_back(Observation::Dropped(message));
    }

    fn on_applied(&mut self, through: LogIndex, _: &SimMachine) {
        let results = std::mem::take(&mut self.results).finish();
        self.observations.push_back(Observation::Applied { through, results });
    }

    fn on_halted(&mut self, reason: &StopReason) {
        self.observations.push_back(Observation::Halted(reason.clone()));
    }
}

impl ApplyHook<SimMachine> for SimHook {
    fn apply(&mut self, machine: &mut SimMachine, entry: EntryRef<'_>) -> Option<ApplyResult> {
        // An edge does not count, because its state is partial.
        let is_first = entry.index > self.highest_applied && machine.0.subscription().is_none();
        let mut first_execution =
            if is_first { Some(FirstExecution::before_applying(&machine.0, entry.log_time)) } else { None };
        let applied = machine.apply(entry);
        if let Some(ApplyResult { result, .. }) = &applied {
            result.hash(&mut self.results);
            if let Some(first_execution) = &mut first_execution {
                first_execution.response = Some(result.clone());
            }
        }
        if machine.failure().is_none() {
            self.observations.push_back(Observation::Entry { index: entry.index, term: entry.term, first_execution });
        }
        applied
    }

    fn restore(&mut self, machine: &mut SimMachine, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        machine.restore(snapshot)?;
        self.observations.push_back(Observation::Restored(snapshot.meta.index));
        Ok(())
    }
}
