//! Playback of a figure.
//!
//! The caller owns the clock and the cursor. Each call does a bounded slice of work and reports whether it has
//! finished; if not, the caller repeats it. This lets a figure run on the main thread of a host page without blocking
//! it.

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::Body;
use quorumscope_core::types::Time;
use quorumscope_lab::presentation::chart::{Chart, Charts};
use quorumscope_lab::presentation::lanes::Lanes;
use quorumscope_lab::presentation::timeline::MarkKind;
use quorumscope_lab::scenario::share::{self, ShareLink};
use quorumscope_lab::scenario::{RunError, Scenario};
use quorumscope_lab::view::View;

use crate::Error;
use crate::draw::{FRAME_MS, Film, FrameData, FrameOptions, Panel, RingInputs};
use crate::recording::{Event, EventKind, Recording};
use crate::scene::lanes;
use crate::scene::layout::GLIDE_MS;
use crate::scene::motion::{Loss, Micros, Pace};
use crate::scene::sides::{is_weakened, split};
use crate::script::Script;
use crate::speed::latency;

/// How far the simulation runs ahead of the cursor, in milliseconds of playback. Covers the widest time window of the
/// lanes panel.
const AHEAD_MS: f64 = 20_000.0;
/// The playback time that one pixel of the lanes panel represents, in milliseconds.
const PIXEL_MS: f64 = 20.0;
/// How long the marker of a dropped message stays visible, in milliseconds of playback.
const LINGER_MS: f64 = 900.0;
/// The number of most recent records that are searched for dropped messages.
const RECENT: u64 = 256;
/// The maximum size of an animated SVG.
const MAX_FILM_BYTES: usize = 8 << 20;

/// A simulation run that can be rendered at any point in time.
pub struct Figure {
    script: Script,
    recording: Recording,
    /// The cached space-time diagram and its cache key: the time window and the number of records up to its end.
    lanes: (Lanes, Option<(Time, Time, u64)>),
    /// The cached chart of the most recently drawn round.
    chart: (Chart, Charts),
    /// A pending command and the new run that includes it, kept until that run reaches the command's time.
    replay: Option<((Time, String), Recording)>,
    filming: Option<AnimationJob>,
}

