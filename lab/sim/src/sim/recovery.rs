//! Samples a run for the checks of `check::recovery`.
//!
//! Votes are observed on the network, so the checks do not rely on a node's own status.

use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{Endpoint, Role};
use quorumscope_core::types::{ClientId, NodeId, Term, Time};

use super::network::Packet;
use super::protocol::SimProtocol;
use super::snapshot::content_of;
use super::world::{SimNode, World};
use crate::check::liveness::Unchecked;
use crate::check::recovery::{Sample, VoterSample};
use crate::protocols::is_kind;

/// The observations since the last sample.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecoveryWatch {
    /// The voters that have sent no vote.
    silent_voters: Vec<NodeId>,
    /// The requested membership changes, each with its receiver.
    changes: Vec<(NodeId, MembershipChange)>,
}

impl<P: SimProtocol> World<P> {
    /// Notes that `from` has voted, if `packet` is a vote.
    pub(super) fn watch_vote(&mut self, from: Endpoint, packet: &Packet<P::Message>) {
        if let Some(watch) = &mut self.recovery
            && let Some(position) = watch.silent_voters.iter().position(|node| Endpoint::Node(*node) == from)
        {
            let content = content_of(packet);
            if self.setup.protocol.spec().vote_kinds.iter().any(|kind| is_kind(kind, &content)) {
                watch.silent_voters.swap_remove(position);
            }
        }
    }

    /// Notes a requested membership change, if node `index` is in a position to act on it.
    pub(super) fn watch_change(&mut self, index: usize, change: &MembershipChange) {
        let Some(watch) = &mut self.recovery else { return };
        let Some(node) = self.nodes.get(index) else { return };
        let can_act = match node.protocol().and_then(SimProtocol::epoch) {
            Some(epoch) => epoch == self.epoch,
            None => node.role == Role::Leader,
        };
        if can_act {
            watch.changes.push((node.id, change.clone()));
        }
    }

    /// Takes a sample, and starts the observations for the next one.
    pub(super) fn sample_recovery(&mut self) -> Result<Sample, Unchecked> {
        let next_watch = RecoveryWatch { silent_voters: self.members.voters.clone(), changes: Vec::new() };
        let RecoveryWatch { silent_voters, mut changes } = self.recovery.replace(next_watch).unwrap_or_default();

        let healthy = self.healthy_quorum()?;
        let voters = || {
            healthy.iter().filter(|node| self.members.voters.contains(&node.id) && !self.is_cut_off_from_leader(node))
        };
        changes.retain(|(to, change)| voters().any(|node| node.id == *to) && self.is_feasible(change, &healthy));

        let expects_votes = self.expects_votes(&healthy);
        let sample_voter = |node: &&SimNode<P>| VoterSample {
            node: node.id,
            applied: node.applied(),
            next_expiry: node.machine().next_expiry(),
            is_vote_missing: expects_votes && silent_voters.contains(&node.id),
            is_ready: self.is_ready(node.id),
            oldest_call: self.oldest_call(node.id),
        };
        Ok(Sample {
            at: self.now,
            wall: voters().map(|node| node.agreed_time(self.now).wall).min().unwrap_or_default(),
            time: self.sample_time(),
            committed: self.committed_index(),
            members: self.members.clone(),
            voters: voters().map(sample_voter).collect(),
            oldest_request: self.oldest_request(),
            backlog: self.longest_backlog(&healthy),
            changes,
            term: self.quorum_term(&healthy),
            stall_risks: self.stall_risks(&healthy),
        })
    }

    /// The longest queue of a healthy node, if a Byzantine voter can fail its turns as leader.
    fn longest_backlog(&self, healthy: &[&SimNode<P>]) -> u64 {
        if !self.members.voters.iter().any(|voter| self.is_attacker(*voter)) {
            return 0;
        }
        healthy.iter().filter_map(|node| node.protocol()).map(SimProtocol::queued_requests).max().unwrap_or(0)
    }

    /// The term or view that a majority of the voters has reached; `None` if leaders rotate.
    fn quorum_term(&self, healthy: &[&SimNode<P>]) -> Option<Term> {
        if self.rotates_leaders() { None } else { self.majority_term(healthy.iter().copied()) }
    }

    fn is_attacker(&self, id: NodeId) -> bool {
        self.nodes.iter().any(|node| node.id == id && node.adversary.is_some())
    }

    /// Whether `change` is valid, promotes only healthy nodes, and leaves a healthy quorum.
    fn is_feasible(&self, change: &MembershipChange, healthy: &[&SimNode<P>]) -> bool {
        let mut old_members: Membership = self.members.clone();
        if self.setup.protocol.has_epochs() {
            // These protocols promote a node that was never a learner.
            old_members.learners =
                change.promote.iter().copied().filter(|node| !self.members.is_voter(*node)).collect();
        }
        let promotes_healthy = change.promote.iter().all(|id| healthy.iter().any(|node| node.id == *id));
        promotes_healthy
            && old_members.with_change(change).is_ok_and(|new_members| self.can_commit(&new_members.voters, healthy))
    }

    /// Whether all healthy voters must send votes. A stable Byzantine leader can exclude f of them indefinitely.
    fn expects_votes(&self, healthy: &[&SimNode<P>]) -> bool {
        let settings = self.setup.settings.for_protocol(self.setup.protocol);
        let quorum = ByzantineQuorum::new(self.voters(), false);
        let mut leaders = healthy.iter().filter_map(|node| quorum.primary_of(node.term.within_instance()));
        let attacker_leads = !settings.rotates_leaders() && leaders.any(|leader| self.is_attacker(leader));
        self.members.voters.len() > 1 && settings.keeps_voting() && !attacker_leads
    }

    fn is_ready(&self, node: NodeId) -> bool {
        let Some(layer) = self.driver_layer() else { return true };
        self.node_index(node).is_none_or(|index| layer.is_ready(index))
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
