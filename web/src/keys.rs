//! Keyboard shortcuts.
//!
//! A shortcut applies only if no field or control handles the key. The help sheet lists them (`words::help`).

use std::collections::BTreeSet;

use quorumscope_core::record::Command as World;
use quorumscope_core::types::NodeId;
use quorumscope_lab::view::Liveness;
use web_sys::KeyboardEvent;

use crate::js;
use crate::model::selection::{Selection, Sheet, Tool, Views};
use crate::model::{Action, Model, Notice};
use crate::parts::search;
use crate::words::notice as words;

/// The command that a key triggers.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// An action.
    Do(Action),
    /// Opens the sheet, if any, and focuses the element that matches this selector.
    Focus(&'static str, Option<Sheet>),
}

/// Selects the next control in a lesson: a choice, or the button that turns the page.
pub const QUESTION: &str = ".choices:not(.decided) button, #turn";

/// The command for this key press; `None` if the page does not use the key.
#[must_use]
pub fn command(event: &KeyboardEvent, model: &Model) -> Option<Command> {
    // An element behind the blank screen may still have the focus, but it must get no key.
    if model.blank {
        return meaning(&event.key(), false, model);
    }
    let key = js::free_key(event)?;
    // A dialog keeps the other keys, because some of them scroll its text.
    let in_dialog = model.sheet.is_some_and(Sheet::is_dialog);
    if event.alt_key() || in_dialog && !matches!(key.as_str(), "Escape" | "?") {
        return None;
    }
    if event.ctrl_key() || event.meta_key() {
        return with_control(&key, event.shift_key(), model);
    }
    meaning(&key, event.shift_key(), model)
}

fn with_control(key: &str, shift: bool, model: &Model) -> Option<Command> {
    match (key, shift) {
        ("z", false) if model.can_undo() => Some(Command::Do(Action::Undo)),
        ("y", false) | ("z" | "Z", true) if model.can_redo() => Some(Command::Do(Action::Redo)),
        _ => None,
    }
}

fn meaning(key: &str, shift: bool, model: &Model) -> Option<Command> {
    if model.blank {
        return Some(Command::Do(Action::Blank(false)));
    }
    let action = match key {
        // The keys that presenters and their remote controls use.
        "PageDown" => Action::LeadOn,
        "PageUp" => Action::PreviousMark,
        "b" | "B" | "." => Action::Blank(true),
        "l" | "L" => Action::Lecture(!model.lecture),
        "i" | "I" => sheet(Sheet::Inspector, model),
        "n" | "N" if model.search.is_some() => Action::Hit { forward: !shift },
        "n" | "N" if model.sheet == Some(Sheet::Lesson) => Action::Sheet(None),
        "n" | "N" => return Some(Command::Focus(QUESTION, Some(Sheet::Lesson))),
        " " => Action::TogglePlay,
        "ArrowRight" if shift => Action::NextMark,
        "ArrowLeft" if shift => Action::PreviousMark,
        "ArrowRight" => Action::StepForward,
        "ArrowLeft" => Action::StepBack,
        "Home" => Action::Seek(0.0),
        "End" => Action::ToEnd,
        "+" | "=" => Action::Speed(model.speed.faster()),
        "-" | "_" => Action::Speed(model.speed.slower()),
        "Escape" => escape(model),
        "?" if model.sheet == Some(Sheet::Help) => Action::Sheet(None),
        "?" => Action::Sheet(Some(Sheet::Help)),
        "Enter" if matches!(model.tool, Tool::Partition(_)) => Action::Split,
        "/" if model.search.is_some() => return Some(Command::Focus(search::FIELD, None)),
        "/" => Action::Search(Some(String::new())),
        "p" | "P" => return Some(Command::Focus("#propose-key", Some(Sheet::Inspector))),
        "d" | "D" => Action::ToggleTheme,
        "v" | "V" => Action::Views(model.shown_views().next(model.board_kind().is_some(), model.has_two)),
        "r" | "R" => Action::Views(model.shown_views().other_axis()),
        "[" => Action::Span(2.0),
        "]" => Action::Span(0.5),
        "s" | "S" => Action::Share { lecture: model.lecture },
        "x" | "X" if model.offers.network => match model.tool {
            Tool::Partition(_) => Action::Tool(Tool::Select),
            Tool::Select => Action::Tool(Tool::Partition(BTreeSet::new())),
        },
        "h" | "H" if model.offers.network => Action::Act(World::Heal),
        "k" | "K" | "z" | "Z" | "t" | "T" => return on_selected(key, model).map(Command::Do),
        digit if model.lecture && model.tool == Tool::Select => Action::Views(view(digit, model)?),
        digit => {
            let node = NodeId(digit.parse().ok().filter(|number| *number > 0)?);
            if !model.cursor.view.nodes.contains_key(&node) {
                return None;
            }
            match model.tool {
                Tool::Partition(_) => Action::Choose(node),
                Tool::Select => Action::Select(Some(Selection::Node(node))),
            }
        }
    };
    Some(Command::Do(action))
}

