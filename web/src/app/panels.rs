//! The side panel, which shows one tool at a time. A closed tool is not rendered.

use yew::prelude::*;

use super::App;
use crate::model::Action;
use crate::model::debugger::EventList;
use crate::model::selection::{Selection, Sheet};
use crate::parts::debugger::{self, NodesProps};
use crate::parts::event_list::Events;
use crate::parts::icons::{Icon, glyph};
use crate::parts::part::memoized;
use crate::parts::step_lane::StepLane;
use crate::parts::{click_handler, editor, lesson};
use crate::scene::ruler::Ruler;
use crate::words;

/// Renders the panel's title and the button that closes it.
fn heading((title, on_action): &(String, Callback<Action>)) -> Html {
    html! {
        <div class="panel-heading">
            <b>{ title }</b>
            <button class="square plain" aria-label={words::bar::CLOSE_PANEL} data-testid="close-panel"
                onclick={click_handler(on_action, Action::Sheet(None))}>{ glyph(Icon::Close) }</button>
        </div>
    }
}

impl App {
    /// Renders the side panel, if it is open.
    pub(super) fn side_panel(&self) -> Html {
        let model = &self.model;
        let Some(panel) = model.player().sheet else { return Html::default() };
        let (class, content) = match panel {
            Sheet::About => ("lesson", self.about_panel()),
            Sheet::Debugger => ("stepping", self.stepper_panel()),
            Sheet::Editor => ("lesson", self.editor_panel()),
            Sheet::Events => match &model.player().debugger.list {
                Some(list) => ("inspect", self.events_panel(list)),
                None => ("inspect", Html::default()),
            },
            Sheet::Inspector => ("inspect", self.inspector_panel()),
        };
        let title = words::bar::panel_title(panel);
        let step_title = if panel == Sheet::Debugger { self.step_title() } else { None };
        html! {
            <aside class="side-panel" data-panel={<&str>::from(panel)} inert={model.is_blank} aria-label={title}>
                { memoized((step_title.unwrap_or_else(|| title.into()), self.on_action.clone()), heading) }
                <div key={title} class={classes!("panel", class)}>{ content }</div>
            </aside>
        }
    }

    fn about_panel(&self) -> Html {
        let model = &self.model;
        let props = lesson::Props {
            name: model.run_name(),
            live_suggestions: if model.run().is_live() { Some(model.laboratory.live_suggestions()) } else { None },
            file: model.run().file().map(String::from),
            on_file: self.on_file.clone(),
            computing: model.player().computing(),
            scenario: model.run().scenario.clone(),
            steps: model.run().steps.clone(),
            on_reseed: self.on_reseed.clone(),
            on_action: self.on_action.clone(),
        };
        memoized(props, lesson::about_panel)
    }

    fn inspector_panel(&self) -> Html {
        let run_number = self.model.player().run_number;
        html! {
            <>
                <div class="upper" key={format!("upper-{run_number}")}>{ self.comparison_section() }{ self.inspector() }</div>
                <div class="lower" key={format!("lower-{run_number}")}>{ self.clients_section() }{ self.checks_section() }</div>
            </>
        }
    }

    /// Renders the scenario editor.
    pub(super) fn editor_panel(&self) -> Html {
        let model = &self.model;
        let props = editor::Props {
            scenario: model.run().scenario.clone(),
            text: model.laboratory.editor_text(),
            status: model.laboratory.editor.status(),
            set_aside: model.laboratory.editor.set_aside().map(String::from),
            on_action: self.on_action.clone(),
        };
        html! {
            <>
                if model.laboratory.has_editable_logs() { { crate::parts::log_editor::open_button(&self.on_action) } }
                { memoized(props, editor::editor) }
            </>
        }
    }

    /// Renders the scenario's steps on the scale of the timeline.
    pub(super) fn step_lane(&self) -> Html {
        let model = &self.model;
        let (from, to) = model.player().timeline_window();
        let ruler = Ruler::new(from, to, self.timeline_width);
        html! {
            <StepLane scenario={model.run().scenario.clone()} steps={model.run().steps.clone()}
                selected={model.laboratory.editor.step} {ruler} on_action={self.on_action.clone()} />
        }
    }

    /// Renders the node table, the event list and the explanation of the selection.
    pub(super) fn events_panel(&self, list: &EventList) -> Html {
        let model = &self.model;
        let selected = model.player().selection.and_then(Selection::node);
        html! {
            <div class="debugger">
                { memoized(NodesProps { view: model.run().cursor.view.clone(), selected, on_action: self.on_action.clone() }, debugger::node_table) }
                <Events filter={model.player().debugger.filter.clone()} has_messages={model.player().debugger.has_messages}
                    list={list.view.clone()} playing={model.player().playback.playing} on_action={self.on_action.clone()} />
                <div class="event-detail" data-testid="event-detail">
                    if let Some(title) = self.step_title() {
                        <p class="title">{ title }</p>
                        { self.stepper_panel() }
                    } else if model.player().selection.is_some() {
                        { self.inspector() }
                    } else {
                        <p class="quiet">{ words::debugger::SELECT_EVENT_PROMPT }</p>
                    }
                </div>
            </div>
        }
    }
}
