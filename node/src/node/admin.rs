//! Membership changes, leadership transfers and snapshots. This module retries the runtime's operations until the
//! timeout, at whichever node is the leader.

use std::time::Duration;

use quorumscope_core::driver::{MembershipGoal, is_applied};
use quorumscope_core::machine::StateMachine;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::types::{LogIndex, NodeId};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{Instrument as _, info_span};

use super::error::{Rejection, RequestError, UnknownOutcome};
use super::handle::{Connection, Handle, RETRY_DELAY};
use crate::os::clock::unix_now_us;
use crate::runtime::admin::{AdminError, Administrator};
use crate::runtime::byzantine::change::VoterChange;
use crate::runtime::observed::Observation;
use crate::runtime::settings;
use crate::setup::secret::SecretKey;

/// The interval between two attempts. Each starts with a linearizable read.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(100);

/// The interval at which the voters are asked whether a slow membership change has completed.
const CONFIRMATION_INTERVAL: Duration = Duration::from_secs(1);

/// How long an attempt may outlast the timeout. It covers the availability check, so that a rejection is not reported
/// as an unknown outcome.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

/// A leadership transfer is repeated after this many election timeouts. The leader accepts no command during the first.
const TRANSFER_ELECTION_TIMEOUTS: u32 = 4;

const TIMED_OUT: RequestError = RequestError::OutcomeUnknown(UnknownOutcome::TimedOut(None));

/// An operation that needs the leader.
enum Operation<'a> {
    ChangeMembers(MembershipGoal),
    ChangeEpoch(MembershipGoal, &'a SecretKey),
    RemoveObserver(NodeId),
    Transfer(NodeId),
}

