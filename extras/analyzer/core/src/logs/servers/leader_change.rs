//! The key times around the end of one leadership, with the queries that `rules` runs on them.

use super::{Server, ServerEvent};
use crate::Timestamp;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind, Failure, MAX_MERGE_WINDOW, MemberIndex};
use crate::logs::incident::{CLOCK_TOLERANCE, Incident, MAX_SCANNED_EVENTS};
use crate::logs::leaders::LeaderTerm;
use crate::logs::stamp::SECOND;

/// The maximum time from a fault to a new leader. Ceph needs up to 19 s, and MongoDB 23 s after a split vote.
pub(super) const MAX_FAILOVER_TIME: i64 = 25 * SECOND;
/// The maximum time until a connected member learns of an election.
pub(super) const MAX_PROPAGATION_TIME: i64 = SECOND / 2;

/// An [`Incident`], with times that suit servers which log few steps of an election.
pub(super) struct LeaderChange<'s, 'a> {
    pub server: &'static Server,
    pub incident: &'s Incident<'a>,
    pub cluster: &'a Cluster,
    pub leadership: &'a LeaderTerm<'a>,
    pub successor: Option<&'a LeaderTerm<'a>>,
    pub leader: MemberIndex,
    pub leader_name: &'a str,
    /// The time of the next election, if it is known from a line other than the old leader's.
    pub elected_at: Option<Timestamp>,
    /// The line in which a follower loses the leader.
    pub loss: Option<&'a Event>,
    /// The time of the first symptom.
    pub onset: Timestamp,
    /// The time by which the leadership had certainly ended.
    pub ended_by: Timestamp,
}

impl<'s, 'a> LeaderChange<'s, 'a> {
    pub fn new(server: &'static Server, incident: &'s Incident<'a>) -> Self {
        let Incident { cluster, leadership, successor, leader, leader_name, .. } = *incident;
        let ended_at = leadership.ended_at.unwrap_or(incident.lost_at);
        let elected_at = match successor {
            Some(successor)
                if (successor.evidence.writer != leader || successor.leader == leader)
                    && successor.started_at <= ended_at + MAX_FAILOVER_TIME =>
            {
                Some(successor.started_at)
            }
            _ => None,
        };

        let ended_by = elected_at.unwrap_or(ended_at);
        let mut change = Self {
            server,
            incident,
            cluster,
            leadership,
            successor,
            leader,
            leader_name,
            elected_at,
            loss: None,
            onset: ended_at,
            ended_by,
        };

        let recent_events = change.events_between(ended_at - MAX_FAILOVER_TIME, ended_by);
        let mut losses = recent_events.rev().filter(|event| is_final_loss(cluster, event, leader, ended_at));
        let winner_loss =
            losses.clone().find(|event| successor.is_some_and(|successor| successor.leader == event.writer));
        change.loss = winner_loss.or_else(|| losses.next());
        change.onset = change.loss.map_or(ended_at, |loss| loss.at.min(ended_at));
        change
    }

    /// Returns all members' events between `from` and `to`, excluding those before the leadership started.
    pub fn events_between(
        &self,
        from: Timestamp,
        to: Timestamp,
    ) -> impl DoubleEndedIterator<Item = &'a Event> + Clone + use<'a> {
        let events = &self.cluster.events;
        let from = from.max(self.leadership.started_at);
        let end_index = events.partition_point(|event| event.at <= to);
        let start_index = events
            .partition_point(|event| event.at < from - MAX_MERGE_WINDOW)
            .max(end_index.saturating_sub(4 * MAX_SCANNED_EVENTS));
        events[start_index.min(end_index)..end_index].iter().filter(move |event| event.last_at >= from)
    }

    /// Returns the first event of type `kind` shortly before the end of the leadership.
    pub fn find_event_before_end(
        &self,
        kind: EventKind,
        window: i64,
        is_writer: impl Fn(MemberIndex) -> bool,
    ) -> Option<&'a Event> {
        self.events_between(self.onset - window, self.ended_by + CLOCK_TOLERANCE)
            .find(|event| event.kind == kind && is_writer(event.writer))
    }

    /// Returns the leader's events starting at `from`, with no upper time limit.
    pub fn leader_events_since(&self, from: Timestamp) -> impl Iterator<Item = &'a Event> + Clone + use<'a> {
        self.cluster.events_since(self.leader, from.max(self.leadership.started_at + 1)).take(MAX_SCANNED_EVENTS)
    }

    /// Returns the leader's first event, starting at `from`, that shows contact with another member.
    pub fn first_contact(&self, from: Timestamp) -> Option<&'a Event> {
        self.leader_events_since(from).find(|event| match event.kind {
            EventKind::FollowsLeader
            | EventKind::HigherTerm
            | EventKind::PeerConnected
            | EventKind::Voted
            | EventKind::GotVoteRequest
            | EventKind::WonElection => true,
            EventKind::GotVote
            | EventKind::Specific(
                ServerEvent::NoticedElection | ServerEvent::PrimaryAnnounced | ServerEvent::Connected,
            ) => true,
            EventKind::Follower => event.leader.is_some(),
            EventKind::Specific(ServerEvent::TermKnown) => {
                event.term > self.leadership.term && event.old_term.is_some()
            }
            EventKind::Specific(ServerEvent::ConnectionFailed) => event.failure == Failure::Closed,
            _ => false,
        })
    }

    /// Returns the peers' lines between `from` and `to` about connections to the leader that failed with `failure`.
    ///
    /// If the leader's address is unknown, any address that belongs to no known member may be the leader's.
    pub fn failures_to_leader(
        &self,
        failure: Failure,
        from: Timestamp,
        to: Timestamp,
    ) -> impl Iterator<Item = &'a Event> + Clone + use<'a> {
        let members = &self.cluster.members;
        let leader = self.leader;
        let is_leader = move |peer: MemberIndex| {
            let is_bare_address =
                members[peer].log.is_none() && members[peer].lane.address.as_ref() == Some(&members[peer].lane.name);
            peer == leader || (is_bare_address && members[leader].lane.address.is_none())
        };
        self.events_between(from, to).filter(move |event| {
            event.kind == EventKind::PeerUnreachable
                && event.failure == failure
                && event.writer != leader
                && event.peer.is_some_and(is_leader)
        })
    }

    /// Whether the leader's log covers the whole period from `from` to `to`.
    pub fn leader_log_covers(&self, from: Timestamp, to: Timestamp) -> bool {
        self.cluster.members[self.leader]
            .log
            .is_some_and(|log| log.start <= from.max(self.leadership.started_at) && to <= log.end)
    }

    /// Returns the next leadership if it belongs to another member and its start time is known.
    pub fn rival(&self) -> Option<&'a LeaderTerm<'a>> {
        self.successor.filter(|successor| successor.leader != self.leader && self.elected_at.is_some())
    }
}

/// Whether a follower loses `leader` in `event` and does not find it again before `ended_at`. If it does find it, its
/// timeout belongs to an earlier fault.
fn is_final_loss(cluster: &Cluster, event: &Event, leader: MemberIndex, ended_at: Timestamp) -> bool {
    let is_loss = matches!(event.kind, EventKind::ElectionTimeout | EventKind::LostLeader);
    if !is_loss || event.leader != Some(leader) || event.writer == leader {
        return false;
    }

    let mut later_events =
        cluster.events_since(event.writer, event.at + 1).take(MAX_SCANNED_EVENTS).take_while(|line| line.at < ended_at);
    !later_events
        .any(|line| matches!(line.kind, EventKind::FollowsLeader | EventKind::Follower) && line.leader == Some(leader))
}
