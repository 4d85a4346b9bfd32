//! Membership changes, leadership transfers and snapshots, for both the library and the server.
//!
//! The event loop responds as soon as it starts an operation. These functions then poll until the operation has
//! completed. The caller sets the timeout. `byzantine::change` changes the voters of a Byzantine cluster.

use std::time::Duration;

use quorumscope_core::driver::{MembershipGoal, is_applied};
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{ChangeRejection, OperatorResponse, TransferRejection};
use quorumscope_core::types::{LogIndex, NodeId};
use tokio::time::{sleep, timeout};

use super::handle::Handle;
use super::observed::Observation;
use super::operator::{OperatorReport, OperatorRequest};
use crate::setup::config::ProtocolKind;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The interval at which a snapshot is requested again. A protocol ignores the request while it is busy.
const SNAPSHOT_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long to wait for a change that a Paxos leader has queued. The leader may reject it later, without a response.
const QUEUED_CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why an administrative operation did not complete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// The request went to a node that is not the leader. Holds the leader, if known.
    #[error("the node is not the leader")]
    NotLeader(Option<NodeId>),
    /// The operation is not possible now, for this reason.
    #[error("{0}")]
    NotYet(String),
    /// The operation is invalid, for this reason.
    #[error("{0}")]
    Rejected(String),
    /// The protocol lacks this feature.
    #[error("a {0} node does not support {1}")]
    Unsupported(ProtocolKind, &'static str),
    /// The signature is not the operator's.
    #[error("the change is not signed by this cluster's authority; use its ca.key")]
    InvalidSignature,
    /// This Byzantine replica has not joined yet, or was removed.
    #[error("this replica is not a voter")]
    NotAVoter,
    /// The operation has not taken effect, but may still do so.
    #[error("the leader did not confirm the operation")]
    Unconfirmed,
    /// The node stopped. The operation may still take effect.
    #[error("the node has stopped")]
    Stopped,
}

/// Runs administrative operations through one replica.
#[derive(Clone, Copy, Debug)]
pub struct Administrator<'a> {
    pub replica: &'a Handle,
    pub protocol: ProtocolKind,
    /// The peer to forward requests to. With `None`, they go to the local replica.
    pub leader: Option<NodeId>,
}

