//! The timeline at the bottom of the page.
//!
//! It shows the playback controls, terms as bands, event marks and the cursor. Everything after the cursor is dimmed.
//! The strip acts as a slider for keyboards and screen readers, and can be dragged. `gestures.js` zooms and pans it.

use core::cmp::Ordering;

use quorumscope_core::record::Names;
use quorumscope_core::types::Time;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_view::timeline::{Latency, Mark, MarkKind, TermBand};
use quorumscope_view::view_model;
use yew::prelude::*;

use super::text;
use super::zoom::{Gesture, ZoomAction};
use crate::compare::model::Side;
use crate::compare::view::side_badge;
use crate::js;
use crate::live::text::history_length;
use crate::model::Action;
use crate::model::cursor::Marks;
use crate::model::speed::Speed;
use crate::parts::canvas::px;
use crate::parts::click_handler;
use crate::parts::part::memoized;
use crate::scene::motion::Micros;
use crate::scene::ring::non_grey_hue;
use crate::scene::ruler::{Ruler, label};
use crate::shared::Shared;
use crate::text::format_micros;

/// The props of the timeline.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The timeline's contents.
    pub marks: Shared<Marks>,
    /// The other run of a pair.
    pub second_run: Option<SecondRun>,
    /// The times of the search hits.
    pub hits: Option<Shared<Vec<Time>>>,
    /// The protocol, which names the bands.
    pub protocol: ProtocolName,
    /// The cursor's time.
    pub time: Micros,
    /// The number of records before the cursor.
    pub position: u64,
    /// The visible time window.
    pub time_window: (Micros, Micros),
    /// Whether the wheel and two fingers change `time_window`.
    #[prop_or_default]
    pub zoomable: bool,
    /// The strip's width in pixels.
    pub width: f64,
    /// Whether playback is running.
    pub playing: bool,
    /// Whether the cursor follows the end of a live stream; `None` without one.
    pub following: Option<bool>,
    /// The time of day at the cursor in UTC, as `14:03:07`. Only a live cluster's records tell it.
    #[prop_or_default]
    pub time_of_day: Option<String>,
    /// The playback speed.
    pub speed: Speed,
    /// Whether playback goes step by step; `None` if the screen does not offer that.
    pub by_steps: Option<bool>,
    /// A reference to the strip element, used to measure its width.
    pub strip: NodeRef,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The run that shares the timeline with the inspected one.
#[derive(PartialEq)]
pub struct SecondRun {
    /// The run's marks and terms.
    pub marks: Shared<Marks>,
    /// The run's protocol.
    pub protocol: ProtocolName,
    /// The side of the inspected run.
    pub inspected: Side,
    /// The time of the first difference.
    pub difference: Option<Micros>,
}

/// The selector of the strip. Positions count from its left edge.
const STRIP_SELECTOR: &str = ".strip";
/// The top of the bands, in pixels.
const BAND_TOP: f64 = 26.0;
/// The height of the time axis with its labels, in pixels.
const AXIS_HEIGHT: f64 = 18.0;

/// The vertical layout of the strip, in pixels.
struct StripLayout {
    /// The height of the strip with bands, marks and labels.
    height: f64,
    band_height: f64,
    /// The vertical offset of each side's run.
    offsets: [f64; 2],
}

const SINGLE_RUN: StripLayout = StripLayout { height: 78.0, band_height: 24.0, offsets: [0.0, 0.0] };
const TWO_RUNS: StripLayout = StripLayout { height: 94.0, band_height: 17.0, offsets: [-6.0, 30.0] };

