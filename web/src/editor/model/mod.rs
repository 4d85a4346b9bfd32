//! The scenario editor: its text, its sliders, and the steps on the timeline.
//!
//! Every edit yields a new scenario, which replaces the open one like any other edit: it can be undone, it is part of
//! the share link, and the run is computed again with the cursor at the same time. Text that does not parse changes
//! nothing and is kept as a draft. `merge` keeps the draft in step with changes that come from elsewhere.

use std::rc::Rc;

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{Scenario, ScenarioError};

use super::text;
use crate::document::Document;
use crate::log_editor;
use crate::model::cursor::CursorLocation;
use crate::model::selection::{Selection, Sheet};
use crate::model::{Action, Effect, Laboratory, Notice, Preferences};
use crate::scene::motion::Micros;
use crate::timeline::playback::SeekTarget;

mod merge;
pub mod sliders;
mod steps;

use merge::{Prefer, merge};
use sliders::Setting;

/// While the editor is open, the run is computed this far beyond its last step, so that the timeline shows all steps.
const MARGIN_AFTER_LAST_STEP: Micros = Micros(500_000.0);
/// The limit of that computation, which every edit repeats. Playing or seeking reaches later steps.
const MAX_HORIZON: Micros = Micros(20_000_000.0);

/// An input from the editor.
#[derive(Clone, Debug, PartialEq)]
pub enum EditAction {
    /// The text has changed. The next action other than `Type` applies it.
    Type(Rc<str>),
    /// The user has stopped typing.
    Idle,
    /// Run a text that is [`TextStatus::Unapplied`].
    Apply,
    /// Replace the text by that of the running scenario.
    Discard,
    /// Bring back the text that was set aside when another scenario opened.
    Restore,
    /// A slider has moved to this value. All moves up to the next `Release` are one step of the undo history.
    Slide(Setting, u64),
    /// The slider was released.
    Release,
    /// Select the step with this index on the timeline.
    SelectStep(usize),
    /// Move the step with this index to a time.
    MoveStep(usize, Time),
    /// Delete the step with this index.
    DeleteStep(usize),
    /// Edit the logs in place.
    Logs(log_editor::model::LogEdit),
}

/// The relation between the editor's text and the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TextStatus {
    /// The run follows the text.
    Applied,
    /// The text is valid, but describes another run. This happens if a slider or an undo removes the text's error.
    Unapplied,
    /// The text is invalid, and the run follows the last valid scenario.
    Invalid(ScenarioError),
}

/// The state of the editor.
#[derive(Default)]
pub struct Editor {
    /// The index of the step that is selected on the timeline.
    pub step: Option<usize>,
    /// The logs, while they are edited in place.
    pub logs: Option<log_editor::model::LogDraft>,
    /// The user's own text. Without one, the editor shows the scenario's canonical text.
    draft: Option<Draft>,
    /// The name and the unapplied text of a scenario that another one has replaced.
    set_aside: Option<(String, Rc<str>)>,
    /// The slider that is being dragged.
    drag: Option<Drag>,
    /// An edit that waits until the source has computed the previous one. A dragged slider would otherwise queue a run
    /// for every stop.
    unsent: Option<Document>,
}

struct Drag {
    setting: Setting,
    /// The scenario from before the drag.
    initial_scenario: Document,
}

struct Draft {
    text: Rc<str>,
    /// The scenario whose changes the text includes.
    base: Document,
    /// The result of the last parse.
    status: TextStatus,
    /// Whether the text has changed since the last parse.
    is_dirty: bool,
}

impl Editor {
    /// The relation between the text and the run.
    #[must_use]
    pub fn status(&self) -> TextStatus {
        self.draft.as_ref().map_or(TextStatus::Applied, |draft| draft.status.clone())
    }

    /// The name of the scenario whose unapplied text [`EditAction::Restore`] brings back.
    #[must_use]
    pub fn set_aside(&self) -> Option<&str> {
        self.set_aside.as_ref().map(|(name, _)| name.as_str())
    }

    /// Whether the source still runs an older scenario than the model has.
    pub(crate) fn has_unsent_edit(&self) -> bool {
        self.unsent.is_some()
    }
}

impl Laboratory {
    /// Whether the run has a scenario that the user may edit.
    #[must_use]
    pub fn is_editable(&self) -> bool {
        self.player.run().has_rule_switches() && self.player.pair().is_none()
    }

    /// Whether the editor is shown.
    #[must_use]
    pub fn is_editing(&self) -> bool {
        self.player.sheet == Some(Sheet::Editor) && self.is_editable()
    }

