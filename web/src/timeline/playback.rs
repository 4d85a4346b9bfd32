//! Playback and cursor movement.
//!
//! Frames move the cursor during playback; steps and jumps move it manually. Continuous playback fast-forwards through
//! periods without listed events and slows down before the next one. `narration::steps` has the other modes. If records
//! are missing, the player requests them and remembers the cursor's destination until they arrive.

use quorumscope_core::types::TimeDelta;
use quorumscope_figure::pacing::{LONGEST_FRAME_MS, Reading};

use crate::model::cursor::CursorLocation;
use crate::model::selection::Views;
use crate::model::speed::Speed;
use crate::model::{Effect, Player};
use crate::narration::steps::Mode;
use crate::scene::motion::Micros;

/// The duration that is simulated initially, and ahead of the cursor.
pub(crate) const SIMULATE_AHEAD: Micros = Micros(1_500_000.0);
/// The time that is simulated after a scenario's last step, in which a cluster replaces its leader and catches up.
pub(crate) const SETTLING_TIME: TimeDelta = TimeDelta::from_millis(1_500);
/// The longest part of a scenario that is simulated before the cursor gets there.
pub(crate) const MAX_SIMULATED_SCRIPT: Micros = Micros(30_000_000.0);
/// A run opens this long before its key moment, in milliseconds of playback at its default speed.
pub(crate) const OPENING_LEAD_MS: f64 = 900.0;
/// How much playback to request ahead of the cursor, in milliseconds of real time.
const PREFETCH_MS: f64 = 4_000.0;
/// The minimum lead of the simulation over the cursor, so that the end of an idle period is known in advance.
const MIN_LOOKAHEAD: Micros = Micros(600_000.0);
/// How long a past event stays visible, in milliseconds of real time.
const LINGER_MS: f64 = 1_400.0;
/// The limit of that duration in the run's time.
const MAX_LINGER: Micros = Micros(400_000.0);

/// The cursor's destination once the records have arrived.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum SeekTarget {
    /// Just before the first timer runs out.
    FirstDeadline,
    /// The moment at which clients send their operation with this 1-based ordinal.
    Operation(usize),
    /// A specific time and position.
    Location(CursorLocation),
    /// One event further.
    Step,
    /// The next mark, or else the end of the known records.
    Mark,
    /// The next step that a breakpoint stops at.
    Breakpoint(crate::debugger::model::Breakpoint),
}

/// The state of playback.
pub struct Playback {
    /// Whether playback is running.
    pub playing: bool,
    /// The playback speed.
    pub speed: Speed,
    /// Whether the cursor follows a live stream.
    pub following: bool,
    /// Whether playback waits at the narrator's steps.
    pub mode: Mode,
    pub(crate) reading: Reading,
    /// The milliseconds since *Next* was pressed in which no further step was known.
    pub(crate) idle_ms: f64,
    /// The name of a requested run that is not shown yet, and the time at which it will open.
    pub(crate) opening: Option<(String, Micros)>,
    /// The key moment at which the run opened. `None` if a link or an action specified the time.
    pub(crate) key_moment: Option<Micros>,
    /// Whether the last frame was in an idle period.
    is_fast_forwarding: bool,
    /// The milliseconds of playback since the last announcement for screen readers.
    pub(crate) silent_ms: f64,
}

impl Default for Playback {
    fn default() -> Self {
        Self {
            playing: false,
            speed: Speed::NORMAL,
            following: false,
            mode: Mode::Continuous,
            reading: Reading::default(),
            idle_ms: 0.0,
            opening: None,
            key_moment: None,
            is_fast_forwarding: false,
            silent_ms: 0.0,
        }
    }
}

impl Player {
    /// How long a past event stays visible, in microseconds of the run.
    #[must_use]
    pub fn linger(&self) -> Micros {
        self.playback.speed.span(LINGER_MS).min(MAX_LINGER)
    }

    /// Whether playback is fast-forwarding through an idle period.
    #[must_use]
    pub fn is_fast_forwarding(&self) -> bool {
        self.playback.playing && self.playback.is_fast_forwarding
    }

    /// Whether the page shows the present of a live cluster.
    #[must_use]
    pub fn follows_stream(&self) -> bool {
        self.playback.following && self.playback.playing
    }

    /// The cursor's location, or the location to which it will move once the records have arrived.
    pub(crate) fn destination(&self) -> CursorLocation {
        if let Some(SeekTarget::Location(location)) = self.run().seek_target {
            location
        } else {
            self.run().cursor.location()
        }
    }

    /// Returns the duration of a frame in milliseconds, or `None` if the frame must not move the cursor.
    pub(crate) fn begin_frame(&mut self, elapsed_ms: f64) -> Option<f64> {
        // While a run opens, the cursor and `finished` may still belong to the previous one.
        if !self.playback.playing || (self.is_computing() && !self.run().has_reached_seek_target()) {
            return None;
        }
        let frame_ms = elapsed_ms.clamp(0.0, LONGEST_FRAME_MS);
        self.playback.silent_ms += frame_ms;
        Some(frame_ms)
    }

