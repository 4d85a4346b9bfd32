//! Finds the first evidence that a leadership has ended, which is when the time without a leader begins.
//!
//! `leaders` gives only the time by which it had certainly ended: the leader's own line, or the next election. A leader
//! that is killed, paused or cut off stops leading earlier. So does one that has lost its quorum and does not know yet.

use super::cause::Finding;
use super::event::{Event, EventKind, MemberIndex};
use super::incident::{Incident, TIMEOUT_SPREAD};
use super::servers::ServerEvent;
use super::stamp::SECOND;
use crate::{Cause, Timestamp};

/// The maximum time that a leader stays in office without a quorum. NATS takes the longest, with 20 s.
const MAX_TIME_WITHOUT_QUORUM: i64 = 30 * SECOND;
/// The maximum interval at which a member repeats that it has no leader.
const MAX_COMPLAINT_INTERVAL: i64 = 60 * SECOND;

/// Returns the time of the first evidence that the leadership had ended. It is at most `ended_at`.
pub(super) fn first_evidence_of_end(incident: &Incident, finding: &Finding, ended_at: Timestamp) -> Timestamp {
    let Incident { cluster, leadership, leader, .. } = *incident;
    // After a shutdown that the leader did not log, only the others' lines show when it stopped.
    let is_end_logged = leadership.end_line.is_some_and(|line| line.kind != EventKind::Started && line.at <= ended_at);
    let led_until_end = finding.cause.is_orderly() && (is_end_logged || finding.cause != Cause::Shutdown);
    if led_until_end || cluster.is_untimed {
        return ended_at;
    }

    let exit = incident.downtimes.abrupt_exit(leader, leadership.started_at, ended_at);
    let stopped_at = exit.map(|line| line.at).into_iter().chain(finding.stopped_at).min();
    let followers = Followers::new(incident, ended_at);
    let quorum_lost_at = followers.quorum_lost_at(finding.cause);

    let end = match (stopped_at, quorum_lost_at) {
        (Some(stopped_at), _) => stopped_at.min(quorum_lost_at.unwrap_or(ended_at)),
        (None, Some(quorum_lost_at)) => followers.first_loss_near(quorum_lost_at),
        (None, None) => {
            // A running leader can outlast the loss of a follower for any time. Nothing shows that a silent one did.
            let was_running = is_end_logged && !matches!(finding.cause, Cause::Paused | Cause::SlowDisk);
            let last_loss = if was_running { None } else { followers.losses().max() };
            followers.first_loss_near(last_loss.unwrap_or(ended_at))
        }
    };
    end.clamp(leadership.started_at, ended_at)
}

/// The voters other than the leader, at the end of a leadership.
struct Followers<'s, 'a> {
    incident: &'s Incident<'a>,
    ended_at: Timestamp,
    /// Each follower, with the line from which it had no leader.
    members: Vec<(MemberIndex, Option<&'a Event>)>,
    voter_count: usize,
}

impl<'s, 'a> Followers<'s, 'a> {
    fn new(incident: &'s Incident<'a>, ended_at: Timestamp) -> Self {
        let voters = incident.voters_at(ended_at);
        let followers = voters.iter().copied().filter(|&voter| voter != incident.leader);
        let members = followers.map(|member| (member, first_complaint(incident, member, ended_at))).collect();
        Self { incident, ended_at, members, voter_count: voters.len() }
    }

    /// Returns the times at which followers lost this leader by name.
    fn losses(&self) -> impl Iterator<Item = Timestamp> {
        let complaints = self.members.iter().filter_map(|(_, complaint)| *complaint);
        complaints.filter(|line| line.kind != EventKind::NoLeader).map(|line| line.at)
    }

    /// Returns the time of the first loss that belongs to the same fault as a symptom at `at`, or else `at`.
    fn first_loss_near(&self, at: Timestamp) -> Timestamp {
        let earliest = at - self.incident.cluster.format.timeout_spread_us;
        self.losses().filter(|&loss| loss >= earliest).fold(at, Timestamp::min)
    }

