//! The inspector, which describes and explains the selection.
//!
//! It shows the selection with its values, and the answers to "why?", at the cursor.

use quorumscope_core::edge::Edge;
use quorumscope_core::entry::EntryKind;
use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::machine::range_of;
use quorumscope_core::record::Progress;
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Time};
use quorumscope_lab::adversary::Attack;
use quorumscope_lab::protocols::Feature;
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::causes::premises::qualify;
use quorumscope_view::members::ChangeMechanism;
use quorumscope_view::{View, view_model};
use yew::prelude::*;

use super::model::{AttackState, Explained, Insight, UnsentReason};
use super::text;
use crate::debugger::model::StepAction;
use crate::glossary::view::with_tooltips;
use crate::membership::view::membership_actions;
use crate::model::Action;
use crate::model::selection::Selection;
use crate::node_table::model::Column;
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::scene::ring::{self, hue_in, is_cut};
use crate::shared::Shared;
use crate::source::Capabilities;
use crate::text::{CLOSE, format_time};
use crate::{debugger, node_table};

/// The props of the inspector.
#[derive(PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The explanations of the selection.
    pub insight: Shared<Insight>,
    /// The current selection, if any.
    pub selection: Option<Selection>,
    /// The source's capabilities.
    pub capabilities: Capabilities,
    /// The kind of replicated state machine.
    pub machine: MachineKind,
    /// The names that edges subscribe to in this run.
    pub subscribed: Shared<Vec<String>>,
    /// The switches for the rules that the explanations mention.
    pub switches: crate::rules::view::Switches,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the selection with its explanations.
pub fn inspector(props: &Props) -> Html {
    let details = match props.selection {
        Some(Selection::Node(node)) => node_details(node, props),
        Some(Selection::Link(from, to)) => link_details(from, to, props),
        Some(Selection::Message(id, copy)) => message_details(id, copy, props),
        Some(Selection::Entry(node, index)) => entry_details(node, index, props),
        Some(Selection::Client(client)) => {
            html! { <><h2>{ text::client_title(client, &props.view.names) }{ close_button(props) }</h2>{ explanations(props) }</> }
        }
        Some(Selection::Record(_)) => {
            html! { <><h2>{ text::EVENT }{ close_button(props) }</h2>{ explanations(props) }</> }
        }
        None => html! { <><p class="quiet invite">{ text::NO_SELECTION }</p>{ explanations(props) }</> },
    };
    html! { <><section class="about" aria-live="off">{ details }</section>{ causal_chain(props) }</> }
}

/// Renders the chain of events that led to the selection.
pub fn causal_chain(props: &Props) -> Html {
    let chain = &props.insight.chain;
    if chain.is_empty() {
        return Html::default();
    }
    html! {
        <details class="chain">
            <summary>{ text::chain_heading(chain.len()) }</summary>
            <ol>{ for chain.iter().map(|link| {
                event_button(link.at, &link.explanation.sentence, Action::Select(Some(Selection::Record(link.id))), props)
            }) }</ol>
        </details>
    }
}

/// Renders the selected node's latest steps, which open the debugger.
pub fn latest_steps(props: &Props) -> Html {
    if props.insight.steps.is_empty() {
        return Html::default();
    }
    html! {
        <div class="latest-steps">
            <h2>{ debugger::text::LATEST_STEPS }</h2>
            <ol>{ for props.insight.steps.iter().map(|step| {
                event_button(step.at, &step.text, Action::Step(StepAction::Go(Selection::Record(step.id))), props)
            }) }</ol>
        </div>
    }
}

/// The answers to "why?". They come right after a node's state, and before all other data.
fn explanations(props: &Props) -> Html {
    let section = |explained: &Explained| {
        let answer = &explained.answer;
        let principle = qualify(answer.principle, &answer.rules, &props.view, props.switches.scenario.disabled_rules());
        html! {
            <section class="why" data-testid="why">
                <h2>{ &explained.question }</h2>
                <p>{ &answer.sentence }</p>
                if !principle.is_empty() { <p class="quiet">{ with_tooltips(&principle) }</p> }
                <p class="cite">{ answer.paper }if let Some(at) = explained.at { <time>{ text::event_time(at) }</time> }</p>
                <div>{ props.switches.render_named(&answer.rules) }</div>
            </section>
        }
    };
    props.insight.explanations.iter().map(section).collect()
}

