//! Plays a run step by step, at the pace of a reader.
//!
//! The narrator divides the run into steps (`captions::steps`). The picture rests at the end of a step, where it agrees
//! with the sentence, and then travels to the end of the next one. The sentence stays during that journey, because it
//! reports the past. So the journey counts as reading time. A write does not rest: its sentences announce messages, and
//! these travel for as long as the reading takes.

use core::ops::Range;

use quorumscope_figure::glossary;
use quorumscope_figure::narration::conditions;
use quorumscope_view::captions::{Caption, Conditions, Topic};
use quorumscope_view::view_model::Focus;

use crate::model::cursor::{Cursor, CursorLocation, Marks};
use crate::model::speed::Speed;
use crate::model::{Effect, Player, Run};
use crate::scene::motion::Micros;
use crate::scene::step::Step;
use crate::shared::Shared;
use crate::timeline::playback::LONGEST_FRAME_MS;

/// The time that a reader needs for one word, in milliseconds. That is 240 words a minute.
const MS_PER_WORD: f64 = 250.0;

/// The longest journey between two steps, in milliseconds. A timeout passes faster than the chosen speed to fit in.
const MAX_TRAVEL_MS: f64 = 3_000.0;

/// Playback is this much faster while no further step is known.
const IDLE_SPEEDUP: f64 = 10.0;

/// *Next* gives up if no step comes within this many milliseconds.
const MAX_IDLE_MS: f64 = 12_000.0;

/// The most steps with one sentence that are merged. It bounds the views that a search computes. A stalled cluster
/// repeats its sentence with each retry and each campaign.
const MAX_MERGED_STEPS: usize = 1_024;

/// The most reasons that are remembered as given. The oldest is then waited for again.
const MAX_GIVEN_REASONS: usize = 64;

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

/// The viewer's progress with the current sentence.
#[derive(Default)]
pub(crate) struct Reading {
    /// The milliseconds of playback until the sentence and its reason can have been read.
    unread_ms: f64,
    /// The milliseconds for which the picture has been travelling to the next step.
    travelled_ms: f64,
    /// The milliseconds since *Next* was pressed in which no further step was known.
    idle_ms: f64,
    /// Whether the sentence is about a phase of a write.
    is_write: bool,
    /// The reason that is being read for the first time, or else empty.
    new_reason: String,
    /// The reasons that have stayed long enough to be read, oldest first.
    given_reasons: Vec<String>,
}

impl Reading {
    /// Starts to read `caption`.
    pub(super) fn begin(&mut self, Caption { topic, headline, detail, principle, .. }: &Caption) {
        let reason = glossary::plain(principle);
        self.new_reason = if self.given_reasons.contains(&reason) { String::new() } else { reason };
        let texts = [headline, detail, &self.new_reason];
        let word_count: usize = texts.iter().map(|text| text.split_whitespace().count()).sum();
        self.unread_ms = word_count as f64 * MS_PER_WORD;
        // A button acts between two frames, so the next one also counts time from before the sentence appeared.
        if *topic == Some(Topic::Fault) {
            self.unread_ms += LONGEST_FRAME_MS;
        }
        self.travelled_ms = 0.0;
        self.is_write = *topic == Some(Topic::Write);
    }

    /// Starts to read a text of `word_count` words that is not the narrator's.
    pub(crate) fn of_words(word_count: usize) -> Self {
        Self { unread_ms: word_count as f64 * MS_PER_WORD, ..Self::default() }
    }

    /// Returns the location that playback reaches after `frame_ms` on its way from `now` to `next_step`, or `None` if
    /// the picture rests. It arrives when the sentence can have been read.
    pub(crate) fn travel(
        &mut self,
        now: Micros,
        next_step: CursorLocation,
        speed: Speed,
        frame_ms: f64,
    ) -> Option<CursorLocation> {
        let is_read = self.read_for(frame_ms);
        let distance = next_step.time - now;
        let mut travel_ms = (distance / speed.span(1.0)).min(MAX_TRAVEL_MS - self.travelled_ms);
        if self.is_write && distance > Micros::ZERO {
            travel_ms = travel_ms.max(self.unread_ms);
        }
        if travel_ms <= frame_ms {
            return if is_read { Some(next_step) } else { None };
        }
        if self.unread_ms > travel_ms {
            return None;
        }
        self.travelled_ms += frame_ms;
        Some(CursorLocation::at(now + distance * (frame_ms / travel_ms)))
    }

    /// Stops waiting, because the viewer has asked to go on.
    pub(crate) fn skip(&mut self) {
        self.unread_ms = 0.0;
        self.idle_ms = 0.0;
    }

    /// Lets `elapsed_ms` pass, and returns whether the sentence can have been read.
    pub(crate) fn read_for(&mut self, elapsed_ms: f64) -> bool {
        self.unread_ms -= elapsed_ms;
        if self.unread_ms > 0.0 {
            return false;
        }
        if !self.new_reason.is_empty() {
            if self.given_reasons.len() == MAX_GIVEN_REASONS {
                self.given_reasons.remove(0);
            }
            self.given_reasons.push(core::mem::take(&mut self.new_reason));
        }
        true
    }
}

/// The steps around the cursor. Finding them takes views at other positions, which is too slow for each frame.
#[derive(Default)]
pub(crate) struct StepCache {
    /// The marks for which the other fields are valid. They change whenever the records do.
    marks: Shared<Marks>,
    /// The end of the latest step, and its caption.
    latest: Option<(u64, Caption)>,
    /// The positions that lead to one next step, and its end if the known records have one.
    next: (Range<u64>, Option<CursorLocation>),
}

