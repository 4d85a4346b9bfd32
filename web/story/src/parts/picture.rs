//! The picture's frame: the ruler, the cursor, the controls and the overview, with their pointers.

use quorumscope_story::time;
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
/// The pixels of a line, for a wheel that counts lines.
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
    // The cursor moves over these without redrawing them.
    let (scale, overview) = (view.scale(), view.overview());
    let drawn = use_memo((view.index.clone(), scale, view.width), |(index, scale, width)| {
        let scene = Scene::new(index, *scale);
        (shapes::lanes(index, &scene, *scale, *width), shapes::legend(&scene))
    });
    let whole = use_memo((view.index.clone(), overview), |(index, scale)| shapes::overview(index, *scale));

    let (story, pointers) = (view.story(), Pointers { on: on.clone(), origin: lanes.clone() });
    let cursor = view.window.contains(view.cursor).then(|| px(scale.x(view.cursor as f64)));
    let (from, until) = (overview.x(view.window.from), overview.x(view.window.until));
    let share = (view.cursor as f64 - story.begin as f64) / (story.end as f64 - story.begin as f64).max(1.0);
    html! {
        <section class="drawing" aria-label={words::PICTURE} onpointermove={pointers.moved()}
            onpointerup={pointers.released(true)} onpointercancel={pointers.released(false)}>
            <svg class="ruler" width="100%" height="30" aria-hidden="true" onpointerdown={pointers.pressed(Surface::Ruler)} onwheel={pointers.wheel()}>
                { for scale.ticks(story.axis).into_iter().filter(|(x, _)| *x < scale.right - 16.0).map(|(x, label)| html! { <text x={px(x)} y="18">{ label }</text> }) }
                if let Some(x) = &cursor { <path class="handle" d={format!("M{x} 30l-6-8h12z")} /> }
            </svg>
            <div class="rows scrolls" tabindex="0" role="group" aria-label={words::LANES}>
                <div ref={lanes} data-testid="lanes" onpointerdown={pointers.pressed(Surface::Lanes)} onwheel={pointers.wheel()}>
                    { drawn.0.clone() }
                    if let Some(x) = &cursor { <div class={classes!("needle", view.playing.then_some("playing"))} style={format!("left:{x}px")} /> }
                </div>
            </div>
            { transport(view, on) }
            <div class="overview" role="slider" tabindex="0" aria-label={words::CURSOR} aria-valuenow={px(share * 100.0)}
                aria-valuetext={time::format(story.axis, view.cursor)} onpointerdown={pointers.pressed(Surface::Overview)}>
                <svg width="100%" height="46" aria-hidden="true">
                    { (*whole).clone() }
                    <rect class="lens" x={px(from)} width={px((until - from).max(3.0))} y="6" height="34" rx="3" />
                    <rect class="handle" x={px(overview.x(view.cursor as f64) - 1.0)} width="2" y="3" height="40" />
                </svg>
            </div>
            { drawn.1.clone() }
        </section>
    }
}

fn transport(view: &View, on: &On) -> Html {
    let button = |class: &'static str, label: &'static str, icon, action: Action| {
        html! {
            <button class={classes!("square", class)} aria-label={label} title={label} onclick={emits(on, action)}>{ glyph(icon) }</button>
        }
    };
    let (label, icon) = if view.playing { (words::PAUSE, Icon::Pause) } else { (words::PLAY, Icon::Play) };
    let has_leaders = !view.story().leaders.is_empty();
    html! {
        <div class="transport">
            if has_leaders { { button("spacious", words::PREVIOUS_LEADER, Icon::Previous, Action::PreviousLeader) } }
            { button("", words::BACK, Icon::Back, Action::Back) }
            { button("primary", label, icon, Action::TogglePlay) }
            { button("", words::FORWARD, Icon::Forward, Action::Forward) }
            if has_leaders { { button("spacious", words::NEXT_LEADER, Icon::Next, Action::NextLeader) } }
            <span class="instant" data-testid="cursor">{ words::instant(view.story(), view.cursor) }</span>
            { button("", words::ZOOM_OUT, Icon::Minus, Action::ZOOM_OUT) }
            { button("", words::ZOOM_IN, Icon::Plus, Action::ZOOM_IN) }
            <button onclick={emits(on, Action::Fit)}>{ words::FIT }</button>
        </div>
    }
}

/// Turns pointer events into actions. The ruler, the lanes and the overview share their left edge.
#[derive(Clone)]
struct Pointers {
    on: On,
    origin: NodeRef,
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

    fn pressed(&self, surface: Surface) -> Callback<PointerEvent> {
        self.listen(move |this, event: PointerEvent| {
            let id = (event.button() == 0).then(|| event.pointer_id())?;
            // The shape under the pointer may leave the picture during the drag. Without the capture, a drag ends at
            // the picture's edge.
            let _ = this.origin.cast::<Element>()?.set_pointer_capture(id);
            Some(Action::Press { id, surface, x: this.x(&event) })
        })
    }

    fn moved(&self) -> Callback<PointerEvent> {
        self.listen(|this, event: PointerEvent| {
            (event.buttons() != 0).then(|| Action::Move { id: event.pointer_id(), x: this.x(&event) })
        })
    }

    fn released(&self, clicks: bool) -> Callback<PointerEvent> {
        self.listen(move |_, event: PointerEvent| Some(Action::Release { id: event.pointer_id(), clicks }))
    }

    /// Over the names of the lanes the wheel scrolls, as usual.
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
