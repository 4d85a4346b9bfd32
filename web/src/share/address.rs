//! Keeps the URL and the page state in sync.
//!
//! The page opens the link in the URL on load and whenever the URL changes, for example by pasting, following a link or
//! going back. An invalid link shows a notice, and the current run continues.
//!
//! The URL also tracks the page: edits immediately, and the cursor after a short delay. A reload therefore keeps the
//! state, and Back returns to the previous run.

use quorumscope_lab::protocols::ProtocolName;

use super::link::{self, Route, Target};
use crate::challenge::model::ChallengeAction;
use crate::compare::model::{PairAction, Side};
use crate::document::Document;
use crate::home::model::Home;
use crate::js;
use crate::lesson::model::LessonAction;
use crate::model::cursor::CursorLocation;
use crate::model::selection::Views;
use crate::model::{Action, Effect, Model, Screen};
use crate::narration::model::NarrationAction;

/// The delay before the URL follows the cursor, in milliseconds. Browsers rate-limit history updates.
pub(crate) const WRITE_DELAY_MS: i32 = 700;

/// The session history of a tab. Native tests replace the browser's.
pub(crate) trait History {
    /// The fragment of the current entry. It is empty if nothing follows the `#`.
    fn fragment(&self) -> String;

    /// Sets the fragment of the current entry, or of a new one.
    fn set_fragment(&mut self, fragment: &str, is_new_entry: bool);
}

/// The history of the page's own tab.
#[derive(Default)]
pub(crate) struct BrowserHistory;

impl History for BrowserHistory {
    fn fragment(&self) -> String {
        js::fragment()
    }

    fn set_fragment(&mut self, fragment: &str, is_new_entry: bool) {
        js::set_fragment(fragment, is_new_entry);
    }
}

/// The state encoded in the URL, and any pending update.
#[derive(Default)]
pub(crate) struct Address<H> {
    pub(crate) history: H,
    /// The state that the URL currently encodes.
    written_state: Option<UrlState>,
    /// The fragment that the page last read or wrote.
    known_fragment: String,
    /// The update that is due once the requested run has opened.
    pending_update: Option<UrlUpdate>,
    /// If an update is scheduled, the URL's fragment at that time.
    fragment_when_scheduled: Option<String>,
    /// The fragment at which the user left the Laboratory.
    laboratory_fragment: String,
    /// The last fragment written for a challenge.
    challenge_fragment: String,
    /// The first screen's protocol, number of servers and lecture mode according to the URL. `None` for a share link.
    home_options: Option<(ProtocolName, Option<usize>, bool)>,
}

/// The state of a run or a lesson that the URL encodes.
#[derive(PartialEq)]
struct UrlState {
    is_laboratory: bool,
    scenario: Document,
    cursor_position: CursorLocation,
    views: Views,
    lecture: bool,
    note: String,
    debugger: String,
    /// The other run of a pair, and the inspected side.
    pair: Option<(Document, Side)>,
}

impl UrlState {
    fn from_model(model: &Model) -> Self {
        let player = model.player();
        Self {
            is_laboratory: model.is_laboratory(),
            scenario: player.run().scenario.clone(),
            cursor_position: player.run().cursor.location(),
            views: player.views,
            lecture: model.preferences.lecture,
            note: player.note.clone(),
            debugger: player.debugger_link(),
            pair: player.pair().map(|pair| (pair.other.scenario.clone(), pair.inspected)),
        }
    }
}

/// The change of the URL for a run that has opened.
#[derive(Clone, Copy, PartialEq)]
enum UrlUpdate {
    /// The URL stays unchanged, because the run came from the URL.
    Keep,
    /// The run's link replaces a URL that only names its screen.
    Replace,
    /// The run was opened from within the page, and gets its own entry in the history.
    Push,
}

