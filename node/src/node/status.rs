//! A node's status, and waiting for it to change.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorumscope_core::driver::{MembershipGoal, Stall};
use quorumscope_core::machine::StateMachine;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::Role;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use tokio::time::{Instant, sleep, sleep_until};

use super::error::Rejection;
use super::handle::{Connection, Handle, RETRY_DELAY};
use crate::net::peers::Peers;
use crate::os::lock;
use crate::runtime::health::Checks;
use crate::runtime::observed::{Counters, Observation, ReplicaReading};

/// The interval at which a Raft or Paxos node without a leader asks its peers whether it is still a member.
const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A node's own view of the cluster, which may be out of date.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// This node's ID.
    pub id: NodeId,
    /// This node's role.
    pub role: Role,
    /// Rises whenever the views of a Byzantine protocol restart from 0: at each membership change, and when the hybrid
    /// switches its protocol. Always 0 under Raft and Paxos. Compare `(epoch, term)` to order two statuses.
    pub epoch: u64,
    /// The current term, or the view within `epoch`.
    pub term: Term,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The index of the last entry known to be committed.
    pub commit_index: LogIndex,
    /// The index of the last applied entry.
    pub applied_index: LogIndex,
    /// The index of the last durable snapshot, or 0 if there is none.
    pub snapshot_index: LogIndex,
    /// Why the latest attempt to save the state has failed, or to export it for a peer. The node keeps serving and tries
    /// again, but its log grows meanwhile. Under a Byzantine protocol, see [`Handle::propose_repair`].
    pub snapshot_error: Option<String>,
    /// Why the latest [backup](Handle::backup) on this node has failed.
    pub backup_error: Option<String>,
    /// The voting members.
    pub voters: Vec<NodeId>,
    /// The members that are catching up before they become voters.
    pub learners: Vec<NodeId>,
    /// The members that apply commands but never vote.
    pub observers: Vec<NodeId>,
    /// The progress of all other members, sorted by ID.
    pub peers: Vec<PeerStatus>,
    /// The peers whose last handshake failed, each with the reason, such as another state machine or cluster. Former
    /// members are left out.
    pub rejected_peers: Vec<(NodeId, String)>,
    /// Why the [relay](crate::Relay) has rejected this node or closed its connection, for example because of a wrong
    /// token. The node keeps trying. A relay that is unreachable or shuts down is not an error.
    pub relay_error: Option<String>,
    /// Why the node is not ready for requests, or `None` if it is. After each start, a node is not ready until it has
    /// reached a quorum and caught up.
    pub stall: Option<Stall>,
    /// The hybrid's threat level. PBFT and HotStuff report `Critical` once a replica is proven faulty, and otherwise
    /// `None`, as Raft and Paxos always do.
    pub threat_level: Level,
    /// The active [version](StateMachine::VERSION) as of `applied_index`, or `None` before the cluster has chosen one.
    pub version: Option<u32>,
    /// During an upgrade, the voters that do not run the new version yet, or have not passed its rehearsal.
    pub upgrade_waits_for: Vec<NodeId>,
    /// The next version, once all voters have rehearsed it. It may wait for [`Handle::activate_version`].
    pub ready_version: Option<u32>,
    /// Why this binary's version is not active: its migration has failed in this node's latest rehearsal, or an activation
    /// was cancelled. The node keeps serving the old version.
    pub upgrade_error: Option<String>,
    /// Totals since the node started. `Handle::register_metrics` exports them.
    pub counters: Counters,
}

/// Another member, as seen by this node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The member's ID.
    pub id: NodeId,
    /// Whether this node has a connection to the member.
    pub is_connected: bool,
    /// The last index that the member has acknowledged, if known. Under Raft and Paxos only the leader knows it.
    pub match_index: Option<LogIndex>,
    /// Whether the member is a voter that lacks an entry committed over 5 seconds ago. Under Raft and Paxos only the
    /// leader sets it.
    pub is_lagging: bool,
}

impl<S: StateMachine> Handle<S> {
    /// Returns the node's status, without contacting other nodes.
    ///
    /// # Errors
    /// [`Rejection::Stopped`] if the node has stopped.
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// let status = node.status().await?;
    /// if let Some(reason) = status.stall {
    ///     println!("not ready: {reason}");
    /// }
    /// for peer in status.peers.iter().filter(|peer| !peer.is_connected || peer.is_lagging) {
    ///     println!("check {}", peer.id);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn status(&self) -> Result<Status, Rejection> {
        self.connection.status().await
    }

    /// Waits until this node has applied the entry at `index`. [`Self::read_stale`] then sees its effect.
    ///
    /// # Errors
    /// [`Rejection::NotApplied`] after the [timeout](Self::with_timeout), or [`Rejection::Stopped`].
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// # let index = LogIndex(7);
    /// // `index` is the `Applied::index` of a command that another node proposed.
    /// node.wait_for_index(index).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn wait_for_index(&self, index: LogIndex) -> Result<(), Rejection> {
        let mut applied = self.connection.replica.applied.clone();
        let is_applied = async { applied.wait_for(|applied| *applied >= index).await.is_ok() };
        tokio::select! {
            biased;
            reason = self.stopped() => Err(Rejection::Stopped(reason)),
            true = is_applied => Ok(()),
            () = sleep_until(self.deadline()) => Err(Rejection::NotApplied(index)),
        }
    }

    /// Waits until the cluster has a leader with a quorum, and returns its ID. This costs a linearizable read. HotStuff
    /// changes its leader with every block.
    ///
    /// # Errors
    /// As for [`Self::read`].
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// println!("{} leads", node.wait_for_leader().await?);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn wait_for_leader(&self) -> Result<NodeId, Rejection> {
        let deadline = self.deadline();
        while Instant::now() < deadline {
            if let Some(leader) = self.connection.observe_after_barrier(deadline).await?.status.leader {
                return Ok(leader);
            }
            sleep(RETRY_DELAY).await;
        }
        Err(Rejection::Unavailable)
    }

    /// Waits until [`Status::stall`] is `None`: the node is a member, reaches a quorum and has caught up.
    ///
    /// # Errors
    /// [`Rejection::NotReady`] after the [timeout](Self::with_timeout), or [`Rejection::Stopped`].
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// node.with_timeout(std::time::Duration::from_secs(60)).wait_until_ready().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn wait_until_ready(&self) -> Result<(), Rejection> {
        let deadline = self.deadline();
        while let Some(stall) = self.status().await?.stall {
            if Instant::now() >= deadline {
                return Err(Rejection::NotReady(stall));
            }
            sleep(RETRY_DELAY).await;
        }
        Ok(())
    }
}

