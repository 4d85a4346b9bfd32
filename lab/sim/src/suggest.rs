//! Suggestions for misspelled names.

use core::cmp::Reverse;

/// A name that resembles no other, so that its error lists all valid names.
pub(crate) const LIST_ALL_QUERY: &str = "?";

/// The most keys that an error lists, unless the unknown key is [`LIST_ALL_QUERY`].
const MAX_LISTED_KEYS: usize = 8;

/// Returns the known name closest to the misspelled `word`, or `None` if none is close enough.
#[must_use]
pub fn nearest<'a>(word: &str, known_names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase();
    let candidates = known_names.into_iter().filter_map(|name| {
        let lowercase_name = name.to_lowercase();
        let is_prefix = lowercase_name.starts_with(&word);
        let distance = strsim::damerau_levenshtein(&word, &lowercase_name);
        let max_distance = name.chars().count().max(word.chars().count()) / 2;
        if !is_prefix && distance > max_distance {
            return None;
        }
        // A matching prefix ranks above a short edit distance.
        // Break ties in favour of the longer name: typos omit a letter more often than they add one.
        let rank = (!is_prefix, distance, Reverse(name.len()));
        Some((rank, name))
    });
    candidates.min().map(|(_, name)| name)
}

/// Builds an "unknown …; did you mean …?" message. Lists all known names if none is close to `word`.
#[must_use]
pub fn unknown<'a>(noun: &str, word: &str, known_names: impl IntoIterator<Item = &'a str> + Clone) -> String {
    match nearest(word, known_names.clone()) {
        Some(name) => format!("unknown {noun} \"{word}\"; did you mean \"{name}\"?"),
        None => {
            let known_names: Vec<&str> = known_names.into_iter().collect();
            format!("unknown {noun} \"{word}\"; known: {}", known_names.join(", "))
        }
    }
}

/// Like [`unknown`], but names the nearest key instead of a long list.
pub(crate) fn unknown_key(word: &str, known_names: Vec<&str>) -> String {
    if word == LIST_ALL_QUERY || known_names.len() <= MAX_LISTED_KEYS || nearest(word, known_names.clone()).is_some() {
        return unknown("key", word, known_names);
    }
    let name = known_names.into_iter().min_by_key(|name| strsim::damerau_levenshtein(word, name)).unwrap_or_default();
    format!("unknown key \"{word}\"; the nearest is \"{name}\", and the key \"{LIST_ALL_QUERY}\" lists all")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_corrects_typos_and_ignores_unrelated_words() {
        assert_eq!(nearest("partion", ["partition", "heal", "propose"]), Some("partition"));
        assert_eq!(nearest("Leader", ["leader", "followers"]), Some("leader"));
        assert_eq!(nearest("nods", ["node", "nodes"]), Some("nodes"));
        assert_eq!(nearest("xyzzyxyzzy", ["heal"]), None);
    }
}
