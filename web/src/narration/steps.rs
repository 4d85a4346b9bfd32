//! Moves the page's cursor from step to step, by itself or with *Back* and *Next*.
//!
//! `quorumscope_figure::pacing` finds the steps, and sets the pace.

use quorumscope_figure::narration::conditions;
use quorumscope_figure::pacing::{StepCache, StepEnd, Steps};
use quorumscope_view::captions::Conditions;
use quorumscope_view::view_model::Focus;

use crate::model::cursor::{Cursor, CursorLocation};
use crate::model::{Effect, Player, Run};
use crate::scene::motion::Micros;
use crate::scene::step::Step;

/// Playback is this much faster while no further step is known.
const IDLE_SPEEDUP: f64 = 10.0;

/// *Next* gives up if no step comes within this many milliseconds.
const MAX_IDLE_MS: f64 = 12_000.0;

/// The way in which playback moves through a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Time passes at the chosen speed, whatever the caption says.
    #[default]
    Continuous,
    /// Each step stays until it can have been read.
    Autoplay,
    /// Playback pauses at the next step.
    Manual,
}

impl Cursor {
    fn steps(&mut self, conditions: Conditions) -> Steps<'_> {
        if self.steps_key != self.marks {
            self.step_cache = StepCache::default();
            self.steps_key = self.marks.clone();
        }
        Steps { timeline: &mut self.timeline, narrator: &self.narrator, cache: &mut self.step_cache, conditions }
    }
}

impl Run {
    /// The facts that the narrator cannot read from the records.
    pub(super) fn conditions(&self) -> Conditions {
        self.scenario.parsed().map(conditions).unwrap_or_default()
    }

    /// The run's steps, and the cursor's position among them.
    pub(super) fn steps(&mut self) -> (Steps<'_>, u64) {
        let conditions = self.conditions();
        let position = self.cursor.position;
        (self.cursor.steps(conditions), position)
    }

    /// Whether the cursor rests at the end of a step.
    pub(super) fn is_at_step_end(&mut self) -> bool {
        let now = self.cursor.time;
        let (steps, position) = self.steps();
        steps.latest(position).is_some_and(|end| end.position == position && now - Micros::from(end.at) < Micros(1.0))
    }

    /// The messages of the step that has just ended, or else of the one under way.
    pub(super) fn step(&mut self, focus: Option<Focus>) -> Step {
        let has_ended = self.is_at_step_end();
        let (steps, position) = self.steps();
        let start = steps.start_of(if has_ended { position } else { position + 1 });
        Step::new(&self.cursor.timeline, &self.cursor.view, (start, position), has_ended, focus)
    }
}

impl From<StepEnd> for CursorLocation {
    fn from(StepEnd { at, position }: StepEnd) -> Self {
        Self { time: Micros::from(at), position: Some(position) }
    }
}

impl Player {
    /// Whether the run has steps. The present of a live cluster does not wait for a reader, and a pair has two stories.
    #[must_use]
    pub fn has_steps(&self) -> bool {
        self.pair().is_none() && !self.playback.following
    }

    /// Whether playback and the caption move from step to step.
    #[must_use]
    pub fn plays_by_steps(&self) -> bool {
        self.playback.mode != Mode::Continuous && self.has_steps()
    }

    /// Everything that a frame can change during playback by steps. `None` during other playback, which always moves.
    pub(crate) fn shown_moment(&self) -> Option<impl PartialEq + use<>> {
        let run = self.run();
        let texts = (run.narration.caption.clone(), self.announced.clone(), self.notice.clone());
        let moment = (run.cursor.location(), run.narration.step.clone(), self.is_computing(), texts);
        (self.playback.playing && self.plays_by_steps()).then_some(moment)
    }

    /// Changes from continuous playback to steps, whose messages travel at the run's default speed.
    pub(crate) fn set_step_mode(&mut self, mode: Mode) {
        if self.playback.mode == Mode::Continuous {
            self.playback.speed = self.run().scenario.speed();
        }
        self.playback.mode = mode;
    }

    /// Starts the journey to the next step, or ends it at once if it is under way. Without steps, goes to the next mark.
    pub(crate) fn go_next(&mut self) -> Vec<Effect> {
        if !self.has_steps() {
            return self.jump_to_next_mark();
        }
        if self.is_computing() {
            return Vec::new();
        }
        if self.playback.playing && self.playback.mode == Mode::Manual {
            // An outage has steps of its own.
            if self.faults.hurry() {
                return Vec::new();
            }
            let end_of_records = CursorLocation::at(self.run().cursor.known_until);
            let destination = self.next_step().unwrap_or(end_of_records);
            return self.end_step_frame(destination);
        }
        self.begin_manual_step();
        self.prefetch()
    }

    /// Plays without waiting for the reader, up to the next step.
    pub(crate) fn begin_manual_step(&mut self) {
        self.set_step_mode(Mode::Manual);
        self.playback.playing = true;
        self.playback.reading.skip();
        self.playback.idle_ms = 0.0;
    }

    /// Pauses at the previous step, or else at the start of the run. Without steps, goes to the previous mark.
    pub(crate) fn go_back(&mut self) -> Vec<Effect> {
        if self.pair().is_some() {
            return self.jump_to_previous_mark();
        }
        if self.is_computing() {
            return Vec::new();
        }
        self.stop_playback();
        self.set_step_mode(Mode::Manual);
        self.playback.reading.end_journey();
        // The writes that a server misses are one step.
        if let Some(crash_time) = self.faults.rewind() {
            self.seek_within_known(crash_time);
            return self.prefetch();
        }
        let now = self.run().cursor.time;
        let (mut steps, position) = self.run_mut().steps();
        // A command leaves the cursor after all records of its instant, which may be past the end of its step.
        let shown_step = steps.latest(position).filter(|end| now - Micros::from(end.at) < Micros(1.0));
        match steps.previous(shown_step.map_or(position, |end| end.position)) {
            Some(end) => self.seek_position(end.position),
            None => self.seek_within_known(Micros::ZERO),
        }
        self.prefetch()
    }

    pub(super) fn next_step(&mut self) -> Option<CursorLocation> {
        let (mut steps, position) = self.run_mut().steps();
        steps.next(position).map(CursorLocation::from)
    }

    /// Returns the location that playback reaches after `frame_ms`, or `None` if the picture rests. The location has a
    /// position only at the end of a step.
    pub(crate) fn step_destination(&mut self, frame_ms: f64) -> Option<CursorLocation> {
        let now = self.run().cursor.time;
        let speed = self.playback.speed;
        let Some(next_step) = self.next_step() else {
            self.playback.reading.read_for(frame_ms);
            self.playback.idle_ms += frame_ms;
            if self.playback.mode == Mode::Manual && self.playback.idle_ms > MAX_IDLE_MS {
                self.playback.playing = false;
            }
            return Some(CursorLocation::at(now + speed.span(frame_ms) * IDLE_SPEEDUP));
        };
        let reached = self.playback.reading.travel(now, next_step.time, speed, frame_ms)?;
        Some(if reached == next_step.time { next_step } else { CursorLocation::at(reached) })
    }

    /// Moves the cursor to a location from [`Self::step_destination`], and pauses at a manual step or the run's end.
    pub(crate) fn end_step_frame(&mut self, destination: CursorLocation) -> Vec<Effect> {
        let Some(end) = destination.position else { return self.end_frame(destination.time) };
        self.seek_position(end);
        self.playback.reading.end_journey();
        self.playback.playing &= self.playback.mode != Mode::Manual;
        self.prefetch()
    }
}
