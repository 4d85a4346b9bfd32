//! The user's edits to a run, with undo and redo.
//!
//! Each edit becomes a step of the scenario, and the run continues from there. Undo and redo open the scenario as it
//! was before or after the edit.

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::record::{ClientOperation, Command};
use quorumscope_core::types::NodeId;

use super::cursor::{CursorPosition, instant};
use super::menu::MenuPage;
use super::playing::{AHEAD, BEFORE_MS, SeekTarget};
use super::selection::{Tool, Views};
use super::{Effect, Model};
use crate::document::Document;
use crate::scenarios::{self, papers};
use crate::scene::motion::Micros;
use crate::source::file::Trace;
use crate::source::{Capabilities, Request};

/// The maximum undo depth. Each level stores a scenario.
pub(super) const UNDO_LIMIT: usize = 200;

/// The state of a run before an edit, enough to restore it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct UndoState {
    pub(super) scenario: Document,
    known: Micros,
    place: CursorPosition,
}

impl Model {
    /// Sets the tool. If a partition starts with nodes already chosen, the button that confirms it gets the focus.
    pub(super) fn set_tool(&mut self, tool: Tool) -> Vec<Effect> {
        self.tool = tool;
        if self.selected_nodes().is_empty() {
            return Vec::new();
        }
        self.selection = None;
        vec![Effect::Focus(".deciding .primary")]
    }

    pub(super) fn choose(&mut self, node: NodeId) {
        if let Tool::Partition(chosen) = &mut self.tool
            && !chosen.remove(&node)
        {
            chosen.insert(node);
        }
    }

    pub(super) fn split(&mut self) -> Vec<Effect> {
        let Tool::Partition(chosen) = core::mem::take(&mut self.tool) else { return Vec::new() };
        let (one, other): (Vec<NodeId>, Vec<NodeId>) =
            self.cursor.view.nodes.keys().copied().partition(|node| chosen.contains(node));
        if one.is_empty() || other.is_empty() {
            return Vec::new();
        }
        self.act(Command::Partition(vec![one, other]))
    }

    pub(super) fn act(&mut self, command: Command) -> Vec<Effect> {
        // The stage still shows the previous run, which the command would not reach.
        if self.computing().is_some() {
            return Vec::new();
        }
        // A live cluster may need this command to reach its breakpoint.
        if self.offers.past {
            self.goal = None;
        }
        self.menu_page = MenuPage::Main;
        self.acting = Some(self.now());
        if let Command::Propose { operation, .. } = &command
            && let Some(operation) = AnyCommand::decode(operation)
        {
            self.pending.push((instant(self.cursor.time), ClientOperation::new(operation, None)));
        }
        if let Command::Crash(node) = command {
            // A live cluster is ahead of the cursor.
            let at = if self.offers.past { self.cursor.time } else { self.cursor.known };
            self.crashed.push((instant(at), node));
        }
        if !self.offers.past {
            self.on_live_command_sent();
        }
        self.last_command = Some(command.clone());
        vec![Effect::Send(Request::Act { at: instant(self.cursor.time), command })]
    }

    pub(super) fn now(&self) -> UndoState {
        UndoState { scenario: self.scenario.clone(), known: self.cursor.known, place: self.cursor.place() }
    }

    /// Undoes or redoes the last edit.
    pub(super) fn undo_or_redo(&mut self, back: bool) -> Vec<Effect> {
        let now = self.now();
        let (from, to) = if back { (&mut self.undo, &mut self.redo) } else { (&mut self.redo, &mut self.undo) };
        let Some(past) = from.pop() else { return Vec::new() };
        to.push(now);
        if past.scenario.name() == self.scenario.name() {
            self.notice = None;
        } else {
            self.leave(&past.scenario);
        }
        self.load(past.scenario, past.known.max(past.place.time), SeekTarget::Place(past.place))
    }

