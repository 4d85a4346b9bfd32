//! The scenario's steps above the timeline, while the editor is open.
//!
//! A step is a slider: a pointer or the arrow keys move it, and Delete removes it. The selected step has a card with
//! its whole sentence and a button that deletes it. `layout` has the geometry.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::StepSummary;
use yew::prelude::*;

use super::layout::{Handle, place_handles, time_after_drag};
use crate::document::Document;
use crate::editor::model::EditAction;
use crate::editor::text;
use crate::js;
use crate::model::Action;
use crate::parts::click_handler;
use crate::scene::motion::Micros;
use crate::scene::ruler::Ruler;
use crate::shared::Shared;
use crate::text::format_time;

/// The props of the lane.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The scenario.
    pub scenario: Document,
    /// The time and the sentence of each step.
    pub steps: Shared<Vec<StepSummary>>,
    /// The index of the selected step.
    pub selected: Option<usize>,
    /// The scale of the timeline.
    pub ruler: Ruler,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// A drag in progress.
#[derive(Clone, Copy, PartialEq)]
struct Drag {
    handle: Handle,
    /// The pointer's position at the start, in pixels.
    start_x: f64,
    /// The step's new time. `None` until the pointer has moved far enough to tell a drag from a tap.
    new_time: Option<Time>,
}

const LANE_SELECTOR: &str = ".step-lane";
const HANDLE_SELECTOR: &str = ".step-handle";
/// A pointer that moves fewer pixels than this is a tap.
const DRAG_THRESHOLD: f64 = 4.0;
/// An arrow key moves a step by this many microseconds, and ten times as far with Shift.
const KEY_STEP_MICROS: u64 = 10_000;

/// The lane of steps.
#[component]
pub fn StepLane(props: &Props) -> Html {
    // Pointer events can arrive faster than renders, so the handlers share the drag instead of capturing its value.
    let drag = use_mut_ref(|| None::<Drag>);
    let redraw = use_force_update();
    // A step that passes another one changes its index, and with it its element.
    use_effect_with(props.selected, |_| {
        if js::element_exists(".step-handle:focus") {
            js::focus(".step-handle.selected");
        }
    });
    let ruler = props.ruler;
    let on_move = {
        let drag = drag.clone();
        let redraw = redraw.clone();
        Callback::from(move |event: PointerEvent| {
            let Some(current_drag) = *drag.borrow() else { return };
            let Some(point) = js::pointer_position_in(&event, LANE_SELECTOR) else { return };
            let distance = point.x - current_drag.start_x;
            if current_drag.new_time.is_some() || distance.abs() >= DRAG_THRESHOLD {
                drag.replace(Some(Drag {
                    new_time: Some(time_after_drag(current_drag.handle.at, distance, &ruler)),
                    ..current_drag
                }));
                redraw.force_update();
            }
        })
    };
    let on_end = {
        let drag = drag.clone();
        let on_action = props.on_action.clone();
        Callback::from(move |event: PointerEvent| {
            if let Some(Drag { handle, new_time: Some(to), .. }) = drag.take() {
                if event.type_() == "pointerup" {
                    on_action.emit(Action::Edit(EditAction::MoveStep(handle.index, to)));
                }
                redraw.force_update();
            }
        })
    };
    let on_drag_start = {
        let drag = drag.clone();
        Callback::from(move |new_drag: Drag| *drag.borrow_mut() = Some(new_drag))
    };

    let mut handles = place_handles(props.steps.iter().map(|step| step.at), &ruler);
    let current_drag = *drag.borrow();
    if let Some(Drag { handle, new_time: Some(at), .. }) = current_drag
        && let Some(dragged_handle) = handles.iter_mut().find(|candidate| candidate.index == handle.index)
    {
        *dragged_handle = Handle { at, x: ruler.x(Micros::from(at)), ..*dragged_handle };
    }
    let hidden_count = props.steps.len() - handles.len();
    html! {
        <div class="step-lane" role="group" aria-label={text::STEPS} onpointermove={on_move} onpointerup={on_end.clone()} onpointercancel={on_end}>
            <div>{ for handles.iter().map(|handle| render_handle(*handle, &on_drag_start, props)) }</div>
            if let Some(selected) = handles.iter().find(|handle| Some(handle.index) == props.selected) { { step_card(*selected, props) } }
            if props.steps.is_empty() { <p class="quiet">{ text::NO_STEPS }</p> }
            if hidden_count > 0 { <span class="more" title={text::HIDDEN_STEPS}>{ text::hidden_steps_badge(hidden_count) }</span> }
        </div>
    }
}

