//! The events around the end of one leadership, with the queries that `cause` runs on them.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::Cluster;
use super::detail::Detail;
use super::downtime::{Downtime, Downtimes};
use super::event::{Event, EventKind, Failure, MAX_MERGE_WINDOW, MemberIndex};
use super::leaders::LeaderTerm;
use super::stamp::{MS, SECOND};
use crate::Timestamp;
use crate::time::{format_duration, format_time_of_day};

/// The maximum time from a fault to the end of the leadership: Consul's and Vault's followers wait up to 10 s.
pub(super) const MAX_DETECTION_TIME: i64 = 12 * SECOND;
/// The maximum delay of evidence after the leader is lost: hashicorp/raft's requests time out after 10 s.
const MAX_EVIDENCE_DELAY: i64 = 15 * SECOND;
/// The followers of one leader time out within this interval of each other.
pub(super) const TIMEOUT_SPREAD: i64 = 3 * SECOND;
/// The tolerance for residual clock skew and normal message latency.
pub(super) const CLOCK_TOLERANCE: i64 = 100 * MS;
/// The maximum number of events that a query scans in each direction, so that a flood of lines is not quadratic.
pub(super) const MAX_SCANNED_EVENTS: usize = 1000;

/// The end of one leadership, with its key lines and times.
pub(super) struct Incident<'a> {
    pub cluster: &'a Cluster,
    pub downtimes: &'a Downtimes<'a>,
    pub leadership: &'a LeaderTerm<'a>,
    /// The next leadership.
    pub successor: Option<&'a LeaderTerm<'a>>,
    pub leader: MemberIndex,
    pub leader_name: &'a str,
    /// The first line in which a follower permanently loses the leader.
    pub first_loss: Option<&'a Event>,
    /// The winner's line that shows a leadership transfer.
    pub takeover: Option<&'a Event>,
    /// The time of the first symptom.
    pub onset: Timestamp,
    /// The time of the deciding event: the winner lost the leader, or the leader ended its own term.
    pub lost_at: Timestamp,
    events: &'a [Event],
}

impl<'a> Incident<'a> {
    pub fn new(
        cluster: &'a Cluster,
        downtimes: &'a Downtimes<'a>,
        leadership: &'a LeaderTerm<'a>,
        successor: Option<&'a LeaderTerm<'a>>,
        ended_at: Timestamp,
    ) -> Self {
        let losses = final_losses(cluster, leadership, successor, ended_at);
        let takeover = match successor {
            Some(successor) => find_takeover(cluster, leadership, successor),
            None => {
                let nearby_events =
                    events_around(cluster, ended_at, ended_at - TIMEOUT_SPREAD, ended_at + TIMEOUT_SPREAD);
                nearby_events
                    .iter()
                    .rfind(|event| event.kind == EventKind::AskedToTakeOver && event.peer == Some(leadership.leader))
            }
        };

        // The deciding loss is the winner's, or else the last one unless the leader ended its own term.
        let end_line = leadership.end_line.filter(|line| line.kind != EventKind::Started);
        let ended_by_leader = end_line.is_some_and(|line| line.at <= ended_at);
        let last_loss = if ended_by_leader { None } else { losses.values().max_by_key(|loss| loss.at) };
        let deciding_loss = successor.and_then(|successor| losses.get(&successor.leader)).or(last_loss);

        let resignation = end_line.filter(|line| takeover.is_some() || has_removed_itself(cluster, line));
        let (lost_at, first_loss) = match resignation {
            // If the leader stepped down voluntarily, use its own clock.
            Some(line) => (line.at, None),
            None => {
                let lost_at = deciding_loss.map_or(ended_at, |loss| loss.at.min(ended_at));
                let related_losses = losses.values().copied().filter(|loss| loss.at >= lost_at - TIMEOUT_SPREAD);
                (lost_at, related_losses.min_by_key(|loss| loss.at))
            }
        };

        let onset = first_loss.map_or(lost_at, |loss| loss.at.min(lost_at));

        // Events after the leader's re-election belong to its next leadership.
        let reelected_at = match successor {
            Some(successor) if successor.leader == leadership.leader => successor.started_at,
            _ => Timestamp::MAX,
        };
        let events = events_around(
            cluster,
            lost_at,
            onset - MAX_DETECTION_TIME - MAX_MERGE_WINDOW,
            reelected_at.min(lost_at + MAX_EVIDENCE_DELAY),
        );

        Self {
            cluster,
            downtimes,
            leadership,
            successor,
            leader: leadership.leader,
            leader_name: cluster.name(leadership.leader),
            first_loss,
            takeover,
            onset,
            lost_at,
            events,
        }
    }

