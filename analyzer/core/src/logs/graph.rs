//! The graph of who hears whom during one fault, and the sides of the partition that it implies.
//!
//! An edge is one direction between two members. A line about a received message shows that the edge works. An election
//! timeout, a leader's complaint, or a vote request that its receiver did not log shows that it is broken. The graph
//! ends when a broken edge works again, because the messages after that say nothing about the fault.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::{MAX_READ, SLACK};
use super::leaders::LeaderTerm;
use super::stamp::{MS, SECOND};
use crate::Timestamp;

/// The maximum time from a vote request to its receiver's line.
const DELIVERY: i64 = 500 * MS;

/// The maximum period that a graph covers: several elections of the slowest server.
const MAX_PERIOD: i64 = 30 * SECOND;

/// The sender and the receiver.
type Edge = (MemberIndex, MemberIndex);

/// The lines about each edge, in chronological order.
type Evidence<'a> = BTreeMap<Edge, Vec<&'a Event>>;

pub(super) struct Graph<'a> {
    cluster: &'a Cluster,
    led: &'a LeaderTerm<'a>,
    /// The next leadership, if another member is seen to win it within the graph's period.
    rival: Option<&'a LeaderTerm<'a>>,
    /// The events of the period that the graph covers.
    pub events: &'a [Event],
    /// For each member, whether its log would show the vote requests that it receives.
    observed: Vec<bool>,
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
    /// Builds the graph for a fault whose first symptom is at `from`, during the leadership `led`.
    pub fn new(cluster: &'a Cluster, led: &'a LeaderTerm, next: Option<&'a LeaderTerm>, from: Timestamp) -> Self {
        let until = next.and_then(|next| next.until).unwrap_or(Timestamp::MAX).min(from + MAX_PERIOD);
        let later = &cluster.events[cluster.events.partition_point(|event| event.at < from)..];
        let restarts = |e: &Event| e.me == led.leader && matches!(e.kind, EventKind::Started | EventKind::Stopping);
        let length = later.iter().take(2 * MAX_READ).take_while(|event| event.at < until && !restarts(event)).count();
        let rival = next.filter(|next| next.leader != led.leader && next.won);
        // A log that was filtered by level or by keyword has no votes at all.
        let has_votes = |member: MemberIndex| {
            let mut own = cluster.since(member, from).take(MAX_READ).chain(cluster.before(member, from).take(MAX_READ));
            own.any(|e| {
                matches!(
                    e.kind,
                    EventKind::GotVoteRequest | EventKind::Voted | EventKind::GotVote | EventKind::GotPreVote
                )
            })
        };
        let observed =
            (0..cluster.members.len()).map(|member| cluster.reader.logs_vote_requests && has_votes(member)).collect();
        let mut graph = Self {
            cluster,
            led,
            rival,
            events: &later[..length],
            observed,
            delivered: Evidence::new(),
            lost: Evidence::new(),
        };
        for event in graph.events {
            for edge in deliveries(event).into_iter().flatten() {
                graph.delivered.entry(edge).or_default().push(event);
            }
        }
        for event in graph.events {
            for edge in graph.losses(event) {
                graph.lost.entry(edge).or_default().push(event);
            }
        }
        let recovery = |(edge, losses): (&Edge, &Vec<&Event>)| {
            graph.delivered.get(edge)?.iter().map(|line| line.at).find(|&at| at >= losses[0].at)
        };
        let end = graph.lost.iter().filter_map(recovery).min().map_or(until, |healed| healed - 3 * SLACK);
        graph.events = &graph.events[..graph.events.partition_point(|event| event.at < end)];
        graph.rival = rival.filter(|rival| rival.from < end);
        for lines in graph.delivered.values_mut().chain(graph.lost.values_mut()) {
            lines.retain(|line| line.at < end);
        }
        graph
    }

    /// Returns the edges that `event` shows to be broken.
    fn losses(&self, event: &Event) -> Vec<Edge> {
        let reader = self.cluster.reader;
        let me = event.me;
        let is_timeout = event.kind == EventKind::TimedOut
            || (event.kind == EventKind::LostLeader && event.failure == Failure::TimedOut);
        // etcd ignores vote requests while it hears from a leader.
        let is_vote = reader.logs_vote_requests && (event.kind == EventKind::Voted || event.detail == Detail::Granted);
        if is_timeout || is_vote {
            // A connected follower waits a whole election timeout after the leader's last heartbeat.
            let margin = reader.steps_down_within_us * 2 / 3;
            let sends = |led: &&LeaderTerm| {
                let has_ended = led.own_end.is_some_and(|end| event.latest() >= end.at + margin);
                let is_known =
                    self.cluster.members[led.leader].log.is_some() || led.until.is_none_or(|end| event.at <= end);
                led.leader != me && is_known && !has_ended && (!led.won || event.at > led.from + DELIVERY)
            };
            [self.led].into_iter().chain(self.rival).filter(sends).map(|led| (led.leader, me)).collect()
        } else if event.kind == EventKind::Silent
            || (event.kind == EventKind::Unreachable && event.failure == Failure::TimedOut && reader.server.is_some())
        {
            event.peer.map(|peer| (peer, me)).into_iter().collect()
        } else if event.kind.is_campaign() && reader.logs_vote_requests {
            let own = self.cluster.since(me, event.at).take(MAX_READ).take_while(|line| line.at <= event.at + SLACK);
            let asked: Vec<_> =
                own.filter(|line| line.kind == EventKind::RequestedVote).filter_map(|line| line.peer).collect();
            let is_asked = |peer: &MemberIndex| *peer != me && (asked.is_empty() || asked.contains(peer));
            let peers = (0..self.cluster.members.len()).filter(is_asked);
            peers.filter(|&peer| self.missed(event, peer)).map(|peer| (me, peer)).collect()
        } else {
            Vec::new()
        }
    }

    /// Whether the log of `peer` would show the vote request of `campaign`, and does not.
    fn missed(&self, campaign: &Event, peer: MemberIndex) -> bool {
        let member = &self.cluster.members[peer];
        let until = campaign.latest() + DELIVERY;
        let is_prompt = |line: &&Event| line.latest() >= campaign.at - DELIVERY && line.at <= until;
        self.observed[peer]
            && member.log.is_some_and(|(first, last)| first <= campaign.at && until <= last)
            && !self.delivered.get(&(campaign.me, peer)).is_some_and(|lines| lines.iter().any(is_prompt))
    }

    /// Returns the lines that show a message from one of `senders` arriving at one of `receivers`.
    pub fn delivered(&self, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
        select(&self.delivered, senders, receivers)
    }

    /// Returns the lines that show a message from one of `senders` not arriving at one of `receivers`.
    pub fn lost(&self, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
        select(&self.lost, senders, receivers)
    }

    /// Whether the log of `member` would show the vote requests that it receives.
    pub fn is_observed(&self, member: MemberIndex) -> bool {
        self.observed[member]
    }

    fn hears(&self, receivers: &[MemberIndex], senders: &[MemberIndex]) -> bool {
        !self.delivered(senders, receivers).is_empty()
    }

    fn is_cut(&self, one: MemberIndex, other: MemberIndex) -> bool {
        [(one, other), (other, one)].iter().any(|edge| self.lost.get(edge).is_some_and(|lines| !lines.is_empty()))
    }

    /// Places each member relative to the leader and to a running member that has lost contact with it.
    pub fn sides(&self) -> Option<Sides> {
        let leader = self.led.leader;
        let candidates =
            self.events.iter().filter(|e| e.kind.is_campaign() || e.kind == EventKind::TimedOut).map(|e| e.me);
        let running = self.rival.map(|rival| rival.leader).into_iter().chain(candidates);
        let opponent =
            running.filter(|&member| self.is_cut(member, leader)).min_by_key(|&member| !self.observed[member])?;
        // A message in a direction that may cross the partition does not show that two members are on one side.
        let crosses_out = !self.observed[opponent] || self.hears(&[opponent], &[leader]);
        let crosses_in = !self.observed[leader] || self.hears(&[leader], &[opponent]);
        let is_joined = |near: MemberIndex, far: MemberIndex| {
            (!crosses_out && self.hears(&[far], &[near])) || (!crosses_in && self.hears(&[near], &[far]))
        };
        let mut sides = Sides { near: vec![leader], far: vec![opponent], bridges: Vec::new(), assumed: Vec::new() };
        for member in (0..self.cluster.members.len()).filter(|&member| member != leader && member != opponent) {
            let lost_leader = self.is_cut(member, leader);
            let lost_opponent = self.is_cut(member, opponent);
            let has_leader = !lost_leader && (is_joined(leader, member) || self.keeps_leader(member));
            let has_opponent = !lost_opponent && is_joined(member, opponent);
            let is_running = self.events.iter().any(|event| event.me == member);
            // Only a member's own log shows that one of its edges was broken, and so whether it has healed.
            if !self.observed[member] && has_leader && (has_opponent || !self.answers_first_campaign(member)) {
                continue;
            }
            let hears_opponent = self.hears(&[member], &[opponent]);
            // etcd's followers time out on either side of a partition that leaves no quorum.
            let is_conclusive = has_leader || (is_running && !self.cluster.reader.logs_vote_requests);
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
        let first = self.events.iter().find(|event| event.me == self.led.leader && event.kind.is_campaign());
        let heard = self.delivered(&[member], &[self.led.leader]);
        first.is_none_or(|first| heard.first().is_some_and(|line| line.at <= first.latest() + DELIVERY))
    }

    /// Whether `member` follows the leader for longer than an election timeout, through the whole period.
    fn keeps_leader(&self, member: MemberIndex) -> bool {
        let [first, .., last] = self.events else { return false };
        let mut earlier = self.cluster.before(member, last.at).take(MAX_READ);
        let latest =
            earlier.find(|e| e.kind.sets_role() || matches!(e.kind, EventKind::Follows | EventKind::LostLeader));
        let is_refusing = |e: &Event| e.peer == Some(member) && e.kind == EventKind::Unreachable && e.refused;
        self.led.until.is_none_or(|until| until >= last.at)
            && last.at - first.at > self.cluster.reader.steps_down_within_us
            && !self.events.iter().any(is_refusing)
            && match latest {
                Some(line) => line.kind == EventKind::Follows && line.leader == Some(self.led.leader),
                None => self.events.iter().any(|line| line.me == member && line.detail == Detail::HasLeader),
            }
    }

    /// Whether `member` hears from the rival by the time it has won, and the logs could show contact with the leader.
    fn joins_election(&self, member: MemberIndex) -> bool {
        let hears_in_time = |rival: &LeaderTerm| {
            self.delivered(&[rival.leader], &[member]).iter().any(|line| line.at <= rival.from + SECOND)
        };
        [member, self.led.leader].iter().all(|&member| self.observed[member]) && self.rival.is_some_and(hears_in_time)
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
fn deliveries(event: &Event) -> [Option<Edge>; 2] {
    let (sender, is_response) = match event.kind {
        EventKind::GotVote | EventKind::GotPreVote | EventKind::VoteRejected => (event.peer, true),
        EventKind::GotVoteRequest | EventKind::Voted | EventKind::HigherTerm | EventKind::LowerTerm => {
            (event.peer, false)
        }
        EventKind::Follows | EventKind::Follower => (event.leader, false),
        _ => (None, false),
    };
    let sender = sender.filter(|&sender| sender != event.me);
    [sender.map(|sender| (sender, event.me)), sender.filter(|_| is_response).map(|sender| (event.me, sender))]
}

fn select<'a>(evidence: &Evidence<'a>, senders: &[MemberIndex], receivers: &[MemberIndex]) -> Vec<&'a Event> {
    let edges = senders.iter().flat_map(|&sender| receivers.iter().map(move |&receiver| (sender, receiver)));
    edges.filter_map(|edge| evidence.get(&edge)).flatten().copied().collect()
}

/// Returns the time from the first of `lines` to the last, in microseconds.
pub(super) fn extent(lines: &[&Event]) -> i64 {
    let times = || lines.iter().map(|line| line.at);
    times().max().zip(times().min()).map_or(0, |(last, first)| last - first)
}
