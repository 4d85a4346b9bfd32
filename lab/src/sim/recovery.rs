//! Samples a run for the checks of `check::recovery`.
//!
//! Votes are observed on the network, so the checks do not rely on a node's own status.

use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{Endpoint, Role};
use quorumscope_core::types::{ClientId, NodeId, Time};

use super::network::Packet;
use super::progress::Conditions;
use super::protocol::SimProtocol;
use super::snapshot::content_of;
use super::world::{SimNode, World};
use crate::check::liveness::Unchecked;
use crate::check::recovery::{Sample, VoterSample};
use crate::protocols::is_kind;

/// The longest election timeout must cover this many message delays, each with a sync.
const ELECTION_HOPS: u64 = 4;

/// The same for the longest view timeout, which covers a view change and a request.
const VIEW_HOPS: u64 = 12;

/// The observations since the last sample.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecoveryWatch {
    /// The voters that have sent no vote.
    silent: Vec<NodeId>,
    /// The requested membership changes, each with its receiver.
    changes: Vec<(NodeId, MembershipChange)>,
}

impl<P: SimProtocol> World<P> {
    /// Notes that `from` has voted, if `packet` is a vote.
    pub(super) fn watch_vote(&mut self, from: Endpoint, packet: &Packet<P::Message>) {
        if let Some(watch) = &mut self.recovery
            && let Some(position) = watch.silent.iter().position(|node| Endpoint::Node(*node) == from)
        {
            let content = content_of(packet);
            if self.setup.protocol.spec().votes.iter().any(|kind| is_kind(kind, &content)) {
                watch.silent.swap_remove(position);
            }
        }
    }

    /// Notes a requested membership change, if node `index` is in a position to act on it.
    pub(super) fn watch_change(&mut self, index: usize, change: &MembershipChange) {
        let Some(watch) = &mut self.recovery else { return };
        let Some(node) = self.nodes.get(index) else { return };
        let can_act = match node.protocol().and_then(SimProtocol::epoch) {
            Some(epoch) => epoch == self.epoch,
            None => node.role_and_term.0 == Role::Leader,
        };
        if can_act {
            watch.changes.push((node.id, change.clone()));
        }
    }

    /// Takes a sample, and starts the observations for the next one.
    pub(super) fn sample_recovery(&mut self) -> Result<Sample, Unchecked> {
        let next = RecoveryWatch { silent: self.members.voters.clone(), changes: Vec::new() };
        let RecoveryWatch { silent, mut changes } = self.recovery.replace(next).unwrap_or_default();
        let healthy = self.healthy_nodes()?;
        self.check_network(&healthy)?;
        let voters = || healthy.iter().filter(|node| self.members.voters.contains(&node.id));
        changes.retain(|(to, change)| voters().any(|node| node.id == *to) && self.is_feasible(change, &healthy));
        let expects_votes = self.expects_votes(&healthy);
        let voter = |node: &&SimNode<P>| VoterSample {
            node: node.id,
            applied: node.applied(),
            next_expiry: node.machine().next_expiry(),
            owes_vote: expects_votes && silent.contains(&node.id),
            is_ready: self.is_ready(node.id),
            oldest_call: self.oldest_call(node.id),
        };
        Ok(Sample {
            at: self.now,
            wall: voters().map(|node| node.agreed_time(self.now).wall).min().unwrap_or_default(),
            time: self.sample_time(),
            committed: self.committed(),
            members: self.members.clone(),
            voters: voters().map(voter).collect(),
            oldest_request: self.oldest_request(),
            backlog: self.backlog(&healthy),
            changes,
        })
    }

    /// The longest queue of a healthy node, if a Byzantine voter can fail its turns as leader.
    fn backlog(&self, healthy: &[&SimNode<P>]) -> u64 {
        if !self.members.voters.iter().any(|voter| self.is_attacker(*voter)) {
            return 0;
        }
        healthy.iter().filter_map(|node| node.protocol()).map(SimProtocol::queued_requests).max().unwrap_or(0)
    }

