//! The findings panel: violations, leaders with the cause of each change, checks, and the limits of the input.

use std::collections::BTreeMap;

use quorumscope_analysis::{Analysis, Arrow, Check, Fact, Impairment, Leadership, LineId, report};
use yew::prelude::*;

use super::{Dispatch, FileChoice, MAX_LISTED, capped_list_items, dispatcher, file_chooser, quoted_lines, term_hue};
use crate::index::Index;
use crate::model::{Action, Finding};
use crate::words;

/// The number of leaders per page of the list.
const PAGE_SIZE: usize = 50;

#[derive(PartialEq, Properties)]
pub struct Props {
    pub index: Index,
    /// The analysis with all its groups.
    pub all_groups: Index,
    pub selected: Option<Finding>,
    pub is_stored: Option<bool>,
    pub dispatch: Dispatch,
}

#[function_component]
pub fn Findings(props: &Props) -> Html {
    let analysis = &props.index.analysis;
    let clocks: Vec<_> =
        analysis.lanes.iter().filter_map(|lane| Some(words::clock_offset(&lane.name, lane.clock?))).collect();
    html! {
        <section class="answer scrolls" aria-label={words::FINDINGS} tabindex="0">
            { group_selector(props) }
            <h2>{ words::headline(analysis) }</h2>
            if let Some(summary) = report::outage_summary(analysis) { <p data-testid="longest-outage">{ summary }</p> }
            if !analysis.coverage.is_empty() { <p data-testid="coverage">{ &analysis.coverage }</p> }
            { for report::stable_leader_notes(analysis).into_iter().map(|trouble| html! { <p>{ trouble }</p> }) }
            <p class="quiet">{ words::input_summary(analysis) }</p>
            if let Some(is_kept) = props.is_stored {
                <p class="quiet kept" data-testid="kept" role="status">{ if is_kept { words::FILES_STORED } else { words::FILES_NOT_STORED } }
                    if is_kept { <button data-testid="forget" onclick={|_| crate::js::forget_files()}>{ words::FORGET }</button> }
                </p>
            }
            { sentence_list(words::PROBLEMS, "problems", &props.all_groups.analysis.problems) }
            { check_list(props, words::VIOLATIONS, true) }
            { leaderless_section(analysis) }
            { impairment_section(analysis) }
            { leader_list(props) }
            { check_list(props, words::CHECKS, false) }
            { warning_section(analysis) }
            { sentence_list(words::MISSING, "missing", &analysis.missing) }
            if !analysis.confirmation_advice.is_empty() { { sentence_list(words::HOW_TO_CONFIRM, "to-settle", std::slice::from_ref(&analysis.confirmation_advice)) } }
            { sentence_list(words::CLOCKS, "clocks", &clocks) }
            <details>
                <summary>{ words::file_count(analysis.files.len()) }</summary>
                <ul class="sentences">{ capped_list_items(analysis.files.iter().map(Html::from)) }</ul>
                { file_chooser(words::ADD_FILES.into(), FileChoice::AdditionalFiles, "") }
            </details>
            <p class="quiet manual"><a href="docs/how-to/logs.html">{ words::MANUAL }</a></p>
        </section>
    }
}

/// Renders the group selector for a server that runs several consensus groups, with each group's headline.
fn group_selector(props: &Props) -> Html {
    let all_groups = &props.all_groups.analysis;
    if all_groups.group.is_empty() {
        return Html::default();
    }
    let dispatch = props.dispatch.clone();
    let on_change = move |event: Event| dispatch.emit(Action::ShowGroup(crate::js::chosen_option(&event)).into());
    let option = |group: &Analysis| {
        html! { <option selected={group.group == props.index.analysis.group}>{ words::group_label(group) }</option> }
    };
    html! {
        <label class="groups">{ words::group_count(all_groups.other_groups.len() + 1) }
            <select data-testid="groups" onchange={on_change}>{ for [all_groups].into_iter().chain(&all_groups.other_groups).map(option) }</select>
        </label>
    }
}

fn sentence_list(title: &'static str, name: &'static str, sentences: &[String]) -> Html {
    html! {
        if !sentences.is_empty() {
            <h3>{ title }</h3>
            <ul class={classes!("sentences", name)} data-testid={name}>{ capped_list_items(sentences.iter().map(Html::from)) }</ul>
        }
    }
}

