//! A node's client for the consensus groups, with retries and leader discovery.
//!
//! Each request is retried until a voter returns a result. At most one request per [`Topic`] is in flight. A new
//! request replaces the old one, whose late response is then dropped.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{Incarnation, MonoTime, NodeId, RequestNumber, TimeDelta};
use serde::Serialize;

use super::message::START_MASK;
use super::{Ask, Effect, Group};
use crate::cluster::Chore;
use crate::types::{AgentId, encode};

/// The timeout after which a request is retried on the next voter.
const RETRY: TimeDelta = TimeDelta::from_millis(300);
/// Backpressure limit. While this many history requests are in flight, a node starts only one agent per tick. It also
/// retries at most this many per tick. Otherwise thousands of retries would keep a slow data group from catching up.
const WINDOW: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// The node's own `Join`, `Up` or `Refute`.
    Standing,
    /// A read of the node's view, which renews the lease.
    View,
    /// The report of a migration step.
    Report(AgentId),
    /// The leader's `Suspect` or `Confirm`.
    Health(NodeId),
    /// The node's own `Resign`.
    Resign,
    /// The node's own `Knows`.
    Version,
    /// A leader's read of the voters.
    Voters,
    /// A leader's report that its group has applied a membership change.
    Aligned(u8),
    /// The report that a `Chore` is done.
    Done(Chore),
    /// A command or read on an agent's history.
    History(AgentId),
    /// A decision forwarded to the data group.
    Chore(Chore),
    /// An empty read that checks whether the data group is reachable.
    Reach,
    /// A host's read of its region's view in the global group, which renews the lease for global agents.
    GlobalView,
    /// A gateway's `Mirror`.
    Mirror,
    /// A gateway's empty read that checks whether its region's cluster group is reachable.
    Region,
}

impl Topic {
    /// Returns the kind of group that handles this topic, and its index in [`Link::groups`].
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
    first_sent: MonoTime,
    to: NodeId,
    retry: MonoTime,
    /// Whether a redirect was followed since the last retry. Prevents a loop if two voters redirect to each other.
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
    /// The number of agents that may still start before the next tick.
    starts: usize,
    /// The node's own cluster and data groups, then the remote ones: a host's global groups or a gateway's region.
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

    /// Sets the voters of the remote cluster group and data group.
    pub(super) fn connect(&mut self, cluster: Vec<NodeId>, data: Vec<NodeId>) {
        (self.groups[2], self.groups[3]) = (Voters::of(cluster), Voters::of(data));
    }

    /// Updates the voters of the node's own two groups.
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

    /// Returns whether request `number` is in flight to a remote group.
    pub(super) fn asks_other_level(&self, number: RequestNumber) -> bool {
        self.open.iter().any(|(topic, question)| question.ask.number == number && topic.group().1 >= 2)
    }

    /// Returns when the oldest in-flight request to the node's own data group was first sent.
    pub(super) fn awaits_data_since(&self) -> Option<MonoTime> {
        self.open.iter().filter(|(topic, _)| topic.group().1 == 1).map(|(_, question)| question.first_sent).min()
    }

    /// Cancels the requests of the matching topics. A cancelled command may still be applied.
    pub(super) fn cancel(&mut self, topics: impl Fn(Topic) -> bool) {
        self.open.retain(|topic, _| !topics(*topic));
    }

    pub(super) fn command(&mut self, now: MonoTime, topic: Topic, command: &impl Serialize, out: &mut Vec<Effect>) {
        self.ask(now, topic, false, encode(command), out);
    }

    pub(super) fn read(&mut self, now: MonoTime, topic: Topic, query: &impl Serialize, out: &mut Vec<Effect>) {
        self.ask(now, topic, true, encode(query), out);
    }

    /// Takes one agent start from this tick's budget. On `false`, the agent must try again at the next tick.
    pub(super) fn may_start(&mut self) -> bool {
        self.starts.checked_sub(1).map(|left| self.starts = left).is_some()
    }

    pub(super) fn tick(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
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

    /// Handles a response. If it completes a request, returns the topic, the time of the first attempt, and the result.
    pub(super) fn on_told(
        &mut self,
        now: MonoTime,
        (start, number): (u32, RequestNumber),
        outcome: Outcome,
        out: &mut Vec<Effect>,
    ) -> Option<(Topic, MonoTime, Bytes)> {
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
            // `tick` retries the request after its timeout.
            Outcome::NotLeader { .. }
            | Outcome::Unknown
            | Outcome::Overloaded
            | Outcome::TooLarge { .. }
            | Outcome::Accepted { .. }
            | Outcome::Replied(_) => {}
        }
        None
    }

    fn ask(&mut self, now: MonoTime, topic: Topic, read: bool, bytes: Bytes, out: &mut Vec<Effect>) {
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
    fn retries_to_silent_group_are_bounded_per_tick() {
        let (mut link, mut out) = (Link::new(Incarnation(1), [vec![NodeId(1)], vec![NodeId(1)]]), Vec::new());
        (0..1_000).for_each(|agent| link.read(MonoTime(0), Topic::History(AgentId(agent)), &(), &mut Vec::new()));
        link.read(MonoTime(0), Topic::Reach, &(), &mut Vec::new());
        link.tick(MonoTime(0) + RETRY, &mut out);
        assert_eq!((out.len(), link.may_start(), link.may_start()), (WINDOW + 1, true, false));
    }
}
