//! Generates effects and checks that each is executed exactly once.
//!
//! Agents with the program `relay` send effects along the script's routes. One device reads its mailbox from an
//! arbitrary replica, so it sees delayed and duplicate effects. The checker keeps its own model of the mailboxes and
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

/// The program that sends effects.
pub(super) const RELAY: &str = "relay";
/// The name of the device.
pub(super) const DEVICE: &str = "device";

type Checked = Result<(), (Invariant, String)>;

#[derive(Debug, Default)]
struct Expected {
    effects: VecDeque<QueuedMessage>,
    /// The mailboxes for which the first effect is waiting, if the effects that it sends did not fit.
    waits_for: Vec<String>,
}

/// The checker's model of the mailboxes.
#[derive(Debug, Default)]
pub struct Mailboxes {
    /// The script's mailbox limit, in bytes.
    pub limit: u64,
    pub coverage: Coverage,
    boxes: BTreeMap<String, Expected>,
    posted: RequestNumber,
    /// The latest effect posted before the fault-free period.
    owed: RequestNumber,
    /// The largest total size of one record's effects, in bytes.
    largest: u64,
    /// The latest effect that the device has processed, and the effects that it has yet to see.
    device: (RequestNumber, VecDeque<QueuedMessage>),
}

impl Mailboxes {
    /// Processes a record that the data group has accepted. If its effects were `rejected`, the record's result becomes
    /// `Fault::Full`.
    pub fn accepted(
        &mut self,
        (name, from, epoch): (&str, AgentId, Epoch),
        record: &mut Record,
        rejected: bool,
        mail: &Mail,
    ) -> Checked {
        let (effects, number) = (core::mem::take(&mut record.effects), record.number);
        if rejected {
            (record.answer, record.change) = (Err(Fault::Full), WriteSet::default());
            let is_full = effects.iter().any(|effect| self.bytes(&effect.to) >= self.limit);
            require(is_full, Invariant::MailboxFits, || format!("{from} cannot send although no mailbox is full"))?;
        }
        if record.client == MAILBOX {
            let own = self.boxes.entry(name.into()).or_default();
            let is_first = own.effects.front().is_some_and(|it| (it.number, &it.bytes) == (number, &record.request));
            require(is_first, Invariant::EffectRunsOnce, || {
                format!("{from} processed message {} out of order", number.0)
            })?;
            own.waits_for = effects.iter().filter(|_| rejected).map(|effect| effect.to.clone()).collect();
            if rejected && mail.get(name).and_then(|it| it.effects.front()).is_some_and(|it| it.number == number) {
                self.coverage.effects_waited += 1;
                return Ok(());
            }
            let may_go = !rejected || self.waits_for(name, self.boxes.len(), &|other| other == name);
            require(may_go, Invariant::EffectRunsOnce, || {
                format!("{from} dropped message {}, which should have stayed queued", number.0)
            })?;
            let own = self.boxes.entry(name.into()).or_default();
            own.effects.pop_front();
            own.waits_for.clear();
            *if rejected { &mut self.coverage.effects_failed } else { &mut self.coverage.effects_run } += 1;
        } else {
            self.coverage.mailbox_full += u64::from(rejected);
        }
        self.largest = self.largest.max(effects.iter().map(|effect| message_bytes(&effect.bytes)).sum());
        for effect in effects.into_iter().filter(|_| !rejected) {
            self.posted.0 += 1;
            let posted = QueuedMessage { number: self.posted, from, epoch, seq: record.seq, bytes: effect.bytes };
            self.device.1.extend((effect.to == DEVICE).then(|| posted.clone()));
            self.boxes.entry(effect.to).or_default().effects.push_back(posted);
        }
        Ok(())
    }

    pub fn acknowledged(&mut self, name: &str, number: RequestNumber) {
        self.boxes.entry(name.into()).or_default().effects.retain(|effect| effect.number > number);
    }

    /// Compares the data group's mailboxes with the model. Each sender may exceed the limit by one record.
    pub fn compare(&self, mail: &Mail, senders: u64) -> Checked {
        for (name, mailbox) in mail.iter().filter(|(_, mailbox)| !mailbox.effects.is_empty()) {
            let known = |effect| self.boxes.get(name).is_some_and(|it| it.effects.contains(effect));
            let is_equal = self.boxes.get(name).is_some_and(|it| it.effects == mailbox.effects);
            require(is_equal || mailbox.effects.iter().all(known), Invariant::EffectIsRecorded, || {
                format!("the mailbox of {name} contains an unexpected message")
            })?;
        }
        for (name, expected) in self.boxes.iter().filter(|(_, expected)| !expected.effects.is_empty()) {
            let is_whole = mail.get(name).is_some_and(|mailbox| mailbox.effects == expected.effects);
            require(is_whole, Invariant::EffectRunsOnce, || format!("the mailbox of {name} lost a message"))?;
            require(self.bytes(name) <= 2 * self.limit + (senders + 1) * self.largest, Invariant::MailboxFits, || {
                format!("{} messages are queued for {name}", expected.effects.len())
            })?;
        }
        Ok(())
    }

