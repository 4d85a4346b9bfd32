//! Which runs can a figure ask for by name?
//!
//! Each of `scenarios` by its id, and each page of a lesson as `id/page`. The table is made at compile time, which
//! keeps the text of the lessons out of the engine.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{ScenarioError, nearest};

use crate::scenarios::{LESSONS, OTHERS};
use crate::script::read_time;

/// Better-known names for some ids.
const ALIASES: [(&str, &str); 4] = [
    ("leader-election", "first-election"),
    ("split-brain", "cut-off-leader"),
    ("leader-crash", "leader-lost"),
    ("quorum-loss", "three"),
];

#[derive(Clone, Copy)]
pub(crate) struct Named {
    id: &'static str,
    /// The page of the lesson, from 1; 0 for the scenario itself.
    pub page: usize,
    toml: &'static str,
    with: &'static str,
    at_ms: u32,
    when: &'static str,
}

const COUNT: usize = {
    let (mut count, mut lesson) = (OTHERS.len(), 0);
    while lesson < LESSONS.len() {
        count += 1 + LESSONS[lesson].lesson.len();
        lesson += 1;
    }
    count
};

static RUNS: [Named; COUNT] = {
    let mut runs = [Named { id: "", page: 0, toml: "", with: "", at_ms: 0, when: "" }; COUNT];
    let (mut next, mut scenario, mut page) = (0, 0, 0);
    while next < COUNT {
        let built = if scenario < LESSONS.len() { &LESSONS[scenario] } else { &OTHERS[scenario - LESSONS.len()] };
        let (with, when) =
            if page == 0 { ("", "") } else { (built.lesson[page - 1].with, built.lesson[page - 1].when) };
        runs[next] = Named { id: built.id, page, toml: built.toml, with, at_ms: built.at, when };
        (scenario, page) = if page < built.lesson.len() { (scenario, page + 1) } else { (scenario + 1, 0) };
        next += 1;
    }
    runs
};

impl Named {
    pub fn text(&self) -> String {
        [self.toml, self.with].join("\n")
    }

    /// Its key moment, if the catalogue has one.
    pub fn key(&self) -> Option<Time> {
        read_time(self.when).ok().or((self.at_ms > 0).then_some(Time(u64::from(self.at_ms) * 1_000)))
    }
}

/// The name of each built-in scenario.
pub fn names() -> impl Iterator<Item = &'static str> {
    let name = |run: &Named| ALIASES.iter().find(|(_, id)| *id == run.id).map_or(run.id, |(alias, _)| alias);
    RUNS.iter().filter(|run| run.page == 0).map(name)
}

pub(crate) fn find(name: &str) -> Result<&'static Named, ScenarioError> {
    let (word, page) = name.split_once('/').unwrap_or((name, "0"));
    let id = ALIASES.iter().find(|(alias, _)| *alias == word).map_or(word, |(_, id)| id);
    let runs = || RUNS.iter().filter(|run| run.id == id);
    runs().find(|run| page.parse() == Ok(run.page)).ok_or_else(|| {
        let hint = match (runs().count(), nearest(word, names())) {
            (2.., _) => format!("its lesson has the pages 1 to {}", runs().count() - 1),
            (_, Some(near)) => format!("did you mean \"{near}\"?"),
            (_, None) => "quorumscope figure --list prints the names".into(),
        };
        ScenarioError::new(format!("no scenario is named \"{name}\"; {hint}"))
    })
}