/// A partially rendered animation.
struct AnimationJob {
    request: (Time, Time, FrameOptions),
    next: Time,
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
            lanes: Default::default(),
            chart: Default::default(),
            replay: None,
            filming: None,
        })
    }

    /// The script being played, including the steps added by `command`.
    #[must_use]
    pub fn script(&self) -> &Script {
        &self.script
    }

    /// Adds a caption.
    pub fn caption(&mut self, at: Time, text: &str) {
        self.script.caption(at, text);
    }

    /// Runs one slice of the simulation. Returns true once `at` can be rendered or the run has reached
    /// [`MAX_RECORDS`](crate::MAX_RECORDS).
    pub fn prepare(&mut self, at: Time) -> bool {
        let done = self.recording.extend(Time(at.0.saturating_add(self.span(AHEAD_MS).whole())));
        if self.recording.is_full() {
            self.script.end = self.script.end.min(self.known());
            self.script.start = self.script.start.min(self.script.end);
        }
        done
    }

    /// The time up to which the run has been simulated. Rendering clamps later times to this value.
    #[must_use]
    pub fn known(&self) -> Time {
        self.recording.known.unwrap_or_default().min(self.script.scenario.until)
    }

    /// Returns the cursor position after `real_ms` milliseconds of playback from `at`. Playback fast-forwards through
    /// idle periods, and stops at the next caption and at the end.
    pub fn advance(&mut self, at: Time, real_ms: f64) -> Time {
        self.prepare(at);
        let Script { scenario, captions, start, end, .. } = &self.script;
        let said = self.recording.lines.iter().chain(captions).map(|(at, _)| *at);
        let steps = scenario.steps.iter().map(|step| step.at);
        // Pre-votes are not narrated, so assume that one starts a round trip before each election.
        let elections = self.recording.timeline.marks().iter().filter(|mark| mark.kind == MarkKind::Election);
        let pre_votes = elections.map(|mark| Time(mark.at.0.saturating_sub(2 * latency(scenario).whole())));
        let (mut last, mut next) = (at.min(*start), self.known());
        for beat in said.chain(steps).chain(pre_votes).chain(self.events().iter().map(|event| event.at)) {
            if beat <= at {
                last = last.max(beat);
            } else {
                next = next.min(beat);
            }
        }
        let (speed, time) = (self.script.speed(), Micros::from(at));
        let silence = speed.idle_until(time, (Micros::from(last), Micros::from(next)), true);
        let hurried = silence.map_or(time, |end| end.min(time + speed.fast_span(real_ms)));
        let wanted = Time(hurried.max(time + speed.span(real_ms)).ceil().whole());
        let caption = captions.iter().map(|(at, _)| *at).find(|caption| *caption > at);
        wanted.min(caption.unwrap_or(*end)).min(*end).min(self.known()).max(at)
    }

    /// Picks a time for the initial frame. Call `prepare` for the script's [`poster`](Script::poster) time first.
    ///
    /// This is shortly before the last commit, while the deciding messages are in flight. It is the poster time instead
    /// if the script has captions, nothing commits, a fault follows the last commit, or a property is violated.
    #[must_use]
    pub fn opening(&self) -> Time {
        let Script { scenario, captions, start, end, .. } = &self.script;
        let events = || self.events().iter().filter(|event| (*start..=*end).contains(&event.at));
        let is_broken = events().any(|event| matches!(event.kind, EventKind::Violation(_)));
        match events().rfind(|event| matches!(event.kind, EventKind::Commit(..) | EventKind::Fault)) {
            Some(Event { at, kind: EventKind::Commit(..), .. }) if captions.is_empty() && !is_broken => {
                Time(at.0.saturating_sub(latency(scenario).whole() / 2)).max(*start)
            }
            Some(_) | None => self.script.poster(),
        }
    }

    /// Returns the state of the cluster at time `at`.
    pub fn view(&mut self, at: Time) -> &View {
        let position = self.recording.timeline.position_at(at.min(self.known()));
        self.recording.timeline.view_at(position)
    }

    /// Renders the frame at time `at` as an SVG document.
    pub fn frame(&mut self, at: Time, options: &FrameOptions) -> String {
        self.moment(at, options).svg(options)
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
        let order = (from, to, options.clone());
        let begun = self.filming.take().filter(|filming| filming.request == order);
        let mut filming = begun.unwrap_or(AnimationJob { request: order, next: from, film: Film::default() });
        let frame = FrameOptions { playing: filming.next < to, ..options.clone() };
        filming.film.add(&self.moment(filming.next, &frame), options);
        if filming.film.bytes > MAX_FILM_BYTES {
            let reached = filming.next.0 / 1_000;
            return Err(Error::Option(format!("the animation exceeds 8 MB at {reached}ms: end it before that")));
        }
        if filming.next >= to {
            return Ok(Some(filming.film.svg(options, &self.script.scenario.name)));
        }
        filming.next = self.advance(filming.next, FRAME_MS).min(to);
        self.filming = Some(filming);
        Ok(None)
    }

    /// Returns the latest line of narration at or before `at`, or an empty string.
    #[must_use]
    pub fn narration(&self, at: Time) -> &str {
        self.recording.lines.iter().rfind(|(said, _)| *said <= at).map_or("", |(_, text)| text)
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
        let order = (at, step.to_owned());
        let mut replay = match self.replay.take() {
            Some((begun, replay)) if begun == order => replay,
            Some(_) | None => self.with_step(at, step)?,
        };
        if !replay.extend(at) {
            self.replay = Some((order, replay));
            return Ok(false);
        }
        if replay.is_full() {
            return Err(Error::Command("the figure has reached its record limit: rewind or reset it".into()));
        }
        let number = replay.scenario().steps.partition_point(|step| step.at <= at) as u64;
        if let Some(error) = replay.skipped.iter().find(|error| error.number == number) {
            return Err(Error::Command(error.message.clone()));
        }
        self.script.scenario = replay.scenario().clone();
        self.script.captions.retain(|(caption, _)| *caption <= at);
        self.script.end = self.script.end.max(self.script.settled(at));
        (self.recording, self.lanes.1, self.filming) = (replay, None, None);
        self.chart.1 = Charts::default();
        Ok(true)
    }

    fn with_step(&self, at: Time, step: &str) -> Result<Recording, Error> {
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
        share::encode(&ShareLink { cursor: at, ..ShareLink::to(self.script.scenario.clone()) })
    }

    /// The duration that the lanes panel covers, in microseconds.
    #[must_use]
    pub fn lanes_span(&self, options: &FrameOptions) -> Micros {
        self.span((options.size().width * PIXEL_MS).min(AHEAD_MS))
    }

    fn span(&self, real_ms: f64) -> Micros {
        self.script.speed().span(real_ms)
    }

    fn moment(&mut self, at: Time, options: &FrameOptions) -> FrameData<'_> {
        let at = at.min(self.known());
        let (time, linger) = (Micros::from(at), self.span(LINGER_MS));
        let window = match options.window {
            Some((from, to)) => (Micros::from(from), Micros::from(to.max(from))),
            None => lanes::window(time, self.lanes_span(options), Micros::ZERO),
        };
        let details = self.script.details;
        let (weakened, glide) = (is_weakened(&self.script.scenario), self.span(GLIDE_MS));
        let timeline = &mut self.recording.timeline;
        let (from, to) = (Time(window.0.whole()), Time(window.1.whole()));
        let key = Some((from, to, timeline.position_at(to)));
        if options.panels.contains(&Panel::Lanes) && self.lanes.1 != key {
            self.lanes = (timeline.lanes(from, to), key);
        }
        if let Some(chart) = options.panels.contains(&Panel::Round).then(|| self.chart.1.follow(timeline, at)).flatten()
        {
            self.chart.0 = chart;
        }
        let position = timeline.position_at(at);
        let recent = (position.saturating_sub(RECENT)..position).filter_map(|back| timeline.record(back));
        let losses = recent.filter_map(|record| Loss::of(record, timeline)).collect();
        let ahead = if options.playing && options.pace == Pace::Smooth {
            timeline.position_at(Time(at.0 + glide.whole()))
        } else {
            0
        };
        let change = (position..ahead).filter_map(|next| timeline.record(next)).find_map(|record| match &record.body {
            Body::LinksCut { cut } => {
                Some((small_sort::set(cut.iter().copied()), 1.0 - (Micros::from(record.at) - time) / glide))
            }
            _ => None,
        });
        let view = timeline.view_at(position);
        let outlook = RingInputs { weakened, details, coming: change.map(|(cut, share)| (split(view, &cut), share)) };
        FrameData { view, time, losses, linger, outlook, lanes: &self.lanes.0, window, chart: &self.chart.0 }
    }
}
