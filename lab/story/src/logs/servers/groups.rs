//! Builds one story per consensus group, for servers that run several.
//!
//! A line about the whole server, such as a start, belongs to every group. The story that most needs attention comes
//! first and contains the others, so the user does not have to pick a group.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{MAX_GROUPS, Memory};
use crate::import::merge::each_line;
use crate::logs::cluster::Cluster;
use crate::logs::event::{Event, What};
use crate::logs::{complete, draw};
use crate::time::count;
use crate::{LineId, Mark, MarkKind, Story};

/// The maximum number of groups that get a story. Each needs a copy of the server-wide lines.
const MAX_TOLD: usize = 24;
/// The maximum number of marks per secondary group. In total, about twice the limit of a single story.
const MAX_MARKS: usize = 400;

/// Builds the stories of all groups. `base` supplies the input's files and problems.
pub(in crate::logs) fn tell(mut cluster: Cluster, memory: &Memory, base: Story) -> Story {
    let all = std::mem::take(&mut cluster.events);
    let mut weights = BTreeMap::<u16, usize>::new();
    all.iter().for_each(|event| *weights.entry(event.group).or_default() += 1);
    let mut groups: Vec<(&str, u16)> = memory.groups.iter().map(|(name, &number)| (name.as_str(), number)).collect();
    groups.retain(|(_, number)| weights.contains_key(number));
    groups.sort_by_key(|&(_, number)| (Reverse(weights[&number]), number));
    let untold = groups.split_off(groups.len().min(MAX_TOLD)).len();
    if groups.is_empty() {
        groups.push(("", 0));
    }
    let story = |(name, number): (&str, u16)| {
        cluster.events = all.iter().filter(|event| [0, number].contains(&event.group)).cloned().collect();
        cluster.sort();
        complete::complete(&mut cluster);
        super::complete(&mut cluster);
        drop_first_terms(&mut cluster.events, name);
        cluster.sort();
        let mut story = Story { group: name.to_owned(), ..base.clone() };
        draw::draw(&cluster, &mut story);
        doubt_unseen_leaders(&cluster, &mut story);
        story
    };
    let mut stories: Vec<Story> = groups.into_iter().map(story).collect();
    stories.sort_by_key(|story| {
        let is_violated = story.checks.iter().any(|check| check.holds == Some(false));
        (!is_violated, story.leaderless.is_none(), Reverse(story.leaders.len()))
    });
    let mut first = stories.remove(0);
    for mut story in stories {
        first.marks.extend(story.leaders.iter().map(|led| {
            let text = format!("{} led {}.", story.lanes[led.leader.0 as usize].name, story.group);
            Mark { lane: Some(led.leader), at: led.from, kind: MarkKind::Step, text, count: 1, lines: Vec::new() }
        }));
        shorten(&mut story);
        first.other_groups.push(story);
    }
    first.marks.sort_by_key(|mark| mark.at);
    if cluster.members.iter().filter(|member| member.log.is_some()).count() > 1 {
        first.missing.push("The members' clocks were not compared; timestamps are used unchanged.".to_owned());
    }
    if untold > 0 || memory.crowded {
        let untold =
            if memory.crowded { format!("Over {} groups", MAX_GROUPS - MAX_TOLD) } else { count(untold, "group") };
        first.problems.push(format!(
            "{untold} with fewer lines than these {MAX_TOLD} could not be analyzed; filter the logs to one group \
             to see it."
        ));
    }
    first
}

/// Marks causes as uncertain if only winners log a group's leader, because a member without a log may have led in
/// between.
fn doubt_unseen_leaders(cluster: &Cluster, story: &mut Story) {
    let logged = cluster.members.iter().filter(|member| member.log.is_some()).count();
    let is_whole =
        logged > 2 && cluster.members.iter().all(|member| member.log.is_some() || member.lane.address.is_some());
    if is_whole || !["stream ", "consumer "].iter().any(|kind| story.group.starts_with(kind)) {
        return;
    }
    for ending in story.leaders.iter_mut().filter_map(|led| led.ending.as_mut()) {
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
        let is_first = event.what == What::Won && event.term == Some(1) && group.contains("metadata store");
        !is_first || *founder.get_or_insert(event.me) == event.me
    });
}

/// Keeps only the latest marks and the quoted lines. Input problems are reported by the first story only.
fn shorten(story: &mut Story) {
    story.marks.drain(..story.marks.len().saturating_sub(MAX_MARKS));
    story.problems.clear();
    let (all, mut ids, mut lines) = (std::mem::take(&mut story.lines), BTreeMap::new(), Vec::new());
    each_line(story, |id| {
        *id = *ids.entry(*id).or_insert_with(|| {
            lines.push(all[id.0 as usize].clone());
            LineId(lines.len() as u32 - 1)
        });
    });
    story.lines = lines;
}
