//! The page's markup: the bar, the banner, the empty state, and what the other parts share.

mod findings;
mod now;
mod picture;
mod shapes;
mod timeline;

use quorumscope_analysis::{Analysis, LaneKind, LineId};
use quorumscope_core::types::Term;
use quorumscope_figure::icons::Icon;
use yew::prelude::*;

use crate::app::Message;
use crate::model::{Action, Model, Notice, View};
use crate::{js, words};

/// The maximum number of items in one list. The saved report has all of them.
const MAX_LISTED: usize = 30;

type Dispatch = Callback<Message>;

pub fn page(model: &Model, dispatch: &Dispatch) -> Html {
    html! {
        <>
            { top_bar(model.view.as_ref(), model.is_paste_box_open, dispatch) }
            if model.is_paste_box_open { <section class="pasting" aria-label={words::PASTE.1}>{ paste_box(true) }</section> }
            <section aria-label={words::NOTICE} aria-live="polite">{ model.notice.as_ref().map(|notice| banner(notice, dispatch)).unwrap_or_default() }</section>
            if let (Some(view), Some(all_groups)) = (&model.view, &model.all_groups) {
                <main class="told">
                    <findings::Findings index={view.index.clone()} all_groups={all_groups.clone()} selected={view.selected} is_stored={view.is_stored} dispatch={dispatch.clone()} />
                    <picture::Picture view={view.clone()} dispatch={dispatch.clone()} />
                    { now::cursor_panel(view, dispatch) }
                </main>
                <timeline::Timeline view={view.clone()} dispatch={dispatch.clone()} />
            } else {
                { welcome_screen() }
            }
        </>
    }
}

/// Returns an event handler that dispatches `message`.
fn dispatcher<E>(dispatch: &Dispatch, message: impl Into<Message>) -> Callback<E> {
    let dispatch = dispatch.clone();
    let message: Message = message.into();
    Callback::from(move |_| dispatch.emit(message.clone()))
}

/// The value of `data-hue` for a term, as in the laboratory.
fn term_hue(term: Option<u64>) -> String {
    quorumscope_figure::scene::ring::hue(Term(term.unwrap_or(0))).to_string()
}

fn top_bar(view: Option<&View>, is_paste_box_open: bool, dispatch: &Dispatch) -> Html {
    let responsive_label = |(short, long): (&'static str, &'static str)| {
        html! {
            <><span class="brief">{ short }</span><span class="long">{ long }</span></>
        }
    };
    let has_cluster = |analysis: &Analysis| {
        !analysis.leaders.is_empty() && analysis.lanes.iter().any(|lane| lane.kind == LaneKind::Member)
    };
    html! {
        <div class="top">
            <shell-header page="analysis" link={view.map(|_| "private")} offers={view.map(|_| "save-report save-analysis")} />
            <section class={view.map(|_| "bar")} aria-label={words::TOOLS}>
                <h1 class="aloud">{ words::TITLE }</h1>
                if let Some(view) = view {
                    if view.is_live { <span class="live" data-testid="live"><i></i>{ words::LIVE }</span> }
                    { file_chooser(responsive_label(words::OPEN), FileChoice::Files, "") }
                    <button data-testid="paste" aria-expanded={is_paste_box_open.to_string()} onclick={dispatcher(dispatch, Action::TogglePaste)}>{ responsive_label(words::PASTE) }</button>
                    if has_cluster(view.analysis()) {
                        <button data-testid="continue" title={words::CONTINUE_HINT} onclick={dispatcher(dispatch, Message::ContinueInLaboratory)}>{ responsive_label(words::CONTINUE) }</button>
                    }
                }
            </section>
        </div>
    }
}

#[derive(Clone, Copy, PartialEq)]
enum FileChoice {
    Files,
    Directory,
    /// Additional files for the current analysis.
    AdditionalFiles,
}

fn file_chooser(label: Html, choice: FileChoice, class: &'static str) -> Html {
    let on_change = move |event: Event| js::open_chosen(&event, choice == FileChoice::AdditionalFiles);
    html! {
        <label class={classes!("chooser", class)}>{ label }
            <input class="aloud" type="file" multiple=true webkitdirectory={choice == FileChoice::Directory} onchange={on_change} />
        </label>
    }
}

