//! How does an effect get from its record to its receiver?
//!
//! The entry that accepts a record also puts its effects into [`Mailbox`]es, one for each name. The receiver runs the
//! first effect as a request, and the entry that accepts that record takes the effect out. So each effect runs once and
//! in order, whichever host dies. A device reads its mailbox and acknowledges a number.
//!
//! A mailbox belongs to a name and not to an agent. It outlives the sender, and it waits for a receiver.
//!
//! A request that sends to a full mailbox changes nothing. A client hears that, and an effect waits for room. Only if
//! agents would wait for each other does the effect fail.

use core::iter::successors;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber};
use serde::{Deserialize, Serialize};

use super::Outcome;
use crate::agent::{Effect, Fault, effect_bytes};
use crate::rules::{Rule, Rules};
use crate::types::{AgentId, Epoch, Seq};

/// The client of a request that is an effect. The request's number is the effect's.
pub const MAILBOX: ClientId = ClientId(0);
/// With so many bytes a mailbox is full for the requests of clients. For effects it is full with twice as many, so
/// clients cannot fill a circle of agents that pass each effect on.
pub const MAILBOX_BYTES: u64 = 1 << 20;
/// All mailboxes together hold this many times [`MAILBOX_BYTES`]. Each voter keeps them in memory.
const ALL_MAILBOXES: u64 = 256;

/// An effect of an accepted record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Posted {
    /// It rises with each effect of any agent, from 1 on.
    pub number: RequestNumber,
    /// The sender.
    pub from: AgentId,
    /// The epoch of the sender's record.
    pub epoch: Epoch,
    /// The sender's record.
    pub seq: Seq,
    /// What the program sent.
    pub bytes: Bytes,
}

/// The effects for one name.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Mailbox {
    /// The agent of this name, with the host that last acquired an epoch.
    pub receiver: Option<(AgentId, NodeId)>,
    /// The effects that have not run, oldest first.
    pub effects: VecDeque<Posted>,
    /// Their size, as the limits count it.
    pub bytes: u64,
    /// How many effects have ended in a fault at this receiver.
    pub failed: u64,
    /// The last of these faults.
    pub fault: Option<Fault>,
    wait: Option<Wait>,
}

/// The first effect has run, and has met a full mailbox.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
struct Wait {
    name: String,
    /// The first effect of the full mailbox. The wait ends when that one is gone.
    first: Option<RequestNumber>,
    /// The latest effect of any mailbox when this one first had to wait.
    since: RequestNumber,
}

/// All mailboxes. Only those with a receiver or an effect exist.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Mail {
    boxes: BTreeMap<String, Mailbox>,
    /// The receivers that have effects.
    pub(super) due: BTreeSet<AgentId>,
    pub(super) posted: RequestNumber,
    bytes: u64,
}

