//! Maps the shell's commands to laboratory actions.
//!
//! `static/shell/keys.js` maps each key to a named command. The shell's buttons send the same commands.

use std::collections::BTreeSet;

use quorumscope_core::record::Command as ClusterCommand;
use quorumscope_core::types::NodeId;

use crate::challenge::model::ChallengeAction;
use crate::debugger::model::StepAction;
use crate::editor::model::EditAction;
use crate::event_list::model::EventListAction;
use crate::lesson::model::{LessonAction, LessonState, Phase};
use crate::log_editor::model::LogEdit;
use crate::menu::model::MenuPage;
use crate::model::selection::{Selection, Sheet, Tool, Views};
use crate::model::speed::Speed;
use crate::model::{Action, Model, Notice, Screen};
use crate::notice;
use crate::scene::motion::Micros;
use crate::timeline::zoom::{Gesture, ZoomAction};

/// The application's response to a shell command.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Dispatches an action to the model.
    Dispatch(Action),
    /// Opens the sheet, if any, and focuses the element that matches this selector.
    Focus(&'static str, Option<Sheet>),
    /// Adds the symbol legend to the help dialog.
    ShowLegend,
    /// Opens the list of rules.
    OpenRules,
    /// Opens the page that embeds and exports the run.
    OpenEmbedPage,
    /// Copies a link. The command's value is its note.
    CopyLink {
        /// Whether the link opens in lecture mode.
        lecture: bool,
    },
}

/// Resolves a shell command and its value. Returns `None` if it does not apply in the current state.
#[must_use]
pub fn resolve_command(name: &str, value: &str, model: &Model) -> Option<Command> {
    if model.is_blank {
        return Some(Command::Dispatch(Action::Blank(false)));
    }
    let screen_action = match &model.screen {
        Screen::Challenge(_) => resolve_in_challenge(name, value, model),
        Screen::Lesson(lesson) => resolve_in_lesson(name, value, &lesson.state).map(Action::Lesson),
        Screen::Home(_) | Screen::ChallengeList(_) | Screen::Laboratory => None,
    };
    match screen_action {
        Some(action) => Some(Command::Dispatch(action)),
        None => resolve_common(name, value, model),
    }
}

/// Resolves the commands that have a different meaning in a challenge.
fn resolve_in_challenge(name: &str, value: &str, model: &Model) -> Option<Action> {
    match name {
        "lead-on" => Some(Action::Challenge(ChallengeAction::Skip)),
        "undo" => Some(Action::Challenge(ChallengeAction::Undo)),
        "number" => Some(Action::ToggleNode(NodeId(value.parse().ok()?))),
        "escape" if model.player().sheet.is_some() => Some(Action::Sheet(None)),
        "escape" if model.player().selection.is_some() => Some(Action::Select(None)),
        "escape" if model.player().selected_nodes().is_empty() && model.player().notice.is_none() => {
            Some(Action::Lecture(false))
        }
        "escape" if model.player().selected_nodes().is_empty() => Some(Action::Notice(None)),
        _ => None,
    }
}

/// Resolves the commands that have a different meaning in a lesson.
fn resolve_in_lesson(name: &str, value: &str, lesson: &LessonState) -> Option<LessonAction> {
    match name {
        // During the run, these go from caption to caption.
        "lead-on" | "lead-back" if lesson.phase == Phase::Running && !lesson.listing => None,
        "lead-on" => Some(LessonAction::Forward),
        "lead-back" => Some(LessonAction::Back),
        "play" if lesson.phase == Phase::AwaitingPrediction || lesson.listing => Some(LessonAction::Forward),
        "number" => Some(LessonAction::Predict(value.parse::<usize>().ok()?.checked_sub(1)?)),
        "escape" if lesson.listing => Some(LessonAction::List(false)),
        _ => None,
    }
}

