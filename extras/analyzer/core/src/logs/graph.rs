//! The connectivity between members during one fault, and the sides of the partition that it implies.
//!
//! An edge is one direction between two members. A line about a received message shows that the edge works. An election
//! timeout, a leader's complaint, or a vote request that its receiver did not log shows that it is broken. The graph
//! ends when a broken edge works again, because the messages after that say nothing about the fault.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{CLOCK_TOLERANCE, MAX_SCANNED_EVENTS};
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

pub(super) struct ConnectivityGraph<'a> {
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
pub(super) struct PartitionSides {
    /// The leader, followed by the members on its side.
    pub leader_side: Vec<MemberIndex>,
    pub far_side: Vec<MemberIndex>,
    /// The members in contact with both sides.
    pub bridges: Vec<MemberIndex>,
    /// The members of `leader_side` that could be bridges if their logs are incomplete.
    pub possible_bridges: Vec<MemberIndex>,
}

impl<'a> ConnectivityGraph<'a> {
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
            .take(2 * MAX_SCANNED_EVENTS)
            .take_while(|event| event.at < latest_end && !is_leader_restart(event))
            .count();

        let mut graph = Self {
            cluster,
            leadership,
            rival: successor.filter(|successor| successor.leader != leadership.leader && successor.is_win_logged),
            events: &later_events[..length],
            logs_votes: (0..cluster.members.len()).map(|member| has_vote_lines(cluster, member, start)).collect(),
            delivered: Evidence::new(),
            lost: Evidence::new(),
        };

        for event in graph.events {
            for edge in working_edges(event) {
                graph.delivered.entry(edge).or_default().push(event);
            }
        }
        for event in graph.events {
            for edge in graph.broken_edges(event) {
                graph.lost.entry(edge).or_default().push(event);
            }
        }

