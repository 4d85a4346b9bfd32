//! Generates messages between agents, and checks that each is processed exactly once.
//!
//! Agents with the program `relay` send messages along the script's routes. One device reads its mailbox from an
//! arbitrary replica, so it sees delayed and duplicate messages. The checker keeps its own model of the mailboxes and
//! compares it with the real ones after each entry.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::types::{LogIndex, RequestNumber};
use quorumscope_federation::agent::{Fault, WriteSet, message_bytes};
use quorumscope_federation::cluster::ClusterState;
use quorumscope_federation::data::{Command, DataGroup, MAILBOX, Mail, Operation, QueuedMessage, Record};
use quorumscope_federation::node::Group;
use quorumscope_federation::types::{AgentId, Epoch, encode};

use super::world::{POLL_INTERVAL, World};
use super::{Coverage, Invariant};

/// The program that sends messages.
pub(super) const RELAY: &str = "relay";
/// The name of the device.
pub(super) const DEVICE: &str = "device";

type CheckResult = Result<(), (Invariant, String)>;

#[derive(Debug, Default)]
struct ExpectedMailbox {
    messages: VecDeque<QueuedMessage>,
    /// The mailboxes for which the first message is waiting, if the messages that it sends did not fit.
    blocked_by: Vec<String>,
}

impl ExpectedMailbox {
    fn contains_all(&self, messages: &VecDeque<QueuedMessage>) -> bool {
        // The comparison is a shortcut for the usual case.
        self.messages == *messages || messages.iter().all(|message| self.messages.contains(message))
    }
}

/// The checker's model of the mailboxes.
#[derive(Debug, Default)]
pub struct Mailboxes {
    /// The script's mailbox limit, in bytes.
    pub limit_bytes: u64,
    pub coverage: Coverage,
    expected: BTreeMap<String, ExpectedMailbox>,
    last_posted: RequestNumber,
    /// The latest message posted before the fault-free period.
    last_due: RequestNumber,
    /// The largest total size of one record's messages, in bytes.
    max_record_bytes: u64,
    /// The latest message that the device has processed.
    device_position: RequestNumber,
    /// The messages that the device has yet to see.
    device_backlog: VecDeque<QueuedMessage>,
}

impl Mailboxes {
    /// Processes a record that the data group has accepted. If its messages did not fit, the result becomes
    /// `Fault::Full`.
    pub fn on_record_accepted(
        &mut self,
        (name, from, epoch): (&str, AgentId, Epoch),
        record: &mut Record,
        is_rejected: bool,
        mail: &Mail,
    ) -> CheckResult {
        let messages = core::mem::take(&mut record.messages);
        let number = record.number;
        if is_rejected {
            record.response = Err(Fault::Full);
            record.change = WriteSet::default();
            let is_full = messages.iter().any(|message| self.queued_bytes(&message.to) >= self.limit_bytes);
            require(is_full, Invariant::MailboxFits, || format!("{from} cannot send although no mailbox is full"))?;
        }

        if record.client == MAILBOX {
            let mailbox = self.expected.entry(name.into()).or_default();
            let is_first =
                mailbox.messages.front().is_some_and(|first| first.number == number && first.bytes == record.request);
            require(is_first, Invariant::MessageRunsOnce, || {
                format!("{from} processed message {} out of order", number.0)
            })?;

            mailbox.blocked_by.clear();
            if is_rejected {
                mailbox.blocked_by.extend(messages.iter().map(|message| message.to.clone()));
                let actual_first = mail.get(name).and_then(|mailbox| mailbox.effects.front());
                if actual_first.is_some_and(|first| first.number == number) {
                    self.coverage.effects_waited += 1;
                    return Ok(());
                }
                // The message was dropped, which is allowed only to avoid a deadlock.
                let would_deadlock = self.is_blocked_by(name, self.expected.len(), &|receiver| receiver == name);
                require(would_deadlock, Invariant::MessageRunsOnce, || {
                    format!("{from} dropped message {}, which should have stayed queued", number.0)
                })?;
                self.coverage.effects_failed += 1;
            } else {
                self.coverage.effects_run += 1;
            }

            let mailbox = self.expected.entry(name.into()).or_default();
            mailbox.messages.pop_front();
            mailbox.blocked_by.clear();
        } else if is_rejected {
            self.coverage.mailbox_full += 1;
        }

        let sent_bytes: u64 = messages.iter().map(|message| message_bytes(&message.bytes)).sum();
        self.max_record_bytes = self.max_record_bytes.max(sent_bytes);
        if is_rejected {
            return Ok(());
        }

        for message in messages {
            self.last_posted.0 += 1;
            let queued = QueuedMessage { number: self.last_posted, from, epoch, seq: record.seq, bytes: message.bytes };
            if message.to == DEVICE {
                self.device_backlog.push_back(queued.clone());
            }
            self.expected.entry(message.to).or_default().messages.push_back(queued);
        }
        Ok(())
    }

    pub fn on_acknowledged(&mut self, name: &str, number: RequestNumber) {
        self.expected.entry(name.into()).or_default().messages.retain(|message| message.number > number);
    }