    /// Returns the time from which half of the voters had lost the leader or were down.
    fn quorum_lost_at(&self, cause: Cause) -> Option<Timestamp> {
        let complaints = self.members.iter().filter_map(|(_, complaint)| *complaint);
        let by_complaint = complaints.filter_map(|complaint| self.lacks_quorum_since(complaint.at, false));
        let by_step_down = if cause == Cause::QuorumLost { self.lacks_quorum_since(self.ended_at, true) } else { None };
        by_complaint.chain(by_step_down.filter(|&since| since >= self.ended_at - MAX_TIME_WITHOUT_QUORUM)).min()
    }

    /// If half of the voters were missing at `at`, returns since when. A member that stopped before this leadership
    /// and never returned may have been removed, so it counts only with `counts_departed`.
    fn lacks_quorum_since(&self, at: Timestamp, counts_departed: bool) -> Option<Timestamp> {
        let started_at = self.incident.leadership.started_at;
        let mut missing_since = Vec::new();
        for &(member, complaint) in &self.members {
            let downtime = self.incident.downtimes.find(member, at).filter(|downtime| {
                let has_departed = downtime.since < started_at && downtime.until == Timestamp::MAX;
                downtime.is_observed() && (counts_departed || !has_departed)
            });
            let lost_at = complaint.map(|line| line.at).filter(|&lost_at| lost_at <= at);
            missing_since.extend(downtime.map(|downtime| downtime.since).into_iter().chain(lost_at).min());
        }
        missing_since.sort_unstable();

        // The leader had a quorum when it won, so an earlier time means that the voters are miscounted.
        let since = *missing_since.get(self.voter_count.div_ceil(2).checked_sub(1)?)?;
        (since >= started_at).then_some(since)
    }
}

/// Returns the line from which `follower` had no leader until `ended_at`.
fn first_complaint<'a>(incident: &Incident<'a>, follower: MemberIndex, ended_at: Timestamp) -> Option<&'a Event> {
    let Incident { cluster, leadership, leader, .. } = *incident;
    let mut complaint: Option<&Event> = None;
    let mut last_complained_at = leadership.started_at;
    let mut has_campaigned = false;
    // No line marks the end of a complaint that names no leader, so it must be repeated.
    let has_lapsed = |complaint: &Event, last_complained_at: Timestamp, now: Timestamp| {
        complaint.kind == EventKind::NoLeader && now > last_complained_at + MAX_COMPLAINT_INTERVAL
    };

    for event in cluster.events_since(follower, leadership.started_at).take_while(|event| event.at <= ended_at) {
        let names_leader = event.leader == Some(leader);
        match event.kind {
            EventKind::ElectionTimeout | EventKind::LostLeader if names_leader => {
                complaint = Some(event);
                has_campaigned = false;
            }
            EventKind::NoLeader => {
                if complaint.is_none_or(|first| has_lapsed(first, last_complained_at, event.at)) {
                    complaint = Some(event);
                }
                last_complained_at = event.last_at;
            }
            EventKind::FollowsLeader | EventKind::Follower | EventKind::LeaderAnnounced if names_leader => {
                complaint = None;
            }
            // A candidate that finds its old leader again may log only its role. The next election gives that line too.
            EventKind::Follower | EventKind::Specific(ServerEvent::InSync) if has_campaigned => {
                let has_left_term = match event.term.zip(leadership.term) {
                    Some((term, leader_term)) => term > leader_term,
                    None => event.at > ended_at - TIMEOUT_SPREAD,
                };
                if !has_left_term && event.leader.is_none() {
                    complaint = None;
                }
            }
            EventKind::Started if !cluster.format.followers_name_leaders => complaint = None,
            kind if kind.is_campaign() => has_campaigned = true,
            _ => {}
        }
    }
    complaint.filter(|first| !has_lapsed(first, last_complained_at, ended_at))
}
