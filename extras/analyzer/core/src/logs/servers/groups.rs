//! Builds one analysis per consensus group, for servers that run several.
//!
//! A line about the whole server, such as a start, belongs to every group. The analysis that most needs attention comes
//! first and contains the others, so the user does not have to pick a group.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorumscope_lab::text::pluralize;

use super::{MAX_GROUPS, ParserState};
use crate::import::merge::for_each_line_id;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind};
use crate::logs::incident::{MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use crate::logs::{build, complete};
use crate::{Analysis, Cause, LaneId, LineId, Mark, MarkKind, Timestamp, report};

/// The maximum number of groups that get an analysis. Each needs a copy of the server-wide lines.
const MAX_ANALYZED_GROUPS: usize = 24;
/// The maximum number of marks per secondary group. In total, about twice the limit of a single analysis.
const MAX_MARKS: usize = 400;
/// The group number of a line about the whole server.
const WHOLE_SERVER: u16 = 0;

/// Builds the analyses of all groups. `base` supplies the input's files and problems.
pub(in crate::logs) fn analyze_groups(mut cluster: Cluster, state: &ParserState, base: Analysis) -> Analysis {
    let events = std::mem::take(&mut cluster.events);
    let mut event_counts = BTreeMap::<u16, usize>::new();
    for event in &events {
        *event_counts.entry(event.group).or_default() += 1;
    }

    // Analyze the groups with the most events.
    let mut groups: Vec<(&str, u16)> = state.groups.iter().map(|(name, &group_id)| (name.as_str(), group_id)).collect();
    groups.retain(|(_, group_id)| event_counts.contains_key(group_id));
    groups.sort_by_key(|&(_, group_id)| (Reverse(event_counts[&group_id]), group_id));
    let skipped_groups = groups.len().saturating_sub(MAX_ANALYZED_GROUPS);
    groups.truncate(MAX_ANALYZED_GROUPS);
    if groups.is_empty() {
        groups.push(("", WHOLE_SERVER));
    }

    let mut analyses = Vec::new();
    for (name, group_id) in groups {
        cluster.events =
            events.iter().filter(|event| event.group == group_id || event.group == WHOLE_SERVER).cloned().collect();
        analyses.push(analyze_group(&mut cluster, name, &base));
    }

    share_pauses(&mut analyses);

    // The group that most needs attention contains the others.
    analyses.sort_by_cached_key(|analysis| {
        let is_violated = analysis.checks.iter().any(|check| check.holds == Some(false));
        (
            !is_violated,
            analysis.leaderless.is_none(),
            Reverse(longest_time_without_leader(analysis)),
            Reverse(analysis.leaders.len()),
        )
    });
    let mut main_analysis = analyses.remove(0);

    for mut analysis in analyses {
        for leadership in &analysis.leaders {
            let text = format!("{} led {}.", analysis.lanes[leadership.leader.0 as usize].name, analysis.group);
            main_analysis.marks.push(Mark {
                lane: Some(leadership.leader),
                at: leadership.from,
                kind: MarkKind::Step,
                text,
                count: 1,
                lines: Vec::new(),
            });
        }
        trim_secondary_analysis(&mut analysis);
        main_analysis.other_groups.push(analysis);
    }

    main_analysis.marks.sort_by_key(|mark| mark.at);
    if cluster.members.iter().filter(|member| member.log.is_some()).count() > 1 {
        main_analysis.missing.push("The members' clocks were not compared; timestamps are used unchanged.".to_owned());
    }
    if skipped_groups > 0 || state.has_overflowed {
        let skipped_groups = if state.has_overflowed {
            format!("Over {} groups", MAX_GROUPS - MAX_ANALYZED_GROUPS)
        } else {
            pluralize(skipped_groups, "group")
        };
        main_analysis.problems.push(format!(
            "{skipped_groups} with fewer lines than these {MAX_ANALYZED_GROUPS} could not be analyzed; filter \
             the logs to one group to see it."
        ));
    }
    main_analysis
}

/// Returns the longest time without a leader in microseconds, including those at both ends of the input.
fn longest_time_without_leader(analysis: &Analysis) -> i64 {
    let ended = report::longest_outage(analysis).map_or(0, |outage| outage.length_us);
    let lasting = analysis.leaderless.as_ref().map_or(0, |leaderless| analysis.end - leaderless.since);
    ended.max(lasting).max(report::wait_for_first_leader_us(analysis))
}

/// Builds the analysis of the group `name`, whose events `cluster` holds.
fn analyze_group(cluster: &mut Cluster, name: &str, base: &Analysis) -> Analysis {
    cluster.sort_events();
    complete::infer_missing_fields(cluster);
    super::infer_missing_fields(cluster);
    drop_first_terms(&mut cluster.events, name);
    cluster.sort_events();

    let mut analysis = Analysis { group: name.to_owned(), ..base.clone() };
    build::build_analysis(cluster, &mut analysis);
    unconfirm_if_logs_are_missing(cluster, &mut analysis);
    analysis
}

/// The end of a leadership whose leader was found to be paused.
struct Pause {
    leader: LaneId,
    at: Timestamp,
    advice: String,
}

/// Replaces a guessed partition by a pause if another group shows that the same process was paused at that time.
fn share_pauses(analyses: &mut [Analysis]) {
    let mut pauses = Vec::new();
    for leadership in analyses.iter().flat_map(|analysis| &analysis.leaders) {
        if let Some(ending) = &leadership.ending
            && ending.cause == Cause::Paused
            && let Some(at) = leadership.until
            && pauses.len() < MAX_SCANNED_EVENTS
        {
            pauses.push(Pause { leader: leadership.leader, at, advice: ending.advice.clone() });
        }
    }

    for leadership in analyses.iter_mut().flat_map(|analysis| &mut analysis.leaders) {
        if let Some(ending) = &mut leadership.ending
            && ending.cause == Cause::NetworkCut
            && !ending.is_confirmed
            && let Some(end) = leadership.until
            && let Some(pause) = pauses
                .iter()
                .find(|pause| pause.leader == leadership.leader && (pause.at - end).abs() < MAX_DETECTION_TIME)
        {
            ending.cause = Cause::Paused;
            ending.explanation += " Its lines in another group suggest a pause.";
            ending.advice.clone_from(&pause.advice);
            ending.sides.clear();
        }
    }
}

/// Marks causes as uncertain if only winners log a group's leader, because a member without a log may have led in
/// between.
fn unconfirm_if_logs_are_missing(cluster: &Cluster, analysis: &mut Analysis) {
    let log_count = cluster.members.iter().filter(|member| member.log.is_some()).count();
    let has_all_logs =
        log_count > 2 && cluster.members.iter().all(|member| member.log.is_some() || member.lane.address.is_some());
    if has_all_logs || !["stream ", "consumer "].iter().any(|kind| analysis.group.starts_with(kind)) {
        return;
    }
    for ending in analysis.leaders.iter_mut().filter_map(|leadership| leadership.ending.as_mut()) {
        ending.is_confirmed = false;
        ending.explanation +=
            " Only the winner logs an election, so a member whose log is missing may have led in between.";
    }
}

/// Drops all but the first term-1 leader of the metadata store. Each new RabbitMQ node leads its own store in terms 1
/// and 2, and its log may end before it joins the cluster.
fn drop_first_terms(events: &mut Vec<Event>, group: &str) {
    let mut founder = None;
    events.retain(|event| {
        let is_first =
            event.kind == EventKind::WonElection && event.term == Some(1) && group.contains("metadata store");
        !is_first || *founder.get_or_insert(event.writer) == event.writer
    });
}

/// Keeps only the latest marks and the quoted lines. Only the first analysis reports what concerns whole servers.
fn trim_secondary_analysis(analysis: &mut Analysis) {
    analysis.marks.drain(..analysis.marks.len().saturating_sub(MAX_MARKS));
    analysis.problems.clear();
    analysis.warnings.clear();
    analysis.impairments.clear();
    let old_lines = std::mem::take(&mut analysis.lines);
    let mut new_ids = BTreeMap::new();
    let mut lines = Vec::new();
    for_each_line_id(analysis, |id| {
        *id = *new_ids.entry(*id).or_insert_with(|| {
            lines.push(old_lines[id.0 as usize].clone());
            LineId(lines.len() as u32 - 1)
        });
    });
    analysis.lines = lines;
}
