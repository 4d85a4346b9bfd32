//! What does the page know, and how does it change?
//!
//! [`Model::update`] is the only reducer. It takes an action and returns effects, so all logic runs in native tests.
//! The components draw the model and send actions, and the application executes the effects. `playing` handles time and
//! the cursor, `edits` changes to the run and undo, `answers` the source's replies, `reading` the components' queries,
//! and `lesson` the learner's questions.

use quorumscope_core::record::Command;
use quorumscope_core::types::{NodeId, Time};

use crate::document::Document;
use crate::scene::lanes;
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::source::file::Trace;
use crate::source::{Answer, Expectation, Offers, Request};
use crate::words;

mod answers;
pub mod cursor;
mod edits;
pub mod hint;
pub mod insight;
pub mod lesson;
#[cfg(test)]
mod lesson_tests;
#[cfg(test)]
mod moment_tests;
mod playing;
mod reading;
pub mod search;
pub mod selection;
pub use quorumscope_figure::speed;
#[cfg(test)]
mod tests;

use cursor::{Cursor, Place};
use edits::Past;
use insight::Insight;
use lesson::Lesson;
use playing::Goal;
use search::Search;
use selection::{Selection, Sheet, Tool, Views};
use speed::Speed;

/// Everything the page knows.
pub struct Model {
    /// The records and the cursor on them.
    pub cursor: Cursor,
    /// What the source can do.
    pub offers: Offers,
    /// The scenario, with what was done by hand as steps of it.
    pub scenario: Document,
    /// The file that the records come from, where they do not come from a source.
    pub file: Option<String>,
    /// The names of all that edges are asked to hold in it.
    pub subscribed: Shared<Vec<String>>,
    /// The results of the scenario's expectations.
    pub expectations: Shared<Vec<Expectation>>,
    /// Whether time passes.
    pub playing: bool,
    /// How fast.
    pub speed: Speed,
    /// Whether the cursor stays at the end of a live stream.
    pub following: bool,
    /// What the inspector shows.
    pub selection: Option<Selection>,
    /// What is said about it.
    pub insight: Shared<Insight>,
    /// Counts the runs that were opened: what is typed beside one does not stay beside the next.
    pub run: u32,
    /// What is looked for, while the field for it is open.
    pub search: Option<Search>,
    /// What is read aloud.
    pub narration: String,
    /// What a click on the stage means.
    pub tool: Tool,
    /// Which views the stage shows.
    pub views: Views,
    /// The open sheet.
    pub sheet: Option<Sheet>,
    /// Whether the page is shown to a hall: large, and one thing at a time.
    pub lecture: bool,
    /// Whether nothing is shown, so that all look at the speaker.
    pub blank: bool,
    /// Whether the stage has room for two views.
    pub has_two: bool,
    /// What who shared this run says to who opens it.
    pub note: String,
    /// Whether the theme is dark.
    pub dark: bool,
    /// Whether things travel or step.
    pub pace: Pace,
    /// A line that passes.
    pub notice: Option<Notice>,
    /// How much time the timeline shows.
    pub window: Option<Micros>,
    /// How much time the lanes show.
    pub span: Micros,
    /// Whether a live cluster is gone, and if so whether it never let the page in.
    pub gone: Option<bool>,
    /// How far the learner is in each lesson.
    pub progress: String,
    /// What is typed in the list of scenarios, and which of those that fit is marked; `None` while it is closed.
    pub list: Option<(String, usize)>,
    /// The lesson that is open.
    lesson: Option<Lesson>,
    /// The results of its question's choices.
    choices: Vec<Expectation>,
    /// Operations that were asked for and that no client has sent yet.
    pending: Vec<(Time, String)>,
    /// Steps that were skipped, and why.
    skipped: Vec<(Time, String)>,
    /// Whom a person has crashed, and when.
    crashed: Vec<(Time, NodeId)>,
    /// What was last asked of a live cluster.
    commanded: Option<Command>,
    undo: Vec<Past>,
    redo: Vec<Past>,
    acting: Option<Past>,
    asked: Micros,
    /// How many runs were asked for that have not begun: the last of them will be seen.
    awaited: u32,
    goal: Option<Goal>,
    /// Where a leg began that ends at the next mark.
    leg: Option<u64>,
    /// The name of a run that was asked for and is not seen yet, and the time at which it will be.
    opening: Option<(String, Micros)>,
    finished: bool,
    /// Where the run was opened, if nothing else named a moment.
    key: Option<Micros>,
    /// Whether time passes quickly.
    hurries: bool,
    told: (u64, Option<Selection>),
    silent_ms: f64,
}

/// A line that passes, perhaps with the offer to undo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// What it says.
    pub text: String,
    /// Whether it is bad news.
    pub bad: bool,
    /// Whether it offers to undo.
    pub undo: bool,
}

