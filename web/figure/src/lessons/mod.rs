//! The built-in lessons, and the run and panels of each lesson page.
//!
//! `quorumscope_lesson` parses the file. This module parses each page's scenario, times and panels, so that errors
//! appear on loading and not in the middle of a lecture. `check` verifies a page's text against its run, and
//! `link` encodes a lesson in a URL. To add a lesson, write a file in `lessons/` and list it in [`BUILT_IN`].

mod check;
pub mod link;
mod names;
mod show;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{Expect, Scenario, When, parse_duration};
pub use quorumscope_lesson::{Error, Lesson as File, MAX_BYTES, Page, earliest_choice};
use quorumscope_lesson::{Script, SpannedString};

pub use check::PageCheck;
pub use show::{PageDisplay, Panels};

use crate::{catalogue, rich_text};

/// The end of a page's run. It leaves time to continue manually in the laboratory.
const RUN_END: Time = Time(600_000_000);

/// A lesson that ships with the web page.
#[derive(Debug)]
pub struct BuiltIn {
    /// The name in URLs and figures, which is also the file name.
    pub id: &'static str,
    /// The file's contents.
    pub text: &'static str,
    parsed: OnceLock<Arc<Lesson>>,
}

macro_rules! built_in {
    ($($id:literal),* $(,)?) => {
        [$(BuiltIn { id: $id, text: include_str!(concat!("../../lessons/", $id, ".toml")), parsed: OnceLock::new() }),*]
    };
}

/// The lessons, in the order in which they are taught. They count from 0.
pub static BUILT_IN: [BuiltIn; 20] = built_in![
    "why-agree",
    "first-election",
    "log-replication",
    "split-vote",
    "log-repair",
    "figure-8",
    "cut-off-leader",
    "higher-term",
    "stale-read",
    "snapshot",
    "membership-change",
    "paxos-single-decree",
    "pbft-normal-case",
    "pbft-view-change",
    "pbft-two-faced-primary",
    "pbft-checkpoints",
    "hotstuff-chain",
    "persistent-state",
    "safety-and-liveness",
    "pbft-new-view",
];

/// The built-in lesson of this number.
///
/// # Panics
/// Never: a test reads every built-in file.
#[must_use]
pub fn nth(number: usize) -> Option<Arc<Lesson>> {
    let entry = BUILT_IN.get(number)?;
    let read = || Lesson {
        number: Some(number),
        ..Lesson::read(entry.text).expect("built-in lessons are validated by a test")
    };
    Some(Arc::clone(entry.parsed.get_or_init(|| Arc::new(read()))))
}

/// The built-in lessons, in their order.
pub fn all() -> impl Iterator<Item = Arc<Lesson>> {
    (0..BUILT_IN.len()).filter_map(nth)
}

/// The built-in lesson of this id or alias.
#[must_use]
pub fn by_id(name: &str) -> Option<Arc<Lesson>> {
    let id = catalogue::resolve_alias(name);
    nth(BUILT_IN.iter().position(|entry| entry.id == id)?)
}

/// A lesson whose pages can all run.
#[derive(Debug)]
pub struct Lesson {
    /// The index among the built-in lessons; `None` for a custom lesson.
    pub number: Option<usize>,
    /// The parsed lesson file.
    pub file: File,
    /// The run of each page.
    pub slides: Vec<Slide>,
}

impl PartialEq for Lesson {
    fn eq(&self, other: &Self) -> bool {
        core::ptr::eq(self, other) || self.file.text == other.file.text
    }
}

/// The run and display settings of one page.
#[derive(Debug)]
pub struct Slide {
    /// The scenario, without expectations.
    pub scenario: Scenario,
    /// The choices, as `[[expect]]` tables for that scenario.
    pub choices: String,
    /// The time at which the run waits for the prediction.
    pub start: Time,
    /// The run plays at least up to this time.
    pub until: Time,
    /// No choice comes true after this time.
    pub deadline: Time,
    /// The time until which the answer must stay true, if the question is about a passing state.
    pub holds_until: Option<Time>,
    /// The captions, in chronological order.
    pub captions: Vec<(Time, String)>,
    /// The panels and details.
    pub show: PageDisplay,
    /// The choices, and then the events that have facts.
    claims: Vec<Expect>,
}

impl Lesson {
    /// Reads a lesson file.
    ///
    /// # Errors
    /// Returns the first error, with its line.
    pub fn read(text: &str) -> Result<Self, Error> {
        let file = File::read(text)?;
        let slides = file.pages.iter().map(|page| read_slide(&file, page)).collect::<Result<_, _>>()?;
        Ok(Self { number: None, file, slides })
    }

