//! The form in a node's menu that makes the node Byzantine.

use quorumscope_core::record::{Command, Endpoint};
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::members::MemberStatus;
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::view::View;
use yew::prelude::*;

use crate::js;
use crate::model::Action;
use crate::model::insight::AttackState;
use crate::words::act;

/// Renders the attacks that a node can perform. `lies` has its current attacks.
pub fn attacks(id: NodeId, lies: Option<&AttackState>, view: &View, on: &Callback<Action>) -> Html {
    if view.member_status(id) == MemberStatus::Standby {
        return html! { <div class="attack-form quiet" data-testid="no-lies">{ act::LIE_NO_VOTE }</div> };
    }
    let liars = view_model::byzantine_voters(view);
    let others: Vec<NodeId> =
        liars.iter().flat_map(|liars| liars.nodes.iter().copied()).filter(|other| *other != id).collect();
    let lie = |nodes: Vec<NodeId>, name: &'static str| {
        let on = on.clone();
        let victims = view_model::victims(view, name, &nodes);
        Callback::from(move |_: MouseEvent| {
            let chosen = js::field::checked_values(&format!("[data-victims={name}]"));
            let against = victims.iter().filter(|victim| chosen.contains(&victim.to_string())).copied().collect();
            on.emit(Action::Act(Command::Byzantine { nodes: nodes.clone(), attacks: vec![name.into()], against }));
        })
    };
    let trick = |(name, words): (&'static str, &'static str)| {
        let together: Vec<NodeId> = others.iter().copied().chain([id]).collect();
        let active = lies.is_some_and(|lies| lies.attacks.iter().any(|active| active == name));
        let description_id = format!("trick-{name}");
        let victims = view_model::victims(view, name, &[id]);
        html! {
            // The key includes the node, so that the targets checked for one node do not carry over to another.
            <li key={format!("{id}-{name}")}><button onclick={lie(vec![id], name)} data-testid={format!("lie-{name}")} aria-pressed={active.to_string()} aria-describedby={description_id.clone()}>{ name }</button><span id={description_id.clone()}>{ words }</span>
                if !others.is_empty() { <button class="together" onclick={lie(together, name)} data-testid={format!("together-{name}")} aria-label={act::together_in(name, &others)} aria-describedby={description_id}>{ act::together(&others) }</button> }
                if !victims.is_empty() { <span class="victims" role="group" aria-label={act::against(name)} data-victims={name}>{ act::AGAINST }{ for victims.iter().map(victim) }</span> }
            </li>
        }
    };
    html! {
        <div class="attack-form" data-testid="attack-form">
            if let Some(liars) = &liars { <p class={classes!("quiet", liars.too_many.then_some("bad"))} data-testid="liars">{ &liars.text }</p> }
            <ul>{ for view_model::attacks(view).into_iter().map(trick) }</ul>
            <p class="quiet">{ act::LIE_HINT }</p>
        </div>
    }
}

/// Renders the checkbox for one target of an attack.
fn victim(victim: &Endpoint) -> Html {
    let name = victim.to_string();
    html! { <label key={name.clone()}><input type="checkbox" data-keys="" value={name.clone()} />{ name }</label> }
}
