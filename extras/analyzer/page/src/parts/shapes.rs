//! Renders a `Scene` and its legend as SVG.

use quorumscope_analysis::{MarkKind, SpanKind};
use yew::prelude::*;

use super::{MAX_LISTED, term_hue};
use crate::index::Index;
use crate::model::leader_change_time;
use crate::scene::{self, Area, ArrowShape, Bar, Flag, Row, RowSubject, Scene};
use crate::window::Scale;
use crate::words;

/// Above this many messages, arrows are drawn faintly so that the roles stay readable.
const MAX_OPAQUE_ARROWS: usize = 40;
/// The minimum distance between two timeline marks.
const MIN_MARK_DISTANCE_PX: f64 = 13.0;
/// A timeline tick this close to either end is omitted, because its label would be clipped.
const TICK_MARGIN_PX: f64 = 20.0;
/// The position and height of the timeline's band of leaders.
const LEADER_BAND_TOP_PX: f64 = 26.0;
const LEADER_BAND_HEIGHT_PX: f64 = 24.0;
/// The y coordinate at which the timeline's ticks begin.
const OVERVIEW_AXIS_Y_PX: f64 = 60.0;

/// Formats a coordinate with one decimal place.
pub fn px(value: f64) -> String {
    let tenths = (value * 10.0).round() as i64;
    let sign = if tenths < 0 { "-" } else { "" };
    let magnitude = tenths.unsigned_abs();
    format!("{sign}{}.{}", magnitude / 10, magnitude % 10)
}

pub fn render_lanes(index: &Index, scene: &Scene, scale: Scale, width: f64) -> Html {
    let vertical_line = |x: f64, top: f64| format!("M{} {}V{}", px(x), px(top), px(scene.height));
    let grid: String = scale.ticks(index.analysis.axis).iter().map(|(x, _)| vertical_line(*x, 0.0)).collect();
    let changes: String =
        scene.flags.iter().filter(|flag| flag.kind.is_none()).map(|flag| vertical_line(flag.x, flag.y)).collect();
    html! {
        <svg width={px(width)} height={px(scene.height)} role="img" aria-label={words::PICTURE}>
            <defs>
                <pattern id="hatching" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path d="M3 0v6" /></pattern>
                <marker id="tip" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="6" markerHeight="6" orient="auto"><path d="M0 0l8 4-8 4z" /></marker>
                <marker id="bad-tip" viewBox="0 0 8 8" refX="6" refY="4" markerWidth="3.5" markerHeight="3.5" orient="auto"><path d="M0 0l8 4-8 4z" /></marker>
                <marker id="bad-cross" viewBox="0 0 8 8" refX="4" refY="4" markerWidth="4" markerHeight="4"><path d="M1 1l6 6m0-6-6 6" /></marker>
                <marker id="cross" viewBox="0 0 8 8" refX="4" refY="4" markerWidth="8" markerHeight="8" markerUnits="userSpaceOnUse"><path d="M1 1l6 6m0-6-6 6" /></marker>
            </defs>
            <path class="rule" d={grid} />
            <g>{ for scene.rows.iter().map(|item| render_row(index, item, scale)) }</g>
            <path class="drop-line" d={changes} />
            <g>{ for scene.bars.iter().map(render_bar) }</g>
            <g class={classes!((scene.arrow_shapes.len() > MAX_OPAQUE_ARROWS).then_some("crowded"))}>{ for scene.arrow_shapes.iter().map(render_arrow) }</g>
            <g>{ for scene.flags.iter().map(render_flag) }</g>
            <g>{ for scene.outlines.iter().map(render_outline) }</g>
            { violation_lines(index, scale, scene.height) }
        </svg>
    }
}

