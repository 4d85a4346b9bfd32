//! Successor states.
//!
//! The successors cover every enabled move, every crash during a move, and every way its messages can meet a full link.
//! Each successor is checked against the properties at once. `local` computes a single node's transition.

use std::sync::Arc;

use quorumscope_core::types::NodeId;

use super::{CachedOutcome, Model, NodeSummary, Successors, history_slot, usage_slot};
use crate::model_check::check::{Finding, History, find_log_mismatch};
use crate::model_check::hash::Hash128;
use crate::model_check::moves::{BoundUsage, Move, PackedInput};

impl Model {
    /// Computes all successors of a state.
    pub(in crate::model_check) fn compute_successors(&mut self, state: &[u32], out: &mut Successors) {
        out.states.clear();
        out.moves.clear();
        let usage = BoundUsage::unpack(state[usage_slot(state)]);

        // Disks and timers.
        for node in 0..self.bounds.nodes {
            let NodeSummary { is_leader, has_deadline, pending_writes, term, .. } =
                self.summaries[state[usize::from(node)] as usize];
            let is_stalled = self.bounds.pending > 0 && pending_writes >= self.bounds.pending;
            if pending_writes > 0 {
                self.expand_move(state, Move { node, input: PackedInput::SYNC, slot: None }, out);
            }
            let may_time_out = has_deadline && (is_leader || term < self.bounds.terms);
            if !is_stalled && may_time_out {
                self.expand_move(state, Move { node, input: PackedInput::TIMEOUT, slot: None }, out);
            }
        }

        // Commands, messages and crashes.
        for node in 0..self.bounds.nodes {
            let NodeSummary { is_leader, pending_writes, .. } = self.summaries[state[usize::from(node)] as usize];
            let is_stalled = self.bounds.pending > 0 && pending_writes >= self.bounds.pending;
            if is_leader && !is_stalled && usage.commands < self.bounds.commands {
                let input = PackedInput::command(usage.commands + 1);
                self.expand_move(state, Move { node, input, slot: None }, out);
            }
            if !is_stalled {
                self.expand_deliveries(state, node, out);
            }
            if usage.crashes < self.bounds.crashes {
                for durable_writes in 0..=pending_writes {
                    self.expand_move(state, Move { node, input: PackedInput::crash(durable_writes), slot: None }, out);
                }
                if usage.lost_stores < self.bounds.lost_stores {
                    self.expand_move(state, Move { node, input: PackedInput::STORE_LOSS, slot: None }, out);
                }
            }
        }
    }

    /// Adds the successors in which `node` receives a message.
    fn expand_deliveries(&mut self, state: &[u32], node: u8, out: &mut Successors) {
        for from in (0..self.bounds.nodes).filter(|from| *from != node) {
            let link = self.link_slots(usize::from(from), usize::from(node));
            for slot in link.clone() {
                // A link's slots are sorted, so duplicates are adjacent.
                let is_duplicate = slot > link.start && state[slot - 1] == state[slot];
                if state[slot] != 0 && !is_duplicate {
                    let input = PackedInput::delivery(from, state[slot]);
                    self.expand_move(state, Move { node, input, slot: Some(slot as u8) }, out);
                }
            }
        }
    }

    /// Adds the successors of one move, and of each crash during it.
    fn expand_move(&mut self, state: &[u32], transition: Move, out: &mut Successors) {
        self.expand_link_choices(state, transition, out);
        if BoundUsage::unpack(state[usage_slot(state)]).crashes < self.bounds.crashes {
            let outcome = self.cached_outcome(state[usize::from(transition.node)], transition.input);
            for writes in 0..outcome.map_or(0, |outcome| outcome.synced_writes) {
                let input = transition.input.with_crash_after(writes);
                self.expand_link_choices(state, Move { input, ..transition }, out);
            }
        }
    }

