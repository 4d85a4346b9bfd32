//! State-space reductions.
//!
//! Two reductions merge equivalent states: the search drops messages that can have no effect, and it ignores node names
//! (symmetry reduction). Each function explains why it is sound, and `tests` checks both.

use quorumscope_core::internal::small_sort;
use quorumscope_core::protocols::raft::{AppendOutcome, Message};

use super::{Model, NodeSummary, history_slot, usage_slot};
use crate::model_check::bounds::MAX_NODES;
use crate::model_check::hash::Hash128;
use crate::model_check::local::saturating_u8;

impl NodeSummary {
    /// Whether the node is permanently done with `term`: its durable term is higher, or equal and the node no longer
    /// needs the message. A node never returns to a role that it has left in a durable term.
    fn is_done_with_term(&self, term: u8, needs_message: bool) -> bool {
        self.durable_term > term || (self.durable_term == term && (!needs_message || self.term > term))
    }
}

/// All permutations of `0..count`.
pub(super) fn permutations(count: u8) -> Vec<Vec<u8>> {
    let mut orders: Vec<Vec<u8>> = vec![Vec::new()];
    for name in 0..count {
        let mut longer_orders = Vec::new();
        for order in &orders {
            for position in (0..=order.len()).rev() {
                let mut longer = order.clone();
                longer.insert(position, name);
                longer_orders.push(longer);
            }
        }
        orders = longer_orders;
    }
    orders
}

impl Model {
    /// Whether a message enables no new behaviour, so that the search can treat it as lost. A node in a lower term, or
    /// one that has not voted, can do everything that it could do afterwards. A message that only raises a term or uses
    /// up a vote is therefore idle.
    pub(super) fn is_idle_message(&self, message: u32, from: usize, to: usize, state: &[u32]) -> bool {
        if self.keeps_idle_messages {
            return false;
        }
        let sender = &self.summaries[state[from] as usize];
        let receiver = &self.summaries[state[to] as usize];
        match self.message(message) {
            // The candidate can no longer use a response, or the receiver voted for another node.
            Some(Message::RequestVote(request)) => {
                let term = saturating_u8(request.term.0);
                let has_other_vote =
                    receiver.durable_vote != 0 && receiver.durable_vote != saturating_u8(from as u64) + 1;
                let has_voted_for_other = receiver.durable_term == term && has_other_vote;
                receiver.durable_term > term
                    || sender.is_done_with_term(term, sender.is_candidate)
                    || (self.votes_are_final && has_voted_for_other)
            }
            Some(Message::RequestVoteReply(reply)) => {
                let term = saturating_u8(reply.term.0);
                receiver.is_done_with_term(term, receiver.is_candidate && reply.vote_granted)
            }
            Some(Message::AppendEntries(append)) => receiver.durable_term > saturating_u8(append.term.0),
            Some(Message::FeedEdge(feed)) => receiver.durable_term > saturating_u8(feed.append.term.0),
            Some(Message::Relayed(relayed)) => receiver.durable_term > saturating_u8(relayed.append.term.0),
            Some(Message::Relay(order)) => receiver.durable_term > saturating_u8(order.append.term.0),
            Some(Message::AppendEntriesReply(reply)) => {
                let needs_reply =
                    (receiver.is_leader || receiver.is_candidate) && reply.outcome != AppendOutcome::StaleTerm;
                receiver.is_done_with_term(saturating_u8(reply.term.0), needs_reply)
            }
            Some(
                Message::PreVote(_)
                | Message::PreVoteReply(_)
                | Message::InstallSnapshot(_)
                | Message::InstallSnapshotReply(_)
                | Message::ReadIndex(_)
                | Message::ReadIndexReply(_)
                | Message::TimeoutNow(_)
                | Message::KeepAlive(_),
            )
            | None => false,
        }
    }

    /// Drops the idle messages to and from a node.
    pub(super) fn drop_idle_messages(&self, state: &mut [u32], node: usize) {
        for peer in (0..self.node_count()).filter(|peer| *peer != node) {
            for (from, to) in [(peer, node), (node, peer)] {
                for slot in self.link_slots(from, to) {
                    if state[slot] != 0 && self.is_idle_message(state[slot], from, to, state) {
                        state[slot] = 0;
                    }
                }
            }
        }
    }

    /// The state's canonical key: the lowest hash over the node permutations that sort the nodes by
    /// `symmetry_class`. Usually all classes differ, so there is only one such permutation.
    pub(in crate::model_check) fn canonical_key(&self, state: &[u32]) -> u128 {
        let symmetry_class = |node: u8| self.summaries[state[usize::from(node)] as usize].symmetry_class;
        let mut sorted_nodes = [0, 1, 2, 3, 4];
        let sorted_nodes = &mut sorted_nodes[..self.node_count()];
        small_sort::sort(sorted_nodes, |a, b| symmetry_class(*a) < symmetry_class(*b));
        if sorted_nodes.windows(2).all(|pair| symmetry_class(pair[0]) < symmetry_class(pair[1])) {
            let permutation = self.permutation_numbers[permutation_index(sorted_nodes)];
            return self.hash_in_order(state, usize::from(permutation), sorted_nodes);
        }

        // Some nodes have the same class, so try each order of them.
        self.permutations
            .iter()
            .enumerate()
            .filter(|(_, permutation)| permutation.order.is_sorted_by_key(|node| symmetry_class(*node)))
            .map(|(number, permutation)| self.hash_in_order(state, number, &permutation.order))
            .min()
            .unwrap_or_default()
    }

    fn hash_in_order(&self, state: &[u32], permutation: usize, order: &[u8]) -> u128 {
        let mut hash = Hash128::new();
        for node in order {
            hash.mix_u128(self.summaries[state[usize::from(*node)] as usize].hashes[permutation]);
        }
        for from in order {
            for to in order.iter().filter(|to| *to != from) {
                for slot in self.link_slots(usize::from(*from), usize::from(*to)) {
                    hash.mix_u64(u64::from(state[slot]));
                }
            }
        }
        hash.mix_u64(u64::from(state[history_slot(state)]) << 32 | u64::from(state[usage_slot(state)]));
        hash.value()
    }
}

/// The table index of a permutation, obtained by reading its elements as base-5 digits.
pub(super) fn permutation_index(order: &[u8]) -> usize {
    order.iter().fold(0, |index, node| index * MAX_NODES + usize::from(*node))
}
