//! The picker's search over the papers' runs, scenarios, lessons, challenges, rules, rule switches and the other pages.
//!
//! A result with the query as its name comes first, then the lessons on the topic, and then the other results that match
//! every word. If they are few, the closest others follow.
//! Case, punctuation and the spelling of compounds do not matter, so `nextIndex`,
//! `next index` and `nextindex` are the same query.

use quorumscope_core::rules::{Description, Rule};
use quorumscope_figure::{challenges, rich_text};
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_view::ProtocolExt as _;

use super::text;
use crate::lessons::{self, Lesson};
use crate::paper_figures;
use crate::scenarios::papers::{self, PAPER_RUNS};
use crate::scenarios::{self, BuiltInScenario};
use crate::share::link;

/// Words that a query may contain without a match.
const STOP_WORDS: &str = "a an and are be by can do does for happens how i if in is it its of on or paper section that the to what when why with";

/// The number of results up to which partial matches fill the list.
const MIN_RESULTS: usize = 8;

/// Search words for the situations that a rule guards against, which its own sentence does not name.
const SITUATION_KEYWORDS: [(Rule, &str); 8] = [
    (Rule::KeepMatchingSuffix, "AppendEntries reordered, delayed, duplicated or out of order; truncate"),
    (Rule::IgnoreStaleReplies, "reply or response reordered, delayed or out of order"),
    (Rule::LostStoreDoesNotVote, "restart with a blank, empty or wiped disk; data loss; amnesia"),
    (Rule::PersistVoteBeforeReply, "votedFor after a crash and restart; fsync"),
    (Rule::ExactlyOnce, "duplicated client request executed twice; idempotent"),
    (Rule::PbftQuorum, "2f+1 of 3f+1; smaller quorum"),
    (Rule::PbftTimerGrows, "view change stuck or failing; next primary faulty; liveness"),
    (Rule::PbftJoinViewChange, "view change stuck; replica alone; liveness"),
];

/// The topics of each lesson, separated by `|`. A lesson mentions many more, which do not raise its rank.
const LESSON_TOPICS: [(&str, &str); 20] = [
    ("why-agree", "consensus|replicated state machine"),
    ("first-election", "RequestVote|candidate|election timeout|majority vote"),
    ("split-vote", "randomized timeout|tie"),
    ("log-replication", "AppendEntries|commit index|committed entry"),
    ("cut-off-leader", "network partition|two leaders|minority"),
    ("higher-term", "pre-vote|disruptive server"),
    ("log-repair", "nextIndex|consistency check|log matching|conflicting entries"),
    ("figure-8", "commit entries from a previous term"),
    ("stale-read", "linearizable read|read index"),
    ("snapshot", "log compaction|InstallSnapshot"),
    ("membership-change", "joint consensus|reconfiguration|configuration change"),
    ("pbft-normal-case", "PBFT normal case|pre-prepare phase|commit phase|three phases|prepared|2f+1"),
    ("pbft-two-faced-primary", "Byzantine primary|equivocation|equivocating primary|3f+1"),
    ("pbft-view-change", "new-view|prepared certificate"),
    ("pbft-checkpoints", "stable checkpoint|watermarks|garbage collection|state transfer"),
    ("paxos-single-decree", "ballot|promise|acceptor"),
    ("hotstuff-chain", "quorum certificate|locked block"),
    ("persistent-state", "persistent state|stable storage|crash recovery|votedFor"),
    ("safety-and-liveness", "FLP impossibility|partial synchrony|system model|timing"),
    ("pbft-new-view", "null request|highest view"),
];

/// The prefix of a word that stands for a figure's number.
const FIGURE_PREFIX: &str = "figure#";

/// The destination of a search result.
#[derive(Clone)]
pub enum Target {
    /// A scenario to open.
    Scenario(&'static BuiltInScenario),
    /// A URL to follow.
    Link(String),
}

/// How well a result fits the query. Better ranks come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The query is the title.
    Name,
    /// The query is the part of the title before or after its colon, such as `Figure 7` or `log repair`.
    PartOfName,
    /// The result is a lesson on the query's topic.
    Lesson,
    /// The result only mentions the query's words.
    Mention,
}

/// A search result.
pub struct Hit {
    /// The heading under which the result is listed.
    pub group: &'static str,
    /// The displayed text.
    pub title: String,
    /// The destination.
    pub target: Target,
    rank: Rank,
}

impl Hit {
    /// The id of the result's element.
    pub fn id(&self) -> String {
        match &self.target {
            Target::Scenario(built_in) => format!("scenario-{}", built_in.id),
            Target::Link(url) => format!("link-{url}"),
        }
    }
}

/// A result that matches only some words of the query.
struct PartialMatch {
    /// Whether the result matches each word of the query.
    word_matches: Vec<bool>,
    hit: Hit,
}

