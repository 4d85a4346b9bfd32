//! The event loop's view of a state machine on another thread.

use std::cell::OnceCell;

use bytes::Bytes;
use quorumscope_core::conviction::Conviction;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::machine::session::SessionResponse;
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, WallTime};

use crate::runtime::Machine;

/// A stand-in for the state machine in the executor. It is computed after every batch, so each field must be cheap.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct MachineSummary {
    next_expiry: Option<WallTime>,
    /// Whether to hide `next_expiry` from the protocol. Only the event loop sets it.
    pub(super) is_expiry_suspended: bool,
    convicted: Vec<Conviction>,
    failure: OnceCell<String>,
    format: u8,
}

impl MachineSummary {
    pub(super) fn from_machine(machine: &Machine) -> Self {
        Self {
            next_expiry: machine.next_expiry(),
            is_expiry_suspended: false,
            convicted: machine.convictions().to_vec(),
            failure: match machine.failure() {
                Some(failure) => OnceCell::from(failure.to_owned()),
                None => OnceCell::new(),
            },
            format: machine.format(),
        }
    }

    /// Records a failure that stops the node, because the event loop has used the summary as if it were the state.
    fn record_misuse(&self) {
        self.failure.get_or_init(|| "the event loop accessed a state machine on another thread; report a bug".into());
    }
}

impl LogApplier for MachineSummary {
    fn apply(&mut self, _: EntryRef<'_>) -> Option<ApplyResult> {
        self.record_misuse();
        None
    }

    fn read(&self, query: &[u8]) -> Bytes {
        let response = if query.is_empty() { SessionResponse::Result(Bytes::new()) } else { SessionResponse::NotHere };
        response.encode()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        self.record_misuse();
        (Digest(0), Bytes::new())
    }

    /// Called only at startup, after the machine has restored the same snapshot.
    fn restore(&mut self, _: &Snapshot) -> Result<(), InvalidSnapshot> {
        Ok(())
    }

    fn next_expiry(&self) -> Option<WallTime> {
        if self.is_expiry_suspended { None } else { self.next_expiry }
    }

    fn convictions(&self) -> &[Conviction] {
        &self.convicted
    }

    fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    fn format(&self) -> u8 {
        self.format
    }
}
