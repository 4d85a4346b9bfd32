//! Exactly-once delivery of the messages (`AgentMessage`s) that agents send.
//!
//! The entry that accepts a record also appends its messages to the receivers' [`Mailbox`]es, one per name. The
//! receiver runs the first message as a request, and the entry that accepts the resulting record dequeues the message.
//! Each message therefore runs exactly once and in order, even if hosts fail. A device instead reads its mailbox and
//! acknowledges messages by number.
//!
//! A mailbox belongs to a name rather than to an agent. It outlives the sender and may exist before its receiver does.
//!
//! A request that sends to a full mailbox has no effect. A client gets an error, whereas a message blocks until there
//! is space. The message fails instead if blocking would cause a deadlock.

use core::iter::successors;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber};
use serde::{Deserialize, Serialize};

use super::Outcome;
use crate::agent::{AgentMessage, Fault, message_bytes};
use crate::rules::{Rule, Rules};
use crate::types::{AgentId, Epoch, Seq};

/// The client ID of requests that deliver a message. The request number is the message number.
pub const MAILBOX: ClientId = ClientId(0);
/// The mailbox capacity for messages sent by client requests. Messages sent while handling another message may use
/// twice as much, so that clients cannot fill up a cycle of agents that forward each message.
pub const MAILBOX_BYTES: u64 = 1 << 20;
/// The total capacity of all mailboxes, as a multiple of [`MAILBOX_BYTES`]. Each voter keeps them in memory.
const TOTAL_CAPACITY_FACTOR: u64 = 256;

/// A message queued in a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct QueuedMessage {
    /// The message number. Starts at 1 and increases across all agents.
    pub number: RequestNumber,
    /// The sender.
    pub from: AgentId,
    /// The epoch of the sender's record.
    pub epoch: Epoch,
    /// The sequence number of the sender's record.
    pub seq: Seq,
    /// The payload.
    pub bytes: Bytes,
}

/// The message queue for one receiver name.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Mailbox {
    /// The agent with this name, if any, and the host that last acquired an epoch for it.
    pub receiver: Option<(AgentId, NodeId)>,
    /// The undelivered messages, oldest first.
    pub effects: VecDeque<QueuedMessage>,
    /// The total size of `effects`, including per-message overhead.
    pub bytes: u64,
    /// The number of messages that ended in a fault at this receiver.
    pub failed: u64,
    /// The most recent such fault.
    pub fault: Option<Fault>,
    wait: Option<Wait>,
}

/// Records that a mailbox's first message is blocked because it sends to a full mailbox.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
struct Wait {
    name: String,
    /// The first message of the full mailbox. The wait ends when that message is dequeued.
    first: Option<RequestNumber>,
    /// The highest message number assigned when the wait began.
    since: RequestNumber,
}

/// All mailboxes. A mailbox exists only while it has a receiver or a message.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Mail {
    boxes: BTreeMap<String, Mailbox>,
    /// The agents with non-empty mailboxes.
    pub(super) due: BTreeSet<AgentId>,
    pub(super) posted: RequestNumber,
    bytes: u64,
}