/// Returns the results for a query, by rank and then group by group. An empty query lists all runs, and nothing else.
pub fn search(input: &str) -> Vec<Hit> {
    // The parts of a compound must be adjacent: `pre-vote` is not `previous` and `vote`.
    let mut query = tokenize(&input.to_lowercase().replace('-', "").replace(" + ", "+"));
    query.retain(|word| !STOP_WORDS.split(' ').any(|stop_word| stop_word == word));
    let query_name = comparable_name(input);
    let mut hits: Vec<Hit> = Vec::new();
    let mut partial_matches = Vec::new();
    // `default_rank` applies unless the query names the title.
    let mut add_if_matching = |group: &'static str, title: &str, keywords: &[&str], default_rank: Rank, target| {
        let words = tokenize(&format!("{title} {}", keywords.join(" ")));
        let word_matches: Vec<bool> = query.iter().map(|query_word| matches_word(&words, query_word)).collect();
        let rank = rank_of_title(title, &query_name).min(default_rank);
        if rank < Rank::Mention || !word_matches.contains(&false) {
            let position = hits.partition_point(|hit| hit.rank <= rank);
            hits.insert(position, Hit { group, title: title.into(), target, rank });
        } else if word_matches.contains(&true) {
            let hit = Hit { group: text::CLOSEST_MATCHES, title: format!("{title} ({group})"), target, rank };
            partial_matches.push(PartialMatch { word_matches, hit });
        }
    };

    for run in &PAPER_RUNS {
        let built_in = &run.scenario;
        add_if_matching(
            paper_figures::text::RUNS_HEADING,
            built_in.title,
            &[built_in.aliases, built_in.id, run.sections],
            Rank::Mention,
            Target::Scenario(built_in),
        );
    }
    for protocol in ProtocolName::ALL {
        for built_in in scenarios::without_papers().filter(|built_in| built_in.protocol() == protocol) {
            let group = protocol.presentation().title;
            add_if_matching(
                group,
                built_in.title,
                &[built_in.aliases, built_in.id, group],
                Rank::Mention,
                Target::Scenario(built_in),
            );
        }
    }
    if query.is_empty() {
        return hits;
    }

    for lesson in lessons::all() {
        let mut keywords = vec![text::LESSONS, &lesson.file.about, lesson.id().unwrap_or_default()];
        for page in &lesson.file.pages {
            keywords.push(&page.source.text);
        }
        let rank = if is_lesson_on(&lesson, &query) { Rank::Lesson } else { Rank::Mention };
        add_if_matching(
            text::LESSONS,
            &lesson.file.name,
            &keywords,
            rank,
            Target::Link(lessons::link::fragment(&lesson, 0)),
        );
    }

    for lesson in lessons::all() {
        for (index, page) in lesson.file.pages.iter().enumerate() {
            let number = index + 1;
            let title = format!("{}, page {number}: {}", lesson.file.name, rich_text::plain(&page.question.text));
            let target = Target::Link(format!("{}/{number}", lessons::link::fragment(&lesson, 0)));
            add_if_matching(
                text::QUESTIONS,
                &title,
                &[&page.text.text, &page.explanation.text, &page.source.text],
                Rank::Mention,
                target,
            );
        }
    }

    for challenge in challenges::all() {
        let url = challenges::link::fragment(&challenge, &[]);
        let keywords = [&challenge.file.about, challenge.scenario.protocol.name(), &url];
        add_if_matching(text::CHALLENGES, &challenge.file.name, &keywords, Rank::Mention, Target::Link(url.clone()));
    }

    for paper in [ProtocolName::Raft, ProtocolName::Pbft].into_iter().filter_map(ProtocolName::paper) {
        for handler in &paper.handlers {
            for rule in &handler.rules {
                let Some(run) = papers::by_rule(paper.protocol, rule) else { continue };
                let title = format!("{} · {} · {}", paper.protocol.presentation().title, handler.title, rule.title);
                let target = Target::Link(link::rule_fragment(run.scenario.id, &rule.name));
                add_if_matching(
                    text::PAPER_RULES,
                    &title,
                    &[&handler.source, &rule.operands.join(" "), &rule.why],
                    Rank::Mention,
                    target,
                );
            }
        }
    }

    for rule in ProtocolName::switchable_rules() {
        let Description { sentence, citation, .. } = *rule.description();
        let title = format!("{}: {sentence}", ProtocolName::best_for_rule(rule).presentation().title);
        let situation = match SITUATION_KEYWORDS.iter().find(|(listed_rule, _)| *listed_rule == rule) {
            Some((_, keywords)) => *keywords,
            None => "",
        };
        let rank = if comparable_name(rule.name()) == query_name { Rank::Name } else { Rank::Mention };
        add_if_matching(
            text::SWITCHES,
            &title,
            &[rule.name(), citation, situation, "rule"],
            rank,
            Target::Link(format!("#without={}", rule.name())),
        );
    }

    for (url, title, keywords) in text::PAGES {
        add_if_matching(text::OTHER_PAGES, title, &[keywords], Rank::Mention, Target::Link(url.into()));
    }

    let missing_count = MIN_RESULTS.saturating_sub(hits.len());
    hits.append(&mut closest_matches(partial_matches, query.len(), missing_count));
    hits
}

