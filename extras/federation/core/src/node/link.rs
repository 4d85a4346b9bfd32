//! A node's client for the consensus groups, with retries and leader discovery.
//!
//! Each request is retried until a voter returns a result. At most one request per [`Topic`] is in flight. A new
//! request replaces the old one, whose late response is then dropped.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{Incarnation, MonoTime, NodeId, RequestNumber, TimeDelta};
use serde::Serialize;

use super::message::INCARNATION_MASK;
use super::{Effect, Group, GroupRequest};
use crate::cluster::DataTask;
use crate::types::{AgentId, encode};

/// The timeout after which a request is retried on the next voter.
const RETRY_TIMEOUT: TimeDelta = TimeDelta::from_millis(300);
/// Backpressure limit. While this many history requests are in flight, a node starts only one agent per tick. It also
/// retries at most this many per tick. Otherwise thousands of retries would keep a slow data group from catching up.
const MAX_HISTORY_REQUESTS: usize = 128;

/// Indexes into [`GroupClient::groups`].
const LOCAL_CLUSTER: usize = 0;
const LOCAL_DATA: usize = 1;
const REMOTE_CLUSTER: usize = 2;
const REMOTE_DATA: usize = 3;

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
    /// The node's own `SupportsVersion`.
    Version,
    /// A leader's read of the voters.
    Voters,
    /// A leader's report that its group has applied a membership change.
    MembershipApplied(u8),
    /// The report that a `DataTask` is done.
    Done(DataTask),
    /// A command or read on an agent's history.
    History(AgentId),
    /// A decision forwarded to the data group.
    DataTask(DataTask),
    /// An empty read that checks whether the data group is reachable.
    Reachability,
    /// A host's read of its region's view in the global group, which renews the lease for global agents.
    GlobalView,
    /// A gateway's `Mirror`.
    Mirror,
    /// A gateway's empty read that checks whether its region's cluster group is reachable.
    Region,
}

impl Topic {
    fn is_remote(self) -> bool {
        matches!(self.group_index(), REMOTE_CLUSTER | REMOTE_DATA)
    }

    /// Returns the kind of group that handles this topic.
    fn group(self) -> Group {
        if matches!(self.group_index(), LOCAL_DATA | REMOTE_DATA) { Group::Data } else { Group::Cluster }
    }

    /// Returns the index in [`GroupClient::groups`] of the group that handles this topic.
    fn group_index(self) -> usize {
        match self {
            Self::Registration
            | Self::View
            | Self::Report(_)
            | Self::Health(_)
            | Self::Resign
            | Self::Version
            | Self::Voters
            | Self::MembershipApplied(_)
            | Self::Done(_) => LOCAL_CLUSTER,
            Self::History(agent) if agent.is_global() => REMOTE_DATA,
            Self::History(_) | Self::DataTask(_) | Self::Reachability => LOCAL_DATA,
            Self::GlobalView | Self::Mirror | Self::Region => REMOTE_CLUSTER,
        }
    }
}

#[derive(Clone, Debug)]
struct PendingRequest {
    request: GroupRequest,
    first_sent: MonoTime,
    to: NodeId,
    retry_at: MonoTime,
    /// Whether a redirect was followed since the last retry. Prevents a loop if two voters redirect to each other.
    redirected: bool,
}

/// A request to which a group has returned a result.
pub(super) struct CompletedRequest {
    pub topic: Topic,
    /// The time of the first attempt.
    pub first_sent: MonoTime,
    pub response: Bytes,
}

#[derive(Clone, Debug)]
struct GroupVoters {
    nodes: Vec<NodeId>,
    /// The probable leader.
    leader_hint: NodeId,
}

impl GroupVoters {
    fn new(nodes: Vec<NodeId>) -> Self {
        Self { leader_hint: nodes.first().copied().unwrap_or_default(), nodes }
    }
}

#[derive(Clone, Debug)]
pub(super) struct GroupClient {
    incarnation: Incarnation,
    last_number: u64,
    /// The number of agents that may still start before the next tick.
    start_budget: usize,
    /// The node's own cluster and data groups, then the remote ones: a host's global groups or a gateway's region.
    groups: [GroupVoters; 4],
    pending_requests: BTreeMap<Topic, PendingRequest>,
}

impl GroupClient {
    pub(super) fn new(incarnation: Incarnation, cluster_voters: Vec<NodeId>, data_voters: Vec<NodeId>) -> Self {
        let groups = [cluster_voters, data_voters, Vec::new(), Vec::new()].map(GroupVoters::new);
        Self {
            incarnation,
            last_number: 0,
            start_budget: MAX_HISTORY_REQUESTS,
            groups,
            pending_requests: BTreeMap::new(),
        }
    }

    /// Sets the voters of the remote cluster group and data group.
    pub(super) fn set_remote_voters(&mut self, cluster: Vec<NodeId>, data: Vec<NodeId>) {
        self.groups[REMOTE_CLUSTER] = GroupVoters::new(cluster);
        self.groups[REMOTE_DATA] = GroupVoters::new(data);
    }

    /// Updates the voters of the node's own two groups.
    pub(super) fn replace_voters(&mut self, nodes: &[NodeId]) {
        for index in [LOCAL_CLUSTER, LOCAL_DATA] {
            let voters = &mut self.groups[index];
            let old_hint = voters.leader_hint;
            *voters = GroupVoters::new(nodes.to_vec());
            if nodes.contains(&old_hint) {
                voters.leader_hint = old_hint;
            }
        }
    }

