//! The sequence diagram (lanes), by time or by phase. `quorumscope_figure::draw::{lanes, round}` draw it.
//!
//! Only the cursor layer is rebuilt on every frame. The arrow keys move between messages.

use quorumscope_figure::draw::{lanes as time_diagram, names, round, wording};
use quorumscope_view::View;
use quorumscope_view::chart::Chart;
use quorumscope_view::lanes::{Flight, Lanes};
use quorumscope_view::step::Compared;
use yew::prelude::*;

use super::text;
use crate::cluster_ring::view::{LegendProps, legend};
use crate::log_table::view::view_box;
use crate::model::Action;
use crate::model::selection::{Selection, Views};
use crate::parts::canvas::{canvas, memoized_canvas, selection_callback};
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::parts::part::memoized;
use crate::scene::lanes::{LanesLayout, neighbour};
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::scene::steps::RoundLayout;
use crate::shared::Shared;
use crate::text::regions;
use crate::timeline::view::gesture_axis;
use crate::timeline::zoom::{Gesture, ZoomAction};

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
    pub is_lecture: bool,
    /// Whether quorums are one vote too small.
    pub weakened: bool,
    /// Whether a message was lost recently.
    pub has_recent_loss: bool,
    /// The current selection, if any.
    pub selection: Option<Selection>,
    /// The entries and votes that the debugger's selected rule reads.
    pub compared: Option<Compared>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The scale factor in lecture mode, and for a round on a large stage.
const ENLARGED_SCALE: f64 = 1.2;
/// The minimum size of a large stage.
const LARGE_STAGE: Size = Size { width: 760.0, height: 420.0 };
/// The width of the buttons beside a round's title.
const TOOLS_WIDTH: f64 = 140.0;
/// The minimum width of a stage that lecture mode enlarges.
const MIN_WIDTH_TO_ENLARGE: f64 = 560.0;
/// The minimum width of a drawing that has the buttons beside its title.
const MIN_WIDTH_FOR_TOOLS: f64 = 420.0;

impl Props {
    fn flights(&self) -> Vec<&Flight> {
        match &self.chart {
            Some(chart) => chart.flights().collect(),
            None => self.lanes.flights.iter().collect(),
        }
    }

    fn selected_flight(&self) -> Option<&Flight> {
        let Some(Selection::Message(id, copy)) = self.selection else { return None };
        self.flights().into_iter().find(|flight| flight.key == (id, copy))
    }

    /// Selects the message before or after the selected one.
    fn on_key(&self, event: &KeyboardEvent) {
        let forward = match event.key().as_str() {
            "ArrowDown" => true,
            "ArrowUp" => false,
            _ => return,
        };
        event.prevent_default();
        let selected_key = self.selected_flight().map(|flight| flight.key);
        if let Some((id, copy)) = neighbour(&self.flights(), selected_key, self.time, forward) {
            self.on_action.emit(Action::Select(Some(Selection::Message(id, copy))));
        }
    }
}

/// The size of the drawing on a stage, in its own pixels, and the width of the buttons beside a round's title.
pub fn drawing_size(stage: Size, is_by_phase: bool, is_lecture: bool) -> (Size, f64) {
    let is_large_round = is_by_phase && stage.width >= LARGE_STAGE.width && stage.height >= LARGE_STAGE.height;
    let scale =
        if is_large_round || (is_lecture && stage.width >= MIN_WIDTH_TO_ENLARGE) { ENLARGED_SCALE } else { 1.0 };
    let size = Size { width: stage.width / scale, height: stage.height / scale };
    // On a phone the buttons are above the picture.
    (size, if size.width < MIN_WIDTH_FOR_TOOLS { 0.0 } else { TOOLS_WIDTH / scale })
}