/// Reduces a name to its letters and digits, so that case, punctuation and the spelling of compounds do not matter.
fn comparable_name(name: &str) -> String {
    tokenize(name).concat()
}

/// Ranks a title against the query's [`comparable_name`].
fn rank_of_title(title: &str, query_name: &str) -> Rank {
    if comparable_name(title) == query_name {
        return Rank::Name;
    }
    let Some((label, topic)) = title.split_once(": ") else { return Rank::Mention };
    // A label such as `Raft Figure 7` begins with a protocol, which a query may omit. `PBFT` alone is not a name.
    let is_label = label.split_once(' ').is_some_and(|(_, figure)| {
        comparable_name(label) == query_name || (figure.starts_with("Figure") && comparable_name(figure) == query_name)
    });
    if is_label || comparable_name(topic) == query_name { Rank::PartOfName } else { Rank::Mention }
}

/// Whether the lesson's name or one of its topics has every word of the query.
fn is_lesson_on(lesson: &Lesson, query: &[String]) -> bool {
    let listed = LESSON_TOPICS.iter().find(|(id, _)| lesson.id() == Some(id));
    let topics = listed.map_or("", |(_, topics)| topics);
    topics.split('|').any(|topic| {
        let words = tokenize(&format!("{} {topic}", lesson.file.name));
        query.iter().all(|query_word| matches_word(&words, query_word))
    })
}

/// Returns the best `count` results. Rare words count more.
fn closest_matches(mut partial_matches: Vec<PartialMatch>, word_count: usize, count: usize) -> Vec<Hit> {
    /// Exceeds the number of results, so that every weight is positive.
    const CORPUS_SIZE: usize = 1_024;
    let mut weights = Vec::new();
    for word in 0..word_count {
        let frequency = partial_matches.iter().filter(|candidate| candidate.word_matches[word]).count();
        weights.push((CORPUS_SIZE / frequency.clamp(1, CORPUS_SIZE)).ilog2());
    }

    let score = |word_matches: &[bool]| {
        (0..word_count).filter(|word| word_matches[*word]).map(|word| weights[word]).sum::<u32>()
    };
    let mut best_hits = Vec::new();
    while best_hits.len() < count
        && let Some(index) =
            (0..partial_matches.len()).rev().max_by_key(|index| score(&partial_matches[*index].word_matches))
    {
        best_hits.push(partial_matches.remove(index).hit);
    }
    best_hits
}

/// Splits a text into lower-case words and numbers. `§5.4.2` and `2f+1` are each one number, and `Fig. 7` becomes
/// `figure#7`.
fn tokenize(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';
    for letter in text.chars() {
        let starts_camel_case_word = previous.is_ascii_lowercase() && letter.is_ascii_uppercase();
        let continues_formula = matches!((previous, letter), ('0'..='9', 'f') | ('f', '+'));
        if !continues_formula && (starts_camel_case_word || previous.is_alphabetic() != letter.is_alphabetic()) {
            spaced.push(' ');
        }
        let is_kept = letter.is_alphanumeric() || letter == '.' || continues_formula;
        spaced.push(if is_kept { letter.to_ascii_lowercase() } else { ' ' });
        previous = letter;
    }

    let mut words: Vec<String> = Vec::new();
    for word in spaced.split(' ').map(|word| word.trim_matches('.')).filter(|word| !word.is_empty()) {
        match words.last_mut() {
            Some(last) if is_number(word) && matches!(last.as_str(), "fig" | "figure") => {
                *last = format!("{FIGURE_PREFIX}{word}")
            }
            Some(_) | None => words.push(word.into()),
        }
    }
    words
}

/// Removes an inflection from a word, unless too little of the word would remain.
fn stem_of(word: &str) -> &str {
    const MIN_STEM_LENGTH: usize = 4;
    match ["s", "ed", "ing"].iter().find_map(|ending| word.strip_suffix(ending)) {
        Some(stem) if stem.len() >= MIN_STEM_LENGTH => stem,
        Some(_) | None => word,
    }
}

fn is_number(word: &str) -> bool {
    word.ends_with(|letter: char| letter.is_ascii_digit())
}

