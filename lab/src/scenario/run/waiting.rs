//! Steps that wait for a condition.
//!
//! A step starts waiting after the previous step, or at its own time if it has one. The run checks the condition after
//! every event, against node states and messages but never against protocol events (notes). The step runs at that
//! instant, or after its delay, before any other event. Waiting steps do not delay timed steps.

use quorumscope_core::types::Time;

use super::Run;
use crate::scenario::act::{Filter, pattern_of};
use crate::scenario::document::{Step, Trigger, Wait};
use crate::scenario::facts::Scene;
use crate::scenario::sentence;
use crate::scenario::units::print_span;
use crate::sim::MessageEvent;

/// A step that waits.
#[derive(Clone)]
pub(super) struct Waiting {
    /// The index in `Scenario::steps`.
    place: usize,
    since: Time,
    /// When its trigger fired.
    came: Option<Time>,
}

/// Whether a step needs to observe messages.
pub(super) fn listens(step: &Step) -> bool {
    let waits = matches!(&step.wait, Some(Wait { trigger: Some(Trigger::Message { .. }), .. }));
    waits || step.command.as_ref().and_then(pattern_of).is_some_and(|(pattern, _)| pattern.lasting.is_some())
}

impl Run {
    /// The earliest time at which a waiting step runs or times out, and its index among the waiting steps.
    pub(super) fn next_waiting(&self) -> Option<(Time, usize)> {
        let until = |waiting: &Waiting| {
            let wait = self.scenario.steps.get(waiting.place)?.wait.as_ref()?;
            match waiting.came {
                Some(came) => Some(came + wait.delay),
                // The trigger may still fire in the last instant.
                None => wait.within.map(|within| Time((waiting.since + within).0.saturating_add(1))),
            }
        };
        self.waiting.iter().enumerate().filter_map(|(place, waiting)| Some((until(waiting)?, place))).min()
    }

    /// Runs the next step, or starts its wait.
    pub(super) fn take_turn(&mut self, at: Time) {
        self.simulation.reach(at);
        let place = self.next;
        self.next += 1;
        while self.follows(self.next) {
            self.next += 1;
        }
        match self.scenario.steps.get(place) {
            Some(Step { wait: Some(_), .. }) => self.begin_waiting(place),
            Some(_) | None => self.take_place(place),
        }
    }

    /// Ends a step's wait: runs the step, or fails it if it has timed out.
    pub(super) fn stop_waiting(&mut self, waiting: usize, at: Time) {
        self.simulation.reach(at);
        let Waiting { place, came, .. } = self.waiting.remove(waiting);
        if came.is_some() {
            return self.take_place(place);
        }
        let wait = self.scenario.steps.get(place).and_then(|step| step.wait.as_ref());
        let within = wait.and_then(|wait| wait.within).unwrap_or_default();
        self.fail(place, format!("within {} {}", print_span(within), self.missed(place)));
        self.go_on_after(place);
    }

    /// Fails the steps that still wait at the end of the run.
    pub(super) fn give_up_waiting(&mut self) {
        for Waiting { place, came, .. } in core::mem::take(&mut self.waiting) {
            let missed = match came {
                Some(_) => "its delay had not elapsed".into(),
                None => self.missed(place),
            };
            if self.error.is_none() {
                self.fail(place, format!("when the run ended, {missed}"));
            }
        }
    }

    /// Describes the trigger that did not fire.
    fn missed(&self, place: usize) -> String {
        let trigger = self.scenario.steps.get(place).and_then(|step| step.wait.as_ref()?.trigger.as_ref());
        match trigger {
            Some(Trigger::Facts(facts)) => {
                let scene = self.scene();
                let why = facts.iter().find_map(|fact| scene.fact(fact).err());
                let why = why.map(|why| format!(" ({})", why.text())).unwrap_or_default();
                format!("this condition was not met: {}{why}", sentence::facts(facts))
            }
            Some(Trigger::Message { arrives, pattern }) => {
                let how = if *arrives { "arrived" } else { "been sent" };
                format!("no {} had {how}", sentence::message_text(pattern))
            }
            None => "its scheduled time was not reached".into(),
        }
    }

    /// Whether a step waits for the one before it in the list.
    fn follows(&self, place: usize) -> bool {
        let steps = &self.scenario.steps;
        let before = place.checked_sub(1).and_then(|before| steps.get(before));
        before.zip(steps.get(place)).is_some_and(|(before, step)| step.wait.is_some() && step.at == before.at)
    }

    fn begin_waiting(&mut self, place: usize) {
        self.waiting.push(Waiting { place, since: self.simulation.now(), came: None });
    }

    fn take_place(&mut self, place: usize) {
        self.run_step(place);
        self.go_on_after(place);
    }

    fn go_on_after(&mut self, place: usize) {
        if self.follows(place + 1) {
            self.begin_waiting(place + 1);
        }
    }

    /// Runs after every event: applies the lasting patterns, and runs the steps whose triggers have fired.
    pub(super) fn look(&mut self) {
        loop {
            let passing = self.simulation.take_passing();
            self.treat_lasting(&passing);
            if self.waiting.is_empty() || self.error.is_some() {
                return;
            }
            let now = self.simulation.now();
            let scene = Scene { simulation: &self.simulation, bindings: &self.bindings, calm: self.calm };
            let steps = &self.scenario.steps;
            let wait_of = |waiting: &Waiting| steps.get(waiting.place).and_then(|step| step.wait.as_ref());
            for waiting in self.waiting.iter_mut().filter(|waiting| waiting.came.is_none()) {
                if wait_of(waiting).is_some_and(|wait| has_come(wait, &scene, &passing)) {
                    waiting.came = Some(now);
                }
            }
            let at_once =
                |waiting: &Waiting| waiting.came == Some(now) && wait_of(waiting).is_some_and(|wait| wait.delay.0 == 0);
            let Some(ready) = self.waiting.iter().position(at_once) else { return };
            let Waiting { place, .. } = self.waiting.remove(ready);
            self.take_place(place);
        }
    }
}

/// Whether a step's trigger has fired.
fn has_come(wait: &Wait, scene: &Scene<'_>, passing: &[MessageEvent]) -> bool {
    match &wait.trigger {
        None => true,
        Some(Trigger::Facts(facts)) => facts.iter().all(|fact| scene.fact(fact).is_ok()),
        Some(Trigger::Message { arrives, pattern }) => {
            let mut meant = passing.iter().filter(|passing| passing.arrived == *arrives);
            // Resolve the pattern's selectors for each message, because a leader may exist by then.
            meant.any(|passing| {
                Filter::new(scene.simulation, scene.bindings, pattern).is_ok_and(|filter| filter.fits(passing))
            })
        }
    }
}
