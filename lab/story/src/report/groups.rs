//! Report sections for servers that run several groups: one summary line per group, then each group's leaders.

use super::render::Block;
use super::{answer, changes, checks, leaderless, leaders};
use crate::Story;
use crate::time::count;

/// The number of other groups whose leader changes are described in detail. A fault usually affects all groups alike.
const MAX_DETAILED: usize = 2;

/// Returns the summary of each other group, prefixed with its name.
pub(super) fn other_groups(story: &Story) -> Vec<String> {
    story.other_groups.iter().map(|group| named(group, &answer(group))).collect()
}

/// Prefixes a summary with the name of its group.
pub(super) fn named(story: &Story, answer: &str) -> String {
    let mut letters = story.group.chars();
    let Some(first) = letters.next() else { return answer.to_owned() };
    let more = match story.other_groups.len() {
        0 => String::new(),
        n => format!(" The logs also cover {}.", count(n, "other group")),
    };
    format!("{}{}: {answer}{more}", first.to_uppercase(), letters.as_str())
}

/// Returns the title and body of each other group's section. Groups with a single, lasting leader are skipped.
pub(super) fn sections(story: &Story) -> impl Iterator<Item = (String, Vec<Block>)> {
    let eventful = story
        .other_groups
        .iter()
        .filter(|group| group.leaderless.is_some() || group.leaders.iter().any(|led| led.until.is_some()));
    eventful.enumerate().map(|(n, group)| {
        let mut body = leaderless(group);
        body.extend(leaders(group));
        if n < MAX_DETAILED {
            body.extend(changes(group));
        }
        body.extend(checks(group, true));
        (format!("Leaders of {}", group.group), body)
    })
}
