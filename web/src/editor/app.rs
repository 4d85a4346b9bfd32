//! Connects the scenario editor and its step lane to the model.

use yew::prelude::*;

use super::step_lane::view::StepLane;
use super::view;
use crate::app::App;
use crate::parts::part::memoized;
use crate::scene::ruler::Ruler;

impl App {
    /// Renders the scenario editor.
    pub(crate) fn editor_panel(&self) -> Html {
        let model = &self.model;
        let props = view::Props {
            scenario: model.run().scenario.clone(),
            text: model.laboratory.editor_text(),
            status: model.laboratory.editor.status(),
            set_aside: model.laboratory.editor.set_aside().map(String::from),
            on_action: self.on_action.clone(),
        };
        html! {
            <>
                if model.laboratory.has_editable_logs() { { crate::log_editor::view::open_button(&self.on_action) } }
                { memoized(props, view::editor) }
            </>
        }
    }

    /// Renders the scenario's steps on the scale of the timeline.
    pub(crate) fn step_lane(&self) -> Html {
        let model = &self.model;
        let (from, to) = model.player().timeline_window();
        let ruler = Ruler::new(from, to, self.timeline_width);
        html! {
            <StepLane scenario={model.run().scenario.clone()} steps={model.run().steps.clone()}
                selected={model.laboratory.editor.step} {ruler} on_action={self.on_action.clone()} />
        }
    }
}
