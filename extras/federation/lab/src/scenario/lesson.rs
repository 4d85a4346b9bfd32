//! Converts a lesson file into a scenario.
//!
//! All pages of a map lesson share one run, which pauses at each page's time. Choices become questions, and events
//! become expectations.

use quorumscope_lesson::{Lesson, Page};
use toml::Spanned;

use super::read::{ParseError, ParseResult, build_scenario, parse, parse_time};
use super::{Question, Scenario, TICK};

pub(super) fn read(text: &str) -> ParseResult<Scenario> {
    let to_parse_error = |error: quorumscope_lesson::Error| ParseError(error.offset, error.message);
    let lesson = Lesson::read(text).map_err(to_parse_error)?;
    if let Some(offset) = lesson.pages.iter().find_map(unsupported_key_offset) {
        return Err(ParseError(
            offset,
            "pages of a map lesson share one run and cannot use with, until, holds_until, show or line".into(),
        ));
    }

    let built_in =
        |_: &str| Err("the map has no built-in scenarios: define the cluster and its steps in this file".into());
    let mut script = lesson.script(&lesson.pages[0], &built_in).map_err(to_parse_error)?;
    let events = lesson.pages.iter().flat_map(|page| &page.events);
    let all_choices = lesson.pages.iter().flat_map(|page| &page.choices);
    for claim in events.chain(all_choices.clone()) {
        script.push_expectation(claim);
    }

    // An error's offset is in the generated script, so translate it to the lesson file.
    let mut scenario =
        parse(&script.text).and_then(|file| build_scenario(&file)).map_err(|ParseError(offset, message)| {
            let line = script.text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
            ParseError(script.source_offset(line), message)
        })?;

    // The expectations of the choices come last, and belong to the questions.
    let first_choice = scenario.expectations.len().saturating_sub(all_choices.count());
    let mut expectations = scenario.expectations.split_off(first_choice).into_iter();
    for page in &lesson.pages {
        let asked_at = parse_time(&Spanned::new(page.at.offset..page.at.offset, page.at.text.clone()))?;
        if scenario.questions.last().is_some_and(|previous| previous.at > asked_at) {
            return Err(ParseError(page.at.offset, "this time must be later than the previous page's".into()));
        }
        let mut choices = Vec::new();
        for (choice, mut expectation) in page.choices.iter().zip(&mut expectations) {
            if expectation.by <= asked_at {
                return Err(ParseError(choice.offset, "this time must be later than the question's".into()));
            }
            expectation.from = expectation.from.max(asked_at + TICK);
            choices.push(expectation);
        }
        scenario.questions.push(Question { at: asked_at, page: page.clone(), choices });
    }
    Ok(scenario)
}

/// Returns the byte offset of a key that laboratory lessons support but map lessons do not.
fn unsupported_key_offset(page: &Page) -> Option<usize> {
    if let Some(offset) = page.first_override() {
        return Some(offset);
    }
    if let Some(value) = page.until.as_ref().or(page.holds_until.as_ref()).or(page.show.first()) {
        return Some(value.offset);
    }
    page.events.iter().find(|event| !event.lines.is_empty()).map(|event| event.offset)
}
