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
/// While this many questions about histories are open, a node starts only one agent a tick. It repeats at most as many
/// in one tick. Otherwise a slow data group would get thousands of questions again and again, and never catch up.
const WINDOW: usize = 128;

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
    /// A leader's read of the voters.
    Voters,
    /// A leader's report about its group's members.
    Aligned(u8),
    /// The report of a chore.
    Done(Chore),
    /// An agent's history.
    History(AgentId),
    /// A chore.
    Chore(Chore),
    /// An empty read that shows whether the data group answers.
    Reach,
    /// A host's view of its region in the global group, and with it the lease of global agents.
    GlobalView,
    /// A gateway's `Mirror`.
    Mirror,
    /// A gateway's empty read that shows whether its region's cluster group answers.
    Region,
}

impl Topic {
    /// The kind of its group, and the place of that group in [`Link::groups`].
    fn group(self) -> (Group, usize) {
        match self {
            Self::Standing
            | Self::View
            | Self::Report(_)
            | Self::Health(_)
            | Self::Resign
            | Self::Version
            | Self::Voters
            | Self::Aligned(_)
            | Self::Done(_) => (Group::Cluster, 0),
            Self::History(agent) if agent.is_global() => (Group::Data, 3),
            Self::History(_) | Self::Chore(_) | Self::Reach => (Group::Data, 1),
            Self::GlobalView | Self::Mirror | Self::Region => (Group::Cluster, 2),
        }
    }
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

impl Voters {
    fn of(all: Vec<NodeId>) -> Self {
        Self { guess: all.first().copied().unwrap_or_default(), all }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Link {
    start: Incarnation,
    asked: u64,
    /// The agents that may start before the next tick.
    starts: usize,
    /// Its own two groups, then those of the other level: a host's global groups, or a gateway's region.
    groups: [Voters; 4],
    open: BTreeMap<Topic, Question>,
}

impl Link {
    /// `voters` are those of the cluster group and of the data group.
    pub(super) fn new(start: Incarnation, voters: [Vec<NodeId>; 2]) -> Self {
        let [cluster, data] = voters;
        let groups = [cluster, data, Vec::new(), Vec::new()].map(Voters::of);
        Self { start, asked: 0, starts: WINDOW, groups, open: BTreeMap::new() }
    }

    /// Names the voters of the other level's cluster group and data group.
    pub(super) fn connect(&mut self, cluster: Vec<NodeId>, data: Vec<NodeId>) {
        (self.groups[2], self.groups[3]) = (Voters::of(cluster), Voters::of(data));
    }

    /// Names the present voters of its own two groups.
    pub(super) fn replace_voters(&mut self, all: &[NodeId]) {
        for voters in self.groups.iter_mut().take(2) {
            let kept = Some(voters.guess).filter(|guess| all.contains(guess));
            *voters = Voters::of(all.to_vec());
            voters.guess = kept.unwrap_or(voters.guess);
        }
    }

    pub(super) fn is_open(&self, topic: Topic) -> bool {
        self.open.contains_key(&topic)
    }

    /// Whether the question of this number is open, and went to a group of the other level.
    pub(super) fn asks_other_level(&self, number: RequestNumber) -> bool {
        self.open.iter().any(|(topic, question)| question.ask.number == number && topic.group().1 >= 2)
    }

    /// When it first sent the oldest open question to its own data group.
    pub(super) fn awaits_data_since(&self) -> Option<Mono> {
        self.open.iter().filter(|(topic, _)| topic.group().1 == 1).map(|(_, question)| question.first_sent).min()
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
        self.starts.checked_sub(1).map(|left| self.starts = left).is_some()
    }

    pub(super) fn tick(&mut self, now: Mono, out: &mut Vec<Effect>) {
        let is_history = |topic: &Topic| matches!(topic, Topic::History(_));
        self.starts = WINDOW.saturating_sub(self.open.keys().filter(|topic| is_history(topic)).count()).max(1);
        let mut repeats = 0..WINDOW;
        for (topic, question) in self.open.iter_mut().filter(|(_, question)| now >= question.retry) {
            if is_history(topic) && repeats.next().is_none() {
                continue;
            }
            let voters = &mut self.groups[topic.group().1];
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
                self.groups[topic.group().1].guess = leader;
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
        let (group, place) = topic.group();
        self.asked += 1;
        let ask = Ask { group, start: self.start, number: RequestNumber(self.asked), read, bytes };
        let to = self.groups[place].guess;
        out.push(Effect::Ask(to, ask.clone()));
        self.open.insert(topic, Question { ask, first_sent: now, to, retry: now + RETRY, redirected: false });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_data_group_gets_a_bounded_number_of_questions_in_each_tick() {
        let (mut link, mut out) = (Link::new(Incarnation(1), [vec![NodeId(1)], vec![NodeId(1)]]), Vec::new());
        (0..1_000).for_each(|agent| link.read(Mono(0), Topic::History(AgentId(agent)), &(), &mut Vec::new()));
        link.read(Mono(0), Topic::Reach, &(), &mut Vec::new());
        link.tick(Mono(0) + RETRY, &mut out);
        assert_eq!((out.len(), link.may_start(), link.may_start()), (WINDOW + 1, true, false));
    }
}
