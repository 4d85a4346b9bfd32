//! The attack in which a leader proposes two different requests at one position (`Attack::Equivocate`).
//!
//! The copies of a twin receive the same requests, so their proposals often differ only in their timestamps. Here the
//! Byzantine nodes *split* into two copies for one position: the leader's first copy gets one request, and its second
//! copy gets a rival. The rival is the next client's write if the clients take turns, and otherwise the leader's own
//! write to the same key. The split ends with the first request after the first copy has committed an entry.
//!
//! A retry is always handled honestly, so the attack delays a request by at most one timeout of its client.

use std::sync::Arc;

use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::protocol::{Input, Role};
use quorumscope_core::replica::{Bundle, request};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, RequestNumber};

use super::protocol::SimProtocol;
use super::world::World;
use crate::adversary::Attack;

/// The value of a Byzantine leader's own write.
const RIVAL_VALUE: &str = "evil";

/// The key of that write, if the client's command has none.
const DEFAULT_KEY: &str = "x";

impl<P: SimProtocol> World<P> {
    /// Returns whether node `index` uses this attack.
    pub(super) fn equivocates(&self, index: usize) -> bool {
        self.nodes[index].adversary.as_ref().is_some_and(|adversary| adversary.plan.uses(Attack::Equivocate))
    }

    /// Handles a client's verified request at a node that uses this attack.
    pub(super) fn equivocate(&mut self, index: usize, cause: RecordId, bundle: Arc<Bundle>) {
        self.end_split_if_committed(index);
        let node = &mut self.nodes[index];
        let Some(adversary) = &mut node.adversary else { return };
        let equivocator = &mut adversary.equivocator;
        let is_first_attempt = equivocator.record_request(&bundle);
        let can_split = node.role == Role::Leader && equivocator.split_at.is_none() && is_first_attempt;

        match equivocator.held.take() {
            Some(held) if can_split => self.split(index, cause, held, bundle),
            None if can_split => self.find_rival(index, cause, bundle),
            held => {
                let mut bundles = Vec::from_iter(held);
                bundles.push(bundle);
                self.step_node(index, cause, Input::Requests(bundles));
            }
        }
    }

    /// Holds `bundle` back until another client's write arrives, or else splits at once with the node's own write.
    fn find_rival(&mut self, index: usize, cause: RecordId, bundle: Arc<Bundle>) {
        if self.start_next_turn_early(bundle.client()) {
            if let Some(adversary) = &mut self.nodes[index].adversary {
                adversary.equivocator.held = Some(bundle);
            }
            return;
        }
        match self.own_rival_write(self.nodes[index].id, &bundle) {
            Some(rival) => self.split(index, cause, bundle, rival),
            None => self.step_node(index, cause, Input::Requests(vec![bundle])),
        }
    }

    /// A write that `leader` signs itself. Returns `None` if `bundle` only opens or closes a session.
    fn own_rival_write(&self, leader: NodeId, bundle: &Bundle) -> Option<Arc<Bundle>> {
        let original = bundle.proposals().first()?;
        let Payload::Command { command, .. } = Payload::decode(&original.payload)? else { return None };
        let operation = Operation::decode(&command);
        let key = operation.as_ref().map_or(DEFAULT_KEY, Operation::key);
        let write = Operation::Set { key: key.into(), value: RIVAL_VALUE.into() };

        let payload =
            Payload::Command { session: LogIndex::ZERO, acknowledged: RequestNumber(0), command: write.encode() };
        // The time makes the number unique, so that no replica takes the write for a retry.
        let proposal = Proposal::new(request::client_of(leader), RequestNumber(self.now.0), payload.encode());
        Some(self.signing.as_ref()?.sign_as_node(leader, vec![proposal]))
    }

    /// Gives each colluding node a second copy, and lets the two copies of the leader propose one request each.
    fn split(&mut self, leader: usize, cause: RecordId, first: Arc<Bundle>, rival: Arc<Bundle>) {
        for index in self.colluding_nodes(leader) {
            self.fork_second_copy(index);
            let node = &mut self.nodes[index];
            let now = node.agreed_time(self.now);
            let Some(adversary) = &mut node.adversary else { continue };
            adversary.equivocator.split_at = Some(node.commit);
            if let Some(second_copy) = &mut adversary.second_copy {
                // Discard what the copy sends after its recovery. The first copy has sent all that already.
                second_copy.step(now, Input::DeadlineReached);
            }
        }
        self.coverage.count_attack(Attack::Equivocate);
        self.step_node(leader, cause, Input::Requests(vec![first]));
        self.step_second_copy(leader, cause, Input::Requests(vec![rival]));
    }

    fn end_split_if_committed(&mut self, index: usize) {
        let node = &self.nodes[index];
        let split_at = node.adversary.as_ref().and_then(|adversary| adversary.equivocator.split_at);
        if split_at.is_some_and(|split_at| node.commit > split_at) {
            for colluder in self.colluding_nodes(index) {
                self.start_adversary(colluder);
            }
        }
    }

    /// The indexes of the running nodes that share the plan of node `index`, including itself.
    fn colluding_nodes(&self, index: usize) -> Vec<usize> {
        let Some(adversary) = &self.nodes[index].adversary else { return Vec::new() };
        let members = adversary.plan.byzantine.iter().filter_map(|node| self.node_index(*node));
        members.filter(|member| self.equivocates(*member) && self.nodes[*member].protocol().is_some()).collect()
    }
}
