//! Decides whether a logged fault lasts until the input ends, or has passed.
//!
//! Servers seldom log the end of a fault, so the evidence is whether its line keeps repeating. A few lines often show
//! neither.

use super::cluster::Cluster;
use super::event::{Event, EventKind};
use super::leaderless;
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::warnings::condition::{Condition, Topic};
use super::warnings::{Template, WarningGroup, Weight};
use crate::Timestamp;

/// The minimum number of lines and duration of a repeating fault. An ordinary restart causes shorter ones.
const MIN_LINES: u64 = 3;
const MIN_DURATION: i64 = 10 * SECOND;

/// The longest pause between two lines of one fault.
pub(super) const MAX_PAUSE: i64 = 600 * SECOND;

/// A pause up to this length may be a backoff between retries, however frequent the earlier ones were.
const MAX_BACKOFF: i64 = 20 * SECOND;

/// A fault may have passed once its writer has run for this long without logging it.
const MIN_QUIET: i64 = 60 * SECOND;

/// The events that state a duration, the most telling first.
pub(super) const DELAY_KINDS: [EventKind; 5] = [
    EventKind::SlowSync,
    EventKind::LateHeartbeat,
    EventKind::PeerSilent,
    EventKind::ClockDrift,
    EventKind::SlowRequest,
];

/// The lines of one member that report the same fault.
struct Series {
    first_at: Timestamp,
    last_at: Timestamp,
    count: u64,
}

impl Series {
    fn from_group(group: &WarningGroup) -> Self {
        Self { first_at: group.first_line.at, last_at: group.last_line.at, count: group.count }
    }

    /// Returns the latest events like `line`, back to a restored connection or a pause of more than `max_pause`.
    fn latest_like(cluster: &Cluster, line: &Event, max_pause: i64) -> Self {
        let mut series = Self { first_at: line.at, last_at: line.last_at, count: 0 };
        for event in cluster.events_before(line.writer, Timestamp::MAX).filter(|event| event.peer == line.peer) {
            if event.kind == EventKind::PeerConnected {
                break;
            }
            let is_same_reason = line.kind == EventKind::PeerUnreachable || event.detail == line.detail;
            if event.kind == line.kind && is_same_reason && series.first_at - event.last_at <= max_pause {
                series.first_at = event.at;
                series.last_at = series.last_at.max(event.last_at);
                series.count += u64::from(event.count);
            }
        }
        series
    }

    fn is_repeating(&self) -> bool {
        self.count >= MIN_LINES && self.last_at - self.first_at >= MIN_DURATION
    }

    /// Whether the series repeats, and its next line is not overdue at `end`.
    fn is_ongoing_at(&self, end: Timestamp) -> bool {
        self.is_repeating() && end - self.last_at <= self.longest_pause()
    }

    /// Returns the silence after which the next line is overdue: twice the mean interval.
    fn longest_pause(&self) -> i64 {
        let intervals = self.count.saturating_sub(1).max(1) as i64;
        ((self.last_at - self.first_at) / intervals * 2).clamp(2 * SECOND, MAX_PAUSE)
    }

    /// Whether the series is one fault that lasts until `end`.
    ///
    /// Lines on both sides of an election may belong to separate incidents, so they must go on after the last one.
    fn lasts_until(&self, cluster: &Cluster, end: Timestamp) -> bool {
        if !self.is_ongoing_at(end) {
            return false;
        }
        let events_since_start = cluster.events.iter().rev().take_while(|event| event.at > self.first_at);
        let mut elections = events_since_start.filter(|event| ends_election(event));
        let spans_election = elections.clone().any(|event| event.at <= self.last_at);
        let margin = self.longest_pause().max(MIN_DURATION);
        !spans_election || elections.next().is_some_and(|latest| self.last_at - latest.at >= margin)
    }
}

/// Returns the time of the last line of any member, if the lines have times.
fn input_end(cluster: &Cluster) -> Option<Timestamp> {
    if cluster.is_untimed {
        return None;
    }
    cluster.members.iter().filter_map(|member| member.log).map(|log| log.end).max()
}