/// A run that is being computed, and not seen before it has come far enough.
#[derive(Clone, Debug, PartialEq)]
pub struct Computing {
    /// What it is called.
    pub name: String,
    /// How far it has come.
    pub known: Micros,
    /// How far it has to come.
    pub until: Micros,
}

/// What happens to the page.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// A frame is due, this many milliseconds after the last.
    Frame(f64),
    /// Play or pause.
    TogglePlay,
    /// One event forward.
    StepForward,
    /// One event back.
    StepBack,
    /// To the next mark.
    NextMark,
    /// To the mark before.
    PreviousMark,
    /// To a time.
    Seek(Micros),
    /// Play up to the next mark.
    LeadOn,
    /// Lecture mode, or back.
    Lecture(bool),
    /// Show nothing, so that all look at the speaker, or everything again.
    Blank(bool),
    /// Another note to who opens a link of this run.
    Note(String),
    /// To the end of what is known; a live stream is followed again.
    ToEnd,
    /// Another speed.
    Speed(Speed),
    /// A wider or a narrower window of time.
    Zoom(f64),
    /// More or less time in the lanes.
    Span(f64),
    /// Look for something, or for nothing any more.
    Search(Option<String>),
    /// To the next place that was found, or the one before.
    Hit {
        /// Which of the two.
        forward: bool,
    },
    /// Show something in the inspector, or nothing.
    Select(Option<Selection>),
    /// Another meaning of clicks.
    Tool(Tool),
    /// Add a node to the side of a partition, or take it out.
    Choose(NodeId),
    /// Split the chosen nodes off.
    Split,
    /// Other views.
    Views(Views),
    /// Open or close a sheet.
    Sheet(Option<Sheet>),
    /// The other theme.
    ToggleTheme,
    /// Do something to the cluster, at the cursor.
    Act(Command),
    /// Take back what was done last.
    Undo,
    /// Do it again.
    Redo,
    /// Another scenario; `at` is where the cursor goes, or else the scenario's key moment.
    Open {
        /// Which.
        scenario: Document,
        /// Where the cursor goes.
        at: Option<Micros>,
    },
    /// A run from a file.
    Trace(Trace),
    /// Run the scenario of that file, from the moment on that is seen.
    RunAgain,
    /// Hand the records out as a file.
    SaveTrace,
    /// A scenario at the very moment that was left or shared.
    Return {
        /// Which.
        scenario: Document,
        /// Where the cursor goes.
        place: Place,
    },
    /// To a page of the lesson that is open; behind the last one, what follows it in the list.
    Turn(usize),
    /// The learner predicts this choice.
    Predict(usize),
    /// What is typed in the list of scenarios, and which one is marked; `None` closes it.
    List(Option<(String, usize)>),
    /// The source has answered.
    Answered(Answer),
    /// Copy a link to this moment.
    Share {
        /// Whether it opens in lecture mode.
        lecture: bool,
    },
    /// Say something that passes.
    Notice(Option<Notice>),
}

/// What is to be done outside.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Ask the source.
    Ask(Request),
    /// Make the link for this moment, show it in the address bar and copy it.
    Share {
        /// Whether it opens in lecture mode.
        lecture: bool,
    },
    /// Hand the run out as a file.
    Save,
    /// Show what the run said to a prediction, where it lies out of sight.
    ShowAnswer,
    /// Keep how far the learner is in each lesson.
    KeepProgress(String),
    /// Keep the theme.
    KeepTheme {
        /// Dark or light.
        dark: bool,
    },
}

/// So much time the lanes show at first: a request of PBFT, from the client and back, in the usual network.
const SPAN: Micros = 120_000.0;
/// Less would be one message, more would be none that can be told apart.
const LEAST_SPAN: Micros = 3_750.0;
const MOST_SPAN: Micros = 3_840_000.0;
/// A line is read aloud no sooner than this after the one before, in milliseconds.
const NARRATION_MS: f64 = 1_500.0;

impl Model {
    /// A page without a run.
    #[must_use]
    pub fn new(offers: Offers, dark: bool, pace: Pace) -> Self {
        let live = !offers.past;
        Self {
            cursor: Cursor::default(),
            offers,
            scenario: Document::default(),
            file: None,
            subscribed: Shared::default(),
            expectations: Shared::default(),
            playing: live,
            speed: if live { Speed::REAL } else { Speed::NORMAL },
            following: live,
            selection: None,
            insight: Shared::default(),
            run: 0,
            search: None,
            narration: String::new(),
            tool: Tool::Select,
            views: Views::Both,
            sheet: None,
            lecture: false,
            blank: false,
            has_two: true,
            note: String::new(),
            dark,
            pace,
            notice: None,
            window: None,
            span: SPAN,
            gone: None,
            progress: String::new(),
            list: None,
            lesson: None,
            choices: Vec::new(),
            pending: Vec::new(),
            skipped: Vec::new(),
            crashed: Vec::new(),
            commanded: None,
            undo: Vec::new(),
            redo: Vec::new(),
            acting: None,
            asked: 0.0,
            awaited: 0,
            goal: None,
            leg: None,
            opening: None,
            finished: false,
            key: None,
            hurries: false,
            told: (0, None),
            silent_ms: 0.0,
        }
    }

