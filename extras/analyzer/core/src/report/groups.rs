//! Report sections for servers that run several groups: one summary line per group, then each group's leaders.

use super::render::Block;
use super::{
    changes_section, checks_section, leaderless_section, leaders_section, longest_outage, outage_summary,
    summary_paragraph,
};
use crate::Analysis;

/// The number of other groups whose leader changes are described in detail. A fault usually affects all groups alike.
const MAX_DETAILED: usize = 2;

/// Returns the summary of each other group, prefixed with its name.
pub(super) fn other_group_summaries(analysis: &Analysis) -> Vec<String> {
    analysis.other_groups.iter().map(summary_paragraph).collect()
}

/// Names the longest outage of the other groups, if it is longer than any of the first group.
pub(super) fn longer_outage_note(analysis: &Analysis) -> Option<String> {
    let longest_us = |group: &Analysis| longest_outage(group).map(|outage| outage.length_us);
    let group = analysis.other_groups.iter().max_by_key(|group| longest_us(group))?;
    if longest_us(group) <= longest_us(analysis) {
        return None;
    }
    Some(prefix_with_group_name(group, &outage_summary(group)?))
}

/// Prefixes a summary with the name of its group.
pub(super) fn prefix_with_group_name(analysis: &Analysis, summary: &str) -> String {
    let mut letters = analysis.group.chars();
    let Some(first) = letters.next() else { return summary.to_owned() };
    format!("{}{}: {summary}", first.to_uppercase(), letters.as_str())
}

/// Returns the title and body of each other group's section. Groups with a single, lasting leader are skipped.
pub(super) fn other_group_sections(analysis: &Analysis) -> Vec<(String, Vec<Block>)> {
    let is_eventful = |group: &&Analysis| {
        group.leaderless.is_some() || group.leaders.iter().any(|leadership| leadership.until.is_some())
    };

    let mut sections = Vec::new();
    for (index, group) in analysis.other_groups.iter().filter(is_eventful).enumerate() {
        let mut body = leaderless_section(group);
        body.extend(leaders_section(group));
        if index < MAX_DETAILED {
            body.extend(changes_section(group));
        }
        body.extend(checks_section(group, true));
        sections.push((format!("Leaders of {}", group.group), body));
    }
    sections
}
