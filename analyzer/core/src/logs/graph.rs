//! The graph of who hears whom during one fault, and the sides of the partition that it implies.
//!
//! An edge is one direction between two members. A line about a received message shows that the edge works. An election
//! timeout, a leader's complaint, or a vote request that its receiver did not log shows that it is broken. The graph
//! ends when a broken edge works again, because the messages after that say nothing about the fault.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{MAX_SCANNED, TOLERANCE};
use super::leaders::LeaderTerm;
use super::stamp::{MS, SECOND};
use crate::Timestamp;

/// The maximum time from a vote request to its receiver's line.
const MAX_DELIVERY_TIME: i64 = 500 * MS;

/// The maximum period that a graph covers: several elections of the slowest server.
const MAX_PERIOD: i64 = 30 * SECOND;

/// The sender and the receiver.
type Edge = (MemberIndex, MemberIndex);

/// The lines about each edge, in chronological order.
type Evidence<'a> = BTreeMap<Edge, Vec<&'a Event>>;

pub(super) struct Graph<'a> {
    cluster: &'a Cluster,
    leadership: &'a LeaderTerm<'a>,
    /// The next leadership, if another member is seen to win it within the graph's period.
    rival: Option<&'a LeaderTerm<'a>>,
    /// The events of the period that the graph covers.
    pub events: &'a [Event],
    /// For each member, whether its log would show the vote requests that it receives.
    logs_votes: Vec<bool>,
    delivered: Evidence<'a>,
    lost: Evidence<'a>,
}

/// The sides of a partition. A member that the evidence does not place is in none of the lists.
pub(super) struct Sides {
    /// The leader, followed by the members on its side.
    pub near: Vec<MemberIndex>,
    pub far: Vec<MemberIndex>,
    /// The members in contact with both sides.
    pub bridges: Vec<MemberIndex>,
    /// The members of `near` that could be bridges if their logs are incomplete.
    pub assumed: Vec<MemberIndex>,
}

impl<'a> Graph<'a> {
    /// Builds the graph for a fault whose first symptom is at `start`, during `leadership`.
    pub fn new(
        cluster: &'a Cluster,
        leadership: &'a LeaderTerm,
        successor: Option<&'a LeaderTerm>,
        start: Timestamp,
    ) -> Self {
        // The period ends with the next leadership, or when the leader's process stops or starts.
        let successor_end = successor.and_then(|successor| successor.ended_at).unwrap_or(Timestamp::MAX);
        let latest_end = successor_end.min(start + MAX_PERIOD);
        let is_leader_restart = |event: &Event| {
            event.writer == leadership.leader && matches!(event.kind, EventKind::Started | EventKind::Stopping)
        };
        let later_events = &cluster.events[cluster.events.partition_point(|event| event.at < start)..];
        let length = later_events
            .iter()
            .take(2 * MAX_SCANNED)
            .take_while(|event| event.at < latest_end && !is_leader_restart(event))
            .count();

        let mut graph = Self {
            cluster,
            leadership,
            rival: successor.filter(|successor| successor.leader != leadership.leader && successor.is_win_logged),
            events: &later_events[..length],
            logs_votes: (0..cluster.members.len()).map(|member| logs_votes(cluster, member, start)).collect(),
            delivered: Evidence::new(),
            lost: Evidence::new(),
        };

        for event in graph.events {
            for edge in deliveries(event) {
                graph.delivered.entry(edge).or_default().push(event);
            }
        }
        for event in graph.events {
            for edge in graph.losses(event) {
                graph.lost.entry(edge).or_default().push(event);
            }
        }

        let end = graph.first_recovery().map_or(latest_end, |recovery| recovery - 3 * TOLERANCE);
        graph.truncate(end);
        graph
    }

    /// Returns the earliest time at which a broken edge works again.
    fn first_recovery(&self) -> Option<Timestamp> {
        let recoveries = self.lost.iter().filter_map(|(edge, losses)| {
            let first_loss = losses[0].at;
            self.delivered.get(edge)?.iter().map(|line| line.at).find(|&at| at >= first_loss)
        });
        recoveries.min()
    }