impl Mail {
    /// Returns the mailbox for `name`.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Mailbox> {
        self.boxes.get(name)
    }

    /// Iterates over the mailboxes in name order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Mailbox)> {
        self.boxes.iter().map(|(name, mailbox)| (name.as_str(), mailbox))
    }

    /// Returns the name of the full mailbox on which the first message for `name` is blocked, if any.
    #[must_use]
    pub fn blocking_mailbox(&self, name: &str) -> Option<&str> {
        let wait = self.get(name)?.wait.as_ref()?;
        let is_still_blocked = self.first_message_number(&wait.name) == wait.first;
        if is_still_blocked { Some(wait.name.as_str()) } else { None }
    }

    pub(super) fn first_message_number(&self, name: &str) -> Option<RequestNumber> {
        Some(self.get(name)?.effects.front()?.number)
    }

    /// Sets or clears a mailbox's receiver. Queued messages are kept.
    pub(super) fn set_receiver(&mut self, name: &str, receiver: Option<(AgentId, NodeId)>) {
        self.edit_mailbox(name, |mailbox| {
            mailbox.receiver = receiver;
            if receiver.is_none() {
                mailbox.wait = None;
                mailbox.failed = 0;
                mailbox.fault = None;
            }
        });
    }

    pub(super) fn enqueue(&mut self, (from, epoch, seq): (AgentId, Epoch, Seq), messages: Vec<AgentMessage>) {
        for AgentMessage { to, bytes } in messages {
            self.posted.0 += 1;
            let message = QueuedMessage { number: self.posted, from, epoch, seq, bytes };
            self.edit_mailbox(&to, |mailbox| {
                mailbox.bytes += message_bytes(&message.bytes);
                mailbox.effects.push_back(message);
            });
        }
    }

    /// Returns whether the messages sent by a client request fit.
    pub(super) fn has_space_for(&self, messages: &[AgentMessage], limit_bytes: u64, rules: Rules) -> bool {
        if !rules.on(Rule::BoundMailbox) {
            return true;
        }
        let is_receiver_full =
            |message: &AgentMessage| self.get(&message.to).is_some_and(|mailbox| mailbox.bytes >= limit_bytes);
        !messages.iter().any(is_receiver_full) && self.fits_total_limit(messages, 0, limit_bytes)
    }

    /// Dequeues the mailbox's first message, which has run with the given fault or outgoing messages, unless it must
    /// block. Returns whether the outgoing messages fit.
    pub(super) fn dequeue(
        &mut self,
        name: &str,
        fault: Option<Fault>,
        messages: &[AgentMessage],
        limit_bytes: u64,
        rules: Rules,
    ) -> bool {
        let Some(mailbox) = self.get(name) else { return true };
        let freed_bytes = mailbox.effects.front().map_or(0, |first| message_bytes(&first.bytes));
        let waiting_since = mailbox.wait.as_ref().map_or(self.posted, |wait| wait.since);

        let is_full = |receiver: &str| {
            let mut queued_bytes = self.get(receiver).map_or(0, |mailbox| mailbox.bytes);
            if receiver == name {
                queued_bytes -= freed_bytes;
            }
            // For fairness, a full mailbox accepts one record from each sender that has waited longer than all queued
            // messages. Otherwise a sender close to the leader would always win the free space.
            let has_turn = self.first_message_number(receiver) > Some(waiting_since) && rules.on(Rule::WaitHasTurn);
            queued_bytes >= 2 * limit_bytes && !has_turn && rules.on(Rule::BoundMailbox)
        };
        let full_receiver = messages.iter().map(|message| message.to.as_str()).find(|receiver| is_full(receiver));

        if let Some(receiver) = full_receiver
            && rules.on(Rule::WaitForRoom)
        {
            let would_deadlock = rules.on(Rule::NoCircularWait) && self.would_deadlock(name, receiver);
            if !would_deadlock {
                let wait =
                    Wait { name: receiver.into(), first: self.first_message_number(receiver), since: waiting_since };
                self.edit_mailbox(name, |mailbox| mailbox.wait = Some(wait));
                return false;
            }
        }

        let messages_fit = full_receiver.is_none() && self.fits_total_limit(messages, freed_bytes, limit_bytes);
        let fault = if messages_fit { fault } else { Some(Fault::Full) };
        self.edit_mailbox(name, |mailbox| {
            mailbox.effects.pop_front();
            mailbox.bytes -= freed_bytes;
            mailbox.wait = None;
            if fault.is_some() {
                mailbox.failed += 1;
                mailbox.fault = fault;
            }
        });
        messages_fit
    }

    /// Returns whether blocking `sender` on the mailbox of `receiver` would close a cycle in the wait-for graph.
    fn would_deadlock(&self, sender: &str, receiver: &str) -> bool {
        // The graph is acyclic, so this walk terminates.
        successors(Some(receiver), |name| self.blocking_mailbox(name)).any(|name| name == sender)
    }

    /// Removes a device's messages up to and including `number`.
    pub(super) fn acknowledge(&mut self, name: &str, number: RequestNumber, rules: Rules) -> Outcome {
        if self.get(name).is_some_and(|mailbox| mailbox.receiver.is_some()) {
            return Outcome::Fenced;
        }
        if number > self.posted {
            return Outcome::Diverged;
        }
        self.edit_mailbox(name, |mailbox| {
            let is_acknowledged =
                |first: &mut QueuedMessage| first.number <= number || !rules.on(Rule::AcknowledgeByNumber);
            while let Some(first) = mailbox.effects.pop_front_if(is_acknowledged) {
                mailbox.bytes -= message_bytes(&first.bytes);
            }
        });
        Outcome::Done
    }

    fn fits_total_limit(&self, messages: &[AgentMessage], freed_bytes: u64, limit_bytes: u64) -> bool {
        let sent_bytes: u64 = messages.iter().map(|message| message_bytes(&message.bytes)).sum();
        sent_bytes <= freed_bytes || self.bytes - freed_bytes + sent_bytes <= TOTAL_CAPACITY_FACTOR * limit_bytes
    }

    /// Modifies a mailbox. All modifications go through here to keep `bytes` and `due` consistent.
    fn edit_mailbox(&mut self, name: &str, change: impl FnOnce(&mut Mailbox)) {
        let (name, mut mailbox) = self.boxes.remove_entry(name).unwrap_or_else(|| (name.into(), Mailbox::default()));
        self.bytes -= mailbox.bytes;
        if let Some((agent, _)) = mailbox.receiver {
            self.due.remove(&agent);
        }
        change(&mut mailbox);
        self.reinsert(name, mailbox);
    }

    fn reinsert(&mut self, name: String, mut mailbox: Mailbox) {
        self.bytes += mailbox.bytes;
        let is_mostly_unused = 4 * mailbox.effects.len() < mailbox.effects.capacity();
        if is_mostly_unused {
            mailbox.effects.shrink_to_fit();
        }
        let has_messages = !mailbox.effects.is_empty();
        if has_messages && let Some((agent, _)) = mailbox.receiver {
            self.due.insert(agent);
        }
        if has_messages || mailbox.receiver.is_some() {
            self.boxes.insert(name, mailbox);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: (AgentId, Epoch, Seq) = (AgentId(1), Epoch(1), Seq(1));

    fn messages_to(names: &[&str]) -> Vec<AgentMessage> {
        names.iter().map(|name| AgentMessage { to: (*name).into(), bytes: Bytes::new() }).collect()
    }

    #[test]
    fn total_mailbox_limit_still_allows_forwarding() {
        let mut mail = Mail::default();
        let limit_bytes = message_bytes(&[]);
        let rules = Rules::default();
        for name in (0..TOTAL_CAPACITY_FACTOR).map(|number| number.to_string()) {
            assert!(mail.has_space_for(&messages_to(&[&name]), limit_bytes, rules));
            mail.enqueue(ORIGIN, messages_to(&[&name]));
        }
        assert!(
            !mail.has_space_for(&messages_to(&["new"]), limit_bytes, rules)
                && mail.has_space_for(&[], limit_bytes, rules)
        );
        assert!(!mail.dequeue("0", None, &messages_to(&["new", "other"]), limit_bytes / 2, rules));
        assert!(mail.dequeue("1", None, &messages_to(&["new"]), limit_bytes / 2, rules));
    }

    #[test]
    fn mailbox_accepts_ack_only_after_receiver_ends() {
        let mut mail = Mail::default();
        let rules = Rules::default();
        mail.enqueue(ORIGIN, messages_to(&["a", "a"]));
        mail.set_receiver("a", Some((AgentId(2), NodeId(1))));
        assert_eq!((mail.acknowledge("a", RequestNumber(1), rules), mail.due.len()), (Outcome::Fenced, 1));
        mail.set_receiver("a", None);
        assert_eq!(mail.acknowledge("a", RequestNumber(3), rules), Outcome::Diverged);
        assert_eq!(mail.acknowledge("a", RequestNumber(1), rules), Outcome::Done);
        assert_eq!((mail.first_message_number("a"), mail.due.len()), (Some(RequestNumber(2)), 0));
        mail.acknowledge("a", RequestNumber(2), rules);
        assert_eq!((mail.boxes.len(), mail.bytes), (0, 0));
    }
}
