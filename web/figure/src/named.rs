//! The runs that a figure can request by name.
//!
//! A scenario is named by its id, and a lesson page as `id/page`. `build.rs` lists the pages, which
//! keeps the text of the lessons out of the engine.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{ScenarioError, ScenarioErrorKind, nearest};

use crate::draw::cluster::Details;
use crate::scenarios::{CLASSICS, OTHERS, papers};
use crate::script::read_time;

/// Better-known names for some ids.
const ALIASES: [(&str, &str); 4] = [
    ("leader-election", "first-election"),
    ("split-brain", "cut-off-leader"),
    ("leader-crash", "leader-lost"),
    ("quorum-loss", "three"),
];

/// A built-in scenario, or the run of a lesson page.
#[derive(Clone, Copy)]
pub(crate) struct NamedRun {
    id: &'static str,
    /// The page of the lesson, from 1; 0 for the scenario itself.
    page: usize,
    toml: &'static str,
    at_ms: u32,
    /// The times at which a page begins and ends; each may be empty.
    time_range: [&'static str; 2],
    /// The panels and details that a page names.
    show: &'static [&'static str],
}

const SCENARIO_COUNT: usize = CLASSICS.len() + OTHERS.len();

static SCENARIO_RUNS: [NamedRun; SCENARIO_COUNT] = {
    let mut runs = [NamedRun { id: "", page: 0, toml: "", at_ms: 0, time_range: [""; 2], show: &[] }; SCENARIO_COUNT];
    let mut index = 0;
    while index < SCENARIO_COUNT {
        let scenario = if index < CLASSICS.len() { &CLASSICS[index] } else { &OTHERS[index - CLASSICS.len()] };
        runs[index] = NamedRun {
            id: scenario.id,
            page: 0,
            toml: scenario.toml,
            at_ms: scenario.key_moment_ms,
            time_range: [""; 2],
            show: &[],
        };
        index += 1;
    }
    runs
};

static PAGES: &[NamedRun] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

impl NamedRun {
    pub fn source(&self) -> String {
        self.toml.into()
    }

    /// The run's key moment, if the catalogue has one.
    pub fn key_moment(&self) -> Option<Time> {
        if self.at_ms > 0 { Some(Time(u64::from(self.at_ms) * 1_000)) } else { None }
    }

    /// The cluster details, if the lesson page selects them.
    pub fn details(&self) -> Option<Details> {
        if self.show.is_empty() {
            return None;
        }
        Some(Details::for_lesson(|name| self.show.contains(&name)))
    }

    /// The start and end times of the lesson page.
    pub fn time_range(&self) -> [Option<Time>; 2] {
        self.time_range.map(|time| read_time(time).ok())
    }
}

/// The name of each page of a lesson.
pub fn pages() -> impl Iterator<Item = String> {
    PAGES.iter().map(|run| format!("{}/{}", run.id, run.page))
}

/// The name of each built-in scenario that a figure can request.
pub fn names() -> impl Iterator<Item = &'static str> {
    SCENARIO_RUNS.iter().map(|run| match ALIASES.iter().find(|(_, id)| *id == run.id) {
        Some((alias, _)) => *alias,
        None => run.id,
    })
}

/// The TOML text of a built-in scenario, or of a lesson's page named `id/page`.
///
/// # Errors
/// The name is unknown. The error suggests a similar one.
pub fn source_of(name: &str) -> Result<String, ScenarioError> {
    match papers::by_id(name) {
        Some(run) => Ok(run.scenario.toml.into()),
        None => find(name).map(NamedRun::source),
    }
}

/// The id of the built-in scenario with this better-known name. Any other name is returned unchanged.
#[must_use]
pub fn resolve_alias(name: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, id)| id)
}

pub(crate) fn find(name: &str) -> Result<&'static NamedRun, ScenarioError> {
    let (scenario_name, page) = name.split_once('/').unwrap_or((name, "0"));
    let id = resolve_alias(scenario_name);
    let matching_runs = || SCENARIO_RUNS.iter().chain(PAGES).filter(|run| run.id == id);
    if let Some(run) = matching_runs().find(|run| page.parse() == Ok(run.page)) {
        return Ok(run);
    }

    let last_page = matching_runs().map(|run| run.page).max();
    let hint = match (last_page, nearest(scenario_name, names())) {
        (Some(last @ 1..), _) => format!("its lesson has pages 1 to {last}, named like \"{scenario_name}/1\""),
        (_, Some(suggestion)) => format!("did you mean \"{suggestion}\"?"),
        (_, None) => "quorumscope figure --list prints the names".into(),
    };
    let error = ScenarioError::new(format!("no scenario is named \"{name}\"; {hint}"));
    Err(error.with_kind(ScenarioErrorKind::UnknownScenario))
}
