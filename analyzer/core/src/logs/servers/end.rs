//! The key times around the end of one leadership, with the queries that `rules` runs on them.

use super::{Server, ServerEvent};
use crate::Timestamp;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind, Failure, MAX_MERGE_WINDOW, MemberIndex};
use crate::logs::incident::{Incident, MAX_READ, SLACK};
use crate::logs::leaders::LeaderTerm;
use crate::logs::stamp::SECOND;

/// The maximum time from a fault to a new leader. Ceph needs up to 19 s, and MongoDB 23 s after a split vote.
pub(super) const FAILOVER: i64 = 25 * SECOND;
/// The maximum time until a connected member learns of an election.
pub(super) const PROMPT: i64 = 500 * SECOND / 1000;

pub(super) struct LeadershipEnd<'s, 'a> {
    pub server: &'static Server,
    pub incident: &'s Incident<'a>,
    pub cluster: &'a Cluster,
    pub led: &'a LeaderTerm<'a>,
    pub next: Option<&'a LeaderTerm<'a>>,
    pub leader: MemberIndex,
    pub name: &'a str,
    /// The time of the next election, if it is known from a line other than the old leader's.
    pub won: Option<Timestamp>,
    /// The line in which a follower loses the leader.
    pub loss: Option<&'a Event>,
    /// The time of the first symptom.
    pub onset: Timestamp,
    /// The time by which the leadership had certainly ended.
    pub over: Timestamp,
}

impl<'s, 'a> LeadershipEnd<'s, 'a> {
    pub fn new(server: &'static Server, incident: &'s Incident<'a>) -> Self {
        let Incident { cluster, led, next, leader, name, .. } = *incident;
        let until = led.until.unwrap_or(incident.lost);
        let timed =
            |next: &&LeaderTerm| (next.line.me != leader || next.leader == leader) && next.from <= until + FAILOVER;
        let won = next.filter(timed).map(|next| next.from);
        let over = won.unwrap_or(until);
        let mut end = Self { server, incident, cluster, led, next, leader, name, won, loss: None, onset: until, over };
        let losses = end.between(until - FAILOVER, over).rev().filter(|event| {
            matches!(event.kind, EventKind::TimedOut | EventKind::LostLeader)
                && event.leader == Some(leader)
                && event.me != leader
        });
        // If the follower found the leader again, its timeout belongs to an earlier fault.
        let losses = losses.filter(|loss| {
            let mut later = cluster.since(loss.me, loss.at + 1).take(MAX_READ).take_while(|event| event.at < until);
            !later.any(|event| {
                matches!(event.kind, EventKind::Follows | EventKind::Follower) && event.leader == Some(leader)
            })
        });
        end.loss = losses.clone().find(|event| next.is_some_and(|next| next.leader == event.me));
        end.loss = end.loss.or(losses.clone().next());
        end.onset = end.loss.map_or(until, |loss| loss.at.min(until));
        end
    }

    /// Returns all members' events between `from` and `to`, excluding those before the leadership started.
    pub fn between(
        &self,
        from: Timestamp,
        to: Timestamp,
    ) -> impl DoubleEndedIterator<Item = &'a Event> + Clone + use<'a> {
        let (all, from) = (&self.cluster.events, from.max(self.led.from));
        let end = all.partition_point(|event| event.at <= to);
        let start =
            all.partition_point(|event| event.at < from - MAX_MERGE_WINDOW).max(end.saturating_sub(4 * MAX_READ));
        all[start.min(end)..end].iter().filter(move |event| event.last >= from)
    }

    /// Returns the first event of type `kind` shortly before the end of the leadership.
    pub fn shortly_before(
        &self,
        kind: EventKind,
        within: i64,
        writer: impl Fn(MemberIndex) -> bool,
    ) -> Option<&'a Event> {
        self.between(self.onset - within, self.over + SLACK).find(|event| event.kind == kind && writer(event.me))
    }

    /// Returns the leader's events starting at `from`, with no upper time limit.
    pub fn own(&self, from: Timestamp) -> impl Iterator<Item = &'a Event> + Clone + use<'a> {
        self.cluster.since(self.leader, from.max(self.led.from + 1)).take(MAX_READ)
    }

    /// Returns the leader's first event, starting at `from`, that shows contact with another member.
    pub fn first_contact(&self, from: Timestamp) -> Option<&'a Event> {
        self.own(from).find(|event| match event.kind {
            EventKind::Follows
            | EventKind::HigherTerm
            | EventKind::Reached
            | EventKind::Voted
            | EventKind::GotVoteRequest
            | EventKind::Won => true,
            EventKind::GotVote
            | EventKind::Specific(ServerEvent::HearsElection | ServerEvent::Announced | ServerEvent::Connected) => true,
            EventKind::Follower => event.leader.is_some(),
            EventKind::Specific(ServerEvent::Term) => event.term > self.led.term && event.old_term.is_some(),
            EventKind::Specific(ServerEvent::Failed) => event.failure == Failure::Closed,
            _ => false,
        })
    }

    /// Returns the peers' lines between `from` and `to` about connections to the leader that failed with `failure`.
    ///
    /// If the leader's address is unknown, any address that belongs to no known member may be the leader's.
    pub fn failures(
        &self,
        failure: Failure,
        from: Timestamp,
        to: Timestamp,
    ) -> impl Iterator<Item = &'a Event> + Clone + use<'a> {
        let (members, leader) = (&self.cluster.members, self.leader);
        let is_leader = move |peer: MemberIndex| {
            let unknown =
                members[peer].log.is_none() && members[peer].lane.address.as_ref() == Some(&members[peer].lane.name);
            peer == leader || (unknown && members[leader].lane.address.is_none())
        };
        self.between(from, to).filter(move |event| {
            event.kind == EventKind::Unreachable
                && event.failure == failure
                && event.me != leader
                && event.peer.is_some_and(is_leader)
        })
    }

    /// Whether the leader's log covers the whole period from `from` to `to`.
    pub fn is_logged(&self, from: Timestamp, to: Timestamp) -> bool {
        self.cluster.members[self.leader]
            .log
            .is_some_and(|(first, last)| first <= from.max(self.led.from) && to <= last)
    }

    /// Returns the next leadership if it belongs to another member and its start time is known.
    pub fn rival(&self) -> Option<&'a LeaderTerm<'a>> {
        self.next.filter(|next| next.leader != self.leader && self.won.is_some())
    }
}
