//! Playback and cursor movement.
//!
//! Frames move the cursor during playback; steps and jumps move it manually. Playback fast-forwards through periods
//! without listed events and slows down before the next one. If records are missing, the player requests them and
//! remembers the cursor's destination until they arrive.

use super::cursor::CursorPosition;
use super::selection::Views;
use super::speed::Speed;
use super::{Effect, Player};
use crate::scene::motion::Micros;

/// The duration that is simulated initially, and ahead of the cursor.
pub(super) const AHEAD: Micros = Micros(1_500_000.0);
/// A run opens this long before its key moment, in milliseconds of playback at its default speed.
pub(super) const BEFORE_MS: f64 = 900.0;
/// How long to play before a mark, in milliseconds of real time. An election takes about this long to watch.
pub(super) const LEAD_MS: f64 = 4_000.0;
/// How much playback to request ahead of the cursor, in milliseconds of real time.
const PREFETCH_MS: f64 = 4_000.0;
/// The minimum lead of the simulation over the cursor, so that the end of an idle period is known in advance.
const MIN_LOOKAHEAD: Micros = Micros(600_000.0);
/// The cap on a frame's duration. A longer gap means that the tab slept, and time must not jump.
pub(super) const LONGEST_FRAME_MS: f64 = 100.0;
/// How long a past event stays visible, in milliseconds of real time.
const LINGER_MS: f64 = 1_400.0;
/// The limit of that duration in the run's time.
const MAX_LINGER: Micros = Micros(400_000.0);

/// The cursor's destination once the records have arrived.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum SeekTarget {
    /// Just before the first timer runs out.
    FirstDeadline,
    /// The moment at which clients send their operation with this 1-based ordinal.
    Operation(usize),
    /// A specific time and position.
    Place(CursorPosition),
    /// One event further.
    Step,
    /// The next mark, or else the end of the known records.
    Mark,
    /// The next step that a breakpoint stops at.
    Breakpoint(super::stepper::Breakpoint),
}

/// The state of playback.
pub struct Playback {
    /// Whether playback is running.
    pub playing: bool,
    /// The playback speed.
    pub speed: Speed,
    /// Whether the cursor follows a live stream.
    pub following: bool,
    /// The position at which a play-to-next-mark segment started.
    pub(super) segment_start: Option<u64>,
    /// The name of a requested run that is not shown yet, and the time at which it will open.
    pub(super) opening: Option<(String, Micros)>,
    /// The key moment at which the run opened. `None` if a link or an action specified the time.
    pub(super) key: Option<Micros>,
    /// Whether the last frame was in an idle period.
    fast_forwarding: bool,
    /// The milliseconds of playback since the last announcement for screen readers.
    pub(super) silent_ms: f64,
}