    pub(super) fn is_in_flight(&self, topic: Topic) -> bool {
        self.pending_requests.contains_key(&topic)
    }

    /// Returns whether request `number` is in flight to a remote group.
    pub(super) fn is_remote_request(&self, number: RequestNumber) -> bool {
        self.pending_requests.iter().any(|(topic, pending)| pending.request.number == number && topic.is_remote())
    }

    /// Returns when the oldest in-flight request to the node's own data group was first sent.
    pub(super) fn oldest_data_request_time(&self) -> Option<MonoTime> {
        self.pending_requests
            .iter()
            .filter(|(topic, _)| topic.group_index() == LOCAL_DATA)
            .map(|(_, pending)| pending.first_sent)
            .min()
    }

    /// Cancels the requests of the matching topics. A cancelled command may still be applied.
    pub(super) fn cancel(&mut self, is_cancelled: impl Fn(Topic) -> bool) {
        self.pending_requests.retain(|topic, _| !is_cancelled(*topic));
    }

    pub(super) fn send_command(
        &mut self,
        now: MonoTime,
        topic: Topic,
        command: &impl Serialize,
        out: &mut Vec<Effect>,
    ) {
        self.submit(now, topic, false, encode(command), out);
    }

    pub(super) fn send_read(&mut self, now: MonoTime, topic: Topic, query: &impl Serialize, out: &mut Vec<Effect>) {
        self.submit(now, topic, true, encode(query), out);
    }

    /// Takes one agent start from this tick's budget. On `false`, the agent must try again at the next tick.
    pub(super) fn try_start_agent(&mut self) -> bool {
        if self.start_budget == 0 {
            return false;
        }
        self.start_budget -= 1;
        true
    }

    pub(super) fn tick(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        let history_requests = self.pending_requests.keys().filter(|topic| matches!(topic, Topic::History(_))).count();
        self.start_budget = MAX_HISTORY_REQUESTS.saturating_sub(history_requests).max(1);

        let mut history_retries = 0;
        for (topic, pending) in self.pending_requests.iter_mut().filter(|(_, pending)| now >= pending.retry_at) {
            if matches!(topic, Topic::History(_)) {
                if history_retries == MAX_HISTORY_REQUESTS {
                    continue;
                }
                history_retries += 1;
            }

            // Try the next voter, unless another request has already found a new hint.
            let voters = &mut self.groups[topic.group_index()];
            if voters.leader_hint == pending.to {
                let next_voter = voters.nodes.iter().skip_while(|voter| **voter != pending.to).nth(1);
                voters.leader_hint = next_voter.or(voters.nodes.first()).copied().unwrap_or_default();
            }
            pending.to = voters.leader_hint;
            pending.retry_at = now + RETRY_TIMEOUT;
            pending.redirected = false;
            out.push(Effect::Submit(pending.to, pending.request.clone()));
        }
    }

    /// Handles a response. Returns the request that it completes, if any.
    pub(super) fn on_response(
        &mut self,
        now: MonoTime,
        start: u32,
        number: RequestNumber,
        outcome: Outcome,
        out: &mut Vec<Effect>,
    ) -> Option<CompletedRequest> {
        let is_for_this_incarnation = u64::from(start) == (u64::from(self.incarnation.0) & INCARNATION_MASK);
        if !is_for_this_incarnation {
            return None;
        }
        let (&topic, pending) =
            self.pending_requests.iter_mut().find(|(_, pending)| pending.request.number == number)?;
        match outcome {
            Outcome::Applied { result, .. } | Outcome::Read { result, .. } => {
                let first_sent = pending.first_sent;
                self.pending_requests.remove(&topic);
                return Some(CompletedRequest { topic, first_sent, response: result });
            }
            Outcome::NotLeader { leader: Some(leader) } if !pending.redirected => {
                self.groups[topic.group_index()].leader_hint = leader;
                pending.to = leader;
                pending.retry_at = now + RETRY_TIMEOUT;
                pending.redirected = true;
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
        let group = topic.group();
        self.last_number += 1;
        let request =
            GroupRequest { group, start: self.incarnation, number: RequestNumber(self.last_number), read, bytes };
        let to = self.groups[topic.group_index()].leader_hint;
        out.push(Effect::Submit(to, request.clone()));
        self.pending_requests.insert(
            topic,
            PendingRequest { request, first_sent: now, to, retry_at: now + RETRY_TIMEOUT, redirected: false },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_to_silent_group_are_bounded_per_tick() {
        let mut client = GroupClient::new(Incarnation(1), vec![NodeId(1)], vec![NodeId(1)]);
        let mut out = Vec::new();
        for agent in 0..1_000 {
            client.send_read(MonoTime(0), Topic::History(AgentId(agent)), &(), &mut Vec::new());
        }
        client.send_read(MonoTime(0), Topic::Reachability, &(), &mut Vec::new());
        client.tick(MonoTime(0) + RETRY_TIMEOUT, &mut out);
        assert_eq!(
            (out.len(), client.try_start_agent(), client.try_start_agent()),
            (MAX_HISTORY_REQUESTS + 1, true, false)
        );
    }
}
