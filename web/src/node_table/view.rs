//! The table of all nodes' state.

use quorumscope_core::types::NodeId;
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::View;
use yew::prelude::*;

use super::model::{Column, tracking_leader};
use super::text;
use crate::glossary::view::with_tooltips;
use crate::model::Action;
use crate::model::selection::Selection;
use crate::parts::click_handler;
use crate::parts::part::memoized;
use crate::scene::ring::hue_in;
use crate::shared::Shared;

/// The props of the node table.
#[derive(PartialEq)]
pub struct NodesProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The selected node.
    pub selected: Option<NodeId>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders one row of state for each node.
pub fn node_table(NodesProps { view, selected, on_action }: &NodesProps) -> Html {
    let columns = Column::of_table(view);
    let leader = tracking_leader(view, *selected);
    let node_row = |(id, node): (&NodeId, &NodeView)| {
        let is_down = !matches!(node.liveness, Liveness::Up | Liveness::Paused);
        let on_select = click_handler(on_action, Action::Select(Some(Selection::Node(*id))));
        let notes = view.notes(node);
        html! {
            <tbody class={classes!(is_down.then_some("down"), (*selected == Some(*id)).then_some("selected"))}>
                <tr data-testid={format!("state-{id}")}>
                    <th scope="row"><button class="plain" onclick={on_select}>{ view.names.node(*id) }</button></th>
                    { for columns.iter().map(|column| html! { <td>{ variable_value(*column, view, *id, leader) }</td> }) }
                </tr>
                if !notes.is_empty() { <tr class="notes"><td></td><td colspan={columns.len().to_string()}>{ notes.join(", ") }</td></tr> }
            </tbody>
        }
    };
    html! {
        <details class="nodes" data-testid="all-nodes">
            <summary>{ text::NODES }</summary>
            <table aria-label={text::NODES} data-testid="node-table">
                { memoized((columns, view.term_noun()), column_headings) }
                { for view.nodes.iter().map(node_row) }
            </table>
            if columns.contains(&Column::Next) { <p class="quiet">{ text::progress_owner_note(leader, &view.names) }</p> }
        </details>
    }
}

fn column_headings((columns, era): &(&'static [Column], &'static str)) -> Html {
    let heading =
        |column: &Column| html! { <th scope="col">{ with_tooltips(&text::column_heading(*column, era)) }</th> };
    html! { <thead><tr><th scope="col">{ text::NODE }</th>{ for columns.iter().map(heading) }</tr></thead> }
}

/// Renders one variable of a node. A term has its colour.
pub(crate) fn variable_value(column: Column, view: &View, id: NodeId, leader: Option<NodeId>) -> Html {
    match (column.value(view, id, leader), view.nodes.get(&id)) {
        (Some(term), Some(node)) if column == Column::Term => {
            html! { <b class="hued" data-hue={hue_in(view, node.status.term).to_string()}>{ term }</b> }
        }
        (value, _) => value.unwrap_or_else(|| text::NONE.into()).into(),
    }
}
