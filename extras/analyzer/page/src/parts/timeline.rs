//! The transport bar: the shell's buttons, the whole analysis as a timeline, and the clock.

use quorumscope_analysis::time;
use web_sys::Element;
use yew::prelude::*;

use super::picture::{PointerHandlers, Props};
use super::shapes::{self, px};
use crate::model::{SPEEDS, Surface};
use crate::{js, words};

/// The minimum width of the rectangle that marks the visible window on the timeline.
const MIN_VIEWPORT_PX: f64 = 3.0;

/// The bottom bar. It uses the laboratory's CSS classes, so it looks the same.
#[function_component]
pub fn Timeline(Props { view, dispatch }: &Props) -> Html {
    let strip = use_node_ref();
    use_effect_with(strip.clone(), |strip| {
        if let Some(element) = strip.cast::<Element>() {
            js::measure_strip(&element);
        }
    });

    let analysis = view.analysis();
    let scale = view.overview();
    let overview = use_memo((view.index.clone(), scale), |(index, scale)| shapes::render_overview(index, *scale));
    let handlers = PointerHandlers { dispatch: dispatch.clone(), origin: strip.clone() };
    let viewport_left = scale.x_of(view.window.from);
    let viewport_width = (scale.x_of(view.window.until) - viewport_left).max(MIN_VIEWPORT_PX);
    let length = (analysis.end as f64 - analysis.begin as f64).max(1.0);
    let progress = (view.cursor as f64 - analysis.begin as f64) / length;
    html! {
        <footer class="time" aria-label={words::TIMELINE}>
            <div class="controls">
                <shell-transport playing={view.is_playing.to_string()} speeds={SPEEDS.map(|(name, _)| name).join("|")} speed={view.speed.to_string()} />
            </div>
            <div class="strip" ref={strip} role="slider" tabindex="0" aria-label={words::CURSOR} aria-valuenow={px(progress * 100.0)}
                aria-valuetext={time::format(analysis.axis, view.cursor)} onpointerdown={handlers.on_press(Surface::Overview)}
                onpointermove={handlers.on_move()} onpointerup={handlers.on_release(true)} onpointercancel={handlers.on_release(false)}>
                <svg aria-hidden="true">
                    { (*overview).clone() }
                    if view.window != scale.window { <rect class="lens" x={px(viewport_left)} width={px(viewport_width)} y="23" height="36" rx="4" /> }
                    <g class="cursor" transform={format!("translate({} 0)", px(scale.x_of(view.cursor as f64)))}><path d="M0 8V60" /><circle cy="8" r="5" /></g>
                </svg>
            </div>
            <div class="clock"><b data-testid="cursor">{ words::format_time(analysis, view.cursor) }</b></div>
        </footer>
    }
}