impl<S: StateMachine> Handle<S> {
    /// Adds and removes voters, and waits until the change has committed. Call it on any voter.
    ///
    /// Initialize and start each new node before you add it. It may learn of the change after this call has returned,
    /// so call [`wait_until_ready`](Self::wait_until_ready) on it before its first request. Shut a removed node down
    /// afterwards, and never give its ID to another node.
    ///
    /// - Under Raft and Paxos, new nodes first catch up as learners (Ongaro's thesis §4.2.1). `authority` is not needed.
    /// - Under a Byzantine protocol, `authority` must be the key of the cluster's certificate authority, because no
    ///   node may change the membership by itself.
    ///
    /// # Errors
    /// After any error the voters are unchanged, unless the outcome is unknown. New nodes may remain as learners. It is
    /// safe to repeat the call on a node that is still a voter. The call may outlast its timeout by 3 seconds.
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// // Replace n2 with n4.
    /// node.change_voters(&[NodeId(4)], &[NodeId(2)], None).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn change_voters(
        &self,
        add: &[NodeId],
        remove: &[NodeId],
        authority: Option<&SecretKey>,
    ) -> Result<(), RequestError> {
        if let Some(node) = add.iter().find(|node| remove.contains(node)) {
            return Err(Rejection::Membership(format!("{node} is both added and removed; choose one")).into());
        }
        let goal = MembershipGoal { voters: add.to_vec(), removed: remove.to_vec(), observers: Vec::new() };
        let protocol = self.connection.config.cluster.protocol;
        let operation = if protocol.is_byzantine() {
            let missing_signature =
                || Rejection::Membership(format!("{protocol} needs the operator's signature; pass ca.key"));
            Operation::ChangeEpoch(goal, authority.ok_or_else(missing_signature)?)
        } else {
            Operation::ChangeMembers(goal)
        };
        let span = info_span!("consensus.change_voters", node = %self.id(), ?add, ?remove);
        self.connection.administer(operation, self.deadline()).instrument(span).await
    }

    /// Adds a new node as an observer, which applies all commands and serves requests, but never votes. An observer
    /// cannot change the membership or transfer leadership.
    ///
    /// # Errors
    /// [`Rejection::Unsupported`] under a Byzantine protocol, and [`Rejection::Membership`] if the node has another
    /// role. Otherwise as for [`Self::change_voters`].
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// node.add_observer(NodeId(4)).await?;
    /// assert!(node.status().await?.observers.contains(&NodeId(4)));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn add_observer(&self, observer: NodeId) -> Result<(), RequestError> {
        self.connection.check_observers_supported()?;
        let goal = MembershipGoal { observers: vec![observer], ..MembershipGoal::default() };
        let span = info_span!("consensus.add_observer", node = %self.id(), %observer);
        self.connection.administer(Operation::ChangeMembers(goal), self.deadline()).instrument(span).await
    }

    /// Removes an observer. Does nothing if the node is not a member.
    ///
    /// # Errors
    /// As for [`Self::add_observer`].
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// node.remove_observer(NodeId(4)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn remove_observer(&self, observer: NodeId) -> Result<(), RequestError> {
        self.connection.check_observers_supported()?;
        let span = info_span!("consensus.remove_observer", node = %self.id(), %observer);
        self.connection.administer(Operation::RemoveObserver(observer), self.deadline()).instrument(span).await
    }

    /// Makes `to` the leader (thesis §3.10), and waits until this node knows that. Call it on any voter.
    ///
    /// # Errors
    /// [`Rejection::Unsupported`] unless the protocol is Raft, and [`Rejection::Transfer`] if `to` is not a connected
    /// voter or this node is not a voter. The call may outlast its timeout by 3 seconds.
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// // Make this node the leader.
    /// node.transfer_leadership(node.id()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn transfer_leadership(&self, to: NodeId) -> Result<(), RequestError> {
        self.connection.administrator(None).check_transfer().map_err(|error| unsupported_rejection(&error))?;
        let span = info_span!("consensus.transfer_leadership", node = %self.id(), %to);
        self.connection.administer(Operation::Transfer(to), self.deadline()).instrument(span).await
    }

    /// Activates the version that all voters run, and waits until it is active. Call it on any voter. Afterwards the old
    /// binary cannot run.
    ///
    /// This is needed only with [`manual_activation`](crate::config::Local::manual_activation), or after a cancelled
    /// activation. Under a Byzantine protocol, call it on f + 1 of 3f + 1 voters. It returns `false` while more calls are
    /// needed, and otherwise `true`, also if the version was active already.
    ///
    /// # Errors
    /// [`Rejection::Upgrade`] if a voter has not rehearsed the version, or if the migration fails on the current state.
    /// The old version then stays active.
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// if node.status().await?.ready_version == Some(S::VERSION) {
    ///     node.activate_version().await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn activate_version(&self) -> Result<bool, RequestError> {
        let span = info_span!("consensus.activate_version", node = %self.id(), version = S::VERSION);
        self.connection.activate_version(S::VERSION, self.deadline()).instrument(span).await
    }

    /// Takes a snapshot of everything that this node has applied, which compacts its log. Returns the snapshot's index
    /// once it is durable. A quorum must confirm the state first.
    ///
    /// # Errors
    /// [`Rejection::Unsupported`] under a Byzantine protocol, whose replicas take snapshots together, and
    /// [`Rejection::Snapshot`] if the state cannot be saved. After a timeout, the snapshot continues in the background.
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// let index = node.take_snapshot().await?;
    /// assert!(node.status().await?.snapshot_index >= index);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn take_snapshot(&self) -> Result<LogIndex, RequestError> {
        self.connection.check_running()?;
        let administrator = self.connection.administrator(None);
        let snapshot = administrator.snapshot().instrument(info_span!("consensus.take_snapshot", node = %self.id()));
        match timeout_at(self.deadline(), snapshot).await.map_err(|_| TIMED_OUT)? {
            Ok(observation) => Ok(observation.snapshot_index),
            Err(AdminError::Stopped) => Err(self.connection.stopped_error().await),
            Err(AdminError::Rejected(reason)) => Err(Rejection::Snapshot(reason).into()),
            Err(error) => Err(unsupported_rejection(&error).into()),
        }
    }
}