/// Whether the fault that `line` reports lasts until the input ends. `line` is an event or the last line of a group.
pub(super) fn lasts_until_end(cluster: &Cluster, line: &Event) -> bool {
    if let Some((template, group)) = cluster.warnings.groups().find(|(_, group)| std::ptr::eq(&group.last_line, line)) {
        return warning_lasts_until_end(cluster, template, group);
    }
    let Some(end) = input_end(cluster) else { return false };
    if line.kind.is_campaign()
        || matches!(line.kind, EventKind::ElectionTimeout | EventKind::LostLeader | EventKind::NoLeader)
    {
        let Some(period) = leaderless::final_period(cluster, line.writer) else { return false };
        let contains_line = period.first_line.at <= line.at + SECOND;
        let is_long = period.end() - period.first_line.at >= MIN_DURATION;
        let reaches_end = end - period.end() <= MIN_QUIET;
        return !period.may_have_ended && contains_line && is_long && reaches_end;
    }

    let can_repeat =
        DELAY_KINDS.contains(&line.kind) || matches!(line.kind, EventKind::PeerUnreachable | EventKind::GotVoteRequest);
    can_repeat && lasting_since(cluster, line).is_some_and(|start| start <= line.at)
}

/// Returns the start of the latest series of events like `line`, if that series lasts until the input ends.
pub(super) fn lasting_since(cluster: &Cluster, line: &Event) -> Option<Timestamp> {
    let end = input_end(cluster)?;
    // A pause far above the mean separates two incidents.
    let usual_pause = Series::latest_like(cluster, line, MAX_PAUSE).longest_pause();
    let series = Series::latest_like(cluster, line, (2 * usual_pause).max(MAX_BACKOFF));
    series.lasts_until(cluster, end).then_some(series.first_at)
}

/// Whether the fault that the lines of `group` state lasts until the input ends.
pub(super) fn warning_lasts_until_end(cluster: &Cluster, template: &Template, group: &WarningGroup) -> bool {
    let Some(end) = input_end(cluster) else { return false };
    Series::from_group(group).lasts_until(cluster, end) && !is_repaired(cluster, template, &group.last_line)
}

/// Whether the log of a member ends with the crash that `group` states.
pub(super) fn is_final_crash(cluster: &Cluster, template: &Template, group: &WarningGroup) -> bool {
    topic_of(template) == Topic::Crash
        && writer_log_end(cluster, &group.last_line).is_some_and(|end| end - group.last_line.at < SECOND)
}

/// Whether later lines show that the fault which `group` states is over.
pub(super) fn has_passed(cluster: &Cluster, template: &Template, group: &WarningGroup) -> bool {
    let Some(end) = writer_log_end(cluster, &group.last_line) else { return false };
    if template.is_blocking() || template.condition.is_none() || topic_of(template) == Topic::Crash {
        return false;
    }
    if topic_of(template) == Topic::Snapshot && is_repaired(cluster, template, &group.last_line) {
        return true;
    }

    let series = Series::from_group(group);
    let is_quiet = end - series.last_at >= MIN_QUIET && !series.is_ongoing_at(end);
    // These are routine while the members of a cluster start.
    let is_routine = topic_of(template) == Topic::Connection || template.weight() == Some(Weight::Symptom);
    if finds_leader_after(cluster, &group.last_line) {
        is_quiet || is_routine
    } else {
        is_quiet && (is_routine || series.is_repeating())
    }
}

/// Whether the writer of `line`, which must be a member, later leads or follows a leader.
pub(super) fn finds_leader_after(cluster: &Cluster, line: &Event) -> bool {
    cluster.events_since(line.writer, line.last_at.max(line.at) + 1).any(ends_election)
}

fn ends_election(event: &Event) -> bool {
    matches!(
        event.kind,
        EventKind::WonElection
            | EventKind::FollowsLeader
            | EventKind::LeaderAnnounced
            | EventKind::Specific(ServerEvent::Following)
    )
}

/// Whether an event after `line` may have ended its fault. A warning names no peer, so that of any member counts.
fn is_repaired(cluster: &Cluster, template: &Template, line: &Event) -> bool {
    let mut later_events = cluster.events.iter().rev().take_while(|event| event.at > line.at);
    match topic_of(template) {
        Topic::Snapshot => later_events.any(|event| event.kind == EventKind::SnapshotInstalled),
        Topic::Connection => later_events.any(|event| event.kind == EventKind::PeerConnected || event.kind.sets_role()),
        Topic::Crash | Topic::Other => {
            later_events.any(|event| event.kind == EventKind::Started && event.writer == line.writer)
        }
    }
}

fn topic_of(template: &Template) -> Topic {
    template.condition.map_or(Topic::Other, Condition::topic)
}

fn writer_log_end(cluster: &Cluster, line: &Event) -> Option<Timestamp> {
    cluster.members.get(line.writer)?.log.map(|log| log.end)
}