/// Renders the text area for pasting log lines.
fn paste_box(has_analysis: bool) -> Html {
    html! {
        <form class="paste" onsubmit={|event: SubmitEvent| js::open_pasted(&event, words::PASTED_FILE_NAME)}>
            <label for="pasted">{ if has_analysis { words::PASTE_HERE } else { words::OR_PASTE_HERE } }</label>
            <textarea id="pasted" rows="4" required=true spellcheck="false" autocapitalize="off" wrap="off" placeholder={words::PASTE_HINT} onkeydown={|event: KeyboardEvent| js::submit_by_key(&event)} />
            <div>
                <button data-testid="read-pasted" title={words::ANALYZE_SHORTCUT}>{ if has_analysis { words::ANALYZE_AS_NEW } else { words::ANALYZE_PASTED } }</button>
                if has_analysis { <button data-testid="add-pasted" value="add">{ words::ADD_PASTED }</button> }
            </div>
        </form>
    }
}

fn banner(notice: &Notice, dispatch: &Dispatch) -> Html {
    let text = match notice {
        Notice::Reading { done, total } => {
            let fraction = if *total > 0.0 { Some((done / total).to_string()) } else { None };
            return html! {
                <div class="banner" data-testid="reading" aria-live="off">
                    <span>{ words::reading_progress(*done, *total) }</span>
                    <progress aria-label={words::READING} value={fraction} />
                    <button onclick={dispatcher(dispatch, Message::CancelReading)}>{ words::CANCEL }</button>
                </div>
            };
        }
        Notice::Problems(problems) => {
            html! { <ul class="scrolls">{ capped_list_items(problems.iter().map(Html::from)) }</ul> }
        }
        Notice::Offline(text) | Notice::Continued(text) => html! { <p>{ text }</p> },
        Notice::Trace(name) => {
            html! { <p>{ words::trace_notice(name) }<a href="index.html">{ words::OPEN_IN_LABORATORY }</a></p> }
        }
    };
    let is_problem = !matches!(notice, Notice::Continued(_));
    html! {
        <div class={classes!("banner", is_problem.then_some("problem"))} data-testid="notice">{ text }
            <button class="plain square small" aria-label={words::CLOSE} onclick={dispatcher(dispatch, Action::SetNotice(None))}>{ glyph(Icon::Close) }</button>
        </div>
    }
}

fn welcome_screen() -> Html {
    html! {
        <main class="welcome">
            <h2>{ words::WELCOME_HEADING }</h2>
            <p>{ words::INTRODUCTION }</p>
            <div class="target">
                <b>{ words::DROP }</b>
                <div>
                    { file_chooser(words::CHOOSE_FILES.into(), FileChoice::Files, "main") }
                    { file_chooser(words::CHOOSE_DIRECTORY.into(), FileChoice::Directory, "") }
                    <button data-testid="example" onclick={|_| js::open_example()}>{ words::EXAMPLE }</button>
                </div>
                { paste_box(false) }
                <p class="quiet">{ words::PRIVACY_NOTE }</p>
            </div>
            <dl class="formats">{ for words::FORMATS.iter().map(|(kind, examples)| html! { <><dt>{ *kind }</dt><dd>{ *examples }</dd></> }) }</dl>
            <div class="manual"><a href="docs/how-to/logs.html">{ words::MANUAL }</a></div>
        </main>
    }
}

/// Renders the first `MAX_LISTED` items of a list, and the number of omitted ones.
fn capped_list_items(items: impl ExactSizeIterator<Item = Html>) -> Html {
    let omitted_count = items.len().saturating_sub(MAX_LISTED);
    html! {
        <>
            { for items.take(MAX_LISTED).map(|item| html! { <li>{ item }</li> }) }
            if omitted_count > 0 { <li>{ words::and_more(omitted_count) }</li> }
        </>
    }
}

/// Renders input lines, each prefixed with its file name and line number.
fn quoted_lines(analysis: &Analysis, lines: &[LineId]) -> Html {
    let quote = |id: &LineId| {
        let line = analysis.lines.get(id.0 as usize)?;
        let file = analysis.files.get(line.file as usize)?;
        Some(html! { <><cite>{ format!("{file}:{}", line.number) }</cite>{ &line.text }</> })
    };
    html! { if !lines.is_empty() { <ul class="quotes">{ capped_list_items(lines.iter().map(|id| quote(id).unwrap_or_default())) }</ul> } }
}

/// Draws an icon. The enclosing control has the label.
fn glyph(icon: Icon) -> Html {
    html! { <svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d={icon.path()} /></svg> }
}
