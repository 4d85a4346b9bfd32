//! Membership changes.

use quorumscope_core::machine::StateMachine;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{ChangeRejection, OperatorResponse};
use quorumscope_core::types::NodeId;
use tokio::time::{Instant, sleep, timeout_at};

use super::Node;
use super::error::{Rejection, RequestError, UnknownOutcome};
use super::handle::{Connection, RETRY_DELAY};
use crate::net::peers::Peers;
use crate::os::clock::unix_now_us;
use crate::runtime::byzantine::change::{VoterChange, VoterChangeError};
use crate::setup::secret::SecretKey;

impl<S: StateMachine> Node<S> {
    /// Adds and removes voters, and waits until the change has committed.
    ///
    /// Create each new node with [`Config::add_node`](crate::Config::add_node), then initialize and start it, before
    /// you add it. Shut a removed node down afterwards, and never reuse its ID.
    ///
    /// - Under Raft and Paxos, call this on the leader. New nodes first catch up as learners (Ongaro's thesis §4.2.1).
    ///   `authority` is not needed.
    /// - Under a Byzantine protocol, call it on any voter. `authority` must be the cluster's `ca.key`, because no node
    ///   may change the membership by itself.
    ///
    /// # Errors
    /// After any error the voters are unchanged, unless the outcome is unknown. New nodes may remain as learners. It is
    /// safe to repeat the call on a node that is still a voter.
    pub async fn change_voters(
        &self,
        add: &[NodeId],
        remove: &[NodeId],
        authority: Option<&SecretKey>,
    ) -> Result<(), RequestError> {
        let (connection, deadline) = (&*self.handle.connection, self.deadline());
        if let Some(node) = add.iter().find(|node| remove.contains(node)) {
            return Err(Rejection::Membership(format!("{node} is both added and removed; choose one")).into());
        }
        // A stale view could make a change look complete.
        connection.barrier(deadline).await?;
        let members = connection.observe().await?.members;
        let add: Vec<_> = add.iter().copied().filter(|node| !members.is_voter(*node)).collect();
        let remove: Vec<_> = remove.iter().copied().filter(|node| members.contains(*node)).collect();
        if add.is_empty() && remove.is_empty() {
            return Ok(());
        }
        if connection.config.cluster.protocol.is_byzantine() {
            return connection.change_signed((add, remove), authority, &self.peers, deadline).await;
        }
        let learners: Vec<_> = add.iter().copied().filter(|node| !members.contains(*node)).collect();
        if !learners.is_empty() {
            connection.change(MembershipChange { add: learners, ..MembershipChange::default() }, deadline).await?;
        }
        connection.change(MembershipChange { promote: add, remove, ..MembershipChange::default() }, deadline).await
    }
}

const TIMED_OUT: RequestError = RequestError::OutcomeUnknown(UnknownOutcome::TimedOut);

impl Connection {
    /// Makes one change under Raft or Paxos, retrying while the leader is not ready for it.
    async fn change(&self, change: MembershipChange, deadline: Instant) -> Result<(), RequestError> {
        let index = loop {
            let temporary = match self.replica.change_members(change.clone()).await {
                Some(OperatorResponse::ChangeAccepted { index, .. }) => break index,
                Some(OperatorResponse::ChangeRejected(rejection)) => match rejection {
                    ChangeRejection::NotLeader { leader } => return Err(Rejection::NotLeader(leader).into()),
                    ChangeRejection::Invalid(invalid) => return Err(Rejection::Membership(invalid.to_string()).into()),
                    ChangeRejection::NotCaughtUp(node) => format!("{node} has not caught up; check that it is running"),
                    ChangeRejection::Pending { .. } => "another membership change is in progress; try again".into(),
                    ChangeRejection::NothingCommittedInTerm => "the leader was just elected; try again".into(),
                },
                // A Paxos leader with a full window queues the change.
                _ => break self.observe().await?.last_index,
            };
            if Instant::now() >= deadline {
                return Err(Rejection::Membership(temporary).into());
            }
            sleep(RETRY_DELAY).await;
        };
        let is_done = |members: &Membership| {
            change.add.iter().all(|node| members.contains(*node))
                && change.promote.iter().all(|node| members.is_voter(*node))
                && change.remove.iter().all(|node| !members.contains(*node))
        };
        while Instant::now() < deadline {
            let Some(now) = self.replica.observe().await else { return Err(self.stopped_meanwhile().await) };
            if now.status.applied >= index && !now.members.is_joint() && is_done(&now.members) {
                return Ok(());
            }
            sleep(RETRY_DELAY).await;
        }
        Err(TIMED_OUT)
    }

    async fn change_signed(
        &self,
        (add, remove): (Vec<NodeId>, Vec<NodeId>),
        authority: Option<&SecretKey>,
        peers: &Peers,
        deadline: Instant,
    ) -> Result<(), RequestError> {
        let protocol = self.config.cluster.protocol;
        let unsigned = || Rejection::Membership(format!("{protocol} needs the operator's signature; pass ca.key"));
        let (authority, epoch) = (authority.ok_or_else(unsigned)?, self.observe().await?.epoch.unwrap_or_default());
        let change = VoterChange { add, remove, epoch, number: unix_now_us() };
        let signature = change.sign(self.config.cluster.id, authority);
        loop {
            let changed = timeout_at(deadline, self.replica.change_voters(&change, signature, &self.config, peers));
            return match changed.await.map_err(|_| TIMED_OUT)? {
                Ok(_) => Ok(()),
                Err(VoterChangeError::NotYet(_)) if Instant::now() + 10 * RETRY_DELAY < deadline => {
                    sleep(RETRY_DELAY).await;
                    continue;
                }
                Err(VoterChangeError::NotAVoter) => Err(Rejection::NotAVoter.into()),
                Err(VoterChangeError::Stopped) => Err(self.stopped_meanwhile().await),
                Err(rejected) => Err(Rejection::Membership(rejected.to_string()).into()),
            };
        }
    }

    async fn stopped_meanwhile(&self) -> RequestError {
        RequestError::OutcomeUnknown(UnknownOutcome::Stopped(self.replica.failure().await))
    }
}