    /// The healthy nodes that are connected to a healthy quorum, including those that are not members.
    fn healthy_nodes(&self) -> Result<Vec<&SimNode<P>>, Unchecked> {
        let side = self.connected_replicas(self.quorum_of(&self.members.voters)).unwrap_or_default();
        let centre = side.first().map(|index| Endpoint::Node(self.nodes[*index].id)).ok_or(Unchecked::NoQuorum)?;
        let is_connected = |node: &SimNode<P>| !self.links.is_cut(centre, Endpoint::Node(node.id));
        let healthy: Vec<_> = self.nodes.iter().filter(|node| node.is_healthy() && is_connected(node)).collect();
        // In Raft, a configuration takes effect before it commits.
        let furthest = healthy.iter().filter_map(|node| node.protocol()).max_by_key(|node| node.log().last_index());
        let newest = furthest.and_then(SimProtocol::members).unwrap_or(&self.members);
        let sets = [&self.members.voters, &newest.voters, &newest.outgoing];
        if sets.iter().all(|voters| voters.is_empty() || self.can_commit(voters, &healthy)) {
            Ok(healthy)
        } else {
            Err(Unchecked::NoQuorum)
        }
    }

    fn quorum_of(&self, voters: &[NodeId]) -> usize {
        Conditions::quorum(self.setup.protocol, voters.len() as u32) as usize
    }

    /// Whether the protocol tolerates the number of `voters` that are not healthy.
    fn can_commit(&self, voters: &[NodeId], healthy: &[&SimNode<P>]) -> bool {
        let working = healthy.iter().filter(|node| voters.contains(&node.id)).count();
        working + self.setup.protocol.tolerated_faults(voters.len() as u32) as usize >= voters.len()
    }

    fn is_attacker(&self, id: NodeId) -> bool {
        self.nodes.iter().any(|node| node.id == id && node.adversary.is_some())
    }

    /// Rejects links, disks and state machines for which the liveness bound does not hold.
    fn check_network(&self, healthy: &[&SimNode<P>]) -> Result<(), Unchecked> {
        let faults = self.active_faults();
        if faults.drop_ppm > 0 {
            return Err(Unchecked::MessageLoss);
        }
        let protocol = self.setup.protocol;
        let sync = healthy.iter().map(|node| node.disk.latency.1).max().unwrap_or_default();
        let (_, apply) = self.setup.machine.apply_latency.unwrap_or_default();
        let hop = faults.latency.0.saturating_add(sync.max(apply).0);
        let hops = if protocol.signs() { VIEW_HOPS } else { ELECTION_HOPS };
        let timeout = self.setup.settings.of(protocol).longest_timeout();
        if self.links.conditions.bandwidth.is_some() || hop.saturating_mul(hops) > timeout.0 {
            return Err(Unchecked::Timing);
        }
        Ok(())
    }

    /// Whether `change` is valid, promotes only healthy nodes, and leaves a healthy quorum.
    fn is_feasible(&self, change: &MembershipChange, healthy: &[&SimNode<P>]) -> bool {
        let mut before: Membership = self.members.clone();
        if self.setup.protocol.has_epochs() {
            // These protocols promote a node that was never a learner.
            before.learners = change.promote.iter().copied().filter(|node| !self.members.is_voter(*node)).collect();
        }
        let promotes_healthy = change.promote.iter().all(|id| healthy.iter().any(|node| node.id == *id));
        promotes_healthy && before.after(change).is_ok_and(|after| self.can_commit(&after.voters, healthy))
    }

    /// Whether all healthy voters must send votes. A stable Byzantine leader can exclude f of them indefinitely.
    fn expects_votes(&self, healthy: &[&SimNode<P>]) -> bool {
        let settings = self.setup.settings.of(self.setup.protocol);
        let quorum = ByzantineQuorum::of(self.voters(), false);
        let mut leaders = healthy.iter().filter_map(|node| quorum.primary_of(node.role_and_term.1.within_instance()));
        let attacker_leads = !settings.rotates_leaders() && leaders.any(|leader| self.is_attacker(leader));
        self.members.voters.len() > 1 && settings.keeps_voting() && !attacker_leads
    }

    fn is_ready(&self, node: NodeId) -> bool {
        self.driver_layer().zip(self.position(node)).is_none_or(|(layer, index)| layer.is_ready(index))
    }

    fn oldest_call(&self, node: NodeId) -> Option<Time> {
        let calls = self.clients.iter().filter(|client| client.setup.driver).flat_map(|client| &client.view.operations);
        calls.filter(|call| call.to == node && call.completion.is_none()).map(|call| call.invoked_at).min()
    }

    fn oldest_request(&self) -> Option<(Time, ClientId)> {
        let honest = self.clients.iter().filter(|client| !client.setup.is_byzantine() && !client.setup.driver);
        let oldest = honest.filter_map(|client| {
            let pending = client.view.operations.iter().find(|operation| operation.completion.is_none())?;
            Some((pending.invoked_at, client.setup.id))
        });
        oldest.min()
    }
}
