//! The page's state and its reducer.
//!
//! [`Model::update`] is the only reducer. It takes an action and returns effects, so all logic runs in native tests.
//! The components render the model and dispatch actions, and the application executes the effects. `playing` handles
//! playback and the cursor, `edits` handles edits and undo, `responses` handles the source's responses, `queries` has
//! the queries for components, and `lesson` handles lessons.

use quorumscope_core::record::{ClientOperation, Command};
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::scenario::StepSummary;

use crate::document::Document;
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::source::{Capabilities, Expectation};
use crate::words;

mod action;
pub mod breaking;
mod captions;
pub mod challenge;
pub mod cursor;
pub mod debugger;
#[cfg(test)]
mod debugging_tests;
pub mod editor;
mod edits;
pub mod event_list;
pub mod extensions;
mod failures;
pub mod guide;
pub mod hint;
pub mod home;
pub mod insight;
pub mod lesson;
#[cfg(test)]
mod lesson_tests;
pub mod live;
pub mod menu;
#[cfg(test)]
mod moment_tests;
pub mod pair;
mod panel;
#[cfg(test)]
mod picture_tests;
mod playing;
mod queries;
mod responses;
pub mod selection;
pub mod stepper;
pub use quorumscope_figure::speed;
#[cfg(test)]
pub(crate) mod tests;
pub mod zoom;

pub use action::{Action, Effect};
use cursor::{Cursor, CursorPosition};
use edits::UndoState;
use insight::Insight;
use lesson::LessonState;
use playing::SeekTarget;
use selection::{Selection, Sheet, Tool, Views};
use speed::Speed;

/// The complete state of the page.
pub struct Model {
    /// The records and the cursor on them.
    pub cursor: Cursor,
    /// The source's capabilities.
    pub offers: Capabilities,
    /// The scenario, including the user's edits as additional steps.
    pub scenario: Document,
    /// The name of the trace file, if the records come from one.
    pub file: Option<String>,
    /// The names that edges subscribe to in the scenario.
    pub subscribed: Shared<Vec<String>>,
    /// The time and the sentence of each of the scenario's steps.
    pub steps: Shared<Vec<StepSummary>>,
    /// The scenario editor.
    pub editor: editor::Editor,
    /// The node table and the event list.
    pub debugger: debugger::Debugger,
    /// The protocol debugger.
    pub stepper: stepper::Stepper,
    /// The results of the scenario's expectations.
    pub expectations: Shared<Vec<Expectation>>,
    /// Whether playback is running.
    pub playing: bool,
    /// The playback speed.
    pub speed: Speed,
    /// Whether the cursor follows a live stream.
    pub following: bool,
    /// The selection, which the inspector shows.
    pub selection: Option<Selection>,
    /// The open page of the selection's menu.
    menu_page: menu::MenuPage,
    /// The explanations of the selection.
    pub insight: Shared<Insight>,
    /// The number of runs opened so far. Used as a key so that forms reset with each run.
    pub run: u32,
    /// The text for screen readers.
    pub narration: String,
    /// The tool that a click on the stage uses.
    pub tool: Tool,
    /// The views on the stage.
    pub views: Views,
    /// The content of the side panel. `None` while it is closed.
    pub sheet: Option<Sheet>,
    /// Whether the side panel leaves enough space for the cluster. If not, selecting a node does not open it.
    pub is_wide: bool,
    /// Whether lecture mode is on, which enlarges the page and shows one view at a time.
    pub lecture: bool,
    /// Whether the page presents a class. Following a link then does not end lecture mode.
    pub has_class: bool,
    /// Whether the screen is blank, so that the audience looks at the speaker.
    pub blank: bool,
    /// Whether two views fit on the stage.
    pub has_two: bool,
    /// The note attached to a share link.
    pub note: String,
    /// Whether animations are smooth or move in steps.
    pub pace: Pace,
    /// The temporary notice.
    pub notice: Option<Notice>,
    /// The duration that the timeline shows around the cursor. `None` fits the run's activity.
    pub window: Option<Micros>,
    /// The user's zoom of the timeline and the lanes.
    zoom: zoom::Zoom,
    /// The visible duration of the lanes (the sequence diagram).
    pub span: Micros,
    /// Whether the connection to the live cluster has closed or was rejected.
    pub disconnected: bool,
    /// The learner's progress, in the format of [`lesson::progress`].
    pub progress: String,
    /// The scenario list's filter text and highlighted index. `None` while the list is closed.
    pub list: Option<(String, usize)>,
    /// The first screen, while it presents the run.
    pub home: Option<home::Home>,
    /// The scenario that replaces those of the first screen in an embedded page.
    pub home_scenario: Option<Document>,
    /// Whether the page is embedded in another site. The reader then cannot leave its content.
    pub is_embedded: bool,
    /// The open lesson. Without one the page is the laboratory.
    pub learning: Option<LessonState>,
    /// The open challenge or their list, and the solved ones.
    pub challenges: challenge::Challenges,
    /// The second run of a side-by-side comparison.
    pub pair: Option<Box<pair::Pair>>,
    pairs: pair::Pairs,
    guide: Option<guide::Guide>,
    /// Operations that the user has proposed, which may still wait for a client to send them.
    pending: Vec<(Time, ClientOperation)>,
    /// Steps that were skipped, and why.
    skipped: Vec<(Time, String)>,
    /// The nodes that the user has crashed, with the times.
    crashed: Vec<(Time, NodeId)>,
    /// The counterexample search and its result.
    breaking: breaking::State,
    live: live::LiveState,
    /// The last command sent to the source.
    last_command: Option<Command>,
    undo: Vec<UndoState>,
    redo: Vec<UndoState>,
    acting: Option<UndoState>,
    requested_until: Micros,
    /// The number of requested runs that have not opened yet. The page will show the last one.
    awaited: u32,
    goal: Option<SeekTarget>,
    /// The position at which a play-to-next-mark segment started.
    leg: Option<u64>,
    /// The name of a requested run that is not shown yet, and the time at which it will open.
    opening: Option<(String, Micros)>,
    finished: bool,
    /// The key moment at which the run opened. `None` if a link or an action specified the time.
    key: Option<Micros>,
    /// Whether playback is fast-forwarding through an idle period.
    fast_forwarding: bool,
    narrated: (u64, Option<Selection>),
    silent_ms: f64,
}

