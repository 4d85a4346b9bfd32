//! The search field.
//!
//! It replaces the hint below the picture, and takes the focus when it opens.

use yew::prelude::*;

use super::icons::{Icon, glyph};
use crate::js;
use crate::model::Action;
use crate::parts::emits;
use crate::words::{inspect, search as words};

/// The props of the field.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The query.
    pub text: String,
    /// The number of the selected hit, and the number of hits.
    pub found: (Option<usize>, usize),
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// The field's selector, for the keyboard shortcut.
pub const FIELD: &str = "#search";

/// The field with its number of hits.
#[component]
pub fn SearchField(props: &Props) -> Html {
    use_effect_with((), |()| js::focus(FIELD));
    let send = |action: Action| emits(&props.on, action);
    let typed = {
        let on = props.on.clone();
        Callback::from(move |event: InputEvent| on.emit(Action::Search(Some(js::field::target_value(&event)))))
    };
    let key = {
        let on = props.on.clone();
        Callback::from(move |event: KeyboardEvent| {
            if event.key() == "Enter" {
                on.emit(Action::Hit { forward: !event.shift_key() });
            }
        })
    };
    let (place, count) = props.found;
    let button = |icon: Icon, title: &'static str, test: &'static str, action: Action, disabled: bool| {
        html! { <button class="square small" {title} aria-label={title} data-testid={test} aria-disabled={disabled.then_some("true")} onclick={send(action)}>{ glyph(icon) }</button> }
    };
    html! {
        <div class="search" role="search">
            <input id="search" type="text" aria-label={words::LABEL} placeholder={words::EXAMPLE} autocomplete="off" maxlength="80" value={props.text.clone()} oninput={typed} onkeydown={key} data-testid="search-field" />
            <span role="status" data-testid="search-found">{ words::found(&props.text, place, count) }</span>
            { button(Icon::Back, words::BEFORE, "hit-before", Action::Hit { forward: false }, count == 0) }
            { button(Icon::Forward, words::NEXT, "hit-next", Action::Hit { forward: true }, count == 0) }
            { button(Icon::Close, inspect::CLOSE, "search-close", Action::Search(None), false) }
        </div>
    }
}
