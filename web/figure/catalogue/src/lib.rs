//! The built-in scenarios, and the names that open them.
//!
//! [`find`] resolves a name for every entry point: the page, figures, lesson files, the npm package and the command
//! line. A name is a scenario's id, an alias, or a lesson page as `id/page`.
//!
//! [`find`] reads only tables that are computed at compile time, so a wasm module that calls it embeds neither the
//! text of the lessons nor the commentary in [`scenarios`].

pub mod scenarios;

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{ScenarioError, ScenarioErrorKind, nearest, parse_duration};

use scenarios::papers::PAPER_RUNS;
use scenarios::{BuiltInScenario, CLASSICS, OTHERS};

/// Better-known names for some ids.
const ALIASES: [(&str, &str); 4] = [
    ("leader-election", "first-election"),
    ("split-brain", "cut-off-leader"),
    ("leader-crash", "leader-lost"),
    ("quorum-loss", "three"),
];

/// The maximum number of characters of an unknown name in an error message.
const MAX_QUOTED_CHARS: usize = 40;

/// A built-in scenario, or the run of a lesson page.
#[derive(Clone, Copy, Debug)]
pub struct NamedRun {
    /// The id of the scenario or the lesson.
    pub id: &'static str,
    /// The page of the lesson, from 1. `None` for a scenario.
    pub page: Option<usize>,
    /// The scenario file, with its captions as `#:` comments.
    pub toml: &'static str,
    /// The panels and details that a lesson page names.
    pub show: &'static [&'static str],
    /// The view of a paper's figure, named as in share links. `None` if the run is not from a paper.
    pub paper_view: Option<&'static str>,
    key_moment_ms: u32,
    /// The times at which a page begins and ends; each may be empty.
    time_range: [&'static str; 2],
}

const SCENARIO_COUNT: usize = CLASSICS.len() + OTHERS.len() + PAPER_RUNS.len();

static SCENARIO_RUNS: [NamedRun; SCENARIO_COUNT] = {
    let mut runs = [NamedRun::from_scenario(&CLASSICS[0], None); SCENARIO_COUNT];
    let first_paper = CLASSICS.len() + OTHERS.len();
    let mut index = 0;
    while index < SCENARIO_COUNT {
        runs[index] = if index < CLASSICS.len() {
            NamedRun::from_scenario(&CLASSICS[index], None)
        } else if index < first_paper {
            NamedRun::from_scenario(&OTHERS[index - CLASSICS.len()], None)
        } else {
            let paper_run = &PAPER_RUNS[index - first_paper];
            NamedRun::from_scenario(&paper_run.scenario, Some(paper_run.view))
        };
        index += 1;
    }
    runs
};

static PAGES: &[NamedRun] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

static CHALLENGE_IDS: &[&str] = include!(concat!(env!("OUT_DIR"), "/challenges.rs"));

impl NamedRun {
    const fn from_scenario(scenario: &BuiltInScenario, paper_view: Option<&'static str>) -> Self {
        let &BuiltInScenario { id, toml, key_moment_ms, .. } = scenario;
        Self { id, page: None, toml, show: &[], paper_view, key_moment_ms, time_range: [""; 2] }
    }

    /// The time of the scenario's key event, or of the state that a paper's figure shows.
    #[must_use]
    pub fn key_moment(&self) -> Option<Time> {
        if self.key_moment_ms > 0 { Some(Time(u64::from(self.key_moment_ms) * 1_000)) } else { None }
    }

    /// The start and end times of the lesson page, if it sets them.
    #[must_use]
    pub fn time_range(&self) -> [Option<Time>; 2] {
        self.time_range.map(|time| parse_duration(time).ok().map(|since_start| Time(since_start.0)))
    }
}

/// The better-known name of each built-in scenario, in the order of [`scenarios::all`].
pub fn names() -> impl Iterator<Item = &'static str> {
    SCENARIO_RUNS.iter().map(|run| match ALIASES.iter().find(|(_, id)| *id == run.id) {
        Some((alias, _)) => *alias,
        None => run.id,
    })
}

/// The name of each page of a lesson.
pub fn pages() -> impl Iterator<Item = String> {
    PAGES.iter().filter_map(|run| Some(format!("{}/{}", run.id, run.page?)))
}

/// Every id, alias and lesson page.
pub fn all_names() -> impl Iterator<Item = String> {
    let ids = SCENARIO_RUNS.iter().map(|run| run.id);
    let aliases = ALIASES.iter().map(|(alias, _)| *alias);
    ids.chain(aliases).map(String::from).chain(pages())
}

