//! Successor states.
//!
//! The successors cover every enabled move, every crash during a move, and every way its messages can meet a full link.
//! Each successor is checked against the properties at once. `local` computes a single node's transition.

use std::sync::Arc;

use quorumscope_core::types::NodeId;

use super::{CachedOutcome, Model, NodeSummary, Successors};
use crate::model_check::check::{Finding, History, logs_match};
use crate::model_check::hash::Hash128;
use crate::model_check::moves::{BoundUsage, Move, PackedInput};

impl Model {
    /// Computes all successors of a state.
    pub(in crate::model_check) fn successors(&mut self, state: &[u32], out: &mut Successors) {
        out.states.clear();
        out.moves.clear();
        let usage = BoundUsage::of(state[state.len() - 1]);
        for node in 0..self.bounds.nodes {
            let NodeSummary { is_leader, has_deadline, pending, term, .. } =
                self.summaries[state[usize::from(node)] as usize];
            let is_stalled = self.bounds.pending > 0 && pending >= self.bounds.pending;
            if pending > 0 {
                self.expand(state, Move { node, input: PackedInput::SYNCS, slot: None }, out);
            }
            let may_time_out = has_deadline && (is_leader || term < self.bounds.terms);
            if !is_stalled && may_time_out {
                self.expand(state, Move { node, input: PackedInput::TIMES_OUT, slot: None }, out);
            }
        }
        for node in 0..self.bounds.nodes {
            let NodeSummary { is_leader, pending, .. } = self.summaries[state[usize::from(node)] as usize];
            let is_stalled = self.bounds.pending > 0 && pending >= self.bounds.pending;
            if is_leader && !is_stalled && usage.commands < self.bounds.commands {
                self.expand(state, Move { node, input: PackedInput::command(usage.commands + 1), slot: None }, out);
            }
            if !is_stalled {
                self.expand_deliveries(state, node, out);
            }
            if usage.crashes < self.bounds.crashes {
                for kept in 0..=pending {
                    self.expand(state, Move { node, input: PackedInput::crashes(kept), slot: None }, out);
                }
                if usage.lost < self.bounds.lost_stores {
                    self.expand(state, Move { node, input: PackedInput::LOSES_STORE, slot: None }, out);
                }
            }
        }
    }

    /// Adds the successors in which `node` receives a message.
    fn expand_deliveries(&mut self, state: &[u32], node: u8, out: &mut Successors) {
        for from in (0..self.bounds.nodes).filter(|from| *from != node) {
            let link = self.link(usize::from(from), usize::from(node));
            for slot in link.clone() {
                // A link's slots are sorted, so duplicates are adjacent.
                let is_duplicate = slot > link.start && state[slot - 1] == state[slot];
                if state[slot] != 0 && !is_duplicate {
                    let input = PackedInput::receives(from, state[slot]);
                    self.expand(state, Move { node, input, slot: Some(slot as u8) }, out);
                }
            }
        }
    }

    /// Adds the successors of one move, and of each crash during it.
    fn expand(&mut self, state: &[u32], step: Move, out: &mut Successors) {
        self.expand_one(state, step, out);
        if BoundUsage::of(state[state.len() - 1]).crashes < self.bounds.crashes {
            let outcome = self.cached_outcome(state[usize::from(step.node)], step.input);
            for writes in 0..outcome.map_or(0, |outcome| outcome.syncs) {
                self.expand_one(state, Move { input: step.input.cut(writes), ..step }, out);
            }
        }
    }

    /// Adds the successors of one move, one for each way in which full links can lose a message.
    fn expand_one(&mut self, state: &[u32], step: Move, out: &mut Successors) {
        let node = usize::from(step.node);
        let width = state.len();
        let before = state[node];
        let outcome = self.outcome(before, step.input);
        let next = self.outcomes[outcome].next;
        let mut after = std::mem::take(&mut self.scratch);
        after.clear();
        after.extend_from_slice(state);
        after[node] = next;
        if let Some(slot) = step.slot {
            after[usize::from(slot)] = 0;
        }

        let mut usage = BoundUsage::of(after[width - 1]);
        usage.count(step.input);
        if let Err(finding) = self.check(&mut after, &mut usage, node, before, outcome) {
            out.broken.get_or_insert((step, finding));
            self.scratch = after;
            return;
        }
        after[width - 1] = usage.packed();
        if next != before {
            self.drop_idle(&mut after, node);
        }

        let begin = out.states.len();
        out.states.extend_from_slice(&after);
        self.scratch = after;
        for send in 0..self.outcomes[outcome].sends.len() {
            let (to, message) = self.outcomes[outcome].sends[send];
            if !self.is_idle(message, node, usize::from(to), &out.states[begin..begin + width]) {
                enqueue(&mut out.states, begin, width, self.link(node, usize::from(to)), message);
            }
        }
        for start in (begin..out.states.len()).step_by(width) {
            if step.slot.is_some() || self.bounds.in_flight > 1 {
                self.sort_links(&mut out.states[start..start + width]);
            }
            out.moves.push(step);
        }
    }

    fn sort_links(&self, state: &mut [u32]) {
        if self.bounds.in_flight > 1 {
            let end = state.len() - 2;
            for link in state[self.nodes()..end].chunks_mut(usize::from(self.bounds.in_flight)) {
                link.sort_unstable();
            }
        }
    }

    /// Checks an outcome against the properties, and adds it to the history.
    fn check(
        &mut self,
        after: &mut [u32],
        usage: &mut BoundUsage,
        node: usize,
        before: u32,
        outcome: usize,
    ) -> Result<(), Finding> {
        let CachedOutcome { next, checked_outcome, .. } = &self.outcomes[outcome];
        let old = &self.summaries[before as usize];
        let new = &self.summaries[*next as usize];
        let id = NodeId(node as u32 + 1);

        if let Some(outcome) = checked_outcome {
            let history_slot = after.len() - 2;
            let committed = self.histories[after[history_slot] as usize].committed.clone();
            let old_length = committed.len();
            let mut history = History { terms_with_leader: usage.terms_with_leader, committed };
            if let Some(finding) = history.add(id, new.term, &new.log, outcome) {
                return Err(finding);
            }
            usage.terms_with_leader = history.terms_with_leader;
            if history.committed.len() != old_length {
                let (number, is_new) = self.history_index.insert(Hash128::of(&history.committed));
                if is_new {
                    self.histories.push(Arc::new(history));
                }
                after[history_slot] = number;
            }
        }

        if old.log != new.log {
            for other in (0..self.nodes()).filter(|other| *other != node) {
                let other_id = NodeId(other as u32 + 1);
                let other_log = &self.summaries[after[other] as usize].log;
                if let Some(finding) = logs_match((id, &new.log), (other_id, other_log)) {
                    return Err(finding);
                }
            }
        }
        Ok(())
    }
}

/// Puts a message into a free slot of its link, in all states from `begin` on. If the link is full, the state branches:
/// the message replaces each older one in turn, or is lost.
fn enqueue(states: &mut Vec<u32>, begin: usize, width: usize, link: core::ops::Range<usize>, message: u32) {
    let end = states.len();
    for start in (begin..end).step_by(width) {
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
