//! Shows the logs, and scrolls them by wheel, drag, keyboard and scroll bar. `quorumscope_figure::draw::logs` draws them.

use quorumscope_core::types::LogIndex;
use quorumscope_figure::draw::logs::{self, TableOptions};
use quorumscope_figure::shape::Bounds;
use quorumscope_view::View;
use quorumscope_view::step::Compared;
use web_sys::HtmlElement;
use yew::prelude::*;

use crate::js;
use crate::model::Action;
use crate::model::selection::Selection;
use crate::parts::canvas::{canvas, memoized_canvas, px};
use crate::parts::part::memoized;
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::text::regions;

/// The distance in pixels that a wheel or a drag covers for each index.
const PIXELS_PER_INDEX: f64 = 56.0;
/// The number of indexes that Page Up and Page Down scroll.
const INDEXES_PER_PAGE: i64 = 10;
/// The value of `PointerEvent::buttons` while only the primary button is pressed.
const PRIMARY_BUTTON: u16 = 1;

/// Content that is at most this many pixels taller than the panel does not count as hidden.
const ROUNDING_SLACK: i32 = 2;

/// The props of the table.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The cursor's time, which animates entries and snapshots.
    pub time: Micros,
    /// Whether animations are smooth or move in steps.
    pub pace: Pace,
    /// The size in unscaled pixels, and the contents.
    pub options: TableOptions,
    /// The table's place in the cluster's picture, if it is part of that.
    #[prop_or_default]
    pub place: Option<Bounds>,
    /// The current selection, if any.
    pub selection: Option<Selection>,
    /// The entries and votes that the debugger's selected rule reads.
    pub compared: Option<Compared>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The logs of all nodes.
#[derive(Default)]
pub struct LogTable {
    /// The last index of the window. `None` follows the end of the longest log.
    last_visible_index: Option<LogIndex>,
    /// The pointer's latest horizontal position during a drag, in pixels.
    drag_x: Option<f64>,
    /// The distance in pixels that has not yet amounted to a step.
    remainder_px: f64,
    panel: NodeRef,
    scroll_bar: NodeRef,
}

/// An event that may scroll the table.
pub enum ScrollInput {
    /// A wheel or a touchpad has moved by this many pixels.
    Wheel(f64),
    /// A pointer was pressed or has moved.
    Pointer(PointerEvent),
    /// A key scrolls by this many indexes.
    Key(i64),
    /// The scroll bar has moved.
    Bar(InputEvent),
}

impl Component for LogTable {
    type Message = ScrollInput;
    type Properties = Props;

    fn create(_: &Context<Self>) -> Self {
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, input: ScrollInput) -> bool {
        let props = context.props();
        let Some(range) = logs::scroll_range(&props.view, &props.options) else { return false };
        let steps = match input {
            ScrollInput::Wheel(pixels) => self.accumulate_scroll(pixels),
            ScrollInput::Pointer(event) => self.on_pointer(&event),
            ScrollInput::Key(steps) => steps,
            ScrollInput::Bar(event) => {
                let index: Option<u64> = js::field::target_value(&event).parse().ok();
                self.last_visible_index = index.filter(|index| index < range.end()).map(LogIndex);
                return true;
            }
        };
        self.last_visible_index = logs::scrolled(&props.view, &props.options, self.last_visible_index, steps);
        steps != 0
    }

    /// Follows the end again if a rewind or another run has shorter logs. Scrolls to newly compared entries.
    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        let compared = &context.props().compared;
        if *compared != old.compared {
            self.last_visible_index =
                compared.as_ref().and_then(|compared| compared.entries.first()).map(|entries| entries.first);
        }
        // The entry that a new sentence is about must be visible.
        if context.props().options.focus != old.options.focus {
            self.last_visible_index = None;
        }
        let nodes = &context.props().view.nodes;
        self.last_visible_index =
            self.last_visible_index.filter(|index| nodes.values().any(|node| node.last_index() > *index));
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Props { view, time, pace, selection, on_action, options, place, .. } = context.props();
        let link = context.link();
        let size = options.space.size;
        let rows = memoized(
            (view.clone(), options.clone(), self.last_visible_index, *selection, on_action.clone()),
            |(view, options, last_visible_index, selection, on_action)| {
                memoized_canvas(logs::draw(view, options, *last_visible_index, *selection), on_action)
            },
        );
        let mut overlay = logs::moving(view, options, self.last_visible_index, *time, *pace);
        if let Some(compared) = &context.props().compared {
            overlay.append(&mut logs::compared_frames(view, options, self.last_visible_index, compared));
        }
        let overlay_layer = canvas(&overlay, &Callback::noop());

