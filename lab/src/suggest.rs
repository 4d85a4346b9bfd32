//! Suggestions for misspelled names.

use core::cmp::Reverse;

/// The known name that a misspelled one most likely means.
#[must_use]
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase();
    known
        .into_iter()
        .map(|name| {
            let lower = name.to_lowercase();
            // A matching prefix ranks above a short edit distance.
            let distance = strsim::damerau_levenshtein(&word, &lower);
            // A letter is left out more often than added.
            (!lower.starts_with(&word), distance, Reverse(name.len()), name)
        })
        .filter(|(differs, distance, _, name)| !differs || *distance <= name.len().max(word.len()) / 2)
        .min()
        .map(|(.., name)| name)
}

/// "unknown …; did you mean …?", or the list of known names.
#[must_use]
pub fn unknown<'a>(what: &str, word: &str, known: impl IntoIterator<Item = &'a str> + Clone) -> String {
    match nearest(word, known.clone()) {
        Some(name) => format!("unknown {what} \"{word}\"; did you mean \"{name}\"?"),
        None => {
            let known: Vec<&str> = known.into_iter().collect();
            format!("unknown {what} \"{word}\"; known: {}", known.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_name_is_found_and_nonsense_is_near_nothing() {
        assert_eq!(nearest("partion", ["partition", "heal", "propose"]), Some("partition"));
        assert_eq!(nearest("Leader", ["leader", "followers"]), Some("leader"));
        assert_eq!(nearest("nods", ["node", "nodes"]), Some("nodes"));
        assert_eq!(nearest("xyzzyxyzzy", ["heal"]), None);
    }
}
