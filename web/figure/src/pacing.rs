//! Plays a run step by step, at the pace of a reader. The page and the figures share this module.
//!
//! The narrator divides the run into steps (`captions::steps`). The picture rests at the end of a step, where it agrees
//! with the sentence, and then travels to the end of the next one. The sentence stays during that journey, because it
//! reports the past. So the journey counts as reading time. A write does not rest: its sentences announce messages, and
//! these travel for as long as the reading takes. Nor does a figure rest at its start, where it would seem not to play.

use core::ops::Range;

use quorumscope_core::types::Time;
use quorumscope_view::captions::{Caption, Conditions, Narrator, Topic};
use quorumscope_view::timeline::Timeline;

use crate::glossary;
use crate::scene::motion::Micros;
use crate::speed::Speed;

/// The time that a reader needs for one word, in milliseconds. That is 240 words a minute.
pub const MS_PER_WORD: f64 = 250.0;

/// The cap on a frame's duration, in milliseconds. A longer gap means that the tab slept, and time must not jump.
pub const LONGEST_FRAME_MS: f64 = 100.0;

/// The longest journey between two steps, in milliseconds. A timeout passes faster than the chosen speed to fit in.
const MAX_TRAVEL_MS: f64 = 3_000.0;

/// The most steps with one sentence that are merged. It bounds the views that a search computes. A stalled cluster
/// repeats its sentence with each retry and each campaign.
const MAX_MERGED_STEPS: usize = 1_024;

/// The most reasons that are remembered as given. The oldest is then waited for again.
const MAX_GIVEN_REASONS: usize = 64;

/// The viewer's progress with the current sentence.
#[derive(Default)]
pub struct Reading {
    /// The milliseconds of playback until the sentence and its reason can have been read.
    unread_ms: f64,
    /// The milliseconds for which the picture has been travelling to the next step.
    travelled_ms: f64,
    /// Whether the journey begins at once, and lasts at least as long as the reading.
    travels_at_once: bool,
    /// The reason that is being read for the first time, or else empty.
    new_reason: String,
    /// The reasons that have stayed long enough to be read, oldest first.
    given_reasons: Vec<String>,
}

impl Reading {
    /// Starts to read `caption`.
    pub fn begin(&mut self, Caption { topic, headline, detail, principle, .. }: &Caption) {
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
        self.travels_at_once = *topic == Some(Topic::Write);
    }

    /// Starts to read the narrator's `caption` at the start of a figure.
    pub fn begin_opening(&mut self, caption: &Caption) {
        self.begin(caption);
        self.travels_at_once = true;
    }

    /// Starts to read an author's caption of `word_count` words at the start of a figure. The journey takes exactly that
    /// time, so that no other sentence appears for a moment before the first step.
    pub fn begin_authors_opening(&mut self, word_count: usize) {
        self.new_reason.clear();
        self.unread_ms = word_count as f64 * MS_PER_WORD;
        self.travelled_ms = MAX_TRAVEL_MS;
        self.travels_at_once = true;
    }

    /// Starts to read a text of `word_count` words that is not the narrator's.
    #[must_use]
    pub fn of_words(word_count: usize) -> Self {
        Self { unread_ms: word_count as f64 * MS_PER_WORD, ..Self::default() }
    }

    /// Returns the time that playback reaches after `frame_ms` on its way from `now` to `destination`, or `None` if the
    /// picture rests. It returns `destination` itself when the sentence can have been read.
    pub fn travel(&mut self, now: Micros, destination: Micros, speed: Speed, frame_ms: f64) -> Option<Micros> {
        let is_read = self.read_for(frame_ms);
        let distance = destination - now;
        let mut travel_ms = (distance / speed.span(1.0)).min(MAX_TRAVEL_MS - self.travelled_ms);
        if self.travels_at_once && distance > Micros::ZERO {
            travel_ms = travel_ms.max(self.unread_ms);
        }
        if travel_ms <= frame_ms {
            return if is_read { Some(destination) } else { None };
        }
        if self.unread_ms > travel_ms {
            return None;
        }
        self.travelled_ms += frame_ms;
        Some(now + distance * (frame_ms / travel_ms))
    }

    /// Gives the next journey its full time, because the picture has arrived or has jumped.
    pub fn end_journey(&mut self) {
        self.travelled_ms = 0.0;
    }

