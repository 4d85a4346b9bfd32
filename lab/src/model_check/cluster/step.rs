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
        let used = BoundUsage::of(state[state.len() - 1]);
        for node in 0..self.bounds.nodes {
            let NodeSummary { leads, waits, pending, term, .. } = self.summaries[state[usize::from(node)] as usize];
            let stalls = self.bounds.pending > 0 && pending >= self.bounds.pending;
            if pending > 0 {
                self.expand(state, Move { node, act: PackedInput::SYNCS, slot: None }, out);
            }
            if !stalls && waits && (leads || term < self.bounds.terms) {
                self.expand(state, Move { node, act: PackedInput::TIMES_OUT, slot: None }, out);
            }
        }
        for node in 0..self.bounds.nodes {
            let NodeSummary { leads, pending, .. } = self.summaries[state[usize::from(node)] as usize];
            let stalls = self.bounds.pending > 0 && pending >= self.bounds.pending;
            if leads && !stalls && used.commands < self.bounds.commands {
                self.expand(state, Move { node, act: PackedInput::command(used.commands + 1), slot: None }, out);
            }
            for from in (0..self.bounds.nodes).filter(|from| *from != node && !stalls) {
                for slot in self.link(usize::from(from), usize::from(node)) {
                    // A link's slots are sorted, so duplicates are adjacent.
                    let copy =
                        slot > self.link(usize::from(from), usize::from(node)).start && state[slot - 1] == state[slot];
                    if state[slot] != 0 && !copy {
                        let act = PackedInput::receives(from, state[slot]);
                        self.expand(state, Move { node, act, slot: Some(slot as u8) }, out);
                    }
                }
            }
            if used.crashes < self.bounds.crashes {
                for kept in 0..=pending {
                    self.expand(state, Move { node, act: PackedInput::crashes(kept), slot: None }, out);
                }
                if used.lost < self.bounds.lost_stores {
                    self.expand(state, Move { node, act: PackedInput::LOSES_STORE, slot: None }, out);
                }
            }
        }
    }

    /// Adds the successors of one move, and of each crash during it.
    fn expand(&mut self, state: &[u32], step: Move, out: &mut Successors) {
        self.expand_one(state, step, out);
        if BoundUsage::of(state[state.len() - 1]).crashes < self.bounds.crashes {
            let syncs = self.cached_outcome(state[usize::from(step.node)], step.act).map_or(0, |known| known.syncs);
            (0..syncs).for_each(|after| self.expand_one(state, Move { act: step.act.cut(after), ..step }, out));
        }
    }

    /// Adds the successors of one move, one for each way in which full links can lose a message.
    fn expand_one(&mut self, state: &[u32], step: Move, out: &mut Successors) {
        let (node, width) = (usize::from(step.node), state.len());
        let before = state[node];
        let outcome = self.outcome(before, step.act);
        let next = self.outcomes[outcome].next;
        let mut after = std::mem::take(&mut self.scratch);
        after.clear();
        after.extend_from_slice(state);
        after[node] = next;
        if let Some(slot) = step.slot {
            after[usize::from(slot)] = 0;
        }
        let mut used = BoundUsage::of(after[width - 1]);
        used.count(step.act);
        if let Err(finding) = self.check(&mut after, &mut used, node, before, outcome) {
            out.broken.get_or_insert((step, finding));
            self.scratch = after;
            return;
        }
        after[width - 1] = used.packed();
        if next != before {
            self.drop_idle(&mut after, node);
        }
        let begin = out.states.len();
        out.states.extend_from_slice(&after);
        self.scratch = after;
        for at in 0..self.outcomes[outcome].sends.len() {
            let (to, message) = self.outcomes[outcome].sends[at];
            if !self.is_idle(message, node, usize::from(to), &out.states[begin..begin + width]) {
                enqueue(&mut out.states, begin, width, self.link(node, usize::from(to)), message);
            }
        }
        for at in (begin..out.states.len()).step_by(width) {
            if step.slot.is_some() || self.bounds.in_flight > 1 {
                self.sort_links(&mut out.states[at..at + width]);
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
        used: &mut BoundUsage,
        node: usize,
        before: u32,
        outcome: usize,
    ) -> Result<(), Finding> {
        let CachedOutcome { next, marks, .. } = &self.outcomes[outcome];
        let (was, is) = (&self.summaries[before as usize], &self.summaries[*next as usize]);
        let id = NodeId(node as u32 + 1);
        let past_at = after.len() - 2;
        if let Some(marks) = marks {
            let mut past =
                History { led: used.led, committed: self.histories[after[past_at] as usize].committed.clone() };
            let length = past.committed.len();
            if let Some(finding) = past.add(id, is.term, &is.log, marks) {
                return Err(finding);
            }
            used.led = past.led;
            if past.committed.len() != length {
                let (number, new) = self.history_index.insert(Hash128::of(&past.committed));
                if new {
                    self.histories.push(Arc::new(past));
                }
                after[past_at] = number;
            }
        }
        if was.log != is.log {
            for other in (0..self.nodes()).filter(|other| *other != node) {
                let (other, log) = (NodeId(other as u32 + 1), &self.summaries[after[other] as usize].log);
                if let Some(finding) = logs_match((id, &is.log), (other, log)) {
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
    for at in (begin..end).step_by(width) {
        let slots = at + link.start..at + link.end;
        if states[slots.clone()].contains(&message) && link.len() == 1 {
            continue;
        }
        if let Some(free) = slots.clone().find(|slot| states[*slot] == 0) {
            states[free] = message;
            continue;
        }
        for slot in slots {
            let copy = states.len();
            states.extend_from_within(at..at + width);
            states[copy + slot - at] = message;
        }
    }
}