    /// Returns the events from the earliest possible start of the fault to its latest evidence.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = &'a Event> + Clone {
        let start = (self.onset - MAX_DETECTION_TIME).max(self.leadership.started_at);
        self.events.iter().filter(move |event| event.last_at.max(event.latest_possible_at()) >= start)
    }

    /// Returns the leader's own events up to `lost_at`, latest first.
    pub fn leader_events_before(&self) -> impl Iterator<Item = &'a Event> + Clone {
        let start = self.leadership.started_at;
        let tolerance = if self.leadership.evidence.is_coarse { SECOND } else { CLOCK_TOLERANCE };
        self.cluster
            .events_before(self.leader, self.lost_at + tolerance)
            .take(MAX_SCANNED_EVENTS)
            .take_while(move |event| event.at >= start)
    }

    /// Returns the leader's own events from `onset` on, with no upper time limit.
    pub fn leader_events_after(&self) -> impl Iterator<Item = &'a Event> + Clone {
        let start = self.onset - CLOCK_TOLERANCE;
        let elected_at = if self.leadership.is_win_logged { Some(self.leadership.started_at) } else { None };
        let leader_events = self.cluster.events_since(self.leader, start - SECOND).take(MAX_SCANNED_EVENTS);
        leader_events
            .filter(move |event| event.latest_possible_at() >= start && elected_at.is_none_or(|at| event.at > at))
    }

    /// Returns the peers' lines about connections to the leader that failed with `failure`.
    pub fn failures_to_leader(&self, failure: Failure) -> impl Iterator<Item = &'a Event> + Clone {
        let leader = self.leader;
        self.failures(failure).filter(move |event| event.writer != leader && event.peer == Some(leader))
    }

    /// Returns the leader's lines about connections that failed with `failure`.
    pub fn failures_from_leader(&self, failure: Failure) -> impl Iterator<Item = &'a Event> + Clone {
        let leader = self.leader;
        self.failures(failure).filter(move |event| event.writer == leader)
    }

    fn failures(&self, failure: Failure) -> impl Iterator<Item = &'a Event> + Clone {
        // A timeout takes longer than an election, so an earlier one belongs to another fault.
        let start = if failure == Failure::TimedOut { self.onset } else { Timestamp::MIN };
        self.events().filter(move |event| {
            event.kind == EventKind::PeerUnreachable && event.failure == failure && event.last_at >= start
        })
    }

    /// Returns the line in which the leader stepped down after losing its quorum.
    pub fn step_down_line(&self) -> Option<&'a Event> {
        self.leadership.end_line.filter(|end| end.kind == EventKind::SteppedDown)
    }

    /// Returns the leader's latest line before `at` that lists the voters.
    pub fn voter_list_at(&self, at: Timestamp) -> Option<&'a Event> {
        self.cluster.events_before(self.leader, at).take(MAX_SCANNED_EVENTS).find(|event| !event.voters.is_empty())
    }

    /// Returns the voters that the leader listed last before `at`, or else all members.
    pub fn voters_at(&self, at: Timestamp) -> Vec<MemberIndex> {
        match self.voter_list_at(at) {
            Some(list) => list.voters.to_vec(),
            None => (0..self.cluster.members.len()).collect(),
        }
    }

    /// Returns the downtime of `follower` at the leader's `step_down`. If only its restart shows that, the follower
    /// counts as down unless some leader was elected in the meantime.
    pub fn downtime_at_step_down(&self, follower: MemberIndex, step_down: &Event) -> Option<Downtime<'a>> {
        let downtime = self.downtimes.find(follower, step_down.at)?;
        let outlasts_outage = self.successor.is_some_and(|successor| successor.started_at < downtime.until);
        (downtime.is_observed() || !outlasts_outage).then_some(downtime)
    }

    /// Whether the leader's log starts before the leader change. A quiet log can end long before its process does.
    pub fn has_leader_log(&self) -> bool {
        self.cluster.members[self.leader]
            .log
            .is_some_and(|log| log.start <= self.lost_at && log.end >= self.leadership.started_at)
    }

    /// Whether the next election came clearly after `end_line`, a response with a higher term, and so did not cause it.
    pub fn precedes_election(&self, end_line: &Event) -> bool {
        end_line.detail == Detail::SentAsLeader
            && self.successor.is_some_and(|successor| {
                successor.is_win_logged && successor.started_at > end_line.latest_possible_at() + SECOND / 2
            })
            && end_line.term.is_some()
    }

    /// Whether the leader's log is present but has no INFO lines.
    pub fn leader_lacks_info_lines(&self) -> bool {
        self.cluster.lacks_info_lines(self.leader)
    }

    /// The time of the last line of the leader's log, if that log ends before the change.
    pub fn early_leader_log_end(&self) -> Option<Timestamp> {
        let log = self.cluster.members[self.leader].log?;
        if !self.has_leader_log() || self.leader_lacks_info_lines() {
            return None;
        }
        let ends_before_change = self.leader_events_after().next().is_none() && log.end <= self.election_deadline();
        ends_before_change.then_some(log.end)
    }

    /// Whether the leader is, or may be, an anonymous writer.
    pub fn may_have_two_lanes(&self) -> bool {
        let is_anonymous = |member: MemberIndex| self.cluster.members[member].is_anonymous;
        let names_leader = |event: &Event| [event.peer, event.leader].contains(&Some(self.leader));
        let anonymous_writers: BTreeSet<MemberIndex> =
            self.events().map(|event| event.writer).filter(|&member| is_anonymous(member)).collect();
        let differs_from_leader =
            |member: MemberIndex| self.events().any(|event| event.writer == member && names_leader(event));
        is_anonymous(self.leader) || !anonymous_writers.into_iter().all(differs_from_leader)
    }

    /// Returns the first line, up to the election, in which a peer finds its connection to the leader closed.
    pub fn first_closed_connection(&self) -> Option<&'a Event> {
        self.failures_to_leader(Failure::Closed).find(|event| event.at <= self.election_deadline())
    }

    /// Returns a time by which the peers must have tried to contact the leader for an election.
    pub fn election_deadline(&self) -> Timestamp {
        let elected_at = match self.successor {
            Some(successor) => successor.started_at.clamp(self.lost_at, self.lost_at + MAX_DETECTION_TIME),
            None => self.lost_at,
        };
        elected_at + SECOND
    }

    /// Whether the stall reported by this line was in progress when the leader was lost.
    pub fn overlaps_loss(&self, stall: &Event) -> bool {
        let clock_resolution = if self.first_loss.is_some_and(|loss| loss.is_coarse) { SECOND } else { 0 };
        let shortest_stall = self.cluster.format.shortest_stall_us;
        stall.duration >= shortest_stall
            && stall.at - stall.duration <= self.lost_at + clock_resolution
            && stall.at >= self.onset - shortest_stall
    }

    /// Returns the longest stall of `member` that ended shortly before or at the leader change. Prefers a slow fsync to
    /// a late heartbeat.
    pub fn longest_stall(&self, member: MemberIndex) -> Option<&'a Event> {
        let earlier_events = self.cluster.events_before(member, self.lost_at + SECOND).take(MAX_SCANNED_EVENTS);
        let recent_events =
            earlier_events.take_while(|event| event.latest_possible_at() >= self.onset - MAX_DETECTION_TIME / 2);
        let stalls = recent_events.filter(|event| matches!(event.kind, EventKind::SlowSync | EventKind::LateHeartbeat));
        stalls.max_by_key(|event| (event.kind == EventKind::SlowSync, event.duration))
    }

    /// Whether the leader's log starts at least `micros` microseconds before the leader change.
    pub fn has_leader_log_for(&self, micros: i64) -> bool {
        self.cluster.members[self.leader].log.is_some_and(|log| log.start <= self.lost_at - micros)
    }

    /// Returns the line in which a member selected by `is_voter` promptly handles the campaign's vote request.
    pub fn find_vote_response(&self, campaign: &Event, is_voter: impl Fn(MemberIndex) -> bool) -> Option<&'a Event> {
        let events = &self.cluster.events;
        let start = events.partition_point(|event| event.at < campaign.at - SECOND - CLOCK_TOLERANCE);
        let mut nearby_events = events[start..]
            .iter()
            .take(MAX_SCANNED_EVENTS)
            .take_while(|event| event.at <= campaign.latest_possible_at() + 2 * CLOCK_TOLERANCE);
        nearby_events.find(|event| {
            let handles_request =
                matches!(event.kind, EventKind::GotVoteRequest | EventKind::Voted | EventKind::HigherTerm);
            handles_request
                && event.peer == Some(campaign.writer)
                && is_voter(event.writer)
                && event.latest_possible_at() >= campaign.at - CLOCK_TOLERANCE
        })
    }

    /// Describes the subsequent election in one sentence.
    pub fn describe_election(&self) -> String {
        let describe_loss = |loss: &Event| {
            format!("{} lost its leader at {}", self.cluster.name(loss.writer), format_time_of_day(loss.at))
        };
        let Some(successor) = self.successor else {
            return match self.first_loss {
                Some(loss) => format!("{}, and no recognized line names a later one.", describe_loss(loss)),
                None => "No recognized line names a later leader.".to_owned(),
            };
        };

        let winner = self.cluster.name(successor.leader);
        let term = successor.term.map_or("an election".to_owned(), |term| format!("term {term}"));
        let Some(loss) = self.first_loss else {
            return if successor.is_win_logged {
                format!("{winner} won {term} at {}.", format_time_of_day(successor.started_at))
            } else if successor.term.is_some() {
                format!("{winner} won {term}.")
            } else {
                format!("The next leader in the logs is {winner}.")
            };
        };

        let delay = if successor.is_win_logged && successor.started_at > loss.at {
            format!(" {} later", format_duration(successor.started_at - loss.at))
        } else {
            String::new()
        };
        if loss.writer == successor.leader {
            format!("{} and{delay} won {term}.", describe_loss(loss))
        } else {
            format!("{}, and{delay} {winner} won {term}.", describe_loss(loss))
        }
    }
}

