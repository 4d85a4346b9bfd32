//! The events around the end of one leadership, with the queries that `cause` runs on them.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::Cluster;
use super::detail::Detail;
use super::event::{Event, EventKind, Failure, MAX_MERGE_WINDOW, MemberIndex};
use super::leaders::LeaderTerm;
use super::stamp::{MS, SECOND};
use crate::Timestamp;
use crate::time::{duration, of_day};

/// The maximum time from a fault to the end of the leadership: Consul's and Vault's followers wait up to 10 s.
pub(super) const BEFORE: i64 = 12 * SECOND;
/// The maximum delay of evidence after the leader is lost: hashicorp/raft's requests time out after 10 s.
const AFTER: i64 = 15 * SECOND;
/// The followers of one leader time out within this interval of each other.
const TOGETHER: i64 = 3 * SECOND;
/// The tolerance for residual clock skew and normal message latency.
pub(super) const SLACK: i64 = 100 * MS;
/// The maximum number of events that a query scans in each direction, so that a flood of lines is not quadratic.
pub(super) const MAX_READ: usize = 1000;

pub(super) struct Incident<'a> {
    pub cluster: &'a Cluster,
    pub led: &'a LeaderTerm<'a>,
    pub next: Option<&'a LeaderTerm<'a>>,
    pub leader: MemberIndex,
    pub name: &'a str,
    /// The first line in which a follower permanently loses the leader.
    pub missed: Option<&'a Event>,
    /// The winner's line that shows a leadership transfer.
    pub taken: Option<&'a Event>,
    /// The time of the first symptom.
    pub onset: Timestamp,
    /// The time of the deciding event: the winner lost the leader, or the leader ended its own term.
    pub lost: Timestamp,
    events: &'a [Event],
}

impl<'a> Incident<'a> {
    pub fn new(
        cluster: &'a Cluster,
        led: &'a LeaderTerm<'a>,
        next: Option<&'a LeaderTerm<'a>>,
        until: Timestamp,
    ) -> Self {
        let around = |at: Timestamp, from: Timestamp, to: Timestamp| {
            let [from, at, to] = [from, at, to].map(|at| cluster.events.partition_point(|event| event.at < at));
            let from = from.max(at.saturating_sub(MAX_READ));
            &cluster.events[from..to.min(at + MAX_READ).max(from)]
        };
        let mut losses = BTreeMap::new();
        let horizon = next.filter(|next| next.won).map_or(until, |next| next.from.min(until + BEFORE)).max(until);
        for event in around(until, led.from, horizon + SLACK).iter().filter(|event| event.me != led.leader) {
            if event.leader == Some(led.leader) && matches!(event.kind, EventKind::TimedOut | EventKind::LostLeader) {
                losses.insert(event.me, event);
            } else if event.at < until - TOGETHER && matches!(event.kind, EventKind::Follows | EventKind::Follower) {
                losses.remove(&event.me);
            }
        }
        let by_itself = led.own_end.is_some_and(|end| end.at <= until && end.kind != EventKind::Started);
        let latest = losses.values().max_by_key(|event| event.at).filter(|_| !by_itself);
        let decisive = next.and_then(|next| losses.get(&next.leader)).or(latest);
        let told = |event: &&Event| event.kind == EventKind::TakesOver && event.peer == Some(led.leader);
        let last = || around(until, until - TOGETHER, until + TOGETHER).iter().rfind(told);
        let taken = next.map_or_else(last, |next| takeover(cluster, led, next));
        let given_up =
            led.own_end.filter(|end| end.kind != EventKind::Started && (taken.is_some() || has_left(cluster, end)));
        // If the leader stepped down voluntarily, use its own clock.
        let lost = given_up.or(decisive.copied().filter(|event| event.at < until)).map_or(until, |event| event.at);
        let missed = losses.values().copied().filter(|event| event.at >= lost - TOGETHER).min_by_key(|event| event.at);
        let missed = missed.filter(|_| given_up.is_none());
        let onset = missed.map_or(lost, |event| event.at.min(lost));
        // Events after the leader's re-election belong to its next leadership.
        let returned = next.filter(|next| next.leader == led.leader).map_or(Timestamp::MAX, |next| next.from);
        let events = around(lost, onset - BEFORE - MAX_MERGE_WINDOW, returned.min(lost + AFTER));
        Self {
            cluster,
            led,
            next,
            leader: led.leader,
            name: cluster.name(led.leader),
            missed,
            taken,
            onset,
            lost,
            events,
        }
    }