/// A temporary notice, perhaps with an offer to undo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The message text.
    pub text: String,
    /// Whether the notice reports an error.
    pub bad: bool,
    /// Whether the notice has an Undo button.
    pub undo: bool,
}

/// A run that is being computed. The page shows it once it reaches its opening moment.
#[derive(Clone, Debug, PartialEq)]
pub struct Computing {
    /// The name of the run.
    pub name: String,
    /// The time simulated so far.
    pub known: Micros,
    /// The time at which the run will open.
    pub until: Micros,
}

/// The lanes' initial time span: one PBFT request, from the client and back, in the default network.
const SPAN: Micros = 120_000.0;
/// The minimum interval between screen reader announcements, in milliseconds.
const NARRATION_MS: f64 = 1_500.0;

impl Model {
    /// Creates a model without a run.
    #[must_use]
    pub fn new(offers: Capabilities, pace: Pace) -> Self {
        let live = !offers.past;
        Self {
            cursor: Cursor::default(),
            offers,
            scenario: Document::default(),
            file: None,
            subscribed: Shared::default(),
            steps: Shared::default(),
            editor: editor::Editor::default(),
            debugger: debugger::Debugger::default(),
            stepper: stepper::Stepper::default(),
            expectations: Shared::default(),
            playing: live,
            speed: if live { Speed::REAL } else { Speed::NORMAL },
            following: live,
            selection: None,
            menu_page: menu::MenuPage::Main,
            insight: Shared::default(),
            run: 0,
            narration: String::new(),
            tool: Tool::Select,
            views: Views::Both,
            sheet: None,
            is_wide: true,
            lecture: false,
            has_class: false,
            blank: false,
            has_two: true,
            note: String::new(),
            pace,
            notice: None,
            window: None,
            zoom: zoom::Zoom::default(),
            span: SPAN,
            disconnected: false,
            progress: String::new(),
            list: None,
            home: None,
            home_scenario: None,
            is_embedded: false,
            learning: None,
            challenges: challenge::Challenges::default(),
            pair: None,
            guide: None,
            pairs: pair::Pairs::default(),
            pending: Vec::new(),
            skipped: Vec::new(),
            crashed: Vec::new(),
            breaking: breaking::State::default(),
            live: live::LiveState::default(),
            last_command: None,
            undo: Vec::new(),
            redo: Vec::new(),
            acting: None,
            requested_until: 0.0,
            awaited: 0,
            goal: None,
            leg: None,
            opening: None,
            finished: false,
            key: None,
            fast_forwarding: false,
            narrated: (0, None),
            silent_ms: 0.0,
        }
    }

    /// Applies one action and returns its effects.
    pub fn update(&mut self, action: Action) -> Vec<Effect> {
        let before = self.cursor.time;
        let mut effects = self.before_action(&action);
        self.choose_panel(&action);
        effects.extend(self.reduce_both(action));
        effects.extend(self.after_action());
        effects.extend(self.follow_home());
        effects.extend(self.reveal());
        effects.extend(self.announce_result());
        self.explain_turn();
        self.close_unavailable_panel();
        self.follow_events();
        self.follow_zoom(before);
        self.notify_skipped(before);
        self.update_narration();
        if self.shown_views() == Views::Lanes {
            self.cursor.layout_lanes(self.lanes_window());
        } else if self.shown_views() == Views::Round {
            self.cursor.layout_chart();
        }
        effects
    }

