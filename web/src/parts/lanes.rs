//! The sequence diagram (lanes), by time or by phase. `quorumscope_figure::draw::{lanes, round}` draw it.
//!
//! Only the cursor layer is rebuilt on every frame. The arrow keys move between messages.

use quorumscope_figure::draw::{lanes as in_time, names, round, wording};
use quorumscope_lab::presentation::chart::Chart;
use quorumscope_lab::presentation::lanes::{Flight, Lanes};
use quorumscope_lab::presentation::step::Compared;
use quorumscope_lab::view::View;
use yew::prelude::*;

use super::canvas::{canvas, resting, selects};
use super::icons::{Icon, glyph};
use super::part::part;
use super::stage::{LegendProps, legend};
use super::table::view_box;
use super::timeline::gesture_axis;
use crate::model::Action;
use crate::model::selection::{Selection, Views};
use crate::model::zoom::{Gesture, ZoomAction};
use crate::parts::emits;
use crate::scene::lanes::{LanesLayout, neighbour};
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::scene::steps::RoundLayout;
use crate::shared::Shared;
use crate::words::{lanes as words, regions};

/// The props of the diagram.
#[derive(Clone, PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The events in the time window.
    pub lanes: Shared<Lanes>,
    /// The round at the cursor. If set, the axis shows phases instead of time.
    pub chart: Option<Shared<Chart>>,
    /// The start and end of the visible time window.
    pub window: (Micros, Micros),
    /// The cursor's time.
    pub time: Micros,
    /// Whether messages move smoothly or in steps.
    pub pace: Pace,
    /// The size of the stage.
    pub size: Size,
    /// Whether to enlarge the diagram for lecture mode.
    pub large: bool,
    /// Whether a message was lost recently.
    pub losing: bool,
    /// The current selection, if any.
    pub selection: Option<Selection>,
    /// The entries and votes that the debugger's selected rule reads.
    pub compared: Option<Compared>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// The scale factor in lecture mode, and for a round on a large stage.
const ENLARGED: f64 = 1.2;
/// The minimum size of a large stage.
const LARGE: Size = Size { width: 760.0, height: 420.0 };
/// The width of the buttons beside a round's title.
const TOOLS: f64 = 140.0;

impl Props {
    fn flights(&self) -> Vec<&Flight> {
        self.chart.as_ref().map_or_else(|| self.lanes.flights.iter().collect(), |chart| chart.flights().collect())
    }

    fn chosen(&self) -> Option<&Flight> {
        let Some(Selection::Message(id, copy)) = self.selection else { return None };
        self.flights().into_iter().find(|flight| flight.key == (id, copy))
    }

    /// Selects the message before or after the selected one.
    fn key(&self, event: &KeyboardEvent) {
        let forward = match event.key().as_str() {
            "ArrowDown" => true,
            "ArrowUp" => false,
            _ => return,
        };
        event.prevent_default();
        if let Some((id, copy)) = neighbour(&self.flights(), self.chosen().map(|flight| flight.key), self.time, forward)
        {
            self.on.emit(Action::Select(Some(Selection::Message(id, copy))));
        }
    }
}

/// The size of the drawing on a stage, in its own pixels, and the width of the buttons beside a round's title.
pub fn drawing(stage: Size, by_phase: bool, large: bool) -> (Size, f64) {
    let has_room = by_phase && stage.width >= LARGE.width && stage.height >= LARGE.height;
    let scale = if has_room || large && stage.width >= 560.0 { ENLARGED } else { 1.0 };
    let size = Size { width: stage.width / scale, height: stage.height / scale };
    // On a phone the buttons are above the picture.
    (size, if size.width < 420.0 { 0.0 } else { TOOLS / scale })
}

/// The whole diagram.
pub fn lanes(props: &Props) -> Html {
    let Props { chart, size, on, .. } = props;
    let (size, reserved) = drawing(*size, chart.is_some(), props.large);
    let keys = {
        let props = props.clone();
        Callback::from(move |event: KeyboardEvent| props.key(&event))
    };
    let (picture, other, text, title) = match chart {
        Some(chart) => (by_phase(props, chart, size, reserved), Views::Lanes, words::REAL_TIME, words::REAL_TIME_MEANS),
        None => (in_real_time(props, size), Views::Round, words::BY_PHASE, words::BY_PHASE_MEANS),
    };
    html! {
        <div class="ring">
            <svg class="lanes" viewBox={view_box(size)} role="group" tabindex="0" aria-label={regions::LANES} data-testid="lanes" data-gesture={chart.is_none().then_some("lanes-gesture")} onkeydown={keys}>
                <rect class="ground" width="100%" height="100%" fill="transparent" onclick={emits(on, Action::Select(None))} />
                { picture }
            </svg>
            if chart.is_none() { { part(LegendProps { view: props.view.clone(), losing: props.losing, ring: false }, legend) } }
            <div class="tools">
                if chart.is_none() {
                    { zoom(Icon::Plus, words::NARROWER, Gesture::IN, "lanes-narrower", on) }
                    { zoom(Icon::Minus, words::WIDER, Gesture::OUT, "lanes-wider", on) }
                }
                <button class="axis" {title} data-testid="lanes-axis" onclick={emits(on, Action::Views(other))}>{ text }</button>
            </div>
            <p class="aloud" aria-live="polite" data-testid="lanes-told">{ props.chosen().map(wording::flight) }</p>
        </div>
    }
}

fn in_real_time(Props { view, lanes, window, time, selection, on, .. }: &Props, size: Size) -> Html {
    let frame = LanesLayout::new(size, view, *window);
    let axis = gesture_axis(frame.x(window.0), frame.x(window.1));
    let still = part((lanes.clone(), frame.clone(), *selection, on.clone()), |(lanes, frame, selection, on)| {
        canvas(&in_time::static_layer(lanes, frame, *selection), &selects(on))
    });
    let cursor = canvas(&in_time::cursor(&frame, *time), &Callback::noop());
    let names =
        part((view.clone(), frame, selection.and_then(Selection::node), on.clone()), |(view, frame, node, on)| {
            resting(names::names(view, frame, *node), on)
        });
    html! { <g>{ axis }{ still }{ cursor }{ names }</g> }
}

fn by_phase(
    Props { view, time, pace, selection, compared, on, .. }: &Props,
    chart: &Shared<Chart>,
    size: Size,
    reserved: f64,
) -> Html {
    let steps = RoundLayout::new(size, reserved, view, chart, *time);
    let mut overlay = round::filled(chart, &steps, *time, *pace);
    if let Some(compared) = compared {
        overlay.append(&mut round::counted_votes(chart, &steps, compared));
    }
    let filled = canvas(&overlay, &Callback::noop());
    let still = part((chart.clone(), steps.clone(), *selection, on.clone()), |(chart, steps, selection, on)| {
        canvas(&round::static_layer(chart, steps, *selection), &selects(on))
    });
    let standing =
        part((view.clone(), chart.clone(), steps, *selection, on.clone()), |(view, chart, steps, selection, on)| {
            resting(round::state_layer(view, chart, steps, *selection), on)
        });
    html! { <g class="round">{ still }{ filled }{ standing }</g> }
}

fn zoom(icon: Icon, title: &'static str, gesture: Gesture, test: &'static str, on: &Callback<Action>) -> Html {
    let click = emits(on, Action::Zoom(ZoomAction::Lanes(gesture)));
    html! { <button class="square" {title} aria-label={title} data-testid={test} onclick={click}>{ glyph(icon) }</button> }
}
