//! The learner's progress through a lesson.
//!
//! Each page has its own run, which starts paused at the page's time. The answer choices are sent to the source as
//! expectations. After a prediction, the run plays until the answer is known and the page's last event has been shown,
//! slowly enough for each caption to be read.

use std::sync::Arc;

use quorumscope_core::types::Time;
use quorumscope_figure::Panel;
use quorumscope_figure::pacing::MS_PER_WORD;
use quorumscope_lab::scenario::Scenario;

use super::progress::{self, PageResult};
use super::text;
use crate::debugger::model::StepAccess;
use crate::document::Document;
use crate::lessons::{self, Lesson, Page, Slide};
use crate::model::cursor::CursorLocation;
use crate::model::selection::Views;
use crate::model::{Action, Effect, Player, Preferences};
use crate::scene::motion::Micros;
use crate::source::{Expectation, Response};

/// A caption's display time in addition to that of its words, in milliseconds. The learner also follows the picture.
const CAPTION_BASE_MS: f64 = 700.0;

/// The ratio of the timeline's window to the duration of a page.
const WINDOW_RATIO: f64 = 1.8;

/// The minimum duration of a page when sizing the timeline window.
const MIN_WINDOW: Micros = Micros(40_000.0);

/// A time before the start of every run, which means that no choice has been evaluated yet.
const NOT_EVALUATED: Micros = Micros(-1.0);

/// The screen of a lesson.
pub struct LessonScreen {
    /// The player of the page's run.
    pub player: Player,
    /// The open page and the learner's prediction.
    pub state: LessonState,
}

/// The learner's current position in a lesson.
#[derive(Clone, Debug, PartialEq)]
pub struct LessonState {
    /// The lesson.
    pub lesson: Arc<Lesson>,
    /// The open page, from 0.
    pub page: usize,
    /// The learner's prediction.
    pub chosen: Option<usize>,
    /// The phase of the open page.
    pub phase: Phase,
    /// Whether the list of lessons covers the page.
    pub listing: bool,
    /// When each choice came true, in the run up to `evaluated_until`.
    met_at: Vec<Option<Time>>,
    evaluated_until: Micros,
}

/// The phase of a lesson page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The run waits for a prediction.
    AwaitingPrediction,
    /// The run is playing until the answer is known.
    Running,
    /// The run has given this answer; `None` if no choice came true.
    Answered(Option<usize>),
}

/// An action on the lesson stage.
#[derive(Clone, Debug, PartialEq)]
pub enum LessonAction {
    /// Open a page of a lesson.
    Open(Arc<Lesson>, usize),
    /// Predict this choice.
    Predict(usize),
    /// Advance from the question to the run, then to the answer, then to the next page.
    Forward,
    /// Back to the question, and from there to the page before.
    Back,
    /// Show or hide the list of lessons.
    List(bool),
    /// Continue in the laboratory at the current moment of the page's run.
    Leave,
}

impl LessonState {
    fn new(lesson: Arc<Lesson>, page: usize) -> Self {
        Self {
            lesson,
            page,
            chosen: None,
            phase: Phase::AwaitingPrediction,
            listing: false,
            met_at: Vec::new(),
            evaluated_until: NOT_EVALUATED,
        }
    }

    /// The scenario of the open page, named after the lesson and the page.
    pub(crate) fn scenario(&self) -> Document {
        Scenario { name: text::run_name(&self.lesson.file.name, self.page + 1), ..self.slide().scenario.clone() }.into()
    }

    /// Returns the text of the open page.
    #[must_use]
    pub fn page_text(&self) -> &Page {
        &self.lesson.file.pages[self.page]
    }

    /// The run of the open page.
    #[must_use]
    pub fn slide(&self) -> &Slide {
        &self.lesson.slides[self.page]
    }

    /// The built-in lesson after this one.
    #[must_use]
    pub fn next_lesson(&self) -> Option<Arc<Lesson>> {
        lessons::nth(self.lesson.number? + 1)
    }

    /// The answer, as far as the run is known, and the time at which the page stops.
    fn outcome(&self) -> (Option<usize>, Micros) {
        let (answer, end) = self.slide().outcome(self.met_at.iter().copied());
        (answer, Micros::from(end))
    }

    /// The number of captions up to a time.
    fn caption_count_at(&self, time: Micros) -> usize {
        self.slide().captions.partition_point(|(at, _)| Micros::from(*at) <= time)
    }

    /// The caption at a time. There is none after the page's end, where the lesson does not know the run.
    fn caption(&self, time: Micros) -> Option<&str> {
        let index = self.caption_count_at(time).checked_sub(1)?;
        let (_, text) = self.slide().captions.get(index)?;
        if self.phase == Phase::AwaitingPrediction {
            return None;
        }
        let (_, end) = self.outcome();
        if time <= end { Some(text) } else { None }
    }
}

/// Returns the first page of a lesson whose answer the learner has not seen.
fn first_unseen_page(progress: &str, lesson: &Lesson) -> Option<usize> {
    progress::results(progress, lesson).iter().position(|result| *result == PageResult::Unseen)
}