impl Mail {
    /// The mailbox of a name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Mailbox> {
        self.boxes.get(name)
    }

    /// Each mailbox with its name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Mailbox)> {
        self.boxes.iter().map(|(name, mailbox)| (name.as_str(), mailbox))
    }

    /// The full mailbox for which the first effect of this one waits.
    #[must_use]
    pub fn waits_for(&self, name: &str) -> Option<&str> {
        let wait = self.get(name)?.wait.as_ref()?;
        (self.first(&wait.name) == wait.first).then_some(&wait.name)
    }

    pub(super) fn first(&self, name: &str) -> Option<RequestNumber> {
        Some(self.get(name)?.effects.front()?.number)
    }

    /// Gives a mailbox its receiver, or takes it away. The effects stay.
    pub(super) fn set_receiver(&mut self, name: &str, receiver: Option<(AgentId, NodeId)>) {
        self.edit(name, |mailbox| {
            mailbox.receiver = receiver;
            if receiver.is_none() {
                (mailbox.wait, mailbox.failed, mailbox.fault) = (None, 0, None);
            }
        });
    }

    pub(super) fn post(&mut self, (from, epoch, seq): (AgentId, Epoch, Seq), effects: Vec<Effect>) {
        for Effect { to, bytes } in effects {
            self.posted.0 += 1;
            let posted = Posted { number: self.posted, from, epoch, seq, bytes };
            self.edit(&to, |mailbox| {
                mailbox.bytes += effect_bytes(&posted.bytes);
                mailbox.effects.push_back(posted);
            });
        }
    }

    /// Whether the effects of a client's request fit.
    pub(super) fn fits(&self, effects: &[Effect], limit: u64, rules: Rules) -> bool {
        let is_full = |effect: &Effect| self.get(&effect.to).is_some_and(|mailbox| mailbox.bytes >= limit);
        !effects.iter().any(is_full) && self.fits_all(effects, 0, limit) || !rules.on(Rule::BoundMailbox)
    }

    /// The first effect of a mailbox has run, with this fault or these effects. Takes it out, unless it has to wait.
    /// Returns whether its effects fit.
    pub(super) fn take(
        &mut self,
        name: &str,
        (fault, effects): (Option<Fault>, &[Effect]),
        limit: u64,
        rules: Rules,
    ) -> bool {
        let Some(own) = self.get(name) else { return true };
        let freed = own.effects.front().map_or(0, |first| effect_bytes(&first.bytes));
        let since = own.wait.as_ref().map_or(self.posted, |wait| wait.since);
        let is_full = |to: &&str| {
            // A sender near the leader would win each free place. So a mailbox has room for one record of each sender
            // that has waited longer than all its effects.
            let has_turn = self.first(to) > Some(since) && rules.on(Rule::WaitHasTurn);
            let bytes = self.get(to).map_or(0, |mailbox| mailbox.bytes) - if *to == name { freed } else { 0 };
            bytes >= 2 * limit && !has_turn && rules.on(Rule::BoundMailbox)
        };
        let full = effects.iter().map(|effect| effect.to.as_str()).find(is_full);
        // No wait closes a circle, so this walk ends.
        let closes_circle = |full: &str| successors(Some(full), |next| self.waits_for(next)).any(|next| next == name);
        if let Some(full) = full
            && rules.on(Rule::WaitForRoom)
            && !(rules.on(Rule::NoCircularWait) && closes_circle(full))
        {
            let wait = Wait { name: full.into(), first: self.first(full), since };
            self.edit(name, |mailbox| mailbox.wait = Some(wait));
            return false;
        }
        let fits = full.is_none() && self.fits_all(effects, freed, limit);
        self.edit(name, |mailbox| {
            mailbox.effects.pop_front();
            (mailbox.bytes, mailbox.wait) = (mailbox.bytes - freed, None);
            if let Some(fault) = if fits { fault } else { Some(Fault::Full) } {
                (mailbox.failed, mailbox.fault) = (mailbox.failed + 1, Some(fault));
            }
        });
        fits
    }

    /// A device has the effects up to this number.
    pub(super) fn acknowledge(&mut self, name: &str, number: RequestNumber, rules: Rules) -> Outcome {
        if self.get(name).is_some_and(|mailbox| mailbox.receiver.is_some()) {
            return Outcome::Fenced;
        }
        if number > self.posted {
            return Outcome::Diverged;
        }
        self.edit(name, |mailbox| {
            let is_named = |first: &mut Posted| first.number <= number || !rules.on(Rule::AcknowledgeByNumber);
            while let Some(first) = mailbox.effects.pop_front_if(is_named) {
                mailbox.bytes -= effect_bytes(&first.bytes);
            }
        });
        Outcome::Done
    }

    fn fits_all(&self, effects: &[Effect], freed: u64, limit: u64) -> bool {
        let sent: u64 = effects.iter().map(|effect| effect_bytes(&effect.bytes)).sum();
        sent <= freed || self.bytes - freed + sent <= ALL_MAILBOXES * limit
    }

    /// Every change of a mailbox goes through here, which keeps the sum and the index true.
    fn edit(&mut self, name: &str, change: impl FnOnce(&mut Mailbox)) {
        let (name, mut mailbox) = self.boxes.remove_entry(name).unwrap_or_else(|| (name.into(), Mailbox::default()));
        self.bytes -= mailbox.bytes;
        if let Some((agent, _)) = mailbox.receiver {
            self.due.remove(&agent);
        }
        change(&mut mailbox);
        self.keep(name, mailbox);
    }

    fn keep(&mut self, name: String, mut mailbox: Mailbox) {
        self.bytes += mailbox.bytes;
        if 4 * mailbox.effects.len() < mailbox.effects.capacity() {
            mailbox.effects.shrink_to_fit();
        }
        match (mailbox.receiver, mailbox.effects.is_empty()) {
            (None, true) => return,
            (Some((agent, _)), false) => drop(self.due.insert(agent)),
            (None, false) | (Some(_), true) => {}
        }
        self.boxes.insert(name, mailbox);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: (AgentId, Epoch, Seq) = (AgentId(1), Epoch(1), Seq(1));

    fn effects(names: &[&str]) -> Vec<Effect> {
        names.iter().map(|name| Effect { to: (*name).into(), bytes: Bytes::new() }).collect()
    }

    #[test]
    fn all_mailboxes_together_are_bounded_and_an_effect_can_still_be_passed_on() {
        let (mut mail, limit, rules) = (Mail::default(), effect_bytes(&[]), Rules::default());
        for name in (0..ALL_MAILBOXES).map(|number| number.to_string()) {
            assert!(mail.fits(&effects(&[&name]), limit, rules));
            mail.post(ORIGIN, effects(&[&name]));
        }
        assert!(!mail.fits(&effects(&["new"]), limit, rules) && mail.fits(&[], limit, rules));
        assert!(!mail.take("0", (None, &effects(&["new", "other"])), limit / 2, rules));
        assert!(mail.take("1", (None, &effects(&["new"])), limit / 2, rules));
    }

    #[test]
    fn a_mailbox_outlives_its_receiver_and_only_then_takes_an_acknowledgement() {
        let (mut mail, rules) = (Mail::default(), Rules::default());
        mail.post(ORIGIN, effects(&["a", "a"]));
        mail.set_receiver("a", Some((AgentId(2), NodeId(1))));
        assert_eq!((mail.acknowledge("a", RequestNumber(1), rules), mail.due.len()), (Outcome::Fenced, 1));
        mail.set_receiver("a", None);
        assert_eq!(mail.acknowledge("a", RequestNumber(3), rules), Outcome::Diverged);
        assert_eq!(mail.acknowledge("a", RequestNumber(1), rules), Outcome::Done);
        assert_eq!((mail.first("a"), mail.due.len()), (Some(RequestNumber(2)), 0));
        mail.acknowledge("a", RequestNumber(2), rules);
        assert_eq!((mail.boxes.len(), mail.bytes), (0, 0));
    }
}
