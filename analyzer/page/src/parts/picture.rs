//! The frame around the picture: the ruler, the cursor, the zoom controls and pointer handling.

use web_sys::Element;
use yew::prelude::*;

use super::shapes::{self, px};
use super::{On, emits};
use crate::icons::{Icon, glyph};
use crate::model::{Action, Surface, View};
use crate::scene::Scene;
use crate::{js, words};

/// This many pixels of wheel movement double the window.
const WHEEL_PX: f64 = 240.0;
/// Pixels per line, for wheel events that report their delta in lines.
const LINE_PX: f64 = 32.0;
/// A tick this close to the right edge is omitted, because its label would be clipped.
const TICK_MARGIN_PX: f64 = 16.0;

#[derive(PartialEq, Properties)]
pub struct Props {
    pub view: View,
    pub on: On,
}

#[function_component]
pub fn Picture(Props { view, on }: &Props) -> Html {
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
        (shapes::lanes(index, &scene, *scale, *width), shapes::legend(&scene))
    });

    let (picture, legend) = &*drawing;
    let analysis = view.analysis();
    let pointers = Pointers { on: on.clone(), origin: lanes.clone() };
    let ticks = scale.ticks(analysis.axis).into_iter().filter(|(x, _)| *x < scale.right - TICK_MARGIN_PX);
    let cursor = view.window.contains(view.cursor).then(|| px(scale.x(view.cursor as f64)));
    html! {
        <section class="drawing" aria-label={words::PICTURE} onpointermove={pointers.moved()}
            onpointerup={pointers.released(true)} onpointercancel={pointers.released(false)}>
            <svg class="ruler" width="100%" height="30" aria-hidden="true" onpointerdown={pointers.pressed(Surface::Ruler)} onwheel={pointers.wheel()}>
                { for ticks.map(|(x, label)| html! { <text x={px(x)} y="18">{ label }</text> }) }
                if let Some(x) = &cursor { <path class="handle" d={format!("M{x} 30l-6-8h12z")} /> }
            </svg>
            <div class="rows scrolls" tabindex="0" role="group" aria-label={words::LANES}>
                <div ref={lanes} data-testid="lanes" onpointerdown={pointers.pressed(Surface::Lanes)} onwheel={pointers.wheel()}>
                    { picture.clone() }
                    if let Some(x) = &cursor { <div class={classes!("needle", view.playing.then_some("playing"))} style={format!("left:{x}px")} /> }
                </div>
            </div>
            <div class="below">{ legend.clone() }{ zoom(on) }</div>
        </section>
    }
}

fn zoom(on: &On) -> Html {
    let button = |label: &'static str, icon, action: Action| {
        html! { <button class="square small" aria-label={label} title={label} onclick={emits(on, action)}>{ glyph(icon) }</button> }
    };
    html! {
        <div class="window">
            { button(words::ZOOM_IN, Icon::Plus, Action::ZOOM_IN) }
            { button(words::ZOOM_OUT, Icon::Minus, Action::ZOOM_OUT) }
            <button onclick={emits(on, Action::Fit)}>{ words::FIT }</button>
        </div>
    }
}

/// Turns pointer events into actions. Positions count from the left edge of `origin`.
#[derive(Clone)]
pub struct Pointers {
    pub on: On,
    pub origin: NodeRef,
}

impl Pointers {
    fn x(&self, event: &MouseEvent) -> f64 {
        let left = self.origin.cast::<Element>().map_or(0.0, |origin| origin.get_bounding_client_rect().left());
        f64::from(event.client_x()) - left
    }

    fn listen<E: 'static>(&self, action: impl Fn(&Self, E) -> Option<Action> + 'static) -> Callback<E> {
        let pointers = self.clone();
        Callback::from(move |event| {
            if let Some(action) = action(&pointers, event) {
                pointers.on.emit(action.into());
            }
        })
    }

    pub fn pressed(&self, surface: Surface) -> Callback<PointerEvent> {
        self.listen(move |pointers, event: PointerEvent| {
            let is_primary_button = event.button() == 0;
            if !is_primary_button {
                return None;
            }
            let id = event.pointer_id();
            // The shape under the pointer may leave the picture during the drag. Without the capture, a drag ends at
            // the picture's edge.
            let _ = pointers.origin.cast::<Element>()?.set_pointer_capture(id);
            Some(Action::Press { id, surface, x: pointers.x(&event) })
        })
    }

    pub fn moved(&self) -> Callback<PointerEvent> {
        self.listen(|pointers, event: PointerEvent| {
            if event.buttons() == 0 {
                return None;
            }
            Some(Action::Move { id: event.pointer_id(), x: pointers.x(&event) })
        })
    }

    pub fn released(&self, is_click: bool) -> Callback<PointerEvent> {
        self.listen(move |_, event: PointerEvent| Some(Action::Release { id: event.pointer_id(), is_click }))
    }

    /// Handles the wheel by zooming or panning. Over the lane names it scrolls normally.
    fn wheel(&self) -> Callback<WheelEvent> {
        self.listen(|pointers, event: WheelEvent| {
            let width = pointers.origin.cast::<Element>()?.client_width();
            let x = pointers.x(&event);
            if x < crate::window::names_width(width.into()) {
                return None;
            }
            event.prevent_default();
            let unit = if event.delta_mode() == WheelEvent::DOM_DELTA_PIXEL { 1.0 } else { LINE_PX };
            let delta_x = event.delta_x() * unit;
            let delta_y = event.delta_y() * unit;
            Some(if delta_x.abs() > delta_y.abs() {
                Action::Pan(delta_x)
            } else {
                Action::Zoom((delta_y / WHEEL_PX).exp2(), Some(x))
            })
        })
    }
}
