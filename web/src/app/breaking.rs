//! Connects the rule switches and the counterexample search to the page.

use yew::prelude::*;

use super::App;
use crate::js;
use crate::model::Action;
use crate::model::breaking::{SearchAction, SearchTask};
use crate::parts::bar;
use crate::parts::icons::Icon;
use crate::parts::part::part;
use crate::parts::rules::{self, StripProps, Switches};
use crate::words;

impl App {
    /// Returns the props for the current run's rule switches.
    pub(super) fn switches(&self) -> Switches {
        Switches {
            scenario: self.model.run().scenario.clone(),
            movable: self.model.run().has_rule_switches(),
            on: self.on.clone(),
        }
    }

    /// Renders the toolbar button that opens the rule list.
    pub(super) fn rules_button(&self) -> Html {
        let button = |(): &()| {
            let open_list = Callback::from(|_| js::dialog::open(rules::LIST));
            bar::tool(Icon::Switch, words::rules::RULES, "open-rules", open_list)
        };
        html! { if self.model.run().has_rule_switches() { { part((), button) } } }
    }

    /// Renders the status bar below the stage and the rule list dialog.
    pub(super) fn rules_strip(&self) -> Html {
        let search = self.model.laboratory.active_search().cloned();
        let pin = self.model.laboratory.pin().cloned();
        let reached = pin.as_ref().map_or(0, |pin| pin.caption_count_at(self.model.run().cursor.time));
        let props = StripProps { switches: self.switches(), search, pin, reached };
        // In a comparison, the titles already show the differing rules and the violated properties.
        let has_strip = self.model.player().pair().is_none() || props.search.is_some();
        html! {
            <>
                if has_strip { { part(props, rules::strip) } }
                { part(self.switches(), rules::list) }
            </>
        }
    }

    /// Starts a timer or a download for the search with this number.
    pub(super) fn run_search_task(&self, number: u32, task: SearchTask) {
        let on = self.on.reform(Action::Search);
        match task {
            SearchTask::Wake(after_ms) => js::after(after_ms, move || on.emit(SearchAction::Elapsed(number, after_ms))),
            SearchTask::Fetch(path) => wasm_bindgen_futures::spawn_local(async move {
                on.emit(SearchAction::Fetched(number, js::files::fetch(&path).await));
            }),
        }
    }
}
