//! Message delivery, performed by the data group's leader.
//!
//! The leader sends the first message of each mailbox to the receiver's host as a request, after applying the sender's
//! record. A new leader needs no state from the old one, because the data group rejects duplicate deliveries.

use std::collections::BTreeMap;

use quorumscope_core::types::{MonoTime, TimeDelta};

use super::{AgentHost, Effect, Message, Request};
use crate::data::{DataGroup, DueMessage, MAILBOX};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, Seq};

/// The timeout after which an undelivered message is sent again.
const RESEND_TIMEOUT: TimeDelta = TimeDelta::from_millis(500);
/// The maximum number of messages sent per call. The next call resumes after the last receiver served.
const MAX_MESSAGES_PER_CALL: usize = 128;

#[derive(Clone, Debug, Default)]
pub(super) struct Deliveries {
    /// The in-flight delivery to each receiver.
    in_flight: BTreeMap<AgentId, Delivery>,
    last_receiver: AgentId,
}

#[derive(Clone, Debug)]
struct Delivery {
    /// See [`DueMessage::attempt`].
    attempt: (Epoch, Seq),
    resend_at: MonoTime,
}

impl AgentHost {
    /// Delivers mailbox messages. A voter of the data group calls this after each tick and after applying entries.
    /// `data` is the applied state if this node is the leader, and `None` otherwise.
    pub fn deliver_messages(&mut self, now: MonoTime, data: Option<&DataGroup>, out: &mut Vec<Effect>) {
        let Deliveries { in_flight, last_receiver } = &mut self.deliveries;
        if self.config.rules.on(Rule::RepeatEffects) {
            in_flight.retain(|_, delivery| now < delivery.resend_at);
        }
        let Some(data) = data else { return };

        let mut sent_count = 0;
        for DueMessage { agent, host, attempt, message } in data.due_messages_after(*last_receiver) {
            if sent_count == MAX_MESSAGES_PER_CALL {
                break;
            }
            let is_duplicate = in_flight.get(&agent).is_some_and(|delivery| delivery.attempt == attempt);
            if is_duplicate {
                continue;
            }

            let bytes = message.bytes.clone();
            let request = Request { agent, client: MAILBOX, number: message.number, seen: Seq(0), read: false, bytes };
            out.push(Effect::Send(host, Message::Request(request)));
            in_flight.insert(agent, Delivery { attempt, resend_at: now + RESEND_TIMEOUT });
            *last_receiver = agent;
            sent_count += 1;
        }
    }
}