    /// Whether steps must wait for the source. The records after a command's time are about to be replaced.
    pub(crate) fn is_awaiting_records(&self) -> bool {
        self.plays_by_steps() && (self.history.unconfirmed.is_some() || !self.run().has_reached_seek_target())
    }

    /// Returns the time that playback reaches after `frame_ms`. If `awaits_answer` is set, it also fast-forwards
    /// after the last event.
    pub(crate) fn time_after(&mut self, frame_ms: f64, awaits_answer: bool) -> Micros {
        let now = self.run().cursor.time;
        let speed = self.playback.speed;
        let idle_end = self.idle_until(awaits_answer);
        self.playback.is_fast_forwarding = idle_end.is_some();
        match idle_end {
            Some(end) => (now + speed.fast_span(frame_ms)).min(end),
            None => now + speed.span(frame_ms),
        }
    }

    /// Advances the cursor to `time`, and pauses at the end of the run.
    pub(crate) fn end_frame(&mut self, time: Micros) -> Vec<Effect> {
        self.advance(self.clamp_to_pair(time));
        let run = self.run();
        if run.is_finished && run.cursor.time >= run.cursor.known_until {
            self.playback.playing = false;
        }
        self.prefetch()
    }

    /// Returns the end of the idle period (no listed events) around the cursor, or `None` to play at normal speed.
    fn idle_until(&mut self, awaits_answer: bool) -> Option<Micros> {
        let speed = self.playback.speed;
        if speed.span(1.0) >= Speed::REAL.span(1.0) {
            return None;
        }
        let (previous_event, next_event) = self.surrounding_events();
        let run = self.run();
        // After the last step there may be no further event to fast-forward to.
        let last_step = run.scenario.steps().last().map_or(Micros::ZERO, |step| Micros::from(step.at));
        if next_event >= run.cursor.known_until && run.cursor.known_until > last_step && !awaits_answer {
            return None;
        }
        speed.idle_until(run.cursor.time, (previous_event, next_event), self.playback.is_fast_forwarding)
    }

    /// Requests more of the run if the cursor nears the end of the known records.
    pub(crate) fn prefetch(&mut self) -> Vec<Effect> {
        let lookahead = SIMULATE_AHEAD.min(self.playback.speed.span(PREFETCH_MS)).max(MIN_LOOKAHEAD);
        let run = self.run_mut();
        if run.is_live() || run.cursor.time + lookahead <= run.requested_until || run.is_finished {
            return Vec::new();
        }
        run.request_until(run.cursor.time + lookahead * 2.0)
    }

    /// The round view shows a whole round, so it needs records beyond the cursor even while paused.
    pub(crate) fn prefetch_round(&mut self) -> Vec<Effect> {
        if self.views == Views::Round && !self.is_computing() { self.prefetch() } else { Vec::new() }
    }

    /// Plays on at once, and past the next step.
    pub(crate) fn resume_playback(&mut self) {
        self.playback.playing = true;
        self.playback.reading.skip();
        self.playback.idle_ms = 0.0;
        if self.playback.mode == Mode::Manual {
            self.playback.mode = Mode::Autoplay;
        }
    }

    /// Pauses playback, and abandons any pending seek.
    pub(crate) fn stop_playback(&mut self) {
        self.playback.playing = false;
        self.playback.following = false;
        self.playback.opening = None;
        self.run_mut().seek_target = None;
    }

    /// Moves the cursor to a time within the known records.
    pub(crate) fn seek_within_known(&mut self, time: Micros) {
        let linger = self.linger();
        self.run_mut().cursor.seek(time, linger);
    }

    /// Moves the cursor to a later time within the known records.
    pub(crate) fn advance(&mut self, time: Micros) {
        let linger = self.linger();
        self.run_mut().cursor.advance(time, linger);
    }

    /// Moves the cursor to `position`, and to the time of the record before it.
    pub(crate) fn seek_position(&mut self, position: u64) {
        let linger = self.linger();
        self.run_mut().cursor.seek_position(position, linger);
    }

    /// Seeks to a time, and requests more of the run if necessary.
    pub(crate) fn seek(&mut self, time: Micros) -> Vec<Effect> {
        self.playback.following = false;
        self.seek_within_known(time);
        if time <= self.run().cursor.known_until || !self.can_extend() {
            return self.prefetch();
        }
        self.seek_on_arrival(time)
    }

    /// Whether the source can compute more records on request.
    fn can_extend(&self) -> bool {
        !self.run().is_live() && !self.run().is_finished
    }

