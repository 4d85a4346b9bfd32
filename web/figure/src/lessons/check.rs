//! Checks the text of each lesson page against its run.
//!
//! A choice must come true, and not before the page begins. Each event must occur before the page stops, so that the
//! learner can have seen it. Each name and number in the text must occur in an event or in the answer. An answer
//! with `by` must still hold after the run has played on, because the learner can play on too. An answer with `at`
//! describes only that instant.

use std::collections::BTreeMap;

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::scenario::{Expect, ExpectationResult, ProtocolName, Run, Scenario, When};
use quorumscope_lab::trace::{explanation, narrate};

use super::{Error, Lesson, Page, Slide, time};
use crate::MAX_RECORDS;
use crate::glossary::plain;

/// How long the check plays on after a page's last deadline or caption. It covers retries and several elections or view
/// changes at the default timeouts.
const PLAY_ON: TimeDelta = TimeDelta::from_secs(2);

/// The result of checking one page.
#[derive(Debug, Default)]
pub struct PageCheck {
    /// The choice that came true first.
    pub answer: Option<usize>,
    /// The time at which the page stops.
    pub end: Time,
    /// The run's events up to `end`.
    pub lines: Vec<(Time, String)>,
    /// The page's claims that the run does not support.
    pub problems: Vec<Error>,
}

fn met_at(result: &ExpectationResult) -> Option<Time> {
    result.settled.filter(|_| result.held == Some(true))
}

impl Lesson {
    /// Runs each page, and checks its text against the run.
    pub fn check(&self) -> impl Iterator<Item = PageCheck> {
        self.file.pages.iter().zip(&self.slides).map(|(page, slide)| self.check_page(page, slide))
    }

    fn check_page(&self, page: &Page, slide: &Slide) -> PageCheck {
        let failed = |message: String| PageCheck {
            problems: vec![self.file.error(page.at.offset, message)],
            ..PageCheck::default()
        };
        let choices = page.choices.len();
        // Append each choice again after the page's own claims, to evaluate it at a later instant.
        let later = (slide.deadline.max(slide.until) + PLAY_ON).min(slide.scenario.until);
        let again = slide.claims.iter().take(choices).map(|choice| Expect { when: When::At(later), ..choice.clone() });
        let expect = slide.claims.iter().cloned().chain(again).collect();
        let mut run = match Run::new(&Scenario { expect, ..slide.scenario.clone() }) {
            Ok(run) => run,
            Err(error) => return failed(error.message),
        };
        let outcome = |run: &Run| slide.outcome(run.expectations().iter().take(choices).map(met_at));
        let mut records = Vec::new();
        // An answer can only move the end to an earlier time.
        while let Some(next) = run.next_at().filter(|next| *next <= outcome(&run).1 && !run.finished()) {
            run.run_until(next);
            records.extend(run.take_records());
            if records.len() as u64 > MAX_RECORDS {
                return failed(format!("this page exceeds {MAX_RECORDS} records: end it earlier"));
            }
        }
        // A run evaluates an instant only when it advances past it.
        run.run_until(Time(outcome(&run).1.0 + 1));
        if let Some(error) = run.error() {
            return failed(error.to_string());
        }
        let (answer, end) = outcome(&run);
        let mut checked =
            PageCheck { answer, end, lines: lines(&records, slide.scenario.protocol), problems: Vec::new() };
        let mut report = |place: usize, message: String| checked.problems.push(self.file.error(place, message));

        match answer {
            None => report(page.question.offset, "none of the choices becomes true".into()),
            Some(answer) if run.expectations().get(answer).and_then(met_at) < Some(slide.start) => {
                report(page.choices[answer].offset, "this choice is already true before the page begins".into());
            }
            Some(answer) => page.unverified(answer).into_iter().for_each(|word| {
                report(word.offset, format!("no event of this page names \"{}\"; add one that does", word.text));
            }),
        }
        let backed = page.events.iter().filter(|event| event.has_facts());
        for (event, result) in backed.zip(run.expectations().iter().skip(choices)) {
            match result.held {
                Some(true) => {}
                Some(false) => report(event.offset, format!("this event does not occur: {}", result.detail)),
                None => report(event.offset, "this event has not occurred when the page stops".into()),
            }
        }
        let timed = || page.events.iter().filter_map(|event| Some((event, time(&self.file, event.at.as_ref()?).ok()?)));
        for (event, at) in timed() {
            let before = timed().map(|(_, other)| other).filter(|other| *other < at).max();
            let since = || checked.lines.iter().filter(|(time, _)| before < Some(*time) && *time <= at);
            for words in event.lines.iter().filter(|words| !since().any(|(_, line)| line.contains(*words))) {
                report(event.offset, format!("no line since the previous event contains \"{words}\""));
            }
        }
        if let Some(answer) = answer.filter(|answer| matches!(slide.claims[*answer].when, When::By(_))) {
            run.set_recording(false);
            run.run_until(Time(later.0 + 1));
            let result = &run.expectations()[slide.claims.len() + answer];
            if result.held == Some(false) {
                let message = format!(
                    "this answer does not stay true as the run continues: {}; use \"at\" if it describes one instant",
                    result.detail
                );
                report(page.choices[answer].offset, message);
            }
        }
        checked
    }
}

/// The sentences that `quorumscope trace show --reasons` prints.
fn lines(records: &[Record], protocol: ProtocolName) -> Vec<(Time, String)> {
    let by_id: BTreeMap<_, _> = records.iter().map(|record| (record.id, record)).collect();
    let lookup = |id| by_id.get(&id).copied();
    let is_told =
        |record: &&Record| matches!(record.body, Body::Noted(_)) || narrate::line(record, protocol, lookup).is_some();
    records
        .iter()
        .filter(is_told)
        .map(|record| (record.at, plain(&explanation::explain(record, protocol, lookup).sentence)))
        .collect()
}
