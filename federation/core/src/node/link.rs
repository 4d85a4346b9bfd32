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
use super::{Effect, Group, GroupRequest};
use crate::cluster::DataTask;
use crate::types::{AgentId, encode};

/// The timeout after which a request is retried on the next voter.
const RETRY_TIMEOUT: TimeDelta = TimeDelta::from_millis(300);
/// Backpressure limit. While this many history requests are in flight, a node starts only one agent per tick. It also
/// retries at most this many per tick. Otherwise thousands of retries would keep a slow data group from catching up.
const WINDOW: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// The node's own `Join`, `Up` or `Refute`.
    Registration,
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
    /// The report that a `DataTask` is done.
    Done(DataTask),
    /// A command or read on an agent's history.
    History(AgentId),
    /// A decision forwarded to the data group.
    DataTask(DataTask),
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
    /// Returns the kind of group that handles this topic, and its index in [`GroupClient::groups`].
    fn group(self) -> (Group, usize) {
        match self {
            Self::Registration
            | Self::View
            | Self::Report(_)
            | Self::Health(_)
            | Self::Resign
            | Self::Version
            | Self::Voters
            | Self::Aligned(_)
            | Self::Done(_) => (Group::Cluster, 0),
            Self::History(agent) if agent.is_global() => (Group::Data, 3),
            Self::History(_) | Self::DataTask(_) | Self::Reach => (Group::Data, 1),
            Self::GlobalView | Self::Mirror | Self::Region => (Group::Cluster, 2),
        }
    }
}

#[derive(Clone, Debug)]
struct PendingRequest {
    request: GroupRequest,
    first_sent: MonoTime,
    to: NodeId,
    retry: MonoTime,
    /// Whether a redirect was followed since the last retry. Prevents a loop if two voters redirect to each other.
    redirected: bool,
}

#[derive(Clone, Debug)]
struct GroupVoters {
    all: Vec<NodeId>,
    /// The probable leader.
    leader_hint: NodeId,
}

impl GroupVoters {
    fn of(all: Vec<NodeId>) -> Self {
        Self { leader_hint: all.first().copied().unwrap_or_default(), all }
    }
}

#[derive(Clone, Debug)]
pub(super) struct GroupClient {
    start: Incarnation,
    last_number: u64,
    /// The number of agents that may still start before the next tick.
    starts: usize,
    /// The node's own cluster and data groups, then the remote ones: a host's global groups or a gateway's region.
    groups: [GroupVoters; 4],
    open: BTreeMap<Topic, PendingRequest>,
}

impl GroupClient {
    /// `voters` are those of the cluster group and of the data group.
    pub(super) fn new(start: Incarnation, voters: [Vec<NodeId>; 2]) -> Self {
        let [cluster, data] = voters;
        let groups = [cluster, data, Vec::new(), Vec::new()].map(GroupVoters::of);
        Self { start, last_number: 0, starts: WINDOW, groups, open: BTreeMap::new() }
    }

    /// Sets the voters of the remote cluster group and data group.
    pub(super) fn connect(&mut self, cluster: Vec<NodeId>, data: Vec<NodeId>) {
        (self.groups[2], self.groups[3]) = (GroupVoters::of(cluster), GroupVoters::of(data));
    }

    /// Updates the voters of the node's own two groups.
    pub(super) fn replace_voters(&mut self, all: &[NodeId]) {
        for voters in self.groups.iter_mut().take(2) {
            let kept = Some(voters.leader_hint).filter(|guess| all.contains(guess));
            *voters = GroupVoters::of(all.to_vec());
            voters.leader_hint = kept.unwrap_or(voters.leader_hint);
        }
    }

    pub(super) fn is_open(&self, topic: Topic) -> bool {
        self.open.contains_key(&topic)
    }

    /// Returns whether request `number` is in flight to a remote group.
    pub(super) fn is_remote_request(&self, number: RequestNumber) -> bool {
        self.open.iter().any(|(topic, pending)| pending.request.number == number && topic.group().1 >= 2)
    }

    /// Returns when the oldest in-flight request to the node's own data group was first sent.
    pub(super) fn awaits_data_since(&self) -> Option<MonoTime> {
        self.open.iter().filter(|(topic, _)| topic.group().1 == 1).map(|(_, pending)| pending.first_sent).min()
    }

