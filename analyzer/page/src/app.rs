//! The root component, which applies actions to the model and performs browser side effects.

use quorumscope_analysis::{Analysis, Timestamp, report};
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::scenario::share::{self, ShareLink};
use yew::prelude::*;

use crate::model::{Action, Model, Notice};
use crate::{js, parts};

/// A request from a component or from the browser.
#[derive(Clone)]
pub enum Message {
    Act(Action),
    SaveAnalysis,
    SaveReport,
    /// Opens the laboratory with the cluster at the cursor.
    Continue,
    CancelReading,
}

impl From<Action> for Message {
    fn from(action: Action) -> Self {
        Self::Act(action)
    }
}

pub struct App {
    model: Model,
    on: Callback<Message>,
    /// Whether the selection has changed since the last render and must be scrolled into view.
    reveal: bool,
    /// The element that gets the focus after the next render.
    focus: Option<&'static str>,
}

impl App {
    fn act(&mut self, action: Action) {
        let watched = |model: &Model| model.view.as_ref().map_or((0, None), |view| (view.tick_ms(), view.selected));
        let (period_before, selected_before) = watched(&self.model);
        let shows_box = |model: &Model| model.pasting || model.view.is_none();
        let (showed_box, is_toggle) = (shows_box(&self.model), matches!(action, Action::TogglePaste));
        self.model.apply(action);
        match (showed_box, shows_box(&self.model)) {
            (false, true) => self.focus = Some("#pasted"),
            (true, false) if is_toggle => self.focus = Some("[data-testid=paste]"),
            _ => {}
        }
        let (period_ms, selected) = watched(&self.model);
        if period_ms != period_before {
            js::tick_every(period_ms);
        }
        self.reveal |= selected != selected_before;
    }
}

impl Component for App {
    type Message = Message;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        Self { model: Model::default(), on: context.link().callback(|message| message), reveal: false, focus: None }
    }

    fn update(&mut self, _: &Context<Self>, message: Message) -> bool {
        match (message, self.model.view.as_ref().zip(self.model.whole.as_ref())) {
            (Message::Act(action), _) => self.act(action),
            (Message::CancelReading, _) => {
                js::cancel();
                self.act(Action::SetNotice(None));
            }
            (Message::SaveAnalysis, Some((_, whole))) => {
                js::save("analysis.json", &serde_json::to_string(&whole.analysis).unwrap_or_default());
            }
            (Message::SaveReport, Some((_, whole))) => js::save("report.md", &report::markdown(&whole.analysis)),
            (Message::Continue, Some((view, _))) => match laboratory(&view.index.analysis, view.cursor) {
                Ok((address, about)) => {
                    js::open_tab(&address);
                    self.act(Action::SetNotice(Some(Notice::Continued(about))));
                }
                Err(reason) => {
                    self.act(Action::SetNotice(Some(Notice::Problems(vec![crate::words::no_what_if(&reason)]))))
                }
            },
            (Message::SaveAnalysis | Message::SaveReport | Message::Continue, None) => {}
        }
        true
    }

    fn view(&self, _: &Context<Self>) -> Html {
        parts::page(&self.model, &self.on)
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        if std::mem::take(&mut self.reveal) {
            js::reveal();
        }
        self.focus.take().into_iter().for_each(js::focus);
    }
}

/// Returns a laboratory URL that simulates the cluster from `at` onwards, and a description of how that run differs.
fn laboratory(analysis: &Analysis, at: Timestamp) -> Result<(String, String), String> {
    let toml = quorumscope_analysis::import::what_if(analysis, at).map_err(|error| error.to_string())?;
    let scenario = Scenario::from_toml(&toml).map_err(|error| error.to_string())?;
    let about = scenario.about.clone();
    Ok((format!("index.html{}", share::encode(&ShareLink::to(scenario))), about))
}