    /// Returns the events from the earliest possible start of the fault to its latest evidence.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = &'a Event> + Clone {
        let from = (self.onset - BEFORE).max(self.led.from);
        self.events.iter().filter(move |event| event.last.max(event.latest()) >= from)
    }

    /// Returns the leader's own events up to `lost`, latest first.
    pub fn own_before(&self) -> impl Iterator<Item = &'a Event> + Clone {
        let (from, slack) = (self.led.from, if self.led.line.coarse { SECOND } else { SLACK });
        self.cluster.before(self.leader, self.lost + slack).take(MAX_READ).take_while(move |event| event.at >= from)
    }

    /// Returns the leader's own events from `onset` on, with no upper time limit.
    pub fn own_after(&self) -> impl Iterator<Item = &'a Event> + Clone {
        let (from, won) = (self.onset - SLACK, self.led.won.then_some(self.led.from));
        let own = self.cluster.since(self.leader, from - SECOND).take(MAX_READ);
        own.filter(move |event| event.latest() >= from && Some(event.at) > won)
    }

    /// Returns the peers' lines about connections to the leader that failed with `failure`.
    pub fn failures_to(&self, failure: Failure) -> impl Iterator<Item = &'a Event> + Clone {
        let leader = self.leader;
        self.failures(failure).filter(move |event| event.me != leader && event.peer == Some(leader))
    }

    /// Returns the leader's lines about connections that failed with `failure`.
    pub fn failures_from(&self, failure: Failure) -> impl Iterator<Item = &'a Event> + Clone {
        let leader = self.leader;
        self.failures(failure).filter(move |event| event.me == leader)
    }

    fn failures(&self, failure: Failure) -> impl Iterator<Item = &'a Event> + Clone {
        // A timeout takes longer than an election, so an earlier one belongs to another fault.
        let from = if failure == Failure::TimedOut { self.onset } else { Timestamp::MIN };
        self.events()
            .filter(move |event| event.kind == EventKind::Unreachable && event.failure == failure && event.last >= from)
    }

    /// Returns the line in which the leader stepped down after losing its quorum.
    pub fn stepped_down(&self) -> Option<&'a Event> {
        self.led.own_end.filter(|end| end.kind == EventKind::SteppedDown)
    }

    /// Whether the leader's log starts before the leader change. A quiet log can end long before its process does.
    pub fn has_log(&self) -> bool {
        self.cluster.members[self.leader].log.is_some_and(|(first, last)| first <= self.lost && last >= self.led.from)
    }

    /// Whether the next election came clearly after `end`, a response with a higher term, and so did not cause it.
    pub fn precedes_election(&self, end: &Event) -> bool {
        end.detail == Detail::AsLeader
            && self.next.is_some_and(|next| next.won && next.from > end.latest() + SECOND / 2)
            && end.term.is_some()
    }

    /// Whether the leader's log is present but has no INFO lines.
    pub fn lacks_info(&self) -> bool {
        self.cluster.lacks_info(self.leader)
    }

    /// The time of the last line of the leader's log, if that log ends before the change.
    pub fn log_end(&self) -> Option<Timestamp> {
        let (_, last) = self.cluster.members[self.leader].log?;
        (self.has_log() && !self.lacks_info() && self.own_after().next().is_none() && last <= self.elected())
            .then_some(last)
    }

    /// Whether the leader is, or may be, an anonymous writer.
    pub fn may_have_two_lanes(&self) -> bool {
        let anonymous = |member: MemberIndex| self.cluster.members[member].anonymous;
        let names_leader = |event: &Event| [event.peer, event.leader].contains(&Some(self.leader));
        let unnamed: BTreeSet<MemberIndex> =
            self.events().map(|event| event.me).filter(|&member| anonymous(member)).collect();
        let is_other = |member: MemberIndex| self.events().any(|event| event.me == member && names_leader(event));
        anonymous(self.leader) || !unnamed.into_iter().all(is_other)
    }

    /// Returns the first line, up to the election, in which a peer finds its connection to the leader closed.
    pub fn closed(&self) -> Option<&'a Event> {
        self.failures_to(Failure::Closed).find(|event| event.at <= self.elected())
    }

    /// Returns a time by which the peers must have tried to contact the leader for an election.
    pub fn elected(&self) -> Timestamp {
        self.next.map_or(self.lost, |next| next.from.clamp(self.lost, self.lost + BEFORE)) + SECOND
    }

    /// Whether the stall reported by this line was in progress when the leader was lost.
    pub fn covers(&self, stall: &Event) -> bool {
        let late = if self.missed.is_some_and(|missed| missed.coarse) { SECOND } else { 0 };
        let shortest = self.cluster.reader.shortest_stall_us;
        stall.duration >= shortest && stall.at - stall.duration <= self.lost + late && stall.at >= self.onset - shortest
    }

    /// Returns the longest stall of `member` that ended shortly before or at the leader change. Prefers a slow fsync to
    /// a late heartbeat.
    pub fn stall_of(&self, member: MemberIndex) -> Option<&'a Event> {
        let own = self.cluster.before(member, self.lost + SECOND).take(MAX_READ);
        let near = own.take_while(|event| event.latest() >= self.onset - BEFORE / 2);
        let stalls = near.filter(|event| matches!(event.kind, EventKind::SlowSync | EventKind::LateHeartbeat));
        stalls.max_by_key(|event| (event.kind == EventKind::SlowSync, event.duration))
    }

    /// Whether the leader's log starts at least `us` microseconds before the leader change.
    pub fn has_log_for(&self, us: i64) -> bool {
        self.cluster.members[self.leader].log.is_some_and(|(first, _)| first <= self.lost - us)
    }

    /// Returns the line in which a member selected by `voter` promptly handles the campaign's vote request.
    pub fn response(&self, campaign: &Event, voter: impl Fn(MemberIndex) -> bool) -> Option<&'a Event> {
        let all = &self.cluster.events;
        let soon = all[all.partition_point(|event| event.at < campaign.at - SECOND - SLACK)..].iter().take(MAX_READ);
        soon.take_while(|event| event.at <= campaign.latest() + 2 * SLACK).find(|event| {
            let responses = matches!(event.kind, EventKind::GotVoteRequest | EventKind::Voted | EventKind::HigherTerm);
            responses && event.peer == Some(campaign.me) && voter(event.me) && event.latest() >= campaign.at - SLACK
        })
    }

    /// Describes the subsequent election in one sentence.
    pub fn election(&self) -> String {
        let missed = self.missed.map(|event| {
            let lost = format!("{} lost its leader at {}", self.cluster.name(event.me), of_day(event.at));
            (event, lost)
        });
        let Some(next) = self.next else {
            return missed.map_or("No recognized line names a later leader.".to_owned(), |(_, lost)| {
                format!("{lost}, and no recognized line names a later one.")
            });
        };
        let winner = self.cluster.name(next.leader);
        let term = next.term.map_or("an election".to_owned(), |term| format!("term {term}"));
        let Some((event, lost)) = missed else {
            if !next.won && next.term.is_none() {
                return format!("The next leader in the logs is {winner}.");
            }
            return format!(
                "{winner} won {term}{}.",
                if next.won { format!(" at {}", of_day(next.from)) } else { String::new() }
            );
        };
        let later = if next.won && next.from > event.at {
            format!(" {} later", duration(next.from - event.at))
        } else {
            String::new()
        };
        if event.me == next.leader {
            format!("{lost} and{later} won {term}.")
        } else {
            format!("{lost}, and{later} {winner} won {term}.")
        }
    }
}

/// Returns the line in which the winner is told to take over. Matches by term if known, which tolerates clock skew.
fn takeover<'a>(cluster: &'a Cluster, led: &LeaderTerm, next: &LeaderTerm) -> Option<&'a Event> {
    let mut own =
        cluster.before(next.leader, next.from).take(MAX_READ).take_while(|event| event.at > next.from - BEFORE);
    let near = |event: &Event| led.until.is_some_and(|until| (event.at - until).abs() < TOGETHER);
    let fits = |event: &Event| led.term.map_or_else(|| near(event), |term| event.old_term == Some(term));
    own.find(|event| event.kind == EventKind::TakesOver && event.me != led.leader && fits(event))
}

/// Whether the leader removed itself from the voters just before `end`.
fn has_left(cluster: &Cluster, end: &Event) -> bool {
    let mut own = cluster.before(end.me, end.at).take(MAX_READ).take_while(|event| event.at > end.at - SECOND);
    own.any(|event| event.kind == EventKind::RemovedSelf)
}
