//! The tabs of the laboratory's two panels, and what is behind them.
//!
//! The left panel describes the scenario or edits it. The right panel has the inspector or the debugging views. A tab
//! that is not chosen is not rendered.

use yew::prelude::*;

use super::App;
use crate::model::Action;
use crate::model::debugger::{DebugAction, EventList};
use crate::model::editor::EditAction;
use crate::model::selection::Selection;
use crate::parts::debugger::{self, NodesProps};
use crate::parts::event_list::Events;
use crate::parts::part::part;
use crate::parts::step_lane::StepLane;
use crate::parts::{editor, emits};
use crate::scene::ruler::Ruler;
use crate::words;

/// The props of two tabs.
#[derive(PartialEq)]
struct Tabs {
    label: &'static str,
    /// Each tab's text, test ID and action.
    tabs: [(&'static str, &'static str, Action); 2],
    is_second_open: bool,
    on: Callback<Action>,
}

fn tabs(props: &Tabs) -> Html {
    let tab = |(index, (text, test, action)): (usize, &(&'static str, &'static str, Action))| {
        let is_open = (index == 1) == props.is_second_open;
        html! { <button aria-pressed={is_open.to_string()} data-testid={*test} onclick={emits(&props.on, action.clone())}>{ *text }</button> }
    };
    html! { <div class="panel-tabs" role="group" aria-label={props.label}>{ for props.tabs.iter().enumerate().map(tab) }</div> }
}

impl App {
    /// Renders the tabs of the left panel, if the scenario can be edited.
    pub(super) fn scenario_tabs(&self) -> Html {
        if !self.model.is_editable() {
            return Html::default();
        }
        let show = |is_open| Action::Edit(EditAction::Show(is_open));
        let both = [(words::editor::ABOUT, "tab-about", show(false)), (words::editor::TAB, "tab-edit", show(true))];
        let is_second_open = self.model.is_editing();
        part(Tabs { label: words::editor::TABS, tabs: both, is_second_open, on: self.on.clone() }, tabs)
    }

    /// Renders the tabs of the right panel.
    pub(super) fn inspector_tabs(&self) -> Html {
        use words::debugger::{INSPECTOR, TAB, TABS};
        let show = |is_open| Action::Debug(DebugAction::Show(is_open));
        let both = [(INSPECTOR, "tab-inspector", show(false)), (TAB, "tab-debug", show(true))];
        let is_second_open = self.model.debugger.list.is_some();
        part(Tabs { label: TABS, tabs: both, is_second_open, on: self.on.clone() }, tabs)
    }

    /// Renders the scenario editor.
    pub(super) fn editor(&self) -> Html {
        let model = &self.model;
        let props = editor::Props {
            scenario: model.scenario.clone(),
            text: model.editor_text(),
            status: model.editor.status(),
            set_aside: model.editor.set_aside().map(String::from),
            on: self.on.clone(),
        };
        part(props, editor::editor)
    }

    /// Renders the scenario's steps on the scale of the timeline.
    pub(super) fn step_lane(&self) -> Html {
        let (model, (from, to)) = (&self.model, self.model.shown());
        let ruler = Ruler::new(from, to, self.strip_width);
        html! { <StepLane scenario={model.scenario.clone()} steps={model.steps.clone()} selected={model.editor.step} {ruler} on={self.on.clone()} /> }
    }

    /// Renders the node table, the event list and the explanation of the selection.
    pub(super) fn debugger(&self, list: &EventList) -> Html {
        let model = &self.model;
        let selected = model.selection.and_then(Selection::node);
        html! {
            <div class="debugger">
                { part(NodesProps { view: model.cursor.view.clone(), selected, on: self.on.clone() }, debugger::nodes) }
                <Events filter={model.debugger.filter.clone()} has_messages={model.debugger.has_messages} list={list.view.clone()} playing={model.playing} on={self.on.clone()} />
                <div class="event-detail" data-testid="event-detail">
                    if model.selection.is_some() { { self.inspector() } } else { <p class="quiet">{ words::debugger::SELECT }</p> }
                </div>
            </div>
        }
    }
}
