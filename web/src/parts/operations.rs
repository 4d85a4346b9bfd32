//! The buttons that act on the selection.

use quorumscope_core::record::{Command, Direction, Endpoint};
use quorumscope_core::types::{NodeId, RecordId, TimeDelta};
use quorumscope_lab::sim::HUNG_LATENCY;
use quorumscope_lab::trace::members::MemberStatus;
use quorumscope_lab::trace::view_model;
use quorumscope_lab::view::{Liveness, NodeView, View};
use yew::prelude::*;

use crate::js;
use crate::model::Action;
use crate::model::insight::AttackState;
use crate::parts::emits;
use crate::source::Capabilities;
use crate::words::act;

fn button(
    class: &'static str,
    text: &'static str,
    test: &'static str,
    key: Option<&'static str>,
    command: Command,
    on: &Callback<Action>,
) -> Html {
    let click = emits(on, Action::Act(command));
    html! {
        <button {class} data-testid={test} onclick={click} aria-keyshortcuts={key}>{ text }if let Some(key) = key { <kbd aria-hidden="true">{ key }</kbd> }</button>
    }
}

/// Renders the crash, restart, pause, resume, snapshot and timeout buttons, and leadership transfer for a voter.
///
/// The style sheet hides the buttons of class `in-menu` while the menu at the node, which has them too, is visible.
pub fn actions_of_node(id: NodeId, node: &NodeView, votes: bool, offers: Capabilities, on: &Callback<Action>) -> Html {
    let (crashing, pausing) = (offers.crash, offers.pause);
    let buttons = match node.liveness {
        Liveness::Up => html! {
            <>
                if crashing { { button("danger in-menu", act::CRASH, "crash", Some("K"), Command::Crash(id), on) } }
                if pausing { { button("in-menu", act::PAUSE, "pause-node", Some("Z"), Command::Pause(id), on) } }
                if offers.snapshot { { button("", act::SNAPSHOT, "snapshot", None, Command::Snapshot(id), on) } }
                if pausing { { button("in-menu", act::TIMEOUT, "timeout", Some("T"), Command::Timeout(id), on) } }
                if let Some(from) = node.status.leader.filter(|from| *from != id && votes && offers.transfer) {
                    { button("", act::TRANSFER, "transfer", None, Command::Transfer { from, to: id }, on) }
                }
            </>
        },
        Liveness::Paused => html! {
            <>
                { button("primary in-menu", act::RESUME, "resume-node", Some("Z"), Command::Resume(id), on) }
                if crashing { { button("danger in-menu", act::CRASH, "crash", Some("K"), Command::Crash(id), on) } }
            </>
        },
        Liveness::Down | Liveness::Crashed | Liveness::Broken => html! {
            if crashing { { button("primary in-menu", act::RESTART, "restart", Some("K"), Command::Restart(id), on) } }
        },
    };
    html! { <div class="actions">{ buttons }</div> }
}

/// Renders the buttons that slow down, stall or restore a node's disk.
pub fn actions_of_disk(node: NodeId, on: &Callback<Action>) -> Html {
    let set = |text, test, latency| button("", text, test, None, Command::Disk { node, latency }, on);
    html! {
        <details>
            <summary data-testid="disk-faults">{ act::DISK }</summary>
            <div class="actions">
                { set(act::DISK_SLOW, "disk-slow", (TimeDelta::from_millis(100), TimeDelta::from_millis(100))) }
                { set(act::DISK_HANG, "disk-hang", (HUNG_LATENCY, HUNG_LATENCY)) }
                { set(act::DISK_NORMAL, "disk-normal", (TimeDelta(500), TimeDelta(2_000))) }
            </div>
        </details>
    }
}

/// Renders the attacks that a node can perform. Empty if the protocol is not Byzantine fault tolerant.
pub fn byzantine_actions(id: NodeId, lies: Option<&AttackState>, view: &View, on: &Callback<Action>) -> Html {
    let tricks = view_model::attacks(view);
    if tricks.is_empty() {
        return Html::default();
    }
    if view.member_status(id) == MemberStatus::Standby {
        return html! { <p class="quiet" data-testid="no-lies">{ act::LIE_NO_VOTE }</p> };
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
            on.emit(Action::Act(Command::Byzantine { nodes: nodes.clone(), tricks: vec![name.into()], against }));
        })
    };
    let trick = |(name, words): (&'static str, &'static str)| {
        let together: Vec<NodeId> = others.iter().copied().chain([id]).collect();
        let active = lies.is_some_and(|lies| lies.attacks.iter().any(|active| active == name));
        let told = format!("trick-{name}");
        let victims = view_model::victims(view, name, &[id]);
        html! {
            // The key includes the node, so that the targets checked for one node do not carry over to another.
            <li key={format!("{id}-{name}")}><button onclick={lie(vec![id], name)} data-testid={format!("lie-{name}")} aria-pressed={active.to_string()} aria-describedby={told.clone()}>{ name }</button><span><span id={told.clone()}>{ words }</span>
                if !others.is_empty() { <button class="together" onclick={lie(together, name)} data-testid={format!("together-{name}")} aria-label={act::together_in(name, &others)} aria-describedby={told}>{ act::together(&others) }</button> }
                if !victims.is_empty() { <span class="victims" role="group" aria-label={act::against(name)} data-victims={name}>{ act::AGAINST }{ for victims.iter().map(victim) }</span> }
            </span></li>
        }
    };
    html! {
        <details class="deceive" data-testid="deceive">
            <summary data-testid="lie-menu">{ if lies.is_some() { act::LIE_OTHERWISE } else { act::LIE } }</summary>
            <p class="quiet">{ act::LIE_HINT }</p>
            if let Some(liars) = &liars { <p class={classes!("quiet", liars.too_many.then_some("bad"))} data-testid="liars">{ &liars.text }</p> }
            <ul>{ for tricks.into_iter().map(trick) }</ul>
        </details>
    }
}

/// Renders the checkbox for one target of an attack.
fn victim(victim: &Endpoint) -> Html {
    let name = victim.to_string();
    html! { <label key={name.clone()}><input type="checkbox" data-keys="" value={name.clone()} />{ name }</label> }
}

/// Renders the button that cuts or heals one direction of a link.
pub fn actions_of_link(from: NodeId, to: NodeId, cut: bool, on: &Callback<Action>) -> Html {
    let (from, to) = (Endpoint::Node(from), Endpoint::Node(to));
    html! {
        <div class="actions">
            if cut { { button("primary", act::HEAL_LINK, "mend", None, Command::Mend(Direction { from, to }), on) } }
            else { { button("danger", act::CUT, "cut", None, Command::Cut(Direction { from, to }), on) } }
        </div>
    }
}

/// Renders the buttons that drop, hold, deliver or duplicate a message.
pub fn actions_of_message(id: RecordId, held: bool, on: &Callback<Action>) -> Html {
    html! {
        <div class="actions">
            { button("danger", act::DROP, "drop", None, Command::Drop(id), on) }
            if !held { { button("", act::HOLD, "hold", None, Command::Hold(id), on) } }
            { button("", act::DELIVER, "deliver", None, Command::Deliver(id), on) }
            { button("", act::DUPLICATE, "duplicate", None, Command::Duplicate(id), on) }
        </div>
    }
}
