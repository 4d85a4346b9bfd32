//! The findings panel: violations, leaders with the cause of each change, checks, and the limits of the input.

use std::collections::BTreeMap;

use quorumscope_analysis::{Analysis, Arrow, Check, Fact, Impairment, Leadership, LineId, report};
use yew::prelude::*;

use super::{Choice, MAX_LISTED, On, chooser, emits, hue, listed, quotes};
use crate::index::Index;
use crate::model::{Action, Finding};
use crate::words;

/// The number of leaders per page of the list.
const PAGE_SIZE: usize = 50;

#[derive(PartialEq, Properties)]
pub struct Props {
    pub index: Index,
    /// The analysis with all its groups.
    pub whole: Index,
    pub selected: Option<Finding>,
    pub stored: Option<bool>,
    pub on: On,
}

#[function_component]
pub fn Findings(props: &Props) -> Html {
    let analysis = &props.index.analysis;
    let clocks: Vec<_> =
        analysis.lanes.iter().filter_map(|lane| Some(words::offset(&lane.name, lane.clock?))).collect();
    html! {
        <section class="answer scrolls" aria-label={words::ANSWER} tabindex="0">
            { groups(props) }
            <h2>{ words::headline(analysis) }</h2>
            if !analysis.coverage.is_empty() { <p data-testid="coverage">{ &analysis.coverage }</p> }
            { for report::stable_leader_notes(analysis).into_iter().map(|trouble| html! { <p>{ trouble }</p> }) }
            <p class="quiet">{ words::extent(analysis) }</p>
            if let Some(is_kept) = props.stored {
                <p class="quiet kept" data-testid="kept" role="status">{ if is_kept { words::KEPT } else { words::NOT_KEPT } }
                    if is_kept { <button data-testid="forget" onclick={|_| crate::js::forget_files()}>{ words::FORGET }</button> }
                </p>
            }
            { sentences(words::PROBLEMS, "problems", &props.whole.analysis.problems) }
            { checks(props, words::VIOLATIONS, true) }
            { leaderless(analysis) }
            { impairments(analysis) }
            { leaders(props) }
            { checks(props, words::CHECKS, false) }
            { warnings(analysis) }
            { sentences(words::MISSING, "missing", &analysis.missing) }
            if !analysis.confirmation_advice.is_empty() { { sentences(words::TO_SETTLE, "to-settle", std::slice::from_ref(&analysis.confirmation_advice)) } }
            { sentences(words::CLOCKS, "clocks", &clocks) }
            <details>
                <summary>{ words::files(analysis.files.len()) }</summary>
                <ul class="sentences">{ listed(analysis.files.iter().map(Html::from)) }</ul>
                { chooser(words::ADD_FILES.into(), Choice::More, "") }
            </details>
            <p class="quiet manual"><a href="docs/how-to/logs.html">{ words::MANUAL }</a></p>
        </section>
    }
}

/// Renders the group selector for a server that runs several consensus groups, with each group's headline.
fn groups(props: &Props) -> Html {
    let whole = &props.whole.analysis;
    if whole.group.is_empty() {
        return Html::default();
    }
    let on = props.on.clone();
    let on_change = move |event: Event| on.emit(Action::Group(crate::js::chosen_option(&event)).into());
    let option = |group: &Analysis| {
        html! { <option selected={group.group == props.index.analysis.group}>{ words::group(group) }</option> }
    };
    html! {
        <label class="groups">{ words::groups(whole.other_groups.len() + 1) }
            <select data-testid="groups" onchange={on_change}>{ for [whole].into_iter().chain(&whole.other_groups).map(option) }</select>
        </label>
    }
}

fn sentences(title: &'static str, name: &'static str, sentences: &[String]) -> Html {
    html! {
        if !sentences.is_empty() {
            <h3>{ title }</h3>
            <ul class={classes!("sentences", name)} data-testid={name}>{ listed(sentences.iter().map(Html::from)) }</ul>
        }
    }
}

