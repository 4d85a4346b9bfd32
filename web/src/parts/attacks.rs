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

/// Renders the attacks that a node can perform. `state` has its current attacks.
pub fn attack_form(id: NodeId, state: Option<&AttackState>, view: &View, on_action: &Callback<Action>) -> Html {
    if view.member_status(id) == MemberStatus::Standby {
        return html! { <div class="attack-form quiet" data-testid="no-lies">{ act::ATTACK_NEEDS_VOTER }</div> };
    }
    let byzantine_voters = view_model::byzantine_voters(view);
    let other_byzantine_nodes: Vec<NodeId> =
        byzantine_voters.iter().flat_map(|voters| voters.nodes.iter().copied()).filter(|other| *other != id).collect();
    let start_attack = |nodes: Vec<NodeId>, name: &'static str| {
        let on_action = on_action.clone();
        let victims = view_model::possible_victims(view, name, &nodes);
        Callback::from(move |_: MouseEvent| {
            let checked_values = js::field::checked_values(&format!("[data-victims={name}]"));
            let against =
                victims.iter().filter(|victim| checked_values.contains(&victim.to_string())).copied().collect();
            on_action.emit(Action::Execute(Command::Byzantine {
                nodes: nodes.clone(),
                attacks: vec![name.into()],
                against,
            }));
        })
    };
    let attack_row = |(name, description): (&'static str, &'static str)| {
        let coalition: Vec<NodeId> = other_byzantine_nodes.iter().copied().chain([id]).collect();
        let is_active = state.is_some_and(|state| state.attacks.iter().any(|attack| attack == name));
        let description_id = format!("trick-{name}");
        let victims = view_model::possible_victims(view, name, &[id]);
        html! {
            // The key includes the node, so that the targets checked for one node do not carry over to another.
            <li key={format!("{id}-{name}")}>
                <button onclick={start_attack(vec![id], name)} data-testid={format!("lie-{name}")}
                    aria-pressed={is_active.to_string()} aria-describedby={description_id.clone()}>{ name }</button>
                <span id={description_id.clone()}>{ description }</span>
                if !other_byzantine_nodes.is_empty() {
                    <button class="together" onclick={start_attack(coalition, name)} data-testid={format!("together-{name}")}
                        aria-label={act::collude_accessible_label(name, &other_byzantine_nodes)} aria-describedby={description_id}>{ act::collude_label(&other_byzantine_nodes) }</button>
                }
                if !victims.is_empty() {
                    <span class="victims" role="group" aria-label={act::target_list_label(name)} data-victims={name}>
                        { act::AGAINST }{ for victims.iter().map(victim_checkbox) }
                    </span>
                }
            </li>
        }
    };
    html! {
        <div class="attack-form" data-testid="attack-form">
            if let Some(byzantine_voters) = &byzantine_voters { <p class={classes!("quiet", byzantine_voters.too_many.then_some("bad"))} data-testid="liars">{ &byzantine_voters.text }</p> }
            <ul>{ for view_model::available_attacks(view).into_iter().map(attack_row) }</ul>
            <p class="quiet">{ act::ATTACK_HINT }</p>
        </div>
    }
}

/// Renders the checkbox for one target of an attack.
fn victim_checkbox(victim: &Endpoint) -> Html {
    let name = victim.to_string();
    html! { <label key={name.clone()}><input type="checkbox" data-keys="" value={name.clone()} />{ name }</label> }
}