    /// Compares the data group's mailboxes with the model. Each sender may exceed the limit by one record.
    pub fn check_against(&self, mail: &Mail, senders: u64) -> CheckResult {
        for (name, mailbox) in mail.iter().filter(|(_, mailbox)| !mailbox.effects.is_empty()) {
            let are_all_expected =
                self.expected.get(name).is_some_and(|expected| expected.contains_all(&mailbox.effects));
            require(are_all_expected, Invariant::MessageIsRecorded, || {
                format!("the mailbox of {name} contains an unexpected message")
            })?;
        }

        for (name, expected) in self.expected.iter().filter(|(_, expected)| !expected.messages.is_empty()) {
            let is_complete = mail.get(name).is_some_and(|mailbox| mailbox.effects == expected.messages);
            require(is_complete, Invariant::MessageRunsOnce, || format!("the mailbox of {name} lost a message"))?;
            let max_bytes = 2 * self.limit_bytes + (senders + 1) * self.max_record_bytes;
            require(self.queued_bytes(name) <= max_bytes, Invariant::MailboxFits, || {
                format!("{} messages are queued for {name}", expected.messages.len())
            })?;
        }
        Ok(())
    }

    /// Describes a mailbox that still holds a message from before the fault-free period, unless it is blocked by a
    /// receiver that is not running.
    pub fn describe_undelivered(&self, cluster: &ClusterState) -> Option<String> {
        let holder = |name: &str| cluster.agents.get(&cluster.agent_id_by_name(name)?)?.holder();
        let is_absent = |name: &str| name != DEVICE && holder(name).is_none();
        for (name, expected) in &self.expected {
            let is_overdue = expected.messages.front().is_some_and(|first| first.number <= self.last_due);
            if is_overdue && !is_absent(name) && !self.is_blocked_by(name, self.expected.len(), &is_absent) {
                return Some(format!("a message was never delivered to {name}"));
            }
        }
        None
    }

    /// Models a read by the device, which processes each message numbered higher than all that it has seen.
    fn on_device_read(&mut self, messages: &VecDeque<QueuedMessage>) -> CheckResult {
        for message in messages {
            if message.number <= self.device_position {
                self.coverage.device_repeats += 1;
                continue;
            }
            self.device_position = message.number;
            let expected = self.device_backlog.pop_front();
            require(expected.as_ref() == Some(message), Invariant::MessageRunsOnce, || {
                format!("the device received message {} out of order", message.number.0)
            })?;
        }
        Ok(())
    }

    fn queued_bytes(&self, name: &str) -> u64 {
        let Some(mailbox) = self.expected.get(name) else { return 0 };
        mailbox.messages.iter().map(|message| message_bytes(&message.bytes)).sum()
    }

    /// Whether a chain of at most `max_hops` full mailboxes leads from `name` to a mailbox that satisfies `is_blocker`.
    fn is_blocked_by(&self, name: &str, max_hops: usize, is_blocker: &dyn Fn(&str) -> bool) -> bool {
        if max_hops == 0 {
            return false;
        }
        let Some(mailbox) = self.expected.get(name) else { return false };
        let mut full_receivers =
            mailbox.blocked_by.iter().filter(|receiver| self.queued_bytes(receiver) >= 2 * self.limit_bytes);
        full_receivers.any(|receiver| is_blocker(receiver) || self.is_blocked_by(receiver, max_hops - 1, is_blocker))
    }
}

fn require(holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) -> CheckResult {
    if holds { Ok(()) } else { Err((invariant, detail())) }
}

impl World {
    /// Generates the payload of a write: a random number, preceded by a route if the agent is a relay.
    pub fn random_write_payload(&mut self, agent: AgentId) -> Bytes {
        let number = (1 + self.sim.rng.below(9)).to_le_bytes();
        let routes: Vec<_> = self.script.routes.iter().filter(|(relay, _)| *relay == agent).collect();
        let mut payload = Vec::new();
        if !routes.is_empty() {
            let (_, route) = routes[self.sim.rng.below(routes.len() as u64) as usize];
            payload.extend_from_slice(route.as_bytes());
        }
        payload.extend_from_slice(&number);
        payload.into()
    }

    /// Lets the device read its mailbox from a random replica and send an acknowledgement to the leader.
    pub fn poll_device(&mut self) {
        if self.script.routes.is_empty() {
            return;
        }
        let checker = self.checker.clone();
        let checker = &mut *checker.borrow_mut();
        let voters = match checker.cluster.voters.index {
            LogIndex::ZERO => self.script.data_voters.clone(),
            _ => checker.cluster.voters.possible_voters(),
        };
        if self.sim.now < self.sim.fault_free_at + POLL_INTERVAL {
            checker.mailboxes.last_due = checker.mailboxes.last_posted;
        }

        let voter = voters.get(self.sim.rng.below(voters.len() as u64) as usize).copied().unwrap_or_default();
        let data = self.machine_mut(voter).and_then(|machine| machine.host.state::<DataGroup>(Group::Data));
        let Some(mailbox) = data.and_then(|data| data.mail().get(DEVICE)) else { return };
        let read_check = checker.mailboxes.on_device_read(&mailbox.effects);
        checker.violations.check(read_check);

        let operation = Operation::Acknowledge(DEVICE.into(), checker.mailboxes.device_position);
        let bytes = encode(&Command { agent: AgentId(0), epoch: Epoch(0), operation });
        self.propose(self.leader(Group::Data).unwrap_or(voter), Group::Data, bytes);
    }
}
