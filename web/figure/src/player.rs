//! Playback of a figure.
//!
//! The caller owns the clock and the cursor. Each call does a bounded slice of work and reports whether it has
//! finished; if not, the caller repeats it. This lets a figure run on the main thread of a host page without blocking
//! it.

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::Body;
use quorumscope_core::types::Time;
use quorumscope_lab::scenario::share::{self, ShareLink};
use quorumscope_lab::scenario::{RunError, Scenario};
use quorumscope_view::View;
use quorumscope_view::captions::Caption;
use quorumscope_view::chart::{Chart, Charts};
use quorumscope_view::lanes::Lanes;
use quorumscope_view::timeline::MarkKind;

use crate::Error;
use crate::draw::traffic::LabelHistory;
use crate::draw::{FRAME_MS, Film, FrameData, FrameOptions, Panel, Patch, RingInputs, Shown};
use crate::narration::{self, READING_MS};
use crate::outcome::{FinishedRun, Outcome};
use crate::pacing::Reading;
use crate::recording::{Event, EventKind, Recording};
use crate::rich_text;
use crate::scene::lanes;
use crate::scene::layout::TRANSITION_MS;
use crate::scene::motion::{Loss, Micros, Pace};
use crate::scene::sides::{connected_components, is_weakened};
use crate::scene::step::Step;
use crate::script::Script;
use crate::speed::latency;

/// How far the simulation runs ahead of the cursor, in milliseconds of playback. Covers the widest time window of the
/// lanes panel.
const LOOKAHEAD_MS: f64 = 20_000.0;
/// The playback time that one pixel of the lanes panel represents, in milliseconds.
const MS_PER_PIXEL: f64 = 20.0;
/// How long the marker of a dropped message stays visible, in milliseconds of playback.
const LOSS_MARKER_MS: f64 = 900.0;
/// The number of most recent records that are searched for dropped messages.
const RECENT_RECORDS: u64 = 256;
/// The maximum size of an animated SVG.
const MAX_FILM_BYTES: usize = 8 << 20;

/// A simulation run that can be rendered at any point in time.
pub struct Figure {
    script: Script,
    recording: Recording,
    /// The cached space-time diagram.
    lanes: Lanes,
    /// The cache key of `lanes`: the time window and the number of records up to its end.
    lanes_key: Option<(Time, Time, u64)>,
    /// The cached chart of the most recently drawn round.
    chart: Chart,
    charts: Charts,
    /// The message labels of the latest frame.
    label_history: LabelHistory,
    /// The frame that the latest patch has led to.
    shown: Shown,
    /// The reader's progress with the sentence that playback by steps has shown last.
    reading: (Caption, Reading),
    /// Whether playback by steps was last at the start, so that the opening is already being read.
    is_at_start: bool,
    /// Whether the author's caption at the start hides the narrator's sentence.
    shows_authors_opening: bool,
    pending_command: Option<PendingCommand>,
    animation: Option<AnimationJob>,
}

/// A command and the new run that includes it, kept until that run reaches the command's time.
struct PendingCommand {
    at: Time,
    step: String,
    replay: Recording,
}

/// A partially rendered animation.
struct AnimationJob {
    request: (Time, Time, FrameOptions),
    next_frame_at: Time,
    film: Film,
}

impl Figure {
    /// Creates a figure without simulating anything yet.
    ///
    /// # Errors
    /// Fails if the scenario's settings are invalid.
    pub fn new(script: Script) -> Result<Self, Error> {
        let recording = Recording::new(&script.scenario)?;
        Ok(Self {
            script,
            recording,
            lanes: Lanes::default(),
            lanes_key: None,
            chart: Chart::default(),
            charts: Charts::default(),
            label_history: LabelHistory::default(),
            shown: Shown::default(),
            reading: Default::default(),
            is_at_start: false,
            shows_authors_opening: false,
            pending_command: None,
            animation: None,
        })
    }

    /// The script being played, including the steps added by `command`.
    #[must_use]
    pub fn script(&self) -> &Script {
        &self.script
    }

    /// Adds a caption.
    pub fn add_caption(&mut self, at: Time, text: &str) {
        self.script.add_caption(at, text);
    }

