//! Merges several stories into one timeline.
//!
//! Stories with wall-clock times are merged unchanged. A story with elapsed times is shifted onto the wall-clock axis.
//! A story measured in steps has no clock and cannot be merged with any other.

use crate::{At, Axis, LaneId, LaneKind, LineId, Story};

/// The maximum absolute timestamp. JavaScript represents such numbers exactly, and their differences fit in an `i64`.
pub(crate) const MAX_AT: At = (1 << 53) - 1;

/// Merges the stories that can share an axis and reports the others in `problems`.
pub(crate) fn merge(stories: Vec<Story>, history_start: Option<At>) -> Story {
    let (mut stories, empty): (Vec<_>, Vec<_>) =
        stories.into_iter().partition(|story| !story.lanes.is_empty() || !story.values.is_empty());
    if let Some(start) = history_start {
        stories.iter_mut().filter(|story| story.axis == Axis::Elapsed).for_each(|story| place(story, start));
    }
    stories.sort_by_key(|story| (story.axis != Axis::Wall, story.axis != Axis::Elapsed));
    let (mut stories, mut empty) = (stories.into_iter(), empty.into_iter());
    let mut whole = stories.next().or_else(|| empty.next()).unwrap_or_default();
    for mut story in stories {
        let (name, first) = (story.files.join(", "), whole.files.first().cloned().unwrap_or_default());
        if whole.axis != Axis::Wall || story.axis == Axis::Step {
            whole
                .problems
                .push(format!("Skipped {name}: its times cannot be aligned with {first}; open it separately."));
            continue;
        }
        if story.axis == Axis::Elapsed {
            place(&mut story, whole.begin);
            whole.missing.push(format!(
                "{name} has only relative times, so it is aligned with the start of {first}; set its start time \
                 with --history-start."
            ));
        } else if story.begin > whole.end || story.end < whole.begin {
            whole.missing.push(format!("{name} and {first} cover different times; check their dates and time zones."));
        }
        absorb(&mut whole, story);
    }
    whole.problems.extend(empty.flat_map(|story| story.problems));
    whole
}

/// Converts a story from elapsed time to wall-clock time, mapping time 0 to `start`.
pub(crate) fn place(story: &mut Story, start: At) {
    each_time(story, |at| *at = at.saturating_add(start).clamp(-MAX_AT, MAX_AT));
    story.axis = Axis::Wall;
}

fn absorb(whole: &mut Story, mut part: Story) {
    let mut lanes = Vec::new();
    for lane in std::mem::take(&mut part.lanes) {
        let is_same = |known: &crate::Lane| known.kind == LaneKind::Member && *known == lane;
        let place = whole.lanes.iter().position(is_same).unwrap_or(whole.lanes.len());
        if place == whole.lanes.len() {
            whole.lanes.push(lane);
        }
        lanes.push(LaneId(place as u32));
    }
    each_lane(&mut part, |lane| *lane = lanes[lane.0 as usize]);
    each_line(&mut part, |line| line.0 += whole.lines.len() as u32);
    part.lines.iter_mut().for_each(|line| line.file += whole.files.len() as u32);
    part.formats.retain(|format| !whole.formats.contains(format));
    (whole.begin, whole.end) = (whole.begin.min(part.begin), whole.end.max(part.end));
    whole.formats.extend(part.formats);
    whole.files.extend(part.files);
    whole.leaders.extend(part.leaders);
    whole.leaderless = whole.leaderless.take().or(part.leaderless);
    if whole.to_settle.is_empty() {
        whole.to_settle = part.to_settle;
    }
    whole.other_groups.extend(part.other_groups);
    whole.spans.extend(part.spans);
    whole.marks.extend(part.marks);
    whole.arrows.extend(part.arrows);
    whole.values.extend(part.values);
    whole.stderr.extend(part.stderr);
    whole.checks.extend(part.checks);
    whole.missing.extend(part.missing);
    whole.problems.extend(part.problems);
    whole.lines.extend(part.lines);
    order_lanes(whole, |_| ());
    sort(whole);
}

