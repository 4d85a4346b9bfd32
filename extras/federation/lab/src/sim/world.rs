//! The event loop of the simulation.
//!
//! One queue holds all future events, ordered by true time. Steps run before other events with the same timestamp, so a
//! step added during a run behaves as if it had been in the script from the start.

use std::collections::BTreeMap;
use std::rc::Rc;

use quorumscope_core::rng::Rng;
use quorumscope_core::sim::Queue;
use quorumscope_core::types::{Digest, Time, TimeDelta};

use super::{Network, Report, Violation, ViolationSink};

/// The trigger of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When<Stage> {
    /// At a fixed time.
    At(Time),
    /// The given delay after a move first reaches the stage, or at the given time if the stage is not reached by then.
    During(Stage, TimeDelta, Time),
}

impl<Stage: Copy> When<Stage> {
    /// Creates a trigger that fires at `time`, or earlier if a move reaches `stage`.
    pub fn new(time: Time, stage: Option<Stage>) -> Self {
        stage.map_or(Self::At(time), |stage| Self::During(stage, TimeDelta(0), time))
    }

    /// Returns the latest time at which the action can happen.
    pub fn latest(self) -> Time {
        let (Self::At(time) | Self::During(_, _, time)) = self;
        time
    }
}

/// A step of a script.
pub type Step<W> = (When<<W as World>::Stage>, <W as World>::Action);

/// The parts that a simulation adds to its [`Sim`].
pub trait World: Sized {
    type Event: Clone;
    /// Identifies a process that can be woken at a deadline.
    type Process: Copy + Ord;
    /// A stage of a move, which can trigger a step.
    type Stage: Copy + Eq;
    type Action: Copy;
    type Invariant: Clone;
    type TimelineEntry;

    fn sim(&self) -> &Sim<Self>;
    fn sim_mut(&mut self) -> &mut Sim<Self>;
    fn on_event(&mut self, event: Self::Event);
    fn on_wake(&mut self, process: Self::Process);
    fn on_step(&mut self, action: Self::Action);

    /// Runs until `end`, the first violation or the end of the run.
    fn run_until(&mut self, end: Time) {
        while let sim = self.sim_mut()
            && let Some(item) = sim.pop_due_item(end)
        {
            match item {
                QueueItem::Event(event) => self.on_event(event),
                QueueItem::Wake(process) if sim.wakes.get(&process) == Some(&sim.now) => {
                    sim.wakes.remove(&process);
                    self.on_wake(process);
                }
                // This wake-up was superseded by an earlier one.
                QueueItem::Wake(_) => {}
                QueueItem::Step(index) => {
                    let Some((_, action)) = sim.steps[index].take() else { continue };
                    sim.is_settled = false;
                    self.on_step(action);
                }
            }
        }
    }
}

enum QueueItem<W: World> {
    Event(W::Event),
    Wake(W::Process),
    /// The script step with this index.
    Step(usize),
}

/// The state common to all simulations.
pub struct Sim<W: World> {
    pub now: Time,
    pub rng: Rng,
    pub network: Network,
    pub violations: ViolationSink<W::Invariant>,
    /// The time at which the last fault ends.
    pub fault_free_at: Time,
    /// Whether the groups have converged since the last step.
    pub is_settled: bool,
    /// Whether the run continues after it has converged.
    pub is_endless: bool,
    /// The number of events so far.
    pub events: u64,
    pub timeline: Vec<(Time, W::TimelineEntry)>,
    /// The script's steps. A step is replaced by `None` when it runs.
    pub steps: Vec<Option<Step<W>>>,
    queue: Queue<QueueItem<W>>,
    /// The earliest queued wake-up of each process.
    wakes: BTreeMap<W::Process, Time>,
}

impl<W: World> Sim<W> {
    pub fn new(seed: u64, network: Network, steps: &[Step<W>]) -> Self {
        let mut sim = Self {
            now: Time(0),
            rng: Rng::new(seed, 1),
            network,
            violations: ViolationSink(Rc::default()),
            fault_free_at: Time(0),
            is_settled: false,
            is_endless: false,
            events: 0,
            timeline: Vec::new(),
            steps: Vec::new(),
            queue: Queue::default(),
            wakes: BTreeMap::new(),
        };
        sim.extend(steps);
        sim
    }