        let end = graph.first_recovery().map_or(latest_end, |recovery| recovery - 3 * CLOCK_TOLERANCE);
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
    fn broken_edges(&self, event: &Event) -> Vec<Edge> {
        let format = self.cluster.format;
        let is_election_timeout = event.kind == EventKind::ElectionTimeout
            || (event.kind == EventKind::LostLeader && event.failure == Failure::TimedOut);
        // etcd ignores vote requests while it hears from a leader.
        let is_vote =
            format.logs_vote_requests && (event.kind == EventKind::Voted || event.detail == Detail::PreVoteGranted);
        let is_connection_timeout =
            event.kind == EventKind::PeerUnreachable && event.failure == Failure::TimedOut && format.server.is_some();

        let mut edges = Vec::new();
        if is_election_timeout || is_vote {
            for leadership in [Some(self.leadership), self.rival].into_iter().flatten() {
                if self.expects_heartbeats(leadership, event) {
                    edges.push((leadership.leader, event.writer));
                }
            }
        } else if event.kind == EventKind::PeerSilent || is_connection_timeout {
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
    fn expects_heartbeats(&self, leadership: &LeaderTerm, event: &Event) -> bool {
        // A connected follower waits a whole election timeout after the leader's last heartbeat.
        let margin = self.cluster.format.steps_down_within_us * 2 / 3;
        let has_begun = !leadership.is_win_logged || event.at > leadership.started_at + MAX_DELIVERY_TIME;
        let has_ended = leadership.end_line.is_some_and(|end| event.latest_possible_at() >= end.at + margin);
        let is_state_known =
            self.cluster.has_log(leadership.leader) || leadership.ended_at.is_none_or(|end| event.at <= end);
        leadership.leader != event.writer && is_state_known && has_begun && !has_ended
    }

    /// Returns the peers that `campaign` asks for votes: those that the candidate's log names, or else all.
    fn requested_voters(&self, campaign: &Event) -> Vec<MemberIndex> {
        let next_lines = self
            .cluster
            .events_since(campaign.writer, campaign.at)
            .take(MAX_SCANNED_EVENTS)
            .take_while(|line| line.at <= campaign.at + CLOCK_TOLERANCE);
        let named_peers: Vec<_> =
            next_lines.filter(|line| line.kind == EventKind::RequestedVote).filter_map(|line| line.peer).collect();
        let is_requested =
            |peer: &MemberIndex| *peer != campaign.writer && (named_peers.is_empty() || named_peers.contains(peer));
        (0..self.cluster.members.len()).filter(is_requested).collect()
    }

    /// Whether the log of `peer` would show the vote request of `campaign`, and does not.
    fn missed_request(&self, campaign: &Event, peer: MemberIndex) -> bool {
        let deadline = campaign.latest_possible_at() + MAX_DELIVERY_TIME;
        let log_covers_campaign =
            self.cluster.members[peer].log.is_some_and(|log| log.start <= campaign.at && deadline <= log.end);
        let is_prompt =
            |line: &&Event| line.latest_possible_at() >= campaign.at - MAX_DELIVERY_TIME && line.at <= deadline;
        let has_received =
            self.delivered.get(&(campaign.writer, peer)).is_some_and(|lines| lines.iter().any(is_prompt));
        self.logs_votes[peer] && log_covers_campaign && !has_received
    }

    /// Returns the lines that show a message from one of `senders` arriving at one of `receivers`.
    pub fn delivery_evidence(&self, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
        lines_between(&self.delivered, senders, receivers)
    }

    /// Returns the lines that show a message from one of `senders` not arriving at one of `receivers`.
    pub fn loss_evidence(&self, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
        lines_between(&self.lost, senders, receivers)
    }

    /// Whether the log of `member` would show the vote requests that it receives.
    pub fn logs_vote_requests(&self, member: MemberIndex) -> bool {
        self.logs_votes[member]
    }

    /// Whether a message from one of `senders` arrived at one of `receivers`.
    fn has_heard_from(&self, receivers: &[MemberIndex], senders: &[MemberIndex]) -> bool {
        !self.delivery_evidence(senders, receivers).is_empty()
    }

    /// Whether messages are lost in either direction between two members.
    fn is_link_broken(&self, member: MemberIndex, peer: MemberIndex) -> bool {
        let is_broken = |edge: Edge| self.lost.get(&edge).is_some_and(|lines| !lines.is_empty());
        is_broken((member, peer)) || is_broken((peer, member))
    }

    /// Places each member relative to the leader and to a running member that has lost contact with it.
    pub fn partition_sides(&self) -> Option<PartitionSides> {
        let leader = self.leadership.leader;
        let campaigns =
            self.events.iter().filter(|event| event.kind.is_campaign() || event.kind == EventKind::ElectionTimeout);
        let rival_leader = self.rival.map(|rival| rival.leader);
        let contenders = rival_leader.into_iter().chain(campaigns.map(|event| event.writer));

        // Prefer an opponent whose log shows what it receives.
        let opponent = contenders
            .filter(|&member| self.is_link_broken(member, leader))
            .min_by_key(|&member| !self.logs_votes[member])?;
        // A message in a direction that may cross the partition does not show that two members are on one side.
        let may_cross_outbound = !self.logs_votes[opponent] || self.has_heard_from(&[opponent], &[leader]);
        let may_cross_inbound = !self.logs_votes[leader] || self.has_heard_from(&[leader], &[opponent]);
        let are_connected = |near_member: MemberIndex, far_member: MemberIndex| {
            let is_shown_outbound = !may_cross_outbound && self.has_heard_from(&[far_member], &[near_member]);
            let is_shown_inbound = !may_cross_inbound && self.has_heard_from(&[near_member], &[far_member]);
            is_shown_outbound || is_shown_inbound
        };

        let mut sides = PartitionSides {
            leader_side: vec![leader],
            far_side: vec![opponent],
            bridges: Vec::new(),
            possible_bridges: Vec::new(),
        };

        for member in (0..self.cluster.members.len()).filter(|&member| member != leader && member != opponent) {
            let lost_leader = self.is_link_broken(member, leader);
            let lost_opponent = self.is_link_broken(member, opponent);
            let reaches_leader = !lost_leader && (are_connected(leader, member) || self.keeps_following_leader(member));
            let reaches_opponent = !lost_opponent && are_connected(member, opponent);
            let is_running = self.events.iter().any(|event| event.writer == member);

            // Only a member's own log shows that one of its edges was broken, and so whether it has healed.
            if !self.logs_votes[member]
                && reaches_leader
                && (reaches_opponent || !self.responds_to_first_campaign(member))
            {
                continue;
            }
            let hears_opponent = self.has_heard_from(&[member], &[opponent]);

            // etcd's followers time out on either side of a partition that leaves no quorum.
            let is_conclusive = reaches_leader || (is_running && !self.cluster.format.logs_vote_requests);
            let is_cut_from_leader_only = lost_leader && !lost_opponent && (is_running || reaches_opponent);
            let follows_rival = !reaches_leader && reaches_opponent && self.takes_part_in_rival_election(member);

            if reaches_leader && reaches_opponent {
                sides.bridges.push(member);
            } else if !lost_leader && lost_opponent && is_conclusive {
                sides.leader_side.push(member);
            } else if reaches_leader && (!hears_opponent || self.has_heard_from(&[leader], &[opponent])) {
                sides.leader_side.push(member);
                sides.possible_bridges.push(member);
            } else if is_cut_from_leader_only || follows_rival {
                sides.far_side.push(member);
            }
        }
        Some(sides)
    }

    /// Whether the leader has heard from `member` by the end of its first campaign.
    fn responds_to_first_campaign(&self, member: MemberIndex) -> bool {
        let leader = self.leadership.leader;
        let Some(campaign) = self.events.iter().find(|event| event.writer == leader && event.kind.is_campaign()) else {
            return true;
        };
        let messages = self.delivery_evidence(&[member], &[leader]);
        messages.first().is_some_and(|line| line.at <= campaign.latest_possible_at() + MAX_DELIVERY_TIME)
    }

    /// Whether `member` follows the leader for longer than an election timeout, through the whole period.
    fn keeps_following_leader(&self, member: MemberIndex) -> bool {
        let [first, .., last] = self.events else { return false };
        let leader_stays = self.leadership.ended_at.is_none_or(|end| end >= last.at);
        let is_long_enough = last.at - first.at > self.cluster.format.steps_down_within_us;
        let refuses_connections = self
            .events
            .iter()
            .any(|event| event.peer == Some(member) && event.kind == EventKind::PeerUnreachable && event.is_refused);
        if !leader_stays || !is_long_enough || refuses_connections {
            return false;
        }

        let changes_leader = |event: &&Event| {
            event.kind.sets_role() || matches!(event.kind, EventKind::FollowsLeader | EventKind::LostLeader)
        };
        match self.cluster.events_before(member, last.at).take(MAX_SCANNED_EVENTS).find(changes_leader) {
            Some(line) => line.kind == EventKind::FollowsLeader && line.leader == Some(self.leadership.leader),
            None => self.events.iter().any(|line| line.writer == member && line.detail == Detail::HasLeader),
        }
    }

    /// Whether `member` hears from the rival by the time it has won, and the logs could show contact with the leader.
    fn takes_part_in_rival_election(&self, member: MemberIndex) -> bool {
        let Some(rival) = self.rival else { return false };
        let hears_in_time =
            self.delivery_evidence(&[rival.leader], &[member]).iter().any(|line| line.at <= rival.started_at + SECOND);
        self.logs_votes[member] && self.logs_votes[self.leadership.leader] && hears_in_time
    }
}

impl PartitionSides {
    /// Describes the sides in a few sentences.
    pub fn describe(&self, cluster: &Cluster) -> String {
        let names = |members: &[MemberIndex]| cluster.join_names(members.iter().copied());
        let mut text = format!("One side had {}; the other had {}.", names(&self.leader_side), names(&self.far_side));
        if !self.bridges.is_empty() {
            text += &format!(" {} had contact with both.", names(&self.bridges));
        }
        if !self.possible_bridges.is_empty() {
            text += &format!(" The side of {} is certain only if no lines are missing.", names(&self.possible_bridges));
        }

        let is_placed = |member: &MemberIndex| {
            [&self.leader_side, &self.far_side, &self.bridges].iter().any(|side| side.contains(member))
        };
        let unplaced = cluster.join_names((0..cluster.members.len()).filter(|member| !is_placed(member)));
        if !unplaced.is_empty() {
            text += &format!(" The logs do not show the side of {unplaced}.");
        }
        text
    }

    /// Returns the lanes of the leader's side, followed by those of the far side.
    pub fn lanes(&self) -> Vec<Vec<crate::LaneId>> {
        [&self.leader_side, &self.far_side].map(|side| side.iter().copied().map(super::build::lane_id).collect()).into()
    }
}

/// Returns the edges that `event` shows to work. A response also shows that its request arrived.
fn working_edges(event: &Event) -> Vec<Edge> {
    let (sender, is_response) = match event.kind {
        EventKind::GotVote | EventKind::GotPreVote | EventKind::VoteRejected => (event.peer, true),
        EventKind::GotVoteRequest | EventKind::Voted | EventKind::HigherTerm | EventKind::LowerTerm => {
            (event.peer, false)
        }
        EventKind::FollowsLeader | EventKind::Follower => (event.leader, false),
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
fn has_vote_lines(cluster: &Cluster, member: MemberIndex, at: Timestamp) -> bool {
    let is_about_vote = |event: &Event| {
        matches!(event.kind, EventKind::GotVoteRequest | EventKind::Voted | EventKind::GotVote | EventKind::GotPreVote)
    };
    let mut nearby_events = cluster
        .events_since(member, at)
        .take(MAX_SCANNED_EVENTS)
        .chain(cluster.events_before(member, at).take(MAX_SCANNED_EVENTS));
    cluster.format.logs_vote_requests && nearby_events.any(is_about_vote)
}

fn lines_between<'a>(evidence: &Evidence<'a>, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
    let edges = senders.iter().flat_map(|&sender| receivers.iter().map(move |&receiver| (sender, receiver)));
    edges.filter_map(|edge| evidence.get(&edge)).flatten().copied().collect()
}

/// Returns the time from the first of `lines` to the last, in microseconds.
pub(super) fn time_span_us(lines: &[&Event]) -> i64 {
    let times = || lines.iter().map(|line| line.at);
    match (times().min(), times().max()) {
        (Some(first), Some(last)) => last - first,
        _ => 0,
    }
}