/// Renders a finding. Selecting it moves the picture there and expands its evidence.
fn selectable_finding(
    props: &Props,
    id: Finding,
    class: &'static str,
    summary: Html,
    evidence: impl Fn() -> Html,
) -> Html {
    let selected = props.selected == Some(id);
    html! {
        <li class={classes!("finding", class, selected.then_some("selected"))}>
            <button aria-expanded={selected.to_string()} onclick={dispatcher(&props.dispatch, Action::Select(id))}>{ summary }</button>
            if selected { <div class="proof">{ evidence() }</div> }
        </li>
    }
}

fn check_list(props: &Props, title: &'static str, violated: bool) -> Html {
    let analysis = &props.index.analysis;
    let checks = analysis.checks.iter().enumerate().filter(|(_, check)| (check.holds == Some(false)) == violated);
    let entries: Vec<_> =
        checks.clone().take(MAX_LISTED).map(|(position, item)| check_item(props, position, item)).collect();
    let omitted_count = checks.count() - entries.len();
    html! {
        if !entries.is_empty() {
            <h3>{ title }</h3>
            <ul data-testid={if violated { "violations" } else { "checks" }}>
                { for entries }
                if omitted_count > 0 { <li class="quiet">{ words::and_more(omitted_count) }</li> }
            </ul>
        }
    }
}

fn check_item(props: &Props, position: usize, check: &Check) -> Html {
    let class = match check.holds {
        Some(true) => "holds",
        Some(false) => "broken",
        None => "open",
    };
    let summary = html! {
        <><span class="head"><b>{ &check.name }</b><span class="quiet">{ words::verdict_label(check) }</span></span><span>{ &check.text }</span></>
    };
    if check.at.is_none() && check.lines.is_empty() {
        return html! { <li class={classes!("finding", class)}><div>{ summary }</div></li> };
    }
    selectable_finding(props, Finding::Check(position), class, summary, || violation_evidence(props, check))
}

