//! Merges several analyses into one timeline.
//!
//! Analyses with wall-clock times are merged unchanged. An analysis with elapsed times is shifted onto the wall-clock
//! axis. An analysis measured in steps has no clock and cannot be merged with any other.

use crate::{Analysis, Axis, LaneId, LaneKind, LineId, Timestamp};

/// The maximum absolute timestamp. JavaScript represents such numbers exactly, and their differences fit in an `i64`.
pub(crate) const MAX_AT: Timestamp = (1 << 53) - 1;

/// Merges the analyses that can share an axis and reports the others in `problems`.
pub(crate) fn merge(analyses: Vec<Analysis>, history_start: Option<Timestamp>) -> Analysis {
    let (mut analyses, empty): (Vec<_>, Vec<_>) =
        analyses.into_iter().partition(|analysis| !analysis.lanes.is_empty() || !analysis.values.is_empty());
    if let Some(start) = history_start {
        analyses
            .iter_mut()
            .filter(|analysis| analysis.axis == Axis::Elapsed)
            .for_each(|analysis| to_wall_time(analysis, start));
    }
    analyses.sort_by_key(|analysis| {
        (crate::report::is_summary_only(analysis), analysis.axis != Axis::Wall, analysis.axis != Axis::Elapsed)
    });
    let (mut analyses, mut empty) = (analyses.into_iter(), empty.into_iter());
    let mut whole = analyses.next().or_else(|| empty.next()).unwrap_or_default();
    for mut analysis in analyses {
        let (name, first) = (analysis.files.join(", "), whole.files.first().cloned().unwrap_or_default());
        if whole.axis != Axis::Wall || analysis.axis == Axis::Step {
            whole
                .problems
                .push(format!("Skipped {name}: its times cannot be aligned with {first}; open it separately."));
            continue;
        }
        if analysis.axis == Axis::Elapsed {
            to_wall_time(&mut analysis, whole.begin);
            whole.missing.push(format!(
                "{name} has only relative times, so it is aligned with the start of {first}; set its start time \
                 with --history-start."
            ));
        } else if analysis.begin > whole.end || analysis.end < whole.begin {
            whole.missing.push(format!("{name} and {first} cover different times; check their dates and time zones."));
        }
        absorb(&mut whole, analysis);
    }
    whole.problems.extend(empty.flat_map(|analysis| analysis.problems));
    whole
}

/// Converts an analysis from elapsed time to wall-clock time, mapping time 0 to `start`.
pub(crate) fn to_wall_time(analysis: &mut Analysis, start: Timestamp) {
    each_time(analysis, |at| *at = at.saturating_add(start).clamp(-MAX_AT, MAX_AT));
    analysis.axis = Axis::Wall;
}