    /// The text in the editor.
    #[must_use]
    pub fn editor_text(&self) -> Rc<str> {
        match &self.editor.draft {
            Some(draft) => Rc::clone(&draft.text),
            None => self.player.run().scenario.shared_text(),
        }
    }

    pub(crate) fn on_edit_action(&mut self, action: EditAction, preferences: &Preferences) {
        if !self.is_editable() {
            return;
        }
        match action {
            EditAction::Type(text) => self.set_text(text),
            // `before_action` has applied the text.
            EditAction::Idle => {}
            EditAction::Apply => self.apply_text(),
            EditAction::Discard => self.editor.draft = None,
            EditAction::Restore => {
                if let Some((_, text)) = self.editor.set_aside.take() {
                    self.set_draft_aside();
                    self.set_text(text);
                    self.apply_text();
                }
            }
            EditAction::Slide(setting, value) => self.move_slider(setting, value),
            EditAction::Logs(edit) => self.edit_logs(edit, preferences),
            EditAction::Release => self.editor.drag = None,
            EditAction::SelectStep(index) => self.editor.step = Some(index),
            EditAction::MoveStep(index, to) => {
                self.editor.step = Some(index);
                if let Some(scenario) = self.player.run().scenario.parsed()
                    && let Some((changed, new_index)) = steps::move_step(scenario, index, to)
                    && self.try_replace_scenario(&changed, text::NOT_MOVED, true)
                {
                    self.editor.step = Some(new_index);
                }
            }
            EditAction::DeleteStep(index) => {
                if let Some(scenario) = self.player.run().scenario.parsed()
                    && let Some(changed) = steps::delete_step(scenario, index)
                    && self.try_replace_scenario(&changed, text::NOT_DELETED, true)
                {
                    self.player.notice =
                        Some(Notice { text: text::DELETED.into(), is_error: false, offers_undo: true });
                }
            }
        }
    }

    /// Completes the pending edits before another input from the user builds on the scenario.
    pub(crate) fn before_action(&mut self, action: &Action) -> Vec<Effect> {
        match action {
            Action::Frame(_) | Action::Response(_) | Action::Edit(EditAction::Type(_)) => {}
            Action::Edit(EditAction::Idle) => self.apply_typed_text(),
            Action::Edit(_) => {
                self.editor.step = None;
                self.apply_typed_text();
            }
            _ => return self.finish_edits(),
        }
        Vec::new()
    }

    /// Applies the typed text, ends a drag, and sends the result to the source.
    pub(crate) fn finish_edits(&mut self) -> Vec<Effect> {
        self.editor.step = None;
        self.apply_typed_text();
        self.editor.drag = None;
        self.send_edit()
    }

    fn apply_typed_text(&mut self) {
        if self.editor.draft.as_ref().is_some_and(|draft| draft.is_dirty) && self.is_editable() {
            self.apply_text();
            self.editor.drag = None;
        }
    }

    /// Keeps the source and the text in step with the scenario.
    pub(crate) fn after_action(&mut self, preferences: &Preferences) -> Vec<Effect> {
        // The source has just confirmed an older edit.
        if let Some(unsent) = self.editor.unsent.clone()
            && unsent != self.player.run().scenario
        {
            self.player.run_mut().store_scenario(unsent);
        }
        self.merge_scenario_into_draft();
        self.sync_log_draft(preferences);

        if self.player.run().pending_opens > 0 || matches!(self.player.run().seek_target, Some(SeekTarget::Location(_)))
        {
            return Vec::new();
        }
        if self.editor.has_unsent_edit() {
            return self.send_edit();
        }

        // The editor's timeline shows all steps, so the run must reach the last one.
        let horizon = self.last_step_horizon();
        if !self.is_editing() || self.player.run().is_finished || horizon <= self.player.run().requested_until {
            return Vec::new();
        }
        self.player.run_mut().request_until(horizon)
    }

    fn last_step_horizon(&self) -> Micros {
        let Some(last_step) = self.player.run().scenario.steps().last() else { return Micros::ZERO };
        (Micros::from(last_step.at) + MARGIN_AFTER_LAST_STEP).min(MAX_HORIZON)
    }

    fn set_text(&mut self, text: Rc<str>) {
        self.editor.draft = Some(Draft {
            text,
            base: self.player.run().scenario.clone(),
            status: self.editor.status(),
            is_dirty: true,
        });
    }

