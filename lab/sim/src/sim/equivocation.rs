//! The attack in which a leader proposes two different requests at one position (`Attack::Equivocate`).
//!
//! The copies of a twin receive the same requests, so their proposals often differ only in their timestamps. Here the
//! Byzantine nodes *split* into two copies for one position: the leader's first copy gets one request, and its second
//! copy gets a rival. The rival is a request that is already on its way, or the next client's write if the clients take
//! turns, or else the leader's own write to the same key. The second copy proposes nothing else. The split ends with
//! the first request after the first copy has committed an entry.
//!
//! Only a client's first attempt takes part. A retry goes to all replicas, so the leader may have proposed it already.
//! It is always handled honestly, and the attack therefore delays a request by at most one timeout of its client.

use std::sync::Arc;

use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::protocol::{Input, Role};
use quorumscope_core::replica::{Bundle, request};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, RequestNumber, Time};

use super::protocol::SimProtocol;
use super::world::World;
use crate::adversary::{Attack, RequestId};
use crate::protocols::ProtocolName;
use crate::session_ids;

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
        let is_new = self.record_arrival(index, &bundle);
        let node = &mut self.nodes[index];
        let Some(adversary) = &mut node.adversary else { return };
        let held = adversary.equivocator.held.take();
        let is_ready = is_new && adversary.equivocator.split_at.is_none();
        let can_split = is_ready && node.role == Role::Leader;
        if is_ready && !can_split {
            self.shift_rotation(index, &bundle);
        }

        match held {
            Some(held) if can_split && self.sent_at(&held).is_some() => self.split(index, cause, held, bundle),
            None if can_split => self.find_rival(index, cause, bundle),
            held => {
                let mut bundles = Vec::from_iter(held);
                bundles.push(bundle);
                self.step_node(index, cause, Input::Requests(bundles));
            }
        }
    }

    /// The requests that their clients have sent once and still wait for, each with the time at which it was sent.
    fn first_attempts(&self) -> Vec<(RequestId, Time)> {
        let mut attempts = Vec::new();
        for client in &self.clients {
            for operation in &client.view.operations {
                if operation.attempts == 1 && operation.completion.is_none() {
                    attempts.push(((client.setup.id, operation.number), operation.invoked_at));
                }
            }
        }
        attempts
    }

    /// The time at which `bundle` was sent, if it is among the [first attempts](Self::first_attempts).
    fn sent_at(&self, bundle: &Bundle) -> Option<Time> {
        let request = request_id(bundle)?;
        self.first_attempts().into_iter().find(|(other, _)| *other == request).map(|(_, sent_at)| sent_at)
    }

    /// Records that `bundle` has reached node `index`. Returns whether it is the first copy of a first attempt.
    fn record_arrival(&mut self, index: usize, bundle: &Bundle) -> bool {
        let attempts = self.first_attempts();
        let is_first_attempt = |request: &RequestId| attempts.iter().any(|(other, _)| other == request);
        let Some(request) = request_id(bundle) else { return false };
        let Some(adversary) = &mut self.nodes[index].adversary else { return false };
        let arrived = &mut adversary.equivocator.arrived;
        arrived.retain(is_first_attempt);
        let is_new = is_first_attempt(&request) && !arrived.contains(&request);
        if is_new {
            arrived.push(request);
        }
        is_new
    }

    /// Whether a request that is no older than `bundle` has yet to reach node `index`.
    fn is_rival_coming(&self, index: usize, bundle: &Bundle) -> bool {
        let Some(adversary) = &self.nodes[index].adversary else { return false };
        let Some(bundle_sent_at) = self.sent_at(bundle) else { return false };
        let is_coming = |(request, sent_at): &(RequestId, Time)| {
            *sent_at >= bundle_sent_at && !adversary.equivocator.arrived.contains(request)
        };
        self.first_attempts().iter().any(is_coming)
    }

    /// Lets another client write early if no colluding node leads the HotStuff view in which `bundle` has arrived.
    ///
    /// A write takes four views, so among four nodes the same leader would propose one write after the other. The
    /// second write adds a view, and the next leader gets its turn.
    fn shift_rotation(&mut self, index: usize, bundle: &Bundle) {
        let is_leader = |colluder: &usize| self.nodes[*colluder].role == Role::Leader;
        if self.setup.protocol == ProtocolName::HotStuff
            && self.first_attempts().len() == 1
            && !self.colluding_nodes(index).iter().any(is_leader)
        {
            self.start_next_turn_early(bundle.client());
        }
    }

    /// Holds `bundle` back until another request arrives, or else splits at once with the node's own write.
    fn find_rival(&mut self, index: usize, cause: RecordId, bundle: Arc<Bundle>) {
        if self.is_rival_coming(index, &bundle) || self.start_next_turn_early(bundle.client()) {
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
        for index in self.colluding_nodes(leader) {
            if let Some(adversary) = &mut self.nodes[index].adversary {
                adversary.equivocator.has_proposed_rival = true;
            }
        }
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

/// Identifies the first request of `bundle`.
fn request_id(bundle: &Bundle) -> Option<RequestId> {
    Some((session_ids::owner(bundle.client()), bundle.proposals().first()?.number))
}
