//! Keeps an application's unconfirmed state out of its snapshots.
//!
//! A snapshot of a diverged state would replace the log, from which a corrected binary can recover. So under Raft and
//! Paxos, a finished snapshot waits until a quorum has confirmed its state. A Byzantine protocol does that by itself.

use std::collections::BTreeSet;

use quorumscope_core::machine::user::{Agreement, Scope};
use quorumscope_core::types::LogIndex;

use super::Replica;
use super::failed_snapshots::FailedCheckpoints;
use super::protocols::NativeProtocol;

/// An application's version and checks, shared by its state machine, event loop, reporter and handles.
#[derive(Debug, Default)]
pub struct Verification {
    /// The state machine's agreement, as of its last change.
    pub agreement: Agreement,
    /// Whether this binary's version is active, so that its commands need no conversion.
    pub is_version_active: bool,
    /// Whether a quorum has confirmed the state with which the node started.
    pub has_started: bool,
    /// Why this node's latest rehearsal of its migration has failed.
    pub rehearsal_error: Option<String>,
    /// If the operator has requested an activation, the index of the last cancellation before that.
    pub activation_requested_after: Option<LogIndex>,
    /// The index at which the state machine has found its results to differ, which makes it fail.
    pub diverged_at: Option<LogIndex>,
    /// The index of the last snapshot or command that needed a confirmation, or 0.
    pub requested_index: LogIndex,
    /// The shapes of this node's commands that a Byzantine quorum has been seen to decode.
    pub confirmed_shapes: BTreeSet<u64>,
    /// The checkpoints that a Byzantine replica has failed to save since its last successful one.
    pub failed_checkpoints: FailedCheckpoints,
}

impl Verification {
    /// Why this binary's version is not active, if a rehearsal has failed or an activation was cancelled.
    pub fn upgrade_error(&self) -> Option<String> {
        if self.is_version_active {
            return None;
        }
        self.rehearsal_error.clone().or_else(|| self.agreement.cancellation_reason())
    }

    /// Asks for the confirmation of the state at `index`. Returns whether the request is new.
    pub fn request_confirmation(&mut self, index: LogIndex) -> bool {
        let is_new = index > self.requested_index;
        self.requested_index = self.requested_index.max(index);
        is_new
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Passes the finished snapshot to the protocol, if its state is confirmed.
    pub(super) fn adopt_confirmed_snapshot(&mut self) {
        let Some(index) = self.state.unconfirmed_snapshot.as_ref().map(|snapshot| snapshot.index) else { return };
        if let Some(verification) = &self.state.verification {
            verification.send_if_modified(|verification| verification.request_confirmation(index));
            let agreement = &verification.borrow().agreement;
            // A check needs space in the log, which only this snapshot can free.
            let is_forced = self.disk.is_stalled() && agreement.disputed_index().is_none();
            if !agreement.is_confirmed(Scope::State, index) && !is_forced {
                return;
            }
        }
        if let Some(snapshot) = self.state.unconfirmed_snapshot.take() {
            self.has_input = true;
            self.executor.on_snapshot_made(snapshot);
        }
    }
}
