//! Converts a lesson file into a scenario.
//!
//! All pages of a map lesson share one run, which pauses at each page's time. Choices become questions, and events
//! become expectations.

use quorumscope_lesson::{Claim, Lesson, Page};
use toml::Spanned;

use super::read::{ParseError, ParseResult, parse, scenario, time};
use super::{Question, Scenario, TICK};

pub(super) fn read(text: &str) -> ParseResult<Scenario> {
    let wrong = |error: quorumscope_lesson::Error| ParseError(error.offset, error.message);
    let lesson = Lesson::read(text).map_err(wrong)?;
    if let Some(location) = lesson.pages.iter().find_map(unsupported) {
        return Err(ParseError(
            location,
            "pages of a map lesson share one run and cannot use with, until, holds_until, show or line".into(),
        ));
    }
    let built_in =
        |_: &str| Err("the map has no built-in scenarios: define the cluster and its steps in this file".into());
    let mut script = lesson.script(&lesson.pages[0], &built_in).map_err(wrong)?;
    let choices = || lesson.pages.iter().flat_map(|page| &page.choices);
    lesson.pages.iter().flat_map(|page| &page.events).chain(choices()).for_each(|claim| script.expect(claim));
    let mut scenario = parse(&script.text).and_then(|file| scenario(&file)).map_err(|ParseError(at, message)| {
        let line = script.text.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1;
        ParseError(script.offset(line), message)
    })?;
    let first = scenario.expectations.len().saturating_sub(choices().count());
    let mut expectations = scenario.expectations.split_off(first).into_iter();
    for page in &lesson.pages {
        let at = time(&Spanned::new(page.at.offset..page.at.offset, page.at.text.clone()))?;
        if scenario.questions.last().is_some_and(|before| before.at > at) {
            return Err(ParseError(page.at.offset, "this time must be later than the previous page's".into()));
        }
        let mut choices = Vec::new();
        for (choice, mut expectation) in page.choices.iter().zip(&mut expectations) {
            if expectation.by <= at {
                return Err(ParseError(choice.offset, "this time must be later than the question's".into()));
            }
            expectation.from = expectation.from.max(at + TICK);
            choices.push(expectation);
        }
        scenario.questions.push(Question { at, page: page.clone(), choices });
    }
    Ok(scenario)
}

/// Returns the byte offset of a key that laboratory lessons support but map lessons do not.
fn unsupported(page: &Page) -> Option<usize> {
    let word = page.until.as_ref().or(page.holds_until.as_ref()).or(page.show.first()).map(|word| word.offset);
    let line = |event: &Claim| (!event.lines.is_empty()).then_some(event.offset);
    page.first_override().or(word).or_else(|| page.events.iter().find_map(line))
}
