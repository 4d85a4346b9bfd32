//! Applies the source's responses to the model.

use quorumscope_core::record::Command;
use quorumscope_core::types::Time;

use super::cursor::{Place, instant};
use super::playing::{AHEAD, Goal};
use super::{Effect, Model, Notice};
use crate::document::Document;
use crate::shared::Shared;
use crate::source::{Answer, Offers, Request};
use crate::words;

impl Model {
    pub(super) fn answered(&mut self, answer: Answer) -> Vec<Effect> {
        if !matches!(answer, Answer::Hunted(..)) && self.is_late(&answer) {
            return Vec::new();
        }
        match answer {
            Answer::Opened { scenario } => {
                if self.file.take().is_some() {
                    self.offers = Offers::SIMULATION;
                }
                self.void(scenario.as_str().into());
            }
            Answer::Records { records, known } => {
                self.cursor.push(records, known);
                return self.arrive();
            }
            Answer::Acted { at, scenario } => return self.acted(at, scenario.as_str().into()),
            Answer::Refused { reason } => {
                self.acting = None;
                if matches!(self.commanded.take(), Some(Command::Propose { .. })) {
                    self.pending.pop();
                }
                self.notice = Some(Notice { text: reason, bad: true, undo: false });
            }
            Answer::Failed { reason } => {
                self.playing = false;
                self.opening = None;
                self.notice = Some(Notice { text: reason, bad: true, undo: false });
            }
            Answer::Skipped { at, reason } => self.skipped.push((at, reason)),
            Answer::Detached { reason } => {
                self.halt();
                self.gone = true;
                self.offers = Offers::LIVE;
                self.pending.clear();
                self.notice = Some(Notice { text: reason, bad: true, undo: false });
            }
            Answer::Expectations(expectations) => self.expectations = Shared::new(expectations),
            Answer::Choices(choices) => self.judged(&choices),
            Answer::Finished { problem } => {
                self.finished = true;
                // If the goal lies after the end of the run, show the end.
                if matches!(self.goal, Some(Goal::Place(_))) {
                    self.goal = None;
                    self.opening = None;
                    self.cursor.seek(self.cursor.known, self.linger());
                }
                if let Some(text) = problem {
                    self.notice = Some(Notice { text, bad: true, undo: false });
                }
            }
            Answer::Hunted(number, reply) => return self.hunted(number, reply),
            Answer::Attached { offers } => self.offers = offers,
            // The comparison that this response belongs to has ended.
            Answer::Second { .. } => {}
        }
        Vec::new()
    }

    /// Whether a response belongs to an abandoned run. The source keeps sending those until the next run opens.
    fn is_late(&mut self, answer: &Answer) -> bool {
        let failed = matches!(answer, Answer::Failed { .. });
        let begins = failed || matches!(answer, Answer::Opened { .. });
        self.awaited = self.awaited.saturating_sub(u32::from(begins));
        let replaces_file = begins && self.goal.is_some();
        self.awaited > 0 && !failed || self.file.is_some() && !replaces_file
    }

    /// Discards all data of the previous run, and switches to this scenario.
    pub(super) fn void(&mut self, scenario: Document) {
        self.keep(scenario);
        self.finished = false;
        self.expectations = Shared::default();
        self.skipped.clear();
        self.pending.clear();
        self.cursor.clear();
    }

    /// Stores the source's current scenario, and caches the subscriptions that the panels often read.
    fn keep(&mut self, scenario: Document) {
        self.subscribed = Shared::new(scenario.subscribed());
        self.scenario = scenario;
    }

    pub(super) fn acted(&mut self, at: Time, scenario: Document) -> Vec<Effect> {
        if !self.offers.past {
            self.acting = None;
            if let Some(command) = self.commanded.take().filter(|_| !self.following) {
                let text = words::notice::done_now(&command, self.cursor.time);
                self.notice = Some(Notice { text, bad: false, undo: false });
            }
            return Vec::new();
        }
        self.skipped.retain(|(skipped, _)| *skipped <= at);
        self.crashed.retain(|(crashed, _)| *crashed <= at);
        self.pending.retain(|(asked, _)| *asked <= at);
        if let Some(past) = self.acting.take() {
            let marks = Shared::clone(&self.cursor.marks);
            if marks.marks.iter().any(|mark| mark.at > at) {
                self.notice = Some(Notice { text: words::notice::FUTURE_REPLACED.into(), bad: false, undo: true });
            }
            self.remember(past);
        }
        self.keep(scenario);
        self.finished = false;
        self.cursor.truncate_after(at);
        self.goal = Some(Goal::Place(Place { time: at.0 as f64, position: None }));
        self.asked = self.cursor.time + AHEAD;
        vec![Effect::Ask(Request::Until(instant(self.asked)))]
    }
}