    /// Stops waiting, because the viewer has asked to go on.
    pub fn skip(&mut self) {
        self.unread_ms = 0.0;
    }

    /// Lets `elapsed_ms` pass, and returns whether the sentence can have been read.
    pub fn read_for(&mut self, elapsed_ms: f64) -> bool {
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

/// The end of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepEnd {
    /// The time of the step's last record.
    pub at: Time,
    /// The position in the timeline after that record.
    pub position: u64,
}

/// The steps around one position. Finding them takes views at other positions, which is too slow for each frame. Replace
/// the cache whenever the records change.
#[derive(Default)]
pub struct StepCache {
    /// The end of the latest step, and its caption.
    latest: Option<(u64, Caption)>,
    /// The positions that lead to one next step, and its end if the known records have one.
    next: (Range<u64>, Option<StepEnd>),
}

/// Finds the steps of a run. Positions are those of `timeline`, whose records `narrator` has observed.
pub struct Steps<'a> {
    /// The records.
    pub timeline: &'a mut Timeline,
    /// The narrator of these records.
    pub narrator: &'a Narrator,
    /// The results of earlier calls on the same records.
    pub cache: &'a mut StepCache,
    /// The facts that the narrator cannot read from the records.
    pub conditions: Conditions,
}

impl Steps<'_> {
    /// The last step that has ended at `position`, even if it repeats a sentence.
    #[must_use]
    pub fn latest(&self, position: u64) -> Option<StepEnd> {
        let mut record = self.timeline.dropped() + position + 1;
        loop {
            record = self.narrator.previous_step(record)?;
            let end = self.step_end(record)?;
            if end.position <= position {
                return Some(end);
            }
        }
    }

    /// The position at which the step that ends at `end` has begun.
    #[must_use]
    pub fn start_of(&self, end: u64) -> u64 {
        self.before(end).map_or(0, |previous| previous.position)
    }

    /// The caption of the [`latest`](Self::latest) step.
    pub fn caption(&mut self, position: u64) -> Option<Caption> {
        let end = self.latest(position)?.position;
        if self.cache.latest.as_ref().is_none_or(|(cached_end, _)| *cached_end != end) {
            self.cache.latest = Some((end, self.caption_of_step(end)));
        }
        self.cache.latest.as_ref().map(|(_, caption)| caption.clone())
    }

    /// The first step after `position` with a new sentence, if the known records have one.
    pub fn next(&mut self, position: u64) -> Option<StepEnd> {
        if !self.cache.next.0.contains(&position) {
            let next = self.find_next(position);
            self.cache.next = (position..next.map_or(u64::MAX, |next| next.position), next);
        }
        self.cache.next.1
    }

    /// The step before `position` at which a new sentence last appeared.
    pub fn previous(&mut self, position: u64) -> Option<StepEnd> {
        let mut end = self.before(position)?;
        let caption = self.caption_of_step(end.position);
        for _ in 1..MAX_MERGED_STEPS {
            let Some(earlier) = self.before(end.position) else { break };
            if !self.caption_of_step(earlier.position).says_the_same_as(&caption) {
                break;
            }
            end = earlier;
        }
        Some(end)
    }

    fn find_next(&mut self, position: u64) -> Option<StepEnd> {
        let current = self.caption(position).unwrap_or_default();
        let mut end = StepEnd { at: Time(0), position };
        for _ in 0..MAX_MERGED_STEPS {
            end = self.step_end(self.narrator.next_step(self.timeline.dropped() + end.position)?)?;
            if !self.caption_of_step(end.position).says_the_same_as(&current) {
                break;
            }
        }
        Some(end)
    }

    fn before(&self, position: u64) -> Option<StepEnd> {
        self.latest(position.checked_sub(1)?)
    }

    /// The end of the step whose last record has the position `record` in the run. An event also includes later records,
    /// such as the loss of a message, but a step stays at its instant.
    fn step_end(&self, record: u64) -> Option<StepEnd> {
        let position = record.checked_sub(self.timeline.dropped())?;
        let at = self.timeline.record(position)?.at;
        Some(StepEnd { at, position: self.timeline.event_end(position + 1).min(self.timeline.position_at(at)) })
    }

    fn caption_of_step(&mut self, end: u64) -> Caption {
        let position_in_run = self.timeline.dropped() + end;
        self.narrator.step_caption(position_in_run, self.timeline.view_at(end), self.conditions)
    }
}
