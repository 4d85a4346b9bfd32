//! Draws wall clocks that jump, and days of downtime.
//!
//! Half of the seeds have one of four faults. They have their own random stream, so the other faults of a seed stay.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Span, Time};

use super::Draw;
use crate::scenario::document::{Selector, StepCommand};

const CONCERN: u64 = 0x_C10C;

const HOURS: (Span, Span) = (Span::from_secs(3_600), Span::from_secs(12 * 3_600));
const DAYS: (Span, Span) = (Span::from_secs(86_400), Span::from_secs(30 * 86_400));

impl Draw<'_> {
    /// This comes after all other faults, because it replaces the random stream.
    pub(super) fn clocks(&mut self, seed: u64) {
        self.rng = Rng::new(seed, CONCERN);
        let (fault, back, by) = (self.rng.below(8), self.rng.below(2) == 0, self.rng.span(HOURS));
        let (begin, end) = self.window(0, 1, self.plan.cut_time);
        let node = match fault {
            // One clock is wrong for a moment, or for good.
            0 | 1 => self.target(),
            // All clocks are wrong for a moment.
            2 => Selector::All,
            3 => return self.downtime(),
            _ => return,
        };
        // A run begins at 0, so its clocks need room to jump back.
        self.push(Time(0), StepCommand::Jump { node: vec![Selector::All], by: DAYS.0, back: false });
        let name = String::from("wrong-clock");
        let wrong = || vec![Selector::Bound(name.clone())];
        self.push(begin, StepCommand::Jump { node: wrong(), by, back });
        self.steps.last_mut().into_iter().for_each(|step| step.bind = vec![(name.clone(), node.clone())]);
        if fault != 1 {
            self.push(end, StepCommand::Jump { node: wrong(), by, back: !back });
        }
    }

    /// All first voters crash, and start days later. That happens between two other crashes, while all of them are up.
    fn downtime(&mut self) {
        let slots = u64::from((self.plan.crashes + self.plan.pauses).max(1));
        let at = Time(self.from.0 + (self.calm - self.from).0 / slots * (1 + self.rng.below(slots)) - 1);
        let (nodes, by) = (self.nodes.iter().copied().map(Selector::Node).collect::<Vec<_>>(), self.rng.span(DAYS));
        self.push(at, StepCommand::Crash(nodes.clone()));
        self.push(at, StepCommand::Jump { node: vec![Selector::All], by, back: false });
        self.push(at, StepCommand::Restart(nodes));
    }
}
