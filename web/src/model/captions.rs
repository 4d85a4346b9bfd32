//! Plays a counterexample from caption to caption.
//!
//! Playback holds still at each caption so that it can be read, and pauses at the last one. It speeds up between
//! captions that are far apart, so a long run takes about as long to watch as a short one.

use super::breaking::PinnedViolation;
use super::cursor::CursorPosition;
use super::{Effect, Laboratory};
use crate::scene::motion::Micros;

/// A run opens this long before its first caption, in milliseconds of playback: about eight message delays.
const OPENING_MS: f64 = 8_000.0;
/// How long playback holds still at a caption, in milliseconds.
const HOLD_MS: f64 = 2_000.0;
/// The last this many milliseconds before a caption play at the normal speed.
const APPROACH_MS: f64 = 4_000.0;
/// The rest of the way from the previous caption takes at most this many milliseconds.
const TRANSIT_MS: f64 = 4_000.0;
/// The ratio of the timeline's initial window to the duration of the captions.
const WINDOW_RATIO: f64 = 1.7;

impl PinnedViolation {
    /// The times of the captions, in order.
    fn times(&self) -> impl DoubleEndedIterator<Item = Micros> {
        self.found.captions.iter().map(|caption| Micros::from(caption.at))
    }

    /// The number of captions up to and including `time`.
    #[must_use]
    pub fn captions_by(&self, time: Micros) -> usize {
        self.times().take_while(|at| *at <= time).count()
    }

    /// The cursor position shortly before the first caption.
    pub(super) fn opening(&self) -> CursorPosition {
        let first = self.times().next().unwrap_or_default();
        CursorPosition { time: (first - self.scenario.speed().span(OPENING_MS)).max(Micros::ZERO), position: None }
    }

    /// The duration that the timeline shows at first: the captions fill a little more than half of it.
    pub(super) fn window(&self) -> Micros {
        let last = self.times().next_back().unwrap_or_default();
        ((last - self.opening().time) * WINDOW_RATIO).max(self.scenario.speed().span(OPENING_MS))
    }
}

impl Laboratory {
    /// Pauses at the caption with this index.
    pub(super) fn go_to_caption(&mut self, index: usize) -> Vec<Effect> {
        let Some(at) = self.pin().and_then(|pin| pin.times().nth(index)) else { return Vec::new() };
        // Stopping now would abandon the run that is still being computed.
        if self.player.is_computing() {
            return Vec::new();
        }
        self.player.halt();
        self.breaking.autoplay = false;
        self.player.seek(at)
    }

    /// Adjusts a frame of `elapsed_ms` that would move the cursor to `time`.
    pub(super) fn paced_by_captions(&mut self, time: Micros, elapsed_ms: f64) -> Micros {
        let now = self.player.run().cursor.time;
        let Some(pin) = self.pin() else { return time };
        if self.player.pair().is_some() {
            return time;
        }
        let Some(next) = pin.times().find(|at| *at > now) else { return time };
        let previous = pin.times().rfind(|at| *at <= now).unwrap_or(pin.opening().time);
        if self.breaking.hold_ms > 0.0 {
            self.breaking.hold_ms -= elapsed_ms;
            return now;
        }
        // A speed that the user has chosen is left alone.
        if self.player.playback.speed != self.player.run().scenario.speed() {
            return time.min(next);
        }
        let approach_start = next - self.player.playback.speed.span(APPROACH_MS);
        let transit_time = now + (approach_start - previous) * elapsed_ms / TRANSIT_MS;
        time.max(transit_time.min(approach_start)).min(next)
    }

    /// Runs after a frame moved the cursor from `before`. Holds at a caption that it has reached, or pauses at the
    /// last.
    pub(super) fn follow_captions(&mut self, before: Micros) -> Vec<Effect> {
        let Some(pin) = self.pin() else { return Vec::new() };
        let reached_count = pin.captions_by(self.player.run().cursor.time);
        if reached_count == pin.captions_by(before) {
            return Vec::new();
        }
        if reached_count == pin.found.captions.len() {
            return self.go_to_caption(reached_count - 1);
        }
        self.breaking.hold_ms = HOLD_MS;
        Vec::new()
    }
}