impl Operation<'_> {
    /// The goal of a membership change under Raft or Paxos.
    fn forwarded_goal(&self) -> Option<MembershipGoal> {
        match self {
            Self::ChangeMembers(goal) => Some(goal.clone()),
            Self::RemoveObserver(node) => Some(removal_goal(*node)),
            Self::ChangeEpoch(..) | Self::Transfer(_) => None,
        }
    }

    fn rejection_for(&self, error: &AdminError) -> Rejection {
        match self {
            Self::ChangeMembers(_) | Self::ChangeEpoch(..) | Self::RemoveObserver(_) => {
                Rejection::Membership(error.to_string())
            }
            Self::Transfer(_) => Rejection::Transfer(error.to_string()),
        }
    }
}

impl Connection {
    async fn administer(&self, operation: Operation<'_>, deadline: Instant) -> Result<(), RequestError> {
        // A stale view could make the operation look complete.
        let observation = self.observe_after_barrier(deadline).await?;
        let Some(goal) = operation.forwarded_goal() else {
            return self.retry_operation(&operation, observation, deadline).await;
        };
        tokio::select! {
            biased;
            result = self.retry_operation(&operation, observation.clone(), deadline) => result,
            () = self.wait_for_peer_confirmation(&goal, &observation) => Ok(()),
        }
    }

    /// Waits until a peer has reached `goal` after the observation `before`. If the leader's confirmation is lost, a
    /// removed node has no other way to learn the outcome.
    async fn wait_for_peer_confirmation(&self, goal: &MembershipGoal, before: &Observation) {
        loop {
            sleep(CONFIRMATION_INTERVAL).await;
            for peer in before.members.voters.iter().chain(&goal.voters) {
                if self.administrator(Some(*peer)).has_reached(goal, before.status.applied).await {
                    return self
                        .wait_for_local_effect(&goal.remaining_change(&before.members).unwrap_or_default())
                        .await;
                }
            }
        }
    }

    async fn retry_operation(
        &self,
        operation: &Operation<'_>,
        mut observation: Observation,
        deadline: Instant,
    ) -> Result<(), RequestError> {
        // Whether an earlier attempt may still take effect.
        let mut is_in_doubt = false;
        let mut last_rejection = Rejection::Unavailable;

        let rejection = loop {
            let attempt = timeout_at(deadline + GRACE_PERIOD, self.attempt_once(operation, observation));
            let Err(error) = attempt.await.map_err(|_| TIMED_OUT)? else { return Ok(()) };
            match error {
                AdminError::Unconfirmed => is_in_doubt = true,
                AdminError::NotLeader(leader) => last_rejection = Rejection::NotLeader(leader),
                AdminError::NotYet(_) => last_rejection = operation.rejection_for(&error),
                // The earlier attempt may have made this one invalid.
                AdminError::Rejected(_) if is_in_doubt => {}
                AdminError::Rejected(_) | AdminError::InvalidSignature => break operation.rejection_for(&error),
                AdminError::Unsupported(..) => break unsupported_rejection(&error),
                AdminError::NotAVoter => break Rejection::NotAVoter,
                AdminError::Stopped => return Err(self.stopped_error().await),
            }

            sleep(ATTEMPT_INTERVAL).await;
            if Instant::now() >= deadline {
                break last_rejection;
            }
            observation = match self.observe_after_barrier(deadline).await {
                Ok(observation) => observation,
                Err(Rejection::Unavailable) => break last_rejection,
                Err(rejection) => break rejection,
            };
        };

        if !is_in_doubt {
            return Err(rejection.into());
        }
        let cause = self.replica.stop_reason().map_or(UnknownOutcome::TimedOut(None), UnknownOutcome::Stopped);
        Err(RequestError::OutcomeUnknown(cause))
    }

