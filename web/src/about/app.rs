//! Connects the About panel to the model.

use yew::prelude::*;

use super::view;
use crate::app::App;
use crate::parts::part::memoized;

impl App {
    pub(crate) fn about_panel(&self) -> Html {
        let model = &self.model;
        let props = view::Props {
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
        memoized(props, view::about_panel)
    }
}