/// The timeline component.
#[component]
pub fn TimelineBar(props: &Props) -> Html {
    let (from, to) = props.time_window;
    let ruler = Ruler::new(from, to, props.width);
    let is_dragging = use_mut_ref(|| false);
    let seek = {
        let on_action = props.on_action.clone();
        move |event: &PointerEvent| {
            if let Some(point) = js::pointer_position_in(event, STRIP_SELECTOR) {
                on_action.emit(Action::Seek(ruler.time(point.x)));
            }
        }
    };
    let on_down = {
        let is_dragging = is_dragging.clone();
        let seek = seek.clone();
        Callback::from(move |event: PointerEvent| {
            js::capture_pointer(&event, STRIP_SELECTOR);
            *is_dragging.borrow_mut() = true;
            // A finger may be the first of a pinch, so it seeks only when it moves or lifts.
            if event.pointer_type() != "touch" {
                seek(&event);
            }
        })
    };
    let on_move = {
        let is_dragging = is_dragging.clone();
        let seek = seek.clone();
        Callback::from(move |event: PointerEvent| {
            if *is_dragging.borrow() {
                seek(&event)
            }
        })
    };
    let on_up = Callback::from(move |event: PointerEvent| {
        if is_dragging.replace(false) && event.type_() == "pointerup" && event.pointer_type() == "touch" {
            seek(&event);
        }
    });

    let cursor_x = ruler.x(props.time).max(0.0);
    let StripLayout { height, band_height, offsets } = if props.second_run.is_some() { TWO_RUNS } else { SINGLE_RUN };
    let lane = |side: Side, marks: &Shared<Marks>, protocol, hits| {
        // Bands after the cursor do not reveal their leader.
        let started_bands = marks.terms.partition_point(|band| Micros::from(band.from) <= props.time);
        let top = offsets[side.index()];
        memoized(
            RunLaneProps {
                marks: marks.clone(),
                hits,
                protocol,
                from,
                to,
                width: props.width,
                started_bands,
                top,
                band_height,
            },
            render_run_lane,
        )
    };
    let inspected_side = props.second_run.as_ref().map_or(Side::A, |second| second.inspected);
    let difference = props.second_run.as_ref().and_then(|second| second.difference).filter(|at| ruler.contains(*at));
    html! {
        <>
            { memoized(ControlsProps { playing: props.playing, speed: props.speed, by_steps: props.by_steps, following: props.following, on_action: props.on_action.clone() }, playback_controls) }
            <div class="strip" ref={props.strip.clone()} role="slider" tabindex="0" aria-label={text::CURSOR} data-testid="timeline" data-gesture={props.zoomable.then_some("timeline-gesture")}
                aria-valuemin={format_seconds(from)} aria-valuemax={format_seconds(to)} aria-valuenow={format_seconds(props.time)}
                aria-valuetext={format_micros(props.time.0)}
                onpointerdown={on_down} onpointermove={on_move} onpointerup={on_up.clone()} onpointercancel={on_up}>
                if props.second_run.is_some() { { for Side::BOTH.map(side_badge) } }
                <svg viewBox={format!("0 0 {:.0} {height:.0}", props.width)} aria-hidden="true">
                    { lane(inspected_side, &props.marks, props.protocol, props.hits.clone()) }
                    if let Some(second) = &props.second_run { { lane(inspected_side.other(), &second.marks, second.protocol, None) } }
                    { memoized((props.time_window, props.width, height), time_axis) }
                    <rect class="future" x={px(cursor_x)} y="0" width={px((props.width - cursor_x).max(0.0))} height={px(height - AXIS_HEIGHT)} />
                    if let Some(at) = difference {
                        <g class="parts-here" data-testid="mark-difference" transform={format!("translate({:.1} 0)", ruler.x(at))}>
                            <path d={format!("M0 0V{:.0}", height - AXIS_HEIGHT)} /><g><rect x="-8" y="77" width="16" height="16" rx="4" /><text y="89.5">{ "≠" }</text></g>
                        </g>
                    }
                    if ruler.contains(props.time) {
                        <g class="cursor" transform={format!("translate({cursor_x:.1} 0)")}>
                            <path d={format!("M0 8V{:.0}", height - AXIS_HEIGHT)} /><circle cy="8" r="5" />
                        </g>
                    }
                </svg>
            </div>
            <div class="clock with-menu">
                if let Some(time_of_day) = &props.time_of_day {
                    <div><b data-testid="time">{ format_micros(props.time.0) }</b><small data-testid="time-of-day">{ time_of_day }{ " UTC" }</small></div>
                } else {
                    <b data-testid="time">{ format_micros(props.time.0) }</b>
                }
                <button class="square plain" popovertarget="time-menu" title={text::MENU} aria-label={text::MENU} data-testid="time-menu">
                    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d="M3 8h.01M8 8h.01M13 8h.01" /></svg>
                </button>
                <div id="time-menu" popover="auto">
                    { memoized(props.on_action.clone(), menu_items) }
                    <p class="quiet" data-testid="position">{ text::position_label(props.position, props.marks.records) }</p>
                    if props.following.is_some() { <p class="quiet">{ history_length(props.marks.duration_seconds, props.marks.unbroken_seconds) }</p> }
                </div>
            </div>
        </>
    }
}