    async fn attempt_once(&self, operation: &Operation<'_>, observation: Observation) -> Result<(), AdminError> {
        match operation {
            Operation::ChangeMembers(goal) => self.change_members(goal, observation).await,
            Operation::ChangeEpoch(goal, authority) => self.change_epoch(goal, authority, observation).await,
            Operation::RemoveObserver(node) if observation.members.is_full_member(*node) => {
                Err(AdminError::Rejected(format!("{node} is not an observer; remove it with `change_voters`")))
            }
            Operation::RemoveObserver(node) => self.change_members(&removal_goal(*node), observation).await,
            Operation::Transfer(to) => self.transfer(*to, observation).await,
        }
    }

    async fn change_members(&self, goal: &MembershipGoal, observation: Observation) -> Result<(), AdminError> {
        let administrator = self.administrator(observation.status.leader);
        let mut members = observation.members;
        if members.is_joint() {
            return Err(AdminError::NotYet("another membership change is in progress; try again".into()));
        }
        if let Some(observer) = goal.voters.iter().find(|node| members.is_observer(**node)) {
            return Err(AdminError::Rejected(format!(
                "{observer} is an observer; call `remove_observer` first, and then `change_voters` again"
            )));
        }
        while let Some(change) = goal.next_change(&members) {
            let index = administrator.begin_change(&change).await?;
            (_, members) = administrator.complete_change(&change, index).await?;
            self.wait_for_local_effect(&change).await;
        }
        Ok(())
    }

    /// Waits briefly until this node's own status shows a committed change. A removed node may never learn of it.
    async fn wait_for_local_effect(&self, change: &MembershipChange) {
        if change.remove.contains(&self.config.node.id) {
            return;
        }
        let deadline = Instant::now() + GRACE_PERIOD;
        while Instant::now() < deadline
            && let Ok(observation) = self.observe().await
            && !is_applied(&observation.members, change)
        {
            sleep(RETRY_DELAY).await;
        }
    }

    async fn change_epoch(
        &self,
        goal: &MembershipGoal,
        authority: &SecretKey,
        observation: Observation,
    ) -> Result<(), AdminError> {
        let Some(MembershipChange { promote, remove, .. }) = goal.remaining_change(&observation.members) else {
            return Ok(());
        };
        let change =
            VoterChange { add: promote, remove, epoch: observation.epoch.unwrap_or_default(), number: unix_now_us() };
        let signature = change.sign(self.config.cluster.id, authority);
        let peers = self.peers.upgrade().ok_or(AdminError::Stopped)?;
        self.replica.change_voters(&change, signature, &self.config, &peers).await.map(drop)
    }

    async fn transfer(&self, target: NodeId, observation: Observation) -> Result<(), AdminError> {
        let is_connected =
            target == self.config.node.id || self.peers.upgrade().is_some_and(|peers| peers.is_linked(target));
        if observation.members.is_voter(target) && !is_connected {
            return Err(AdminError::NotYet(format!("{target} is not connected; start it, or choose another voter")));
        }
        let transfer_timeout = TRANSFER_ELECTION_TIMEOUTS * settings::max_election_timeout(&self.config);
        let administrator = self.administrator(observation.status.leader);
        timeout(transfer_timeout, administrator.transfer(target)).await.map_err(|_| AdminError::Unconfirmed)?.map(drop)
    }

    pub(super) fn administrator(&self, leader: Option<NodeId>) -> Administrator<'_> {
        let leader = leader.filter(|leader| *leader != self.config.node.id);
        Administrator { replica: &self.replica, protocol: self.config.cluster.protocol, leader }
    }

    fn check_observers_supported(&self) -> Result<(), Rejection> {
        let protocol = self.config.cluster.protocol;
        if protocol.is_byzantine() {
            return Err(unsupported_rejection(&AdminError::Unsupported(
                protocol,
                "observers; all its members are voters",
            )));
        }
        Ok(())
    }

    async fn stopped_error(&self) -> RequestError {
        RequestError::OutcomeUnknown(UnknownOutcome::Stopped(self.replica.failure().await))
    }
}

fn removal_goal(node: NodeId) -> MembershipGoal {
    MembershipGoal { removed: vec![node], ..MembershipGoal::default() }
}

fn unsupported_rejection(error: &AdminError) -> Rejection {
    Rejection::Unsupported(error.to_string())
}