impl<H: History> Address<H> {
    /// Reads the URL, on load or after a `hashchange` event.
    pub(crate) fn read(&mut self, model: &Model) -> Route {
        // Back can restore the fragment at which an update was scheduled. The update would then overwrite that entry.
        self.fragment_when_scheduled = None;
        self.remember_laboratory(model);
        self.known_fragment = self.history.fragment();
        let mut route = link::parse(&self.known_fragment);
        // The link lacks the undo history and a trace file's records, which the Laboratory still has.
        if matches!(route.target, Target::Run(_))
            && !model.is_laboratory()
            && self.known_fragment == self.laboratory_fragment
        {
            route.target = Target::Return;
        }
        route
    }

    /// Shows a route that [`Self::read`] has returned.
    pub(crate) fn open(&mut self, model: &mut Model, route: Route) -> Vec<Effect> {
        let has_run = model.home().is_some() || !model.laboratory.player.run().is_empty();
        match route.target {
            Target::Home { protocol, servers, .. } => {
                self.pending_update = None;
                let lecture = route.lecture || model.preferences.lecture;
                self.home_options = Some((protocol.unwrap_or(Home::FIRST_PROTOCOL), servers, lecture));
            }
            Target::HomeRun(_) => {
                self.pending_update = None;
                self.home_options = None;
            }
            Target::Laboratory if has_run && !model.is_laboratory() => self.pending_update = Some(UrlUpdate::Replace),
            // The header's link must work a second time, to open the list.
            Target::Return | Target::Lessons => self.pending_update = Some(UrlUpdate::Replace),
            _ => self.pending_update = Some(UrlUpdate::Keep),
        }
        model.navigate(route)
    }

    /// Records the current state in the history if `action` opens something else, so that Back returns to it.
    pub(crate) fn before_action(&mut self, model: &Model, action: &Action) {
        let is_new_page = matches!(
            action,
            Action::Open { .. }
                | Action::Trace(_)
                | Action::RunAgain
                | Action::Challenge(ChallengeAction::Open(..))
                | Action::Lesson(LessonAction::Open(..) | LessonAction::Leave)
                | Action::Pair(PairAction::Open(_) | PairAction::Keep(_))
        );
        // A lesson and a challenge open the debugger beside their own page.
        let leaves_for_rule = matches!(action, Action::Narration(NarrationAction::ShowRule(_)))
            && matches!(model.screen, Screen::Home(_) | Screen::Laboratory);
        if !is_new_page && !leaves_for_rule {
            return;
        }
        if self.pending_update.is_none() && shows_linkable_moment(model) {
            self.write_state(model, false);
            self.pending_update = Some(UrlUpdate::Push);
        } else if matches!(model.screen, Screen::Home(_) | Screen::ChallengeList(_)) {
            self.written_state = None;
            self.pending_update = Some(UrlUpdate::Push);
        }
        self.remember_laboratory(model);
    }

    fn remember_laboratory(&mut self, model: &Model) {
        if model.is_laboratory() {
            self.laboratory_fragment.clone_from(&self.known_fragment);
        }
    }

    /// Updates the URL after a change of the model. Returns true if the caller must call [`Self::on_timer`] after
    /// [`WRITE_DELAY_MS`].
    pub(crate) fn sync(&mut self, model: &Model) -> bool {
        match &model.screen {
            Screen::Home(home) => self.sync_home(model, home),
            Screen::Challenge(_) | Screen::ChallengeList(_) => self.sync_challenge(model),
            Screen::Lesson(_) | Screen::Laboratory => return shows_linkable_moment(model) && self.sync_moment(model),
        }
        false
    }

    /// Writes the first screen's options. A shared moment stays in the URL until the run moves on.
    fn sync_home(&mut self, model: &Model, home: &Home) {
        let is_at_shared_moment = self.home_options.is_none() && !home.player.playback.playing;
        let options = Some((home.protocol, home.servers, model.preferences.lecture));
        if !is_at_shared_moment && self.home_options != options {
            self.home_options = options;
            self.write_link(model, false);
        }
    }