pub fn render_overview(index: &Index, scale: Scale) -> Html {
    let activity: String =
        scene::active_columns(index, scale).iter().map(|x| format!("M{} 52v5", px(*x + 1.0))).collect();
    let band = |bar: &Bar| {
        let Area { left, right, top, height } = bar.area;
        html! {
            <g class="band" data-hue={term_hue(bar.term)}>
                <rect x={px(left)} width={px((right - left - 1.5).max(1.0))} y={px(top)} height={px(height)} rx="4" />
                <text x={px(left + 5.0)} y={px(top + 16.0)}>{ &bar.label }</text>
            </g>
        }
    };
    let mut changes: Vec<_> = (0..index.analysis.leaders.len())
        .map(|leader| scale.clamped_x(leader_change_time(&index.analysis, leader)))
        .collect();
    changes.dedup_by(|next, kept| (*next - *kept).abs() < MIN_MARK_DISTANCE_PX);
    let ticks = scale
        .ticks(index.analysis.axis)
        .into_iter()
        .filter(|(x, _)| (scale.left + TICK_MARGIN_PX..scale.right - TICK_MARGIN_PX).contains(x));
    let (_, change_glyph) = flag_glyph(None);
    html! {
        <>
            <g>{ for scene::leadership_bars(index, scale, LEADER_BAND_TOP_PX, LEADER_BAND_HEIGHT_PX).iter().map(band) }</g>
            <path class="activity" d={activity} />
            <g class="mark leader">{ for changes.iter().map(|x| html! { <path d={format!("M{} 15{}", px(*x), change_glyph)} /> }) }</g>
            <g class="tick">{ for ticks.map(|(x, label)| html! { <><path d={format!("M{} 60v4", px(x))} /><text x={px(x)} y="75">{ label }</text></> }) }</g>
            { violation_lines(index, scale, OVERVIEW_AXIS_Y_PX) }
        </>
    }
}

/// Renders a vertical line at each check violation.
fn violation_lines(index: &Index, scale: Scale, height: f64) -> Html {
    let points = index.analysis.checks.iter().filter(|check| check.holds == Some(false)).filter_map(|check| check.at);
    let points = points.filter(|at| scale.window.contains(*at)).take(MAX_LISTED);
    let path: String = points.map(|at| format!("M{} 0V{}", px(scale.clamped_x(at)), px(height))).collect();
    html! { <path class="breach" d={path} /> }
}

fn render_row(index: &Index, row: &Row, scale: Scale) -> Html {
    let (name, is_minor) = match row.subject {
        RowSubject::Changes => (words::CAUSE, true),
        RowSubject::System => (words::SYSTEM, true),
        RowSubject::Lane(lane) => (index.lane_name(lane), false),
    };
    html! {
        <g>
            <text class={classes!("row-name", is_minor.then_some("minor"))} x={px(scale.left - 8.0)} y={px(row.middle + 4.0)}>{ scene::elide_name(name, scale.left - 10.0) }</text>
            if row.subject != RowSubject::Changes { <path class="thread" d={format!("M{} {}H{}", px(scale.left), px(row.middle), px(scale.right))} /> }
        </g>
    }
}

/// Renders a tooltip. Yew creates an SVG `title` element, because the parent is an `svg`.
fn tooltip(text: &str, count: usize) -> Html {
    html! { <title>{ words::with_merged_count(text, count) }</title> }
}

fn span_class(kind: SpanKind) -> &'static str {
    match kind {
        SpanKind::Follower => "follower",
        SpanKind::PreCandidate => "pre-candidate",
        SpanKind::Candidate => "candidate",
        SpanKind::Leader => "leader",
        SpanKind::Down => "stopped",
        SpanKind::Unknown => "untold",
        SpanKind::Fault => "fault",
        SpanKind::Done => "succeeded",
        SpanKind::Failed => "failed",
        SpanKind::Indefinite => "indefinite",
    }
}

fn render_bar(bar: &Bar) -> Html {
    let Area { left, right, top, height } = bar.area;
    html! {
        <g class={classes!("piece", span_class(bar.kind))} data-hue={term_hue(bar.term)}>
            { tooltip(&bar.title, bar.count) }
            <rect x={px(left + 0.5)} width={px(right - left - 1.0)} y={px(top)} height={px(height)} rx="3" />
            if !bar.label.is_empty() { <text x={px(left + 5.0)} y={px(top + height / 2.0 + 4.0)}>{ &bar.label }</text> }
        </g>
    }
}

fn render_outline(area: &Area) -> Html {
    html! {
        <rect class="outline" x={px(area.left - 2.0)} width={px((area.right - area.left).max(0.0) + 4.0)} y={px(area.top - 2.0)} height={px(area.height + 4.0)} rx="4" />
    }
}