impl Cursor {
    /// The end of the step whose last record has the position `record` in the run. An event also includes later records,
    /// such as the loss of a message, but a step stays at its instant.
    fn step_end(&self, record: u64) -> u64 {
        let position = record - self.timeline.dropped();
        let instant_end = self.timeline.record(position).map(|record| self.timeline.position_at(record.at));
        self.event_end(position + 1).min(instant_end.unwrap_or(u64::MAX))
    }

    /// The end of the last step that ends before `position`, even if it repeats a sentence.
    fn step_end_before(&self, position: u64) -> Option<u64> {
        let mut record = self.timeline.dropped() + position;
        loop {
            record = self.narrator.previous_step(record)?;
            let end = self.step_end(record);
            if end < position {
                return Some(end);
            }
        }
    }

    fn caption_of_step(&mut self, end: u64, conditions: Conditions) -> Caption {
        let position_in_run = self.timeline.dropped() + end;
        self.narrator.step_caption(position_in_run, self.timeline.view_at(end), conditions)
    }

    /// The caption of the latest step that has ended at the cursor, if there is one.
    pub(super) fn step_caption(&mut self, conditions: Conditions) -> Option<Caption> {
        if self.steps.marks != self.marks {
            self.steps = StepCache { marks: self.marks.clone(), ..StepCache::default() };
        }
        let end = self.step_end_before(self.position + 1)?;
        if self.steps.latest.as_ref().is_none_or(|(cached_end, _)| *cached_end != end) {
            self.steps.latest = Some((end, self.caption_of_step(end, conditions)));
        }
        self.steps.latest.as_ref().map(|(_, caption)| caption.clone())
    }

    /// Whether the cursor rests at the end of a step.
    pub(super) fn is_at_step_end(&self) -> bool {
        let is_at_end = self.steps.latest.as_ref().is_some_and(|(end, _)| *end == self.position);
        let last_record = self.position.checked_sub(1).and_then(|position| self.timeline.record(position));
        is_at_end && last_record.is_some_and(|record| self.time - Micros::from(record.at) < Micros(1.0))
    }

    /// The messages of the step that has just ended, or else of the one under way. Call [`Self::step_caption`] first.
    pub(super) fn step(&self, focus: Option<Focus>) -> Step {
        let has_ended = self.is_at_step_end();
        let start = self.step_end_before(if has_ended { self.position } else { self.position + 1 }).unwrap_or(0);
        Step::new(&self.timeline, &self.view, (start, self.position), has_ended, focus)
    }

    /// The end of the next step with a new sentence, if the known records have one.
    fn next_step(&mut self, conditions: Conditions) -> Option<CursorLocation> {
        let current = self.step_caption(conditions).unwrap_or_default();
        if !self.steps.next.0.contains(&self.position) {
            let next = self.find_step_after(&current, conditions);
            self.steps.next = (self.position..next.and_then(|next| next.position).unwrap_or(u64::MAX), next);
        }
        self.steps.next.1
    }

    fn find_step_after(&mut self, current: &Caption, conditions: Conditions) -> Option<CursorLocation> {
        let mut end = self.position;
        for _ in 0..MAX_MERGED_STEPS {
            end = self.step_end(self.narrator.next_step(self.timeline.dropped() + end)?);
            if !self.caption_of_step(end, conditions).says_the_same_as(current) {
                break;
            }
        }
        Some(CursorLocation { time: Micros::from(self.timeline.record(end - 1)?.at), position: Some(end) })
    }

    /// The position before the cursor at which a new sentence last appeared.
    fn previous_step(&mut self, conditions: Conditions) -> Option<u64> {
        let mut end = self.step_end_before(self.position)?;
        let caption = self.caption_of_step(end, conditions);
        for _ in 1..MAX_MERGED_STEPS {
            let Some(earlier_end) = self.step_end_before(end) else { break };
            if !self.caption_of_step(earlier_end, conditions).says_the_same_as(&caption) {
                break;
            }
            end = earlier_end;
        }
        Some(end)
    }
}

impl Run {
    /// The facts that the narrator cannot read from the records.
    pub(super) fn conditions(&self) -> Conditions {
        self.scenario.parsed().map(conditions).unwrap_or_default()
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
        self.playback.reading.travelled_ms = 0.0;
        let conditions = self.run().conditions();
        match self.run_mut().cursor.previous_step(conditions) {
            Some(end) => self.seek_position(end),
            None => self.seek_within_known(Micros::ZERO),
        }
        self.prefetch()
    }

    pub(super) fn next_step(&mut self) -> Option<CursorLocation> {
        let conditions = self.run().conditions();
        self.run_mut().cursor.next_step(conditions)
    }

    /// Returns the location that playback reaches after `frame_ms`, or `None` if the picture rests. The location has a
    /// position only at the end of a step.
    pub(crate) fn step_destination(&mut self, frame_ms: f64) -> Option<CursorLocation> {
        let now = self.run().cursor.time;
        let speed = self.playback.speed;
        let Some(next_step) = self.next_step() else {
            let reading = &mut self.playback.reading;
            reading.read_for(frame_ms);
            reading.idle_ms += frame_ms;
            if self.playback.mode == Mode::Manual && reading.idle_ms > MAX_IDLE_MS {
                self.playback.playing = false;
            }
            return Some(CursorLocation::at(now + speed.span(frame_ms) * IDLE_SPEEDUP));
        };
        self.playback.reading.travel(now, next_step, speed, frame_ms)
    }

    /// Moves the cursor to a location from [`Self::step_destination`], and pauses at a manual step or the run's end.
    pub(crate) fn end_step_frame(&mut self, destination: CursorLocation) -> Vec<Effect> {
        let Some(end) = destination.position else { return self.end_frame(destination.time) };
        self.seek_position(end);
        self.playback.reading.travelled_ms = 0.0;
        self.playback.playing &= self.playback.mode != Mode::Manual;
        self.prefetch()
    }
}
