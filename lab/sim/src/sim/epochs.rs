//! Tracks the current voters of a Byzantine protocol across epochs.
//!
//! Clients read the voters from a trusted directory. It changes when the first honest node starts an epoch. A client
//! then discards earlier replies, because only f+1 voters of *one* epoch are sure to include an honest one.

use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::Input;
use quorumscope_core::replica::epoch::{ChangeRequest, InvalidChange};
use quorumscope_core::replica::request::OPERATOR;
use quorumscope_core::types::{ClientId, NodeId, RecordId, RequestNumber};

use super::protocol::SimProtocol;
use super::world::World;

impl<P: SimProtocol> World<P> {
    /// Returns the current voters, as known to clients.
    pub(crate) fn voters(&self) -> &[NodeId] {
        if self.epoch > 0 { &self.members.voters } else { P::voters(&self.config) }
    }

    /// Updates the current voters after a step, if node `index` is the first honest node in a new epoch.
    pub(crate) fn watch_epoch(&mut self, index: usize) {
        let Some(node) = self.nodes.get(index) else { return };
        if node.adversary.is_some() {
            return;
        }
        let Some(protocol) = node.protocol() else { return };
        let Some(epoch) = protocol.epoch() else { return };
        if epoch <= self.epoch {
            return;
        }
        let Some(members) = protocol.members() else { return };

        self.coverage.epochs += epoch - self.epoch;
        self.epoch = epoch;
        self.members = members.clone();
        for client in &mut self.clients {
            client.session.set_nodes(self.members.voters.clone());
        }
        for adversary in self.nodes.iter_mut().filter_map(|node| node.adversary.as_mut()) {
            adversary.set_voters(&self.members.voters);
        }
    }

    /// Signs the operator's membership change for `epoch` and submits it to node `index`.
    pub(crate) fn change_voters(&mut self, index: usize, cause: RecordId, epoch: u64, change: MembershipChange) {
        let Some(signing) = &self.signing else { return };
        self.change_requests += 1;
        let bundle = signing.sign_change(&ChangeRequest { epoch, change }, RequestNumber(self.change_requests));
        for proposal in bundle.proposals() {
            self.watch_request(proposal);
        }
        self.step_second_copy(index, cause, Input::Requests(vec![bundle.clone()]));
        self.step_node(index, cause, Input::Requests(vec![bundle]));
    }
}

/// Rejects a change that involves non-voters, which epochs do not support.
pub(crate) fn check_voters_only(change: &MembershipChange) -> Result<(), String> {
    let MembershipChange { add, observe, edge, demote, .. } = change;
    let is_voters_only = add.is_empty() && observe.is_empty() && edge.is_empty() && demote.is_empty();
    if is_voters_only { Ok(()) } else { Err(InvalidChange::VotersOnly.to_string()) }
}

/// Returns whether `client` is the operator. The operator is not simulated and receives no responses.
pub(crate) fn is_operator(client: ClientId) -> bool {
    client == OPERATOR
}