/// Sorts lanes by kind (clients, faults, members), then by `key` applied to their names.
pub(crate) fn order_lanes<K: Ord>(story: &mut Story, key: impl Fn(&str) -> K) {
    let mut lanes: Vec<_> = std::mem::take(&mut story.lanes).into_iter().enumerate().collect();
    lanes.sort_by_key(|(_, lane)| (lane.kind != LaneKind::Client, lane.kind != LaneKind::Faults, key(&lane.name)));
    let mut places = vec![LaneId(0); lanes.len()];
    for (new, (old, lane)) in (0..).zip(lanes) {
        places[old] = LaneId(new);
        story.lanes.push(lane);
    }
    each_lane(story, |lane| *lane = places[lane.0 as usize]);
}

/// Sorts the story's lists into the orders documented on `Story`.
pub(crate) fn sort(story: &mut Story) {
    if story.leaders.iter().all(|leadership| leadership.term.is_some()) {
        story.leaders.sort_by_key(|leadership| leadership.term);
    }
    story.spans.sort_by_key(|span| span.from);
    for marks in [&mut story.marks, &mut story.stderr] {
        marks.sort_by_key(|mark| mark.at);
    }
    story.arrows.sort_by_key(|arrow| arrow.sent);
    story.values.sort_by_key(|value| value.at);
}

pub(crate) fn each_lane(story: &mut Story, mut visit: impl FnMut(&mut LaneId)) {
    story.leaders.iter_mut().for_each(|leadership| visit(&mut leadership.leader));
    story.leaderless.iter_mut().flat_map(|it| &mut it.facts).for_each(|fact| visit(&mut fact.lane));
    story.spans.iter_mut().for_each(|span| visit(&mut span.lane));
    story.marks.iter_mut().chain(&mut story.stderr).filter_map(|mark| mark.lane.as_mut()).for_each(&mut visit);
    story.arrows.iter_mut().flat_map(|arrow| [&mut arrow.from, &mut arrow.to]).for_each(&mut visit);
    story.values.iter_mut().filter_map(|value| value.lane.as_mut()).for_each(visit);
}

pub(crate) fn each_line(story: &mut Story, mut visit: impl FnMut(&mut LineId)) {
    for leadership in &mut story.leaders {
        let ending = leadership.ending.iter_mut().flat_map(|ending| &mut ending.lines);
        leadership.lines.iter_mut().chain(ending).for_each(&mut visit);
    }
    story.leaderless.iter_mut().flat_map(|it| &mut it.facts).flat_map(|fact| &mut fact.lines).for_each(&mut visit);
    story.spans.iter_mut().flat_map(|span| &mut span.lines).for_each(&mut visit);
    story.marks.iter_mut().chain(&mut story.stderr).flat_map(|mark| &mut mark.lines).for_each(&mut visit);
    story.arrows.iter_mut().flat_map(|arrow| &mut arrow.lines).for_each(&mut visit);
    story.checks.iter_mut().flat_map(|check| &mut check.lines).for_each(visit);
}

pub(crate) fn each_time(story: &mut Story, mut visit: impl FnMut(&mut At)) {
    visit(&mut story.begin);
    visit(&mut story.end);
    story.leaders.iter_mut().flat_map(|it| it.until.iter_mut().chain([&mut it.from])).for_each(&mut visit);
    story.leaderless.iter_mut().for_each(|leaderless| visit(&mut leaderless.since));
    story.spans.iter_mut().flat_map(|span| [&mut span.from, &mut span.until]).for_each(&mut visit);
    story.marks.iter_mut().chain(&mut story.stderr).for_each(|mark| visit(&mut mark.at));
    story.arrows.iter_mut().flat_map(|it| it.received.iter_mut().chain([&mut it.sent])).for_each(&mut visit);
    story.values.iter_mut().for_each(|value| visit(&mut value.at));
    story.checks.iter_mut().filter_map(|check| check.at.as_mut()).for_each(visit);
}