fn event_button(at: Time, text: &str, action: Action, props: &Props) -> Html {
    html! { <li><button class="event" onclick={click_handler(&props.on_action, action)}><time>{ format_time(at) }</time><span>{ text }</span></button></li> }
}

fn close_button(props: &Props) -> Html {
    html! {
        <button class="square small" title={CLOSE} aria-label={CLOSE}
            onclick={click_handler(&props.on_action, Action::Select(None))}>{ glyph(Icon::Close) }</button>
    }
}

fn definition_row(name: &str, value: impl Into<Html>) -> Html {
    html! { <><dt>{ with_tooltips(name) }</dt><dd>{ value.into() }</dd></> }
}

fn node_details(id: NodeId, props: &Props) -> Html {
    let Some(node) = props.view.nodes.get(&id) else { return Html::default() };
    let status = &node.status;
    let is_up = matches!(node.liveness, Liveness::Up | Liveness::Paused);
    let durable_log = node.durable.0.min(node.last_index().0);
    let silent_since = if is_up && !props.capabilities.is_replayable { props.insight.silent_since } else { None };
    let members = props.view.members_at(node);
    let cluster_members = props.view.members();
    let rounds = props.insight.rounds.as_ref();
    let verdict = view_model::conviction_display(&props.view, id);
    let conflict = ring::find_conflict(&props.view).filter(|conflict| conflict.side_of(id).is_some());

    html! {
        <>
            <h2>{ text::node_title(id, &props.view.names) }{ close_button(props) }</h2>
            if let Some(at) = silent_since {
                <p class="note" data-testid="silent">{ text::stale_node_warning(id, at, &props.view.names) }</p>
            }
            <dl class="node-state" data-testid="node-state">{ for Column::of_node(&props.view).iter().map(|column| html! {
                <div>{ definition_row(&node_table::text::column_heading(*column, props.view.term_noun()), node_table::view::variable_value(*column, &props.view, id, None)) }</div>
            }) }</dl>
            if !status.progress.is_empty() { { progress_table(id, node, props) } }
            { explanations(props) }{ latest_steps(props) }
            <dl class="values">
                if let Some(attack_state) = &props.insight.attack { { definition_row(text::ATTACKS, attack_rows(attack_state, props)) } }
                if let Some(verdict) = verdict { { definition_row(text::CONVICTED, html! { <span data-testid="verdict"><b>{ format_time(verdict.at) }</b>{ ": " }{ verdict.text }</span> }) } }
                if let Some(threat) = view_model::threat_display(&props.view, node) { { definition_row(text::THREAT, html! { <span data-testid="threat"><b>{ threat.level }</b>{ ": " }{ threat.reasons }</span> }) } }
                if props.view.change_mechanism() == ChangeMechanism::ByEpochs && node.liveness != Liveness::Unknown { { definition_row(text::EPOCH, text::epoch_status(node.epoch(), props.view.epoch, is_up)) } }
                { definition_row(text::MEMBERSHIP, view_model::member_status_label(props.view.member_status_in(id, &cluster_members))) }
                { definition_row(text::MEMBERS, view_model::membership_label(&members, &props.view.names)) }
                if let Some(rounds) = rounds { { definition_row(text::HEARTBEAT, text::heartbeat_status(rounds, props.view.at)) } }
                if let Some(conflict) = conflict { { definition_row(text::CONFLICT, html! { <span class="bad" data-testid="differs">{ conflict.text }</span> }) } }
                { definition_row(text::LOG, text::log_summary(node.log.len() as u64, node.base.index, status.commit, is_up)) }
                if let Some(edge) = cluster_members.edge(id) {
                    { definition_row(text::SUBSCRIPTIONS, subscriptions_text(edge, &props.subscribed)) }
                    { definition_row(text::OMITTED, elided_commands_text(node)) }
                }
                if let Some(snapshot) = &node.snapshot {
                    { definition_row(text::SNAPSHOT, text::snapshot_summary(snapshot.index)) }
                }
                if let Some(timer) = status.timer { { definition_row(view_model::timer_label(timer.kind), text::timer_duration(&timer)) } }
                { definition_row(text::DISK, disk_status(node, durable_log)) }
                if node.incarnation.0 > 1 { { definition_row(text::RESTARTS, (node.incarnation.0 - 1).to_string()) } }
            </dl>
            if let Some((applied_index, rows)) = &props.insight.state { { state_machine_section(*applied_index, rows) } }
            if props.capabilities.members { { membership_actions(id, &props.view, supports_edges(props), &props.on_action) } }
        </>
    }
}