    /// The lesson's id, if it is built in.
    #[must_use]
    pub fn id(&self) -> Option<&'static str> {
        Some(BUILT_IN.get(self.number?)?.id)
    }
}

/// Returns the text of a built-in scenario, extended to `RUN_END` because a page may continue after its end.
fn built_in_scenario(name: &str) -> Result<String, String> {
    let entry = catalogue::find(name).map_err(|error| error.message)?;
    let mut text = String::new();
    for line in entry.toml.lines() {
        text.push_str(if line.starts_with("until = ") { "until = \"600s\"" } else { line });
        text.push('\n');
    }
    Ok(text)
}

fn read_time(file: &File, value: &SpannedString) -> Result<Time, Error> {
    let duration = parse_duration(&value.text).map_err(|message| file.error(value.offset, message))?;
    let time = Time(duration.0);
    if time > RUN_END {
        return Err(file.error(value.offset, "a page must end within 600 s"));
    }
    Ok(time)
}

/// Parses the scenario of `page`. Returns it without expectations, and the page's claims: its choices, and then its
/// events that have facts.
fn read_scenario(file: &File, page: &Page) -> Result<(Scenario, Vec<Expect>), Error> {
    let mut script = file.script(page, &built_in_scenario)?;
    let events_with_facts = page.events.iter().filter(|event| event.has_facts());
    let mut claim_count = 0;
    for claim in page.choices.iter().chain(events_with_facts) {
        script.push_expectation(claim);
        claim_count += 1;
    }

    let mut scenario = Scenario::from_toml(&script.text).map_err(|error| {
        let offset = error.line.map_or(0, |line| script.source_offset(line as usize));
        file.error(offset, error.message)
    })?;
    let claims = scenario.expect.split_off(scenario.expect.len().saturating_sub(claim_count));
    scenario.until = scenario.until.max(RUN_END);
    Ok((scenario, claims))
}

/// Returns the captions of `page` in chronological order.
fn read_captions(file: &File, page: &Page) -> Result<Vec<(Time, String)>, Error> {
    let mut captions: Vec<(Time, String)> = Vec::new();
    for event in &page.events {
        let Some(value) = &event.at else { continue };
        let at = read_time(file, value)?;
        if !event.statement.is_empty() {
            let position = captions.partition_point(|(other_time, _)| *other_time <= at);
            captions.insert(position, (at, event.statement.clone()));
        }
    }
    Ok(captions)
}

fn read_slide(file: &File, page: &Page) -> Result<Slide, Error> {
    let (scenario, claims) = read_scenario(file, page)?;

    let start = read_time(file, &page.at)?;
    let mut choices = Script::default();
    let mut deadline = start;
    for (choice, expect) in page.choices.iter().zip(&claims) {
        match expect.when {
            When::At(at) | When::By(at) if at >= start => deadline = deadline.max(at),
            When::At(_) | When::By(_) | When::Always => {
                return Err(file.error(
                    choice.offset,
                    "a choice needs an \"at\" or \"by\" time no earlier than the start of its page",
                ));
            }
        }
        choices.push_expectation(choice);
    }

    let captions = read_captions(file, page)?;
    let mut until = match &page.until {
        Some(value) => read_time(file, value)?,
        None => start,
    };
    if let Some((last_caption_time, _)) = captions.last() {
        until = until.max(*last_caption_time);
    }

    for value in [&page.text, &page.question, &page.explanation] {
        if let Some(name) = rich_text::parse(&value.text).unknown_terms.first() {
            return Err(file.error(value.offset, format!("the glossary has no term \"{name}\"; remove its brackets")));
        }
    }
    let holds_until = page.holds_until.as_ref().map(|value| read_time(file, value)).transpose()?;
    let show = PageDisplay::read(file, &page.show, scenario.protocol)?;
    Ok(Slide { scenario, choices: choices.text, start, until, deadline, holds_until, captions, show, claims })
}

impl Slide {
    /// The answer and the time at which the page stops. `choice_times` has each choice's time, if it has come true.
    pub fn outcome(&self, choice_times: impl IntoIterator<Item = Option<Time>>) -> (Option<usize>, Time) {
        let (answer, decided_at) = match earliest_choice(choice_times) {
            Some((choice, at)) => (Some(choice), at),
            None => (None, self.deadline),
        };
        (answer, decided_at.max(self.start).max(self.until))
    }
}
