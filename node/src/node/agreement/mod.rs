//! Connects a node to its state machine's [`Agreement`](quorumscope_core::machine::user::Agreement).
//!
//! A task proposes the commands of the node's [`Reporter`]. Requests wait while the node's state is in doubt. `files`
//! stores what the node needs to verify a replay.

pub(super) mod files;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::driver::{STALL_TIMEOUT, gateway_of, is_internal};
use quorumscope_core::machine::user::{
    AdmissionError, Agreement, Announcement, ReplicaInfo, Reporter, ReporterAction, Scope, command_shapes,
};
use quorumscope_core::quorum::byzantine_quorum;
use quorumscope_core::types::{LogIndex, WallTime};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::error::{Rejection, RequestError, UnknownOutcome};
use super::handle::Connection;
use crate::os::clock::{Clock, unix_now_us};
use crate::runtime::handle::{Command, DEFAULT_TIMEOUT};
use crate::runtime::settings::{RETAINED_ENTRIES, initial_members};
use crate::runtime::verification::Verification;
use crate::setup::config::ReplicaConfig;

/// How long to wait for control commands that should be in flight, if the node can do without them.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(2);

/// The delay after a failure in the background.
const BACKOFF: Duration = Duration::from_millis(100);

/// The maximum number of empty commands after an upgrade or a repair. It covers several Byzantine checkpoints.
pub(super) const MAX_EMPTY_COMMANDS: u32 = 512;

/// The keys of a flattened map are shapes too, so their number needs a limit. Beyond it, the node forgets them all.
const MAX_CONFIRMED_SHAPES: usize = 1 << 16;

/// [`admit`](quorumscope_core::machine::user::admit) for one state machine.
pub(super) type Admit = fn(&Agreement, &[u8]) -> Result<Bytes, AdmissionError>;

pub(super) fn replica_info(config: &ReplicaConfig) -> ReplicaInfo {
    ReplicaInfo {
        cluster: config.cluster.id,
        node: config.node.id,
        voters: initial_members(config).voters,
        is_byzantine: config.cluster.protocol.is_byzantine(),
        epoch: if config.cluster.backup.is_some() { 1 } else { 0 },
        // Any node may sign for the other client IDs.
        sender_of: |client| if is_internal(client) { gateway_of(client) } else { None },
    }
}

