//! The protocol debugger, which shows the selection as one step of a node.
//!
//! A selected message stands for the step that handles it, and a selected event for the step that emitted it. The
//! debugger's own controls also move the cursor: to the moment before the step, at which the picture has the values
//! that the rules read. `breakpoint` searches for a step, and `replay` runs the scenario again without a rule.

mod breakpoint;
mod replay;

use quorumscope_core::record::Body;
use quorumscope_core::types::{NodeId, RecordId, Time};
use quorumscope_view::ProtocolExt as _;
use quorumscope_view::paper::Paper;
use quorumscope_view::step::reasons::rule_reason;
use quorumscope_view::step::{Compared, ComparedEntries, RuleRow, Step, find};
use strum::{EnumString, IntoStaticStr};

use super::text;
use crate::model::cursor::{CursorLocation, Marks};
use crate::model::selection::{Selection, Sheet};
use crate::model::{Effect, Player};
use crate::scene::motion::Micros;
use crate::shared::Shared;
use crate::timeline::playback::SeekTarget;
use breakpoint::Occurrence;
pub(crate) use breakpoint::{Breakpoint, is_breakpoint_hit};

/// An input from the debugger.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum StepAction {
    /// Show a tab.
    Tab(Tab),
    /// Select the row with this index.
    Row(usize),
    /// List all rules of the paper, and select the one with this name.
    AllRules(&'static str),
    /// Go to the step that this message or record stands for.
    Go(Selection),
    /// Move the cursor to the shown step.
    Show(Moment),
    /// Go to the previous step.
    Previous,
    /// Go to the next step.
    Next,
    /// Choose whether `Previous` and `Next` stay with the shown step's node.
    SameNode(bool),
    /// Run until this check rejects an input, or until this condition or action applies.
    RunUntil(&'static str),
    /// Stop waiting for a breakpoint.
    Cancel,
    /// Toggle the switch of the selected rule, and return to the step.
    Replay,
}

/// A tab of the debugger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, IntoStaticStr, EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Tab {
    /// The paper's rules.
    #[default]
    Rules,
    /// The handler's source.
    Code,
    /// The node's variables and outputs.
    State,
}

/// A position of the cursor at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The input is about to arrive.
    Before,
    /// The node has handled the input.
    After,
}

/// The steps that a screen lets the debugger show.
#[derive(Clone, Copy, Default)]
pub(crate) enum StepAccess {
    /// The screen has no debugger.
    None,
    /// The steps up to this time. A challenge hides everything after the last move.
    Until(Time),
    /// All steps, including those that the source has yet to compute.
    #[default]
    All,
}

/// The state of the debugger.
#[derive(Default)]
pub struct Debugger {
    /// The step that the selection stands for.
    pub step: Option<Shared<Step>>,
    /// The open tab.
    pub tab: Tab,
    /// The index of the selected row of `step`, or else of the selected rule of the paper.
    pub row: Option<usize>,
    /// Whether stepping stays with one node.
    pub is_same_node: bool,
    /// The result of the last search or replay, or the reason why the selected message has no step.
    pub status: String,
    /// The latest earlier hit of a breakpoint that has no later one.
    pub earlier_hit: Option<RecordId>,
    /// The rule of the last search, if no step has evaluated it.
    pub absent_rule: Option<&'static str>,
    /// The name of the rule to select if the step has it.
    preferred_rule: String,
    /// The hit of `preferred_rule` to search for once the run has opened.
    pending_search: Option<Occurrence>,
    /// The selection and the records from which `step` was computed.
    step_key: Option<(Option<Selection>, Shared<Marks>)>,
    replay: replay::Replay,
}

impl Debugger {
    fn clear_status(&mut self) {
        self.status.clear();
        self.earlier_hit = None;
        self.absent_rule = None;
    }

    pub(crate) fn selected_row(&self) -> Option<&RuleRow> {
        self.step.as_ref()?.rules.get(self.row?)
    }
}

