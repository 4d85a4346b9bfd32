//! The rest of the answer for logs that show no change of leader: a long election, and the most frequent trouble.

use std::collections::BTreeMap;

use crate::{Axis, MarkKind, SpanKind, Story, time};

/// An election that takes less is not worth a sentence.
const LONG_ELECTION_US: i64 = 3_000_000;

/// The sentences that follow the first one. There are none if the leader changed or is missing.
pub fn findings(story: &Story) -> Vec<String> {
    if story.axis != Axis::Wall || story.leaderless.is_some() || story.leaders.iter().any(|led| led.until.is_some()) {
        return Vec::new();
    }
    election(story).into_iter().chain(trouble(story)).collect()
}

fn election(story: &Story) -> Option<String> {
    let first = story.spans.iter().find(|span| matches!(span.kind, SpanKind::PreCandidate | SpanKind::Candidate))?;
    let length = story.leaders.first()?.from.saturating_sub(first.from);
    (length >= LONG_ELECTION_US).then(|| format!("The first campaign came {} before it.", time::duration(length)))
}

/// With a leader, a single lost connection is no news.
fn trouble(story: &Story) -> Option<String> {
    let mut counts = BTreeMap::<&str, u32>::new();
    for mark in &story.marks {
        let is_trouble =
            mark.kind == MarkKind::Slow || (mark.kind == MarkKind::Contact && !mark.text.ends_with("again."));
        // An election that gave the leader is no trouble.
        let is_vain = mark.kind == MarkKind::Election
            && story.leaders.first().is_none_or(|led| mark.at > led.from + LONG_ELECTION_US);
        if is_trouble || is_vain {
            let count = counts.entry(&mark.text).or_default();
            *count = count.saturating_add(mark.count);
        }
    }
    match counts.into_iter().max_by_key(|&(_, count)| count)? {
        (text, 1) => story.leaders.is_empty().then(|| text.to_owned()),
        (text, count) => Some(format!("Most often, {count} times: {text}")),
    }
}
