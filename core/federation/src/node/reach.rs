//! Forwards cluster decisions to the data group, and checks that the data group is reachable.
//!
//! Voters forward the cluster group's [`Chore`]s. A host that cannot reach the data group gives up its agents.
//!
//! A host cannot distinguish being partitioned from an outage of the whole group, so it asks the cluster group's voters
//! to try as well. If one of them succeeds and the host still gets no response for another lease duration, the host
//! resigns. It rejoins as a new process once it can reach the data group again.

use std::collections::BTreeSet;

use quorumscope_core::types::{MonoTime, NodeId};

use super::link::Topic;
use super::{Effect, Event, Message, Node, Standing};
use crate::cluster::{self, Chore};
use crate::data::{Command, Operation, Outcome};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, MAX_NODES, decode};

/// The state of the data group reachability check.
#[derive(Clone, Debug, Default)]
pub(super) struct Reach {
    /// When this node's last check succeeded.
    answered: MonoTime,
    next_try: MonoTime,
    /// When this node first learned, during the current outage, that another node can reach the group.
    others_answered: Option<MonoTime>,
    /// The nodes that are waiting for the result of this node's check.
    askers: BTreeSet<NodeId>,
}

impl Node {
    pub(super) fn do_chores(&mut self, now: MonoTime, chores: &[Chore], out: &mut Vec<Effect>) {
        self.link.cancel(|topic| matches!(topic, Topic::Chore(chore) if !chores.contains(&chore)));
        for &chore in chores {
            let (agent, operation) = match chore {
                Chore::Ban(node) => (AgentId(0), Operation::Ban(node)),
                Chore::Drop(agent) => (agent, Operation::Drop),
            };
            if !self.link.is_open(Topic::Chore(chore)) && !self.link.is_open(Topic::Done(chore)) {
                self.link.command(now, Topic::Chore(chore), &Command { agent, epoch: Epoch(0), operation }, out);
            }
        }
    }

    pub(super) fn on_chore(&mut self, now: MonoTime, chore: Chore, answer: &[u8], out: &mut Vec<Effect>) {
        if decode(answer) == Some(Outcome::Done) {
            self.link.command(now, Topic::Done(chore), &cluster::Command::Done(self.config.id, chore), out);
        }
    }

    pub(super) fn check_reach(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        let (rules, timing) = (self.config.rules, self.config.timing);
        let silent =
            self.link.awaits_data_since().is_some_and(|since| now >= since.max(self.reach.answered) + timing.lease);
        if !silent || self.copies.is_empty() || !rules.on(Rule::NoDataResigns) {
            self.reach.others_answered = None;
        } else if self
            .reach
            .others_answered
            .map_or(!rules.on(Rule::AskBeforeResign), |since| now >= since + timing.lease)
        {
            let resign = cluster::Command::Resign(self.config.id, self.process);
            out.push(Effect::Note(Event::Stranded));
            self.become_new_process(now, Standing::Stranded);
            self.link.command(now, Topic::Resign, &resign, out);
            self.try_data(now, out);
        } else if now >= self.reach.next_try {
            self.reach.next_try = now + timing.renewal();
            self.try_data(now, out);
            let others = self.config.cluster_voters.iter().filter(|voter| **voter != self.config.id);
            out.extend(others.map(|voter| Effect::Send(*voter, Message::TryData)));
        }
    }

    pub(super) fn on_try_data(&mut self, now: MonoTime, from: NodeId, out: &mut Vec<Effect>) {
        if self.reach.askers.len() < MAX_NODES {
            self.reach.askers.insert(from);
        }
        self.try_data(now, out);
    }

    pub(super) fn on_data_answers(&mut self, now: MonoTime) {
        self.reach.others_answered.get_or_insert(now);
    }

    pub(super) fn on_reached(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        (self.reach.answered, self.reach.others_answered) = (now, None);
        out.extend(
            core::mem::take(&mut self.reach.askers).into_iter().map(|asker| Effect::Send(asker, Message::DataAnswers)),
        );
        if self.standing == Standing::Stranded {
            self.standing = Standing::Starting;
        }
    }

    fn try_data(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        if !self.link.is_open(Topic::Reach) {
            self.link.read(now, Topic::Reach, &(), out);
        }
    }
}