    /// Shows a run from a file. It is read-only, and undo returns to the previous run.
    pub(super) fn show_trace(&mut self, trace: Trace) {
        if !self.scenario.is_empty() {
            self.push_undo(self.now());
        }
        let scenario = trace.scenario.as_str().into();
        self.leave(&scenario);
        (self.goal, self.opening, self.learning) = (None, None, None);
        let end = trace.end();
        self.reset_run(scenario);
        self.file = Some(trace.file);
        self.offers = Capabilities::RECORDED;
        self.finished = true;
        self.cursor.push(trace.records, end);
        let begin = self.cursor.first_deadline().map_or(0.0, |deadline| deadline - self.speed.span(BEFORE_MS));
        self.cursor.seek(begin, self.linger());
    }

    /// Resets the selection, the tool, the notices and all typed input before this scenario opens.
    fn leave(&mut self, scenario: &Document) {
        self.end_pair();
        self.challenges.screen = None;
        self.speed = scenario.speed();
        self.selection = None;
        self.debugger.filter.clear();
        self.stepper = super::stepper::Stepper::default();
        self.tool = Tool::Select;
        self.playing = false;
        self.crashed.clear();
        self.note.clear();
        self.window = None;
        self.zoom = super::zoom::Zoom::default();
        self.notice = None;
        self.leg = None;
        self.narration.clear();
        self.run += 1;
    }

    /// Selects the conventional diagram for a built-in scenario's protocol, unless the user has chosen other views.
    /// A paper's run always opens in the view of its figure.
    pub(super) fn choose_views(&mut self, next: &Document) {
        let usual = |document: &Document| {
            if let Some(run) = papers::by_title(document.name()) {
                return Views::named(run.view);
            }
            let is_built = scenarios::by_name(document.name()).is_some();
            let by_phase = document.parsed().is_some_and(|scenario| scenario.protocol.presentation().by_phase);
            if is_built && by_phase { Views::Round } else { Views::Both }
        };
        if self.views == usual(&self.scenario) || papers::by_title(next.name()).is_some() {
            self.views = usual(next);
        }
    }

    pub(super) fn open(&mut self, scenario: Document, at: Option<CursorPosition>) -> Vec<Effect> {
        // Reopening the same scenario leaves nothing to undo.
        if !self.scenario.is_empty() && scenario != self.scenario {
            self.push_undo(self.now());
        }
        self.learning = None;
        self.begin(scenario, at)
    }

    /// Starts a run at `at`, or else at its key moment.
    pub(super) fn begin(&mut self, scenario: Document, at: Option<CursorPosition>) -> Vec<Effect> {
        self.leave(&scenario);
        self.editor.logs = None;
        let name = scenario.name().to_owned();
        let key = scenarios::by_name(&name).map(|built| built.at).filter(|key| *key > 0 && at.is_none());
        let lead = if papers::by_title(&name).is_some() { 0.0 } else { self.speed.span(BEFORE_MS) };
        self.key = key.map(|key| f64::from(key) * 1_000.0 - lead);
        let at = at.or(self.key.map(|time| CursorPosition { time, position: None }));
        let goal = at.map_or(SeekTarget::FirstDeadline, SeekTarget::Place);
        let time = at.unwrap_or_default().time;
        self.opening = Some((name, time));
        self.load(scenario, time.max(AHEAD), goal)
    }

    pub(super) fn load(&mut self, scenario: Document, until: Micros, goal: SeekTarget) -> Vec<Effect> {
        self.goal = Some(goal);
        self.requested_until = until;
        self.awaited += 1;
        // The response to a command in flight will be ignored as stale.
        self.acting = None;
        let choices = self.questions();
        vec![Effect::Send(Request::Open { scenario: scenario.text().into(), until: instant(until), choices })]
    }

    pub(super) fn push_undo(&mut self, past: UndoState) {
        self.redo.clear();
        self.undo.push(past);
        if self.undo.len() > UNDO_LIMIT {
            self.undo.remove(0);
        }
    }
}
