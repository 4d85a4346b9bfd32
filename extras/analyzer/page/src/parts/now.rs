//! The state at the cursor, and the events around it.

use quorumscope_analysis::{LaneId, LaneKind, LineId, Timestamp};
use yew::prelude::*;

use super::{Dispatch, MAX_LISTED, dispatcher, quoted_lines, term_hue};
use crate::index::{Event, Index};
use crate::model::{Action, View};
use crate::scene::shown_lanes;
use crate::words;

/// The maximum number of variables shown per lane, which is more than fit on a screen.
const MAX_VARIABLES: usize = 60;
/// The number of events listed before the current one.
const EVENTS_BEFORE: usize = 2;
/// The total number of events listed.
const MAX_EVENTS: usize = 14;
/// The number of recent stderr lines shown per member.
const STDERR_LINES: usize = 3;

pub fn cursor_panel(view: &View, dispatch: &Dispatch) -> Html {
    let states: Vec<_> =
        shown_lanes(&view.index, view.scale()).into_iter().filter_map(|lane| lane_state(view, lane)).collect();
    let system_variables = variable_list(view, None);
    let is_idle = states.is_empty() && system_variables.is_none();
    html! {
        <div class="now">
            <section class="scrolls" aria-label={words::STATE} tabindex="0" data-testid="state">
                <h3>{ words::STATE }</h3>
                if is_idle { <p class="quiet">{ words::IDLE }</p> }
                <ul class="states">{ for states }</ul>
                { system_variables.unwrap_or_default() }
            </section>
            <section class="scrolls" aria-label={words::EVENTS} tabindex="0">
                <h3>{ words::EVENTS }</h3>
                if view.index.events.is_empty() { <p class="quiet">{ words::NO_EVENTS }</p> }
                { event_list(view, dispatch) }
            </section>
        </div>
    }
}

fn lane_state(view: &View, lane: LaneId) -> Option<Html> {
    let spans = view.index.spans_at(lane, view.cursor);
    let variables = variable_list(view, Some(lane));
    let lane_info = view.analysis().lanes.get(lane.0 as usize)?;
    let identifiers: Vec<_> = [&lane_info.id, &lane_info.address].into_iter().flatten().map(String::as_str).collect();
    let is_always_shown = lane_info.kind == LaneKind::Member && view.index.lanes[lane.0 as usize].has_roles;
    if !is_always_shown && spans.is_empty() && variables.is_none() {
        return None;
    }

    Some(html! {
        <li>
            <b>{ &lane_info.name }</b>
            <div>
                <div class="doing">
                    { for spans.iter().map(|span| html! { <span class="chip" data-hue={term_hue(span.term)}>{ words::span_label(span) }</span> }) }
                    if !identifiers.is_empty() { <span class="quiet">{ identifiers.join(" · ") }</span> }
                </div>
                { variables.unwrap_or_default() }
                { stderr_lines(view, lane) }
            </div>
        </li>
    })
}

/// Renders a member's last stderr lines up to the cursor, including further lines written exactly at the cursor.
fn stderr_lines(view: &View, lane: LaneId) -> Html {
    let mut lines = Vec::new();
    for line in view.index.stderr_at(lane, view.cursor).take(MAX_LISTED) {
        let is_fresh = line.at == view.cursor;
        if lines.len() >= STDERR_LINES && !is_fresh {
            break;
        }
        lines.push(html! {
            <li class={classes!(is_fresh.then_some("fresh"))}>
                <span class="when">{ words::format_time(view.analysis(), line.at) }</span><span title={line.text.clone()}>{ &line.text }</span>
            </li>
        });
    }
    lines.reverse();
    html! { if !lines.is_empty() { <ol class="stderr" aria-label={words::STDERR} data-testid="stderr">{ for lines }</ol> } }
}

fn variable_list(view: &View, lane: Option<LaneId>) -> Option<Html> {
    let mut values = view.index.values_at(lane, view.cursor);
    let mut entries = Vec::new();
    for (value, changed) in values.by_ref().take(MAX_VARIABLES) {
        entries.push(html! {
            <div class={classes!(changed.then_some("changed"))}>
                <dt>{ &value.name }</dt>
                <dd>
                    { &value.value }
                    if let Some(when) = words::reported_at(view.analysis(), value.at, view.cursor) { <small>{ when }</small> }
                    if changed { <span class="aloud">{ words::CHANGED }</span> }
                </dd>
            </div>
        });
    }
    if entries.is_empty() {
        return None;
    }

    let omitted_count = values.count();
    Some(html! {
        <>
            <dl class={classes!("variables", lane.is_none().then_some("system"))}>{ for entries }</dl>
            if omitted_count > 0 { <p class="quiet">{ words::and_more(omitted_count) }</p> }
        </>
    })
}

/// Renders the events around the cursor. The latest ones at or before it are highlighted and show their input lines.
fn event_list(view: &View, dispatch: &Dispatch) -> Html {
    let events = &view.index.events;
    let past_count = events.partition_point(|(at, _)| *at <= view.cursor);
    let current_time = events[..past_count].last().map(|(at, _)| *at);
    let first_current = events.partition_point(|(at, _)| Some(*at) < current_time);
    let render_event = |(position, (at, event)): (usize, &(Timestamp, Event))| {
        let (text, lines) = describe_event(&view.index, *event);
        let is_current = Some(*at) == current_time;
        html! {
            <li key={position} aria-current={is_current.then_some("true")}>
                <button onclick={dispatcher(dispatch, Action::Seek(*at))}><span class="when">{ words::format_time(view.analysis(), *at) }</span><span>{ text }</span></button>
                if is_current { { quoted_lines(view.analysis(), lines) } }
            </li>
        }
    };
    let mut announcement = String::new();
    if !view.is_playing
        && current_time.is_some()
        && let Some((_, event)) = events.get(first_current)
    {
        (announcement, _) = describe_event(&view.index, *event);
    }
    html! {
        <>
            <ol class="happenings" data-testid="events">{ for events.iter().enumerate().skip(first_current.saturating_sub(EVENTS_BEFORE)).take(MAX_EVENTS).map(render_event) }</ol>
            <p class="aloud" aria-live="polite">{ announcement }</p>
        </>
    }
}

fn describe_event(index: &Index, event: Event) -> (String, &[LineId]) {
    let with_lane_name = |lane: Option<LaneId>, text: String| match lane.map(|lane| index.lane_name(lane)) {
        Some(name) if !text.split([' ', '\'', ':', ')']).any(|word| word == name) => format!("{name}: {text}"),
        Some(_) | None => text,
    };
    match event {
        Event::Mark(position) => {
            let mark = &index.analysis.marks[position];
            (with_lane_name(mark.lane, words::with_merged_count(&mark.text, mark.count as usize)), &mark.lines)
        }
        Event::Span(position) => {
            let span = &index.analysis.spans[position];
            (with_lane_name(Some(span.lane), words::span_label(span)), &span.lines)
        }
        Event::Arrow(position) => {
            let arrow = &index.analysis.arrows[position];
            (words::message_label(&arrow.text, index.lane_name(arrow.from), index.lane_name(arrow.to)), &arrow.lines)
        }
    }
}