impl Administrator<'_> {
    /// Requests one change under Raft or Paxos. Returns its index, or `None` if a Paxos leader has queued it.
    pub async fn begin_change(&self, change: &MembershipChange) -> Result<Option<LogIndex>, AdminError> {
        let response = match self.leader {
            Some(_) => self.send_request(OperatorRequest::Change(Box::new(change.clone()))).await?.response,
            None => self.replica.change_members(change.clone()).await,
        };
        if let Some(OperatorResponse::ChangeRejected(rejection)) = response {
            return Err(rejection.into());
        }
        let Some(OperatorResponse::ChangeAccepted { index, .. }) = response else { return Ok(None) };
        Ok(Some(index))
    }

    /// Waits for the change that [`Self::begin_change`] returned `index` for. Returns an index at which it is applied,
    /// and the new members.
    pub async fn complete_change(
        &self,
        change: &MembershipChange,
        index: Option<LogIndex>,
    ) -> Result<(LogIndex, Membership), AdminError> {
        let index = match index {
            Some(index) => index,
            None => {
                let polling = self.poll_members(|report| is_applied(&report.members, change));
                let report = timeout(QUEUED_CHANGE_TIMEOUT, polling).await.map_err(|_| AdminError::Unconfirmed)??;
                report.applied
            }
        };
        let report = self.poll_members(|report| report.applied >= index && report.is_in_effect).await?;
        if !is_applied(&report.members, change) {
            // Either another leader overwrote the entry, or a later membership change reverted it.
            return Err(AdminError::Unconfirmed);
        }
        Ok((index, report.members))
    }

    /// Whether the replica reports that `goal` is in effect, at index `min_index` or later.
    pub async fn has_reached(&self, goal: &MembershipGoal, min_index: LogIndex) -> bool {
        let Ok(report) = self.send_request(OperatorRequest::Members).await else { return false };
        report.applied >= min_index && report.is_in_effect && goal.remaining_change(&report.members).is_none()
    }

    /// Checks that the protocol can transfer leadership.
    pub fn check_transfer(&self) -> Result<(), AdminError> {
        if self.protocol != ProtocolKind::Raft {
            return Err(AdminError::Unsupported(self.protocol, "leadership transfers; only raft does"));
        }
        Ok(())
    }

    /// Transfers leadership, and waits until this node knows `to` as the leader.
    pub async fn transfer(&self, to: NodeId) -> Result<Observation, AdminError> {
        self.check_transfer()?;
        let report = self.send_request(OperatorRequest::Transfer(to)).await?;
        if let Some(OperatorResponse::TransferRejected(rejection)) = report.response {
            match rejection {
                TransferRejection::LeadsAlready => {}
                TransferRejection::UnderWay(target) if target == to => {}
                TransferRejection::UnderWay(target) => {
                    let reason = format!("a leadership transfer to {target} is in progress; try again later");
                    return Err(AdminError::Rejected(reason));
                }
                TransferRejection::NotLeader => return Err(AdminError::NotLeader(self.observe().await?.status.leader)),
                TransferRejection::NotAVoter => {
                    return Err(AdminError::Rejected(format!("{to} is not a voter; choose a voter")));
                }
            }
        }
        self.wait_until(|observation| observation.status.leader == Some(to)).await
    }

    /// Waits until the local replica has a durable snapshot of everything that it had applied before the call.
    pub async fn snapshot(&self) -> Result<Observation, AdminError> {
        if self.protocol.is_byzantine() {
            let feature = "on-demand snapshots; it takes snapshots at checkpoints";
            return Err(AdminError::Unsupported(self.protocol, feature));
        }
        self.snapshot_through(self.observe().await?.status.applied).await
    }

    /// Requests snapshots until one includes the entry at `index`. A Byzantine replica must first reach a checkpoint.
    ///
    /// Returns [`AdminError::Rejected`] if an attempt fails to save a state that includes the entry.
    pub async fn snapshot_through(&self, index: LogIndex) -> Result<Observation, AdminError> {
        let earlier_failures = self.observe().await?.counters.snapshot_failures;
        loop {
            let before = self.observe().await?;
            if before.snapshot_index >= index {
                return Ok(before);
            }
            if before.counters.snapshot_failures > earlier_failures
                && let Some(failure) = &before.snapshot_failure
                && failure.index >= index
            {
                return Err(AdminError::Rejected(failure.reason.clone()));
            }
            self.replica.take_snapshot().await;
            let attempt = self.wait_until(|observation| {
                observation.snapshot_index > before.snapshot_index
                    || observation.counters.snapshot_failures > before.counters.snapshot_failures
            });
            if let Ok(Err(error)) = timeout(SNAPSHOT_RETRY_INTERVAL, attempt).await {
                return Err(error);
            }
        }
    }

    async fn wait_until(&self, is_done: impl Fn(&Observation) -> bool) -> Result<Observation, AdminError> {
        loop {
            let observation = self.observe().await?;
            if is_done(&observation) {
                return Ok(observation);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls the replica that received the request, because a follower may never learn of its own removal.
    async fn poll_members(&self, is_done: impl Fn(&OperatorReport) -> bool) -> Result<OperatorReport, AdminError> {
        loop {
            let report = self.send_request(OperatorRequest::Members).await?;
            if is_done(&report) {
                return Ok(report);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn observe(&self) -> Result<Observation, AdminError> {
        match self.replica.observe().await {
            Some(observation) if observation.fatal.is_none() => Ok(observation),
            _ => Err(AdminError::Stopped),
        }
    }

    async fn send_request(&self, request: OperatorRequest) -> Result<OperatorReport, AdminError> {
        let report = self.replica.send_operator_request(self.leader, request).await;
        if self.replica.stop_reason().is_some() {
            return Err(AdminError::Stopped);
        }
        let report = report.ok_or(AdminError::Unconfirmed)?;
        if report.is_denied {
            return Err(AdminError::Rejected("this node is not a voter; make the request on a voter".into()));
        }
        Ok(report)
    }
}

impl From<ChangeRejection> for AdminError {
    fn from(rejection: ChangeRejection) -> Self {
        match rejection {
            ChangeRejection::NotLeader { leader } => Self::NotLeader(leader),
            ChangeRejection::Pending { .. } => {
                Self::NotYet("another membership change is in progress; try again".into())
            }
            ChangeRejection::NothingCommittedInTerm => Self::NotYet("the leader was just elected; try again".into()),
            ChangeRejection::NotCaughtUp(node) => {
                Self::NotYet(format!("{node} has not caught up; check that it is running, and try again"))
            }
            ChangeRejection::Invalid(invalid) => Self::Rejected(invalid.to_string()),
        }
    }
}