    /// Takes one action and says what is to be done outside.
    pub fn update(&mut self, action: Action) -> Vec<Effect> {
        let before = self.cursor.time;
        let mut effects = self.reduce(action);
        effects.extend(self.reveal());
        if let Some(search) = &mut self.search {
            search.follow(&self.cursor.timeline);
        }
        self.tell_skipped(before);
        self.tell();
        if self.shown_views() == Views::Lanes {
            self.cursor.lay_lanes(lanes::window(self.cursor.time, self.span, self.cursor.began));
        }
        effects
    }

    /// Says that a step was skipped, when the cursor passes it.
    fn tell_skipped(&mut self, before: Micros) {
        let passed = |at: Time| at.0 as f64 > before && at.0 as f64 <= self.cursor.time;
        if let Some((at, reason)) = self.skipped.iter().rev().find(|(at, _)| passed(*at)) {
            self.notice = Some(Notice { text: words::notice::skipped(*at, reason), bad: false, undo: false });
        }
    }

    /// Finds what is to be said, where the selection or the position changed.
    fn tell(&mut self) {
        let now = (self.cursor.shown, self.selection);
        if self.told == now {
            return;
        }
        self.told = now;
        self.insight = Shared::new(self.cursor.about(self.selection, &self.crashed));
        let line = self.cursor.lines.iter().find(|line| line.headline);
        // One line at a time, no faster than it can be heard.
        if let Some(line) = line
            && (!self.playing || self.silent_ms >= NARRATION_MS)
            && self.narration != line.text
        {
            self.narration = line.text.clone();
            self.silent_ms = 0.0;
        }
    }

    fn reduce(&mut self, action: Action) -> Vec<Effect> {
        match action {
            Action::Frame(elapsed_ms) => return self.frame(elapsed_ms),
            Action::TogglePlay => {
                self.playing = !self.playing;
                self.leg = None;
            }
            Action::StepForward => return self.step_forward(),
            Action::StepBack => {
                self.halt();
                self.cursor.step_back(self.linger());
            }
            Action::NextMark => return self.jump(true),
            Action::PreviousMark => return self.jump(false),
            Action::Seek(time) => return self.seek(time),
            Action::LeadOn => return self.lead_on(),
            Action::Lecture(lecture) => self.lecture = lecture,
            Action::Blank(blank) => {
                self.blank = blank;
                self.playing &= !blank;
            }
            Action::Note(note) => self.note = note,
            Action::ToEnd => {
                self.following = !self.offers.past;
                self.playing |= self.following;
                if self.following {
                    // It may speak of the past that was looked at.
                    self.notice = None;
                }
                self.cursor.seek(self.cursor.known, self.linger());
            }
            Action::Speed(speed) => self.speed = speed,
            Action::Zoom(factor) => {
                let (from, to) = self.shown();
                self.window = Some(((to - from) * factor).clamp(20_000.0, 600_000_000.0));
            }
            Action::Span(factor) => self.span = (self.span * factor).clamp(LEAST_SPAN, MOST_SPAN),
            Action::Search(text) => self.search = text.map(|text| Search::new(text, &self.cursor.timeline)),
            Action::Hit { forward } => return self.go_to_hit(forward),
            Action::Select(selection) => self.selection = selection,
            Action::Tool(tool) => self.tool = tool,
            Action::Choose(node) => self.choose(node),
            Action::Split => return self.split(),
            Action::Views(views) => self.views = views,
            Action::Sheet(sheet) => self.sheet = sheet,
            Action::ToggleTheme => {
                self.dark = !self.dark;
                return vec![Effect::KeepTheme { dark: self.dark }];
            }
            Action::Act(command) => return self.act(command),
            Action::Undo => return self.travel(true),
            Action::Redo => return self.travel(false),
            Action::Open { scenario, at } => {
                return self.open(scenario, at.map(|time| Place { time, position: None }));
            }
            Action::RunAgain => return self.open(self.scenario.prolonged(), Some(self.cursor.place())),
            Action::Turn(page) => return self.lesson.map_or_else(Vec::new, |lesson| self.turn(lesson.of, page)),
            Action::Predict(choice) => self.predict(choice),
            Action::List(list) => self.list = list,
            Action::Trace(trace) => self.show_trace(trace),
            Action::SaveTrace => return vec![Effect::Save],
            Action::Return { scenario, place } => return self.open(scenario, Some(place)),
            Action::Answered(answer) => return self.answered(answer),
            Action::Share { lecture } => return vec![Effect::Share { lecture }],
            Action::Notice(notice) => self.notice = notice,
        }
        Vec::new()
    }
}
