//! The root component, which applies actions to the model and performs browser side effects.

use quorumscope_analysis::{Analysis, Timestamp, report};
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::scenario::share::{self, ShareLink};
use yew::prelude::*;

use crate::model::{Action, Finding, Model, Notice, View};
use crate::{js, parts, words};

/// A request from a component or from the browser.
#[derive(Clone)]
pub enum Message {
    Apply(Action),
    SaveAnalysis,
    SaveReport,
    /// Opens the laboratory with the cluster at the cursor.
    ContinueInLaboratory,
    CancelReading,
}

impl From<Action> for Message {
    fn from(action: Action) -> Self {
        Self::Apply(action)
    }
}

pub struct App {
    model: Model,
    dispatch: Callback<Message>,
    /// Whether the selection has changed since the last render and must be scrolled into view.
    must_scroll_to_selection: bool,
    /// The element that gets the focus after the next render.
    pending_focus: Option<&'static str>,
}

impl App {
    fn apply_action(&mut self, action: Action) {
        let old_tick_ms = self.tick_ms();
        let old_selection = self.selection();
        let showed_paste_box = self.shows_paste_box();
        let is_toggle = matches!(action, Action::TogglePaste);

        self.model.apply(action);

        match (showed_paste_box, self.shows_paste_box()) {
            (false, true) => self.pending_focus = Some("#pasted"),
            (true, false) if is_toggle => self.pending_focus = Some("[data-testid=paste]"),
            _ => {}
        }
        let tick_ms = self.tick_ms();
        if tick_ms != old_tick_ms {
            js::tick_every(tick_ms);
        }
        if self.selection() != old_selection {
            self.must_scroll_to_selection = true;
        }
    }

    fn tick_ms(&self) -> u32 {
        self.model.view.as_ref().map_or(0, View::tick_ms)
    }

    fn selection(&self) -> Option<Finding> {
        self.model.view.as_ref()?.selected
    }

    fn shows_paste_box(&self) -> bool {
        self.model.is_paste_box_open || self.model.view.is_none()
    }

    /// The analysis with all its groups, if one is open.
    fn full_analysis(&self) -> Option<&Analysis> {
        self.model.all_groups.as_ref().map(|index| &index.analysis)
    }

    fn continue_in_laboratory(&mut self) {
        let Some(view) = &self.model.view else { return };
        let notice = match laboratory_link(&view.index.analysis, view.cursor) {
            Ok((url, description)) => {
                js::open_tab(&url);
                Notice::Continued(description)
            }
            Err(reason) => Notice::Problems(vec![words::what_if_error(&reason)]),
        };
        self.apply_action(Action::SetNotice(Some(notice)));
    }
}

impl Component for App {
    type Message = Message;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        Self {
            model: Model::default(),
            dispatch: context.link().callback(|message| message),
            must_scroll_to_selection: false,
            pending_focus: None,
        }
    }

    fn update(&mut self, _: &Context<Self>, message: Message) -> bool {
        match message {
            Message::Apply(action) => self.apply_action(action),
            Message::CancelReading => {
                js::cancel();
                self.apply_action(Action::SetNotice(None));
            }
            Message::SaveAnalysis => {
                if let Some(analysis) = self.full_analysis() {
                    js::save("analysis.json", &serde_json::to_string(analysis).unwrap_or_default());
                }
            }
            Message::SaveReport => {
                if let Some(analysis) = self.full_analysis() {
                    js::save("report.md", &report::markdown(analysis));
                }
            }
            Message::ContinueInLaboratory => self.continue_in_laboratory(),
        }
        true
    }

    fn view(&self, _: &Context<Self>) -> Html {
        parts::page(&self.model, &self.dispatch)
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        if std::mem::take(&mut self.must_scroll_to_selection) {
            js::reveal();
        }
        if let Some(selector) = self.pending_focus.take() {
            js::focus(selector);
        }
    }
}

/// Returns a laboratory URL that simulates the cluster from `at` onwards, and a description of how that run differs.
fn laboratory_link(analysis: &Analysis, at: Timestamp) -> Result<(String, String), String> {
    let toml = quorumscope_analysis::import::what_if(analysis, at).map_err(|error| error.to_string())?;
    let scenario = Scenario::from_toml(&toml).map_err(|error| error.to_string())?;
    let description = scenario.about.clone();
    let fragment = share::encode(&ShareLink::new(scenario));
    Ok((format!("index.html{fragment}"), description))
}