impl Connection {
    /// Spawns a task that takes part in upgrades and checks until the node stops.
    pub(super) fn maintain_agreement(self: Arc<Self>, mut announcement: Announcement) {
        if self.config.node.manual_activation {
            announcement = announcement.with_manual_activation();
        }
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = self.replica.failure() => {}
                () = self.run_reporter(announcement) => {}
                _ = self.compact_after_upgrades() => {}
                () = self.resume_after_repairs() => {}
            }
        });
    }

    /// Waits until the node may serve a linearizable read of the entries that it has applied.
    pub(super) async fn wait_until_verified(&self, deadline: Instant) -> Result<(), Rejection> {
        let skipped_index = self.verification.borrow().agreement.last_skipped_index();
        let is_verified = |Verification { agreement, has_started, .. }: &Verification| {
            *has_started
                && agreement.disputed_index().is_none()
                && agreement.is_confirmed(Scope::Outputs, skipped_index)
        };
        if self.wait_until(deadline, is_verified).await? {
            return Ok(());
        }
        let disputed = self.verification.borrow().agreement.disputed_index();
        match disputed {
            Some(index) => Err(Rejection::Diverged { index }),
            None => Err(Rejection::Unavailable),
        }
    }

    /// Whether commands may bypass [`Self::admit`].
    pub(super) fn admits_all(&self) -> bool {
        let verification = self.verification.borrow();
        let Verification { has_started, is_version_active, agreement, .. } = &*verification;
        *has_started && *is_version_active && agreement.disputed_index().is_none() && !agreement.is_activating()
    }

    /// Waits until the node may propose, and converts an encoded command to the active version.
    pub(super) async fn admit(&self, command: &[u8], admit: Admit, deadline: Instant) -> Result<Bytes, Rejection> {
        if !self.verification.borrow().has_started {
            // This reports why a node cannot start, for example because it is not a voter.
            self.unrestricted_barrier(deadline).await?;
        }
        self.wait_until_verified(deadline).await?;
        self.wait_for_activation(deadline).await?;

        let try_admit = |verification: &Verification| admit(&verification.agreement, command);
        if let Ok(admitted) = try_admit(&self.verification.borrow()) {
            return Ok(admitted);
        }

        // The last voter may just have been upgraded.
        self.barrier(deadline).await?;
        let upgrade_deadline = deadline.min(Instant::now() + CONTROL_TIMEOUT);
        self.wait_until(upgrade_deadline, |verification| try_admit(verification).is_ok()).await?;
        self.wait_for_activation(deadline).await?;
        try_admit(&self.verification.borrow()).map_err(|error| match error {
            AdmissionError::Encoding(error) => Rejection::Encoding(error),
            AdmissionError::NeedsUpgrade(reason) => Rejection::NeedsUpgrade(reason),
        })
    }

    /// Waits until no activation is open.
    async fn wait_for_activation(&self, deadline: Instant) -> Result<(), Rejection> {
        if self.wait_until(deadline, |verification| !verification.agreement.is_activating()).await? {
            return Ok(());
        }
        Err(Rejection::Upgrade("the voters are migrating the state to a new version; try again".into()))
    }

    /// See [`Handle::activate_version`](crate::Handle::activate_version). `version` is that of this binary.
    pub(super) async fn activate_version(&self, version: u32, deadline: Instant) -> Result<bool, RequestError> {
        let node = self.config.node.id;
        self.barrier(deadline).await?;
        self.wait_until_verified(deadline).await?;
        if !self.observe().await?.members.is_voter(node) {
            return Err(Rejection::NotAVoter.into());
        }

        // The last voter may just have been upgraded.
        let is_ready = |verification: &Verification| {
            verification.is_version_active || verification.agreement.ready_version() == Some(version)
        };
        if !self.wait_until(deadline.min(Instant::now() + CONTROL_TIMEOUT), is_ready).await? {
            let verification = self.verification.borrow();
            let voters: Vec<_> =
                verification.agreement.voters_blocking_upgrade().iter().map(ToString::to_string).collect();
            let reason = verification.rehearsal_error.clone().unwrap_or_else(|| {
                format!(
                    "version {version} waits for {}; upgrade them, or check their `Status::upgrade_error`",
                    voters.join(", ")
                )
            });
            return Err(Rejection::Upgrade(reason).into());
        }

        let last_cancellation = self.verification.borrow().agreement.last_cancellation_index();
        self.verification.send_modify(|verification| verification.activation_requested_after = Some(last_cancellation));
        let is_cancelled = |agreement: &Agreement| agreement.last_cancellation_index() > last_cancellation;
        let is_decided = |Verification { is_version_active, agreement, .. }: &Verification| {
            let is_waiting_for_others = agreement.has_activation_request(node) && !agreement.is_activating();
            *is_version_active || is_cancelled(agreement) || is_waiting_for_others
        };
        if self.wait_until(deadline, is_decided).await != Ok(true) {
            let cause = self.replica.stop_reason().map_or(UnknownOutcome::TimedOut(None), UnknownOutcome::Stopped);
            return Err(RequestError::OutcomeUnknown(cause));
        }

        let verification = self.verification.borrow();
        if is_cancelled(&verification.agreement) {
            return Err(Rejection::Upgrade(verification.upgrade_error().unwrap_or_default()).into());
        }
        Ok(verification.is_version_active)
    }

    /// The shapes of a command that need [`Self::confirm_shapes`].
    pub(super) fn unconfirmed_shapes(&self, command: &impl Serialize) -> BTreeSet<u64> {
        if !self.config.cluster.protocol.is_byzantine() {
            return BTreeSet::new();
        }
        let mut shapes = command_shapes(command);
        let verification = self.verification.borrow();
        shapes.retain(|shape| !verification.confirmed_shapes.contains(shape));
        shapes
    }

    /// Waits until a quorum has the same result for the command that this replica has applied at `index`.
    ///
    /// A Byzantine replica skips a command that it cannot decode. If a release has changed the command type without
    /// raising the version, the local result alone could acknowledge a command that the cluster has skipped.
    pub(super) async fn confirm_shapes(
        &self,
        shapes: BTreeSet<u64>,
        index: LogIndex,
        deadline: Instant,
    ) -> Result<(), UnknownOutcome> {
        self.verification.send_if_modified(|verification| verification.request_confirmation(index));
        let is_confirmed = |verification: &Verification| verification.agreement.is_confirmed(Scope::Outputs, index);
        if self.wait_until(deadline, is_confirmed).await != Ok(true) {
            return Err(self.replica.stop_reason().map_or(UnknownOutcome::TimedOut(None), UnknownOutcome::Stopped));
        }
        self.verification.send_if_modified(|verification| {
            verification.confirmed_shapes.extend(shapes);
            if verification.confirmed_shapes.len() > MAX_CONFIRMED_SHAPES {
                verification.confirmed_shapes.clear();
            }
            // No task waits for this change.
            false
        });
        Ok(())
    }

    /// Confirms and stores the state, so that the next binary replays few commands. Gives up after a few seconds.
    pub(super) async fn prepare_shutdown(&self) {
        if !self.verification.borrow().has_started {
            return;
        }
        let applied = *self.replica.applied.borrow();
        self.verification.send_if_modified(|verification| verification.request_confirmation(applied));
        let is_confirmed = |verification: &Verification| verification.agreement.is_confirmed(Scope::State, applied);
        if self.wait_until(Instant::now() + CONTROL_TIMEOUT, is_confirmed).await != Ok(true) {
            return;
        }

        // A Byzantine replica stores only checkpoints. One is imminent only after an upgrade.
        let upgrade_index = self.verification.borrow().agreement.last_upgrade_index();
        let index = if self.config.cluster.protocol.is_byzantine() { upgrade_index } else { applied };
        drop(timeout(STALL_TIMEOUT, self.administrator(None).snapshot_through(index)).await);
    }

    /// Returns whether `condition` has become true before the deadline.
    async fn wait_until(
        &self,
        deadline: Instant,
        condition: impl Fn(&Verification) -> bool,
    ) -> Result<bool, Rejection> {
        let mut changes = self.verification.subscribe();
        let is_met = async { timeout_at(deadline, changes.wait_for(condition)).await.is_ok() };
        tokio::select! {
            biased;
            is_met = is_met => Ok(is_met),
            reason = self.replica.failure() => Err(Rejection::Stopped(reason)),
        }
    }

    async fn run_reporter(&self, announcement: Announcement) {
        self.catch_up().await;
        let mut reporter = Reporter::new(self.config.node.id, announcement, *self.replica.applied.borrow());
        let mut changes = self.verification.subscribe();
        let clock = Clock::since_epoch(0);
        loop {
            self.verification.send_if_modified(|verification| {
                let is_starting = !verification.has_started && reporter.has_started(&verification.agreement);
                verification.has_started |= is_starting;
                is_starting
            });
            let action = {
                let verification = changes.borrow_and_update();
                if let Some(last_cancellation) = verification.activation_requested_after {
                    reporter.request_activation(last_cancellation);
                }
                reporter.next_action(&verification.agreement, verification.requested_index, clock.now().mono)
            };
            match action {
                ReporterAction::Propose(control) => self.apply_internal(Command::new(control.encode())).await,
                ReporterAction::Rehearse => self.rehearse(&mut reporter, clock).await,
                ReporterAction::Wait(Some(deadline)) => {
                    drop(timeout(clock.time_until(deadline), changes.changed()).await)
                }
                ReporterAction::Wait(None) => drop(changes.changed().await),
            }
        }
    }

    /// Rehearses the migration on the state machine's thread. Pauses if that thread does not take the call.
    async fn rehearse(&self, reporter: &mut Reporter, clock: Clock) {
        let call = self.machine.call(move |machine, _| (clock.now().mono, machine.rehearse(WallTime(unix_now_us()))));
        let Ok((start, Some(rehearsal))) = call.await else { return sleep(BACKOFF).await };
        let error = rehearsal.result.clone().err();
        match &error {
            Some(reason) => {
                tracing::error!(reason, "the migration has failed in a rehearsal, so the old version stays active")
            }
            None => tracing::info!("the migration has passed a rehearsal"),
        }
        self.verification.send_modify(|verification| verification.rehearsal_error = error);
        reporter.on_rehearsed(rehearsal, start, clock.now().mono);
    }

    /// Waits until the node has applied all entries that were committed before it started.
    async fn catch_up(&self) {
        while !self.may_submit().await || self.unrestricted_barrier(Instant::now() + DEFAULT_TIMEOUT).await.is_err() {
            sleep(BACKOFF).await;
        }
    }

    /// A request would make a Byzantine replica that starts before its peers begin a view change alone.
    async fn may_submit(&self) -> bool {
        if !self.config.cluster.protocol.is_byzantine() {
            return true;
        }
        let Ok(observation) = self.observe().await else { return false };
        let Some(peers) = self.peers.upgrade() else { return false };
        let connected_peers = peers.list().iter().filter(|peer| peer.connected).count();
        connected_peers as u32 + 1 >= byzantine_quorum(observation.members.voters.len() as u32)
    }

    /// Proposes one of the node's own commands, and waits until this replica has applied it. Pauses after a failure.
    pub(super) async fn apply_internal(&self, command: Command) {
        match self.replica.execute(command, None).await {
            Ok(response) => drop(self.replica.applied.clone().wait_for(|applied| *applied >= response.index).await),
            Err(_) => sleep(BACKOFF).await,
        }
    }

    /// Removes the previous version's entries from the log, because the next version cannot replay them.
    async fn compact_after_upgrades(&self) -> Result<(), Rejection> {
        let mut changes = self.verification.subscribe();
        let mut upgrade_index = LogIndex::ZERO;
        loop {
            let has_new_upgrade = |verification: &Verification| {
                verification.has_started && verification.agreement.last_upgrade_index() > upgrade_index
            };
            drop(changes.wait_for(has_new_upgrade).await);
            upgrade_index = changes.borrow().agreement.last_upgrade_index();
            if self.config.cluster.protocol.is_byzantine() {
                self.store_checkpoint_after(upgrade_index).await?;
            } else {
                self.compact_through(upgrade_index).await;
            }
        }
    }

    /// Proposes empty commands until a checkpoint that includes `index` is stored.
    async fn store_checkpoint_after(&self, index: LogIndex) -> Result<(), Rejection> {
        let mut changes = self.verification.subscribe();
        for _ in 0..MAX_EMPTY_COMMANDS {
            // The entries that remain without a checkpoint are needed for a repair.
            drop(changes.wait_for(|verification| verification.failed_checkpoints.count == 0).await);
            if self.observe().await?.snapshot_index >= index {
                break;
            }
            self.replica.take_snapshot().await;
            self.apply_internal(Command::barrier()).await;
        }
        Ok(())
    }

    /// Takes a snapshot so long after `index` that the log retains no earlier entry for a new member to replay.
    async fn compact_through(&self, index: LogIndex) {
        let target = LogIndex(index.0 + u64::from(RETAINED_ENTRIES));
        while *self.replica.applied.borrow() < target {
            self.apply_internal(Command::barrier()).await;
        }
        // If the state cannot be saved, the replica tries again by itself.
        drop(self.administrator(None).snapshot_through(target).await);
    }
}