    /// Cancels the requests of the matching topics. A cancelled command may still be applied.
    pub(super) fn cancel(&mut self, topics: impl Fn(Topic) -> bool) {
        self.open.retain(|topic, _| !topics(*topic));
    }

    pub(super) fn command(&mut self, now: MonoTime, topic: Topic, command: &impl Serialize, out: &mut Vec<Effect>) {
        self.submit(now, topic, false, encode(command), out);
    }

    pub(super) fn read(&mut self, now: MonoTime, topic: Topic, query: &impl Serialize, out: &mut Vec<Effect>) {
        self.submit(now, topic, true, encode(query), out);
    }

    /// Takes one agent start from this tick's budget. On `false`, the agent must try again at the next tick.
    pub(super) fn may_start(&mut self) -> bool {
        self.starts.checked_sub(1).map(|left| self.starts = left).is_some()
    }

    pub(super) fn tick(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        let is_history = |topic: &Topic| matches!(topic, Topic::History(_));
        self.starts = WINDOW.saturating_sub(self.open.keys().filter(|topic| is_history(topic)).count()).max(1);
        let mut repeats = 0..WINDOW;
        for (topic, pending) in self.open.iter_mut().filter(|(_, pending)| now >= pending.retry) {
            if is_history(topic) && repeats.next().is_none() {
                continue;
            }
            let voters = &mut self.groups[topic.group().1];
            if voters.leader_hint == pending.to {
                let next = voters.all.iter().skip_while(|voter| **voter != pending.to).nth(1);
                voters.leader_hint = next.or(voters.all.first()).copied().unwrap_or_default();
            }
            (pending.to, pending.retry, pending.redirected) = (voters.leader_hint, now + RETRY_TIMEOUT, false);
            out.push(Effect::Submit(pending.to, pending.request.clone()));
        }
    }

    /// Handles a response. If it completes a request, returns the topic, the time of the first attempt, and the result.
    pub(super) fn on_response(
        &mut self,
        now: MonoTime,
        (start, number): (u32, RequestNumber),
        outcome: Outcome,
        out: &mut Vec<Effect>,
    ) -> Option<(Topic, MonoTime, Bytes)> {
        let own = u64::from(start) == u64::from(self.start.0) & START_MASK;
        let (&topic, pending) = self.open.iter_mut().find(|(_, pending)| own && pending.request.number == number)?;
        match outcome {
            Outcome::Applied { result, .. } | Outcome::Read { result, .. } => {
                return Some((topic, self.open.remove(&topic)?.first_sent, result));
            }
            Outcome::NotLeader { leader: Some(leader) } if !pending.redirected => {
                self.groups[topic.group().1].leader_hint = leader;
                (pending.to, pending.retry, pending.redirected) = (leader, now + RETRY_TIMEOUT, true);
                out.push(Effect::Submit(leader, pending.request.clone()));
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

    fn submit(&mut self, now: MonoTime, topic: Topic, read: bool, bytes: Bytes, out: &mut Vec<Effect>) {
        let (group, index) = topic.group();
        self.last_number += 1;
        let request = GroupRequest { group, start: self.start, number: RequestNumber(self.last_number), read, bytes };
        let to = self.groups[index].leader_hint;
        out.push(Effect::Submit(to, request.clone()));
        self.open.insert(
            topic,
            PendingRequest { request, first_sent: now, to, retry: now + RETRY_TIMEOUT, redirected: false },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_to_silent_group_are_bounded_per_tick() {
        let (mut link, mut out) = (GroupClient::new(Incarnation(1), [vec![NodeId(1)], vec![NodeId(1)]]), Vec::new());
        (0..1_000).for_each(|agent| link.read(MonoTime(0), Topic::History(AgentId(agent)), &(), &mut Vec::new()));
        link.read(MonoTime(0), Topic::Reach, &(), &mut Vec::new());
        link.tick(MonoTime(0) + RETRY_TIMEOUT, &mut out);
        assert_eq!((out.len(), link.may_start(), link.may_start()), (WINDOW + 1, true, false));
    }
}
