//! The key times around the end of one leadership, with the queries that `rules` runs on them.

use super::{Server, Sign};
use crate::At;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, Failure, MAX_FOLD, What, Who};
use crate::logs::leaders::Led;
use crate::logs::scene::{MAX_READ, SLACK, Scene};
use crate::logs::stamp::SECOND;

/// The maximum time from a fault to a new leader. Ceph needs up to 19 s, and MongoDB 23 s after a split vote.
pub(super) const FAILOVER: i64 = 25 * SECOND;
/// The maximum time until a connected member learns of an election.
pub(super) const PROMPT: i64 = 500 * SECOND / 1000;

pub(super) struct End<'s, 'a> {
    pub server: &'static Server,
    pub scene: &'s Scene<'a>,
    pub cluster: &'a Cluster,
    pub led: &'a Led<'a>,
    pub next: Option<&'a Led<'a>>,
    pub leader: Who,
    pub name: &'a str,
    /// The time of the next election, if it is known from a line other than the old leader's.
    pub won: Option<At>,
    /// The line in which a follower loses the leader.
    pub loss: Option<&'a Event>,
    /// The time of the first symptom.
    pub onset: At,
    /// The time by which the leadership had certainly ended.
    pub over: At,
}

impl<'s, 'a> End<'s, 'a> {
    pub fn new(server: &'static Server, scene: &'s Scene<'a>) -> Self {
        let Scene { cluster, led, next, leader, name, .. } = *scene;
        let until = led.until.unwrap_or(scene.lost);
        let timed = |next: &&Led| (next.line.me != leader || next.leader == leader) && next.from <= until + FAILOVER;
        let won = next.filter(timed).map(|next| next.from);
        let over = won.unwrap_or(until);
        let mut end = Self { server, scene, cluster, led, next, leader, name, won, loss: None, onset: until, over };
        let losses = end.between(until - FAILOVER, over).rev().filter(|event| {
            matches!(event.what, What::TimedOut | What::LostLeader)
                && event.leader == Some(leader)
                && event.me != leader
        });
        // If the follower found the leader again, its timeout belongs to an earlier fault.
        let losses = losses.filter(|loss| {
            let mut later = cluster.since(loss.me, loss.at + 1).take(MAX_READ).take_while(|event| event.at < until);
            !later.any(|event| matches!(event.what, What::Follows | What::Follower) && event.leader == Some(leader))
        });
        end.loss = losses.clone().find(|event| next.is_some_and(|next| next.leader == event.me));
        end.loss = end.loss.or(losses.clone().next());
        end.onset = end.loss.map_or(until, |loss| loss.at.min(until));
        end
    }

    /// Returns all members' events between `from` and `to`, excluding those before the leadership started.
    pub fn between(&self, from: At, to: At) -> impl DoubleEndedIterator<Item = &'a Event> + Clone + use<'a> {
        let (all, from) = (&self.cluster.events, from.max(self.led.from));
        let end = all.partition_point(|event| event.at <= to);
        let start = all.partition_point(|event| event.at < from - MAX_FOLD).max(end.saturating_sub(4 * MAX_READ));
        all[start.min(end)..end].iter().filter(move |event| event.last >= from)
    }

    /// Returns the first event of type `what` shortly before the end of the leadership.
    pub fn shortly_before(&self, what: What, within: i64, writer: impl Fn(Who) -> bool) -> Option<&'a Event> {
        self.between(self.onset - within, self.over + SLACK).find(|event| event.what == what && writer(event.me))
    }

    /// Returns the leader's events starting at `from`, with no upper time limit.
    pub fn own(&self, from: At) -> impl Iterator<Item = &'a Event> + Clone + use<'a> {
        self.cluster.since(self.leader, from.max(self.led.from + 1)).take(MAX_READ)
    }

    /// Returns the leader's first event, starting at `from`, that shows contact with another member.
    pub fn hears(&self, from: At) -> Option<&'a Event> {
        self.own(from).find(|event| match event.what {
            What::Follows | What::HigherTerm | What::Reached | What::Voted | What::Heard | What::Won => true,
            What::GotVote | What::Sign(Sign::HearsElection | Sign::Announced | Sign::Connected) => true,
            What::Follower => event.leader.is_some(),
            What::Sign(Sign::Term) => event.term > self.led.term && event.was.is_some(),
            What::Sign(Sign::Failed) => event.failure == Failure::Closed,
            _ => false,
        })
    }

    /// Returns the peers' lines between `from` and `to` about connections to the leader that failed with `failure`.
    ///
    /// If the leader's address is unknown, any address that belongs to no known member may be the leader's.
    pub fn failures(&self, failure: Failure, from: At, to: At) -> impl Iterator<Item = &'a Event> + Clone + use<'a> {
        let (members, leader) = (&self.cluster.members, self.leader);
        let is_leader = move |peer: Who| {
            let unknown =
                members[peer].log.is_none() && members[peer].lane.address.as_ref() == Some(&members[peer].lane.name);
            peer == leader || (unknown && members[leader].lane.address.is_none())
        };
        self.between(from, to).filter(move |event| {
            event.what == What::Unreachable
                && event.failure == failure
                && event.me != leader
                && event.peer.is_some_and(is_leader)
        })
    }

    /// Whether the leader's log covers the whole period from `from` to `to`.
    pub fn is_logged(&self, from: At, to: At) -> bool {
        self.cluster.members[self.leader]
            .log
            .is_some_and(|(first, last)| first <= from.max(self.led.from) && to <= last)
    }

    /// Returns the next leadership if it belongs to another member and its start time is known.
    pub fn rival(&self) -> Option<&'a Led<'a>> {
        self.next.filter(|next| next.leader != self.leader && self.won.is_some())
    }
}
