//! The toolbar's switches for Pre-Vote and CheckQuorum.

use yew::prelude::*;

use super::model::Extension;
use crate::model::Action;
use crate::parts::click_handler;
use crate::rules::text;
use crate::rules::view::Switches;

/// Renders both switches, or nothing if the run is not a Raft scenario.
pub fn extension_switches(Switches { scenario, is_editable, on_action }: &Switches) -> Html {
    let switch = |extension: Extension, test_id: &'static str, (label, title): (&'static str, &'static str)| {
        let scenario = scenario.parsed()?;
        let enabled_nodes = extension.nodes_using(scenario)?;
        let is_on = enabled_nodes > 0;
        Some(html! {
            <button class="rule extension" role="switch" aria-checked={is_on.to_string()} disabled={!is_editable} {title} data-testid={test_id}
                onclick={click_handler(on_action, Action::Extension(extension, !is_on))}><i></i>{ text::extension_label(label, enabled_nodes, scenario.nodes.len()) }</button>
        })
    };
    html! {
        <>
            { switch(Extension::PreVote, "pre-vote", text::PRE_VOTE) }
            { switch(Extension::CheckQuorum, "check-quorum", text::CHECK_QUORUM) }
        </>
    }
}
