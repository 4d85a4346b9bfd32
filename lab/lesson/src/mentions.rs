//! Finds the names and numbers in a page's text that its events do not support.

use crate::markup::{self, Span};
use crate::{Page, SpannedString};

/// The nouns, singular and plural, that make the number after them a claim about the run.
const RUN_NOUNS: [(&str, &str); 8] = [
    ("term", "terms"),
    ("view", "views"),
    ("ballot", "ballots"),
    ("index", "indexes"),
    ("index", "indices"),
    ("entry", "entries"),
    ("slot", "slots"),
    ("instance", "instances"),
];

/// The units in which a scenario gives times.
const TIME_UNITS: [&str; 3] = ["ms", "us", "s"];

/// Other units, which make the number before them a duration. Each may have a plural `s`.
const DURATION_UNITS: [&str; 8] = ["millisecond", "second", "minute", "hour", "day", "week", "month", "year"];

impl Page {
    /// Returns all names and numbers in the page's text, captions and explanation that are not backed by an event or by
    /// the correct choice.
    #[must_use]
    pub fn unverified_words(&self, answer: usize) -> Vec<SpannedString> {
        let verified_words = self.verified_words(answer);
        self.search_prose(&|spans| {
            let text: String = spans.iter().map(|span| &*span.text).collect();
            numeric_words(&text).filter(|word| !verified_words.contains(word)).map(String::from).collect()
        })
    }

    /// Like [`unverified_words`](Self::unverified_words), but returns only claims about the run: IDs such as `n3`,
    /// numbers as in `term 2`, and times as in `at 300 ms`. Dates, durations, URLs and code are not such claims.
    /// `is_known_time` says whether the page supports a time, which it receives as `300ms`.
    #[must_use]
    pub fn unverified_claims(&self, answer: usize, is_known_time: &dyn Fn(&str) -> bool) -> Vec<SpannedString> {
        let verified_words = self.verified_words(answer);
        self.search_prose(&|spans| {
            let text = without_quotations(spans);
            let words: Vec<&str> = text.split_whitespace().collect();
            let names_and_numbers = numeric_words(&text).filter(|word| is_id(word)).chain(run_numbers(&words));
            let unverified = names_and_numbers.filter(|word| !verified_words.contains(word)).map(String::from);
            unverified.chain(run_times(&words).into_iter().filter(|time| !is_known_time(time))).collect()
        })
    }

    /// The names and numbers in the events and in choice `answer`.
    fn verified_words(&self, answer: usize) -> Vec<&str> {
        let mut words = Vec::new();
        for claim in self.events.iter().chain(self.choices.get(answer)) {
            for fact in &claim.expectation {
                words.extend(numeric_words(&fact.value));
            }
            for line in &claim.lines {
                words.extend(numeric_words(line));
            }
        }
        words
    }

    /// Applies `find` to the text, the explanation and each caption. Returns the first occurrence of each word.
    fn search_prose(&self, find: &dyn Fn(&[Span]) -> Vec<String>) -> Vec<SpannedString> {
        let prose = [&self.text, &self.explanation].map(|string| (&string.text, string.offset));
        let captions = self.events.iter().map(|event| (&event.statement, event.offset));
        let mut found: Vec<SpannedString> = Vec::new();
        for (text, offset) in prose.into_iter().chain(captions) {
            // With any term accepted, `[[term]] 2` reads as `term 2`.
            for word in find(&markup::parse(text, |_| Some(0)).spans) {
                if !found.iter().any(|listed| listed.text == word) {
                    found.push(SpannedString { text: word, offset });
                }
            }
        }
        found
    }
}

/// Joins `spans`, with a placeholder for each bare URL and each code span.
fn without_quotations(spans: &[Span]) -> String {
    let is_quotation = |span: &Span| span.code || span.href.as_ref() == Some(&span.text);
    spans.iter().map(|span| if is_quotation(span) { "…" } else { &*span.text }).collect()
}

/// Returns the words that contain a digit: numbers, and names such as `n4`.
fn numeric_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_alphanumeric())
        .filter(|word| word.bytes().any(|byte| byte.is_ascii_digit()))
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether `word` is the ID of a node or a client.
fn is_id(word: &str) -> bool {
    word.strip_prefix(['n', 'c']).is_some_and(is_number)
}

fn is_punctuation(character: char) -> bool {
    !character.is_alphanumeric() && character != '…'
}

/// Returns whether `word`, after any opening punctuation, is `expected`. A word that ends a clause is not.
fn leads_with(word: &str, expected: &str) -> bool {
    word.trim_start_matches(is_punctuation).eq_ignore_ascii_case(expected)
}

/// The word at `position` without closing punctuation. Empty after the last word.
fn word_at<'a>(words: &[&'a str], position: usize) -> &'a str {
    words.get(position).map_or("", |word| word.trim_end_matches(is_punctuation))
}

/// Returns the numbers in phrases such as `term 2`, `sequence number 4` and `entries 1, 2 and 3`.
fn run_numbers<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let mut numbers = Vec::new();
    // Whether a number may follow, and whether a list of them may.
    let mut expects_number = false;
    let mut is_list = false;
    for (position, word) in words.iter().enumerate() {
        let number = word_at(words, position);
        let unit = word_at(words, position + 1);
        let is_duration =
            number == *word && (TIME_UNITS.contains(&unit) || DURATION_UNITS.contains(&unit.trim_end_matches('s')));
        if expects_number && is_number(number) && !is_duration {
            numbers.push(number);
            expects_number = is_list && number == word.trim_end_matches(',');
        } else if !(expects_number && is_list && matches!(*word, "and" | "or" | "to")) {
            let follows_sequence = position > 0 && leads_with(words[position - 1], "sequence");
            let is_singular = RUN_NOUNS.iter().any(|(singular, _)| leads_with(word, singular));
            let is_plural = RUN_NOUNS.iter().any(|(_, plural)| leads_with(word, plural));
            is_list = is_plural || (follows_sequence && *word == "numbers");
            expects_number = is_list || is_singular || (follows_sequence && *word == "number");
        }
    }
    numbers
}

/// Returns the times in phrases such as `at 300 ms` and `at 1.5s`, without the space. Only a run has such instants.
fn run_times(words: &[&str]) -> Vec<String> {
    let is_decimal = |text: &str| text.split('.').all(is_number);
    let mut times = Vec::new();
    for (position, word) in words.iter().enumerate() {
        if !leads_with(word, "at") {
            continue;
        }
        let mut time = word_at(words, position + 1).to_owned();
        if is_decimal(&time) {
            time.push_str(word_at(words, position + 2));
        }
        if TIME_UNITS.iter().any(|unit| time.strip_suffix(unit).is_some_and(is_decimal)) {
            times.push(time);
        }
    }
    times
}
