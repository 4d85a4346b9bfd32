//! Applies entries within a transaction that borrows the application's database.
//!
//! A [`UserMachine`] outlives every transaction, so it cannot hold one. Instead, the sessions wrap an [`InTransaction`]
//! for the duration of a batch.

use bytes::Bytes;
use quorumscope_base::entry::{EntryRef, Tags};
use quorumscope_base::types::{Digest, LogIndex, WallTime};

use super::UserMachine;
use super::erased::DynTransaction;
use crate::machine::{InvalidSnapshot, RawStateMachine};

/// The receiver of an entry's changes.
pub(super) enum Target<'a> {
    Memory,
    Transaction(&'a mut dyn DynTransaction),
}

/// A [`UserMachine`] whose entries change `target`.
pub(super) struct InTransaction<'a> {
    pub(super) machine: UserMachine,
    pub(super) target: Target<'a>,
}

impl RawStateMachine for InTransaction<'_> {
    fn observe_entry(&mut self, entry: &EntryRef<'_>) {
        self.machine.observe_entry_in(&mut self.target, entry);
    }

    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.machine.apply_in(&mut self.target, index, log_time, command)
    }

    fn advance(&mut self, log_time: WallTime) {
        self.machine.advance_in(&mut self.target, log_time);
    }

    fn digest(&self) -> Digest {
        self.machine.digest()
    }

    fn snapshot(&self) -> Bytes {
        self.machine.snapshot()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        self.machine.restore(bytes)
    }

    fn failure(&self) -> Option<&str> {
        self.machine.failure()
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.machine.next_expiry()
    }

    fn query(&self, command: &[u8]) -> Bytes {
        self.machine.query(command)
    }

    fn lookup(&self, name: &str) -> Option<String> {
        self.machine.lookup(name)
    }

    fn ranges(command: &[u8]) -> Tags {
        UserMachine::ranges(command)
    }

    fn project(&self, ranges: &[u64]) -> Self {
        Self { machine: self.machine.project(ranges), target: Target::Memory }
    }
}
