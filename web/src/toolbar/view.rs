//! The laboratory's tool bar, which selects the scenario, the views and the side panel.

use quorumscope_lab::scenario::Scenario;
use yew::prelude::*;

use super::text;
use crate::document::Document;
use crate::model::selection::{Sheet, Views};
use crate::model::{Action, Notice};
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::parts::part::memoized;
use crate::{js, scenario_picker};

/// The ID of the element that holds the tools. In a small window it is a popover, which each tool closes.
pub const TOOLBOX: &str = "toolbox";

/// The props of the run's title.
#[derive(PartialEq)]
pub struct TitleProps {
    /// The name of the run.
    pub name: String,
    /// Whether the cluster is live.
    pub is_live: bool,
    /// Whether the live cluster has disconnected.
    pub is_disconnected: bool,
    /// The scenario list's filter text and highlighted index.
    pub list: Option<(String, usize)>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the scenario picker, or the name of the live cluster.
pub fn title(props: &TitleProps) -> Html {
    html! {
        <>
            <h1 class="aloud">{ if props.is_live { text::LIVE_TITLE } else { text::TITLE } }</h1>
            if props.is_live {
                <span class={classes!("live", props.is_disconnected.then_some("gone"))} title={text::LIVE_NOTE} data-testid="live"><i></i>
                    { if props.is_disconnected { text::OFFLINE } else { text::LIVE } }
                    if !props.name.is_empty() { <b>{ &props.name }</b> }
                </span>
            } else {
                { memoized(scenario_picker::view::Props { label: scenario_picker::text::SCENARIO, name: props.name.clone(), list: props.list.clone(), on_action: props.on_action.clone() }, scenario_picker::view::picker) }
            }
        </>
    }
}

/// The props of the menu of views.
#[derive(PartialEq)]
pub struct ViewsProps {
    /// The views on the stage.
    pub views: Views,
    /// The name of the run's board, if it has one.
    pub board: Option<&'static str>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the button "View" and its menu.
pub fn view_menu(props: &ViewsProps) -> Html {
    let view_button = |views: Views, text: &'static str| {
        let is_pressed = props.views == views || (props.views.has_lanes() && views.has_lanes());
        let target = if views.has_lanes() { Views::default_lanes(props.board.is_some()) } else { views };
        html! {
            <button aria-pressed={is_pressed.to_string()} data-testid={format!("views-{}", views.name())}
                onclick={close_menus_and_dispatch(&props.on_action, Action::Views(target))}>{ text }</button>
        }
    };
    html! {
        <>
            <button class="tool" popovertarget="views" data-testid="views">{ glyph(Icon::Eye) }{ text::VIEW }</button>
            <div id="views" popover="auto" role="group" aria-label={text::VIEW}>
                { view_button(Views::Both, text::RING_AND_TABLE) }
                { view_button(Views::Ring, text::RING) }{ view_button(Views::Lanes, text::LANES) }{ view_button(Views::Log, text::LOG) }
                if let Some(name) = props.board { { view_button(Views::Board, name) } }
            </div>
        </>
    }
}

/// Returns a click handler that closes the open menus and dispatches `action`.
pub(crate) fn close_menus_and_dispatch(on_action: &Callback<Action>, action: Action) -> Callback<MouseEvent> {
    click_handler(on_action, action).reform(|event| {
        js::dialog::close_popovers();
        event
    })
}

/// Renders a toolbar button.
pub fn tool_button(icon: Icon, label: &'static str, test_id: &'static str, onclick: Callback<MouseEvent>) -> Html {
    html! { <button class="tool" data-testid={test_id} {onclick}>{ glyph(icon) }{ label }</button> }
}

/// Renders the button that opens the tools as a menu.
pub fn menu_button() -> Html {
    html! { <button class="tool" popovertarget={TOOLBOX} data-testid="toolbox">{ glyph(Icon::Facts) }{ text::TOOLS }</button> }
}

/// Renders the alert that leads to the failed checks.
pub fn failed_check_alert(on_action: &Callback<Action>) -> Html {
    let onclick = click_handler(on_action, Action::Sheet(Some(Sheet::Inspector)));
    html! { <button class="tool danger" data-testid="failed-check" {onclick}>{ text::FAILED_CHECK }</button> }
}

/// The props of the side panel's buttons.
#[derive(PartialEq)]
pub struct PanelsProps {
    /// The content of the side panel.
    pub open_panel: Option<Sheet>,
    /// Whether the run has a scenario that the user may edit.
    pub is_editable: bool,
    /// Whether the protocol reports the rules of its paper.
    pub has_debugger: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the buttons that open and close the side panel.
pub fn panel_buttons(props: &PanelsProps) -> Html {
    let panel_button = |panel: Sheet, icon: Icon| {
        let is_open = props.open_panel == Some(panel);
        let target = if is_open { None } else { Some(panel) };
        html! {
            <button class="tool" aria-expanded={is_open.to_string()} data-testid={format!("open-{}", <&str>::from(panel))}
                onclick={close_menus_and_dispatch(&props.on_action, Action::Sheet(target))}>{ glyph(icon) }{ text::panel_title(panel) }</button>
        }
    };
    html! {
        <>
            { panel_button(Sheet::About, Icon::Book) }{ panel_button(Sheet::Inspector, Icon::Lens) }{ panel_button(Sheet::Events, Icon::Facts) }
            if props.has_debugger { { panel_button(Sheet::Debugger, Icon::Step) } }
            if props.is_editable { { panel_button(Sheet::Editor, Icon::Pencil) } }
        </>
    }
}

/// Renders the field for entering a seed or advancing to the next one.
pub(crate) fn seed_field(scenario: &Document, on_reseed: &Callback<Option<u64>>, on_action: &Callback<Action>) -> Html {
    let Some(seed) = scenario.parsed().map(|scenario| scenario.seed) else { return Html::default() };
    let on_next = {
        let on_reseed = on_reseed.clone();
        Callback::from(move |_: MouseEvent| on_reseed.emit(None))
    };
    let on_change = {
        let on_reseed = on_reseed.clone();
        let on_action = on_action.clone();
        Callback::from(move |event: Event| {
            // An invalid seed leaves the run as it is.
            if let Ok(seed) = js::field::target_value(&event).trim().parse::<u64>()
                && seed <= Scenario::MAX_SEED
            {
                js::field::end_edit(&event, Some(&seed.to_string()));
                on_reseed.emit(Some(seed));
            } else {
                on_action.emit(Action::Notice(Some(Notice {
                    text: text::INVALID_SEED.into(),
                    is_error: true,
                    offers_undo: false,
                })));
            }
        })
    };
    html! {
        <form class="pick seed" onsubmit={|event: SubmitEvent| event.prevent_default()}><span>{ text::SEED }</span>
            <input aria-label={text::SEED} inputmode="numeric" maxlength="16" autocomplete="off" ~defaultValue={seed.to_string()} onchange={on_change}
                onfocusout={|event: FocusEvent| js::field::end_edit(&event, None)} data-testid="seed-field" />
            <button class="square small" type="button" title={text::NEXT_SEED} aria-label={text::NEXT_SEED} data-testid="seed" onclick={on_next}>{ glyph(Icon::Dice) }</button>
        </form>
    }
}
