//! Merges several analyses into one timeline.
//!
//! Analyses with wall-clock times are merged unchanged. An analysis with elapsed times is shifted onto the wall-clock
//! axis. An analysis measured in steps has no clock and cannot be merged with any other.

use crate::{Analysis, Axis, LaneId, LaneKind, LineId, Timestamp};

/// The maximum absolute timestamp. JavaScript represents such numbers exactly, and their differences fit in an `i64`.
pub(crate) const MAX_TIMESTAMP: Timestamp = (1 << 53) - 1;

/// Merges the analyses that can share an axis and reports the others in `problems`.
pub(crate) fn merge(analyses: Vec<Analysis>, history_start: Option<Timestamp>) -> Analysis {
    let (mut analyses, empty): (Vec<_>, Vec<_>) =
        analyses.into_iter().partition(|analysis| !analysis.lanes.is_empty() || !analysis.values.is_empty());
    if let Some(start) = history_start {
        for analysis in analyses.iter_mut().filter(|analysis| analysis.axis == Axis::Elapsed) {
            to_wall_time(analysis, start);
        }
    }

    analyses.sort_by_key(|analysis| {
        (crate::report::is_summary_only(analysis), analysis.axis != Axis::Wall, analysis.axis != Axis::Elapsed)
    });
    let mut analyses = analyses.into_iter();
    let mut empty = empty.into_iter();
    let mut merged = analyses.next().or_else(|| empty.next()).unwrap_or_default();

    for mut analysis in analyses {
        let name = analysis.files.join(", ");
        let first_file = merged.files.first().cloned().unwrap_or_default();
        if merged.axis != Axis::Wall || analysis.axis == Axis::Step {
            merged
                .problems
                .push(format!("Skipped {name}: its times cannot be aligned with {first_file}; open it separately."));
            continue;
        }
        if analysis.axis == Axis::Elapsed {
            to_wall_time(&mut analysis, merged.begin);
            merged.missing.push(format!(
                "{name} has only relative times, so it is aligned with the start of {first_file}; set its start time \
                 with --history-start."
            ));
        } else if analysis.begin > merged.end || analysis.end < merged.begin {
            merged
                .missing
                .push(format!("{name} and {first_file} cover different times; check their dates and time zones."));
        }
        merge_into(&mut merged, analysis);
    }
    merged.problems.extend(empty.flat_map(|analysis| analysis.problems));
    merged
}

/// Converts an analysis from elapsed time to wall-clock time, mapping time 0 to `start`.
pub(crate) fn to_wall_time(analysis: &mut Analysis, start: Timestamp) {
    for_each_timestamp(analysis, |at| *at = at.saturating_add(start).clamp(-MAX_TIMESTAMP, MAX_TIMESTAMP));
    analysis.axis = Axis::Wall;
}

/// Adds `part` to `merged`. A member that both have keeps one lane.
fn merge_into(merged: &mut Analysis, mut part: Analysis) {
    let mut merged_lane_ids = Vec::new();
    for lane in std::mem::take(&mut part.lanes) {
        let is_same = |known_lane: &crate::Lane| known_lane.kind == LaneKind::Member && *known_lane == lane;
        let index = merged.lanes.iter().position(is_same).unwrap_or(merged.lanes.len());
        if index == merged.lanes.len() {
            merged.lanes.push(lane);
        }
        merged_lane_ids.push(LaneId(index as u32));
    }

    for_each_lane_id(&mut part, |lane| *lane = merged_lane_ids[lane.0 as usize]);
    for_each_line_id(&mut part, |line| line.0 += merged.lines.len() as u32);
    for line in &mut part.lines {
        line.file += merged.files.len() as u32;
    }

    part.formats.retain(|format| !merged.formats.contains(format));
    merged.begin = merged.begin.min(part.begin);
    merged.end = merged.end.max(part.end);
    merged.formats.extend(part.formats);
    merged.files.extend(part.files);
    merged.leaders.extend(part.leaders);
    merged.leaderless = merged.leaderless.take().or(part.leaderless);
    if merged.confirmation_advice.is_empty() {
        merged.confirmation_advice = part.confirmation_advice;
    }

    if merged.coverage.is_empty() {
        merged.coverage = part.coverage;
    }
    merged.impairments.extend(part.impairments);
    merged.warnings.extend(part.warnings);
    merged.other_groups.extend(part.other_groups);
    merged.spans.extend(part.spans);
    merged.marks.extend(part.marks);
    merged.arrows.extend(part.arrows);
    merged.values.extend(part.values);
    merged.stderr.extend(part.stderr);
    merged.checks.extend(part.checks);
    merged.missing.extend(part.missing);
    merged.problems.extend(part.problems);
    merged.lines.extend(part.lines);
    sort_lanes(merged, |_| ());
    sort(merged);
}

