//! The state at the cursor, and the events around it.

use quorumscope_analysis::{LaneId, LaneKind, LineId, Timestamp};
use yew::prelude::*;

use super::{MAX_LISTED, On, emits, hue, quotes};
use crate::index::{Event, Index};
use crate::model::{Action, View};
use crate::scene::shown_lanes;
use crate::words;

/// The maximum number of variables shown per lane, which is more than fit on a screen.
const MAX_VARIABLES: usize = 60;
/// The number of events listed before the current one. `EVENTS` is the total.
const EVENTS_BEFORE: usize = 2;
const EVENTS: usize = 14;
/// The number of recent stderr lines shown per member.
const STDERR_LINES: usize = 3;

pub fn now(view: &View, on: &On) -> Html {
    let states: Vec<_> =
        shown_lanes(&view.index, view.scale()).into_iter().filter_map(|lane| state(view, lane)).collect();
    let system = variables(view, None);
    let is_idle = states.is_empty() && system.is_none();
    html! {
        <div class="now">
            <section class="scrolls" aria-label={words::STATE} tabindex="0" data-testid="state">
                <h3>{ words::STATE }</h3>
                if is_idle { <p class="quiet">{ words::IDLE }</p> }
                <ul class="states">{ for states }</ul>
                { system.unwrap_or_default() }
            </section>
            <section class="scrolls" aria-label={words::EVENTS} tabindex="0">
                <h3>{ words::EVENTS }</h3>
                if view.index.events.is_empty() { <p class="quiet">{ words::NO_EVENTS }</p> }
                { events(view, on) }
            </section>
        </div>
    }
}

fn state(view: &View, lane: LaneId) -> Option<Html> {
    let (spans, variables) = (view.index.spans_at(lane, view.cursor), variables(view, Some(lane)));
    let about = view.analysis().lanes.get(lane.0 as usize)?;
    let known: Vec<_> = [&about.id, &about.address].into_iter().flatten().map(String::as_str).collect();
    let keeps_place = about.kind == LaneKind::Member && view.index.lanes[lane.0 as usize].has_roles;
    (keeps_place || !spans.is_empty() || variables.is_some()).then(|| html! {
        <li>
            <b>{ &about.name }</b>
            <div>
                <div class="doing">
                    { for spans.iter().map(|span| html! { <span class="chip" data-hue={hue(span.term)}>{ words::span(span) }</span> }) }
                    if !known.is_empty() { <span class="quiet">{ known.join(" · ") }</span> }
                </div>
                { variables.unwrap_or_default() }
                { stderr(view, lane) }
            </div>
        </li>
    })
}

/// Renders a member's last stderr lines up to the cursor, including further lines written exactly at the cursor.
fn stderr(view: &View, lane: LaneId) -> Html {
    let written = view.index.stderr_at(lane, view.cursor).take(MAX_LISTED).enumerate();
    let shown = written.take_while(|(n, line)| *n < STDERR_LINES || line.at == view.cursor);
    let mut lines: Vec<_> = shown
        .map(|(_, line)| {
            html! {
                <li class={classes!((line.at == view.cursor).then_some("fresh"))}>
                    <span class="when">{ words::instant(view.analysis(), line.at) }</span><span title={line.text.clone()}>{ &line.text }</span>
                </li>
            }
        })
        .collect();
    lines.reverse();
    html! { if !lines.is_empty() { <ol class="stderr" aria-label={words::STDERR} data-testid="stderr">{ for lines }</ol> } }
}

fn variables(view: &View, lane: Option<LaneId>) -> Option<Html> {
    let mut all = view.index.values_at(lane, view.cursor);
    let shown: Vec<_> = (all.by_ref().take(MAX_VARIABLES))
        .map(|(value, changed)| html! {
            <div class={classes!(changed.then_some("changed"))}>
                <dt>{ &value.name }</dt>
                <dd>
                    { &value.value }
                    if let Some(when) = words::reported_at(view.analysis(), value.at, view.cursor) { <small>{ when }</small> }
                    if changed { <span class="aloud">{ words::CHANGED }</span> }
                </dd>
            </div>
        })
        .collect();
    let rest = all.count();
    (!shown.is_empty()).then(|| {
        html! {
            <>
                <dl class={classes!("variables", lane.is_none().then_some("system"))}>{ for shown }</dl>
                if rest > 0 { <p class="quiet">{ words::more(rest) }</p> }
            </>
        }
    })
}

/// Renders the events around the cursor. The latest ones at or before it are highlighted and show their input lines.
fn events(view: &View, on: &On) -> Html {
    let all = &view.index.events;
    let past = all.partition_point(|(at, _)| *at <= view.cursor);
    let current = past.checked_sub(1).map(|last| all[last].0);
    let first = all.partition_point(|(at, _)| Some(*at) < current);
    let entry = |(position, (at, event)): (usize, &(Timestamp, Event))| {
        let ((text, lines), is_current) = (describe(&view.index, *event), Some(*at) == current);
        html! {
            <li key={position} aria-current={is_current.then_some("true")}>
                <button onclick={emits(on, Action::Seek(*at))}><span class="when">{ words::instant(view.analysis(), *at) }</span><span>{ text }</span></button>
                if is_current { { quotes(view.analysis(), lines) } }
            </li>
        }
    };
    let spoken =
        all.get(first).filter(|_| !view.playing && current.is_some()).map(|(_, event)| describe(&view.index, *event).0);
    html! {
        <>
            <ol class="happenings" data-testid="events">{ for all.iter().enumerate().skip(first.saturating_sub(EVENTS_BEFORE)).take(EVENTS).map(entry) }</ol>
            <p class="aloud" aria-live="polite">{ spoken.unwrap_or_default() }</p>
        </>
    }
}

fn describe(index: &Index, event: Event) -> (String, &[LineId]) {
    let of = |lane: Option<LaneId>, text: String| match lane.map(|lane| index.name(lane)) {
        Some(name) if !text.split([' ', '\'', ':', ')']).any(|word| word == name) => format!("{name}: {text}"),
        Some(_) | None => text,
    };
    match event {
        Event::Mark(n) => {
            let mark = &index.analysis.marks[n];
            (of(mark.lane, words::merged(&mark.text, mark.count as usize)), &mark.lines)
        }
        Event::Span(n) => {
            let span = &index.analysis.spans[n];
            (of(Some(span.lane), words::span(span)), &span.lines)
        }
        Event::Arrow(n) => {
            let arrow = &index.analysis.arrows[n];
            (words::message(&arrow.text, index.name(arrow.from), index.name(arrow.to)), &arrow.lines)
        }
    }
}