/// Describes a Byzantine node's current attacks and when they began.
fn attack_rows(attack_state: &AttackState, props: &Props) -> Html {
    let description = |command: &String| Attack::from_command(command).map_or("", view_model::attack_description);
    html! {
        <span data-testid="lies">
            <b>{ text::attack_period(attack_state.since, attack_state.at) }</b>
            { for attack_state.attacks.iter().map(|name| html! { <span class="trick"><b>{ name }</b>{ ": " }{ description(name) }</span> }) }
            <span class="quiet">{ text::attack_targets(&view_model::targeted_endpoints(&props.view, &attack_state.attacks, &attack_state.against), &props.view.names) }</span>
        </span>
    }
}

/// Whether edges are available. They need a simulation, and a state machine with parts to subscribe to.
fn supports_edges(props: &Props) -> bool {
    props.capabilities.is_replayable
        && props.machine != MachineKind::Cluster
        && props.view.protocol_name().supports(Feature::Edges)
}

/// An edge's subscriptions. The configuration has only range numbers, so the names come from the subscription requests.
fn subscriptions_text(edge: &Edge, subscribed: &[String]) -> String {
    let is_held = |name: &&str| edge.ranges.binary_search(&range_of(name)).is_ok();
    let names: Vec<&str> = subscribed.iter().map(String::as_str).filter(is_held).collect();
    text::subscription_list(&names, edge.ranges.len().saturating_sub(names.len()))
}

/// Says how many commands in an edge's log have no body.
fn elided_commands_text(node: &NodeView) -> String {
    let count = |kind| node.log.iter().filter(|entry| entry.kind == kind).count();
    let elided = count(EntryKind::Elided);
    text::omitted_commands(elided, elided + count(EntryKind::Command))
}

/// Renders the leader's replication progress for each follower: matchIndex, nextIndex, mode and last response.
fn progress_table(id: NodeId, node: &NodeView, props: &Props) -> Html {
    let members = props.view.members_at(node);
    let last_response = |peer: &Progress| {
        let rounds = props.insight.rounds.as_ref()?;
        let (_, _, at) = rounds.acked.iter().find(|(responder, ..)| *responder == peer.node)?;
        Some(text::format_elapsed(props.view.at - *at))
    };
    // An observer gets committed entries at its own pace. All other peers get every entry that the window allows.
    let unsent_entries = |peer: &Progress| {
        let entries = (node.last_index().0 + 1).saturating_sub(peer.next.0);
        if members.is_observer(peer.node) { 0 } else { entries }
    };
    html! {
        <table class="progress" aria-label={text::PROGRESS} data-testid="progress">
            <thead><tr><th>{ text::PEER }</th><th>{ text::NEXT }</th><th>{ text::MATCH }</th><th>{ text::LAST_REPLY }</th></tr></thead>
            <tbody>{ for node.status.progress.iter().filter(|peer| peer.node != id).map(|peer| html! {
                <tr key={peer.node.0} data-testid={format!("progress-{}", peer.node)}>
                    <th scope="row">{ props.view.names.node(peer.node) }<span>{ text::replication_mode(peer, unsent_entries(peer)) }</span></th>
                    <td>{ peer.next.0 }</td><td>{ peer.matched.0 }</td><td>{ last_response(peer) }</td>
                </tr>
            }) }</tbody>
        </table>
    }
}

/// The contents of a node's state machine.
fn state_machine_section(applied_index: LogIndex, rows: &[(String, String)]) -> Html {
    html! {
        <details data-testid="state"><summary>{ text::state_heading(applied_index) }</summary>
            if rows.is_empty() { <p class="quiet">{ text::EMPTY }</p> }
            <dl class="values">{ for rows.iter().map(|(name, value)| html! { <><dt>{ name }</dt><dd>{ value }</dd></> }) }</dl>
        </details>
    }
}

