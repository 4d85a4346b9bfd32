//! Shows the narrator's caption and its list of episodes, and acts on their links.
//!
//! The cursor feeds the narrator, which chooses the words (`captions`). This module asks it again
//! whenever the view changes, and paces what screen readers hear.

use quorumscope_core::types::{NodeId, Time};
use quorumscope_figure::glossary;
use quorumscope_view::captions::{Caption, Episode, RuleLink, Topic};
use quorumscope_view::step::find;

use crate::model::cursor::to_record_time;
use crate::model::selection::{Selection, Sheet};
use crate::model::{Effect, Player};
use crate::scene::motion::Micros;
use crate::scene::step::Step;
use crate::shared::Shared;

/// How long a step of an episode stays in the caption, in multiples of [`Player::linger`].
const READING_TIME_IN_LINGERS: f64 = 2.0;

/// The number of episodes that are listed.
const MAX_EPISODES: usize = 6;

/// The minimum interval between screen reader announcements, in milliseconds.
const MIN_ANNOUNCEMENT_INTERVAL_MS: f64 = 1_500.0;

/// An input from the caption or the list of episodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NarrationAction {
    /// Play the run again from shortly before this time.
    Replay(Time),
    /// Show the step in which a node applied this rule.
    ShowRule(RuleLink),
}

/// A subject on which the caption stays while an action paces the playback.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeldSubject {
    /// This server is down, and the writes that it misses pass too fast to be read.
    Outage(NodeId),
    /// Playback rests on the compacted logs.
    Compaction,
}

/// What the narrator says at the cursor. Each part changes its identity only if its content changes.
#[derive(Default)]
pub struct Narration {
    /// The main event.
    pub caption: Shared<Caption>,
    /// What the picture shows of the current step. It is empty during continuous playback.
    pub step: Shared<Step>,
    /// The latest episodes. During a replay, the list still ends where the replay was requested.
    pub episodes: Shared<Vec<Episode>>,
    /// The number of `episodes` that have begun at the cursor.
    pub begun_count: usize,
    /// The cursor's `view_version` and time, the held subject and the kind of playback that the other fields describe.
    view_version: u64,
    time: Micros,
    held_subject: Option<HeldSubject>,
    by_steps: bool,
}

impl Player {
    pub(crate) fn on_narration_action(&mut self, action: NarrationAction) -> Vec<Effect> {
        // The cursor still belongs to the previous run.
        if self.is_computing() {
            return Vec::new();
        }
        match action {
            NarrationAction::Replay(at) => self.replay_from(at),
            NarrationAction::ShowRule(link) => {
                self.show_rule(link);
                Vec::new()
            }
        }
    }

    fn replay_from(&mut self, at: Time) -> Vec<Effect> {
        self.run_mut().cursor.remember_position();
        // A live cluster finishes an episode within milliseconds.
        if self.playback.following {
            self.playback.speed = self.run().scenario.speed();
        }
        self.resume_playback();
        // A lead would make the viewer wait for the sentence before the episode.
        if self.plays_by_steps() {
            self.seek_within_known(Micros::from(at) - Micros(1.0));
            return match self.next_step() {
                Some(step) if step.time > Micros::from(at) => self.end_step_frame(step),
                // A fault often shares its instant with the step at which the picture rested.
                Some(_) | None => self.seek(Micros::from(at)),
            };
        }
        self.seek(Micros::from(at) - self.linger())
    }

    /// Opens the debugger at the rule. If the protocol or the step has no rules, the inspector explains the record.
    fn show_rule(&mut self, link: RuleLink) {
        let cursor = &self.run().cursor;
        let Some(position) = link.position.checked_sub(cursor.timeline.dropped()) else { return };
        let Some(record_id) = cursor.timeline.record(position).map(|record| record.id) else { return };
        if let Some(step) = find::step_containing(&cursor.timeline, position)
            && self.paper().is_some()
        {
            return self.go_to_rule(step, link.name);
        }

        let event_end = cursor.timeline.event_end(position + 1);
        self.stop_playback();
        self.seek_position(event_end);
        self.selection = Some(Selection::Record(record_id));
        self.sheet = Some(Sheet::Inspector);
    }

