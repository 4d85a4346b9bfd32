//! The engine of `map.html`: it runs a federation and describes what to draw.
//!
//! A [`Run`] is a [`Map`] of agents, or one of [`shards`]. An action adds a step to its scenario's text, so the text
//! always restores the run.
//! [`scene`] describes an instant, and [`history`] says how it came about. Neither knows a pixel: the scripts
//! `web/static/map*.js` draw. Times that leave this module are milliseconds.

pub mod examples;
pub mod history;
pub mod scene;
pub mod shards;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use quorumscope_core::types::Time;
use quorumscope_federation::agent::Runtime;
use quorumscope_federation::types::AgentId;

use crate::scenario::{MAX_TIME, Player, Scenario, ScenarioError, TICK};
use history::{History, Why};
use scene::{Frame, Layout, Setup};

/// The operations that the page needs from any run.
pub trait Run {
    /// The present time.
    fn now(&self) -> u32;

    /// Whether an invariant is broken or the time is up.
    fn is_over(&self) -> bool;

    /// Runs for one millisecond.
    fn tick(&mut self);

    /// The number of entries of the log that no frame has taken.
    fn unread(&self) -> usize;

    /// Goes on with a scenario that is the present one and further steps. These must lie in the future.
    ///
    /// # Errors
    /// The text is no scenario. The run stays as it was.
    fn extend(&mut self, text: &str) -> Result<(), ScenarioError>;

    /// Runs until this time, or until the run is over.
    fn run_until(&mut self, end: u32) {
        while self.now() < end && !self.is_over() {
            self.tick();
        }
    }

    /// Runs until the log has a new entry, but no further than this time.
    fn step(&mut self, end: u32) {
        let entries = self.unread();
        while self.unread() == entries && self.now() < end && !self.is_over() {
            self.tick();
        }
    }

    /// Carries out a step, such as `crash = "n4"`, in the next millisecond, and adds it to the run's scenario.
    ///
    /// # Errors
    /// The scenario with this step is refused. Run and text stay as they were.
    fn act(&mut self, text: &mut String, step: &str) -> Result<(), ScenarioError> {
        let at = self.now() + 1;
        let longer = format!("{}\n\n[[step]]\nat = \"{at}ms\"\n{step}\n", text.trim_end());
        self.extend(&longer)?;
        *text = longer;
        self.run_until(at);
        Ok(())
    }
}

/// One run of agents.
pub struct Map {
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
        Ok(Self { player, history, layout: Layout::default() })
    }

    /// The facts that do not change during the run.
    #[must_use]
    pub fn setup(&self) -> Setup<'_> {
        Setup::of(self.player.scenario())
    }

    /// The present instant. It has the layout if that has changed, and the entries of the log that are new.
    pub fn frame(&mut self) -> Frame<'_> {
        let (layout, over) = (Layout::of(&self.player.live), self.is_over());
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

impl Run for Map {
    fn now(&self) -> u32 {
        millis(self.player.live.now())
    }

    fn is_over(&self) -> bool {
        self.player.live.violation().is_some() || self.player.live.now() >= MAX_TIME
    }

    fn tick(&mut self) {
        self.player.run_until(self.player.live.now() + TICK);
        self.history.follow(&self.player.live);
    }

    fn unread(&self) -> usize {
        self.history.unread()
    }

    fn extend(&mut self, text: &str) -> Result<(), ScenarioError> {
        Scenario::read(text).map(|longer| self.player.extend(longer))
    }
}

fn millis(time: Time) -> u32 {
    (time.0 / 1_000) as u32
}
