//! A simulated node's state machine: the same `UserMachine` as on a real node, with every step checked.
//!
//! Clients receive an output's `Debug` text in the built-in machines' result format, so that a trace is readable
//! without the application's types.

#![allow(clippy::disallowed_types, reason = "a simulation must be `Sync`; one thread runs it, so no lock is contended")]

use core::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use quorumscope_core::machine::any::{AnyMachine, DynMachine, SharedMachine};
use quorumscope_core::machine::kv::CommandResult;
use quorumscope_core::machine::user::{Agreement, Control, split_snapshot};
use quorumscope_core::machine::{InvalidSnapshot, RawStateMachine as _, StateMachine};
use quorumscope_core::types::{Digest, LogIndex, NodeId, TimeDelta, WallTime};

use super::calendar::Calendar;
use super::checker::{Checker, NodeMachine};
use super::observation::Input;
use crate::sim::MachineFactory;

/// The checker of a run, which all its replicas share.
pub(super) struct SharedChecker<S>(Arc<Mutex<Checker<S>>>);

struct Replica<S> {
    checker: SharedChecker<S>,
    state: Mutex<NodeMachine>,
    /// A copy of the machine's failure that can be borrowed without the lock.
    failure: OnceLock<String>,
}

impl<S: StateMachine<Command: Debug, Output: Debug>> SharedChecker<S> {
    pub(super) fn new(checker: Checker<S>) -> Self {
        Self(Arc::new(Mutex::new(checker)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Checker<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A factory of replicas that report to this checker.
    pub(super) fn factory(&self) -> MachineFactory {
        let checker = Self(Arc::clone(&self.0));
        Arc::new(move |node| {
            let state = checker.lock().start(node);
            AnyMachine::User(checker.new_replica(state))
        })
    }

    fn new_replica(&self, state: NodeMachine) -> SharedMachine {
        let checker = Self(Arc::clone(&self.0));
        SharedMachine(Arc::new(Replica { checker, state: Mutex::new(state), failure: OnceLock::new() }))
    }
}

impl<S: StateMachine<Command: Debug, Output: Debug>> Replica<S> {
    fn lock_state(&self) -> MutexGuard<'_, NodeMachine> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn step(&self, input: &Input) -> Option<String> {
        let mut state = self.lock_state();
        let output_text = self.checker.lock().step(&mut state, input);
        if let Some(failure) = state.machine.failure() {
            self.failure.get_or_init(|| failure.into());
        }
        output_text
    }
}

impl<S: StateMachine<Command: Debug, Output: Debug>> DynMachine for Replica<S> {
    fn apply(&self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        let log_time = self.lock_state().calendar.date_of(log_time);
        let input = match decode_control(command) {
            Some((from, control)) => Input::Control { index, log_time, from, control },
            None => Input::Command { index, log_time, command: Bytes::copy_from_slice(command) },
        };
        CommandResult::Value(self.step(&input)).encode()
    }

    fn digest(&self) -> Digest {
        self.lock_state().machine.digest()
    }

    fn snapshot(&self) -> Bytes {
        let state = self.lock_state();
        let header = [state.step_count as u64, state.calendar.offset.0].map(u64::to_le_bytes);
        [header.as_flattened(), &state.machine.snapshot()].concat().into()
    }

    fn restore(&self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        let (step_count, calendar, snapshot) = split_header(bytes).ok_or(InvalidSnapshot)?;
        let mut state = self.lock_state();
        state.step_count = step_count;
        state.calendar = calendar;
        state.was_restored = true;
        let result = state.machine.restore(snapshot);
        self.checker.lock().check_restored(&state);
        result
    }

    fn freeze(&self) -> SharedMachine {
        let state = self.lock_state();
        let machine = state.machine.freeze().expect("a `UserMachine` always has a frozen copy");
        self.checker.new_replica(NodeMachine { machine, ..*state })
    }

    fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    fn advance(&self, log_time: WallTime) {
        if self.next_expiry().is_some_and(|due| due <= log_time) {
            let date = self.lock_state().calendar.date_of(log_time);
            self.step(&Input::Expiry(date));
        }
    }

    fn next_expiry(&self) -> Option<WallTime> {
        let state = self.lock_state();
        state.machine.next_expiry().map(|due| state.calendar.log_time_of(due))
    }
}

/// Encodes a control command with its sender, whom a real node recognizes by the client ID.
pub(super) fn encode_control(from: NodeId, control: &Control) -> Bytes {
    [&control.encode()[..], &from.0.to_le_bytes()].concat().into()
}

fn decode_control(payload: &[u8]) -> Option<(NodeId, Control)> {
    let (control, from) = payload.split_last_chunk()?;
    Some((NodeId(u32::from_le_bytes(*from)), Control::decode(control)?))
}

/// The agreement that a replica has applied.
pub(super) fn applied_agreement(replica: &AnyMachine) -> Option<Agreement> {
    let AnyMachine::User(replica) = replica else { return None };
    let bytes = replica.0.snapshot();
    let (_, _, snapshot) = split_header(&bytes)?;
    Some(split_snapshot(snapshot)?.0)
}

/// A replica's snapshot starts with the number of its steps, so that the checker knows which state to expect after a
/// restore, and with its calendar.
fn split_header(bytes: &[u8]) -> Option<(usize, Calendar, &[u8])> {
    let (step_count, after_step_count) = bytes.split_first_chunk()?;
    let (offset, snapshot) = after_step_count.split_first_chunk()?;
    let calendar = Calendar { offset: TimeDelta(u64::from_le_bytes(*offset)) };
    Some((usize::try_from(u64::from_le_bytes(*step_count)).ok()?, calendar, snapshot))
}
