//! The learner's place in a lesson, and the check of each prediction against the run.
//!
//! A lesson is a scenario with pages (`lessons`). The moment at which a page
//! begins and the choices of its question go to the source as expectations. The
//! choice that comes true first in this run is the right answer: with another
//! seed, or after a change by hand, it may be another one. After a prediction the
//! run plays up to the moment that decides.

use super::cursor::{Place, instant};
use super::playing::{AHEAD, BEFORE_MS, Goal};
use super::selection::Sheet;
use super::{Effect, Model};
use crate::document::Document;
use crate::lessons::Page;
use crate::scenarios::{self, Built};
use crate::scene::motion::Micros;
use crate::source::{Expectation, Request};

/// The search for a page's start ends at this time, because a manual change may prevent that moment.
const LATEST: Micros = 20_000_000.0;

/// The learner's place in a lesson.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Lesson {
    /// The scenario with its pages.
    pub of: &'static Built,
    /// The open page.
    pub page: usize,
    /// The learner's prediction.
    pub chosen: Option<usize>,
    /// The run's answer.
    pub outcome: Outcome,
    /// Whether the panel was a sheet that gave way to the stage.
    gave_way: bool,
}

/// A run's answer to a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Not decided yet at the cursor.
    Open,
    /// This choice came true first.
    Came(usize),
    /// No choice came true. A manual change can cause this.
    None,
}

impl Lesson {
    pub(super) fn new(of: &'static Built, page: usize) -> Self {
        Self { of, page, chosen: None, outcome: Outcome::Open, gave_way: false }
    }

    /// The open page.
    #[must_use]
    pub fn shown(&self) -> &'static Page {
        &self.of.lesson[self.page]
    }

    /// The run that the open page belongs to.
    fn run(&self) -> Document {
        Document::from(format!("{}\n{}", self.of.toml, self.shown().with).as_str()).bare()
    }

    /// Whether a scenario describes that run, ignoring its expectations and its duration.
    pub(super) fn is_of(&self, scenario: &Document) -> bool {
        is_same(&self.run(), scenario)
    }

    /// The page's start, if it names one, and its choices, as expectations.
    fn expectations(&self) -> String {
        let Page { when, choices, .. } = self.shown();
        let moment = match when.chars().next() {
            None => None,
            Some('0'..='9') => Some(format!("at = '{when}'\ninvariant = 'any'")),
            Some(_) => Some((*when).to_owned()),
        };
        let all = moment.into_iter().chain(choices.iter().map(|(_, comes)| (*comes).to_owned()));
        all.map(|expected| format!("[[expect]]\n{expected}\n")).collect()
    }
}

/// Whether two scenarios describe the same run, ignoring their expectations and durations.
pub(super) fn is_same(one: &Document, other: &Document) -> bool {
    one.bare() == other.bare()
}

/// The lesson in which a scenario is taught.
pub(super) fn taught_in(scenario: &Document) -> Option<&'static Built> {
    scenarios::by_name(scenario.name()).filter(|built| !built.lesson.is_empty())
}

/// How many pages of a lesson were read; `progress` has `ID=PAGES` for each lesson that was begun.
#[must_use]
pub fn read(progress: &str, id: &str) -> usize {
    let pages = |word: &str| word.strip_prefix(id)?.strip_prefix('=')?.parse().ok();
    progress.split(' ').find_map(pages).unwrap_or(0)
}

/// The scenario that a visit resumes: the last read lesson or a later one with unread pages, or else the first scenario
/// after the lessons.
#[must_use]
pub fn next(progress: &str) -> &'static Built {
    // The most recently read lesson is last.
    let last = progress.rsplit(' ').next().and_then(|word| word.split('=').next()).unwrap_or_default();
    let from = scenarios::LESSONS.iter().position(|built| built.id == last).unwrap_or(0);
    let is_open = |built: &&Built| built.lesson.is_empty() || read(progress, built.id) < built.lesson.len();
    scenarios::all().skip(from).find(is_open).unwrap_or(&scenarios::LESSONS[0])
}

impl Model {
    /// The lesson of the current run.
    #[must_use]
    pub fn lesson(&self) -> Option<Lesson> {
        self.lesson.filter(|lesson| lesson.of.title == self.name())
    }

    /// The lesson of a run, at a page that has exactly this run. If the run was changed, for example by another seed,
    /// the current page stays.
    pub(super) fn lesson_of(&self, whole: &Document) -> Option<Lesson> {
        let of = taught_in(whole)?;
        let pages = core::iter::once(read(&self.progress, of.id)).chain(0..).take(of.lesson.len() + 1);
        let mut pages = pages.filter(|page| *page < of.lesson.len()).map(|page| Lesson::new(of, page));
        let same = self.lesson.filter(|lesson| lesson.of.id == of.id).map(|lesson| Lesson::new(of, lesson.page));
        pages.find(|lesson| lesson.is_of(whole)).or(same)
    }

