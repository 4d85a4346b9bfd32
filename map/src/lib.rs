//! The engine of `map.html`: it runs a federation and describes what to draw.
//!
//! A [`Map`] holds a scenario as text. An action adds a step to that text, so the text always restores the run.
//! [`scene`] describes an instant, and [`history`] says how it came about. Neither knows a pixel: the scripts
//! `web/static/map*.js` draw. Times that leave this crate are milliseconds.

#![warn(clippy::unwrap_used)]

pub mod examples;
pub mod history;
pub mod scene;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use quorumscope_core::types::Time;
use quorumscope_federation::agent::Runtime;
use quorumscope_federation::scenario::{MAX_TIME, Player, Scenario, ScenarioError, TICK};
use quorumscope_federation::types::AgentId;

use history::{History, Why};
use scene::{Frame, Layout, Setup};

/// One run.
#[derive(Debug)]
pub struct Map {
    text: String,
    player: Player,
    history: History,
    /// The layout that the last frame had.
    layout: Layout,
}

impl Map {
    /// A run at time zero.
    ///
    /// # Errors
    /// The text is no scenario.
    pub fn new(text: &str, runtime: Arc<dyn Runtime>) -> Result<Self, ScenarioError> {
        let player = Player::new(Scenario::read(text)?, runtime);
        let history = History::new(scene::start(player.scenario()));
        Ok(Self { text: text.into(), player, history, layout: Layout::default() })
    }

    /// The scenario, with a step for each action.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The present time.
    #[must_use]
    pub fn now(&self) -> u32 {
        millis(self.player.live().now())
    }

    /// Whether an invariant is broken or the time is up.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.player.live().is_broken() || self.player.live().now() >= MAX_TIME
    }

    /// Runs until this time, or until the run is over.
    pub fn run_until(&mut self, end: u32) {
        while self.now() < end && !self.is_over() {
            self.player.run_until(self.player.live().now() + TICK);
            self.history.follow(self.player.live());
        }
    }

    /// Runs until the log has a new entry, but no further than this time.
    pub fn step(&mut self, end: u32) {
        let entries = self.history.unread();
        while self.history.unread() == entries && self.now() < end && !self.is_over() {
            self.run_until(self.now() + 1);
        }
    }

    /// Carries out a step, such as `crash = "n4"`, in the next millisecond.
    ///
    /// # Errors
    /// The scenario with this step is refused. The run stays as it was.
    pub fn act(&mut self, step: &str) -> Result<(), ScenarioError> {
        let at = self.now() + 1;
        let text = format!("{}\n\n[[step]]\nat = \"{at}ms\"\n{step}\n", self.text.trim_end());
        self.player.extend(Scenario::read(&text)?);
        self.text = text;
        self.run_until(at);
        Ok(())
    }

    /// What does not change during the run.
    #[must_use]
    pub fn setup(&self) -> Setup<'_> {
        Setup::of(self.player.scenario())
    }

    /// The present instant. It has the layout if that has changed, and the entries of the log that are new.
    pub fn frame(&mut self) -> Frame<'_> {
        let (layout, over) = (Layout::of(self.player.live()), self.is_over());
        let changed = layout != self.layout;
        self.layout = layout;
        let log = self.history.take_log();
        Frame { layout: changed.then_some(&self.layout), log, over, ..Frame::of(&self.player, &self.history) }
    }

    /// Why an agent is where it is, and why it last moved.
    #[must_use]
    pub fn why(&self, agent: u32) -> Option<&Why> {
        self.history.why(AgentId(agent.into()))
    }
}

fn millis(time: Time) -> u32 {
    (time.0 / 1_000) as u32
}