/// Returns the events in `start..end`, but at most [`MAX_SCANNED_EVENTS`] on either side of `centre`.
fn events_around(cluster: &Cluster, centre: Timestamp, start: Timestamp, end: Timestamp) -> &[Event] {
    let index_at = |at: Timestamp| cluster.events.partition_point(|event| event.at < at);
    let centre_index = index_at(centre);
    let start_index = index_at(start).max(centre_index.saturating_sub(MAX_SCANNED_EVENTS));
    let end_index = index_at(end).min(centre_index + MAX_SCANNED_EVENTS).max(start_index);
    &cluster.events[start_index..end_index]
}

/// Returns the line in which each follower loses the leader, unless it found a leader again well before `ended_at`.
fn final_losses<'a>(
    cluster: &'a Cluster,
    leadership: &LeaderTerm,
    successor: Option<&LeaderTerm>,
    ended_at: Timestamp,
) -> BTreeMap<MemberIndex, &'a Event> {
    let search_end = match successor {
        Some(successor) if successor.is_win_logged => {
            successor.started_at.min(ended_at + MAX_DETECTION_TIME).max(ended_at)
        }
        _ => ended_at,
    };

    let mut losses = BTreeMap::new();
    for event in events_around(cluster, ended_at, leadership.started_at, search_end + CLOCK_TOLERANCE) {
        if event.writer == leadership.leader {
            continue;
        }
        let is_loss = event.leader == Some(leadership.leader)
            && matches!(event.kind, EventKind::ElectionTimeout | EventKind::LostLeader);
        let is_recovery = event.at < ended_at - TIMEOUT_SPREAD
            && matches!(event.kind, EventKind::FollowsLeader | EventKind::Follower);
        if is_loss {
            losses.insert(event.writer, event);
        } else if is_recovery {
            losses.remove(&event.writer);
        }
    }
    losses
}