    fn apply_text(&mut self) {
        let Some(mut draft) = self.editor.draft.take() else { return };
        draft.status = match Scenario::from_toml(&draft.text) {
            Ok(scenario) => {
                if self.replace_scenario(scenario.into(), true) {
                    TextStatus::Applied
                } else {
                    TextStatus::Unapplied
                }
            }
            Err(error) => TextStatus::Invalid(error),
        };
        self.editor.draft = Some(Draft { base: self.player.run().scenario.clone(), is_dirty: false, ..draft });
    }

    fn move_slider(&mut self, setting: Setting, value: u64) {
        let drag = self.editor.drag.take().filter(|drag| drag.setting == setting);
        // Starting from the same scenario for a whole drag keeps rounding errors from adding up.
        let initial_scenario = match &drag {
            Some(drag) => drag.initial_scenario.clone(),
            None => self.player.run().scenario.clone(),
        };
        if let Some(changed) = initial_scenario.parsed().map(|scenario| setting.apply_to(scenario, value)) {
            self.try_replace_scenario(&changed, text::NOT_SET, drag.is_none());
        }
        if drag.is_some() || initial_scenario != self.player.run().scenario {
            self.editor.drag = Some(Drag { setting, initial_scenario });
        }
    }

    /// Runs a changed scenario if a file or a link with it would be valid. Otherwise a notice gives the reason.
    fn try_replace_scenario(&mut self, changed: &Scenario, failure: &str, is_undo_step: bool) -> bool {
        match Scenario::from_toml(&changed.to_toml()) {
            Ok(scenario) => self.replace_scenario(scenario.into(), is_undo_step),
            Err(error) => {
                self.player.report_error(text::edit_rejected(failure, &error));
                false
            }
        }
    }

    /// Replaces the scenario. Returns false, and changes nothing, while another scenario is being opened.
    pub(crate) fn replace_scenario(&mut self, scenario: Document, is_undo_step: bool) -> bool {
        if self.player.is_computing() {
            return false;
        }
        if scenario != self.player.run().scenario {
            if is_undo_step {
                self.player.history.push(self.player.undo_state());
            }
            self.player.pause_for_edit();
            // Messages and records have other ids in the new run.
            self.player.selection.take_if(|selected| matches!(selected, Selection::Message(..) | Selection::Record(_)));
            self.player.run_mut().store_scenario(scenario.clone());
            self.editor.unsent = Some(scenario);
        }
        true
    }

    /// Asks the source to compute the edited scenario, with the cursor at the same time.
    fn send_edit(&mut self) -> Vec<Effect> {
        let Some(scenario) = self.editor.unsent.take() else { return Vec::new() };
        let location = CursorLocation::at(self.player.run().cursor.time);
        let until = self.player.run().requested_until.max(self.last_step_horizon()).max(location.time.ceil());
        self.player.load(scenario, until, SeekTarget::Location(location))
    }

    /// Carries a change of the scenario that did not come from the text over into the text.
    fn merge_scenario_into_draft(&mut self) {
        let Some(draft) = &mut self.editor.draft else { return };
        if draft.base == self.player.run().scenario {
            return;
        }
        if draft.base.name() != self.player.run().scenario.name() {
            return self.set_draft_aside();
        }

        let was_applied = draft.status == TextStatus::Applied && !draft.is_dirty;
        let prefer = if was_applied { Prefer::Change } else { Prefer::Text };
        let typed_text = Rc::clone(&draft.text);
        draft.text = merge(&draft.text, draft.base.text(), self.player.run().scenario.text(), prefer).into();
        draft.base = self.player.run().scenario.clone();
        draft.status = match Scenario::from_toml(&draft.text) {
            Ok(merged) if merged.to_toml() == self.player.run().scenario.text() => TextStatus::Applied,
            Ok(_) => TextStatus::Unapplied,
            Err(error) => TextStatus::Invalid(error),
        };

        // The merge could not follow the text's layout. The canonical text has everything but that layout and comments.
        if was_applied && draft.status != TextStatus::Applied {
            self.editor.set_aside = Some((draft.base.name().into(), typed_text));
            self.editor.draft = None;
        }
    }

    /// Removes the draft, and keeps its text if the undo history does not have its content or its comments.
    fn set_draft_aside(&mut self) {
        let is_worth_keeping =
            |draft: &Draft| draft.is_dirty || draft.status != TextStatus::Applied || draft.text.contains('#');
        if let Some(draft) = self.editor.draft.take().filter(is_worth_keeping) {
            self.editor.set_aside = Some((draft.base.name().into(), draft.text));
        }
    }
}
