//! The laboratory's tool bar, which selects the scenario and the views.

use yew::prelude::*;

use super::icons::{Icon, glyph};
use super::part::part;
use super::picker;
use crate::document::Document;
use crate::js;
use crate::model::selection::{Sheet, Views};
use crate::model::{Action, Notice};
use crate::parts::emits;
use crate::words::bar as texts;

/// The props of the bar.
#[derive(PartialEq)]
pub struct Props {
    /// The name of the run.
    pub name: String,
    /// The scenario as TOML; empty for a live cluster.
    pub scenario: Document,
    /// Whether the cluster is live.
    pub live: bool,
    /// Whether the live cluster has disconnected.
    pub gone: bool,
    /// The views on the stage.
    pub views: Views,
    /// Whether two views fit on the stage.
    pub has_two: bool,
    /// The name of the run's board, if it has one.
    pub board: Option<&'static str>,
    /// The scenario list's filter text and highlighted index.
    pub list: Option<(String, usize)>,
    /// Callback that reruns the scenario with the given seed, or with the next seed if `None`.
    pub reseed: Callback<Option<u64>>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// Renders the scenario picker, the seed field and the view buttons.
pub fn bar(props: &Props) -> Html {
    let send = |action: Action| emits(&props.on, action);
    let view = |views: Views, text: &'static str| {
        let pressed = props.views == views || props.views.has_lanes() && views.has_lanes();
        let wanted = if views.has_lanes() { Views::lanes(props.board.is_some()) } else { views };
        html! {
            <button aria-pressed={pressed.to_string()} data-testid={format!("views-{}", views.name())}
                onclick={send(Action::Views(wanted))}>{ text }</button>
        }
    };
    html! {
        <>
            <h1 class="aloud">{ if props.live { texts::LIVE_TITLE } else { texts::TITLE } }</h1>
            if props.live {
                <span class={classes!("live", props.gone.then_some("gone"))} title={texts::LIVE_NOTE} data-testid="live"><i></i>
                    { if props.gone { texts::OFFLINE } else { texts::LIVE } }
                    if !props.name.is_empty() { <b>{ &props.name }</b> }
                </span>
            } else {
                { part(picker::Props { name: props.name.clone(), list: props.list.clone(), on: props.on.clone() }, picker::picker) }
                { seed_field("seed", &props.scenario, &props.reseed, &props.on) }
            }
            <div class="segments" role="group" aria-label={texts::VIEWS}>
                if props.has_two { { view(Views::Both, texts::BOTH) } }{ view(Views::Ring, texts::RING) }{ view(Views::Lanes, texts::LANES) }{ view(Views::Log, texts::LOG) }
                if let Some(name) = props.board { { view(Views::Board, name) } }
            </div>
        </>
    }
}

/// Renders a toolbar button. A narrow window shows only its icon.
pub fn tool(icon: Icon, label: &'static str, test: &'static str, onclick: Callback<MouseEvent>) -> Html {
    html! { <button class="tool" title={label} aria-label={label} data-testid={test} {onclick}>{ glyph(icon) }<span>{ label }</span></button> }
}

/// The buttons that open the panels. Each is visible only while its panel is a sheet.
pub fn panels(on: &Callback<Action>) -> Html {
    let open = |sheet| emits(on, Action::Sheet(Some(sheet)));
    html! {
        <>
            { tool(Icon::Book, texts::OPEN_LESSON, "open-lesson", open(Sheet::Lesson)) }
            { tool(Icon::Facts, texts::OPEN_INSPECTOR, "open-inspector", open(Sheet::Inspector)) }
        </>
    }
}

/// Renders the field for entering a seed or advancing to the next one. It appears in the toolbar, or beside the
/// scenario's description if the toolbar is too narrow.
pub(super) fn seed_field(
    name: &'static str,
    scenario: &Document,
    reseed: &Callback<Option<u64>>,
    on: &Callback<Action>,
) -> Html {
    let Some(seed) = scenario.parsed().map(|scenario| scenario.seed) else { return Html::default() };
    let next = {
        let reseed = reseed.clone();
        Callback::from(move |_: MouseEvent| reseed.emit(None))
    };
    let typed = {
        let (reseed, on) = (reseed.clone(), on.clone());
        Callback::from(move |event: Event| {
            // An invalid seed leaves the run as it is.
            let seed = js::field::target_value(&event).trim().parse::<u64>().ok().filter(|seed| *seed < 1 << 53);
            if let Some(seed) = seed {
                js::field::end_edit(&event, Some(&seed.to_string()));
                reseed.emit(Some(seed));
            } else {
                on.emit(Action::Notice(Some(Notice { text: texts::NO_SEED.into(), bad: true, undo: false })));
            }
        })
    };
    html! {
        <form class="pick seed" onsubmit={|event: SubmitEvent| event.prevent_default()}><span>{ texts::SEED }</span>
            <input aria-label={texts::SEED} inputmode="numeric" maxlength="16" autocomplete="off" ~defaultValue={seed.to_string()} onchange={typed}
                onfocusout={|event: FocusEvent| js::field::end_edit(&event, None)} data-testid={format!("{name}-field")} />
            <button class="square small" type="button" title={texts::NEXT_SEED} aria-label={texts::NEXT_SEED} data-testid={name} onclick={next}>{ glyph(Icon::Dice) }</button>
        </form>
    }
}
