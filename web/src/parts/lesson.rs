//! The lesson panel, which describes the run and suggests what to try.

use yew::prelude::*;

use super::bar as bar_part;
use super::glossary::explained;
use super::own::OwnRun;
use super::steps::{steps, with_moments};
use crate::document::Document;
use crate::js;
use crate::model::lesson::{Lesson, Outcome};
use crate::model::{Action, Computing};
use crate::parts::emits;
use crate::scenarios::{self, LESSONS};
use crate::words::{self as all_words, bar, lesson as words};

/// The props of the panel.
#[derive(PartialEq)]
pub struct Props {
    /// The name of the run.
    pub name: String,
    /// Whether the cluster is live.
    pub live: bool,
    /// The learner's place, if the run belongs to a lesson.
    pub lesson: Option<Lesson>,
    /// The name of the trace file, if the run comes from one.
    pub file: Option<String>,
    /// Receives the files that the user supplies.
    pub files: Callback<web_sys::File>,
    /// The run that is being computed.
    pub computing: Option<Computing>,
    /// The scenario as TOML; empty for a live cluster.
    pub scenario: Document,
    /// Runs the scenario with another seed, or with the next one.
    pub reseed: Callback<Option<u64>>,
    /// Receives the actions.
    pub on: Callback<Action>,
}

/// The panel at the left.
pub fn lesson(props: &Props) -> Html {
    if props.live {
        return html! {
            <>
                <h2>{ words::LIVE }</h2><h3>{ &props.name }</h3>
                <p>{ explained(words::LIVE_TEXT) }</p><p class="note">{ bar::LIVE_NOTE }</p>
                { tries(&words::LIVE_TRIES, &props.on) }
            </>
        };
    }
    let about = match &props.computing {
        Some(computing) => {
            html! { <><h2>{ words::SCENARIO }</h2><h3>{ words::COMPUTING }</h3><p data-testid="computing">{ all_words::computing(computing) }</p></> }
        }
        None => about(props),
    };
    html! { <>{ about }<OwnRun on={props.on.clone()} />{ open_file(props) }</> }
}

/// Opens a trace; it may as well be dropped anywhere. `static/start.js` sends other files to `story.html`.
fn open_file(props: &Props) -> Html {
    let files = props.files.clone();
    let chosen =
        Callback::from(move |event: Event| js::files::chosen(&event).into_iter().for_each(|file| files.emit(file)));
    html! {
        <label class="open-file">{ words::OPEN_FILE }<input type="file" multiple=true data-testid="open-file" onchange={chosen} /></label>
    }
}

/// Says that a run comes from a file, and offers to run its scenario again.
fn recorded(file: &str, props: &Props) -> Html {
    let again = emits(&props.on, Action::RunAgain);
    html! {
        <div class="note" data-testid="recorded"><p>{ words::recorded(file) }</p>
            if !props.scenario.is_empty() { <button data-testid="run-again" onclick={again}>{ words::RUN_AGAIN }</button> }
        </div>
    }
}

/// The description of the shown run.
fn about(props: &Props) -> Html {
    let off = props.scenario.rules_off();
    let off = html! { if !off.is_empty() { <p class="note">{ bar::RULE_OFF }<b>{ off }</b></p> } };
    let seed = match &props.file {
        Some(file) => recorded(file, props),
        None => bar_part::seed_field("lesson-seed", &props.scenario, &props.reseed, &props.on),
    };
    if let Some(lesson) = props.lesson {
        let place = LESSONS.iter().position(|built| built.id == lesson.of.id).unwrap_or_default();
        return html! {
            <>
                <h2>{ words::number(place + 1, LESSONS.len()) }</h2><h3>{ lesson.of.title }</h3>{ seed }{ off }
                { page(lesson, &props.on) }
            </>
        };
    }
    match scenarios::by_name(&props.name) {
        Some(built) => html! {
            <>
                <h2>{ words::scenario(built.protocol()) }</h2><h3>{ built.title }</h3>{ seed }
                // A scenario from an older link has no description, so use the built-in one.
                <p>{ with_moments(&Some(props.scenario.about().to_owned()).filter(|about| !about.is_empty()).unwrap_or_else(|| Document::from(built.toml).about().to_owned()), &props.on) }</p>
                { off }
                { tries(built.tries, &props.on) }{ steps(&props.scenario, &props.on) }
            </>
        },
        None => html! {
            <>
                <h2>{ words::SCENARIO }</h2><h3>{ &props.name }</h3>{ seed }
                <p>{ explained(props.scenario.about()) }</p>
                if props.file.is_none() && props.scenario.about().is_empty() { <p>{ words::OWN }</p> }
                { off }
                { tries(&words::OWN_TRIES, &props.on) }{ steps(&props.scenario, &props.on) }
            </>
        },
    }
}

/// The open page of a lesson: its text, its question, and the run's answer to the prediction.
fn page(lesson: Lesson, on: &Callback<Action>) -> Html {
    let Lesson { of, page, chosen, outcome, .. } = lesson;
    let shown = lesson.shown();
    let send = |action: Action| emits(on, action);
    let choice = |(place, (text, _)): (usize, &(&'static str, &'static str))| {
        let class = match outcome {
            Outcome::Came(right) if right == place => Some("ok"),
            Outcome::Came(_) | Outcome::None if chosen == Some(place) => Some("bad"),
            Outcome::Came(_) | Outcome::None | Outcome::Open => None,
        };
        html! {
            <button key={*text} {class} aria-pressed={(chosen == Some(place)).to_string()} data-testid={format!("choice-{place}")} onclick={send(Action::Predict(place))}>{ *text }</button>
        }
    };
    let decided = outcome != Outcome::Open;
    let said = match outcome {
        Outcome::Open if chosen.is_none() => "",
        Outcome::Open => words::WATCH,
        Outcome::Came(right) if chosen == Some(right) => words::RIGHT,
        Outcome::Came(_) => words::OTHERWISE,
        Outcome::None => words::NONE_CAME,
    };
    let next = match scenarios::after(of) {
        _ if page + 1 < of.lesson.len() => words::NEXT,
        after if after.lesson.is_empty() => words::NEXT_SCENARIO,
        _ => words::NEXT_LESSON,
    };
    html! {
        <div class="page" data-testid="page" data-page={page.to_string()}>
            <div aria-live="polite"><p>{ explained(shown.text) }</p><h4>{ shown.question }</h4></div>
            <div class={classes!("choices", decided.then_some("decided"))} role="group" aria-label={shown.question}>{ for shown.choices.iter().enumerate().map(choice) }</div>
            <div aria-live="polite" data-testid="outcome">
                if !said.is_empty() { <p><b>{ said }</b></p> }
                if decided { <p>{ explained(shown.why) }</p><p class="cite">{ shown.source }</p> }
            </div>
            <nav>
                if page > 0 { <button onclick={send(Action::Turn(page - 1))}>{ words::BACK }</button> }
                <button title={words::AGAIN_TITLE} data-testid="again" onclick={send(Action::Turn(page))}>{ words::AGAIN }</button>
                <button id="turn" class={decided.then_some("primary")} data-testid="turn" onclick={send(Action::Turn(page + 1))}>{ next }</button>
            </nav>
            <p class="quiet">{ words::page(page + 1, of.lesson.len()) }</p>
        </div>
    }
}

fn tries(tries: &'static [&'static str], on: &Callback<Action>) -> Html {
    html! {
        <section class="tries"><h2>{ words::TRY }</h2><ol>{ for tries.iter().map(|text| html! { <li key={*text}><span>{ with_moments(text, on) }</span></li> }) }</ol></section>
    }
}
