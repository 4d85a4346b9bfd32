//! Shows the narrator's caption and its list of episodes, and acts on their links.
//!
//! The cursor feeds the narrator, which chooses the words (`presentation::narration`). This module asks it again
//! whenever the view changes, and paces what screen readers hear.

use quorumscope_core::types::{NodeId, Time};
use quorumscope_figure::glossary;
use quorumscope_figure::narration::conditions;
use quorumscope_view::captions::{Caption, Episode, RuleLink, Topic};
use quorumscope_view::step::find;

use crate::model::cursor::to_record_time;
use crate::model::selection::{Selection, Sheet};
use crate::model::{Effect, Player};
use crate::scene::motion::Micros;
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
    /// The latest episodes. During a replay, the list still ends where the replay was requested.
    pub episodes: Shared<Vec<Episode>>,
    /// The number of `episodes` that have begun at the cursor.
    pub begun_count: usize,
    /// The cursor's `view_version` and time, and the held subject, that the other fields describe.
    view_version: u64,
    time: Micros,
    held_subject: Option<HeldSubject>,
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
        self.playback.playing = true;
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

        let event_end = cursor.event_end(position + 1);
        self.stop_playback();
        self.seek_position(event_end);
        self.selection = Some(Selection::Record(record_id));
        self.sheet = Some(Sheet::Inspector);
    }

    /// Updates the caption and the episodes if the cursor has moved, and then the text for screen readers.
    pub(crate) fn update_narration(&mut self, held_subject: Option<HeldSubject>) {
        let linger = self.linger();
        let run = self.runs.inspected_mut();
        let now = run.cursor.time;
        let has_changed =
            run.narration.view_version != run.cursor.view_version || run.narration.held_subject != held_subject;
        // An idle cluster has no records, but its latest episode still grows old.
        if has_changed || (now - run.narration.time).abs() > linger {
            let read_until = to_record_time((now - linger * READING_TIME_IN_LINGERS).max(Micros::ZERO));
            let conditions = run.scenario.parsed().map(conditions).unwrap_or_default();
            let held_caption = match held_subject {
                Some(HeldSubject::Outage(node)) => Caption::for_outage(&run.cursor.view, node),
                Some(HeldSubject::Compaction) => run.cursor.compaction_caption(conditions),
                None => None,
            };
            let caption = held_caption.unwrap_or_else(|| run.cursor.caption(read_until, conditions));
            let episodes = run.cursor.episodes(MAX_EPISODES, conditions);
            let position = run.cursor.position_in_run();

            let narration = &mut run.narration;
            narration.view_version = run.cursor.view_version;
            narration.time = now;
            narration.held_subject = held_subject;
            narration.begun_count = episodes.partition_point(|episode| episode.position < position);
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