    /// Adds the successors of one move, one for each way in which full links can lose a message.
    fn expand_link_choices(&mut self, state: &[u32], transition: Move, out: &mut Successors) {
        let node = usize::from(transition.node);
        let width = state.len();
        let old_local = state[node];
        let outcome = self.intern_outcome(old_local, transition.input);
        let new_local = self.outcomes[outcome].next;

        let mut successor = std::mem::take(&mut self.scratch);
        successor.clear();
        successor.extend_from_slice(state);
        successor[node] = new_local;
        if let Some(slot) = transition.slot {
            successor[usize::from(slot)] = 0;
        }

        let mut usage = BoundUsage::unpack(successor[width - 1]);
        usage.charge(transition.input);
        if let Err(finding) = self.check_properties(&mut successor, &mut usage, node, old_local, outcome) {
            out.violation.get_or_insert((transition, finding));
            self.scratch = successor;
            return;
        }
        successor[width - 1] = usage.pack();
        if new_local != old_local {
            self.drop_idle_messages(&mut successor, node);
        }

        let first_offset = out.states.len();
        out.states.extend_from_slice(&successor);
        self.scratch = successor;
        for send_index in 0..self.outcomes[outcome].sends.len() {
            let (to, message) = self.outcomes[outcome].sends[send_index];
            if !self.is_idle_message(message, node, usize::from(to), &out.states[first_offset..first_offset + width]) {
                enqueue(&mut out.states, first_offset, width, self.link_slots(node, usize::from(to)), message);
            }
        }
        for start in (first_offset..out.states.len()).step_by(width) {
            if transition.slot.is_some() || self.bounds.in_flight > 1 {
                self.sort_links(&mut out.states[start..start + width]);
            }
            out.moves.push(transition);
        }
    }

    fn sort_links(&self, state: &mut [u32]) {
        if self.bounds.in_flight > 1 {
            let end = history_slot(state);
            for link in state[self.node_count()..end].chunks_mut(usize::from(self.bounds.in_flight)) {
                link.sort_unstable();
            }
        }
    }

    /// Checks an outcome against the properties, and adds it to the history.
    fn check_properties(
        &mut self,
        successor: &mut [u32],
        usage: &mut BoundUsage,
        node: usize,
        old_local: u32,
        outcome: usize,
    ) -> Result<(), Finding> {
        let CachedOutcome { next, checked_outcome, .. } = &self.outcomes[outcome];
        let old_summary = &self.summaries[old_local as usize];
        let new_summary = &self.summaries[*next as usize];
        let id = NodeId(node as u32 + 1);

        if let Some(outcome) = checked_outcome {
            let history_slot = history_slot(successor);
            let committed = self.histories[successor[history_slot] as usize].committed.clone();
            let old_length = committed.len();
            let mut history = History { terms_with_leader: usage.terms_with_leader, committed };
            if let Some(finding) = history.record_outcome(id, new_summary.term, &new_summary.log, outcome) {
                return Err(finding);
            }
            usage.terms_with_leader = history.terms_with_leader;
            if history.committed.len() != old_length {
                let (number, is_new) = self.history_index.insert(Hash128::hash_one(&history.committed));
                if is_new {
                    self.histories.push(Arc::new(history));
                }
                successor[history_slot] = number;
            }
        }

        if old_summary.log != new_summary.log {
            for peer in (0..self.node_count()).filter(|peer| *peer != node) {
                let peer_id = NodeId(peer as u32 + 1);
                let peer_log = &self.summaries[successor[peer] as usize].log;
                if let Some(finding) = find_log_mismatch((id, &new_summary.log), (peer_id, peer_log)) {
                    return Err(finding);
                }
            }
        }
        Ok(())
    }
}

/// Puts a message into a free slot of its link, in all states from `first_offset` on. If the link is full,
/// the state branches: the message replaces each older one in turn, or is lost.
fn enqueue(states: &mut Vec<u32>, first_offset: usize, width: usize, link: core::ops::Range<usize>, message: u32) {
    let end = states.len();
    for start in (first_offset..end).step_by(width) {
        let slots = start + link.start..start + link.end;
        if states[slots.clone()].contains(&message) && link.len() == 1 {
            continue;
        }
        if let Some(free) = slots.clone().find(|slot| states[*slot] == 0) {
            states[free] = message;
            continue;
        }
        for slot in slots {
            let copy = states.len();
            states.extend_from_within(start..start + width);
            states[copy + slot - start] = message;
        }
    }
}