/// Opens a panel, or closes it.
fn sheet(sheet: Sheet, model: &Model) -> Action {
    Action::Sheet((model.sheet != Some(sheet)).then_some(sheet))
}

/// The view of this number, in the order of the bar.
fn view(digit: &str, model: &Model) -> Option<Views> {
    match digit {
        "1" => Some(Views::Ring),
        "2" => Some(Views::lanes(model.board_kind().is_some())),
        "3" => Some(Views::Log),
        "4" if model.board_kind().is_some() => Some(Views::Board),
        _ => None,
    }
}

/// Leaves the innermost thing that is open.
fn escape(model: &Model) -> Action {
    if model.sheet.is_some() {
        Action::Sheet(None)
    } else if model.tool != Tool::Select {
        Action::Tool(Tool::Select)
    } else if model.search.is_some() {
        Action::Search(None)
    } else if model.notice.is_some() {
        Action::Notice(None)
    } else if model.selection.is_some() || !model.lecture {
        Action::Select(None)
    } else {
        Action::Lecture(false)
    }
}

/// Crashes or restarts the selected node, pauses or resumes it, or makes it time out.
fn on_selected(key: &str, model: &Model) -> Option<Action> {
    if !model.offers.crash {
        return None;
    }
    let Some(id) = model.selection.and_then(Selection::node) else {
        let text = words::SELECT_FIRST.into();
        return Some(Action::Notice(Some(Notice { text, bad: false, undo: false })));
    };
    let liveness = model.cursor.view.nodes.get(&id)?.liveness;
    let command = match (key, liveness) {
        ("k" | "K", Liveness::Up | Liveness::Paused) => World::Crash(id),
        ("k" | "K", Liveness::Down | Liveness::Crashed | Liveness::Broken) => World::Restart(id),
        ("z" | "Z", Liveness::Up) if model.offers.pause => World::Pause(id),
        ("z" | "Z", Liveness::Paused) if model.offers.pause => World::Resume(id),
        ("t" | "T", Liveness::Up) if model.offers.pause => World::Timeout(id),
        _ => return None,
    };
    Some(Action::Act(command))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scene::motion::Pace;
    use crate::source::Offers;

    fn model(offers: Offers) -> Model {
        Model::new(offers, true, Pace::Smooth)
    }

    #[test]
    fn only_what_the_source_can_do_has_a_key() {
        assert!(meaning("x", false, &model(Offers::SIMULATION)).is_some());
        assert_eq!(meaning("x", false, &model(Offers::LIVE)), None);
        assert_eq!(meaning("h", false, &model(Offers::LIVE)), None);
    }

    #[test]
    fn a_digit_without_a_node_means_nothing() {
        assert_eq!(meaning("7", false, &model(Offers::SIMULATION)), None);
        assert_eq!(meaning("0", false, &model(Offers::SIMULATION)), None);
    }

    #[test]
    fn a_lecture_has_digits_for_views_and_any_key_brings_the_picture_back() {
        let mut model = model(Offers::SIMULATION);
        model.lecture = true;
        assert_eq!(meaning("3", false, &model), Some(Command::Do(Action::Views(Views::Log))));
        assert_eq!(meaning("4", false, &model), None, "a run of Raft has no board");
        model.blank = true;
        assert_eq!(meaning("3", false, &model), Some(Command::Do(Action::Blank(false))));
    }

    #[test]
    fn escape_leaves_one_thing_at_a_time() {
        let mut model = model(Offers::SIMULATION);
        model.tool = Tool::Partition(BTreeSet::new());
        model.sheet = Some(Sheet::Help);
        assert_eq!(escape(&model), Action::Sheet(None));
        model.sheet = None;
        assert_eq!(escape(&model), Action::Tool(Tool::Select));
    }
}
