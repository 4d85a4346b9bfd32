//! Plays a counterexample from caption to caption.
//!
//! The captions are its steps: playback travels from one to the next at the pace of a reader, and pauses at the last.

use quorumscope_figure::pacing::Reading;

use crate::model::cursor::CursorLocation;
use crate::model::{Effect, Laboratory};
use crate::rules::model::PinnedViolation;
use crate::scene::motion::Micros;

/// A run opens this long before its first caption, in milliseconds of playback: about eight message delays.
const OPENING_MS: f64 = 8_000.0;
/// The ratio of the timeline's initial window to the duration of the captions.
const WINDOW_RATIO: f64 = 1.7;

impl PinnedViolation {
    /// The times of the captions, in order.
    fn caption_times(&self) -> impl DoubleEndedIterator<Item = Micros> {
        self.counterexample.captions.iter().map(|caption| Micros::from(caption.at))
    }

    /// The number of captions up to and including `time`.
    #[must_use]
    pub fn caption_count_at(&self, time: Micros) -> usize {
        self.caption_times().take_while(|at| *at <= time).count()
    }

    /// The cursor position shortly before the first caption.
    pub(crate) fn opening_location(&self) -> CursorLocation {
        let first = self.caption_times().next().unwrap_or_default();
        CursorLocation { time: (first - self.scenario.speed().span(OPENING_MS)).max(Micros::ZERO), position: None }
    }

    /// The duration that the timeline shows at first: the captions fill a little more than half of it.
    pub(crate) fn timeline_window(&self) -> Micros {
        let last = self.caption_times().next_back().unwrap_or_default();
        ((last - self.opening_location().time) * WINDOW_RATIO).max(self.scenario.speed().span(OPENING_MS))
    }
}

impl Laboratory {
    /// Pauses at the caption with this index.
    pub(crate) fn go_to_caption(&mut self, index: usize) -> Vec<Effect> {
        let Some(at) = self.pin().and_then(|pin| pin.caption_times().nth(index)) else { return Vec::new() };
        // Stopping now would abandon the run that is still being computed.
        if self.player.is_computing() {
            return Vec::new();
        }
        self.player.stop_playback();
        self.search.autoplay = false;
        self.player.seek(at)
    }

    /// Adjusts a frame of `elapsed_ms` that would move the cursor to `target`.
    pub(crate) fn pace_by_captions(&mut self, target: Micros, elapsed_ms: f64) -> Micros {
        let now = self.player.run().cursor.time;
        let Some(pin) = self.pin() else { return target };
        if self.player.pair().is_some() {
            return target;
        }

        let Some(next_caption) = pin.caption_times().find(|at| *at > now) else { return target };
        // A caption describes its own moment, so the picture rests for all of its reading time.
        if !self.search.reading.read_for(elapsed_ms) {
            return now;
        }
        let speed = self.player.playback.speed;
        // A speed that the user has chosen is left alone.
        if speed != self.player.run().scenario.speed() {
            return target.min(next_caption);
        }
        self.search.reading.travel(now, next_caption, speed, elapsed_ms).unwrap_or(now)
    }

    /// Runs after a frame moved the cursor from `previous_time`. Holds at a caption that it has reached, or pauses at
    /// the last.
    pub(crate) fn hold_at_reached_caption(&mut self, previous_time: Micros) -> Vec<Effect> {
        let Some(pin) = self.pin() else { return Vec::new() };
        let reached_count = pin.caption_count_at(self.player.run().cursor.time);
        if reached_count == pin.caption_count_at(previous_time) {
            return Vec::new();
        }
        if reached_count == pin.counterexample.captions.len() {
            return self.go_to_caption(reached_count - 1);
        }
        let now = self.player.run().cursor.time;
        let captions = pin.counterexample.captions.iter();
        let reached =
            captions.filter(|caption| Micros::from(caption.at) > previous_time && Micros::from(caption.at) <= now);
        self.search.reading = Reading::of_words(reached.map(|caption| caption.text.split_whitespace().count()).sum());
        Vec::new()
    }
}