    /// Runs one slice of the simulation. Returns true once `at` can be rendered or the run has reached
    /// [`MAX_RECORDS`](crate::MAX_RECORDS).
    pub fn prepare(&mut self, at: Time) -> bool {
        let lookahead_micros = self.simulated_span(LOOKAHEAD_MS).whole_micros();
        let is_done = self.recording.run_slice(Time(at.0.saturating_add(lookahead_micros)));
        if self.recording.is_full() {
            self.script.end = self.script.end.min(self.simulated_until());
            self.script.start = self.script.start.min(self.script.end);
        }
        is_done
    }

    /// The time up to which the run has been simulated. Rendering clamps later times to this value.
    #[must_use]
    pub fn simulated_until(&self) -> Time {
        self.recording.simulated_until.unwrap_or_default().min(self.script.scenario.until)
    }

    /// Returns the cursor position after `real_ms` milliseconds of playback from `at`. Playback fast-forwards through
    /// idle periods, and stops at the next caption and at the end.
    pub fn advance(&mut self, at: Time, real_ms: f64) -> Time {
        self.prepare(at);
        let Script { scenario, captions, start, end, .. } = &self.script;
        let notable_times = self.notable_times().iter().copied().chain(captions.iter().map(|(at, _)| *at));
        let step_times = scenario.steps.iter().map(|step| step.at);
        // Pre-votes have no headline, so assume that one starts a round trip before each election.
        let elections = self.recording.timeline.marks().iter().filter(|mark| mark.kind == MarkKind::Election);
        let pre_vote_times = elections.map(|mark| Time(mark.at.0.saturating_sub(2 * latency(scenario).whole_micros())));

        let mut previous_moment = at.min(*start);
        let mut next_moment = self.simulated_until();
        let event_times = self.events().iter().map(|event| event.at);
        for moment in notable_times.chain(step_times).chain(pre_vote_times).chain(event_times) {
            if moment <= at {
                previous_moment = previous_moment.max(moment);
            } else {
                next_moment = next_moment.min(moment);
            }
        }

        let speed = self.script.speed();
        let time = Micros::from(at);
        let fast_forwarded =
            match speed.idle_until(time, (Micros::from(previous_moment), Micros::from(next_moment)), true) {
                Some(idle_end) => idle_end.min(time + speed.fast_span(real_ms)),
                None => time,
            };
        let target = Time(fast_forwarded.max(time + speed.span(real_ms)).ceil().whole_micros());
        let next_caption = captions.iter().map(|(at, _)| *at).find(|caption| *caption > at);
        let next_stop = next_caption.unwrap_or(*end).min(*end).min(self.simulated_until());
        target.min(next_stop).max(at)
    }

    /// Like [`advance`](Self::advance), but each step of the narrator stays until it can have been read. So does
    /// an author's caption at the start. The caller rests for the later ones.
    pub fn advance_by_steps(&mut self, at: Time, real_ms: f64) -> Time {
        self.prepare(at);
        let caption = self.step_caption(at).unwrap_or_default();
        let next_caption = self.script.captions.iter().map(|(at, _)| *at).find(|caption| *caption > at);
        let next_notice = self.recording.notices.iter().map(|(at, _)| *at).find(|notice| *notice > at);
        let next_stops = [self.next_step(at), next_caption, next_notice, Some(self.simulated_until())];
        let destination = next_stops.into_iter().flatten().fold(self.script.end, Time::min).max(at);

        let (shown, reading) = &mut self.reading;
        let was_at_start = core::mem::replace(&mut self.is_at_start, at == self.script.start);
        if self.is_at_start && !was_at_start {
            let authors_opening = self.script.captions.iter().rfind(|(time, _)| *time == at);
            self.shows_authors_opening = authors_opening.is_some();
            match authors_opening {
                Some((_, text)) => reading.begin_authors_opening(rich_text::word_count(text)),
                None => reading.begin_opening(&caption),
            }
            *shown = caption;
        } else if !caption.says_the_same_as(shown) {
            self.shows_authors_opening = false;
            reading.begin(&caption);
            *shown = caption;
        }
        let Some(reached) = reading.travel(Micros::from(at), Micros::from(destination), self.script.speed(), real_ms)
        else {
            return at;
        };
        if reached == Micros::from(destination) {
            reading.end_journey();
            if core::mem::take(&mut self.shows_authors_opening) {
                // The sentence may still be the latest one, and has not been read.
                *shown = Caption::default();
            }
            return destination;
        }
        // Rounding must not bring the next sentence early.
        Time(reached.ceil().whole_micros().min(destination.0.saturating_sub(1))).max(at)
    }

