//! How does a caller watch a run, and act on it?

use core::ops::Deref;

use quorumscope_core::types::Time;

use super::Violation;
use super::world::{Step, World};

/// A run that advances in slices, and goes on after the groups have settled. Only a violation ends it.
/// A caller may read the world, and changes it only by steps.
pub struct Live<W>(W);

impl<W> Deref for Live<W> {
    type Target = W;

    fn deref(&self) -> &W {
        &self.0
    }
}

impl<W: World> Live<W> {
    pub fn new(mut world: W) -> Self {
        world.sim_mut().endless = true;
        Self(world)
    }

    /// All events up to this time have happened.
    pub fn now(&self) -> Time {
        self.0.sim().now
    }

    /// Runs until this time or the first violation.
    pub fn run_until(&mut self, end: Time) {
        self.0.run_until(end);
        if self.violation().is_none() {
            self.0.sim_mut().now = self.now().max(end);
        }
    }

    /// Takes the script's steps and further ones. If those lie in the future, the run is that of the longer script.
    pub fn extend(&mut self, steps: &[Step<W>]) {
        self.0.sim_mut().extend(steps);
    }

    pub fn violation(&self) -> Option<&Violation<W::Invariant>> {
        self.0.sim().violation()
    }

    /// Ends the run.
    pub fn into_world(self) -> W {
        self.0
    }
}
