//! Lets a lesson call a node or a client by its name or by its ID.
//!
//! The checker compares texts after it has replaced each name with its ID on both sides.

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_lesson::Page;

/// Replaces each name that stands as a whole word. If several names begin at one place, the longest counts.
pub(super) fn with_ids(text: &str, names: &Names) -> String {
    let is_word_character = |character: char| character.is_ascii_alphanumeric();
    let mut replaced = String::new();
    let mut rest = text;
    let mut is_inside_word = false;
    while let Some(next) = rest.chars().next() {
        let begins_here = |(_, name): &(Endpoint, &str)| {
            rest.strip_prefix(name).is_some_and(|after| !after.starts_with(is_word_character))
        };
        match names.all_given().filter(begins_here).max_by_key(|(_, name)| name.len()) {
            Some((endpoint, name)) if !is_inside_word => {
                replaced.push_str(&endpoint.to_string());
                rest = &rest[name.len()..];
            }
            Some(_) | None => {
                replaced.push(next);
                rest = &rest[next.len_utf8()..];
                is_inside_word = is_word_character(next);
            }
        }
    }
    replaced
}

/// A copy of `page` whose prose and claims use IDs.
pub(super) fn page_with_ids(page: &Page, names: &Names) -> Page {
    let mut page = page.clone();
    let mut texts = vec![&mut page.text.text, &mut page.explanation.text];
    for claim in page.events.iter_mut().chain(&mut page.choices) {
        texts.extend(claim.texts_mut());
    }
    for text in texts {
        *text = with_ids(text, names);
    }
    page
}

/// The name for `word` if it is the ID of something that has one, or else `word`.
pub(super) fn display_word<'a>(word: &'a str, names: &'a Names) -> &'a str {
    names.all_given().find(|(endpoint, _)| endpoint.to_string() == word).map_or(word, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::NodeId;

    use super::*;

    #[test]
    fn only_whole_names_become_ids() {
        let nodes = (1..).map(NodeId).zip(["etcd-1", "etcd-12", "東京"].map(String::from)).collect();
        let names = Names { nodes, ..Names::default() };
        assert_eq!(
            with_ids("**etcd-1**, etcd-12's, etcd-13, my_xetcd-1 東京は", &names),
            "**n1**, n2's, etcd-13, my_xetcd-1 n3は"
        );
    }
}