fn menu_items(on_action: &Callback<Action>) -> Html {
    let zoom = |gesture| Action::Zoom(ZoomAction::Timeline(gesture));
    let items = [
        (text::PREVIOUS_MARK, "previous-mark", Action::PreviousMark),
        (text::NEXT_MARK, "next-mark", Action::NextMark),
        (text::ZOOM_OUT, "zoom-out", zoom(Gesture::OUT)),
        (text::ZOOM_IN, "zoom-in", zoom(Gesture::IN)),
        (text::PAN_LEFT, "pan-earlier", zoom(Gesture::EARLIER)),
        (text::PAN_RIGHT, "pan-later", zoom(Gesture::LATER)),
        (text::WHOLE_RUN, "zoom-all", Action::Zoom(ZoomAction::WholeRun)),
        (text::FIT, "zoom-fit", Action::Zoom(ZoomAction::Fit)),
    ];
    let button = |(text, test_id, action): (&'static str, &'static str, Action)| {
        html! { <button data-testid={test_id} onclick={click_handler(on_action, action)}>{ text }</button> }
    };
    items.into_iter().map(button).collect()
}

/// An invisible SVG element that tells `gestures.js` between which x coordinates the time window lies.
pub(crate) fn gesture_axis(left: f64, right: f64) -> Html {
    html! { <rect class="gesture-axis" x={px(left)} width={px(right - left)} height="1" fill="transparent" /> }
}

#[derive(PartialEq)]
struct ControlsProps {
    playing: bool,
    speed: Speed,
    by_steps: Option<bool>,
    following: Option<bool>,
    on_action: Callback<Action>,
}

fn playback_controls(props: &ControlsProps) -> Html {
    let mut speeds: Vec<_> =
        Speed::all().map(|speed| text::speed_label(speed.name(), speed.factor().is_none())).collect();
    let selected = if props.by_steps == Some(true) { speeds.len() } else { props.speed.index() };
    if props.by_steps.is_some() {
        speeds.push(text::BY_STEPS.into());
    }
    html! {
        <div class="controls">
            <shell-transport slim="" playing={props.playing.to_string()} speeds={speeds.join("|")} speed={selected.to_string()} />
            if props.following == Some(false) {
                { follow_button(&props.on_action) }
            }
        </div>
    }
}

fn follow_button(on_action: &Callback<Action>) -> Html {
    html! { <button class="primary" data-testid="follow" onclick={click_handler(on_action, Action::ToEnd)}>{ text::FOLLOW }</button> }
}

#[derive(PartialEq)]
struct RunLaneProps {
    marks: Shared<Marks>,
    hits: Option<Shared<Vec<Time>>>,
    protocol: ProtocolName,
    from: Micros,
    to: Micros,
    width: f64,
    /// The number of bands that start at or before the cursor.
    started_bands: usize,
    top: f64,
    band_height: f64,
}

/// Renders one run's bands and marks. They are memoized, so most cursor movements do not rebuild them.
fn render_run_lane(props: &RunLaneProps) -> Html {
    let ruler = Ruler::new(props.from, props.to, props.width);
    let bands = props.marks.terms.iter().enumerate().filter_map(|(index, band)| {
        let order = (index + 1).cmp(&props.started_bands);
        render_band(band, props.protocol, order, props.band_height, &ruler, &props.marks.names)
    });
    let gaps = props.marks.gaps.iter().filter_map(|(from, to)| ruler.span(Micros::from(*from), Micros::from(*to)));
    let gap_y = BAND_TOP + props.band_height - 2.0;
    html! {
        <g transform={format!("translate(0 {:.0})", props.top)}>
            { for bands }
            { latency_strip(&props.marks.latencies, &ruler) }
            { for gaps.map(|(x, width)| html! { <path class="missing" d={format!("M{x:.1} {gap_y:.1}h{width:.1}")} /> }) }
            { for thin_marks(&props.marks.marks, &ruler).into_iter().map(|(mark, x)| render_mark(mark, x, &props.marks)) }
            { for props.hits.iter().flat_map(|hits| hit_positions(hits, &ruler)).map(|x| html! { <path class="hit" data-testid="hit" d={format!("M{x} 1v7")} /> }) }
        </g>
    }
}

