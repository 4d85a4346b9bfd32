//! Additional summary sentences for logs without a leader change: a long election, and the most frequent problem.

use std::collections::BTreeMap;

use crate::logs::FOUND_LEADER;
use crate::{Analysis, Axis, Mark, MarkKind, SpanKind, time};

/// The minimum duration of an election that is worth reporting.
const LONG_ELECTION_US: i64 = 3_000_000;

/// Returns additional summary sentences. Empty if the leader changed or if there is no leader.
pub fn stable_leader_notes(analysis: &Analysis) -> Vec<String> {
    if analysis.axis != Axis::Wall
        || analysis.leaderless.is_some()
        || analysis.leaders.iter().any(|leadership| leadership.until.is_some())
    {
        return Vec::new();
    }

    let leader_found = unnamed_leader_mark(analysis).map(|mark| mark.text.clone());
    let main_problem = if analysis.impairments.is_empty() { describe_most_frequent_problem(analysis) } else { None };
    [describe_long_election(analysis), leader_found, describe_sole_voter(analysis), main_problem]
        .into_iter()
        .flatten()
        .collect()
}

/// Returns the mark with which the last election ended, if no line names its winner.
pub(super) fn unnamed_leader_mark(analysis: &Analysis) -> Option<&Mark> {
    let last_election = analysis.marks.iter().rfind(|mark| mark.kind == MarkKind::Election)?;
    let is_latest = analysis.impairments.iter().all(|impairment| impairment.at < last_election.at);
    let is_unnamed = analysis.leaders.is_empty() && last_election.text.contains(FOUND_LEADER);
    (analysis.axis == Axis::Wall && is_unnamed && is_latest).then_some(last_election)
}

fn describe_long_election(analysis: &Analysis) -> Option<String> {
    let campaign = analysis.spans.iter().find(|span| matches!(span.kind, SpanKind::PreCandidate | SpanKind::Candidate));
    let elected_at = analysis.leaders.first()?.from;
    let wait = wait_for_first_leader_us(analysis);
    if wait >= LONG_ELECTION_US {
        return Some(format!(
            "That leader appears {} after a member first logged that it had none.",
            time::format_duration(wait)
        ));
    }

    let length = elected_at.saturating_sub(campaign?.from);
    if length < LONG_ELECTION_US {
        return None;
    }
    Some(format!("The election took {}.", time::format_duration(length)))
}

/// The time from a member's first line about having no leader until the first leadership, or 0 without either.
pub(crate) fn wait_for_first_leader_us(analysis: &Analysis) -> i64 {
    let complaint = analysis.marks.iter().find(|mark| mark.text.ends_with("had no leader."));
    complaint.zip(analysis.leaders.first()).map_or(0, |(mark, first)| first.from.saturating_sub(mark.at).max(0))
}

/// Points out a leader that needed no other vote, which is a fault if it was meant to join a cluster.
fn describe_sole_voter(analysis: &Analysis) -> Option<String> {
    let line_id = analysis.leaders.last()?.lines.first()?;
    let win = analysis.lines.get(line_id.0 as usize)?;
    let is_alone = ["tally=1", "Tally: 1", " of 1 servers"].iter().any(|tally| win.text.ends_with(tally));
    if !is_alone {
        return None;
    }
    Some("The leader won with its own vote alone, so its cluster had no other voter at that time.".to_owned())
}

/// Describes the most frequent problem. A single occurrence is reported only if no leader is known.
fn describe_most_frequent_problem(analysis: &Analysis) -> Option<String> {
    let mut counts = BTreeMap::<&str, u32>::new();
    let elected_at = analysis
        .leaders
        .first()
        .filter(|leadership| super::has_known_start(analysis, leadership))
        .map(|leadership| leadership.from);
    let settled_at = elected_at.or(unnamed_leader_mark(analysis).map(|mark| mark.at));

    for mark in &analysis.marks {
        // Campaigns and failed connections are routine until the first election ends.
        if matches!(mark.kind, MarkKind::Contact | MarkKind::Election) && settled_at.is_some_and(|at| mark.at <= at) {
            continue;
        }
        let is_trouble =
            mark.kind == MarkKind::Slow || (mark.kind == MarkKind::Contact && !mark.text.ends_with("again."));
        // The election that produced the leader is not a problem.
        let is_failed_campaign = mark.kind == MarkKind::Election
            && analysis.leaders.first().is_none_or(|leadership| mark.at > leadership.from + LONG_ELECTION_US);
        if is_trouble || is_failed_campaign || (mark.kind == MarkKind::Members && analysis.leaders.is_empty()) {
            let count = counts.entry(&mark.text).or_default();
            *count = count.saturating_add(mark.count);
        }
    }

    match counts.into_iter().max_by_key(|&(_, count)| count)? {
        (text, 1) if analysis.leaders.is_empty() => Some(text.to_owned()),
        (_, 1) => None,
        (text, count) => Some(format!("Most frequent event (at least {count} times): {text}")),
    }
}