    /// Schedules the new steps of an extended script. `steps` includes the existing ones.
    pub fn extend(&mut self, steps: &[Step<W>]) {
        for (index, step) in steps.iter().enumerate().skip(self.steps.len()) {
            self.steps.push(Some(*step));
            let (when, _) = step;
            self.queue.push_urgent(when.latest().max(self.now), QueueItem::Step(index));
        }
    }

    /// Schedules each step that waits for `stage`, after its delay plus `jitter`. Returns the number of such steps.
    pub fn trigger_steps(&mut self, stage: W::Stage, jitter: impl Fn(&mut Rng) -> TimeDelta) -> u64 {
        let mut count = 0;
        for (index, step) in self.steps.iter_mut().enumerate() {
            if let Some((when, _)) = step
                && let When::During(awaited_stage, delay, _) = *when
                && awaited_stage == stage
            {
                *when = When::At(self.now + delay + jitter(&mut self.rng));
                self.queue.push(when.latest(), QueueItem::Step(index));
                count += 1;
            }
        }
        count
    }

    pub fn schedule_at(&mut self, time: Time, event: W::Event) {
        self.queue.push(time, QueueItem::Event(event));
    }

    pub fn schedule_after(&mut self, delay: TimeDelta, event: W::Event) {
        self.schedule_at(self.now + delay, event);
    }

    /// Wakes a process that has just started.
    pub fn wake_now(&mut self, process: W::Process) {
        self.wakes.insert(process, self.now);
        self.queue.push(self.now, QueueItem::Wake(process));
    }

    /// Schedules a wake-up of `process` at `deadline`, unless an earlier one is already queued.
    pub fn schedule_wake(&mut self, process: W::Process, deadline: Time) {
        let time = deadline.max(self.now + TimeDelta(1));
        if self.wakes.get(&process).is_none_or(|wake| time < *wake) {
            self.wakes.insert(process, time);
            self.queue.push(time, QueueItem::Wake(process));
        }
    }

    pub fn add_to_timeline(&mut self, line: W::TimelineEntry) {
        self.timeline.push((self.now, line));
    }

    /// Records that a fault lasts for `duration` from now, which postpones the fault-free period.
    pub fn extend_fault_period(&mut self, duration: TimeDelta) {
        self.fault_free_at = self.fault_free_at.max(self.now + duration);
    }

    /// Whether all steps have happened and all faults have ended.
    pub fn is_fault_free(&self) -> bool {
        self.now >= self.fault_free_at && self.steps.iter().all(Option::is_none)
    }

    /// Returns whether the run has converged, that is, `unsettled_reason` is `None`. Otherwise reports a violation
    /// of `progress` once `timeout` has elapsed since the last fault.
    pub fn check_settled(&self, unsettled_reason: Option<String>, timeout: TimeDelta, progress: W::Invariant) -> bool {
        let Some(reason) = unsettled_reason else { return true };
        self.violations.require(self.now < self.fault_free_at + timeout, progress, || reason);
        false
    }

    pub fn violation(&self) -> Option<&Violation<W::Invariant>> {
        self.violations.0.get()
    }

    pub fn next_time(&self) -> Option<Time> {
        self.queue.next_time()
    }

    pub fn report<C>(self, digest: Digest, coverage: C) -> Report<W::Invariant, C, W::TimelineEntry> {
        let violation = self.violation().cloned();
        let events = self.events;
        Report { violation, ended_at: self.now, digest, events, coverage, timeline: self.timeline, regions: Vec::new() }
    }

    /// Removes the earliest item and advances the clock to it. Returns `None` if the run ends before that item.
    fn pop_due_item(&mut self, end: Time) -> Option<QueueItem<W>> {
        let has_ended = (self.is_settled && !self.is_endless) || self.violation().is_some();
        if has_ended || self.next_time()? > end {
            return None;
        }
        let (time, item) = self.queue.pop()?;
        self.now = time;
        self.events += 1;
        Some(item)
    }
}