/// Renders a bar for the slowest write in every few pixels, between the bands and the axis. The scale is logarithmic.
fn latency_strip(latencies: &[Latency], ruler: &Ruler) -> Option<Html> {
    const BAR_WIDTH: i64 = 3;
    /// A write of this many microseconds is a symptom, and has the full height.
    const SLOW_US: u64 = 1_000_000;
    let mut bars: Vec<(i64, u64)> = Vec::new();
    for latency in latencies.iter().filter(|latency| ruler.contains(Micros::from(latency.at))) {
        let x = ruler.x(Micros::from(latency.at)) as i64 / BAR_WIDTH * BAR_WIDTH;
        match bars.last_mut() {
            Some((last_x, slowest_us)) if *last_x == x => *slowest_us = latency.duration.0.max(*slowest_us),
            _ => bars.push((x, latency.duration.0)),
        }
    }
    let slowest_us = bars.iter().map(|(_, micros)| *micros).max()?;
    let baseline = (SINGLE_RUN.height - AXIS_HEIGHT) as i64;
    let path = |is_slow: bool| -> String {
        let bars = bars.iter().filter(|(_, micros)| (*micros >= SLOW_US) == is_slow);
        // One pixel for each doubling from 4 ms on.
        bars.map(|(x, micros)| format!("M{x} {baseline}v-{}", (micros / 1_950).max(2).ilog2().min(9))).collect()
    };
    Some(html! {
        <g class="latency" data-testid="latency">
            <title>{ text::latency_label(&format_micros(slowest_us as f64)) }</title>
            <path d={path(false)} /><path class="slow" d={path(true)} />
        </g>
    })
}

/// Renders the time axis labels for the given time window, width and height.
fn time_axis(&((from, to), width, height): &((Micros, Micros), f64, f64)) -> Html {
    /// The strip has as many ticks as fit into this many pixels, which is at most six.
    const TICKED_WIDTH: f64 = 400.0;
    let ruler = Ruler::new(from, to, width);
    let ticks = Ruler::new(from, to, width.min(TICKED_WIDTH)).ticks();
    let step = if let [first, second, ..] = ticks[..] { second - first } else { (to - from) / 2.0 };
    let tick = |(index, time): (usize, &Micros)| {
        let full_label = label(*time, step);
        // Only the last label has the unit.
        let text =
            if index + 1 == ticks.len() { &full_label } else { full_label.split(' ').next().unwrap_or_default() };
        let half_width = text.len() as f64 * CHARACTER_WIDTH / 2.0;
        let x = ruler.x(*time);
        html! {
            <g class="tick"><path d={format!("M{x:.1} {:.0}v4", height - AXIS_HEIGHT)} />
            <text x={px(x.max(half_width).min(width - half_width))} y={px(height - 3.0)}>{ text }</text></g>
        }
    };
    let left = ruler.x(ruler.from);
    let right = ruler.x(ruler.to);
    html! {
        <g>
            { gesture_axis(left, right) }
            <g class="tick"><path d={format!("M{left:.1} {:.0}H{right:.1}", height - AXIS_HEIGHT)} /></g>
            { for ticks.iter().enumerate().map(tick) }
        </g>
    }
}

/// The pixel positions of the search hits, at most one for every two pixels.
fn hit_positions(hits: &[Time], ruler: &Ruler) -> Vec<i64> {
    let visible = hits.iter().filter(|hit| ruler.contains(Micros::from(**hit)));
    let mut positions: Vec<i64> = visible.map(|hit| (ruler.x(Micros::from(*hit)) / 2.0) as i64 * 2).collect();
    positions.dedup();
    positions
}

/// The width of one character of a band's label, in pixels.
const CHARACTER_WIDTH: f64 = 7.5;

/// The share of the strip that a past band needs for a label. This bounds the number of labels.
const MIN_LABELLED_SHARE: f64 = 1.0 / 6.0;