/// The whole diagram.
pub fn lanes(props: &Props) -> Html {
    let Props { chart, size, on_action, .. } = props;
    let (size, tools_width) = drawing_size(*size, chart.is_some(), props.is_lecture);
    let on_key_down = {
        let props = props.clone();
        Callback::from(move |event: KeyboardEvent| props.on_key(&event))
    };
    let (picture, other_view, label, title) = match chart {
        Some(chart) => {
            (phase_diagram(props, chart, size, tools_width), Views::Lanes, text::REAL_TIME, text::REAL_TIME_TOOLTIP)
        }
        None => (real_time_diagram(props, size), Views::Round, text::BY_PHASE, text::BY_PHASE_TOOLTIP),
    };
    html! {
        <div class="ring">
            <svg class="lanes" viewBox={view_box(size)} role="group" tabindex="0" aria-label={regions::LANES} data-testid="lanes" data-gesture={chart.is_none().then_some("lanes-gesture")} onkeydown={on_key_down}>
                <rect class="ground" width="100%" height="100%" fill="transparent" onclick={click_handler(on_action, Action::Select(None))} />
                { picture }
            </svg>
            if chart.is_none() { { memoized(LegendProps { view: props.view.clone(), has_recent_loss: props.has_recent_loss, is_ring: false }, legend) } }
            <div class="tools">
                if chart.is_none() {
                    { zoom_button(Icon::Plus, text::ZOOM_IN, Gesture::IN, "lanes-narrower", on_action) }
                    { zoom_button(Icon::Minus, text::ZOOM_OUT, Gesture::OUT, "lanes-wider", on_action) }
                }
                <button class="axis" {title} data-testid="lanes-axis" onclick={click_handler(on_action, Action::Views(other_view))}>{ label }</button>
            </div>
            <p class="aloud" aria-live="polite" data-testid="lanes-told">{ props.selected_flight().map(|flight| wording::describe_flight(flight, &props.view.names)) }</p>
        </div>
    }
}

fn real_time_diagram(Props { view, lanes, window, time, selection, on_action, .. }: &Props, size: Size) -> Html {
    let layout = LanesLayout::new(size, view, *window);
    let (start, end) = *window;
    let axis = gesture_axis(layout.x(start), layout.x(end));
    let static_layer = memoized(
        (lanes.clone(), layout.clone(), *selection, on_action.clone()),
        |(lanes, layout, selection, on_action)| {
            canvas(&time_diagram::static_layer(lanes, layout, *selection), &selection_callback(on_action))
        },
    );
    let cursor = canvas(&time_diagram::cursor(&layout, *time), &Callback::noop());
    let names = memoized(
        (view.clone(), layout, selection.and_then(Selection::node), on_action.clone()),
        |(view, layout, node, on_action)| memoized_canvas(names::draw(view, layout, *node), on_action),
    );
    html! { <g>{ axis }{ static_layer }{ cursor }{ names }</g> }
}

fn phase_diagram(
    Props { view, time, pace, weakened, selection, compared, on_action, .. }: &Props,
    chart: &Shared<Chart>,
    size: Size,
    tools_width: f64,
) -> Html {
    let layout = RoundLayout::new(size, tools_width, view, chart, *time);
    let overlay_layer = canvas(&round::progress_layer(chart, &layout, *time, *pace), &Callback::noop());
    let static_layer = memoized(
        (chart.clone(), layout.clone(), *selection, on_action.clone()),
        |(chart, layout, selection, on_action)| {
            canvas(&round::static_layer(chart, layout, *selection), &selection_callback(on_action))
        },
    );
    let state_layer = memoized(
        (view.clone(), chart.clone(), layout, *selection, *weakened, compared.clone(), on_action.clone()),
        |(view, chart, layout, selection, weakened, compared, on_action)| {
            let shapes = round::state_layer(view, chart, layout, *selection, *weakened, compared.as_ref());
            memoized_canvas(shapes, on_action)
        },
    );
    html! { <g class="round">{ static_layer }{ overlay_layer }{ state_layer }</g> }
}

fn zoom_button(
    icon: Icon,
    title: &'static str,
    gesture: Gesture,
    test_id: &'static str,
    on_action: &Callback<Action>,
) -> Html {
    let click = click_handler(on_action, Action::Zoom(ZoomAction::Lanes(gesture)));
    html! { <button class="square" {title} aria-label={title} data-testid={test_id} onclick={click}>{ glyph(icon) }</button> }
}