    /// The time of the first step after `at` with a new sentence, as far as the run has been simulated.
    pub fn next_step(&mut self, at: Time) -> Option<Time> {
        let position = self.recording.timeline.position_at(at);
        Some(self.recording.steps().next(position)?.at)
    }

    /// The last time before `at` at which a new sentence appeared.
    pub fn previous_step(&mut self, at: Time) -> Option<Time> {
        let position = self.recording.timeline.position_at(Time(at.0.checked_sub(1)?));
        Some(self.recording.steps().previous(position + 1)?.at)
    }

    /// The caption of the latest step at `at`. A figure's cursor is a time, so of several steps in one instant it shows
    /// the last.
    fn step_caption(&mut self, at: Time) -> Option<Caption> {
        let position = self.recording.timeline.position_at(at);
        self.recording.steps().caption(position).map(narration::for_figure)
    }

    /// The messages of the step that ends at `at`, or else of the one under way.
    fn step(&mut self, at: Time) -> Step {
        let focus = self.step_caption(at).and_then(|caption| caption.focus);
        let position = self.recording.timeline.position_at(at);
        let steps = self.recording.steps();
        let ended = steps.latest(position).filter(|end| end.at == at);
        let range = match ended {
            Some(end) => (steps.start_of(end.position), end.position),
            None => (steps.start_of(position + 1), position),
        };
        let timeline = &mut self.recording.timeline;
        let view = timeline.view_at(position).clone();
        Step::new(timeline, &view, range, ended.is_some(), focus)
    }

    /// Picks a time for the initial frame. Call `prepare` for the script's [`poster_time`](Script::poster_time) first.
    ///
    /// This is shortly before the last commit, while the deciding messages are in flight. It is the poster time instead
    /// if the script has captions or a chosen moment, nothing commits, a fault follows the last commit, or a
    /// property is violated.
    #[must_use]
    pub fn initial_time(&self) -> Time {
        let Script { scenario, captions, start, end, chosen_moment, .. } = &self.script;
        let has_chosen_moment = !captions.is_empty() || chosen_moment.is_some();
        let events = || self.events().iter().filter(|event| (*start..=*end).contains(&event.at));
        let has_violation = events().any(|event| matches!(event.kind, EventKind::Violation(_)));
        match events().rfind(|event| matches!(event.kind, EventKind::Commit(..) | EventKind::Fault)) {
            Some(Event { at, kind: EventKind::Commit(..), .. }) if !has_chosen_moment && !has_violation => {
                Time(at.0.saturating_sub(latency(scenario).whole_micros() / 2)).max(*start)
            }
            Some(_) | None => self.script.poster_time(),
        }
    }

    /// Runs one slice of the simulation. Once it can, returns the time at which the element rests until the reader plays
    /// it: the chosen moment, the outcome of a control's value, or else the [`initial_time`](Self::initial_time).
    pub fn prepare_preview(&mut self) -> Option<Time> {
        let rests_on_outcome = self.script.control.is_some() && self.script.chosen_moment.is_none();
        let horizon = if rests_on_outcome { self.script.end } else { self.script.poster_time() };
        if !self.prepare(horizon) {
            return None;
        }
        Some(if rests_on_outcome { self.script.end } else { self.initial_time() })
    }

    /// Returns the state of the cluster at time `at`.
    pub fn view(&mut self, at: Time) -> &View {
        let position = self.recording.timeline.position_at(at.min(self.simulated_until()));
        self.recording.timeline.view_at(position)
    }

    /// Renders the frame at time `at` as an SVG document.
    pub fn frame(&mut self, at: Time, options: &FrameOptions) -> String {
        self.frame_data(at, options).svg(options)
    }

    /// Renders the frame at time `at` as its differences from that of the previous call.
    pub fn patch(&mut self, at: Time, options: &FrameOptions) -> Patch {
        let mut shown = core::mem::take(&mut self.shown);
        let patch = self.frame_data(at, options).patch(&mut shown, options);
        self.shown = shown;
        patch
    }

    /// Appends the frame at time `at` to `film`.
    pub fn add_frame(&mut self, film: &mut Film, at: Time, options: &FrameOptions) {
        film.add_frame(self.frame_data(at, options).shapes(options), options.theme);
    }