/// Whether a step has a fixed time. A step that waits for a condition cannot be moved.
fn is_timed(index: usize, props: &Props) -> bool {
    props.scenario.steps().get(index).is_some_and(|step| step.wait.is_none())
}

fn render_handle(handle: Handle, on_drag_start: &Callback<Drag>, props: &Props) -> Html {
    let Handle { index, at, x, width, row } = handle;
    let is_timed = is_timed(index, props);
    let sentence = props.steps[index].sentence.clone();
    let on_down = {
        let on_drag_start = on_drag_start.clone();
        let on_action = props.on_action.clone();
        Callback::from(move |event: PointerEvent| {
            if is_timed && let Some(point) = js::pointer_position_in(&event, LANE_SELECTOR) {
                js::capture_pointer(&event, HANDLE_SELECTOR);
                on_drag_start.emit(Drag { handle, start_x: point.x, new_time: None });
            }
            on_action.emit(Action::Edit(EditAction::SelectStep(index)));
        })
    };
    let on_key = {
        let on_action = props.on_action.clone();
        Callback::from(move |event: KeyboardEvent| {
            let distance = if event.shift_key() { 10 * KEY_STEP_MICROS } else { KEY_STEP_MICROS };
            let action = match event.key().as_str() {
                "ArrowLeft" | "ArrowDown" => EditAction::MoveStep(index, Time(at.0.saturating_sub(distance))),
                "ArrowRight" | "ArrowUp" => EditAction::MoveStep(index, Time(at.0 + distance)),
                "Delete" | "Backspace" => EditAction::DeleteStep(index),
                _ => return,
            };
            event.prevent_default();
            on_action.emit(Action::Edit(action));
        })
    };
    let on_focus = props.on_action.reform(move |_: FocusEvent| Action::Edit(EditAction::SelectStep(index)));
    let class = classes!("step-handle", (props.selected == Some(index)).then_some("selected"));
    let until = props.scenario.parsed().map_or(at, |scenario| scenario.until);
    html! {
        <div key={index} {class} style={format!("--row:{row};left:{x:.0}px;max-width:{width:.0}px")} title={sentence.clone()} data-testid="step"
            role="slider" tabindex="0" aria-label={sentence.clone()} aria-readonly={(!is_timed).to_string()} aria-valuemin="0"
            aria-valuemax={(until.0 / 1_000).to_string()} aria-valuenow={(at.0 / 1_000).to_string()} aria-valuetext={format_time(at)}
            onpointerdown={on_down} onkeydown={on_key} onfocus={on_focus}>{ handle.label(&sentence) }</div>
    }
}

fn step_card(Handle { index, at, x, .. }: Handle, props: &Props) -> Html {
    let hint = if is_timed(index, props) { text::MOVE_HINT } else { text::CONDITIONAL_STEP_HINT };
    // Tab goes from step to step, each of which has the Delete key.
    html! {
        <div class="step-card" style={format!("--x:{x:.0}px")} data-testid="step-card">
            <p><time>{ format_time(at) }</time>{ &props.steps[index].sentence }<span class="quiet">{ hint }</span></p>
            <button class="danger" tabindex="-1" data-testid="delete-step" onclick={click_handler(&props.on_action, Action::Edit(EditAction::DeleteStep(index)))}>{ text::DELETE }<kbd aria-hidden="true">{ "Del" }</kbd></button>
        </div>
    }
}
