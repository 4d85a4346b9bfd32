//! Groups messages by template as they arrive, in bounded memory.
//!
//! This is Drain (He, Zhu, Zheng and Lyu, ICWS 2017, §III). Words with a digit are masked. A message is compared with
//! the templates of the same length and first word, and joins the most similar one. Unlike in the paper, messages of
//! different levels or conditions never share a template, so a full disk cannot disappear behind a wildcard.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::condition::{self, Condition, Weight};
use super::line::{self, Message};
use crate::Level;

const WILDCARD: &str = "<*>";

/// The number of words compared, and the number of bytes kept of each.
const MAX_WORDS: usize = 24;
const MAX_WORD: usize = 60;

/// The share of equal words, in percent, from which a message joins a template.
const MIN_SIMILARITY: usize = 75;

/// The maximum number of templates per level and condition. Further messages share the template `<*>`.
const MAX_TEMPLATES: usize = 400;

/// The number of slots in the cache of recent messages.
const CACHE_SLOTS: usize = 4096;

pub(in crate::logs) struct Template {
    pub level: Level,
    pub condition: Option<&'static Condition>,
    pub is_about_consensus: bool,
    pub words: Vec<String>,
}

impl Template {
    pub fn weight(&self) -> Option<Weight> {
        self.condition.map(|condition| condition.weight)
    }

    /// Whether the message is fatal, or states an error that affects the member as a whole.
    pub fn is_blocking(&self) -> bool {
        self.level == Level::Fatal || self.weight() == Some(Weight::Blocking)
    }

    /// Returns a key that puts the most telling templates first: fatal ones, then those about consensus, then by level.
    pub fn rank(&self) -> Reverse<(bool, bool, Level)> {
        let is_relevant = self.level > Level::Info && self.is_about_consensus;
        Reverse((self.level == Level::Fatal, self.is_blocking() || is_relevant, self.level))
    }
}

/// A level, and the description of a condition.
type Class = (Level, Option<&'static str>);

#[derive(Default)]
pub(in crate::logs) struct Templates {
    pub all: Vec<Template>,
    /// The leaves of Drain's tree, by class, number of words and first word.
    leaves: BTreeMap<(Class, usize, String), Vec<usize>>,
    counts: BTreeMap<Class, usize>,
    /// Pairs of a [`fingerprint`] and its template. A repeated message needs no comparison.
    cache: Vec<Option<(u64, usize)>>,
}

impl Templates {
    /// Returns the index of the template for a message and its error.
    pub(super) fn find_or_add(&mut self, level: Level, message: Message) -> usize {
        self.cache.resize(CACHE_SLOTS, None);
        let hash = fingerprint(level, message);
        let slot = (hash >> 32) as usize % CACHE_SLOTS;
        if let Some((cached_hash, index)) = self.cache[slot]
            && cached_hash == hash
        {
            return index;
        }
        let message = message.with_error();
        let words: Vec<&str> = message.split_ascii_whitespace().take(MAX_WORDS).map(mask_variable_word).collect();
        let index = self.insert(level, condition::find_in_message(&message), &words);
        self.cache[slot] = Some((hash, index));
        index
    }

    fn insert(&mut self, level: Level, condition: Option<&'static Condition>, words: &[&str]) -> usize {
        let class = (level, condition.map(|condition| condition.description));
        let key = (class, words.len(), words.first().copied().unwrap_or_default().to_owned());
        let equal_words = |index: usize| self.all[index].words.iter().zip(words).filter(|(a, b)| a == b).count();
        let best_match = self.leaves.get(&key).into_iter().flatten().map(|&index| (equal_words(index), index)).max();
        if let Some((equal_count, index)) = best_match
            && 100 * equal_count >= MIN_SIMILARITY * words.len()
        {
            for (template_word, _) in self.all[index].words.iter_mut().zip(words).filter(|(a, b)| a != b) {
                WILDCARD.clone_into(template_word);
            }
            return index;
        }

        let count = self.counts.entry(class).or_default();
        if *count >= MAX_TEMPLATES && words != [WILDCARD] {
            return self.insert(level, condition, &[WILDCARD]);
        }
        *count += 1;
        self.leaves.entry(key).or_default().push(self.all.len());
        let is_about_consensus = line::is_about_consensus(&words.join(" "));
        self.all.push(Template {
            level,
            condition,
            is_about_consensus,
            words: words.iter().map(|&word| word.to_owned()).collect(),
        });
        self.all.len() - 1
    }
}

fn mask_variable_word(word: &str) -> &str {
    if word.len() > MAX_WORD || word.bytes().any(|byte| byte.is_ascii_digit()) { WILDCARD } else { word }
}

/// The FNV-1a hash of a message without its digits.
fn fingerprint(level: Level, message: Message) -> u64 {
    const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const FNV_PRIME: u64 = 0x0100_0000_01b3;

    let bytes = message.text.bytes().chain(message.error.bytes()).filter(|byte| !byte.is_ascii_digit());
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
    bytes.fold(step(FNV_OFFSET_BASIS, level as u8), step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_messages_share_a_template() {
        let mut templates = Templates::default();
        let messages = ["lease 7 of ann has expired", "lease 9f of bob has expired", "lease 7 was never granted here"];
        assert_eq!(messages.map(|message| templates.find_or_add(Level::Warning, Message::new(message))), [0, 0, 1]);
        assert_eq!(templates.all[0].words.join(" "), "lease <*> of <*> has expired");
    }

    #[test]
    fn distinct_messages_are_bounded_and_hide_no_condition() {
        let mut templates = Templates::default();
        for index in 0..3 * MAX_TEMPLATES {
            let word: String = index.to_string().bytes().map(|digit| char::from(digit - b'0' + b'a')).collect();
            templates.find_or_add(Level::Warning, Message::new(&word));
        }
        assert_eq!(templates.all.len(), MAX_TEMPLATES + 1);
        let index =
            templates.find_or_add(Level::Warning, Message { text: "write failed", error: "no space left on device" });
        assert_eq!(templates.all[index].words[0], "write");
    }
}
