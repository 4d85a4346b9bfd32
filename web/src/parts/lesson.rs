//! The About panel, which describes the run and suggests what to try.

use quorumscope_lab::scenario::StepSummary;
use yew::prelude::*;

use super::bar as bar_part;
use super::custom_run::CustomRunForm;
use super::glossary::explained;
use super::steps::{steps, with_moments};
use crate::document::Document;
use crate::js;
use crate::model::{Action, Computing};
use crate::parts::emits;
use crate::scenarios;
use crate::shared::Shared;
use crate::words::{self as all_words, bar, lesson as words};

/// The props of the panel.
#[derive(PartialEq)]
pub struct Props {
    /// The name of the run.
    pub name: String,
    /// What to try, if the cluster is live.
    pub live: Option<Vec<&'static str>>,
    /// The name of the trace file, if the run comes from one.
    pub file: Option<String>,
    /// Callback for files that the user opens.
    pub files: Callback<web_sys::File>,
    /// The run that is being computed.
    pub computing: Option<Computing>,
    /// The scenario as TOML; empty for a live cluster.
    pub scenario: Document,
    /// The time and the sentence of each of the scenario's steps.
    pub steps: Shared<Vec<StepSummary>>,
    /// Callback that reruns the scenario with the given seed, or with the next seed if `None`.
    pub reseed: Callback<Option<u64>>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// Renders the panel.
pub fn lesson(props: &Props) -> Html {
    if let Some(suggestions) = &props.live {
        return html! {
            <>
                <h2>{ words::LIVE }</h2><h3>{ &props.name }</h3>
                <p>{ explained(words::LIVE_TEXT) }</p><p class="note">{ bar::LIVE_NOTE }</p>
                // `static/laboratory/presenter.js` renders this element.
                <tab-room />
                { suggestion_list(suggestions, &props.on) }
            </>
        };
    }
    let about = match &props.computing {
        Some(computing) => {
            html! {
                <>
                    <h2>{ words::SCENARIO }</h2><h3>{ words::COMPUTING }</h3>
                    <p data-testid="computing">{ all_words::computing(computing) }</p>
                </>
            }
        }
        None => about(props),
    };
    // The field stays while a new seed is computed, so that it keeps the focus.
    let seed = match &props.file {
        Some(file) => recorded(file, props),
        None => bar_part::seed_field(&props.scenario, &props.reseed, &props.on),
    };
    html! { <>{ seed }<div>{ about }</div><CustomRunForm on={props.on.clone()} />{ open_file(props) }</> }
}

/// Renders the file input for traces, which can also be dropped anywhere. `laboratory/start.js` sends other files to
/// `analysis.html`.
fn open_file(props: &Props) -> Html {
    let files = props.files.clone();
    let on_file_chosen = Callback::from(move |event: Event| {
        if let Some(file) = js::files::chosen(&event) {
            files.emit(file);
        }
    });
    html! {
        <label class="open-file">{ words::OPEN_FILE }<input type="file" multiple=true data-testid="open-file" onchange={on_file_chosen} /></label>
    }
}

/// Says that a run comes from a file, and offers to run its scenario again.
fn recorded(file: &str, props: &Props) -> Html {
    let run_again = emits(&props.on, Action::RunAgain);
    html! {
        <div class="note" data-testid="recorded"><p>{ words::recorded(file) }</p>
            if !props.scenario.is_empty() { <button data-testid="run-again" onclick={run_again}>{ words::RUN_AGAIN }</button> }
        </div>
    }
}

/// The description of the shown run.
fn about(props: &Props) -> Html {
    match scenarios::by_name(&props.name) {
        Some(built_in) => html! {
            <>
                <h2>{ words::scenario(built_in.protocol()) }</h2><h3>{ built_in.title }</h3>
                <p>{ with_moments(&description(&props.scenario, built_in.toml), &props.on) }</p>
                { suggestion_list(built_in.suggestions, &props.on) }{ steps(&props.steps, &props.on) }
            </>
        },
        None => html! {
            <>
                <h2>{ words::SCENARIO }</h2><h3>{ &props.name }</h3>
                <p>{ explained(props.scenario.about()) }</p>
                if props.file.is_none() && props.scenario.about().is_empty() { <p>{ words::OWN }</p> }
                { suggestion_list(&words::OWN_TRIES, &props.on) }{ steps(&props.steps, &props.on) }
            </>
        },
    }
}

/// The description of `scenario`. One from an older link has none, and gets that of the built-in scenario.
fn description(scenario: &Document, built_in_toml: &'static str) -> String {
    if scenario.about().is_empty() {
        Document::from(built_in_toml).about().to_owned()
    } else {
        scenario.about().to_owned()
    }
}

fn suggestion_list(suggestions: &[&'static str], on: &Callback<Action>) -> Html {
    let item = |text: &&'static str| html! { <li key={*text}><span>{ with_moments(text, on) }</span></li> };
    html! {
        <section class="tries">
            <h2>{ words::TRY }</h2>
            <ol>{ for suggestions.iter().map(item) }</ol>
        </section>
    }
}