    /// Requests the run up to a time, and seeks there when its records arrive.
    pub(crate) fn seek_on_arrival(&mut self, time: Micros) -> Vec<Effect> {
        let run = self.run_mut();
        run.seek_target = Some(SeekTarget::Location(CursorLocation::at(time)));
        run.request_until(time + SIMULATE_AHEAD)
    }

    /// Requests the records after the known ones, and moves to `seek_target` when they arrive.
    fn extend_to(&mut self, seek_target: SeekTarget) -> Vec<Effect> {
        let run = self.run_mut();
        run.seek_target = Some(seek_target);
        run.request_until(run.cursor.known_until + SIMULATE_AHEAD)
    }

    /// Seeks to the end of the requested records, some of which may still be in flight.
    pub(crate) fn seek_to_end(&mut self) {
        let run = self.run_mut();
        let time = run.requested_until.floor();
        let known_until = run.cursor.known_until;
        let expects_records = run.pending_opens > 0 || (!run.is_finished && known_until < time);
        if run.file().is_none() && expects_records {
            run.seek_target = Some(SeekTarget::Location(CursorLocation::at(time)));
        }
        self.seek_within_known(known_until);
    }

    /// Moves one event forward. The caption then follows each event, so playback by steps ends.
    pub(crate) fn step_forward(&mut self) -> Vec<Effect> {
        self.stop_playback();
        self.playback.mode = Mode::Continuous;
        let mut effects = self.prefetch();
        let linger = self.linger();
        let has_moved = self.run_mut().cursor.step_forward(linger);
        if !has_moved && self.can_extend() {
            effects.extend(self.extend_to(SeekTarget::Step));
        }
        effects
    }

    pub(crate) fn step_back(&mut self) {
        self.stop_playback();
        self.playback.mode = Mode::Continuous;
        let linger = self.linger();
        self.run_mut().cursor.step_back(linger);
    }

    /// Pauses at the next mark, or else at the end of the run.
    pub(crate) fn jump_to_next_mark(&mut self) -> Vec<Effect> {
        self.stop_playback();
        match self.next_mark_position(self.run().cursor.position) {
            Some(target) => self.seek_position(target),
            None if self.can_extend() => return self.extend_to(SeekTarget::Mark),
            None => self.seek_within_known(self.run().cursor.known_until),
        }
        self.prefetch()
    }

    /// Pauses at the previous mark, or else at the start of the run.
    pub(crate) fn jump_to_previous_mark(&mut self) -> Vec<Effect> {
        self.stop_playback();
        match self.previous_mark_position() {
            Some(target) => self.seek_position(target),
            None => self.seek_within_known(Micros::ZERO),
        }
        self.prefetch()
    }

    /// The position right after the next mark's event. There the list of events and the picture agree.
    fn next_mark_position(&self, position: u64) -> Option<u64> {
        let cursor = &self.run().cursor;
        let next_mark = cursor.marks.marks.iter().find(|mark| mark.position > position)?;
        Some(cursor.timeline.event_end(next_mark.position))
    }

    /// The position right after the last mark's event that ends before the cursor.
    fn previous_mark_position(&self) -> Option<u64> {
        let cursor = &self.run().cursor;
        let earlier_marks = cursor.marks.marks.iter().rev().filter(|mark| mark.position < cursor.position);
        earlier_marks.map(|mark| cursor.timeline.event_end(mark.position)).find(|target| *target < cursor.position)
    }

    /// Moves the cursor to its seek target once the records have arrived.
    pub(crate) fn move_to_seek_target(&mut self) -> Vec<Effect> {
        let linger = self.linger();
        let run = self.runs.inspected_mut();
        match run.seek_target {
            Some(SeekTarget::Location(_)) => {
                if run.move_to_target_location(linger) {
                    self.playback.opening = None;
                    return self.prefetch_round();
                }
            }
            Some(SeekTarget::FirstDeadline) => {
                self.playback.opening = None;
                if let Some(deadline) = run.cursor.first_deadline() {
                    run.seek_target = None;
                    run.cursor.seek(deadline - self.playback.speed.span(OPENING_LEAD_MS), linger);
                    self.playback.key_moment = Some(run.cursor.time);
                } else {
                    run.cursor.seek(Micros::ZERO, linger);
                }
            }
            Some(SeekTarget::Operation(ordinal)) => {
                if let Some(time) = run.cursor.operation_send_time(ordinal) {
                    run.seek_target = None;
                    self.playback.opening = None;
                    run.cursor.seek(time, linger);
                }
            }
            Some(SeekTarget::Step) => {
                if run.cursor.step_forward(linger) {
                    run.seek_target = None;
                }
            }
            Some(SeekTarget::Mark) => {
                run.seek_target = None;
                match self.next_mark_position(self.run().cursor.position) {
                    Some(target) => self.seek_position(target),
                    None => self.seek_within_known(self.run().cursor.known_until),
                }
            }
            Some(SeekTarget::Breakpoint(_)) | None => {}
        }
        Vec::new()
    }
}
