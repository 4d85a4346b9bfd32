//! Forwards commands from a Raft or Paxos follower to the leader, and returns the leader's responses.
//!
//! The follower's gateway keeps each command until its outcome is known, and decides when to send it again. The leader
//! keeps nothing: a client ID names the node whose gateway created it.

use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, RequestNumber, Term};
use quorumscope_core::wire::ClientResponse;

use super::Replica;
use super::disk_pressure::DiskPressure;
use super::gateway::gateway_of;
use super::packet::{Outbound, Packet};
use super::propose::{ProposeError, to_response};
use super::protocols::NativeProtocol;

impl<P: NativeProtocol> Replica<P> {
    /// Takes the proposals and sends them to the leader, if that is another node. Otherwise they are left for the
    /// local replica, which appends or rejects them.
    pub(super) fn forward_to_leader(&mut self, now: MonoTime, proposals: &mut Vec<Proposal>, outbound: &mut Outbound) {
        let leader = self.other_leader().filter(|_| !proposals.is_empty());
        let Some((leader, peers)) = leader.and_then(|leader| Some((leader, self.peers.clone()?))) else { return };
        for proposal in proposals.drain(..) {
            let (name, adds_data) = ((proposal.client, proposal.number), self.gateway.on_sent(now, &proposal, leader));
            if !outbound.push(&peers, leader, self.group, &Packet::<()>::Forward { proposal, adds_data }) {
                self.complete(now, name, Err(ProposeError::NotLeader { leader: Some(leader) }));
            }
        }
    }

    /// Handles a command from a follower. The protocol rejects it if this node is no longer the leader.
    pub(super) fn on_forwarded(
        &mut self,
        from: NodeId,
        (proposal, adds_data): (Proposal, bool),
        pressure: &DiskPressure,
        outbound: &mut Outbound,
    ) {
        let (client, number) = (proposal.client, proposal.number);
        let Some(peers) = self.peers.as_ref().filter(|_| self.forwards && gateway_of(client) == Some(from)) else {
            return;
        };
        let rejection = if self.is_draining() || self.executor.stop_reason().is_some() {
            let outcome = Outcome::NotLeader { leader: self.other_leader() };
            Packet::<()>::Response { client, number, outcome, term: None }
        } else if self.is_stalled() || adds_data && !self.admits(proposal.payload.len(), pressure) {
            Packet::DiskFull { client, number }
        } else {
            return self.gateway.propose_for_peer(proposal);
        };
        outbound.push(peers, from, self.group, &rejection);
    }

    /// Returns the node that forwarded the request that `response` answers, if one did.
    pub(super) fn forwarder_of(&self, response: &ClientResponse) -> Option<NodeId> {
        gateway_of(response.client).filter(|node| self.forwards && *node != self.node)
    }

    pub(super) fn respond_to_forwarder(&mut self, to: NodeId, response: ClientResponse, outbound: &mut Outbound) {
        let ClientResponse { client, number, outcome, id, .. } = response;
        self.executor.on_response_delivered(id);
        let term = if let Outcome::Applied { index, .. } = outcome { self.executor.log().term_at(index) } else { None };
        if let Some(peers) = &self.peers {
            outbound.push(peers, to, self.group, &Packet::<()>::Response { client, number, outcome, term });
        }
    }

    /// Handles the leader's response to a forwarded command.
    pub(super) fn on_leader_response(
        &mut self,
        name: (ClientId, RequestNumber),
        response: Option<(Outcome, Option<Term>)>,
    ) {
        if self.forwards {
            let result = response.map(|(outcome, term)| to_response(outcome, |_| term));
            self.complete(self.clock.now().mono, name, result.unwrap_or(Err(ProposeError::DiskFull)));
        }
    }
}