    /// Drops the evidence from `end` on.
    fn truncate(&mut self, end: Timestamp) {
        let events = self.events;
        self.events = &events[..events.partition_point(|event| event.at < end)];
        self.rival = self.rival.filter(|rival| rival.started_at < end);
        for lines in self.delivered.values_mut().chain(self.lost.values_mut()) {
            lines.retain(|line| line.at < end);
        }
    }

    /// Returns the edges that `event` shows to be broken.
    fn losses(&self, event: &Event) -> Vec<Edge> {
        let format = self.cluster.format;
        let is_election_timeout = event.kind == EventKind::TimedOut
            || (event.kind == EventKind::LostLeader && event.failure == Failure::TimedOut);
        // etcd ignores vote requests while it hears from a leader.
        let is_vote = format.logs_vote_requests && (event.kind == EventKind::Voted || event.detail == Detail::Granted);
        let is_connection_timeout =
            event.kind == EventKind::Unreachable && event.failure == Failure::TimedOut && format.server.is_some();

        let mut edges = Vec::new();
        if is_election_timeout || is_vote {
            for leadership in [Some(self.leadership), self.rival].into_iter().flatten() {
                if self.sends_heartbeats(leadership, event) {
                    edges.push((leadership.leader, event.writer));
                }
            }
        } else if event.kind == EventKind::Silent || is_connection_timeout {
            if let Some(peer) = event.peer {
                edges.push((peer, event.writer));
            }
        } else if event.kind.is_campaign() && format.logs_vote_requests {
            for peer in self.requested_voters(event) {
                if self.missed_request(event, peer) {
                    edges.push((event.writer, peer));
                }
            }
        }
        edges
    }

    /// Whether the writer of `event` should have been receiving heartbeats of `leadership` at that time.
    fn sends_heartbeats(&self, leadership: &LeaderTerm, event: &Event) -> bool {
        // A connected follower waits a whole election timeout after the leader's last heartbeat.
        let margin = self.cluster.format.steps_down_within_us * 2 / 3;
        let has_begun = !leadership.is_win_logged || event.at > leadership.started_at + MAX_DELIVERY_TIME;
        let has_ended = leadership.end_line.is_some_and(|end| event.latest() >= end.at + margin);
        let is_state_known =
            self.cluster.has_log(leadership.leader) || leadership.ended_at.is_none_or(|end| event.at <= end);
        leadership.leader != event.writer && is_state_known && has_begun && !has_ended
    }

    /// Returns the peers that `campaign` asks for votes: those that the candidate's log names, or else all.
    fn requested_voters(&self, campaign: &Event) -> Vec<MemberIndex> {
        let next_lines = self
            .cluster
            .events_since(campaign.writer, campaign.at)
            .take(MAX_SCANNED)
            .take_while(|line| line.at <= campaign.at + TOLERANCE);
        let named_peers: Vec<_> =
            next_lines.filter(|line| line.kind == EventKind::RequestedVote).filter_map(|line| line.peer).collect();
        let is_requested =
            |peer: &MemberIndex| *peer != campaign.writer && (named_peers.is_empty() || named_peers.contains(peer));
        (0..self.cluster.members.len()).filter(is_requested).collect()
    }

    /// Whether the log of `peer` would show the vote request of `campaign`, and does not.
    fn missed_request(&self, campaign: &Event, peer: MemberIndex) -> bool {
        let deadline = campaign.latest() + MAX_DELIVERY_TIME;
        let log_covers_campaign =
            self.cluster.members[peer].log.is_some_and(|log| log.start <= campaign.at && deadline <= log.end);
        let is_prompt = |line: &&Event| line.latest() >= campaign.at - MAX_DELIVERY_TIME && line.at <= deadline;
        let has_received =
            self.delivered.get(&(campaign.writer, peer)).is_some_and(|lines| lines.iter().any(is_prompt));
        self.logs_votes[peer] && log_covers_campaign && !has_received
    }

    /// Returns the lines that show a message from one of `senders` arriving at one of `receivers`.
    pub fn delivered(&self, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
        lines_between(&self.delivered, senders, receivers)
    }

    /// Returns the lines that show a message from one of `senders` not arriving at one of `receivers`.
    pub fn lost(&self, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
        lines_between(&self.lost, senders, receivers)
    }