/// Resolves the commands that have the same meaning on every screen.
fn resolve_common(name: &str, value: &str, model: &Model) -> Option<Command> {
    if !is_supported(name, model) {
        return rejection_reason(model).map(|text| Command::Dispatch(notice_action(text)));
    }
    let action = match name {
        "forward" if inspects_events(model) => Action::StepForward,
        "backward" if inspects_events(model) => Action::StepBack,
        "lead-on" | "forward" => Action::Next,
        "lead-back" | "backward" => Action::Back,
        "previous-mark" => Action::PreviousMark,
        "blank" => Action::Blank(true),
        "lecture" => Action::Lecture(!model.preferences.lecture),
        "inspector" => toggle_sheet(Sheet::Inspector, model),
        "next" if model.player().events.list.is_some() => Action::EventList(EventListAction::Move(1)),
        "previous" if model.player().events.list.is_some() => Action::EventList(EventListAction::Move(-1)),
        "next" if model.player().sheet == Some(Sheet::Debugger) => Action::Step(StepAction::Next),
        "previous" if model.player().sheet == Some(Sheet::Debugger) => Action::Step(StepAction::Previous),
        "next" | "previous" => toggle_sheet(Sheet::About, model),
        "play" => Action::TogglePlay,
        "next-mark" => Action::NextMark,
        "step-forward" => Action::StepForward,
        "step-back" => Action::StepBack,
        "start" => Action::Seek(Micros::ZERO),
        "end" => Action::ToEnd,
        "faster" => Action::Speed(model.player().playback.speed.faster()),
        "slower" => Action::Speed(model.player().playback.speed.slower()),
        // The menu lists autoplay after the speeds.
        "speed" => Speed::nth(value.parse().ok()?).map_or(Action::Autoplay, Action::Speed),
        "escape" => escape_action(model),
        "rules" => return Some(Command::OpenRules),
        "help" => return Some(Command::ShowLegend),
        "confirm" if model.player().tool != Tool::Select => Action::ConfirmChoice,
        "search" => return Some(Command::Focus(crate::event_list::view::SEARCH_FIELD, Some(Sheet::Events))),
        "propose" => return Some(Command::Focus("#propose-key", Some(Sheet::Inspector))),
        "views" => Action::Views(model.shown_views().next(model.player().board_kind().is_some())),
        "phases" => Action::Views(model.shown_views().other_axis()),
        "undo" if model.player().can_undo() => Action::Undo,
        "redo" if model.player().can_redo() => Action::Redo,
        "copy-link" => return Some(Command::CopyLink { lecture: false }),
        "copy-lecture-link" => return Some(Command::CopyLink { lecture: true }),
        "scenario-typed" => Action::Edit(EditAction::Type(value.into())),
        "scenario-idle" => Action::Edit(EditAction::Idle),
        "save-trace" => Action::SaveTrace,
        "embed" => return Some(Command::OpenEmbedPage),
        "partition" => match model.player().tool {
            Tool::Partition(_) | Tool::Victims(_) => Action::Tool(Tool::Select),
            Tool::Select => Action::Tool(Tool::Partition(BTreeSet::new())),
        },
        "heal" => Action::Execute(ClusterCommand::Heal),
        "crash" => selected_node_action(&["menu-crash", "menu-restart"], model)?,
        "pause-node" => selected_node_action(&["menu-pause", "menu-resume"], model)?,
        "time-out" => selected_node_action(&["menu-timeout"], model)?,
        "actions" => return Some(Command::Focus(crate::menu::view::BUTTONS, None)),
        "number" if model.preferences.lecture && model.player().tool == Tool::Select => {
            Action::Views(view_for_digit(value, model)?)
        }
        "number" => {
            let node = NodeId(value.parse().ok()?);
            if !model.run().cursor.view.nodes.contains_key(&node) {
                return None;
            }
            match model.player().tool {
                Tool::Partition(_) | Tool::Victims(_) => Action::ToggleNode(node),
                Tool::Select => Action::Select(Some(Selection::Node(node))),
            }
        }
        _ => Action::Zoom(resolve_zoom(name, value)?),
    };
    Some(Command::Dispatch(action))
}

