//! The root component. It applies actions to the model, and performs what reaches outside the page.

use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::scenario::share::{self, Link};
use quorumscope_story::{At, Story, report};
use yew::prelude::*;

use crate::model::{Action, Model, Notice};
use crate::{js, parts};

/// A request from a component or from the browser.
#[derive(Clone)]
pub enum Message {
    Act(Action),
    SaveStory,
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
    /// The selection has changed since the last render.
    reveal: bool,
}

impl App {
    fn act(&mut self, action: Action) {
        let watched = |model: &Model| model.view.as_ref().map_or((0, None), |view| (view.tick_ms(), view.selected));
        let (period_before, selected_before) = watched(&self.model);
        self.model.apply(action);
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
        Self { model: Model::default(), on: context.link().callback(|message| message), reveal: false }
    }

    fn update(&mut self, _: &Context<Self>, message: Message) -> bool {
        match (message, &self.model.view) {
            (Message::Act(action), _) => self.act(action),
            (Message::CancelReading, _) => {
                js::cancel();
                self.act(Action::Say(None));
            }
            (Message::SaveStory, Some(view)) => {
                js::save("story.json", &serde_json::to_string(&view.index.story).unwrap_or_default());
            }
            (Message::SaveReport, Some(view)) => js::save("report.md", &report::markdown(&view.index.story)),
            (Message::Continue, Some(view)) => match laboratory(&view.index.story, view.cursor) {
                Ok(address) => js::open_tab(&address),
                Err(reason) => self.act(Action::Say(Some(Notice::Problems(vec![crate::words::no_what_if(&reason)])))),
            },
            (Message::SaveStory | Message::SaveReport | Message::Continue, None) => {}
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
    }
}

/// The address at which the laboratory simulates the cluster from this point on.
fn laboratory(story: &Story, at: At) -> Result<String, String> {
    let toml = quorumscope_story::import::what_if(story, at).map_err(|error| error.to_string())?;
    let scenario = Scenario::from_toml(&toml).map_err(|error| error.to_string())?;
    Ok(format!("index.html{}", share::encode(&Link::to(scenario))))
}