fn disk_status(node: &NodeView, durable: u64) -> String {
    if node.writing.is_empty() {
        text::disk_synced(durable)
    } else {
        text::disk_writing(node.writing.len(), durable, node.waiting.len())
    }
}

fn link_details(from: NodeId, to: NodeId, props: &Props) -> Html {
    let is_link_cut = is_cut(&props.view, from, to);
    html! {
        <>
            <h2>{ text::link_title(from, to, &props.view.names) }{ close_button(props) }</h2>{ explanations(props) }
            <p class="quiet">{ if is_link_cut { text::LINK_CUT } else { text::LINK_OPEN } }</p>
        </>
    }
}

fn message_details(id: RecordId, copy: u32, props: &Props) -> Html {
    let Some(message) = props.view.messages.get(&(id, copy)) else {
        let text = match props.insight.unsent {
            Some(UnsentReason::Until(at)) => text::not_sent_until(at),
            Some(UnsentReason::Disk) => text::WAITING_FOR_DISK.into(),
            None => text::ARRIVED.into(),
        };
        return html! { <><h2>{ text::MESSAGE }{ close_button(props) }</h2>{ explanations(props) }<p class="quiet" data-testid="not-on-its-way">{ text }</p></> };
    };
    let display = view_model::message_display(&message.content, &props.view.names);
    html! {
        <>
            <h2>{ text::MESSAGE }{ close_button(props) }</h2>{ explanations(props) }
            <p class="title">{ display.name }</p>
            <dl class="values">
                { definition_row(text::FROM, props.view.names.given_or_id(message.from)) }
                { definition_row(text::TO, props.view.names.given_or_id(message.to)) }
                { for display.fields.into_iter().map(|(name, value)| definition_row(name, value)) }
                { definition_row(text::SENT, format_time(message.departed)) }
                if message.held { { definition_row(text::ARRIVES, text::HELD) } }
                else if let Some(arrives) = message.arrives { { definition_row(text::ARRIVES, format_time(arrives)) } }
            </dl>
        </>
    }
}

fn entry_details(node: NodeId, index: LogIndex, props: &Props) -> Html {
    let view = &props.view;
    let Some(entry) = view.nodes.get(&node).and_then(|node| node.entry(index)) else {
        return html! { <><h2>{ text::entry_title(index, node, &props.view.names) }{ close_button(props) }</h2>{ explanations(props) }<p class="quiet">{ text::NO_ENTRY }</p></> };
    };
    let nodes_with_entry = |condition: &dyn Fn(&NodeView) -> bool| {
        let names: Vec<String> = view
            .nodes
            .iter()
            .filter(|(_, peer_view)| peer_view.term_at(index) == Some(entry.term) && condition(peer_view))
            .map(|(id, _)| view.names.node(*id))
            .collect();
        if names.is_empty() {
            text::NOBODY.to_owned()
        } else {
            names.join(if view.names.nodes.is_empty() { " " } else { ", " })
        }
    };
    html! {
        <>
            <h2>{ text::entry_title(index, node, &props.view.names) }{ close_button(props) }</h2>{ explanations(props) }
            <p class="title">{ view_model::entry_display(entry.borrowed(), &props.view.names).text }</p>
            <dl class="values">
                { definition_row(&text::era_label(props.view.term_noun()), html! { <b class="hued" data-hue={hue_in(&props.view, entry.term).to_string()}>{ entry.term.within_instance().0 }</b> }) }
                { definition_row(text::STORED_ON, nodes_with_entry(&|_| true)) }
                { definition_row(text::DURABLE_ON, nodes_with_entry(&|peer_view| peer_view.durable >= index)) }
                { definition_row(text::COMMITTED_ON, nodes_with_entry(&|peer_view| peer_view.known_commit() >= index)) }
            </dl>
        </>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edge_lists_named_ranges_and_counts_rest() {
        let edge = Edge::new(NodeId(4), [range_of("cart"), range_of("user")]);
        let names = |names: &[&str]| {
            subscriptions_text(&edge, &names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(names(&["cart", "other", "user"]), "cart, user");
        assert_eq!(names(&["cart"]), "cart, 1 range");
        assert_eq!(names(&[]), "2 ranges");
    }
}