/// Returns the line in which the winner is told to take over. Matches by term if known, which tolerates clock skew.
fn find_takeover<'a>(cluster: &'a Cluster, leadership: &LeaderTerm, successor: &LeaderTerm) -> Option<&'a Event> {
    let ends_leadership = |event: &Event| match leadership.term {
        Some(term) => event.old_term == Some(term),
        None => leadership.ended_at.is_some_and(|end| (event.at - end).abs() < TIMEOUT_SPREAD),
    };
    let mut winner_events = cluster
        .events_before(successor.leader, successor.started_at)
        .take(MAX_SCANNED_EVENTS)
        .take_while(|event| event.at > successor.started_at - MAX_DETECTION_TIME);
    winner_events.find(|event| {
        event.kind == EventKind::AskedToTakeOver && event.writer != leadership.leader && ends_leadership(event)
    })
}

/// Whether the leader removed itself from the voters just before `end_line`.
fn has_removed_itself(cluster: &Cluster, end_line: &Event) -> bool {
    let mut recent_events = cluster
        .events_before(end_line.writer, end_line.at)
        .take(MAX_SCANNED_EVENTS)
        .take_while(|event| event.at > end_line.at - SECOND);
    recent_events.any(|event| event.kind == EventKind::RemovedSelf)
}