fn absorb(whole: &mut Analysis, mut part: Analysis) {
    let mut lanes = Vec::new();
    for lane in std::mem::take(&mut part.lanes) {
        let is_same = |known: &crate::Lane| known.kind == LaneKind::Member && *known == lane;
        let index = whole.lanes.iter().position(is_same).unwrap_or(whole.lanes.len());
        if index == whole.lanes.len() {
            whole.lanes.push(lane);
        }
        lanes.push(LaneId(index as u32));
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
    if whole.coverage.is_empty() {
        whole.coverage = part.coverage;
    }
    whole.impairments.extend(part.impairments);
    whole.warnings.extend(part.warnings);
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
pub(crate) fn order_lanes<K: Ord>(analysis: &mut Analysis, key: impl Fn(&str) -> K) {
    let mut lanes: Vec<_> = std::mem::take(&mut analysis.lanes).into_iter().enumerate().collect();
    lanes.sort_by_key(|(_, lane)| (lane.kind != LaneKind::Client, lane.kind != LaneKind::Faults, key(&lane.name)));
    let mut indexes = vec![LaneId(0); lanes.len()];
    for (new, (old, lane)) in (0..).zip(lanes) {
        indexes[old] = LaneId(new);
        analysis.lanes.push(lane);
    }
    each_lane(analysis, |lane| *lane = indexes[lane.0 as usize]);
}

/// Sorts the analysis's lists into the orders documented on `Analysis`.
pub(crate) fn sort(analysis: &mut Analysis) {
    if analysis.leaders.iter().all(|leadership| leadership.term.is_some()) {
        analysis.leaders.sort_by_key(|leadership| leadership.term);
    }
    analysis.spans.sort_by_key(|span| span.from);
    for marks in [&mut analysis.marks, &mut analysis.stderr] {
        marks.sort_by_key(|mark| mark.at);
    }
    analysis.arrows.sort_by_key(|arrow| arrow.sent);
    analysis.values.sort_by_key(|value| value.at);
}

pub(crate) fn each_lane(analysis: &mut Analysis, mut visit: impl FnMut(&mut LaneId)) {
    analysis.leaders.iter_mut().for_each(|leadership| visit(&mut leadership.leader));
    analysis.leaderless.iter_mut().flat_map(|it| &mut it.facts).for_each(|fact| visit(&mut fact.lane));
    for ending in analysis.leaders.iter_mut().filter_map(|leadership| leadership.ending.as_mut()) {
        ending.sides.iter_mut().flatten().for_each(&mut visit);
    }
    for impairment in &mut analysis.impairments {
        impairment.sides.iter_mut().flatten().chain(&mut impairment.lane).for_each(&mut visit);
    }
    analysis.spans.iter_mut().for_each(|span| visit(&mut span.lane));
    analysis.marks.iter_mut().chain(&mut analysis.stderr).filter_map(|mark| mark.lane.as_mut()).for_each(&mut visit);
    analysis.arrows.iter_mut().flat_map(|arrow| [&mut arrow.from, &mut arrow.to]).for_each(&mut visit);
    analysis.values.iter_mut().filter_map(|value| value.lane.as_mut()).for_each(visit);
}

pub(crate) fn each_line(analysis: &mut Analysis, mut visit: impl FnMut(&mut LineId)) {
    for leadership in &mut analysis.leaders {
        let ending = leadership.ending.iter_mut().flat_map(|ending| ending.lines.iter_mut().chain(&mut ending.nearby));
        leadership.lines.iter_mut().chain(ending).for_each(&mut visit);
    }
    analysis.leaderless.iter_mut().flat_map(|it| &mut it.facts).flat_map(|fact| &mut fact.lines).for_each(&mut visit);
    analysis.impairments.iter_mut().flat_map(|impairment| &mut impairment.lines).for_each(&mut visit);
    analysis.warnings.iter_mut().flat_map(|warning| &mut warning.lines).for_each(&mut visit);
    analysis.spans.iter_mut().flat_map(|span| &mut span.lines).for_each(&mut visit);
    analysis.marks.iter_mut().chain(&mut analysis.stderr).flat_map(|mark| &mut mark.lines).for_each(&mut visit);
    analysis.arrows.iter_mut().flat_map(|arrow| &mut arrow.lines).for_each(&mut visit);
    analysis.checks.iter_mut().flat_map(|check| &mut check.lines).for_each(visit);
}

pub(crate) fn each_time(analysis: &mut Analysis, mut visit: impl FnMut(&mut Timestamp)) {
    visit(&mut analysis.begin);
    visit(&mut analysis.end);
    analysis.impairments.iter_mut().map(|impairment| &mut impairment.at).for_each(&mut visit);
    analysis.leaders.iter_mut().flat_map(|it| it.until.iter_mut().chain([&mut it.from])).for_each(&mut visit);
    analysis.leaderless.iter_mut().for_each(|leaderless| visit(&mut leaderless.since));
    analysis.spans.iter_mut().flat_map(|span| [&mut span.from, &mut span.until]).for_each(&mut visit);
    analysis.marks.iter_mut().chain(&mut analysis.stderr).for_each(|mark| visit(&mut mark.at));
    analysis.arrows.iter_mut().flat_map(|it| it.received.iter_mut().chain([&mut it.sent])).for_each(&mut visit);
    analysis.values.iter_mut().for_each(|value| visit(&mut value.at));
    analysis.checks.iter_mut().filter_map(|check| check.at.as_mut()).for_each(visit);
}