/// Renders a band. `order` compares it with the latest band at the cursor, which alone names its leader.
fn render_band(
    band: &TermBand,
    protocol: ProtocolName,
    order: Ordering,
    height: f64,
    ruler: &Ruler,
    names: &Names,
) -> Option<Html> {
    let to = band.to.map_or(ruler.to, Micros::from);
    let (x, width) = ruler.span(Micros::from(band.from), to)?;
    let full_label = text::band_label(protocol, band, names);
    // The candidates, from the longest to the shortest.
    let labels = [
        full_label.clone(),
        view_model::term_label(protocol, band.epoch, band.term),
        text::short_band_label(band.term),
    ];
    let skipped_labels = match order {
        Ordering::Equal => 0,
        Ordering::Less if width >= ruler.width * MIN_LABELLED_SHARE => 1,
        Ordering::Less | Ordering::Greater => labels.len(),
    };
    let fits_with_padding = |text: &String| (text.chars().count() + 2) as f64 * CHARACTER_WIDTH < width;
    let text = labels.into_iter().skip(skipped_labels).find(fits_with_padding);
    let class = classes!("band", band.term.0.is_multiple_of(2).then_some("even"));
    Some(html! {
        <g {class} data-hue={non_grey_hue(band.term).to_string()} key={format!("{}-{}", band.term.0, band.from.0)}>
            <rect x={px(x)} y={px(BAND_TOP)} width={px((width - 1.5).max(1.0))} height={px(height)} rx="4" />
            if order.is_le() { <title>{ full_label }</title> }
            if let Some(text) = text { <text x={px(x + 9.0)} y={px(BAND_TOP + height / 2.0 + 4.0)}>{ text }</text> }
        </g>
    })
}

/// Of two overlapping marks, keeps the more important. An epoch that begins right after the hybrid switched protocols
/// appears beside that mark, because neither implies the other. So does a snapshot transfer right after a restart.
fn thin_marks<'a>(marks: &'a [Mark], ruler: &Ruler) -> Vec<(&'a Mark, f64)> {
    /// The minimum distance between two marks, in pixels.
    const MARK_SPACING: f64 = 15.0;
    let mut visible: Vec<(&Mark, f64)> = Vec::new();
    for mark in marks.iter().filter(|mark| ruler.contains(Micros::from(mark.at))) {
        let x = ruler.x(Micros::from(mark.at));
        match visible.last_mut() {
            Some((previous, previous_x)) if x - *previous_x < MARK_SPACING => {
                let follows_switch = matches!(previous.kind, MarkKind::Switch | MarkKind::Return);
                let is_epoch_after_switch = mark.kind == MarkKind::Epoch && follows_switch;
                let is_transfer = matches!(mark.kind, MarkKind::SnapshotSent | MarkKind::SnapshotInstalled);
                let is_next_transfer_step = is_transfer && previous.kind < mark.kind;
                if mark_priority(mark) > mark_priority(previous) {
                    *previous = mark;
                } else if is_epoch_after_switch || is_next_transfer_step {
                    let shifted_x = *previous_x + MARK_SPACING;
                    visible.push((mark, shifted_x));
                }
            }
            Some(_) | None => visible.push((mark, x)),
        }
    }
    visible
}

fn mark_priority(mark: &Mark) -> u8 {
    match mark.kind {
        MarkKind::Violation => 6,
        MarkKind::Crash => 5,
        MarkKind::Switch | MarkKind::Return | MarkKind::Epoch => 5,
        MarkKind::Leader | MarkKind::Restart => 4,
        MarkKind::Byzantine => 4,
        MarkKind::Fault | MarkKind::Gap => 3,
        MarkKind::SnapshotTaken | MarkKind::SnapshotSent | MarkKind::SnapshotInstalled => 3,
        MarkKind::Election => 2,
        MarkKind::Commit => 1,
    }
}

