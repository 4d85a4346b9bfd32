//! Interactive runs, which a caller can advance, inspect and extend with steps.

use core::ops::Deref;

use quorumscope_core::types::Time;

use super::Violation;
use super::world::{Step, World};

/// A run that advances incrementally and continues after the groups have converged. Only a violation ends it. A caller
/// can read the world, but can change it only by adding steps.
pub struct LiveRun<W> {
    world: W,
}

impl<W> Deref for LiveRun<W> {
    type Target = W;

    fn deref(&self) -> &W {
        &self.world
    }
}

impl<W: World> LiveRun<W> {
    pub fn new(mut world: W) -> Self {
        world.sim_mut().is_endless = true;
        Self { world }
    }

    /// Returns the current simulated time. All events up to this time have been processed.
    pub fn now(&self) -> Time {
        self.world.sim().now
    }

    /// Runs until `end` or the first violation.
    pub fn run_until(&mut self, end: Time) {
        self.world.run_until(end);
        if self.violation().is_none() {
            self.world.sim_mut().now = self.now().max(end);
        }
    }

    /// Extends the script. `steps` holds the existing steps followed by the new ones. If the new steps are in the
    /// future, the run is identical to a fresh run of the longer script.
    pub fn extend(&mut self, steps: &[Step<W>]) {
        self.world.sim_mut().extend(steps);
    }

    pub fn violation(&self) -> Option<&Violation<W::Invariant>> {
        self.world.sim().violation()
    }

    /// Ends the run and returns the world.
    pub fn into_world(self) -> W {
        self.world
    }
}
