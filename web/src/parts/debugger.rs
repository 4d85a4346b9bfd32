//! The debugging views in the right panel: the table of all nodes, and the event list.

use quorumscope_core::types::{NodeId, RecordId};
use quorumscope_lab::view::{Liveness, NodeView, View};
use yew::prelude::*;

use super::glossary::explained;
use super::part::part;
use crate::js;
use crate::model::Action;
use crate::model::debugger::{Column, DebugAction, ListedEvent, PAGE, tracking_leader};
use crate::model::selection::Selection;
use crate::parts::emits;
use crate::scene::ring::hue_in;
use crate::shared::Shared;
use crate::words::debugger as words;
use crate::words::inspector::at as clock;

/// The props of the node table.
#[derive(PartialEq)]
pub struct NodesProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The selected node.
    pub selected: Option<NodeId>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// Renders one row of state for each node.
pub fn nodes(NodesProps { view, selected, on }: &NodesProps) -> Html {
    let (columns, leader) = (Column::of_table(view), tracking_leader(view, *selected));
    let row = |(id, node): (&NodeId, &NodeView)| {
        let is_down = !matches!(node.liveness, Liveness::Up | Liveness::Paused);
        let (select, notes) = (emits(on, Action::Select(Some(Selection::Node(*id)))), view.notes(node));
        html! {
            <tbody class={classes!(is_down.then_some("down"), (*selected == Some(*id)).then_some("selected"))}>
                <tr data-testid={format!("state-{id}")}>
                    <th scope="row"><button class="plain" onclick={select}>{ id.to_string() }</button></th>
                    { for columns.iter().map(|column| html! { <td>{ value(*column, view, *id, leader) }</td> }) }
                </tr>
                if !notes.is_empty() { <tr class="notes"><td></td><td colspan={columns.len().to_string()}>{ notes.join(", ") }</td></tr> }
            </tbody>
        }
    };
    html! {
        <section class="nodes">
            <table aria-label={words::NODES} data-testid="node-table">
                { part((columns, view.era()), headings) }
                { for view.nodes.iter().map(row) }
            </table>
            if columns.contains(&Column::Next) { <p class="quiet">{ words::tracked_by(leader) }</p> }
        </section>
    }
}

fn headings((columns, era): &(&'static [Column], &'static str)) -> Html {
    let heading = |column: &Column| html! { <th scope="col">{ explained(&words::column(*column, era)) }</th> };
    html! { <thead><tr><th scope="col">{ words::NODE }</th>{ for columns.iter().map(heading) }</tr></thead> }
}

/// Renders one variable of a node. A term has its colour.
pub(super) fn value(column: Column, view: &View, id: NodeId, leader: Option<NodeId>) -> Html {
    match (column.value(view, id, leader), view.nodes.get(&id)) {
        (Some(term), Some(node)) if column == Column::Term => {
            html! { <b class="hued" data-hue={hue_in(view, node.status.term).to_string()}>{ term }</b> }
        }
        (value, _) => value.unwrap_or_else(|| words::NONE.into()).into(),
    }
}

/// The props of the event list.
#[derive(Properties, PartialEq)]
pub struct EventsProps {
    /// The filter as typed.
    pub filter: String,
    /// Whether the list includes messages.
    pub has_messages: bool,
    /// The rows of the page.
    pub rows: Shared<Vec<ListedEvent>>,
    /// The index of the page's first row among all matches.
    pub first: usize,
    /// The number of matches before the cursor.
    pub passed: usize,
    /// The number of matches.
    pub total: usize,
    /// Whether the oldest events are missing.
    pub is_truncated: bool,
    /// The selected record or message.
    pub selected: Option<RecordId>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// The filter, one page of events, and the buttons that turn the page.
#[component]
pub fn Events(props: &EventsProps) -> Html {
    let &EventsProps { has_messages, first, passed, total, is_truncated, selected, .. } = props;
    use_effect_with((first, passed), |_| {
        if !js::scroll_list_to(".events .latest") {
            js::scroll_list_to(".events li");
        }
    });
    let on = props.on.reform(Action::Debug);
    let page = |text: &'static str, first: usize, disabled: bool| {
        html! { <button {disabled} onclick={on.reform(move |_| DebugAction::Page(first))}>{ text }</button> }
    };
    let item = |(offset, event): (usize, &ListedEvent)| {
        let number = first + offset + 1;
        let state = (number.cmp(&passed), selected == Some(event.id));
        // Without keys, a new page reuses the elements of the old one.
        part((event.clone(), state, props.on.clone()), event_row)
    };
    html! {
        <section class="events" aria-label={words::EVENTS}>
            <div class="filter">
                <input type="text" aria-label={words::FILTER} placeholder={words::EXAMPLE} autocomplete="off" maxlength="80" value={props.filter.clone()}
                    oninput={on.reform(|event: InputEvent| DebugAction::Filter(js::field::target_value(&event)))} data-testid="event-filter" />
                <label><input type="checkbox" data-keys="" checked={has_messages} onchange={on.reform(|event: Event| DebugAction::Messages(js::field::is_target_checked(&event)))} data-testid="event-messages" />{ words::MESSAGES }</label>
            </div>
            <ol data-testid="event-list">{ for props.rows.iter().enumerate().map(item) }</ol>
            <div class="pager">
                <span class="quiet" data-testid="event-range">{ words::range(first, props.rows.len(), total, is_truncated) }</span>
                { page(words::EARLIER, first.saturating_sub(PAGE), first == 0) }
                { page(words::LATER, first + PAGE, first + PAGE >= total) }
            </div>
        </section>
    }
}

/// A row's order relative to the latest event before the cursor, and whether the row is selected.
type RowState = (core::cmp::Ordering, bool);

fn event_row((event, (order, is_selected), on): &(ListedEvent, RowState, Callback<Action>)) -> Html {
    let class = classes!("event", event.is_headline.then_some("headline"), is_selected.then_some("selected"));
    html! {
        <li class={classes!(order.is_eq().then_some("latest"), order.is_gt().then_some("ahead"))}>
            <button {class} data-stop="events" onclick={emits(on, Action::Debug(DebugAction::Go(event.position)))}><time>{ clock(event.at) }</time><span>{ &event.text }</span></button>
        </li>
    }
}