/// Whether `query_word` matches. A number must be complete, but includes its subsections. A word may be incomplete, be
/// inflected, or span several of `words`.
fn matches_word(words: &[String], query_word: &str) -> bool {
    if is_number(query_word) {
        let is_within = |word: &str| {
            word.strip_prefix(query_word).is_some_and(|suffix| suffix.is_empty() || suffix.starts_with('.'))
        };
        return words.iter().any(|word| is_within(word) || word.strip_prefix(FIGURE_PREFIX) == Some(query_word));
    }
    let stem = stem_of(query_word);
    let joined = words.concat();
    let mut start = 0;
    for word in words {
        if joined[start..].starts_with(stem) {
            return true;
        }
        start += word.len();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result_ids(input: &str) -> Vec<String> {
        search(input).iter().map(Hit::id).collect()
    }

    #[test]
    fn figures_and_topics_lead_to_their_runs() {
        for (queries, id) in [
            ("figure 7|Fig. 7|fig7|log repair|nextIndex|next index|nextindex|section 5.4.1", "raft-figure-7"),
            ("§5.4.2|previous terms|Figure 8 of the Raft paper|figure 8(d)", "raft-figure-8d"),
            ("figure 1|commit phase|preprepare", "pbft-figure-1"),
            ("C_old,new|figure 11", "raft-figure-11"),
            ("watermark|high water mark|§4.3", "pbft-checkpoint"),
            ("pre-vote|prevote", "one-way-cut"),
            ("network partition", "check-quorum"),
            ("equivocating", "pbft-two-faced-primary"),
            ("paxos livelock", "paxos-duelling-proposers"),
        ] {
            for input in queries.split('|') {
                let first_run = result_ids(input).into_iter().find(|result| result.starts_with("scenario-"));
                assert_eq!(first_run, Some(format!("scenario-{id}")), "{input}");
            }
        }
    }

    #[test]
    fn exact_names_come_first() {
        let mut names: Vec<String> = scenarios::all().map(|built_in| built_in.title.into()).collect();
        names.extend(lessons::all().map(|lesson| lesson.file.name.clone()));
        names.extend(challenges::all().map(|challenge| challenge.file.name.clone()));
        for name in names {
            assert_eq!(search(&name.to_lowercase())[0].title, name);
        }
        assert_eq!(result_ids("fig. 7")[0], "scenario-raft-figure-7");
        assert_eq!(result_ids("pbft.quorum")[0], "link-#without=pbft.quorum");
    }

    #[test]
    fn lesson_on_topic_follows_names() {
        assert!(lessons::all().all(|lesson| LESSON_TOPICS.iter().any(|(id, _)| lesson.id() == Some(id))));
        for (input, position, id) in [
            ("commit phase", 0, "pbft-normal-case"),
            ("2f + 1", 0, "pbft-normal-case"),
            ("watermark", 0, "pbft-checkpoints"),
            ("Network partition", 1, "cut-off-leader"),
            ("joint consensus", 2, "membership-change"),
        ] {
            assert_eq!(result_ids(input)[position], format!("link-#learn={id}"), "{input}");
        }
    }

    #[test]
    fn formula_matches_as_a_whole() {
        for hit in search("2f+1") {
            assert!(hit.title.contains("PBFT"), "{}", hit.title);
        }
    }

    #[test]
    fn search_covers_lessons_challenges_rules_and_pages() {
        for (input, url) in [
            ("§5.4.2", "#learn=figure-8"),
            ("figure 8", "#challenge=figure-8"),
            ("figure 8", "#without=raft.commit-own-term-only"),
            ("leaderCommit", "#scenario=raft-figure-6&rule=append.commit"),
            ("reset election timer", "#scenario=raft-figure-7&rule=vote.grant"),
            ("figure 2", "#scenario=raft-figure-7&rule=append.term"),
            ("Agent", "map.html"),
            ("etcd", "analysis.html"),
        ] {
            assert!(result_ids(input).iter().any(|id| id.starts_with(&format!("link-{url}"))), "{input}: {url}");
        }
    }

    #[test]
    fn questions_tolerate_extra_words() {
        for (input, url) in [
            ("What happens if AppendEntries RPCs arrive out of order?", "#without=raft.keep-matching-suffix"),
            ("Who gives way at once, please?", "#learn=higher-term/2"),
        ] {
            assert!(result_ids(input)[..3].contains(&format!("link-{url}")), "{input}");
        }
    }

    #[test]
    fn unknown_words_match_nothing() {
        for input in ["tendermint", "figure 70", "日志"] {
            assert!(result_ids(input).is_empty(), "{input}");
        }
        assert!(!result_ids("figure 5").contains(&"scenario-raft-figure-7".into()));
        assert_eq!(result_ids(" ").len(), scenarios::all().count());
    }
}
