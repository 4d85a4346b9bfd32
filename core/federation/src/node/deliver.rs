//! What does the data group's leader do beside leading?
//!
//! It sends the first effect of each mailbox to the receiver's host, as a request. It has applied the sender's record by
//! then. It keeps nothing that a new leader needs, because the data group refuses an effect that has run.

use std::collections::BTreeMap;

use quorumscope_core::types::{Mono, Span};

use super::{Effect, Message, Node, Request};
use crate::data::{DataGroup, MAILBOX};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, Seq};

/// An effect that has not run after this time goes out again.
const REPEAT: Span = Span::from_millis(500);
/// One call sends at most this many effects. The next call begins after the last of them.
const WINDOW: usize = 128;

#[derive(Clone, Debug, Default)]
pub(super) struct Deliveries {
    /// For each receiver: the attempt that is under way, and the time of its repetition.
    sent: BTreeMap<AgentId, ((Epoch, Seq), Mono)>,
    last: AgentId,
}

impl Node {
    /// Delivers effects. A voter of the data group calls it after each tick and after it has applied entries, with its
    /// applied state while it leads, and with `None` otherwise.
    pub fn deliver(&mut self, now: Mono, data: Option<&DataGroup>, out: &mut Vec<Effect>) {
        let (Deliveries { sent, last }, repeats) = (&mut self.deliveries, self.config.rules.on(Rule::RepeatEffects));
        sent.retain(|_, (_, repetition)| now < *repetition || !repeats);
        let (Some(data), end) = (data, out.len() + WINDOW) else { return };
        for due in data.due_after(*last) {
            if out.len() == end {
                break;
            }
            if sent.get(&due.agent).is_none_or(|(attempt, _)| *attempt != due.attempt) {
                let (agent, number, bytes) = (due.agent, due.effect.number, due.effect.bytes.clone());
                let request = Request { agent, client: MAILBOX, number, seen: Seq(0), read: false, bytes };
                out.push(Effect::Send(due.host, Message::Request(request)));
                sent.insert(agent, (due.attempt, now + REPEAT));
                *last = agent;
            }
        }
    }
}