    /// Whether the log of `member` would show the vote requests that it receives.
    pub fn is_observed(&self, member: MemberIndex) -> bool {
        self.logs_votes[member]
    }

    fn hears(&self, receivers: &[MemberIndex], senders: &[MemberIndex]) -> bool {
        !self.delivered(senders, receivers).is_empty()
    }

    /// Whether messages are lost in either direction between two members.
    fn is_cut(&self, member: MemberIndex, peer: MemberIndex) -> bool {
        let is_broken = |edge: Edge| self.lost.get(&edge).is_some_and(|lines| !lines.is_empty());
        is_broken((member, peer)) || is_broken((peer, member))
    }

    /// Places each member relative to the leader and to a running member that has lost contact with it.
    pub fn sides(&self) -> Option<Sides> {
        let leader = self.leadership.leader;
        let campaigns =
            self.events.iter().filter(|event| event.kind.is_campaign() || event.kind == EventKind::TimedOut);
        let rival_leader = self.rival.map(|rival| rival.leader);
        let contenders = rival_leader.into_iter().chain(campaigns.map(|event| event.writer));

        // Prefer an opponent whose log shows what it receives.
        let opponent =
            contenders.filter(|&member| self.is_cut(member, leader)).min_by_key(|&member| !self.logs_votes[member])?;
        // A message in a direction that may cross the partition does not show that two members are on one side.
        let crosses_out = !self.logs_votes[opponent] || self.hears(&[opponent], &[leader]);
        let crosses_in = !self.logs_votes[leader] || self.hears(&[leader], &[opponent]);
        let is_joined = |near: MemberIndex, far: MemberIndex| {
            (!crosses_out && self.hears(&[far], &[near])) || (!crosses_in && self.hears(&[near], &[far]))
        };
        let mut sides = Sides { near: vec![leader], far: vec![opponent], bridges: Vec::new(), assumed: Vec::new() };

        for member in (0..self.cluster.members.len()).filter(|&member| member != leader && member != opponent) {
            let lost_leader = self.is_cut(member, leader);
            let lost_opponent = self.is_cut(member, opponent);
            let has_leader = !lost_leader && (is_joined(leader, member) || self.keeps_leader(member));
            let has_opponent = !lost_opponent && is_joined(member, opponent);
            let is_running = self.events.iter().any(|event| event.writer == member);

            // Only a member's own log shows that one of its edges was broken, and so whether it has healed.
            if !self.logs_votes[member] && has_leader && (has_opponent || !self.answers_first_campaign(member)) {
                continue;
            }
            let hears_opponent = self.hears(&[member], &[opponent]);

            // etcd's followers time out on either side of a partition that leaves no quorum.
            let is_conclusive = has_leader || (is_running && !self.cluster.format.logs_vote_requests);
            if has_leader && has_opponent {
                sides.bridges.push(member);
            } else if !lost_leader && lost_opponent && is_conclusive {
                sides.near.push(member);
            } else if has_leader && (!hears_opponent || self.hears(&[leader], &[opponent])) {
                sides.near.push(member);
                sides.assumed.push(member);
            } else if (lost_leader && !lost_opponent && (is_running || has_opponent))
                || (!has_leader && has_opponent && self.joins_election(member))
            {
                sides.far.push(member);
            }
        }
        Some(sides)
    }

    /// Whether the leader has heard from `member` by the end of its first campaign.
    fn answers_first_campaign(&self, member: MemberIndex) -> bool {
        let leader = self.leadership.leader;
        let Some(campaign) = self.events.iter().find(|event| event.writer == leader && event.kind.is_campaign()) else {
            return true;
        };
        let messages = self.delivered(&[member], &[leader]);
        messages.first().is_some_and(|line| line.at <= campaign.latest() + MAX_DELIVERY_TIME)
    }

