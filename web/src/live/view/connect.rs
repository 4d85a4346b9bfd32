//! The connection page, which `#live` shows until a cluster accepts the connection.

use yew::prelude::*;

use crate::js;
use crate::live::source::find_pasted_link;
use crate::live::text;

const LINK_FIELD: &str = "live-link";

/// The props of the page.
#[derive(PartialEq, Properties)]
pub struct Props {
    /// Why the last attempt to join failed; empty if there was none.
    pub problem: String,
}

/// Explains how to start a live cluster, and prompts for its link.
#[function_component]
pub fn ConnectPage(props: &Props) -> Html {
    let is_invalid = use_state(|| false);
    let on_submit = {
        let is_invalid = is_invalid.clone();
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            let text = js::field::value(LINK_FIELD);
            let link = find_pasted_link(&text);
            is_invalid.set(link.is_none());
            if let Some(link) = link {
                js::tab::navigate_or_reload(link);
            }
        })
    };
    html! {
        <main class="door" data-testid="door">
            <h2>{ text::TITLE }</h2>
            <p>{ text::INTRODUCTION }</p>
            if !props.problem.is_empty() && !*is_invalid { <p class="problem bad" role="alert" data-testid="notice">{ &props.problem }</p> }
            <ol>
                <li><b>{ text::START }</b><code>{ text::COMMAND }</code><p class="quiet">{ text::START_ALTERNATIVE }</p></li>
                <li><label for={LINK_FIELD}>{ text::PASTE }</label>
                    <form onsubmit={on_submit}>
                        <input id={LINK_FIELD} data-testid={LINK_FIELD} placeholder={text::LINK_PLACEHOLDER} autocomplete="off" spellcheck="false" aria-invalid={is_invalid.to_string()} />
                        <button class="primary" data-testid="join">{ text::JOIN }</button>
                    </form>
                    if *is_invalid { <p class="problem" role="alert">{ text::INVALID_LINK }</p> }
                    <p class="quiet">{ text::TOKEN_NOTE }</p>
                </li>
            </ol>
            <p class="onward"><a href="docs/how-to/watch-native-nodes.html">{ text::OWN_NODES }</a><a href="./#laboratory">{ text::SIMULATE }</a></p>
        </main>
    }
}