/// Renders a finding. Selecting it moves the picture there and expands its evidence.
fn finding(props: &Props, id: Finding, class: &'static str, summary: Html, proof: impl Fn() -> Html) -> Html {
    let selected = props.selected == Some(id);
    html! {
        <li class={classes!("finding", class, selected.then_some("selected"))}>
            <button aria-expanded={selected.to_string()} onclick={emits(&props.on, Action::Select(id))}>{ summary }</button>
            if selected { <div class="proof">{ proof() }</div> }
        </li>
    }
}

fn checks(props: &Props, title: &'static str, violated: bool) -> Html {
    let analysis = &props.index.analysis;
    let checks = analysis.checks.iter().enumerate().filter(|(_, check)| (check.holds == Some(false)) == violated);
    let entries: Vec<_> =
        checks.clone().take(MAX_LISTED).map(|(position, item)| check(props, position, item)).collect();
    let omitted_count = checks.count() - entries.len();
    html! {
        if !entries.is_empty() {
            <h3>{ title }</h3>
            <ul data-testid={if violated { "violations" } else { "checks" }}>
                { for entries }
                if omitted_count > 0 { <li class="quiet">{ words::more(omitted_count) }</li> }
            </ul>
        }
    }
}

fn check(props: &Props, position: usize, check: &Check) -> Html {
    let class = match check.holds {
        Some(true) => "holds",
        Some(false) => "broken",
        None => "open",
    };
    let summary = html! {
        <><span class="head"><b>{ &check.name }</b><span class="quiet">{ words::verdict(check) }</span></span><span>{ &check.text }</span></>
    };
    if check.at.is_none() && check.lines.is_empty() {
        return html! { <li class={classes!("finding", class)}><div>{ summary }</div></li> };
    }
    finding(props, Finding::Check(position), class, summary, || evidence(props, check))
}

/// Renders the messages and input lines that show a violation. Clicking a message seeks to its send time.
fn evidence(props: &Props, check: &Check) -> Html {
    let index = &props.index;
    let message = |arrow: &Arrow| {
        html! {
            <li><button onclick={emits(&props.on, Action::Seek(arrow.sent))}>
                <span class="when">{ words::instant(&index.analysis, arrow.sent) }</span>
                <span>{ words::message(&arrow.text, index.name(arrow.from), index.name(arrow.to)) }</span>
            </button></li>
        }
    };
    let messages: Vec<_> = index.arrows_of(check).take(MAX_LISTED).map(message).collect();
    let lines = quotes(&index.analysis, &check.lines);
    if messages.is_empty() {
        return lines;
    }
    html! {
        <>
            <ol class="happenings" data-testid="contradiction">{ for messages }</ol>
            <details><summary>{ words::QUOTED_LINES }</summary>{ lines }</details>
        </>
    }
}

/// The answer to "Why is there no leader?". Each fact opens to the lines that show it.
fn leaderless(analysis: &Analysis) -> Html {
    let Some(leaderless) = &analysis.leaderless else { return Html::default() };
    let fact = |fact: &Fact| statement(analysis, &fact.text, &fact.lines);
    html! {
        <>
            <h3>{ words::NO_LEADER }</h3>
            <div class="finding leaderless" data-testid="leaderless">
                <p class="cause">{ &leaderless.explanation }</p>
                <ul>{ listed(leaderless.facts.iter().map(fact)) }</ul>
                if !leaderless.advice.is_empty() { <p><b>{ words::NEXT_STEP }</b>{ &leaderless.advice }</p> }
            </div>
        </>
    }
}

/// Renders a statement that opens to the lines that show it.
fn statement(analysis: &Analysis, text: &str, lines: &[LineId]) -> Html {
    html! {
        if lines.is_empty() {
            { text }
        } else {
            <details><summary>{ text }</summary>{ quotes(analysis, lines) }</details>
        }
    }
}