/// Returns the name in `source`, without the whitespace around it. Returns `None` if `source` is blank or TOML.
#[must_use]
pub fn as_name(source: &str) -> Option<&str> {
    let name = source.trim();
    if name.is_empty() || name.contains(['=', '#', '[', '\n']) { None } else { Some(name) }
}

/// The id of the built-in scenario or lesson with this better-known name. Any other name is returned unchanged.
#[must_use]
pub fn resolve_alias(name: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, id)| id)
}

/// Returns whether `name` is the id or the alias of a built-in lesson.
#[must_use]
pub fn is_lesson(name: &str) -> bool {
    page_count(name) > 0
}

/// Returns whether `name` is the id of a built-in challenge.
#[must_use]
pub fn is_challenge(name: &str) -> bool {
    CHALLENGE_IDS.contains(&name)
}

fn page_count(lesson: &str) -> usize {
    let id = resolve_alias(lesson);
    PAGES.iter().filter(|run| run.id == id).count()
}

/// Looks up a scenario by its id or alias, or a lesson page as `id/page`.
///
/// # Errors
/// `ScenarioErrorKind::UnknownScenario`. The message says if the name is a lesson or a challenge, or else suggests a
/// similar name.
pub fn find(name: &str) -> Result<&'static NamedRun, ScenarioError> {
    let found = match name.split_once('/') {
        Some((lesson, page)) => {
            let id = resolve_alias(lesson);
            PAGES.iter().find(|run| run.id == id && run.page == page.parse().ok())
        }
        None => {
            let id = resolve_alias(name);
            SCENARIO_RUNS.iter().find(|run| run.id == id)
        }
    };
    found.ok_or_else(|| unknown_name(name))
}

/// The TOML text of the run that [`find`] returns.
///
/// # Errors
/// As for [`find`].
pub fn source_of(name: &str) -> Result<String, ScenarioError> {
    Ok(find(name)?.toml.into())
}

fn unknown_name(name: &str) -> ScenarioError {
    let name: String = name.chars().take(MAX_QUOTED_CHARS).collect();
    let stem = name.split('/').next().unwrap_or_default();
    let hint = if is_lesson(stem) {
        format!("the lesson \"{stem}\" has the pages \"{stem}/1\" to \"{stem}/{}\"", page_count(stem))
    } else if is_challenge(&name) {
        "that is the name of a challenge".into()
    } else if let Some(suggestion) = nearest(stem, names().chain(ALIASES.map(|(_, id)| id))) {
        format!("did you mean \"{suggestion}\"?")
    } else {
        "quorumscope figure --list prints the names".into()
    };
    let error = ScenarioError::new(format!("no scenario is named \"{name}\"; {hint}"));
    error.with_kind(ScenarioErrorKind::UnknownScenario)
}

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::{Run, Scenario};

    use super::*;

    /// The command line and the npm package run a name's file as it is, so a page's file must reach the page's times.
    #[test]
    fn every_name_starts_a_run() {
        for name in all_names() {
            let named_run = find(&name).expect(&name);
            let scenario = Scenario::from_toml(named_run.toml).expect(&name);
            assert!(Run::new(&scenario).is_ok(), "{name}");
            assert!(named_run.time_range().iter().flatten().all(|time| *time <= scenario.until), "{name}");
        }
    }

    #[test]
    fn names_follow_the_scenario_tables() {
        let found: Vec<_> = names().map(|name| find(name).expect(name).toml).collect();
        assert_eq!(found, scenarios::all().map(|scenario| scenario.toml).collect::<Vec<_>>());
    }

    #[test]
    fn unknown_name_gets_true_advice() {
        for (name, advice) in [
            ("raft-figur-7", "did you mean \"raft-figure-7\"?"),
            ("cut-of-leader", "did you mean \"cut-off-leader\"?"),
            ("raft-figure-7/1", "did you mean \"raft-figure-7\"?"),
            ("figure-8", "has the pages \"figure-8/1\" to \"figure-8/4\""),
            ("split-brain/0", "has the pages \"split-brain/1\" to \"split-brain/4\""),
            ("split-brain/x", "has the pages \"split-brain/1\" to \"split-brain/4\""),
            ("sell-twice", "that is the name of a challenge"),
            (&"ü".repeat(10_000), "quorumscope figure --list prints the names"),
        ] {
            let error = find(name).expect_err(name);
            assert!(error.message.ends_with(advice) && error.message.len() < 200, "{error}");
        }
    }
}
