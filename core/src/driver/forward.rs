//! Forwards commands from a Raft or Paxos follower to the leader, and returns the leader's responses.
//!
//! The follower's gateway keeps each command until its outcome is known, and decides when to send it again. The leader
//! keeps nothing: a client ID names the node whose gateway created it.

use super::Driver;
use super::disk_pressure::DiskPressure;
use super::gateway::{RequestName, gateway_of};
use super::interface::{Context, Packet};
use super::response::ProposeError;
use crate::entry::Proposal;
use crate::protocol::Outcome;
use crate::types::NodeId;

impl Driver {
    /// Reports that a packet did not leave the node, because there is no connection to `to`.
    pub fn on_unsent(&mut self, to: NodeId, packet: &Packet) {
        if let Packet::Forward { proposal, .. } = packet {
            self.complete_request(
                (proposal.client, proposal.number),
                Err(ProposeError::NotLeader { leader: Some(to) }),
            );
        }
    }

    /// Whether the replica forwards commands to the leader, and accepts forwarded commands.
    #[must_use]
    pub fn forwards_commands(&self) -> bool {
        self.settings.retries && !self.is_byzantine()
    }

    /// Takes the proposals and sends them to the leader, if that is another node. Otherwise they are left for the
    /// local replica, which appends or rejects them.
    pub(super) fn forward_to_leader(&mut self, cx: &Context<'_>, proposals: &mut Vec<Proposal>) {
        let Some(leader) = self.remote_leader(cx) else { return };
        for proposal in std::mem::take(proposals) {
            let adds_data = self.gateway.on_sent(cx.now, &proposal, leader);
            self.send(leader, Packet::Forward { proposal, adds_data });
        }
    }

    /// Handles a command from a follower. The protocol rejects it if this node is no longer the leader.
    pub(super) fn on_forwarded(
        &mut self,
        cx: &Context<'_>,
        pressure: &DiskPressure,
        from: NodeId,
        proposal: Proposal,
        adds_data: bool,
    ) {
        if gateway_of(proposal.client) != Some(from) {
            return;
        }
        let name = (proposal.client, proposal.number);
        if cx.is_draining || self.stop_error.is_some() {
            self.respond_to_forwarder(cx, from, name, Outcome::NotLeader { leader: self.remote_leader(cx) });
        } else if cx.is_out_of_space() || (adds_data && !self.admits_data(cx, pressure, proposal.payload.len())) {
            self.send(from, Packet::DiskFull(name));
        } else if !self.gateway.propose_for_peer(proposal) {
            self.respond_to_forwarder(cx, from, name, Outcome::Overloaded);
        }
    }

    /// Returns the node that forwarded this request, if one did.
    pub(super) fn forwarder_of(&self, (client, _): RequestName) -> Option<NodeId> {
        if !self.forwards_commands() {
            return None;
        }
        gateway_of(client).filter(|node| *node != self.settings.node)
    }

    pub(super) fn respond_to_forwarder(&mut self, cx: &Context<'_>, to: NodeId, name: RequestName, outcome: Outcome) {
        let term = if let Outcome::Applied { index, .. } = outcome { cx.log.term_at(index) } else { None };
        self.send(to, Packet::Response { name, outcome, term });
    }
}