    /// Shows a notice when the cursor passes a skipped step.
    fn notify_skipped(&mut self, before: Micros) {
        let passed = |at: Time| self.pair.is_none() && at.0 as f64 > before && at.0 as f64 <= self.cursor.time;
        if let Some((at, reason)) = self.skipped.iter().rev().find(|(at, _)| passed(*at)) {
            self.notice = Some(Notice { text: words::notice::skipped(*at, reason), bad: false, undo: false });
        }
    }

    /// Updates the explanations and the narration if the selection or the position has changed.
    fn update_narration(&mut self) {
        let now = (self.cursor.shown, self.selection);
        if self.narrated == now {
            return;
        }
        self.narrated = now;
        self.insight = Shared::new(self.cursor.about(self.selection, &self.crashed));
        // Rate-limit announcements during playback so that each can be heard.
        if let Some(headline) = &self.cursor.latest.headline
            && (!self.playing || self.silent_ms >= NARRATION_MS)
            && self.narration != *headline
        {
            self.narration.clone_from(headline);
            self.silent_ms = 0.0;
        }
    }

    fn reduce(&mut self, action: Action) -> Vec<Effect> {
        if let Some(effects) = self.reduce_in_challenge(&action) {
            return effects;
        }
        match action {
            Action::Frame(elapsed_ms) => return self.frame(elapsed_ms),
            Action::TogglePlay => {
                self.playing = !self.playing;
                self.leg = None;
            }
            // A step would cancel the first screen's seek to the start of its new run.
            Action::StepForward | Action::StepBack if self.home.is_some() && self.opening.is_some() => {}
            Action::StepForward => return self.step_forward(),
            Action::StepBack => {
                self.halt();
                self.cursor.step_back(self.linger());
            }
            Action::NextMark => return self.jump(true),
            Action::PreviousMark => return self.jump(false),
            Action::Seek(time) => return self.seek(time),
            Action::PlayToMark => return self.play_to_mark(),
            Action::Lecture(lecture) => self.lecture = lecture,
            Action::PresentClass => {
                self.has_class = true;
                self.lecture = true;
            }
            Action::Blank(blank) => {
                self.blank = blank;
                self.playing &= !blank;
            }
            Action::Note(note) => self.note = note,
            Action::ToEnd => self.seek_to_end(),
            Action::ToggleDemoClient => self.toggle_demo_client(),
            Action::Speed(speed) => self.speed = speed,
            Action::Zoom(action) => self.on_zoom(action),
            Action::Select(selection) => self.select(selection),
            Action::Menu(page) => self.open_menu_page(page),
            Action::Tool(tool) => return self.set_tool(tool),
            Action::Choose(node) => self.choose(node),
            Action::Split => return self.split(),
            Action::Views(views) => {
                self.views = views;
                return self.prefetch_round();
            }
            Action::Sheet(sheet) => self.sheet = sheet,
            Action::Act(command) => return self.act(command),
            Action::Break(action) => return self.on_search_action(action),
            Action::Edit(action) => self.edit(action),
            Action::Debug(action) => return self.debug(action),
            Action::Step(action) => return self.on_step_action(action),
            Action::Undo => return self.undo_or_redo(true),
            Action::Redo => return self.undo_or_redo(false),
            Action::Open { scenario, at } => {
                if at.is_none() {
                    self.choose_views(&scenario);
                }
                return self.open(scenario, at.map(|time| CursorPosition { time, position: None }));
            }
            Action::RunAgain => return self.open(self.scenario.prolonged(), Some(self.cursor.place())),
            Action::Home(action) => return self.on_home_action(action),
            Action::Extension(extension, is_on) => return self.switch_extension(extension, is_on),
            Action::Learn(learn) => return self.learn(learn),
            Action::Challenge(action) => return self.on_challenge_action(action),
            Action::Guide(action) => return self.on_guide_action(action),
            Action::List(list) => self.list = list,
            Action::Trace(trace) => self.show_trace(trace),
            Action::Pair(pairing) => return self.pairing(pairing),
            Action::SaveTrace => return vec![Effect::Save],
            Action::Return { scenario, place } => return self.open(scenario, Some(place)),
            Action::Response(response) => return self.on_response(response),
            Action::Share { lecture } => return vec![Effect::Share { lecture }],
            Action::Notice(notice) => self.notice = notice,
        }
        Vec::new()
    }
}