/// Sorts lanes by kind (clients, faults, members), then by `key` applied to their names.
pub(crate) fn sort_lanes<K: Ord>(analysis: &mut Analysis, key: impl Fn(&str) -> K) {
    let mut lanes: Vec<_> = std::mem::take(&mut analysis.lanes).into_iter().enumerate().collect();
    lanes.sort_by_key(|(_, lane)| (lane.kind != LaneKind::Client, lane.kind != LaneKind::Faults, key(&lane.name)));
    let mut new_ids = vec![LaneId(0); lanes.len()];
    for (new_index, (old_index, lane)) in (0..).zip(lanes) {
        new_ids[old_index] = LaneId(new_index);
        analysis.lanes.push(lane);
    }
    for_each_lane_id(analysis, |lane| *lane = new_ids[lane.0 as usize]);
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

/// Calls `visit` with every lane id in the analysis.
pub(crate) fn for_each_lane_id(analysis: &mut Analysis, mut visit: impl FnMut(&mut LaneId)) {
    for leadership in &mut analysis.leaders {
        visit(&mut leadership.leader);
        if let Some(ending) = &mut leadership.ending {
            visit_all(ending.sides.iter_mut().flatten(), &mut visit);
        }
    }

    if let Some(leaderless) = &mut analysis.leaderless {
        for fact in &mut leaderless.facts {
            visit(&mut fact.lane);
        }
    }
    for impairment in &mut analysis.impairments {
        visit_all(impairment.sides.iter_mut().flatten(), &mut visit);
        visit_all(&mut impairment.lane, &mut visit);
    }

    for span in &mut analysis.spans {
        visit(&mut span.lane);
    }
    for mark in analysis.marks.iter_mut().chain(&mut analysis.stderr) {
        visit_all(&mut mark.lane, &mut visit);
    }

    for arrow in &mut analysis.arrows {
        visit(&mut arrow.from);
        visit(&mut arrow.to);
    }
    for value in &mut analysis.values {
        visit_all(&mut value.lane, &mut visit);
    }
}

/// Calls `visit` with every line id in the analysis.
pub(crate) fn for_each_line_id(analysis: &mut Analysis, mut visit: impl FnMut(&mut LineId)) {
    for leadership in &mut analysis.leaders {
        visit_all(&mut leadership.lines, &mut visit);
        if let Some(ending) = &mut leadership.ending {
            visit_all(&mut ending.lines, &mut visit);
            visit_all(&mut ending.nearby, &mut visit);
        }
    }

    if let Some(leaderless) = &mut analysis.leaderless {
        for fact in &mut leaderless.facts {
            visit_all(&mut fact.lines, &mut visit);
        }
    }
    for impairment in &mut analysis.impairments {
        visit_all(&mut impairment.lines, &mut visit);
    }

    for warning in &mut analysis.warnings {
        visit_all(&mut warning.lines, &mut visit);
    }
    for span in &mut analysis.spans {
        visit_all(&mut span.lines, &mut visit);
    }

    for mark in analysis.marks.iter_mut().chain(&mut analysis.stderr) {
        visit_all(&mut mark.lines, &mut visit);
    }
    for arrow in &mut analysis.arrows {
        visit_all(&mut arrow.lines, &mut visit);
    }

    for check in &mut analysis.checks {
        visit_all(&mut check.lines, &mut visit);
    }
}

/// Calls `visit` with every timestamp in the analysis, starting with its `begin` and its `end`.
pub(crate) fn for_each_timestamp(analysis: &mut Analysis, mut visit: impl FnMut(&mut Timestamp)) {
    visit(&mut analysis.begin);
    visit(&mut analysis.end);
    for impairment in &mut analysis.impairments {
        visit(&mut impairment.at);
    }
    for leadership in &mut analysis.leaders {
        visit(&mut leadership.from);
        visit_all(&mut leadership.until, &mut visit);
    }

    if let Some(leaderless) = &mut analysis.leaderless {
        visit(&mut leaderless.since);
    }
    for span in &mut analysis.spans {
        visit(&mut span.from);
        visit(&mut span.until);
    }

    for mark in analysis.marks.iter_mut().chain(&mut analysis.stderr) {
        visit(&mut mark.at);
    }
    for arrow in &mut analysis.arrows {
        visit(&mut arrow.sent);
        visit_all(&mut arrow.received, &mut visit);
    }

    for value in &mut analysis.values {
        visit(&mut value.at);
    }
    for check in &mut analysis.checks {
        visit_all(&mut check.at, &mut visit);
    }
}

/// Calls `visit` with each item of a list or an option.
fn visit_all<'a, T: 'a>(items: impl IntoIterator<Item = &'a mut T>, visit: &mut dyn FnMut(&mut T)) {
    for item in items {
        visit(item);
    }
}