    /// Updates the caption and the episodes if the cursor has moved, and then the text for screen readers.
    pub(crate) fn update_narration(&mut self, held_subject: Option<HeldSubject>) {
        // The caption belongs to the picture, which stays until the run has opened.
        if self.is_computing() {
            return;
        }
        let linger = self.linger();
        let by_steps = self.plays_by_steps();
        let run = self.runs.inspected_mut();
        let now = run.cursor.time;
        let has_changed = run.narration.view_version != run.cursor.view_version
            || run.narration.held_subject != held_subject
            || run.narration.by_steps != by_steps
            || (by_steps && held_subject.is_none() && run.is_at_step_end() != run.narration.step.has_ended);
        // An idle cluster has no records, but its latest episode still grows old.
        if has_changed || (now - run.narration.time).abs() > linger {
            let read_until = to_record_time((now - linger * READING_TIME_IN_LINGERS).max(Micros::ZERO));
            let conditions = run.conditions();
            let mut caption = match held_subject {
                Some(HeldSubject::Outage(node)) => Caption::for_outage(&run.cursor.view, node),
                Some(HeldSubject::Compaction) => run.cursor.compaction_caption(conditions),
                None => None,
            };
            if caption.is_none() && by_steps {
                // The steps of an election during an outage would pass too fast to be read.
                let is_skipping = held_subject.is_some() && run.cursor.view.violations.is_empty();
                let shown = Some((*run.narration.caption).clone());
                let (mut steps, position) = run.steps();
                caption = if is_skipping { shown } else { steps.caption(position) };
            }
            let caption = caption.unwrap_or_else(|| run.cursor.caption(read_until, conditions));
            let step = match held_subject {
                None if by_steps => run.step(caption.focus.clone()),
                Some(_) | None => Step::without_messages(caption.focus.clone()),
            };
            let episodes = run.cursor.episodes(MAX_EPISODES, conditions);
            let position = run.cursor.position_in_run();

            let narration = &mut run.narration;
            narration.view_version = run.cursor.view_version;
            narration.time = now;
            narration.step = Shared::new(step);
            narration.held_subject = held_subject;
            narration.by_steps = by_steps;
            narration.begun_count = episodes.partition_point(|episode| episode.position < position);
            if !caption.says_the_same_as(&narration.caption) {
                self.playback.reading.begin(&caption);
            }
            if caption != *narration.caption {
                narration.caption = Shared::new(caption);
            }
            if episodes != *narration.episodes {
                narration.episodes = Shared::new(episodes);
            }
        }
        self.update_announcement();
    }

    /// During playback, announcements are spaced so that each can be heard, and leave out the phases of writes.
    fn update_announcement(&mut self) {
        let caption = self.run().narration.caption.clone();
        let must_wait = match caption.topic {
            Some(Topic::Write) => true,
            // A fault confirms the user's own action.
            Some(Topic::Fault | Topic::Violation) => false,
            Some(_) | None => self.playback.silent_ms < MIN_ANNOUNCEMENT_INTERVAL_MS,
        };
        if caption == self.announced || (self.playback.playing && must_wait) {
            return;
        }
        self.announced = caption;
        self.playback.silent_ms = 0.0;
    }

    /// The text for screen readers: the sentences of a recent caption.
    #[must_use]
    pub fn announcement(&self) -> String {
        let Caption { headline, detail, principle, .. } = &*self.announced;
        let mut text = headline.clone();
        for sentence in [detail, &glossary::plain(principle)] {
            if !sentence.is_empty() {
                text.extend([" ", sentence]);
            }
        }
        text
    }
}
