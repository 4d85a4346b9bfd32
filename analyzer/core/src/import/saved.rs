//! Reads an analysis that was saved as JSON.
//!
//! The report and the web UI use its ids as indexes and subtract its timestamps, so both are validated here.

use std::collections::BTreeSet;

use crate::{Analysis, Lane, LaneKind};

use super::merge::{self, MAX_AT};
use super::reader::Document;

pub(crate) fn read(document: &Document) -> Result<Analysis, String> {
    let refuse = |why: &str| format!("{} is a corrupt analysis file ({why}); save it again.", document.name);
    let mut analysis: Analysis = serde_json::from_str(&document.text).map_err(|error| refuse(&error.to_string()))?;
    check(&mut analysis).map_err(refuse)?;
    Ok(analysis)
}

fn check(analysis: &mut Analysis) -> Result<(), &'static str> {
    let (lanes, lines) = (analysis.lanes.len(), analysis.lines.len());
    let (mut has_lanes, mut has_lines, mut has_times) = (true, true, true);
    merge::each_lane(analysis, |lane| has_lanes &= (lane.0 as usize) < lanes);
    merge::each_line(analysis, |line| has_lines &= (line.0 as usize) < lines);
    merge::each_time(analysis, |at| has_times &= (-MAX_AT..=MAX_AT).contains(at));
    let mut offsets =
        analysis.lanes.iter().filter_map(|lane| lane.clock).flat_map(|it| [it.ahead_us, it.uncertainty_us]);
    has_times &= offsets.all(|offset| (-MAX_AT..=MAX_AT).contains(&offset));
    let faults = [
        (!has_lanes, "it refers to a missing lane"),
        (!has_lines, "it refers to a missing line"),
        (analysis.lines.iter().any(|line| line.file as usize >= analysis.files.len()), "it refers to a missing file"),
        (!has_times, "a time is out of range"),
        (analysis.begin > analysis.end, "it ends before it begins"),
    ];
    if let Some((_, why)) = faults.iter().find(|(is_there, _)| *is_there) {
        return Err(why);
    }
    merge::sort(analysis);
    analysis.other_groups.iter_mut().try_for_each(check)
}

/// Rejects a saved analysis that shares a member with another one, because merging would duplicate members and
/// terms.
pub(crate) fn check_disjoint(name: &str, analysis: Analysis, others: &[Analysis]) -> Result<Analysis, String> {
    fn members(analysis: &Analysis) -> impl Iterator<Item = &Lane> {
        analysis.lanes.iter().filter(|lane| lane.kind == LaneKind::Member)
    }
    fn names(lane: &Lane) -> impl Iterator<Item = &String> {
        lane.id.iter().chain([&lane.name])
    }
    let known: BTreeSet<_> = others.iter().flat_map(members).flat_map(names).collect();
    let shared = members(&analysis).find(|lane| names(lane).any(|name| known.contains(name)));
    match shared.map(|lane| lane.name.clone()) {
        Some(member) => Err(format!("Skipped {name} because another file also covers {member}; open it separately.")),
        None => Ok(analysis),
    }
}