        let range = logs::scroll_range(view, options);
        // Yew may run `update` after the event has been dispatched, so the listeners themselves prevent its default.
        let panel = self.panel.clone();
        let scroll_bar = self.scroll_bar.clone();
        let mut onwheel = None;
        let mut onkeydown = None;
        if range.is_some() {
            onwheel = Some(link.batch_callback(move |event| on_wheel(&event, &panel)));
            onkeydown = Some(link.batch_callback(move |event| on_key(&event, &scroll_bar)));
        }
        let on_pointer = link.callback(ScrollInput::Pointer);
        let style = place.map(|Bounds { from, to }| {
            format!(
                "left:{}px;top:{}px;width:{}px;height:{}px",
                px(from.x),
                px(from.y),
                px(to.x - from.x),
                px(to.y - from.y)
            )
        });
        let hides_rows = place.is_some_and(|place| size.height > place.to.y - place.from.y + f64::from(ROUNDING_SLACK));
        let tabindex = if hides_rows { Some("0") } else { range.is_some().then_some("-1") };
        html! {
            <div ref={&self.panel} class={classes!("log", place.is_some().then_some("placed"))} {style} role="group" aria-label={regions::LOG} data-testid="log" {tabindex}
                {onwheel} {onkeydown}>
                <svg viewBox={view_box(size)} role="group" onpointerdown={&on_pointer} onpointermove={&on_pointer}>{ rows }{ overlay_layer }</svg>
                if let Some(range) = range {
                    <input ref={&self.scroll_bar} type="range" class={classes!("log-scroll", (!options.parts.progress).then_some("on-focus"))} aria-label={regions::LOG_SCROLL} data-arrows=""
                        min={range.start().to_string()} max={range.end().to_string()} oninput={link.callback(ScrollInput::Bar)}
                        value={self.last_visible_index.map_or(*range.end(), |index| index.0).to_string()} />
                }
            </div>
        }
    }
}

/// Each handler returns the number of indexes to scroll by.
impl LogTable {
    fn on_pointer(&mut self, event: &PointerEvent) -> i64 {
        let Some(point) = js::pointer_position_in(event, ".log") else { return 0 };
        if event.type_() == "pointerdown" {
            self.drag_x = Some(point.x);
            self.remainder_px = 0.0;
        }
        if event.buttons() != PRIMARY_BUTTON {
            self.drag_x = None;
        }
        let Some(previous_x) = self.drag_x else { return 0 };
        self.drag_x = Some(point.x);
        let steps = self.accumulate_scroll(previous_x - point.x);
        // An earlier capture would take the click from an entry.
        if steps != 0 {
            js::capture_pointer(event, "svg");
        }
        steps
    }

    fn accumulate_scroll(&mut self, pixels: f64) -> i64 {
        self.remainder_px += pixels;
        let steps = (self.remainder_px / PIXELS_PER_INDEX).trunc();
        self.remainder_px -= steps * PIXELS_PER_INDEX;
        steps as i64
    }
}

fn on_wheel(event: &WheelEvent, panel: &NodeRef) -> Option<ScrollInput> {
    let is_vertical = event.delta_y().abs() > event.delta_x().abs();
    let hides_rows =
        panel.cast::<HtmlElement>().is_some_and(|panel| panel.scroll_height() > panel.client_height() + ROUNDING_SLACK);
    // The browser zooms, or scrolls to the hidden rows.
    if event.ctrl_key() || (is_vertical && hides_rows) {
        return None;
    }
    event.prevent_default();
    let pixels_per_unit = if event.delta_mode() == WheelEvent::DOM_DELTA_PIXEL { 1.0 } else { PIXELS_PER_INDEX };
    let delta = if is_vertical { event.delta_y() } else { event.delta_x() };
    Some(ScrollInput::Wheel(pixels_per_unit * delta))
}

fn on_key(event: &KeyboardEvent, scroll_bar: &NodeRef) -> Option<ScrollInput> {
    if event.alt_key() || event.ctrl_key() || event.meta_key() {
        return None;
    }
    let steps = match event.key().as_str() {
        "ArrowLeft" => -1,
        "ArrowRight" => 1,
        "PageUp" => -INDEXES_PER_PAGE,
        "PageDown" => INDEXES_PER_PAGE,
        "Home" => i64::MIN,
        "End" => i64::MAX,
        _ => return None,
    };
    event.prevent_default();
    // A focused entry may scroll out of the table. If this fails, the focus stays where it is.
    if let Some(scroll_bar) = scroll_bar.cast::<HtmlElement>() {
        let _ = scroll_bar.focus();
    }
    Some(ScrollInput::Key(steps))
}

/// The `viewBox` of a picture.
pub(crate) fn view_box(size: Size) -> String {
    format!("0 0 {} {}", size.width as u32, size.height.ceil() as u32)
}
