//! Connects the rule switches and the counterexample search to the page.

use yew::prelude::*;

use super::model::{SearchAction, SearchTask};
use super::text;
use super::view::{self, StatusBarProps, Switches};
use crate::app::App;
use crate::model::Action;
use crate::parts::icons::Icon;
use crate::parts::part::memoized;
use crate::{js, toolbar};

impl App {
    /// Returns the props for the current run's rule switches.
    pub(crate) fn switches(&self) -> Switches {
        Switches {
            scenario: self.model.run().scenario.clone(),
            is_editable: self.model.run().has_rule_switches(),
            on_action: self.on_action.clone(),
        }
    }

    /// Renders the toolbar button that opens the rule list.
    pub(crate) fn rules_button(&self) -> Html {
        let button = |(): &()| {
            let open_list = Callback::from(|_| js::dialog::open(view::LIST_DIALOG));
            toolbar::view::tool_button(Icon::Switch, text::RULES, "open-rules", open_list)
        };
        html! { if self.model.run().has_rule_switches() { { memoized((), button) } } }
    }

    /// Renders the status bar below the stage and the rule list dialog.
    pub(crate) fn rules_status_bar(&self) -> Html {
        let search = self.model.laboratory.active_search().cloned();
        let pin = self.model.laboratory.pin().cloned();
        let reached_captions = pin.as_ref().map_or(0, |pin| pin.caption_count_at(self.model.run().cursor.time));
        let props = StatusBarProps { switches: self.switches(), search, pin, reached_captions };
        // In a comparison, the titles already show the differing rules and the violated properties.
        let has_strip = self.model.player().pair().is_none() || props.search.is_some();
        html! {
            <>
                if has_strip { { memoized(props, view::status_bar) } }
                { memoized(self.switches(), view::list_dialog) }
            </>
        }
    }

    /// Starts a timer or a download for the search with this number.
    pub(crate) fn run_search_task(&self, search_number: u32, task: SearchTask) {
        let on_search_action = self.on_action.reform(Action::Search);
        match task {
            SearchTask::Wake(after_ms) => {
                js::set_timeout(after_ms, move || on_search_action.emit(SearchAction::Elapsed(search_number, after_ms)))
            }
            SearchTask::Fetch(path) => wasm_bindgen_futures::spawn_local(async move {
                on_search_action.emit(SearchAction::Fetched(search_number, js::files::fetch_text(&path).await));
            }),
        }
    }
}
