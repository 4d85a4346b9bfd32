//! Additional summary sentences for logs without a leader change: a long election, and the most frequent problem.

use std::collections::BTreeMap;

use crate::logs::FOUND_LEADER;
use crate::{Analysis, Axis, Mark, MarkKind, SpanKind, time};

/// The minimum duration of an election that is worth reporting.
const LONG_ELECTION_US: i64 = 3_000_000;

/// Returns additional summary sentences. Empty if the leader changed or if there is no leader.
pub fn findings(analysis: &Analysis) -> Vec<String> {
    if analysis.axis != Axis::Wall
        || analysis.leaderless.is_some()
        || analysis.leaders.iter().any(|led| led.until.is_some())
    {
        return Vec::new();
    }
    election(analysis)
        .into_iter()
        .chain(unnamed_leader(analysis).map(|mark| mark.text.clone()))
        .chain(sole_voter(analysis))
        .chain(trouble(analysis).filter(|_| analysis.impairments.is_empty()))
        .collect()
}

/// Returns the mark with which the last election ended, if no line names its winner.
pub(super) fn unnamed_leader(analysis: &Analysis) -> Option<&Mark> {
    let last = analysis.marks.iter().rfind(|mark| mark.kind == MarkKind::Election)?;
    let is_latest = analysis.impairments.iter().all(|one| one.at < last.at);
    let is_unnamed = analysis.leaders.is_empty() && last.text.contains(FOUND_LEADER);
    (analysis.axis == Axis::Wall && is_unnamed && is_latest).then_some(last)
}

fn election(analysis: &Analysis) -> Option<String> {
    let campaign = analysis.spans.iter().find(|span| matches!(span.kind, SpanKind::PreCandidate | SpanKind::Candidate));
    let complaint = analysis.marks.iter().find(|mark| mark.text.ends_with("had no leader."));
    let won = analysis.leaders.first()?.from;
    if let Some(wait) = complaint.map(|mark| won.saturating_sub(mark.at)).filter(|&wait| wait >= LONG_ELECTION_US) {
        return Some(format!(
            "That leader appears {} after a member first logged that it had none.",
            time::duration(wait)
        ));
    }
    let length = won.saturating_sub(campaign?.from);
    (length >= LONG_ELECTION_US).then(|| format!("The election took {}.", time::duration(length)))
}

/// Points out a leader that needed no other vote, which is a fault if it was meant to join a cluster.
fn sole_voter(analysis: &Analysis) -> Option<String> {
    let win = &analysis.lines.get(analysis.leaders.last()?.lines.first()?.0 as usize)?.text;
    let is_alone = ["tally=1", "Tally: 1", " of 1 servers"].iter().any(|tally| win.ends_with(tally));
    is_alone
        .then(|| "The leader won with its own vote alone, so its cluster had no other voter at that time.".to_owned())
}

/// Describes the most frequent problem. A single occurrence is reported only if no leader is known.
fn trouble(analysis: &Analysis) -> Option<String> {
    let mut counts = BTreeMap::<&str, u32>::new();
    let elected = analysis.leaders.first().filter(|led| super::is_seen_to_begin(analysis, led)).map(|led| led.from);
    let settled = elected.or(unnamed_leader(analysis).map(|mark| mark.at));
    for mark in &analysis.marks {
        // Campaigns and failed connections are routine until the first election ends.
        if matches!(mark.kind, MarkKind::Contact | MarkKind::Election) && settled.is_some_and(|at| mark.at <= at) {
            continue;
        }
        let is_trouble =
            mark.kind == MarkKind::Slow || (mark.kind == MarkKind::Contact && !mark.text.ends_with("again."));
        // The election that produced the leader is not a problem.
        let is_vain = mark.kind == MarkKind::Election
            && analysis.leaders.first().is_none_or(|led| mark.at > led.from + LONG_ELECTION_US);
        if is_trouble || is_vain || (mark.kind == MarkKind::Members && analysis.leaders.is_empty()) {
            let count = counts.entry(&mark.text).or_default();
            *count = count.saturating_add(mark.count);
        }
    }
    match counts.into_iter().max_by_key(|&(_, count)| count)? {
        (text, 1) => analysis.leaders.is_empty().then(|| text.to_owned()),
        (text, count) => Some(format!("Most frequent event (at least {count} times): {text}")),
    }
}