/// Renders the messages and input lines that show a violation. Clicking a message seeks to its send time.
fn violation_evidence(props: &Props, check: &Check) -> Html {
    let index = &props.index;
    let message = |arrow: &Arrow| {
        html! {
            <li><button onclick={dispatcher(&props.dispatch, Action::Seek(arrow.sent))}>
                <span class="when">{ words::format_time(&index.analysis, arrow.sent) }</span>
                <span>{ words::message_label(&arrow.text, index.lane_name(arrow.from), index.lane_name(arrow.to)) }</span>
            </button></li>
        }
    };
    let messages: Vec<_> = index.violating_arrows_of(check).take(MAX_LISTED).map(message).collect();
    let lines = quoted_lines(&index.analysis, &check.lines);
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

/// Renders the reason why there is no leader. Each fact expands to the lines that show it.
fn leaderless_section(analysis: &Analysis) -> Html {
    let Some(leaderless) = &analysis.leaderless else { return Html::default() };
    let render_fact = |fact: &Fact| expandable_statement(analysis, &fact.text, &fact.lines);
    html! {
        <>
            <h3>{ words::NO_LEADER }</h3>
            <div class="finding leaderless" data-testid="leaderless">
                <p class="cause">{ &leaderless.explanation }</p>
                <ul>{ capped_list_items(leaderless.facts.iter().map(render_fact)) }</ul>
                if !leaderless.advice.is_empty() { <p><b>{ words::NEXT_STEP }</b>{ &leaderless.advice }</p> }
            </div>
        </>
    }
}

/// Renders a statement that expands to the lines that show it.
fn expandable_statement(analysis: &Analysis, text: &str, lines: &[LineId]) -> Html {
    html! {
        if lines.is_empty() {
            { text }
        } else {
            <details><summary>{ text }</summary>{ quoted_lines(analysis, lines) }</details>
        }
    }
}

/// Renders the problems of individual members. Members with the same remedy share a box.
fn impairment_section(analysis: &Analysis) -> Html {
    let group = |impairments: &[Impairment]| {
        html! {
            <div class="finding leaderless" data-testid="impairment">
                <ul>{ capped_list_items(impairments.iter().map(|item| expandable_statement(analysis, &report::describe_impairment(item), &item.lines))) }</ul>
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

fn warning_section(analysis: &Analysis) -> Html {
    let is_summary_only = report::is_summary_only(analysis);
    let statements = analysis
        .warnings
        .iter()
        .map(|warning| expandable_statement(analysis, &report::describe_warning(warning), &warning.lines));
    html! {
        if !analysis.warnings.is_empty() {
            <details class="warnings" data-testid="warnings" open={analysis.leaders.is_empty()}>
                <summary>{ if is_summary_only { words::WARNINGS } else { words::OTHER_WARNINGS } }</summary>
                <ul>{ capped_list_items(statements) }</ul>
            </details>
        }
    }
}

fn leader_list(props: &Props) -> Html {
    let leaderships = &props.index.analysis.leaders;
    let page = if let Some(Finding::Leader(position)) = props.selected { position / PAGE_SIZE } else { 0 };
    let first = page * PAGE_SIZE;
    let end = leaderships.len().min(first + PAGE_SIZE);
    let page_button = |label: &'static str, target: Option<usize>| {
        html! {
            <button disabled={target.is_none()} onclick={target.map(|position| dispatcher(&props.dispatch, Action::Select(Finding::Leader(position))))}>{ label }</button>
        }
    };
    let mut items = Vec::new();
    let outages = report::outages(&props.index.analysis);
    for (position, leadership) in leaderships.iter().enumerate().take(end).skip(first) {
        if let Some(outage) = outages.iter().find(|outage| outage.next_leader == position) {
            items.push(html! { <li class="outage quiet">{ outage.describe() }</li> });
        }
        items.push(leader_item(props, position, leadership));
    }
    html! {
        if !leaderships.is_empty() {
            <h3>{ words::LEADERS }</h3>
            if leaderships.len() > PAGE_SIZE {
                <p class="quiet">{ summarize_causes(leaderships) }</p>
                <div class="pages">
                    { page_button(words::EARLIER, first.checked_sub(PAGE_SIZE)) }
                    <span class="quiet">{ words::page_range(first + 1, end, leaderships.len()) }</span>
                    { page_button(words::LATER, (end < leaderships.len()).then_some(end)) }
                </div>
            }
            <ol data-testid="leaders">{ for items }</ol>
        }
    }
}

/// Summarizes how often each cause of a leader change occurs, most frequent first.
fn summarize_causes(leaders: &[Leadership]) -> String {
    let mut counts = BTreeMap::new();
    for ending in leaders.iter().filter_map(|leader| leader.ending.as_ref()) {
        *counts.entry(ending.cause).or_insert(0_usize) += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| usize::MAX - count);
    words::cause_counts(&counts)
}

fn leader_item(props: &Props, position: usize, leadership: &Leadership) -> Html {
    let analysis = &props.index.analysis;
    let ending = leadership.ending.as_ref();
    let summary = html! {
        <>
            <span class="head">
                if let Some(term) = leadership.term { <span class="chip" data-hue={term_hue(Some(term))}>{ words::term_label(term) }</span> }
                <b>{ props.index.lane_name(leadership.leader) }</b>
                <span class="quiet">{ words::leadership_period(analysis, leadership) }</span>
            </span>
            if let Some(ending) = ending {
                <span><span class="cause">{ words::cause_label(ending) }</span>{ ": " }{ &ending.explanation }</span>
            } else if leadership.until.is_none() {
                <span>{ words::STILL_LEADS }</span>
            }
        </>
    };
    selectable_finding(props, Finding::Leader(position), "", summary, || {
        html! {
            <>
                if let Some(ending) = ending {
                    if !ending.advice.is_empty() { <p><b>{ words::NEXT }</b>{ &ending.advice }</p> }
                    { titled_lines(analysis, words::CAUSE_LINES, &ending.lines) }
                    { titled_lines(analysis, words::NEARBY_LINES, &ending.nearby) }
                }
                { titled_lines(analysis, words::ELECTION_LINES, &leadership.lines) }
            </>
        }
    })
}

fn titled_lines(analysis: &Analysis, title: &'static str, lines: &[LineId]) -> Html {
    html! { if !lines.is_empty() { <h4>{ title }</h4>{ quoted_lines(analysis, lines) } } }
}
