//! Generates wall-clock jumps and multi-day downtime.
//!
//! Half of the seeds get one of four clock faults. These use a separate RNG stream, so they do not affect a seed's
//! other faults.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};

use super::FaultGenerator;
use crate::scenario::document::{Selector, StepCommand};

const RNG_STREAM: u64 = 0x_C10C;

/// The size of a clock's jump: 1 to 12 hours.
const JUMP_RANGE: (TimeDelta, TimeDelta) = (TimeDelta::from_secs(3_600), TimeDelta::from_secs(12 * 3_600));
/// How long the whole cluster is down: 1 to 30 days.
const DOWNTIME_RANGE: (TimeDelta, TimeDelta) = (TimeDelta::from_secs(86_400), TimeDelta::from_secs(30 * 86_400));

impl FaultGenerator<'_> {
    /// Must be called after all other faults are generated, because it replaces the RNG stream.
    pub(super) fn add_clock_faults(&mut self, seed: u64) {
        self.rng = Rng::new(seed, RNG_STREAM);
        let fault = self.rng.below(8);
        let back = self.rng.below(2) == 0;
        let by = self.rng.duration(JUMP_RANGE);
        // This is the only fault of its kind.
        let (begin, end) = self.random_window(0, 1, self.plan.cut_time);
        let node = match fault {
            // One clock is wrong, temporarily or permanently.
            0 | 1 => self.random_target(),
            // All clocks are temporarily wrong.
            2 => Selector::All,
            3 => return self.add_downtime(),
            _ => return,
        };

        // Clocks start at 0, so advance them first to allow a backward jump.
        let (one_day, _) = DOWNTIME_RANGE;
        self.push(Time(0), StepCommand::Jump { node: vec![Selector::All], by: one_day, back: false });
        let name = String::from("wrong-clock");
        let affected_nodes = || vec![Selector::Bound(name.clone())];
        self.push(begin, StepCommand::Jump { node: affected_nodes(), by, back });
        if let Some(jump) = self.steps.last_mut() {
            jump.bind = vec![(name.clone(), node)];
        }
        let is_permanent = fault == 1;
        if !is_permanent {
            self.push(end, StepCommand::Jump { node: affected_nodes(), by, back: !back });
        }
    }

    /// Crashes all initial voters and restarts them with clocks that are days ahead. This is scheduled between two
    /// other crashes, while all voters are up.
    fn add_downtime(&mut self) {
        let slots = u64::from((self.plan.crashes + self.plan.pauses).max(1));
        let slot_us = (self.fault_free_at - self.faults_begin_at).0 / slots;
        let elapsed_slots = 1 + self.rng.below(slots);
        let at = Time(self.faults_begin_at.0 + slot_us * elapsed_slots - 1);
        let nodes: Vec<Selector> = self.nodes.iter().copied().map(Selector::Node).collect();
        let by = self.rng.duration(DOWNTIME_RANGE);

        self.push(at, StepCommand::Crash(nodes.clone()));
        self.push(at, StepCommand::Jump { node: vec![Selector::All], by, back: false });
        self.push(at, StepCommand::Restart(nodes));
    }
}