fn render_mark(mark: &Mark, x: f64, Marks { words, leaderless, .. }: &Marks) -> Html {
    let description = words.iter().find(|(position, _)| *position == mark.position).map(|(_, text)| text.clone());
    let (class, path) = match mark.kind {
        MarkKind::Election => ("election", "M0-5.500 5.500 4.500H-5.500Z"),
        MarkKind::Leader if *leaderless => ("leader", "M0-5.500 5.500 0 0 5.500-5.500 0Z"),
        MarkKind::Leader => ("leader", "M-5 4.500-6-3.500-2.500-.8 0-5 2.500-.8 6-3.500 5 4.500Z"),
        MarkKind::Gap => ("gap", "M-4-4.500v9M4-4.500v9"),
        MarkKind::Commit => ("commit", "M0-3.800a3.800 3.800 0 1 1 0 7.600a3.800 3.800 0 1 1 0-7.600Z"),
        MarkKind::Crash => ("crash", "M-4-4 4 4M4-4-4 4"),
        MarkKind::Restart => ("restart", "M-4.500 0a4.500 4.500 0 1 0 1.500-3.300M-4.500-4.500v2.700h2.700"),
        MarkKind::SnapshotTaken => ("snapshot-taken", "M-5-4H5V4H-5ZM-5-1.300H5M-5 1.300H5"),
        MarkKind::SnapshotSent => {
            ("snapshot-sent", "M-6.500-3.500H-1V3.500H-6.500ZM-1 0H6.500M3.500-3 6.500 0 3.500 3")
        }
        MarkKind::SnapshotInstalled => ("snapshot-installed", "M-5.500 1V5H5.500V1M0-6V2M-3-1 0 2 3-1"),
        MarkKind::Switch => {
            ("switch", "M-5.500-2.500H4.500M1.500-5.500 4.500-2.500M5.500 2.500H-4.500M-1.500 5.500-4.500 2.500")
        }
        MarkKind::Return => ("return", "M4.500 4.500V1A3.500 3.500 0 0 0 1-2.500H-5M-2-5.500-5-2.500-2 .5"),
        MarkKind::Epoch => ("epoch", "M-3.500 6V-5.500H5L2.500-2.500 5 .5H-3.500"),
        MarkKind::Byzantine => (
            "lie",
            "M-6-6.500Q-5-3.500-3.200-3.200Q0-4.200 3.200-3.200Q5-3.500 6-6.500Q7-2 5 .5Q4.600 5 0 6.500Q-4.600 5-5 .5Q-7-2-6-6.500Z",
        ),
        MarkKind::Fault => ("fault", "M-6.500 0H-2.500M2.500 0H6.500M-1.600-4.500-2.800-2M1.600 4.500 2.800 2"),
        MarkKind::Violation => ("violation", "M0-6.500 6.500 5H-6.500ZM0-2.500v3.500M0 3v.3"),
    };
    html! {
        <g class={classes!("mark", class)} data-testid={format!("mark-{class}")} key={format!("{}-{}", mark.at.0, mark.position)} transform={format!("translate({x:.1} 15)")}>if let Some(description) = description { <title>{ description }</title> }<path d={path} /></g>
    }
}

/// Formats a time as a value of the slider.
fn format_seconds(time: Micros) -> String {
    format!("{:.3}", time.0 / 1_000_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thinning_keeps_epoch_beside_return_mark() {
        let mark = |(at, kind)| Mark { at: Time(at), position: at, node: None, kind };
        use MarkKind::{Commit, Epoch, Leader, Return};
        let marks: Vec<Mark> =
            [(1_000, Commit), (1_010, Return), (1_020, Return), (1_030, Leader), (1_040, Epoch), (1_050, Epoch)]
                .map(mark)
                .into();
        let ruler = Ruler::new(Micros::ZERO, Micros(10_000_000.0), 1_000.0);
        let visible: Vec<(MarkKind, i64)> =
            thin_marks(&marks, &ruler).into_iter().map(|(mark, x)| (mark.kind, x.round() as i64)).collect();
        let kinds: Vec<MarkKind> = visible.iter().map(|(kind, _)| *kind).collect();
        assert_eq!(kinds, [Return, Epoch]);
        assert!(visible[1].1 - visible[0].1 >= 13, "{visible:?}");
    }

    #[test]
    fn thinning_keeps_snapshot_transfer_beside_restart() {
        use MarkKind::{Restart, SnapshotInstalled, SnapshotSent};
        let kinds = [Restart, SnapshotSent, SnapshotInstalled, SnapshotSent, SnapshotInstalled];
        let marks: Vec<Mark> =
            (1..).zip(kinds).map(|(at, kind)| Mark { at: Time(at), position: at, node: None, kind }).collect();
        let visible = thin_marks(&marks, &Ruler::new(Micros::ZERO, Micros(10_000_000.0), 1_000.0));
        assert_eq!(visible.iter().map(|(mark, _)| mark.kind).collect::<Vec<_>>(), kinds[..3]);
    }

    /// A Paxos band names a proposer instead of a leader, and view 0 is not grey.
    #[test]
    fn bands_have_protocol_label_and_distinct_hue() {
        use quorumscope_core::types::{NodeId, Term};
        let band = TermBand { term: Term(1), epoch: 0, leader: NodeId(1), from: Time(0), to: None };
        assert_eq!(text::band_label(ProtocolName::Paxos, &band, Names::NONE), "ballot 1 · n1 proposes");
        assert_eq!(text::band_label(ProtocolName::Raft, &band, Names::NONE), "term 1 · n1 leads");
        assert!(![0, non_grey_hue(Term(1))].contains(&non_grey_hue(Term(0))));
    }
}