impl Player {
    /// The paper of the run's protocol, if the debugger is available.
    #[must_use]
    pub fn paper(&self) -> Option<&'static Paper> {
        if matches!(self.step_access, StepAccess::None) { None } else { self.run().cursor.view.protocol_name().paper() }
    }

    /// The purpose of the selected rule, as it applies to this run. Empty if no rule is selected.
    #[must_use]
    pub fn selected_rule_reason(&self) -> String {
        let step = self.debugger.step.as_deref();
        let selected_rule = match step {
            Some(_) => self.debugger.selected_row().map(|row| row.rule),
            None => self.paper().and_then(|paper| paper.rules().nth(self.debugger.row?)),
        };
        let Some(rule) = selected_rule else { return String::new() };
        rule_reason(rule, step, &self.run().cursor.view, self.run().scenario.disabled_rules())
    }

    pub(crate) fn on_step_action(&mut self, action: StepAction) {
        match action {
            StepAction::Tab(tab) => self.debugger.tab = tab,
            StepAction::Row(row) => self.select_row(row),
            StepAction::SameNode(is_on) => self.debugger.is_same_node = is_on,
            StepAction::AllRules(rule) => {
                self.sheet = Some(Sheet::Debugger);
                self.selection = None;
                self.debugger = Debugger { preferred_rule: rule.into(), ..Debugger::default() };
            }
            StepAction::RunUntil(rule) => self.request_search(rule, Occurrence::Next),
            // The cursor still belongs to the previous run.
            _ if self.is_loading() => {}
            StepAction::Go(selection) => match self.position_of(selection) {
                Some(position) => self.go_to_step(position, Moment::Before),
                None => self.selection = Some(selection),
            },
            StepAction::Show(moment) => self.show_moment(moment),
            StepAction::Previous => self.go_to_previous_step(),
            StepAction::Next => self.start_breakpoint_search(None, Occurrence::Next),
            StepAction::Cancel => self.run_mut().seek_target = None,
            // Only the Laboratory can change its scenario.
            StepAction::Replay => {}
        }
    }

    fn select_row(&mut self, row: usize) {
        self.debugger.row = Some(row);
        let rule = match &self.debugger.step {
            Some(step) => step.rules.get(row).map(|row| row.rule),
            None => self.paper().and_then(|paper| paper.rules().nth(row)),
        };
        self.debugger.preferred_rule = rule.map(|rule| rule.name.clone()).unwrap_or_default();
    }

    fn is_loading(&self) -> bool {
        self.run().pending_opens > 0
            || self.is_computing()
            || matches!(self.run().seek_target, Some(SeekTarget::Location(_)))
    }

    /// Opens the debugger, and goes to the first hit of `rule` once the run has opened.
    pub(crate) fn open_at_rule(&mut self, rule: &str) {
        self.request_search(rule, Occurrence::First);
    }

    fn request_search(&mut self, rule: &str, occurrence: Occurrence) {
        self.sheet = Some(Sheet::Debugger);
        self.debugger.preferred_rule = rule.into();
        self.debugger.pending_search = Some(occurrence);
    }

    /// Runs after every action. Continues a search or a replay, and keeps the step in line with the selection.
    pub(crate) fn sync_debugger(&mut self) -> Vec<Effect> {
        if self.is_loading() {
            return Vec::new();
        }
        let paper = if self.has_debugger() { self.paper() } else { None };
        let Some(paper) = paper else {
            self.run_mut().seek_target.take_if(|seek_target| matches!(seek_target, SeekTarget::Breakpoint(_)));
            self.sheet.take_if(|sheet| *sheet == Sheet::Debugger);
            self.debugger = Debugger { tab: self.debugger.tab, ..Debugger::default() };
            return Vec::new();
        };

        self.finish_replay();
        self.refresh_step();
        if let Some(occurrence) = self.debugger.pending_search.take() {
            match paper.rule(&self.debugger.preferred_rule) {
                Some(rule) => self.start_breakpoint_search(Some(&rule.name), occurrence),
                None => self.debugger.status = text::UNKNOWN_RULE.into(),
            }
        }

        let mut effects = self.continue_breakpoint_search();
        // The selected message may arrive after the last known record.
        if self.selection.is_some() && self.step_limit().is_none() {
            effects.extend(self.prefetch());
        }
        effects
    }

    /// Whether the open panel shows a selected step.
    fn has_debugger(&self) -> bool {
        matches!(self.sheet, Some(Sheet::Debugger | Sheet::Events))
    }

    /// The time after which the screen hides all steps.
    fn step_limit(&self) -> Option<Time> {
        if let StepAccess::Until(end) = self.step_access { Some(end) } else { None }
    }

    /// The number of records that the debugger may show.
    fn visible_record_count(&self) -> u64 {
        let timeline = &self.run().cursor.timeline;
        self.step_limit().map_or(timeline.len(), |end| timeline.position_at(end))
    }

    /// The position of the step that a selection stands for.
    pub(crate) fn position_of(&self, selection: Selection) -> Option<u64> {
        let timeline = &self.run().cursor.timeline;
        let record = match selection {
            Selection::Message(id, copy) => find::end_of_flight(timeline, id, copy)?,
            Selection::Record(id) => timeline.find(id)?,
            Selection::Node(_) | Selection::Link(..) | Selection::Entry(..) | Selection::Client(_) => return None,
        };
        find::step_containing(timeline, record).filter(|position| *position < self.visible_record_count())
    }

    fn refresh_step(&mut self) {
        let step_key = Some((self.selection, self.run().cursor.marks.clone()));
        if self.debugger.step_key == step_key {
            return;
        }
        let is_new_selection =
            self.debugger.step_key.as_ref().is_none_or(|(selection, _)| *selection != self.selection);
        self.debugger.step_key = step_key;
        if is_new_selection {
            self.debugger.clear_status();
        }

        let position = self.selection.and_then(|selection| self.position_of(selection));
        let step = position.and_then(|position| Step::starting_at(&mut self.run_mut().cursor.timeline, position));
        let identity = |step: &Step| (step.id, step.rules.len());
        let is_new_step = step.as_ref().map(identity) != self.debugger.step.as_deref().map(identity);
        if is_new_step || self.debugger.row.is_none() {
            let preferred_rule = &self.debugger.preferred_rule;
            self.debugger.row = match &step {
                Some(step) => step.decisive_row(preferred_rule),
                None => self.paper().and_then(|paper| paper.rules().position(|rule| rule.name == *preferred_rule)),
            };
        }
        self.debugger.step = step.map(Shared::new);
    }

    /// Pauses before the step at `position`, and selects `rule` in it.
    pub(crate) fn go_to_rule(&mut self, position: u64, rule: &str) {
        self.debugger.preferred_rule = rule.into();
        self.go_to_step(position, Moment::Before);
    }

    /// Selects the step at `position`, and pauses there.
    fn go_to_step(&mut self, position: u64, moment: Moment) {
        if !self.has_debugger() {
            self.sheet = Some(Sheet::Debugger);
        }
        self.stop_playback();
        self.selection = self.run().cursor.timeline.record(position).map(|record| Selection::Record(record.id));
        self.debugger.step_key = None;
        self.debugger.row = None;
        self.refresh_step();
        self.show_moment(moment);
    }

    fn show_moment(&mut self, moment: Moment) {
        let Some(step) = self.debugger.step.clone() else { return };
        self.stop_playback();
        if moment == Moment::After {
            return self.seek_position(step.after);
        }

        // A command takes effect after all events of its microsecond, so stop earlier to let the user drop the input.
        let time_of = |position| self.run().cursor.timeline.record(position).map_or(0, |record| record.at.0);
        let arrival_us = time_of(step.before);
        let previous_record_us = time_of(step.before.saturating_sub(1));
        let time_us = arrival_us.saturating_sub(1).max(previous_record_us);
        let location = CursorLocation { time: Micros(time_us as f64), position: Some(step.before) };
        let linger = self.linger();
        self.run_mut().cursor.seek_location(location, linger);
    }

    /// The cursor's position at the shown step; `None` if it is elsewhere.
    #[must_use]
    pub fn step_moment(&self) -> Option<Moment> {
        let step = self.debugger.step.as_ref()?;
        let cursor = &self.run().cursor;
        if cursor.position == step.before {
            let arrival = cursor.timeline.record(step.before)?.at;
            let is_about_to_arrive = cursor.time + Micros(1.0) >= Micros::from(arrival);
            return if is_about_to_arrive { Some(Moment::Before) } else { None };
        }
        let rest_of_event = step.after..=cursor.timeline.event_end(step.after);
        if rest_of_event.contains(&cursor.position) { Some(Moment::After) } else { None }
    }

    /// The entries and votes to highlight. There are none while the picture shows other values than the rule read.
    #[must_use]
    pub fn compared(&self) -> Option<Compared> {
        let evaluated_row = self.debugger.selected_row().filter(|row| row.outcome.is_some())?;
        let compared = &evaluated_row.compared;
        if self.step_moment().is_some() {
            return Some(compared.clone());
        }

        let view = &self.run().cursor.view;
        let Selection::Message(id, copy) = self.drawn_selection()? else { return None };
        let is_unchanged = |entries: &ComparedEntries| {
            view.nodes.get(&entries.node).is_some_and(|node| node.term_at(entries.first) == entries.term)
        };
        let is_current = view.messages.contains_key(&(id, copy)) && compared.entries.iter().all(is_unchanged);
        if !is_current {
            return None;
        }
        Some(Compared { voters: Vec::new(), ..compared.clone() })
    }

    /// The selection as the pictures draw it. A selected step marks its message.
    #[must_use]
    pub fn drawn_selection(&self) -> Option<Selection> {
        if let Some(Selection::Record(_)) = self.selection
            && let Some(step) = &self.debugger.step
            && let Some(message) = step.input.message
        {
            // The network may have duplicated the message.
            let timeline = &self.run().cursor.timeline;
            let mut copies = (0..u32::MAX).take_while(|copy| timeline.departure(message, *copy).is_some());
            let handled_copy = copies.find(|copy| timeline.arrival(message, *copy) == Some(step.at));
            return Some(Selection::Message(message, handled_copy.unwrap_or(0)));
        }
        self.selection
    }

    /// The caption of the picture while the cursor is at the shown step.
    #[must_use]
    pub fn step_caption(&self) -> Option<String> {
        // The usual caption explains a violation.
        if self.playback.playing || !self.run().cursor.view.violations.is_empty() {
            return None;
        }
        Some(text::step_caption(self.debugger.step.as_ref()?, self.step_moment()?))
    }

    /// Says why the selected message has no step.
    #[must_use]
    pub fn unhandled_message(&self) -> Option<&'static str> {
        let Selection::Message(id, copy) = self.selection? else { return None };
        if self.debugger.step.is_some() {
            return None;
        }
        let timeline = &self.run().cursor.timeline;
        let end = find::end_of_flight(timeline, id, copy).filter(|end| *end < self.visible_record_count());
        Some(match end.and_then(|end| timeline.record(end)) {
            Some(record) if matches!(record.body, Body::Dropped { .. }) => text::LOST,
            Some(_) => text::NO_RULES,
            None => text::NOT_DELIVERED,
        })
    }

    /// The debugger's part of a share link, as `tab;rule;record;copy`. Empty if it is closed.
    #[must_use]
    pub fn debugger_link(&self) -> String {
        if self.sheet != Some(Sheet::Debugger) && self.debugger.step.is_none() {
            return String::new();
        }
        let selection = match self.selection {
            Some(Selection::Record(id)) => id.sequence.to_string(),
            Some(Selection::Message(id, copy)) => format!("{};{copy}", id.sequence),
            Some(_) | None => String::new(),
        };
        format!("{};{};{selection}", <&str>::from(self.debugger.tab), self.debugger.preferred_rule)
    }

    /// Restores the debugger from the result of [`Self::debugger_link`]. Invalid parts are ignored.
    pub(crate) fn open_debugger_link(&mut self, link: &str) {
        let mut parts = link.split(';');
        let mut next_part = || parts.next().unwrap_or_default();
        let Ok(tab) = next_part().parse() else { return };
        self.sheet = Some(Sheet::Debugger);
        self.debugger.tab = tab;
        self.debugger.preferred_rule = next_part().into();

        let Ok(sequence) = next_part().parse() else { return };
        let id = RecordId { origin: NodeId(0), sequence };
        self.selection = match next_part().parse() {
            Ok(copy) => Some(Selection::Message(id, copy)),
            Err(_) => Some(Selection::Record(id)),
        };
    }
}