/// Returns the page at which a lesson resumes. A finished lesson restarts.
#[must_use]
pub fn resume_page(progress: &str, lesson: &Lesson) -> usize {
    first_unseen_page(progress, lesson).unwrap_or(0)
}

/// Returns the most recent lesson if it is unfinished, or else the next unfinished one.
pub(crate) fn next_unfinished(progress: &str) -> Option<Arc<Lesson>> {
    let recent_id = progress.rsplit(' ').next().and_then(|item| item.split('=').next());
    let first_index = lessons::BUILT_IN.iter().position(|lesson| Some(lesson.id) == recent_id).unwrap_or(0);
    (first_index..).map_while(lessons::nth).find(|lesson| first_unseen_page(progress, lesson).is_some())
}

impl LessonScreen {
    /// Creates the screen for a page that exists. [`Self::start`] requests its run.
    pub(crate) fn new(player: Player, lesson: Arc<Lesson>, page: usize) -> Self {
        Self { player, state: LessonState::new(lesson, page) }
    }

    /// The lesson's caption at the cursor. There is none until the page's run has opened.
    #[must_use]
    pub fn caption(&self) -> Option<&str> {
        if self.player.is_computing() {
            return None;
        }
        self.state.caption(self.player.run().cursor.time)
    }

    pub(crate) fn reduce(&mut self, action: Action, preferences: &Preferences) -> Vec<Effect> {
        match action {
            Action::Lesson(action) => return self.on_lesson_action(action, preferences),
            Action::Frame(elapsed_ms) => return self.play_frame(elapsed_ms),
            Action::Next if self.state.phase == Phase::Running => return self.go_to_next_caption(),
            Action::Back if self.state.phase == Phase::Running => return self.go_to_previous_caption(),
            // A lesson has no menu for a message, so playback need not pause.
            Action::Select(selection) => self.player.selection = selection,
            Action::Response(Response::Choices(choices)) => self.on_choices(&choices),
            action => return self.player.reduce(action),
        }
        Vec::new()
    }

    fn on_lesson_action(&mut self, action: LessonAction, preferences: &Preferences) -> Vec<Effect> {
        match action {
            LessonAction::List(listing) => self.show_list(listing),
            LessonAction::Forward | LessonAction::Back if self.state.listing => self.state.listing = false,
            LessonAction::Forward => return self.go_forward(preferences),
            LessonAction::Back => return self.go_back(),
            LessonAction::Predict(choice) => {
                let state = &mut self.state;
                if state.phase == Phase::AwaitingPrediction
                    && !state.listing
                    && choice < state.page_text().choices.len()
                {
                    state.chosen = Some(choice);
                    self.start_playback();
                }
            }
            // These may change the screen, so the model handles them.
            LessonAction::Open(..) | LessonAction::Leave => {}
        }
        Vec::new()
    }

    /// Shows or hides the list of lessons. Playback pauses behind it.
    pub(crate) fn show_list(&mut self, listing: bool) {
        self.state.listing = listing;
        if listing {
            self.player.playback.playing = false;
        }
    }

    pub(crate) fn open_page(&mut self, lesson: Arc<Lesson>, page: usize) -> Vec<Effect> {
        self.state = LessonState::new(lesson, page);
        self.start()
    }

    /// Requests the run of the open page.
    pub(crate) fn start(&mut self) -> Vec<Effect> {
        let slide = self.state.slide();
        let player = &mut self.player;
        player.views = match slide.show.picture {
            Panel::Lanes => Views::Lanes,
            Panel::Round => Views::Round,
            Panel::Cluster | Panel::Ring | Panel::Logs | Panel::Board | Panel::Timers => Views::Ring,
        };
        player.sheet = None;
        // The debugger would give away the answer.
        player.step_access = StepAccess::None;
        player.run_mut().choices.clone_from(&slide.choices);
        player.start(self.state.scenario(), Some(CursorLocation::at(Micros::from(slide.start))))
    }

    fn start_playback(&mut self) {
        self.state.phase = Phase::Running;
        self.player.playback.playing = true;
    }

    fn go_forward(&mut self, preferences: &Preferences) -> Vec<Effect> {
        let lesson = Arc::clone(&self.state.lesson);
        let next_page = self.state.page + 1;
        match self.state.phase {
            Phase::AwaitingPrediction => self.start_playback(),
            Phase::Running => {
                let (_, end) = self.state.outcome();
                // While the run opens, the cursor still belongs to the previous page.
                return if self.player.is_computing() {
                    self.player.seek_on_arrival(end)
                } else {
                    self.player.seek(end)
                };
            }
            Phase::Answered(_) if next_page < lesson.slides.len() => return self.open_page(lesson, next_page),
            Phase::Answered(_) => match self.state.next_lesson() {
                Some(next_lesson) => return self.open_page(next_lesson, 0),
                None if preferences.is_embedded => return self.open_page(lesson, 0),
                None => self.show_list(true),
            },
        }
        Vec::new()
    }