    /// Whether `member` follows the leader for longer than an election timeout, through the whole period.
    fn keeps_leader(&self, member: MemberIndex) -> bool {
        let [first, .., last] = self.events else { return false };
        let leader_stays = self.leadership.ended_at.is_none_or(|end| end >= last.at);
        let is_long_enough = last.at - first.at > self.cluster.format.steps_down_within_us;
        let refuses_connections = self
            .events
            .iter()
            .any(|event| event.peer == Some(member) && event.kind == EventKind::Unreachable && event.is_refused);
        if !leader_stays || !is_long_enough || refuses_connections {
            return false;
        }

        let changes_leader =
            |event: &&Event| event.kind.sets_role() || matches!(event.kind, EventKind::Follows | EventKind::LostLeader);
        match self.cluster.events_before(member, last.at).take(MAX_SCANNED).find(changes_leader) {
            Some(line) => line.kind == EventKind::Follows && line.leader == Some(self.leadership.leader),
            None => self.events.iter().any(|line| line.writer == member && line.detail == Detail::HasLeader),
        }
    }

    /// Whether `member` hears from the rival by the time it has won, and the logs could show contact with the leader.
    fn joins_election(&self, member: MemberIndex) -> bool {
        let Some(rival) = self.rival else { return false };
        let hears_in_time =
            self.delivered(&[rival.leader], &[member]).iter().any(|line| line.at <= rival.started_at + SECOND);
        self.logs_votes[member] && self.logs_votes[self.leadership.leader] && hears_in_time
    }
}

impl Sides {
    /// Describes the sides in a few sentences.
    pub fn describe(&self, cluster: &Cluster) -> String {
        let names = |members: &[MemberIndex]| cluster.names(members.iter().copied());
        let mut text = format!("One side had {}; the other had {}.", names(&self.near), names(&self.far));
        if !self.bridges.is_empty() {
            text += &format!(" {} had contact with both.", names(&self.bridges));
        }
        if !self.assumed.is_empty() {
            text += &format!(" The side of {} is certain only if no lines are missing.", names(&self.assumed));
        }

        let is_placed =
            |member: &MemberIndex| [&self.near, &self.far, &self.bridges].iter().any(|side| side.contains(member));
        let unplaced = cluster.names((0..cluster.members.len()).filter(|member| !is_placed(member)));
        if !unplaced.is_empty() {
            text += &format!(" The logs do not show the side of {unplaced}.");
        }
        text
    }

    pub fn lanes(&self) -> Vec<Vec<crate::LaneId>> {
        [&self.near, &self.far].map(|side| side.iter().copied().map(super::build::lane).collect()).into()
    }
}

/// Returns the edges that `event` shows to work. A response also shows that its request arrived.
fn deliveries(event: &Event) -> Vec<Edge> {
    let (sender, is_response) = match event.kind {
        EventKind::GotVote | EventKind::GotPreVote | EventKind::VoteRejected => (event.peer, true),
        EventKind::GotVoteRequest | EventKind::Voted | EventKind::HigherTerm | EventKind::LowerTerm => {
            (event.peer, false)
        }
        EventKind::Follows | EventKind::Follower => (event.leader, false),
        _ => (None, false),
    };

    let mut edges = Vec::new();
    if let Some(sender) = sender
        && sender != event.writer
    {
        edges.push((sender, event.writer));
        if is_response {
            edges.push((event.writer, sender));
        }
    }
    edges
}

/// Whether the log of `member` shows votes around `at`. A log that was filtered by level or by keyword has none.
fn logs_votes(cluster: &Cluster, member: MemberIndex, at: Timestamp) -> bool {
    let is_about_vote = |event: &Event| {
        matches!(event.kind, EventKind::GotVoteRequest | EventKind::Voted | EventKind::GotVote | EventKind::GotPreVote)
    };
    let mut nearby_events =
        cluster.events_since(member, at).take(MAX_SCANNED).chain(cluster.events_before(member, at).take(MAX_SCANNED));
    cluster.format.logs_vote_requests && nearby_events.any(is_about_vote)
}

fn lines_between<'a>(evidence: &Evidence<'a>, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
    let edges = senders.iter().flat_map(|&sender| receivers.iter().map(move |&receiver| (sender, receiver)));
    edges.filter_map(|edge| evidence.get(&edge)).flatten().copied().collect()
}

/// Returns the time from the first of `lines` to the last, in microseconds.
pub(super) fn extent(lines: &[&Event]) -> i64 {
    let times = || lines.iter().map(|line| line.at);
    match (times().min(), times().max()) {
        (Some(first), Some(last)) => last - first,
        _ => 0,
    }
}
