//! Reads a story that was saved as JSON.
//!
//! The report and the web UI use a story's ids as indexes and subtract its timestamps, so both are validated here.

use std::collections::BTreeSet;

use crate::{Lane, LaneKind, Story};

use super::merge::{self, MAX_AT};
use super::reader::Document;

pub(crate) fn read(document: &Document) -> Result<Story, String> {
    let refuse = |why: &str| format!("{} is a corrupt analysis file ({why}); save it again.", document.name);
    let mut story: Story = serde_json::from_str(&document.text).map_err(|error| refuse(&error.to_string()))?;
    check(&mut story).map_err(refuse)?;
    Ok(story)
}

fn check(story: &mut Story) -> Result<(), &'static str> {
    let (lanes, lines) = (story.lanes.len(), story.lines.len());
    let (mut has_lanes, mut has_lines, mut has_times) = (true, true, true);
    merge::each_lane(story, |lane| has_lanes &= (lane.0 as usize) < lanes);
    merge::each_line(story, |line| has_lines &= (line.0 as usize) < lines);
    merge::each_time(story, |at| has_times &= (-MAX_AT..=MAX_AT).contains(at));
    let mut offsets = story.lanes.iter().filter_map(|lane| lane.clock).flat_map(|it| [it.ahead_us, it.uncertainty_us]);
    has_times &= offsets.all(|offset| (-MAX_AT..=MAX_AT).contains(&offset));
    let faults = [
        (!has_lanes, "it refers to a missing lane"),
        (!has_lines, "it refers to a missing line"),
        (story.lines.iter().any(|line| line.file as usize >= story.files.len()), "it refers to a missing file"),
        (!has_times, "a time is out of range"),
        (story.begin > story.end, "it ends before it begins"),
    ];
    if let Some((_, why)) = faults.iter().find(|(is_there, _)| *is_there) {
        return Err(why);
    }
    merge::sort(story);
    story.other_groups.iter_mut().try_for_each(check)
}

/// Rejects a saved story that shares a member with another story, because merging would duplicate members and terms.
pub(crate) fn apart(name: &str, story: Story, others: &[Story]) -> Result<Story, String> {
    fn members(story: &Story) -> impl Iterator<Item = &Lane> {
        story.lanes.iter().filter(|lane| lane.kind == LaneKind::Member)
    }
    fn names(lane: &Lane) -> impl Iterator<Item = &String> {
        lane.id.iter().chain([&lane.name])
    }
    let known: BTreeSet<_> = others.iter().flat_map(members).flat_map(names).collect();
    let shared = members(&story).find(|lane| names(lane).any(|name| known.contains(name)));
    match shared.map(|lane| lane.name.clone()) {
        Some(member) => Err(format!("Skipped {name} because another file also covers {member}; open it separately.")),
        None => Ok(story),
    }
}
