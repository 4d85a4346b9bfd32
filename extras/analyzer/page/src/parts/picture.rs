//! The frame around the picture: the ruler, the cursor, the zoom controls and pointer handling.

use quorumscope_figure::icons::Icon;
use web_sys::Element;
use yew::prelude::*;

use super::glyph;
use super::shapes::{self, px};
use super::{Dispatch, dispatcher};
use crate::model::{Action, Surface, View};
use crate::scene::Scene;
use crate::{js, words};

/// This many pixels of wheel movement double the window.
const WHEEL_PX_PER_DOUBLING: f64 = 240.0;
/// Pixels per line, for wheel events that report their delta in lines.
const WHEEL_LINE_PX: f64 = 32.0;
/// A tick this close to the right edge is omitted, because its label would be clipped.
const TICK_MARGIN_PX: f64 = 16.0;

#[derive(PartialEq, Properties)]
pub struct Props {
    pub view: View,
    pub dispatch: Dispatch,
}

#[function_component]
pub fn Picture(Props { view, dispatch }: &Props) -> Html {
    let lanes = use_node_ref();
    use_effect_with(lanes.clone(), |lanes| {
        if let Some(element) = lanes.cast::<Element>() {
            js::measure(&element);
        }
    });

    // Memoize the scene so that moving the cursor does not redraw it.
    let scale = view.scale();
    let drawing = use_memo((view.index.clone(), scale, view.width), |(index, scale, width)| {
        let scene = Scene::new(index, *scale);
        (shapes::render_lanes(index, &scene, *scale, *width), shapes::legend(&scene))
    });

    let (picture, legend) = &*drawing;
    let analysis = view.analysis();
    let handlers = PointerHandlers { dispatch: dispatch.clone(), origin: lanes.clone() };
    let ticks = scale.ticks(analysis.axis).into_iter().filter(|(x, _)| *x < scale.right - TICK_MARGIN_PX);
    let cursor = view.window.contains(view.cursor).then(|| px(scale.x_of(view.cursor as f64)));
    html! {
        <section class="drawing" aria-label={words::PICTURE} onpointermove={handlers.on_move()}
            onpointerup={handlers.on_release(true)} onpointercancel={handlers.on_release(false)}>
            <svg class="ruler" width="100%" height="30" aria-hidden="true" onpointerdown={handlers.on_press(Surface::Ruler)} onwheel={handlers.on_wheel()}>
                { for ticks.map(|(x, label)| html! { <text x={px(x)} y="18">{ label }</text> }) }
                if let Some(x) = &cursor { <path class="handle" d={format!("M{x} 30l-6-8h12z")} /> }
            </svg>
            <div class="rows scrolls" tabindex="0" role="group" aria-label={words::LANES}>
                <div ref={lanes} data-testid="lanes" onpointerdown={handlers.on_press(Surface::Lanes)} onwheel={handlers.on_wheel()}>
                    { picture.clone() }
                    if let Some(x) = &cursor { <div class={classes!("needle", view.is_playing.then_some("playing"))} style={format!("left:{x}px")} /> }
                </div>
            </div>
            <div class="below">{ legend.clone() }{ zoom_controls(dispatch) }</div>
        </section>
    }
}

fn zoom_controls(dispatch: &Dispatch) -> Html {
    let button = |label: &'static str, icon, action: Action| {
        html! { <button class="square small" aria-label={label} title={label} onclick={dispatcher(dispatch, action)}>{ glyph(icon) }</button> }
    };
    html! {
        <div class="window">
            { button(words::ZOOM_IN, Icon::Plus, Action::ZOOM_IN) }
            { button(words::ZOOM_OUT, Icon::Minus, Action::ZOOM_OUT) }
            <button onclick={dispatcher(dispatch, Action::ZoomToFit)}>{ words::FIT }</button>
        </div>
    }
}

/// Turns pointer events into actions. Positions count from the left edge of `origin`.
#[derive(Clone)]
pub struct PointerHandlers {
    pub dispatch: Dispatch,
    pub origin: NodeRef,
}

impl PointerHandlers {
    fn relative_x(&self, event: &MouseEvent) -> f64 {
        let left = self.origin.cast::<Element>().map_or(0.0, |origin| origin.get_bounding_client_rect().left());
        f64::from(event.client_x()) - left
    }

    fn make_callback<E: 'static>(&self, action: impl Fn(&Self, E) -> Option<Action> + 'static) -> Callback<E> {
        let handlers = self.clone();
        Callback::from(move |event| {
            if let Some(action) = action(&handlers, event) {
                handlers.dispatch.emit(action.into());
            }
        })
    }

    pub fn on_press(&self, surface: Surface) -> Callback<PointerEvent> {
        self.make_callback(move |handlers, event: PointerEvent| {
            let is_primary_button = event.button() == 0;
            if !is_primary_button {
                return None;
            }
            let id = event.pointer_id();
            // The shape under the pointer may leave the picture during the drag. Without the capture, a drag ends at
            // the picture's edge.
            let _ = handlers.origin.cast::<Element>()?.set_pointer_capture(id);
            Some(Action::Press { id, surface, x: handlers.relative_x(&event) })
        })
    }

    pub fn on_move(&self) -> Callback<PointerEvent> {
        self.make_callback(|handlers, event: PointerEvent| {
            if event.buttons() == 0 {
                return None;
            }
            Some(Action::Move { id: event.pointer_id(), x: handlers.relative_x(&event) })
        })
    }

    pub fn on_release(&self, is_click: bool) -> Callback<PointerEvent> {
        self.make_callback(move |_, event: PointerEvent| Some(Action::Release { id: event.pointer_id(), is_click }))
    }

    /// Handles the wheel by zooming or panning. Over the lane names it scrolls normally.
    fn on_wheel(&self) -> Callback<WheelEvent> {
        self.make_callback(|handlers, event: WheelEvent| {
            let width = handlers.origin.cast::<Element>()?.client_width();
            let x = handlers.relative_x(&event);
            if x < crate::window::names_width(width.into()) {
                return None;
            }
            event.prevent_default();
            let unit = if event.delta_mode() == WheelEvent::DOM_DELTA_PIXEL { 1.0 } else { WHEEL_LINE_PX };
            let delta_x = event.delta_x() * unit;
            let delta_y = event.delta_y() * unit;
            Some(if delta_x.abs() > delta_y.abs() {
                Action::Pan(delta_x)
            } else {
                Action::Zoom((delta_y / WHEEL_PX_PER_DOUBLING).exp2(), Some(x))
            })
        })
    }
}