    /// The choices of the question that is open, for a run of this scenario.
    pub(super) fn questions(&self, scenario: &Document) -> String {
        let lesson = self.lesson.filter(|lesson| lesson.of.title == scenario.name());
        lesson.map(|lesson| lesson.expectations()).unwrap_or_default()
    }

    /// Stores the results of the choices. Seeks to the page's start once the run has reached it.
    pub(super) fn asked_about(&mut self, mut answers: Vec<Expectation>) -> Vec<Effect> {
        let Some(lesson) = self.lesson else { return Vec::new() };
        let begins = (answers.len() > lesson.shown().choices.len()).then(|| answers.remove(0));
        self.choices = answers;
        if self.goal != Some(Goal::Page) {
            return Vec::new();
        }
        if let Some(at) = begins.and_then(|begins| begins.settled) {
            let time = (at.0 as f64 - self.speed.span(BEFORE_MS)).max(0.0);
            self.key = Some(time);
            self.goal = Some(Goal::Place(Place { time, position: None }));
            return self.arrive();
        }
        if self.cursor.known > LATEST {
            // The page's start does not occur in this run.
            self.goal = Some(Goal::FirstDeadline);
            return self.arrive();
        }
        self.asked = self.cursor.known + AHEAD;
        vec![Effect::Ask(Request::Until(instant(self.asked)))]
    }

    /// Opens a lesson where it was left.
    pub(super) fn resume(&mut self, of: &'static Built) -> Vec<Effect> {
        let read = read(&self.progress, of.id);
        self.turn(of, if read < of.lesson.len() { read } else { 0 })
    }

    /// Opens a page with its own run. After the last page, opens the next entry in the list.
    pub(super) fn turn(&mut self, of: &'static Built, page: usize) -> Vec<Effect> {
        let mut effects = Vec::new();
        if page > read(&self.progress, of.id) {
            let others = self.progress.split(' ').filter(|word| !word.starts_with(&format!("{}=", of.id)));
            self.progress = others.map(|word| format!("{word} ")).collect::<String>() + &format!("{}={page}", of.id);
            effects.push(Effect::KeepProgress(self.progress.clone()));
        }
        if page >= of.lesson.len() {
            effects.extend(self.open(Document::from(scenarios::after(of).toml).prolonged(), None));
            return effects;
        }
        // Turning a page leaves nothing to undo, unless the user has changed the run.
        let untouched = self.lesson().is_some_and(|lesson| lesson.is_of(&self.scenario));
        if !self.scenario.is_empty() && !untouched {
            self.remember(self.now());
        }
        let lesson = Lesson::new(of, page);
        let same = self.lesson.replace(lesson).is_some_and(|before| before.of.id == of.id);
        effects.extend(self.begin(lesson.run(), None));
        if same {
            // The stage keeps the old picture during the short computation.
            self.opening = None;
        }
        effects
    }

    /// Takes a prediction; the run plays until it is decided.
    pub(super) fn predict(&mut self, choice: usize) {
        let Some(lesson) = &mut self.lesson else { return };
        lesson.chosen = Some(choice);
        lesson.outcome = Outcome::Open;
        lesson.gave_way = self.sheet == Some(Sheet::Lesson);
        if lesson.gave_way {
            self.sheet = None;
        }
        self.playing = true;
    }

    /// Whether the learner has predicted something, and the run has not answered.
    pub(super) fn awaits_answer(&self) -> bool {
        self.lesson.is_some_and(|lesson| lesson.chosen.is_some() && lesson.outcome == Outcome::Open)
    }

    /// When the run decides the question that the learner has answered, and how; `None` while that is not known.
    fn decided(&self) -> Option<(Micros, Outcome)> {
        if !self.awaits_answer() {
            return None;
        }
        let settled = |place: usize| self.choices[place].settled.map(|at| at.0 as f64);
        let came = (0..self.choices.len()).filter(|place| self.choices[*place].held == Some(true));
        let first = came.filter_map(|place| Some((settled(place)?, Outcome::Came(place))));
        first.min_by(|one, other| one.0.total_cmp(&other.0)).or_else(|| {
            let last = (0..self.choices.len()).map(settled).collect::<Option<Vec<_>>>()?;
            Some((last.into_iter().reduce(f64::max)?, Outcome::None))
        })
    }

    /// Limits a time to the moment that decides the question.
    pub(super) fn up_to_decision(&self, time: Micros) -> Micros {
        self.decided().map_or(time, |(at, _)| time.min(at.max(self.cursor.time)))
    }

    /// Reveals the answer to a prediction once the cursor reaches the deciding moment.
    pub(super) fn reveal(&mut self) -> Option<Effect> {
        let (_, outcome) = self.decided().filter(|(at, _)| self.cursor.time >= *at)?;
        let lesson = self.lesson.as_mut()?;
        lesson.outcome = outcome;
        if lesson.gave_way {
            self.sheet = Some(Sheet::Lesson);
        }
        self.playing = false;
        Some(Effect::ShowAnswer)
    }
}
