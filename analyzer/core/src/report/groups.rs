//! Report sections for servers that run several groups: one summary line per group, then each group's leaders.

use super::render::Block;
use super::{changes, checks, leaderless, leaders, summary};
use crate::Analysis;

/// The number of other groups whose leader changes are described in detail. A fault usually affects all groups alike.
const MAX_DETAILED: usize = 2;

/// Returns the summary of each other group, prefixed with its name.
pub(super) fn other_groups(analysis: &Analysis) -> Vec<String> {
    analysis.other_groups.iter().map(summary).collect()
}

/// Prefixes a summary with the name of its group.
pub(super) fn named(analysis: &Analysis, summary: &str) -> String {
    let mut letters = analysis.group.chars();
    let Some(first) = letters.next() else { return summary.to_owned() };
    format!("{}{}: {summary}", first.to_uppercase(), letters.as_str())
}

/// Returns the title and body of each other group's section. Groups with a single, lasting leader are skipped.
pub(super) fn sections(analysis: &Analysis) -> Vec<(String, Vec<Block>)> {
    let is_eventful = |group: &&Analysis| {
        group.leaderless.is_some() || group.leaders.iter().any(|leadership| leadership.until.is_some())
    };

    let mut sections = Vec::new();
    for (index, group) in analysis.other_groups.iter().filter(is_eventful).enumerate() {
        let mut body = leaderless(group);
        body.extend(leaders(group));
        if index < MAX_DETAILED {
            body.extend(changes(group));
        }
        body.extend(checks(group, true));
        sections.push((format!("Leaders of {}", group.group), body));
    }
    sections
}
