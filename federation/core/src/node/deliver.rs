//! Message delivery, performed by the data group's leader.
//!
//! The leader sends the first message of each mailbox to the receiver's host as a request, after applying the sender's
//! record. A new leader needs no state from the old one, because the data group rejects duplicate deliveries.

use std::collections::BTreeMap;

use quorumscope_core::types::{MonoTime, TimeDelta};

use super::{AgentHost, Effect, Message, Request};
use crate::data::{DataGroup, MAILBOX};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, Seq};

/// The timeout after which an undelivered message is sent again.
const RESEND_TIMEOUT: TimeDelta = TimeDelta::from_millis(500);
/// The maximum number of messages sent per call. The next call resumes after the last receiver served.
const WINDOW: usize = 128;

#[derive(Clone, Debug, Default)]
pub(super) struct Deliveries {
    /// The in-flight attempt for each receiver, and when to retry it.
    sent: BTreeMap<AgentId, ((Epoch, Seq), MonoTime)>,
    last: AgentId,
}

impl AgentHost {
    /// Delivers mailbox messages. A voter of the data group calls this after each tick and after applying entries.
    /// `data` is the applied state if this node is the leader, and `None` otherwise.
    pub fn deliver(&mut self, now: MonoTime, data: Option<&DataGroup>, out: &mut Vec<Effect>) {
        let (Deliveries { sent, last }, repeats) = (&mut self.deliveries, self.config.rules.on(Rule::RepeatEffects));
        sent.retain(|_, (_, repetition)| now < *repetition || !repeats);
        let (Some(data), end) = (data, out.len() + WINDOW) else { return };
        for due in data.due_after(*last) {
            if out.len() == end {
                break;
            }
            if sent.get(&due.agent).is_none_or(|(attempt, _)| *attempt != due.attempt) {
                let (agent, number, bytes) = (due.agent, due.message.number, due.message.bytes.clone());
                let request = Request { agent, client: MAILBOX, number, seen: Seq(0), read: false, bytes };
                out.push(Effect::Send(due.host, Message::Request(request)));
                sent.insert(agent, (due.attempt, now + RESEND_TIMEOUT));
                *last = agent;
            }
        }
    }
}
