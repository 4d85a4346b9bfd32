//! Tells the groups of a server that runs several: one line for each, and then their leaders.

use super::render::Block;
use super::{answer, changes, checks, leaderless, leaders};
use crate::Story;
use crate::time::count;

/// The other groups whose changes are told in full. One fault mostly hits all groups alike.
const MAX_DETAILED: usize = 2;

/// The answer for each group but the story's own, with the group's name first.
pub(super) fn other_groups(story: &Story) -> Vec<String> {
    story.other_groups.iter().map(|group| named(group, &answer(group))).collect()
}

/// Makes the answer say which group it is about.
pub(super) fn named(story: &Story, answer: &str) -> String {
    let mut letters = story.group.chars();
    let Some(first) = letters.next() else { return answer.to_owned() };
    let more = match story.other_groups.len() {
        0 => String::new(),
        n => format!(" The logs also tell of {}.", count(n, "other group")),
    };
    format!("{}{}: {answer}{more}", first.to_uppercase(), letters.as_str())
}

/// The title and the body of each other group's section. A group with one leader needs none.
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