impl Connection {
    pub(super) async fn observe_after_barrier(&self, deadline: Instant) -> Result<Observation, Rejection> {
        self.barrier(deadline).await?;
        self.observe().await
    }

    /// Spawns a task that notices the node's removal. A Raft or Paxos leader stops sending to a node that it removes,
    /// so that node may never receive the entry.
    pub(super) fn watch_for_removal(self: Arc<Self>) {
        if self.config.cluster.protocol.is_byzantine() {
            return;
        }
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = self.replica.failure() => {}
                _ = self.poll_removal() => {}
            }
        });
    }

    async fn poll_removal(&self) -> Result<(), Rejection> {
        let id = self.config.node.id;
        let removal = MembershipGoal { removed: vec![id], ..MembershipGoal::default() };
        loop {
            sleep(REMOVAL_CHECK_INTERVAL).await;
            let Observation { status, members, .. } = self.observe().await?;
            if status.leader.is_some() {
                self.is_removed.store(false, Relaxed);
                continue;
            }
            if self.is_removed.load(Relaxed) || !members.contains(id) {
                continue;
            }
            // A later membership change may have replaced the voters that this node knows.
            let Some(peers) = self.peers.upgrade().map(|peers| peers.list()) else { continue };
            for peer in peers.iter().filter(|peer| peer.connected) {
                if self.administrator(Some(peer.node)).has_reached(&removal, status.applied).await {
                    self.is_removed.store(true, Relaxed);
                    break;
                }
            }
        }
    }

    /// Whether `node` has left the cluster. New nodes take ascending IDs, so a non-member below a member is not joining.
    fn is_former_member(&self, node: NodeId, members: &Membership) -> bool {
        let has_been_member =
            self.config.cluster.is_initial_member(node) || members.members().any(|member| member > node);
        has_been_member && !members.contains(node)
    }

    /// The inputs of health checks and metrics.
    pub(super) async fn health_inputs(&self) -> Result<(Peers, ReplicaReading), Rejection> {
        let observation = self.observe().await?;
        let Some(peers) = self.peers.upgrade() else { return Err(Rejection::Stopped(self.replica.failure().await)) };
        Ok((peers, ReplicaReading { group: None, observation, disk: self.disk.clone() }))
    }

    async fn status(&self) -> Result<Status, Rejection> {
        let (links, reading) = self.health_inputs().await?;
        let not_ready = Checks::run(&self.config, &links, std::slice::from_ref(&reading)).not_ready;
        let mut observation = reading.observation;

        // The node keeps dialling a former member, whose address may belong to its replacement by now.
        observation.rejected_peers.retain(|(peer, _)| !self.is_former_member(*peer, &observation.members));
        let is_member = observation.members.contains(self.config.node.id) && !self.is_removed.load(Relaxed);
        if !is_member && matches!(observation.stall, None | Some(Stall::NoQuorum | Stall::Ordering)) {
            observation.stall = Some(Stall::NotAMember);
        }

        let other_members = observation.members.members().filter(|member| *member != self.config.node.id);
        let knows_peer_progress =
            self.config.cluster.protocol.is_byzantine() || observation.status.role == Role::Leader;
        let peers = other_members.map(|id| PeerStatus {
            id,
            is_connected: links.is_linked(id),
            match_index: if knows_peer_progress {
                observation.matched_by(id).or(observation.acknowledged_by(id))
            } else {
                None
            },
            is_lagging: observation.lagging_voters.contains(&id),
        });

        let verification = self.verification.borrow();
        let unverified = if verification.has_started { None } else { Some(Stall::Unverified) };
        Ok(Status {
            id: self.config.node.id,
            role: observation.status.role,
            epoch: observation.status.term.instance(),
            term: observation.status.term.within_instance(),
            leader: observation.status.leader,
            commit_index: observation.status.commit,
            applied_index: observation.status.applied,
            snapshot_index: observation.snapshot_index,
            snapshot_error: observation.snapshot_error().map(String::from),
            backup_error: lock(&self.backup_failures).last_error.clone(),
            peers: peers.collect(),
            threat_level: observation.threat(),
            // A lasting stall is more informative than a momentary one, so it takes precedence.
            stall: observation.stall.or(not_ready.map(|(stall, _)| stall)).or(unverified),
            version: verification.agreement.version(),
            upgrade_waits_for: verification.agreement.voters_blocking_upgrade(),
            ready_version: verification.agreement.ready_version(),
            upgrade_error: verification.upgrade_error(),
            voters: observation.members.voters,
            learners: observation.members.learners,
            observers: observation.members.observers,
            rejected_peers: observation.rejected_peers,
            relay_error: observation.relay_error,
            counters: observation.counters,
        })
    }
}
