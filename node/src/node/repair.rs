//! Keeps a Byzantine cluster repairable while its state cannot be saved, and resumes it after the repair.
//!
//! `runtime::failed_snapshots` explains why requests are restricted.

use std::time::Duration;

use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::UserMachine;
use tokio::time::{Instant, sleep};

use super::agreement::MAX_EMPTY_COMMANDS;
use super::error::Rejection;
use super::handle::Connection;
use crate::runtime::handle::Command;
use crate::runtime::verification::Verification;

/// The minimum interval at which a restricted node tries to save its state.
const MIN_TRIAL_INTERVAL: Duration = Duration::from_millis(500);

/// The interval is also at least this multiple of a trial's duration, because commands wait for a trial.
const TRIAL_INTERVAL_FACTOR: u32 = 10;

impl Connection {
    /// Rejects a request whose log entry may be needed for a repair. Reads and commands that add data are restricted first.
    pub(super) fn check_window(&self, is_restricted_first: bool) -> Result<(), Rejection> {
        if !self.config.cluster.protocol.is_byzantine() {
            return Ok(());
        }
        let failed = &self.verification.borrow().failed_checkpoints;
        if failed.admits_only_repairs() || (is_restricted_first && failed.restricts_requests()) {
            return Err(Rejection::Snapshot(format!(
                "{} checkpoints in a row have failed, so the remaining log entries are reserved for `propose_repair`: {}",
                failed.count, failed.reason
            )));
        }
        Ok(())
    }

    /// Brings a restricted node to its next checkpoint once the state can be saved. That checkpoint lifts the restriction.
    pub(super) async fn resume_after_repairs(&self) {
        let mut changes = self.verification.subscribe();
        // A state may pass the trial and still fail at the checkpoint. Repeating that would use up the window.
        let mut attempted_change = None;
        loop {
            let is_restricted = |verification: &Verification| {
                verification.has_started && verification.failed_checkpoints.restricts_requests()
            };
            drop(changes.wait_for(is_restricted).await);
            let last_change = changes.borrow().agreement.last_change_index();

            let start = Instant::now();
            let is_repaired = attempted_change != Some(last_change) && self.can_save().await;
            let trial_duration = start.elapsed();
            if is_repaired {
                attempted_change = Some(last_change);
                self.advance_to_next_checkpoint().await;
            }
            sleep(MIN_TRIAL_INTERVAL.max(trial_duration * TRIAL_INTERVAL_FACTOR)).await;
        }
    }

    async fn can_save(&self) -> bool {
        let trial = self.machine.call(|machine, _| {
            machine.get::<Sessions<UserMachine>>().is_some_and(|sessions| sessions.machine().can_save())
        });
        trial.await.unwrap_or(false)
    }

    /// Proposes empty commands until a checkpoint has been saved, or has failed.
    async fn advance_to_next_checkpoint(&self) {
        let failure_count = || self.verification.borrow().failed_checkpoints.count;
        let count_before = failure_count();
        for _ in 0..MAX_EMPTY_COMMANDS {
            if count_before == 0 || failure_count() != count_before {
                return;
            }
            self.apply_internal(Command::barrier()).await;
        }
    }
}