/// Whether the page shows single events, so that the arrow keys move by those instead of steps.
fn inspects_events(model: &Model) -> bool {
    let player = model.player();
    matches!(player.sheet, Some(Sheet::Debugger | Sheet::Events))
        || model.shown_views().has_lanes()
        || player.pair().is_some()
}

/// Resolves the commands that zoom or pan.
fn resolve_zoom(name: &str, value: &str) -> Option<ZoomAction> {
    Some(match name {
        "more-time" => ZoomAction::Lanes(Gesture::OUT),
        "less-time" => ZoomAction::Lanes(Gesture::IN),
        "lanes-gesture" => ZoomAction::Lanes(Gesture::parse(value)?),
        "zoom-out" => ZoomAction::Timeline(Gesture::OUT),
        "zoom-in" => ZoomAction::Timeline(Gesture::IN),
        "pan-earlier" => ZoomAction::Timeline(Gesture::EARLIER),
        "pan-later" => ZoomAction::Timeline(Gesture::LATER),
        "timeline-gesture" => ZoomAction::Timeline(Gesture::parse(value)?),
        "zoom-fit" => ZoomAction::Fit,
        _ => return None,
    })
}

/// Whether the source supports a command.
fn is_supported(name: &str, model: &Model) -> bool {
    match name {
        "crash" => model.run().source_capabilities().crash,
        "pause-node" | "time-out" => model.run().source_capabilities().pause,
        "partition" | "heal" => model.run().source_capabilities().network,
        "propose" => model.run().source_capabilities().propose,
        "rules" => !model.run().is_live() && model.run().file().is_none(),
        _ => true,
    }
}

/// Returns the reason why the source rejects commands. After a failed live connection, the notice already gives it.
fn rejection_reason(model: &Model) -> Option<&'static str> {
    match model.run().file() {
        Some(_) => Some(notice::text::READ_ONLY_TRACE),
        None if model.run().has_failed_to_connect() => None,
        None if model.run().is_disconnected() => Some(notice::text::DISCONNECTED),
        None => Some(notice::text::COMMAND_UNSUPPORTED),
    }
}

fn notice_action(text: &str) -> Action {
    Action::Notice(Some(Notice { text: text.into(), is_error: false, offers_undo: false }))
}

/// Toggles a panel.
fn toggle_sheet(sheet: Sheet, model: &Model) -> Action {
    let is_open = model.player().sheet == Some(sheet);
    Action::Sheet(if is_open { None } else { Some(sheet) })
}

/// Returns the view for a digit key, in toolbar order.
fn view_for_digit(digit: &str, model: &Model) -> Option<Views> {
    match digit {
        "1" => Some(Views::Both),
        "2" => Some(Views::default_lanes(model.player().board_kind().is_some())),
        "3" => Some(Views::Log),
        "4" if model.player().board_kind().is_some() => Some(Views::Board),
        _ => None,
    }
}

/// Closes or clears the innermost open sheet, tool, notice or selection.
fn escape_action(model: &Model) -> Action {
    if model.player().sheet.is_some() && !model.preferences.is_wide {
        Action::Sheet(None)
    } else if model.player().tool != Tool::Select {
        Action::Tool(Tool::Select)
    } else if model.player().notice.is_some() {
        Action::Notice(None)
    } else if model.is_laboratory() && model.laboratory.editor.logs.is_some() {
        Action::Edit(EditAction::Logs(LogEdit::Close))
    } else if model.player().selection.is_none() && model.player().sheet.is_some() {
        Action::Sheet(None)
    } else if model.player().selection.is_some() || !model.preferences.lecture {
        Action::Select(None)
    } else {
        Action::Lecture(false)
    }
}