    /// Adds one frame to an animated SVG document, and returns the document after the last frame.
    ///
    /// # Errors
    /// Fails if the time range is empty or the document would exceed 8 MB.
    pub fn animation(&mut self, from: Time, to: Time, options: &FrameOptions) -> Result<Option<String>, Error> {
        if !self.prepare(to.min(self.script.end)) {
            return Ok(None);
        }
        let to = to.min(self.script.end);
        if from >= to {
            return Err(Error::Option("an animation must start before it ends and before the run ends".into()));
        }

        let request = (from, to, options.clone());
        let running_job = self.animation.take().filter(|job| job.request == request);
        if running_job.is_none() {
            self.label_history = LabelHistory::default();
        }
        let mut job = running_job.unwrap_or(AnimationJob { request, next_frame_at: from, film: Film::default() });
        let frame_options = FrameOptions { playing: job.next_frame_at < to, ..options.clone() };
        self.add_frame(&mut job.film, job.next_frame_at, &frame_options);
        if job.film.estimated_bytes > MAX_FILM_BYTES {
            let reached_ms = job.next_frame_at.0 / 1_000;
            return Err(Error::Option(format!("the animation exceeds 8 MB at {reached_ms}ms: end it before that")));
        }
        if job.next_frame_at >= to {
            return Ok(Some(job.film.svg(options, &self.script.scenario.name)));
        }
        job.next_frame_at = self.advance(job.next_frame_at, FRAME_MS).min(to);
        self.animation = Some(job);
        Ok(None)
    }

    /// Returns the narrator's caption at time `at`, unless the figure has a recent notice of its own. The text is empty
    /// if nothing has happened yet. It names the latest step if playback is `by_steps`, and else the whole episode.
    pub fn narration(&mut self, at: Time, by_steps: bool) -> String {
        let at = at.min(self.simulated_until());
        let read_until = Time(at.0.saturating_sub(self.simulated_span(READING_MS).whole_micros()));
        if let Some((_, notice)) = self.recording.notices.iter().rfind(|(time, _)| (read_until..=at).contains(time)) {
            return notice.clone();
        }
        if by_steps {
            return self.step_caption(at).map(narration::figure_text).unwrap_or_default();
        }

        let Recording { timeline, narrator, .. } = &mut self.recording;
        let position = timeline.position_at(at);
        let conditions = narration::conditions(&self.script.scenario);
        let caption = narrator.caption(position, timeline.view_at(position), read_until, conditions);
        narration::figure_text(narration::for_figure(caption))
    }

    /// Describes how the run ends, if the script asks for that. Call `prepare` for the script's end first.
    pub fn outcome(&mut self) -> Option<Outcome> {
        let Script { facts, start, end, .. } = &self.script;
        if facts.is_empty() {
            return None;
        }
        let Recording { timeline, events, terms, .. } = &mut self.recording;
        let view = timeline.view_at(timeline.position_at(*end));
        Some(FinishedRun { start: *start, end: *end, view, events, new_terms: &terms.new }.describe(facts))
    }

    /// The times simulated so far around which playback keeps its normal speed.
    pub(crate) fn notable_times(&self) -> &[Time] {
        &self.recording.notable_times
    }

    /// The events simulated so far, in chronological order.
    #[must_use]
    pub fn events(&self) -> &[Event] {
        &self.recording.events
    }

    /// The errors of the scenario steps that were skipped because they could not be executed.
    #[must_use]
    pub fn skipped(&self) -> &[RunError] {
        &self.recording.skipped
    }

    /// Adds a step, written as one line of a scenario: `crash = "n1"`. Each call replays one slice of the run, and
    /// returns true once the step has taken effect. Later steps are kept. Later captions are removed, because they may
    /// no longer be true.
    ///
    /// # Errors
    /// Fails if the step is invalid or cannot be executed. The figure is then unchanged.
    pub fn command(&mut self, at: Time, step: &str) -> Result<bool, Error> {
        let mut replay = match self.pending_command.take() {
            Some(pending) if pending.at == at && pending.step == step => pending.replay,
            Some(_) | None => self.recording_with_step(at, step)?,
        };
        if !replay.run_slice(at) {
            self.pending_command = Some(PendingCommand { at, step: step.to_owned(), replay });
            return Ok(false);
        }
        if replay.is_full() {
            return Err(Error::Command("the figure has reached its record limit: rewind or reset it".into()));
        }

        let step_number = replay.scenario().steps.partition_point(|step| step.at <= at) as u64;
        if let Some(error) = replay.skipped.iter().find(|error| error.number == step_number) {
            return Err(Error::Command(error.message.clone()));
        }

        self.script.scenario = replay.scenario().clone();
        self.script.captions.retain(|(caption, _)| *caption <= at);
        self.script.end = self.script.end.max(self.script.settle_time(at));
        self.recording = replay;
        self.lanes_key = None;
        self.animation = None;
        self.charts = Charts::default();
        Ok(true)
    }

