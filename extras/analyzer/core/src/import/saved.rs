//! Reads an analysis that was saved as JSON.
//!
//! The report and the web UI use its ids as indexes and subtract its timestamps, so both are validated here.

use std::collections::BTreeSet;

use crate::{Analysis, Lane, LaneKind};

use super::merge::{self, MAX_TIMESTAMP};
use super::reader::Document;

pub(crate) fn read(document: &Document) -> Result<Analysis, String> {
    let corruption_error =
        |reason: &str| format!("{} is a corrupt analysis file ({reason}); save it again.", document.name);
    let mut analysis: Analysis =
        serde_json::from_str(&document.text).map_err(|error| corruption_error(&error.to_string()))?;
    validate(&mut analysis).map_err(corruption_error)?;
    Ok(analysis)
}

fn validate(analysis: &mut Analysis) -> Result<(), &'static str> {
    let lane_count = analysis.lanes.len();
    let line_count = analysis.lines.len();
    let mut are_lanes_valid = true;
    let mut are_lines_valid = true;
    let mut are_times_valid = true;
    merge::for_each_lane_id(analysis, |lane| are_lanes_valid &= (lane.0 as usize) < lane_count);
    merge::for_each_line_id(analysis, |line| are_lines_valid &= (line.0 as usize) < line_count);
    merge::for_each_timestamp(analysis, |at| are_times_valid &= (-MAX_TIMESTAMP..=MAX_TIMESTAMP).contains(at));
    let mut offsets =
        analysis.lanes.iter().filter_map(|lane| lane.clock).flat_map(|clock| [clock.ahead_us, clock.uncertainty_us]);
    are_times_valid &= offsets.all(|offset| (-MAX_TIMESTAMP..=MAX_TIMESTAMP).contains(&offset));
    let are_files_valid = analysis.lines.iter().all(|line| (line.file as usize) < analysis.files.len());

    let requirements = [
        (are_lanes_valid, "it refers to a missing lane"),
        (are_lines_valid, "it refers to a missing line"),
        (are_files_valid, "it refers to a missing file"),
        (are_times_valid, "a time is out of range"),
        (analysis.begin <= analysis.end, "it ends before it begins"),
    ];
    for (is_met, error) in requirements {
        if !is_met {
            return Err(error);
        }
    }

    merge::sort(analysis);
    for group in &mut analysis.other_groups {
        validate(group)?;
    }
    Ok(())
}

/// Rejects a saved analysis that shares a member with another one, because merging would duplicate members and
/// terms.
pub(crate) fn check_disjoint(name: &str, analysis: Analysis, others: &[Analysis]) -> Result<Analysis, String> {
    fn member_lanes(analysis: &Analysis) -> impl Iterator<Item = &Lane> {
        analysis.lanes.iter().filter(|lane| lane.kind == LaneKind::Member)
    }
    fn lane_names(lane: &Lane) -> impl Iterator<Item = &String> {
        lane.id.iter().chain([&lane.name])
    }
    let known_names: BTreeSet<_> = others.iter().flat_map(member_lanes).flat_map(lane_names).collect();
    let shared_member = member_lanes(&analysis).find(|lane| lane_names(lane).any(|name| known_names.contains(name)));
    match shared_member.map(|lane| lane.name.clone()) {
        Some(member) => Err(format!("Skipped {name} because another file also covers {member}; open it separately.")),
        None => Ok(analysis),
    }
}