    /// Describes a mailbox that still holds an effect from before the fault-free period, unless it is blocked by a
    /// receiver that is not running.
    pub fn undelivered(&self, cluster: &ClusterState) -> Option<String> {
        let holder = |name: &str| cluster.agents.get(&cluster.named(name)?)?.holder();
        let is_absent = |name: &str| name != DEVICE && holder(name).is_none();
        let (name, _) = self.boxes.iter().find(|(name, expected)| {
            expected.effects.front().is_some_and(|first| first.number <= self.owed)
                && !is_absent(name)
                && !self.waits_for(name, self.boxes.len(), &is_absent)
        })?;
        Some(format!("a message was never delivered to {name}"))
    }

    /// Models a read by the device, which processes each effect numbered higher than all that it has seen.
    fn device_read(&mut self, effects: &VecDeque<QueuedMessage>) -> Checked {
        let (seen, unseen) = &mut self.device;
        for effect in effects {
            if effect.number <= *seen {
                self.coverage.device_repeats += 1;
                continue;
            }
            *seen = effect.number;
            require(unseen.pop_front().as_ref() == Some(effect), Invariant::EffectRunsOnce, || {
                format!("the device received message {} out of order", effect.number.0)
            })?;
        }
        Ok(())
    }

    fn bytes(&self, name: &str) -> u64 {
        self.boxes.get(name).map_or(0, |it| it.effects.iter().map(|effect| message_bytes(&effect.bytes)).sum())
    }

    /// Whether a chain of at most `links` full mailboxes leads from `name` to a mailbox that satisfies `is_wanted`.
    fn waits_for(&self, name: &str, links: usize, is_wanted: &dyn Fn(&str) -> bool) -> bool {
        let next = self.boxes.get(name).into_iter().flat_map(|it| &it.waits_for);
        let mut full = next.filter(|next| links > 0 && self.bytes(next) >= 2 * self.limit);
        full.any(|next| is_wanted(next) || self.waits_for(next, links - 1, is_wanted))
    }
}

fn require(holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err((invariant, detail())) }
}

impl World {
    /// Generates the payload of a write: a random number, preceded by a route if the agent is a relay.
    pub fn request_to(&mut self, agent: AgentId) -> Bytes {
        let number = (1 + self.sim.rng.below(9)).to_le_bytes();
        let routes = || self.script.routes.iter().filter(move |(relay, _)| *relay == agent);
        let count = routes().count() as u64;
        let route = if count == 0 { None } else { routes().nth(self.sim.rng.below(count) as usize) };
        [route.map_or("", |(_, route)| route).as_bytes(), &number].concat().into()
    }

    /// Lets the device read its mailbox from a random replica and send an acknowledgement to the leader.
    pub fn poll_effects(&mut self) {
        if self.script.routes.is_empty() {
            return;
        }
        let checker = self.checker.clone();
        let checker = &mut *checker.borrow_mut();
        let voters = match checker.cluster.voters.index {
            LogIndex::ZERO => self.script.data_voters.clone(),
            _ => checker.cluster.voters.counted(),
        };
        if self.sim.now < self.sim.fault_free_at + POLL_INTERVAL {
            checker.mailboxes.owed = checker.mailboxes.posted;
        }
        let voter = voters.get(self.sim.rng.below(voters.len() as u64) as usize).copied().unwrap_or_default();
        let data = self.machine(voter).and_then(|machine| machine.host.state::<DataGroup>(Group::Data));
        let Some(mailbox) = data.and_then(|data| data.mail().get(DEVICE)) else { return };
        let read = checker.mailboxes.device_read(&mailbox.effects);
        checker.violations.check(read);
        let operation = Operation::Acknowledge(DEVICE.into(), checker.mailboxes.device.0);
        let bytes = encode(&Command { agent: AgentId(0), epoch: Epoch(0), operation });
        self.propose(self.leader(Group::Data).unwrap_or(voter), Group::Data, bytes);
    }
}