    fn recording_with_step(&self, at: Time, step: &str) -> Result<Recording, Error> {
        if step.contains('\n') {
            return Err(Error::Command("a command must be one line, such as crash = \"n1\"".into()));
        }
        let text = format!("{}\n[[step]]\nat = '{}us'\n{step}", self.script.scenario.to_toml(), at.0);
        let scenario = Scenario::from_toml(&text).map_err(|error| Error::Command(error.message))?;
        Ok(Recording::new(&scenario)?)
    }

    /// Returns the URL fragment that opens this run in the web app at time `at`.
    #[must_use]
    pub fn link(&self, at: Time) -> String {
        share::encode(&ShareLink { cursor: at, ..ShareLink::new(self.script.scenario.clone()) })
    }

    /// The duration that the lanes panel covers, in microseconds.
    #[must_use]
    pub fn lanes_span(&self, options: &FrameOptions) -> Micros {
        self.simulated_span((options.size().width * MS_PER_PIXEL).min(LOOKAHEAD_MS))
    }

    fn simulated_span(&self, real_ms: f64) -> Micros {
        self.script.speed().span(real_ms)
    }

    fn frame_data(&mut self, at: Time, options: &FrameOptions) -> FrameData<'_> {
        let at = at.min(self.simulated_until());
        let time = Micros::from(at);
        let fade_duration = self.simulated_span(LOSS_MARKER_MS);
        let window = match options.window {
            Some((from, to)) => (Micros::from(from), Micros::from(to.max(from))),
            None => lanes::window(time, self.lanes_span(options), Micros::ZERO),
        };
        let details = self.script.details;
        let weakened = is_weakened(&self.script.scenario);
        let transition_duration = self.simulated_span(TRANSITION_MS);
        let step = if options.by_steps { self.step(at) } else { Step::default() };
        let timeline = &mut self.recording.timeline;

        let (window_start, window_end) = window;
        let from = Time(window_start.whole_micros());
        let to = Time(window_end.whole_micros());
        let key = Some((from, to, timeline.position_at(to)));
        if options.panels.contains(&Panel::Lanes) && self.lanes_key != key {
            self.lanes = timeline.lanes(from, to);
            self.lanes_key = key;
        }
        if options.panels.contains(&Panel::Round)
            && let Some(chart) = self.charts.chart_if_changed(timeline, at)
        {
            self.chart = chart;
        }

        let position = timeline.position_at(at);
        let recent = (position.saturating_sub(RECENT_RECORDS)..position).filter_map(|earlier| timeline.record(earlier));
        let losses = recent.filter_map(|record| Loss::from_record(&record, timeline)).collect();

        // During playback, the nodes start to move before the links change.
        let mut next_cut = None;
        if options.playing && options.pace == Pace::Smooth {
            let transition_end = timeline.position_at(Time(at.0 + transition_duration.whole_micros()));
            for record in (position..transition_end).filter_map(|next| timeline.record(next)) {
                if let Body::LinksCut { cut } = &record.body {
                    let share = 1.0 - (Micros::from(record.at) - time) / transition_duration;
                    next_cut = Some((small_sort::set(cut.iter().copied()), share));
                    break;
                }
            }
        }
        let view = timeline.view_at(position);
        let next_partition = next_cut.map(|(cut, share)| (connected_components(view, &cut), share));
        // A still frame must not depend on the frames that were rendered before it.
        if !options.playing {
            self.label_history = LabelHistory::default();
        }
        let ring_inputs =
            RingInputs { weakened, details, next_partition, step, label_history: self.label_history.clone() };
        FrameData { view, time, losses, fade_duration, ring_inputs, lanes: &self.lanes, window, chart: &self.chart }
    }
}
