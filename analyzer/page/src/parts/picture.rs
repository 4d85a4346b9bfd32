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

#[derive(PartialEq, Properties)]
pub struct Props {
    pub view: View,
    pub on: On,
}

#[function_component]
pub fn Picture(Props { view, on }: &Props) -> Html {
    let lanes = use_node_ref();
    use_effect_with(lanes.clone(), |lanes| lanes.cast::<Element>().iter().for_each(js::measure));
    // Memoize the scene so that moving the cursor does not redraw it.
    let scale = view.scale();
    let drawn = use_memo((view.index.clone(), scale, view.width), |(index, scale, width)| {
        let scene = Scene::new(index, *scale);
        (shapes::lanes(index, &scene, *scale, *width), shapes::legend(&scene))
    });

    let (analysis, pointers) = (view.analysis(), Pointers { on: on.clone(), origin: lanes.clone() });
    let cursor = view.window.contains(view.cursor).then(|| px(scale.x(view.cursor as f64)));
    html! {
        <section class="drawing" aria-label={words::PICTURE} onpointermove={pointers.moved()}
            onpointerup={pointers.released(true)} onpointercancel={pointers.released(false)}>
            <svg class="ruler" width="100%" height="30" aria-hidden="true" onpointerdown={pointers.pressed(Surface::Ruler)} onwheel={pointers.wheel()}>
                { for scale.ticks(analysis.axis).into_iter().filter(|(x, _)| *x < scale.right - 16.0).map(|(x, label)| html! { <text x={px(x)} y="18">{ label }</text> }) }
                if let Some(x) = &cursor { <path class="handle" d={format!("M{x} 30l-6-8h12z")} /> }
            </svg>
            <div class="rows scrolls" tabindex="0" role="group" aria-label={words::LANES}>
                <div ref={lanes} data-testid="lanes" onpointerdown={pointers.pressed(Surface::Lanes)} onwheel={pointers.wheel()}>
                    { drawn.0.clone() }
                    if let Some(x) = &cursor { <div class={classes!("needle", view.playing.then_some("playing"))} style={format!("left:{x}px")} /> }
                </div>
            </div>
            <div class="below">{ drawn.1.clone() }{ zoom(on) }</div>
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
        let this = self.clone();
        Callback::from(move |event| action(&this, event).into_iter().for_each(|action| this.on.emit(action.into())))
    }

    pub fn pressed(&self, surface: Surface) -> Callback<PointerEvent> {
        self.listen(move |this, event: PointerEvent| {
            let id = (event.button() == 0).then(|| event.pointer_id())?;
            // The shape under the pointer may leave the picture during the drag. Without the capture, a drag ends at
            // the picture's edge.
            let _ = this.origin.cast::<Element>()?.set_pointer_capture(id);
            Some(Action::Press { id, surface, x: this.x(&event) })
        })
    }

    pub fn moved(&self) -> Callback<PointerEvent> {
        self.listen(|this, event: PointerEvent| {
            (event.buttons() != 0).then(|| Action::Move { id: event.pointer_id(), x: this.x(&event) })
        })
    }

    pub fn released(&self, clicks: bool) -> Callback<PointerEvent> {
        self.listen(move |_, event: PointerEvent| Some(Action::Release { id: event.pointer_id(), clicks }))
    }

    /// Handles the wheel by zooming or panning. Over the lane names it scrolls normally.
    fn wheel(&self) -> Callback<WheelEvent> {
        self.listen(|this, event: WheelEvent| {
            let width = this.origin.cast::<Element>()?.client_width();
            let x = Some(this.x(&event)).filter(|x| *x >= crate::window::names_width(width.into()))?;
            event.prevent_default();
            let unit = if event.delta_mode() == WheelEvent::DOM_DELTA_PIXEL { 1.0 } else { LINE_PX };
            let (sideways, down) = (event.delta_x() * unit, event.delta_y() * unit);
            Some(if sideways.abs() > down.abs() {
                Action::Pan(sideways)
            } else {
                Action::Zoom((down / WHEEL_PX).exp2(), Some(x))
            })
        })
    }
}