impl Default for Playback {
    fn default() -> Self {
        Self {
            playing: false,
            speed: Speed::NORMAL,
            following: false,
            segment_start: None,
            opening: None,
            key: None,
            fast_forwarding: false,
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
        self.playback.playing && self.playback.fast_forwarding
    }

    /// Whether the page shows the present of a live cluster.
    #[must_use]
    pub fn follows_stream(&self) -> bool {
        self.playback.following && self.playback.playing
    }

    /// The cursor's place, or the place to which it will move once the records have arrived.
    pub(super) fn destination(&self) -> CursorPosition {
        if let Some(SeekTarget::Place(place)) = self.run().goal { place } else { self.run().cursor.place() }
    }

    /// Returns the duration of a frame in milliseconds, or `None` if the frame must not move the cursor.
    pub(super) fn begin_frame(&mut self, elapsed_ms: f64) -> Option<f64> {
        // While a run opens, the cursor and `finished` may still belong to the previous one.
        if !self.playback.playing || (self.is_computing() && !self.run().has_arrived()) {
            return None;
        }
        let frame_ms = elapsed_ms.clamp(0.0, LONGEST_FRAME_MS);
        self.playback.silent_ms += frame_ms;
        Some(frame_ms)
    }

    /// Returns the time that playback reaches after `frame_ms`. If `awaits_answer` is set, it also fast-forwards
    /// after the last event.
    pub(super) fn time_after(&mut self, frame_ms: f64, awaits_answer: bool) -> Micros {
        let now = self.run().cursor.time;
        let speed = self.playback.speed;
        let idle_end = self.idle_until(awaits_answer);
        self.playback.fast_forwarding = idle_end.is_some();
        match idle_end {
            Some(end) => (now + speed.fast_span(frame_ms)).min(end),
            None => now + speed.span(frame_ms),
        }
    }

    /// Advances the cursor to `time`, and pauses at the end of a segment or of the run.
    pub(super) fn end_frame(&mut self, time: Micros) -> Vec<Effect> {
        self.advance(self.within_pair(time));
        self.end_segment();
        let run = self.run();
        if run.finished && run.cursor.time >= run.cursor.known {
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
        let (previous, next) = self.surrounding_events();
        let run = self.run();
        // After the last step there may be no further event to fast-forward to.
        let last_step = run.scenario.steps().last().map_or(Micros::ZERO, |step| Micros::from(step.at));
        if next >= run.cursor.known && run.cursor.known > last_step && !awaits_answer {
            return None;
        }
        speed.idle_until(run.cursor.time, (previous, next), self.playback.fast_forwarding)
    }

    /// Requests more of the run if the cursor nears the end of the known records.
    pub(super) fn prefetch(&mut self) -> Vec<Effect> {
        let ahead = AHEAD.min(self.playback.speed.span(PREFETCH_MS)).max(MIN_LOOKAHEAD);
        let run = self.run_mut();
        if run.is_live() || run.cursor.time + ahead <= run.requested_until || run.finished {
            return Vec::new();
        }
        run.request_until(run.cursor.time + ahead * 2.0)
    }

    /// The round view shows a whole round, so it needs records beyond the cursor even while paused.
    pub(super) fn prefetch_round(&mut self) -> Vec<Effect> {
        if self.views == Views::Round && !self.is_computing() { self.prefetch() } else { Vec::new() }
    }

    pub(super) fn halt(&mut self) {
        self.playback.playing = false;
        self.playback.following = false;
        self.playback.opening = None;
        self.playback.segment_start = None;
        self.run_mut().goal = None;
    }

    /// Moves the cursor to a time within the known records.
    pub(super) fn seek_known(&mut self, time: Micros) {
        let linger = self.linger();
        self.run_mut().cursor.seek(time, linger);
    }

    /// Moves the cursor to a later time within the known records.
    pub(super) fn advance(&mut self, time: Micros) {
        let linger = self.linger();
        self.run_mut().cursor.advance(time, linger);
    }

    /// Moves the cursor to `position`, and to the time of the record before it.
    pub(super) fn go_to(&mut self, position: u64) {
        let linger = self.linger();
        self.run_mut().cursor.go_to(position, linger);
    }

    /// Seeks to a time, and requests more of the run if necessary.
    pub(super) fn seek(&mut self, time: Micros) -> Vec<Effect> {
        self.playback.following = false;
        self.playback.segment_start = None;
        self.seek_known(time);
        if time <= self.run().cursor.known || !self.can_extend() {
            return self.prefetch();
        }
        self.seek_on_arrival(time)
    }

    /// Whether the source can compute more records on request.
    fn can_extend(&self) -> bool {
        !self.run().is_live() && !self.run().finished
    }

    /// Requests the run up to a time, and seeks there when its records arrive.
    pub(super) fn seek_on_arrival(&mut self, time: Micros) -> Vec<Effect> {
        let run = self.run_mut();
        run.goal = Some(SeekTarget::Place(CursorPosition::at(time)));
        run.request_until(time + AHEAD)
    }

    /// Requests the records after the known ones, and moves to `goal` when they arrive.
    fn extend_to(&mut self, goal: SeekTarget) -> Vec<Effect> {
        let run = self.run_mut();
        run.goal = Some(goal);
        run.request_until(run.cursor.known + AHEAD)
    }

    /// Seeks to the end of the requested records, some of which may still be in flight.
    pub(super) fn seek_to_end(&mut self) {
        let run = self.run_mut();
        let time = run.requested_until.floor();
        let known = run.cursor.known;
        let expects_records = run.awaited > 0 || (!run.finished && known < time);
        if run.file().is_none() && expects_records {
            run.goal = Some(SeekTarget::Place(CursorPosition::at(time)));
        }
        self.seek_known(known);
    }

    /// Plays to the next mark and pauses, or jumps there if already doing so. Skips all but the end of a long idle
    /// period. This is the presenter's "next" action.
    pub(super) fn play_to_mark(&mut self) -> Vec<Effect> {
        if self.run().is_live() || (self.playback.playing && self.playback.segment_start.is_some()) {
            return self.jump(true);
        }
        let lead = self.playback.speed.span(LEAD_MS);
        let cursor = &self.run().cursor;
        if let Some(next) = cursor.marks.marks.iter().find(|mark| mark.position > cursor.position)
            && Micros::from(next.at) - cursor.time > lead
        {
            self.seek_known(Micros::from(next.at) - lead);
        }
        self.playback.segment_start = Some(self.run().cursor.position);
        self.playback.playing = true;
        self.prefetch()
    }

    /// Pauses if play-to-next-mark has reached its mark.
    fn end_segment(&mut self) {
        if let Some(start) = self.playback.segment_start
            && let Some(target) = self.mark_after(start)
            && self.run().cursor.position >= target
        {
            self.halt();
            self.go_to(target);
        }
    }

    pub(super) fn step_forward(&mut self) -> Vec<Effect> {
        self.halt();
        let mut effects = self.prefetch();
        let linger = self.linger();
        let has_moved = self.run_mut().cursor.step_forward(linger);
        if !has_moved && self.can_extend() {
            effects.extend(self.extend_to(SeekTarget::Step));
        }
        effects
    }

    pub(super) fn step_back(&mut self) {
        self.halt();
        let linger = self.linger();
        self.run_mut().cursor.step_back(linger);
    }

    pub(super) fn jump(&mut self, forward: bool) -> Vec<Effect> {
        self.halt();
        let target = if forward { self.mark_after(self.run().cursor.position) } else { self.mark_before() };
        match target {
            Some(target) => self.go_to(target),
            None if forward && self.can_extend() => return self.extend_to(SeekTarget::Mark),
            None if forward => self.seek_known(self.run().cursor.known),
            None => self.seek_known(Micros::ZERO),
        }
        self.prefetch()
    }

    /// The position right after the next mark's event. There the list of events and the picture agree.
    fn mark_after(&self, position: u64) -> Option<u64> {
        let cursor = &self.run().cursor;
        let next = cursor.marks.marks.iter().find(|mark| mark.position > position)?;
        Some(cursor.after_event(next.position))
    }

    /// The position right after the last mark's event that ends before the cursor.
    fn mark_before(&self) -> Option<u64> {
        let cursor = &self.run().cursor;
        let earlier_marks = cursor.marks.marks.iter().rev().filter(|mark| mark.position < cursor.position);
        earlier_marks.map(|mark| cursor.after_event(mark.position)).find(|target| *target < cursor.position)
    }

    /// Moves the cursor to its goal once the records have arrived.
    pub(super) fn arrive(&mut self) -> Vec<Effect> {
        let linger = self.linger();
        let run = self.runs.inspected_mut();
        match run.goal {
            Some(SeekTarget::Place(_)) => {
                if run.arrive_at_place(linger) {
                    self.playback.opening = None;
                    return self.prefetch_round();
                }
            }
            Some(SeekTarget::FirstDeadline) => {
                self.playback.opening = None;
                if let Some(deadline) = run.cursor.first_deadline() {
                    run.goal = None;
                    run.cursor.seek(deadline - self.playback.speed.span(BEFORE_MS), linger);
                    self.playback.key = Some(run.cursor.time);
                } else {
                    run.cursor.seek(Micros::ZERO, linger);
                }
            }
            Some(SeekTarget::Operation(ordinal)) => {
                if let Some(time) = run.cursor.operation_sent(ordinal) {
                    run.goal = None;
                    self.playback.opening = None;
                    run.cursor.seek(time, linger);
                }
            }
            Some(SeekTarget::Step) => {
                if run.cursor.step_forward(linger) {
                    run.goal = None;
                }
            }
            Some(SeekTarget::Mark) => {
                run.goal = None;
                match self.mark_after(self.run().cursor.position) {
                    Some(target) => self.go_to(target),
                    None => self.seek_known(self.run().cursor.known),
                }
            }
            Some(SeekTarget::Breakpoint(_)) | None => {}
        }
        Vec::new()
    }
}
