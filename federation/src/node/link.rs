//! How does a node get an answer from a group?
//!
//! It repeats the question until a voter answers, whichever node leads. A node has one open question for each
//! [`Topic`]. A new question replaces it, and the late answer to the old one is dropped.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{Incarnation, Mono, NodeId, RequestNumber, Span};
use serde::Serialize;

use super::message::START_MASK;
use super::{Ask, Effect, Group};
use crate::cluster::Chore;
use crate::types::{AgentId, encode};

/// After this long without an answer the question goes to the next voter.
const RETRY: Span = Span::from_millis(300);
/// A node starts at most this many agents between two ticks. Thousands at once would delay every lease and record.
const STARTS_PER_TICK: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// The node's own `Join`, `Up` or `Refute`.
    Standing,
    /// Its view, and with it the lease.
    View,
    /// A fact about a move.
    Report(AgentId),
    /// The leader's `Suspect` or `Confirm`.
    Health(NodeId),
    /// The node's own `Resign`.
    Resign,
    /// The node's own `Knows`.
    Version,
    /// The report of a chore.
    Done(Chore),
    /// An agent's history.
    History(AgentId),
    /// A chore.
    Chore(Chore),
    /// An empty read that shows whether the data group answers.
    Reach,
}

#[derive(Clone, Debug)]
struct Question {
    ask: Ask,
    first_sent: Mono,
    to: NodeId,
    retry: Mono,
    /// It has followed one redirection since its last retry. Two voters that name each other must not cause a storm.
    redirected: bool,
}

#[derive(Clone, Debug)]
struct Voters {
    all: Vec<NodeId>,
    /// The probable leader.
    guess: NodeId,
}

#[derive(Clone, Debug)]
pub(super) struct Link {
    start: Incarnation,
    asked: u64,
    /// The agents that have started since the last tick.
    starts: usize,
    groups: [Voters; 2],
    open: BTreeMap<Topic, Question>,
}

impl Link {
    /// `voters` are those of the cluster group and of the data group.
    pub(super) fn new(start: Incarnation, voters: [Vec<NodeId>; 2]) -> Self {
        let groups = voters.map(|all| Voters { guess: all.first().copied().unwrap_or_default(), all });
        Self { start, asked: 0, starts: 0, groups, open: BTreeMap::new() }
    }

    pub(super) fn is_open(&self, topic: Topic) -> bool {
        self.open.contains_key(&topic)
    }

    /// When it first sent the oldest open question to the data group.
    pub(super) fn awaits_data_since(&self) -> Option<Mono> {
        self.open
            .values()
            .filter(|question| question.ask.group == Group::Data)
            .map(|question| question.first_sent)
            .min()
    }

    /// Gives up the questions of these topics. A command among them may still be applied.
    pub(super) fn cancel(&mut self, topics: impl Fn(Topic) -> bool) {
        self.open.retain(|topic, _| !topics(*topic));
    }

    pub(super) fn command(&mut self, now: Mono, topic: Topic, command: &impl Serialize, out: &mut Vec<Effect>) {
        self.ask(now, topic, false, encode(command), out);
    }

    pub(super) fn read(&mut self, now: Mono, topic: Topic, query: &impl Serialize, out: &mut Vec<Effect>) {
        self.ask(now, topic, true, encode(query), out);
    }

    /// Counts the start of an agent. If it is one too many, the agent tries again at the next tick.
    pub(super) fn may_start(&mut self) -> bool {
        self.starts += 1;
        self.starts <= STARTS_PER_TICK
    }

    pub(super) fn tick(&mut self, now: Mono, out: &mut Vec<Effect>) {
        self.starts = 0;
        for question in self.open.values_mut().filter(|question| now >= question.retry) {
            let voters = &mut self.groups[question.ask.group as usize];
            if voters.guess == question.to {
                let next = voters.all.iter().skip_while(|voter| **voter != question.to).nth(1);
                voters.guess = next.or(voters.all.first()).copied().unwrap_or_default();
            }
            (question.to, question.retry, question.redirected) = (voters.guess, now + RETRY, false);
            out.push(Effect::Ask(question.to, question.ask.clone()));
        }
    }

    /// Closes a question. Returns its topic, the time of its first sending, and the state machine's answer.
    pub(super) fn on_told(
        &mut self,
        now: Mono,
        (start, number): (u32, RequestNumber),
        outcome: Outcome,
        out: &mut Vec<Effect>,
    ) -> Option<(Topic, Mono, Bytes)> {
        let own = u64::from(start) == u64::from(self.start.0) & START_MASK;
        let (&topic, question) = self.open.iter_mut().find(|(_, question)| own && question.ask.number == number)?;
        match outcome {
            Outcome::Applied { result, .. } | Outcome::Read { result, .. } => {
                return Some((topic, self.open.remove(&topic)?.first_sent, result));
            }
            Outcome::NotLeader { leader: Some(leader) } if !question.redirected => {
                self.groups[question.ask.group as usize].guess = leader;
                (question.to, question.retry, question.redirected) = (leader, now + RETRY, true);
                out.push(Effect::Ask(leader, question.ask.clone()));
            }
            // The retry follows in its time.
            Outcome::NotLeader { .. }
            | Outcome::Unknown
            | Outcome::Overloaded
            | Outcome::TooLarge { .. }
            | Outcome::Accepted { .. }
            | Outcome::Replied(_) => {}
        }
        None
    }

    fn ask(&mut self, now: Mono, topic: Topic, read: bool, bytes: Bytes, out: &mut Vec<Effect>) {
        let group = if matches!(topic, Topic::History(_) | Topic::Chore(_) | Topic::Reach) {
            Group::Data
        } else {
            Group::Cluster
        };
        self.asked += 1;
        let ask = Ask { group, start: self.start, number: RequestNumber(self.asked), read, bytes };
        let to = self.groups[group as usize].guess;
        out.push(Effect::Ask(to, ask.clone()));
        self.open.insert(topic, Question { ask, first_sent: now, to, retry: now + RETRY, redirected: false });
    }
}
