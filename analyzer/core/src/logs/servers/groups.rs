//! Builds one analysis per consensus group, for servers that run several.
//!
//! A line about the whole server, such as a start, belongs to every group. The analysis that most needs attention comes
//! first and contains the others, so the user does not have to pick a group.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{MAX_GROUPS, ParserState};
use crate::import::merge::each_line;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, EventKind};
use crate::logs::incident::{BEFORE, MAX_READ};
use crate::logs::{build, complete};
use crate::time::count;
use crate::{Analysis, Cause, LineId, Mark, MarkKind};

/// The maximum number of groups that get an analysis. Each needs a copy of the server-wide lines.
const MAX_ANALYZED: usize = 24;
/// The maximum number of marks per secondary group. In total, about twice the limit of a single analysis.
const MAX_MARKS: usize = 400;

/// Builds the analyses of all groups. `base` supplies the input's files and problems.
pub(in crate::logs) fn tell(mut cluster: Cluster, memory: &ParserState, base: Analysis) -> Analysis {
    let all = std::mem::take(&mut cluster.events);
    let mut weights = BTreeMap::<u16, usize>::new();
    all.iter().for_each(|event| *weights.entry(event.group).or_default() += 1);
    let mut groups: Vec<(&str, u16)> = memory.groups.iter().map(|(name, &number)| (name.as_str(), number)).collect();
    groups.retain(|(_, number)| weights.contains_key(number));
    groups.sort_by_key(|&(_, number)| (Reverse(weights[&number]), number));
    let untold = groups.split_off(groups.len().min(MAX_ANALYZED)).len();
    if groups.is_empty() {
        groups.push(("", 0));
    }
    let analysis = |(name, number): (&str, u16)| {
        cluster.events = all.iter().filter(|event| [0, number].contains(&event.group)).cloned().collect();
        cluster.sort();
        complete::complete(&mut cluster);
        super::complete(&mut cluster);
        drop_first_terms(&mut cluster.events, name);
        cluster.sort();
        let mut analysis = Analysis { group: name.to_owned(), ..base.clone() };
        build::build(&cluster, &mut analysis);
        doubt_unseen_leaders(&cluster, &mut analysis);
        analysis
    };
    let mut analyses: Vec<Analysis> = groups.into_iter().map(analysis).collect();
    share_pauses(&mut analyses);
    analyses.sort_by_key(|analysis| {
        let is_violated = analysis.checks.iter().any(|check| check.holds == Some(false));
        (!is_violated, analysis.leaderless.is_none(), Reverse(analysis.leaders.len()))
    });
    let mut first = analyses.remove(0);
    for mut analysis in analyses {
        first.marks.extend(analysis.leaders.iter().map(|led| {
            let text = format!("{} led {}.", analysis.lanes[led.leader.0 as usize].name, analysis.group);
            Mark { lane: Some(led.leader), at: led.from, kind: MarkKind::Step, text, count: 1, lines: Vec::new() }
        }));
        shorten(&mut analysis);
        first.other_groups.push(analysis);
    }
    first.marks.sort_by_key(|mark| mark.at);
    if cluster.members.iter().filter(|member| member.log.is_some()).count() > 1 {
        first.missing.push("The members' clocks were not compared; timestamps are used unchanged.".to_owned());
    }
    if untold > 0 || memory.crowded {
        let untold =
            if memory.crowded { format!("Over {} groups", MAX_GROUPS - MAX_ANALYZED) } else { count(untold, "group") };
        first.problems.push(format!(
            "{untold} with fewer lines than these {MAX_ANALYZED} could not be analyzed; filter the logs to one group \
             to see it."
        ));
    }
    first
}

/// Replaces a guessed partition by a pause if another group shows that the same process was paused at that time.
fn share_pauses(analyses: &mut [Analysis]) {
    let leaders = analyses.iter().flat_map(|analysis| &analysis.leaders);
    let pauses: Vec<_> = leaders
        .filter_map(|led| {
            let ending = led.ending.as_ref().filter(|ending| ending.cause == Cause::Paused)?;
            Some((led.leader, led.until?, ending.next.clone()))
        })
        .take(MAX_READ)
        .collect();
    for led in analyses.iter_mut().flat_map(|analysis| &mut analysis.leaders) {
        if let Some(ending) = led.ending.as_mut().filter(|ending| ending.cause == Cause::NetworkCut && !ending.sure)
            && let Some(until) = led.until
            && let Some((_, _, next)) =
                pauses.iter().find(|(leader, at, _)| *leader == led.leader && (at - until).abs() < BEFORE)
        {
            ending.cause = Cause::Paused;
            ending.explanation += " Its lines in another group suggest a pause.";
            ending.next.clone_from(next);
            ending.sides.clear();
        }
    }
}

/// Marks causes as uncertain if only winners log a group's leader, because a member without a log may have led in
/// between.
fn doubt_unseen_leaders(cluster: &Cluster, analysis: &mut Analysis) {
    let logged = cluster.members.iter().filter(|member| member.log.is_some()).count();
    let is_whole =
        logged > 2 && cluster.members.iter().all(|member| member.log.is_some() || member.lane.address.is_some());
    if is_whole || !["stream ", "consumer "].iter().any(|kind| analysis.group.starts_with(kind)) {
        return;
    }
    for ending in analysis.leaders.iter_mut().filter_map(|led| led.ending.as_mut()) {
        ending.sure = false;
        ending.explanation +=
            " Only the winner logs an election, so a member whose log is missing may have led in between.";
    }
}

/// Drops all but the first term-1 leader of the metadata store. Each new RabbitMQ node leads its own store in terms 1
/// and 2, and its log may end before it joins the cluster.
fn drop_first_terms(events: &mut Vec<Event>, group: &str) {
    let mut founder = None;
    events.retain(|event| {
        let is_first = event.kind == EventKind::Won && event.term == Some(1) && group.contains("metadata store");
        !is_first || *founder.get_or_insert(event.me) == event.me
    });
}

/// Keeps only the latest marks and the quoted lines. Only the first analysis reports what concerns whole servers.
fn shorten(analysis: &mut Analysis) {
    analysis.marks.drain(..analysis.marks.len().saturating_sub(MAX_MARKS));
    analysis.problems.clear();
    analysis.warnings.clear();
    analysis.impairments.clear();
    let (all, mut ids, mut lines) = (std::mem::take(&mut analysis.lines), BTreeMap::new(), Vec::new());
    each_line(analysis, |id| {
        *id = *ids.entry(*id).or_insert_with(|| {
            lines.push(all[id.0 as usize].clone());
            LineId(lines.len() as u32 - 1)
        });
    });
    analysis.lines = lines;
}
