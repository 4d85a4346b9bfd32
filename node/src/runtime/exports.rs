//! Exports a state on disk when the protocol needs it for a peer.
//!
//! The state is pinned on the machine's thread, and written to a file on another. One export is made at a time, and all
//! peers that are behind share it.

use std::sync::Arc;

use quorumscope_core::executor::StopReason;
use quorumscope_core::machine::user::{DiskMachine, PinnedState, Scope};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{MonoTime, TimeDelta};
use tokio::sync::oneshot;

use super::Replica;
use super::protocols::NativeProtocol;
use crate::os::lock;
use crate::storage::disk::{ExportError, StateDirs, Transfers};

/// How long an export waits for a quorum to confirm its state. The quorum may need the very peer that is behind.
const CONFIRMATION_TIMEOUT: TimeDelta = TimeDelta::from_secs(3);

/// How long an export is kept without a transfer, for a peer that restarts.
const UNUSED_TIMEOUT: TimeDelta = TimeDelta::from_secs(5);

/// The pause after a failed export.
const RETRY_DELAY: TimeDelta = TimeDelta::from_secs(30);

/// The settings of a replica whose state is on disk.
#[derive(Debug)]
pub struct OnDiskOptions {
    pub dirs: StateDirs,
    /// The memory for the log that is retained for peers, in bytes.
    pub retained_log_bytes: u64,
    /// The memory for entries that wait for the disk or the state machine, in bytes.
    pub backlog_bytes: u64,
}

#[derive(Debug)]
pub(super) struct Exports {
    transfers: Arc<Transfers>,
    stage: ExportStage,
    /// When a transfer last used the offered export.
    last_used: MonoTime,
    /// Why the last export has failed, while a peer still needs one.
    pub(super) error: Option<String>,
}

#[derive(Debug)]
enum ExportStage {
    Idle { not_before: MonoTime },
    Pinning,
    Writing(oneshot::Receiver<Result<Snapshot, ExportError>>),
    Confirming { export: Arc<Snapshot>, deadline: MonoTime },
}

impl Exports {
    /// Whether a transfer holds a reference to the offered export.
    fn is_in_transfer(&self) -> bool {
        lock(&self.transfers.offer).export.as_ref().is_some_and(|export| Arc::strong_count(export) > 1)
    }

    /// Withdraws the offered export. Closing a large file blocks, so another thread does that.
    fn withdraw(&self) {
        if let Some(export) = lock(&self.transfers.offer).export.take() {
            tokio::task::spawn_blocking(move || drop(export));
        }
    }
}

impl<P: NativeProtocol> Replica<P> {
    pub(super) fn keep_state_on_disk(&mut self, options: OnDiskOptions) {
        let transfers = Arc::new(Transfers::new(options.dirs, self.disk.clone()));
        self.executor.configure(|protocol| protocol.spool_to(transfers.clone()));
        self.executor.set_backlog_limit(options.backlog_bytes);
        self.driver.limit_retained_log(options.retained_log_bytes);
        let stage = ExportStage::Idle { not_before: MonoTime(0) };
        self.state.exports = Some(Exports { transfers, stage, last_used: MonoTime(0), error: None });
    }

    /// Advances the export by one stage. Called during periodic maintenance.
    pub(super) fn poll_exports(&mut self, now: MonoTime) {
        let Some(exports) = &mut self.state.exports else { return };
        if let Some(error) = exports.transfers.failure.get() {
            return self.executor.halt(StopReason::Storage(error.to_string()));
        }
        self.driver.set_peer_catching_up(self.executor.protocol().is_peer_catching_up());

        let is_requested = std::mem::take(&mut lock(&exports.transfers.offer).is_requested);
        if exports.is_in_transfer() {
            exports.last_used = now;
        }
        if is_requested || now - exports.last_used > UNUSED_TIMEOUT {
            exports.withdraw();
        }

        match &mut exports.stage {
            ExportStage::Idle { not_before } if is_requested && now >= *not_before => {
                lock(&exports.transfers.offer).has_failed = false;
                exports.stage = ExportStage::Pinning;
                self.with_machine(|machine, _| machine.get::<DiskMachine>().map(DiskMachine::pin), Self::on_pinned);
            }
            ExportStage::Idle { not_before } if now > *not_before + UNUSED_TIMEOUT => exports.error = None,
            ExportStage::Idle { .. } | ExportStage::Pinning => {}
            ExportStage::Writing(result_receiver) => match result_receiver.try_recv() {
                Ok(Ok(export)) => {
                    tracing::info!(index = export.meta.index.0, bytes = export.data.len(), "exported the state");
                    exports.error = None;
                    exports.stage =
                        ExportStage::Confirming { export: export.into(), deadline: now + CONFIRMATION_TIMEOUT };
                }
                Ok(Err(ExportError::File(error))) => {
                    self.on_export_failed(format!(
                        "the export cannot be written: {error}; the disk needs space for a copy"
                    ));
                }
                Ok(Err(ExportError::Application(reason))) => self.on_export_failed(reason),
                Err(_) => {}
            },
            ExportStage::Confirming { export, deadline } => {
                // A diverged state that spread to a peer could outvote the correct one.
                let may_send = match &self.state.verification {
                    Some(verification) => {
                        let agreement = &verification.borrow().agreement;
                        let is_overdue = now >= *deadline && agreement.disputed_index().is_none();
                        is_overdue || agreement.is_confirmed(Scope::State, export.meta.index)
                    }
                    None => true,
                };
                if may_send {
                    lock(&exports.transfers.offer).export = Some(Arc::clone(export));
                    exports.last_used = now;
                    exports.stage = ExportStage::Idle { not_before: now };
                }
            }
        }
    }

    /// Pauses the exports. The node's own data is intact, so it keeps running.
    fn on_export_failed(&mut self, reason: String) {
        let Some(exports) = &mut self.state.exports else { return };
        tracing::error!(reason, "cannot export the state for a peer");
        self.monitor.counters.snapshot_failures += 1;
        lock(&exports.transfers.offer).has_failed = true;
        exports.stage = ExportStage::Idle { not_before: self.clock.now().mono + RETRY_DELAY };
        exports.error = Some(reason);
    }

    /// Starts to write the state. If it cannot be sent, the protocol's next request pins a later one.
    fn on_pinned(&mut self, state: Option<Result<PinnedState, String>>) {
        let Some(exports) = &mut self.state.exports else { return };
        exports.stage = ExportStage::Idle { not_before: MonoTime(0) };
        let state = match state {
            Some(Ok(state)) => state,
            Some(Err(reason)) => return self.on_export_failed(reason),
            None => return,
        };
        let index = state.applied.index;
        let Some(meta) = self.executor.committed_meta(index) else { return };
        if !self.executor.protocol().may_export(index) {
            return;
        }
        if let Some(verification) = &self.state.verification {
            verification.send_if_modified(|verification| verification.request_confirmation(index));
        }

        let (sender, result_receiver) = oneshot::channel();
        exports.stage = ExportStage::Writing(result_receiver);
        let transfers = Arc::clone(&exports.transfers);
        tokio::task::spawn_blocking(move || drop(sender.send(transfers.write_export(meta, state))));
    }
}