/// Returns the CSS class and the relative SVG path of a flag.
fn flag_glyph(kind: Option<MarkKind>) -> (&'static str, &'static str) {
    match kind {
        None => ("change", "m0 5-6-10h12z"),
        Some(MarkKind::Process) => ("process", "m-4.5-4.5h9v9h-9z"),
        Some(MarkKind::Election) => ("election", "m0-6 5.5 6-5.5 6-5.5-6z"),
        Some(MarkKind::Contact) => ("contact", "m0-2.5 3-3 2.5 2.5-3 3 3 3-2.5 2.5-3-3-3 3-2.5-2.5 3-3-3-3 2.5-2.5z"),
        Some(MarkKind::Slow) => ("slow", "m0-4 4 8h-8z"),
        Some(MarkKind::Members) => ("joining", "m-2-6h4v4h4v4h-4v4h-4v-4h-4v-4h4z"),
        Some(MarkKind::Snapshot) => ("snapshot", "m-5-5h10v4h-10zm0 5h10v4h-10z"),
        Some(MarkKind::Step) => ("other", "m-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0"),
    }
}

fn render_flag(flag: &Flag) -> Html {
    let (class, path) = flag_glyph(flag.kind);
    html! {
        <g class={classes!("flag", class)} transform={format!("translate({} {})", px(flag.x), px(flag.y))}>
            { tooltip(&flag.title, flag.count) }
            <path d={path} />
            if !flag.label.is_empty() { <text x="9" y={if flag.is_on_line { "-6" } else { "4" }}>{ &flag.label }</text> }
        </g>
    }
}

fn render_arrow(arrow: &ArrowShape) -> Html {
    let path = format!("M{} {}L{} {}", px(arrow.from.x), px(arrow.from.y), px(arrow.to.x), px(arrow.to.y));
    let status_class = if arrow.is_lost {
        Some("lost")
    } else if arrow.is_received {
        None
    } else {
        Some("unanswered")
    };
    html! { <path class={classes!("sent", status_class, arrow.is_violating.then_some("violates"))} d={path}>{ tooltip(&arrow.title, 1) }</path> }
}

/// Renders a legend entry for each kind of shape in the scene.
pub fn legend(scene: &Scene) -> Html {
    let entry = |sample: Html, text: &'static str| html! { <li><svg width="18" height="14" aria-hidden="true">{ sample }</svg>{ text }</li> };
    let area = Area { left: 1.0, right: 17.0, top: 2.0, height: 10.0 };
    let mut spans: Vec<_> = scene.bars.iter().map(|bar| bar.kind).collect();
    spans.sort_by_key(|kind| *kind as u8);
    spans.dedup();
    let mut marks: Vec<_> = scene.flags.iter().filter_map(|flag| flag.kind).collect();
    marks.sort_by_key(|kind| *kind as u8);
    marks.dedup();
    html! {
        <ul class="key-list" aria-label={words::LEGEND}>
            { for spans.into_iter().map(|kind| {
                entry(render_bar(&Bar { area, kind, term: None, label: String::new(), title: String::new(), count: 1 }), words::span_kind_name(kind))
            }) }
            { for marks.into_iter().map(|kind| {
                let (class, path) = flag_glyph(Some(kind));
                entry(html! { <g class={classes!("flag", class)} transform="translate(10 7)"><path d={path} /></g> }, words::mark_kind_name(kind))
            }) }
            if !scene.arrow_shapes.is_empty() { { entry(html! { <path class="sent" d="M1 7h16" /> }, words::MESSAGE) } }
            if scene.arrow_shapes.iter().any(|arrow| arrow.is_lost) { { entry(html! { <path class="sent lost" d="M1 7h12" /> }, words::LOST) } }
            if scene.arrow_shapes.iter().any(|arrow| arrow.is_violating) { { entry(html! { <path class="sent violates" d="M1 7h14" /> }, words::CONTRADICTION) } }
            if !scene.outlines.is_empty() { { entry(html! { <rect class="outline" x="2" y="2" width="14" height="10" rx="3" /> }, words::VIOLATION) } }
            if scene.hidden_lane_count > 0 { <li><b>{ words::hidden_lanes(scene.hidden_lane_count) }</b></li> }
        </ul>
    }
}
