//! The engine of `map.html`: runs a federation and describes what to draw.
//!
//! A [`Run`] is either a [`Map`] of agents or a run of [`shards`]. Each user action appends a step to the scenario's
//! text, so the text always reproduces the run. [`scene`] describes one instant, and [`history`] explains how it came
//! about. Neither deals with pixels; `extras/federation/map/static/map/` does the drawing. All times returned by this
//! module are in milliseconds.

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
use history::{History, PlacementReasons};
use scene::{Frame, Layout, Setup};

/// The operations that the page needs from any run.
pub trait Run {
    /// Returns the current time in milliseconds.
    fn now(&self) -> u32;

    /// Whether an invariant was violated or the time limit was reached.
    fn is_over(&self) -> bool;

    /// Runs for one millisecond.
    fn tick(&mut self);

    /// Returns the number of log entries that no frame has consumed yet.
    fn unread_count(&self) -> usize;

    /// Continues with `text`, which must be the current scenario plus additional steps in the future.
    ///
    /// # Errors
    /// Fails if `text` is not a valid scenario. The run is left unchanged.
    fn extend(&mut self, text: &str) -> Result<(), ScenarioError>;

    /// Runs until time `end` or until the run is over.
    fn run_until(&mut self, end: u32) {
        while self.now() < end && !self.is_over() {
            self.tick();
        }
    }

    /// Runs until the log has a new entry, but not past time `end`.
    fn step(&mut self, end: u32) {
        let entries = self.unread_count();
        while self.unread_count() == entries && self.now() < end && !self.is_over() {
            self.tick();
        }
    }

    /// Executes a step, such as `crash = "n4"`, in the next millisecond, and appends it to the scenario `text`.
    ///
    /// # Errors
    /// Fails if the extended scenario is invalid. The run and `text` are left unchanged.
    fn act(&mut self, text: &mut String, step: &str) -> Result<(), ScenarioError> {
        let step_time = self.now() + 1;
        let extended_text = format!("{}\n\n[[step]]\nat = \"{step_time}ms\"\n{step}\n", text.trim_end());
        self.extend(&extended_text)?;
        *text = extended_text;
        self.run_until(step_time);
        Ok(())
    }
}

/// One run of agents.
pub struct Map {
    player: Player,
    history: History,
    /// The layout of the previous frame.
    layout: Layout,
}

impl Map {
    /// Creates a run at time zero.
    ///
    /// # Errors
    /// Fails if `text` is not a valid scenario.
    pub fn new(text: &str, runtime: Arc<dyn Runtime>) -> Result<Self, ScenarioError> {
        let player = Player::new(Scenario::read(text)?, runtime);
        let history = History::new(scene::start_time_ms(player.scenario()));
        Ok(Self { player, history, layout: Layout::default() })
    }

    /// Returns the data that is constant during the run.
    #[must_use]
    pub fn setup(&self) -> Setup<'_> {
        Setup::new(self.player.scenario())
    }

    /// Returns the current frame, with the new log entries and, if it has changed, the layout.
    pub fn frame(&mut self) -> Frame<'_> {
        let layout = Layout::new(&self.player.live);
        let is_over = self.is_over();
        let has_changed = layout != self.layout;
        self.layout = layout;
        let log = self.history.take_log();
        let layout = if has_changed { Some(&self.layout) } else { None };
        Frame { layout, log, is_over, ..Frame::new(&self.player, &self.history) }
    }

    /// Explains an agent's current placement and its last move.
    #[must_use]
    pub fn placement_reasons(&self, agent: u32) -> Option<&PlacementReasons> {
        self.history.placement_reasons(AgentId(agent.into()))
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
        self.history.catch_up(&self.player.live);
    }

    fn unread_count(&self) -> usize {
        self.history.unread_count()
    }

    fn extend(&mut self, text: &str) -> Result<(), ScenarioError> {
        self.player.extend(Scenario::read(text)?);
        Ok(())
    }
}

fn millis(time: Time) -> u32 {
    (time.0 / 1_000) as u32
}