    /// Writes the open challenge and its moves if they have changed. The cursor is not part of that link.
    fn sync_challenge(&mut self, model: &Model) {
        let Some(fragment) = link::make_fragment(model, model.preferences.lecture) else { return };
        let pending_update = self.pending_update.take();
        if pending_update.is_some() || fragment != self.challenge_fragment {
            self.write_fragment(&fragment, pending_update == Some(UrlUpdate::Push));
            self.challenge_fragment = fragment;
            self.written_state = None;
        }
    }

    /// Writes a new run or an edit now. Returns true if it has scheduled an update for a smaller change.
    fn sync_moment(&mut self, model: &Model) -> bool {
        match self.pending_update.take() {
            Some(UrlUpdate::Keep) => self.written_state = Some(UrlState::from_model(model)),
            Some(UrlUpdate::Replace) => {
                self.written_state = None;
                self.write_state(model, false);
            }
            Some(UrlUpdate::Push) => self.write_state(model, true),
            None if self.has_unwritten_edit(model) => self.write_state(model, false),
            None if self.fragment_when_scheduled.is_some()
                || self.written_state == Some(UrlState::from_model(model)) => {}
            None => {
                self.fragment_when_scheduled = Some(self.history.fragment());
                return true;
            }
        }
        false
    }

    /// Whether the URL is out of date in more than the cursor position. An edit counts once its run has reached the
    /// cursor.
    fn has_unwritten_edit(&self, model: &Model) -> bool {
        let Some(written) = &self.written_state else { return false };
        if !model.run().has_reached_seek_target() {
            return false;
        }
        let state_at_written_position = UrlState {
            cursor_position: written.cursor_position,
            debugger: written.debugger.clone(),
            ..UrlState::from_model(model)
        };
        *written != state_at_written_position
    }

    /// Performs the update that [`Self::sync`] has scheduled.
    pub(crate) fn on_timer(&mut self, model: &Model) {
        // A followed link changes the fragment before its `hashchange` event arrives, and must not be overwritten.
        let is_unchanged = self.fragment_when_scheduled.take() == Some(self.history.fragment());
        if is_unchanged && shows_linkable_moment(model) && self.pending_update.is_none() {
            self.write_state(model, false);
        }
    }

    /// Writes a link to the current moment. Returns false for a run without a scenario, which has no link.
    pub(crate) fn share(&mut self, model: &Model, lecture: bool) -> bool {
        let Some(fragment) = link::make_share_fragment(model, lecture) else { return false };
        self.write_fragment(&fragment, false);
        self.written_state = Some(UrlState::from_model(model));
        self.home_options = None;
        true
    }

    /// Writes the state of a run or a lesson if it has changed.
    fn write_state(&mut self, model: &Model, is_new_entry: bool) {
        let state = Some(UrlState::from_model(model));
        if self.written_state != state {
            self.written_state = state;
            self.write_link(model, is_new_entry);
        }
    }

    /// Writes the model's link. A trace without a scenario has none, so the URL stays unchanged.
    fn write_link(&mut self, model: &Model, is_new_entry: bool) {
        if let Some(fragment) = link::make_fragment(model, model.preferences.lecture) {
            self.write_fragment(&fragment, is_new_entry);
        }
    }

    /// Sets the fragment, unless a followed link has changed it and its `hashchange` event has not arrived yet.
    fn write_fragment(&mut self, fragment: &str, is_new_entry: bool) {
        if self.history.fragment() == self.known_fragment {
            self.history.set_fragment(fragment, is_new_entry);
            self.known_fragment = self.history.fragment();
        }
    }
}

/// Whether the page shows a moment of a run that the URL can encode.
fn shows_linkable_moment(model: &Model) -> bool {
    let player = model.player();
    let is_open = !player.is_computing() && player.pair().is_none_or(|pair| pair.is_open());
    model.home().is_none() && !player.run().is_live() && is_open && !player.run().cursor.view.nodes.is_empty()
}