/// The answer to "Why is this member stuck?". Members with the same remedy share a box.
fn impairments(analysis: &Analysis) -> Html {
    let group = |impairments: &[Impairment]| {
        html! {
            <div class="finding leaderless" data-testid="impairment">
                <ul>{ listed(impairments.iter().map(|item| statement(analysis, &report::describe_impairment(item), &item.lines))) }</ul>
                <p><b>{ words::NEXT_STEP }</b>{ &impairments[0].advice }</p>
            </div>
        }
    };
    html! {
        if !analysis.impairments.is_empty() {
            <h3>{ words::IMPAIRMENTS }</h3>
            { for analysis.impairments.chunk_by(|left, right| left.advice == right.advice).take(MAX_LISTED).map(group) }
        }
    }
}

fn warnings(analysis: &Analysis) -> Html {
    let is_summary_only = report::is_summary_only(analysis);
    let statements =
        analysis.warnings.iter().map(|warning| statement(analysis, &report::describe_warning(warning), &warning.lines));
    html! {
        if !analysis.warnings.is_empty() {
            <details class="warnings" data-testid="warnings" open={analysis.leaders.is_empty()}>
                <summary>{ if is_summary_only { words::WARNINGS } else { words::OTHER_WARNINGS } }</summary>
                <ul>{ listed(statements) }</ul>
            </details>
        }
    }
}

fn leaders(props: &Props) -> Html {
    let leaderships = &props.index.analysis.leaders;
    let page = if let Some(Finding::Leader(position)) = props.selected { position / PAGE_SIZE } else { 0 };
    let first = page * PAGE_SIZE;
    let end = leaderships.len().min(first + PAGE_SIZE);
    let page_button = |label: &'static str, to: Option<usize>| {
        html! {
            <button disabled={to.is_none()} onclick={to.map(|n| emits(&props.on, Action::Select(Finding::Leader(n))))}>{ label }</button>
        }
    };
    html! {
        if !leaderships.is_empty() {
            <h3>{ words::LEADERS }</h3>
            if leaderships.len() > PAGE_SIZE {
                <p class="quiet">{ tally(leaderships) }</p>
                <div class="pages">
                    { page_button(words::EARLIER, first.checked_sub(PAGE_SIZE)) }
                    <span class="quiet">{ words::page(first + 1, end, leaderships.len()) }</span>
                    { page_button(words::LATER, (end < leaderships.len()).then_some(end)) }
                </div>
            }
            <ol data-testid="leaders">{ for (first..end).map(|n| leader(props, n, &leaderships[n])) }</ol>
        }
    }
}

/// Summarizes how often each cause of a leader change occurs, most frequent first.
fn tally(leaders: &[Leadership]) -> String {
    let mut counts = BTreeMap::new();
    for ending in leaders.iter().filter_map(|leader| leader.ending.as_ref()) {
        *counts.entry(ending.cause).or_insert(0_usize) += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| usize::MAX - count);
    words::tally(&counts)
}

fn leader(props: &Props, position: usize, leadership: &Leadership) -> Html {
    let analysis = &props.index.analysis;
    let ending = leadership.ending.as_ref();
    let summary = html! {
        <>
            <span class="head">
                if let Some(term) = leadership.term { <span class="chip" data-hue={hue(Some(term))}>{ words::term(term) }</span> }
                <b>{ props.index.name(leadership.leader) }</b>
                <span class="quiet">{ words::reign(analysis, leadership) }</span>
            </span>
            if let Some(ending) = ending {
                <span><span class="cause">{ words::cause(ending) }</span>{ ": " }{ &ending.explanation }</span>
            } else if leadership.until.is_none() {
                <span>{ words::STILL_LEADS }</span>
            }
        </>
    };
    finding(props, Finding::Leader(position), "", summary, || {
        html! {
            <>
                if let Some(ending) = ending {
                    if !ending.advice.is_empty() { <p><b>{ words::NEXT }</b>{ &ending.advice }</p> }
                    { proof(analysis, words::ENDING_LINES, &ending.lines) }
                    { proof(analysis, words::NEARBY_LINES, &ending.nearby) }
                }
                { proof(analysis, words::WINNING_LINES, &leadership.lines) }
            </>
        }
    })
}

fn proof(analysis: &Analysis, title: &'static str, lines: &[LineId]) -> Html {
    html! { if !lines.is_empty() { <h4>{ title }</h4>{ quotes(analysis, lines) } } }
}