/// Returns the action in the selected node's menu that has one of these `ids`.
fn selected_node_action(ids: &[&str], model: &Model) -> Option<Action> {
    let Some(id) = model.player().selection.and_then(Selection::node) else {
        return Some(notice_action(notice::text::SELECT_FIRST));
    };
    let mut items = model.node_items(id, MenuPage::Main);
    items.append(&mut model.node_items(id, MenuPage::More));
    items.into_iter().find(|item| ids.contains(&item.id)).map(|item| item.action)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Origin;
    use crate::scene::motion::Pace;
    use crate::source::Capabilities;

    fn new_model(capabilities: Capabilities) -> Model {
        Model::new(capabilities, Pace::Smooth)
    }

    #[test]
    fn unsupported_command_shows_reason() {
        let mut trace_model = new_model(Capabilities::SIMULATION);
        trace_model.player_mut().run_mut().origin = Origin::Trace("run.qs-trace".into());
        let mut disconnected_model = new_model(Capabilities::LIVE);
        disconnected_model.player_mut().run_mut().origin = Origin::Disconnected;
        let notice = |text| Some(Command::Dispatch(notice_action(text)));
        for name in ["crash", "pause-node", "time-out", "partition", "heal", "propose", "rules"] {
            assert!(is_supported(name, &new_model(Capabilities::SIMULATION)), "{name}");
            assert_eq!(resolve_command(name, "", &trace_model), notice(notice::text::READ_ONLY_TRACE), "{name}");
            assert_eq!(
                resolve_command(name, "", &new_model(Capabilities::LIVE)),
                notice(notice::text::COMMAND_UNSUPPORTED),
                "{name}"
            );
            assert_eq!(resolve_command(name, "", &disconnected_model), None, "{name}");
        }
    }

    #[test]
    fn every_shortcut_maps_to_command() {
        let mut names = Vec::new();
        // A row starts with an object that maps keys to commands: `[{ key: "command" }, `.
        for line in include_str!("../../static/shell/keys.js").lines() {
            let Some(row) = line.strip_prefix("  [{ ") else { continue };
            let Some((bindings, remainder)) = row.split_once(" }, ") else { continue };
            let is_for_other_pages = remainder.starts_with("[\"");
            if !is_for_other_pages {
                names.extend(bindings.split(": \"").skip(1).filter_map(|binding| binding.split('"').next()));
            }
        }
        assert!(names.len() > 30, "{names:?}");
        // The shell handles the first two itself. The others need a run and are covered by the browser tests.
        let tested_elsewhere = ["share", "theme", "number", "confirm", "undo", "redo"];
        for name in names.into_iter().filter(|name| !tested_elsewhere.contains(name)) {
            assert!(resolve_command(name, "", &new_model(Capabilities::SIMULATION)).is_some(), "{name}");
        }
    }

    #[test]
    fn digit_without_matching_node_is_ignored() {
        assert_eq!(resolve_command("number", "7", &new_model(Capabilities::SIMULATION)), None);
        assert_eq!(resolve_command("number", "0", &new_model(Capabilities::SIMULATION)), None);
    }

    /// In lecture mode, digits select views, and any key ends a blank screen.
    #[test]
    fn number_keys_select_view_or_unblank_in_lecture() {
        let mut model = new_model(Capabilities::SIMULATION);
        model.preferences.lecture = true;
        assert_eq!(resolve_command("number", "3", &model), Some(Command::Dispatch(Action::Views(Views::Log))));
        assert_eq!(resolve_command("number", "4", &model), None, "a run of Raft has no board");
        model.is_blank = true;
        assert_eq!(resolve_command("number", "3", &model), Some(Command::Dispatch(Action::Blank(false))));
    }

    #[test]
    fn escape_closes_innermost_layer_first() {
        let mut model = new_model(Capabilities::SIMULATION);
        model.player_mut().tool = Tool::Partition(BTreeSet::new());
        model.player_mut().sheet = Some(Sheet::Inspector);
        assert_eq!(escape_action(&model), Action::Tool(Tool::Select));
        model.preferences.is_wide = false;
        assert_eq!(escape_action(&model), Action::Sheet(None));
        model.player_mut().sheet = None;
        assert_eq!(escape_action(&model), Action::Tool(Tool::Select));
    }
}