    fn go_back(&mut self) -> Vec<Effect> {
        let lesson = Arc::clone(&self.state.lesson);
        let page = self.state.page;
        if self.state.phase != Phase::AwaitingPrediction {
            return self.open_page(lesson, page);
        }
        if page > 0 {
            return self.open_page(lesson, page - 1);
        }
        let previous_number = lesson.number.and_then(|number| number.checked_sub(1));
        let Some(previous_lesson) = previous_number.and_then(lessons::nth) else { return Vec::new() };
        let last_page = previous_lesson.slides.len() - 1;
        self.open_page(previous_lesson, last_page)
    }

    /// Pauses at the next caption, or else shows the answer. The captions are a lesson's steps.
    fn go_to_next_caption(&mut self) -> Vec<Effect> {
        if self.player.is_computing() {
            return Vec::new();
        }
        let (_, end) = self.state.outcome();
        let next_index = self.state.caption_count_at(self.player.run().cursor.time);
        let next_caption = self.state.slide().captions.get(next_index);
        self.player.stop_playback();
        self.player.seek(next_caption.map_or(end, |(at, _)| Micros::from(*at).min(end)))
    }

    /// Pauses at the previous caption. Before the first one is the question.
    fn go_to_previous_caption(&mut self) -> Vec<Effect> {
        let now = self.player.run().cursor.time;
        let mut times = self.state.slide().captions.iter().map(|(at, _)| Micros::from(*at));
        match times.rfind(|at| *at < now) {
            Some(at) if !self.player.is_computing() => {
                self.player.stop_playback();
                self.player.seek(at)
            }
            Some(_) | None => self.go_back(),
        }
    }

    /// Stores which choices have come true in the known run.
    fn on_choices(&mut self, choices: &[Expectation]) {
        let run = self.player.run();
        // These are the choices of an earlier page.
        if run.pending_opens > 0 {
            return;
        }
        let met_at = |choice: &Expectation| if choice.held == Some(true) { choice.settled } else { None };
        self.state.met_at = choices.iter().map(met_at).collect();
        self.state.evaluated_until = run.cursor.known_until;
    }

    fn play_frame(&mut self, elapsed_ms: f64) -> Vec<Effect> {
        let Some(frame_ms) = self.player.begin_frame(elapsed_ms) else { return Vec::new() };
        let awaits_answer = self.state.phase == Phase::Running;
        let mut time = self.player.time_after(frame_ms, awaits_answer);
        if awaits_answer {
            time = self.limit_by_captions(time, frame_ms);
        }
        self.player.end_frame(time)
    }

    /// Limits a frame's step to `time`: the run stops at the page's end, and leaves time to read each caption.
    fn limit_by_captions(&self, time: Micros, elapsed_ms: f64) -> Micros {
        let now = self.player.run().cursor.time;
        let captions = &self.state.slide().captions;
        let next_index = self.state.caption_count_at(now);
        let current_caption = next_index.checked_sub(1).and_then(|index| captions.get(index));

        let limit = match (current_caption, captions.get(next_index)) {
            (Some((shown_at, text)), Some((next_at, _))) => {
                let word_count = text.split(' ').count();
                let reading_ms = CAPTION_BASE_MS + MS_PER_WORD * word_count as f64;
                let caption_end = Micros::from(*next_at);
                let duration = caption_end - Micros::from(*shown_at);
                (now + duration * elapsed_ms / reading_ms).min(caption_end)
            }
            (None, Some((next_at, _))) => Micros::from(*next_at),
            (_, None) => time,
        };
        let (_, end) = self.state.outcome();
        time.min(limit).min(end.max(now))
    }

    /// Reveals the answer once the cursor has reached the page's end, and records the result in `progress`.
    pub(crate) fn reveal_answer(&mut self, progress: &mut String) -> Vec<Effect> {
        let Self { player, state } = self;
        if state.phase != Phase::Running || player.is_computing() {
            return Vec::new();
        }
        let run = player.run();
        let (answer, end) = state.outcome();
        let end = if run.is_finished { end.min(run.cursor.known_until) } else { end };
        let now = run.cursor.time;
        let is_undecided = answer.is_none() && state.evaluated_until <= end && !run.is_finished;
        if now < end || is_undecided {
            return Vec::new();
        }

        let mut effects = vec![Effect::ShowAnswer];
        let result = match state.chosen {
            None => PageResult::Watched,
            prediction if prediction == answer => PageResult::Correct,
            Some(_) => PageResult::Wrong,
        };
        if let Some(updated) = progress::with_result(progress, &state.lesson, state.page, result) {
            effects.push(Effect::SaveProgress(updated.clone()));
            *progress = updated;
        }

        // The timeline shows this page, and a little of what follows.
        let start = Micros::from(state.slide().start);
        player.zoom.reset(Some((end - start).max(MIN_WINDOW) * WINDOW_RATIO));
        player.stop_playback();
        if now > end {
            player.seek_within_known(end);
        }
        player.step_access = StepAccess::All;
        state.phase = Phase::Answered(answer);
        effects
    }
}
