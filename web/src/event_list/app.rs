//! Connects the Events panel to the model.

use yew::prelude::*;

use super::index::EventList;
use super::text;
use super::view::Events;
use crate::app::App;
use crate::model::selection::Selection;
use crate::node_table;
use crate::node_table::view::NodesProps;
use crate::parts::part::memoized;

impl App {
    /// Renders the node table, the event list and the explanation of the selection.
    pub(crate) fn events_panel(&self, list: &EventList) -> Html {
        let model = &self.model;
        let selected = model.player().selection.and_then(Selection::node);
        html! {
            <div class="debugger">
                { memoized(NodesProps { view: model.run().cursor.view.clone(), selected, on_action: self.on_action.clone() }, node_table::view::node_table) }
                <Events filter={model.player().events.filter.clone()} has_messages={model.player().events.has_messages}
                    list={list.view.clone()} playing={model.player().playback.playing} on_action={self.on_action.clone()} />
                <div class="event-detail" data-testid="event-detail">
                    if let Some(title) = self.step_title() {
                        <p class="title">{ title }</p>
                        { self.debugger_panel() }
                    } else if model.player().selection.is_some() {
                        { self.inspector() }
                    } else {
                        <p class="quiet">{ text::SELECT_EVENT_PROMPT }</p>
                    }
                </div>
            </div>
        }
    }
}
