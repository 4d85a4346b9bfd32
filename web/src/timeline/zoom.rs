//! The time windows of the timeline and the lanes.
//!
//! The timeline fits the run's activity: it leaves out the idle time after the last mark or step until the cursor goes
//! there. A window that the user has zoomed or panned stays in place until the cursor moves outside it.

use crate::model::cursor::Cursor;
use crate::model::selection::Sheet;
use crate::model::{Player, Run};
use crate::scene::lanes;
use crate::scene::motion::Micros;

/// The lanes' initial time span: one PBFT request, from the client and back, in the default network.
const INITIAL_LANES_SPAN: Micros = Micros(120_000.0);
/// The shortest window of the timeline.
const MIN_WINDOW: Micros = Micros(1_000.0);
/// A shorter span of the lanes would show a single message, and a longer one would blur all messages.
const MIN_LANES_SPAN: Micros = Micros(3_750.0);
const MAX_LANES_SPAN: Micros = Micros(3_840_000.0);
/// The ratio of a fitted timeline to the activity, which leaves space for the consequences of the last event.
const FIT_MARGIN: f64 = 1.25;
/// The share of a zoomed timeline that lies before the cursor.
const CURSOR_SHARE: f64 = 0.6;
/// The shortest fitted timeline: a few round trips in the default network.
const MIN_FITTED_DURATION: Micros = Micros(200_000.0);

/// The script sends the numbers of a gesture as integers, multiplied by this.
const GESTURE_SCALE: f64 = 1e6;

/// A change of a time window.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Gesture {
    /// The ratio of the new duration to the old one.
    pub factor: f64,
    /// The point that stays in place, as a share of the window. `None` is the cursor if visible, or else the middle.
    pub anchor: Option<f64>,
    /// The move towards later times, as a share of the new window.
    pub shift: f64,
}

impl Gesture {
    /// Halves the window.
    pub const IN: Self = Self { factor: 0.5, anchor: None, shift: 0.0 };
    /// Doubles the window.
    pub const OUT: Self = Self { factor: 2.0, ..Self::IN };
    /// Pans back by half a window.
    pub const EARLIER: Self = Self { factor: 1.0, anchor: None, shift: -0.5 };
    /// Pans forward by half a window.
    pub const LATER: Self = Self { shift: 0.5, ..Self::EARLIER };

    /// Parses the factor, anchor and shift that `static/laboratory/gestures.js` sends, in millionths.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split(' ');
        let mut next_number = || Some(f64::from(numbers.next()?.parse::<i32>().ok()?) / GESTURE_SCALE);
        Some(Self { factor: next_number()?, anchor: Some(next_number()?), shift: next_number()? })
    }

    /// The new start of a window whose duration changes to `duration`.
    fn new_start(self, (from, to): (Micros, Micros), duration: Micros, cursor: Micros) -> Micros {
        let cursor_share = if (from..=to).contains(&cursor) { (cursor - from) / (to - from) } else { 0.5 };
        from + (to - from - duration) * self.anchor.unwrap_or(cursor_share) + duration * self.shift
    }
}

/// A request to zoom or pan.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ZoomAction {
    /// Change the timeline's window.
    Timeline(Gesture),
    /// Change the lanes' window.
    Lanes(Gesture),
    /// Fit the timeline to the activity.
    Fit,
    /// Show all known records on the timeline.
    WholeRun,
}

/// The state of both windows.
pub(crate) struct Zoom {
    /// The duration that the timeline shows around the cursor. `None` fits the run's activity.
    pub(crate) window: Option<Micros>,
    /// The visible duration of the lanes (the sequence diagram).
    pub(super) lanes_span: Micros,
    /// The start of the timeline's window, if the user has placed it.
    timeline_start: Option<Micros>,
    /// The start of the lanes' window, if the user has placed it.
    lanes_start: Option<Micros>,
    /// The duration of the fitted timeline. It only grows, so that the scale holds during a drag or an edit.
    fitted_duration: Option<Micros>,
}

impl Default for Zoom {
    fn default() -> Self {
        Self {
            window: None,
            lanes_span: INITIAL_LANES_SPAN,
            timeline_start: None,
            lanes_start: None,
            fitted_duration: None,
        }
    }
}

impl Zoom {
    /// Returns both windows to the cursor, and sets the duration of the timeline's. The lanes keep theirs.
    pub(crate) fn reset(&mut self, window: Option<Micros>) {
        *self = Self { window, lanes_span: self.lanes_span, ..Self::default() };
    }

    /// The part of a run that the lanes show.
    pub(crate) fn lanes_window(&self, cursor: &Cursor) -> (Micros, Micros) {
        match self.lanes_start {
            Some(from) => (from, from + self.lanes_span),
            None => lanes::window(cursor.time, self.lanes_span, cursor.start_time),
        }
    }
}

impl Player {
    /// The part of the run that the timeline shows.
    #[must_use]
    pub fn timeline_window(&self) -> (Micros, Micros) {
        let (start_time, end) = self.known_range();
        let Some(window) = self.zoom.window else {
            let Some(fitted_duration) = self.zoom.fitted_duration else { return (start_time, end) };
            let last_hit = self.events.hits().and_then(|hits| hits.last().copied());
            let fitted_end = (start_time + fitted_duration).max(last_hit.map_or(Micros::ZERO, Micros::from));
            return (start_time, fitted_end.min(end));
        };

        let from = self.zoom.timeline_start.unwrap_or(self.run().cursor.time - window * CURSOR_SHARE);
        if from + window >= end {
            return ((end - window).max(start_time), end);
        }
        let from = from.max(start_time);
        (from, (from + window).min(end))
    }

    fn known_range(&self) -> (Micros, Micros) {
        let run = self.run();
        let Cursor { start_time, known_until, time, .. } = run.cursor;
        let mut end = known_until.max(time).max(start_time + MIN_WINDOW);
        // While an edited run is being computed again, the timeline keeps its scale.
        if self.sheet == Some(Sheet::Editor)
            && !run.is_finished
            && let Some(scenario) = run.scenario.parsed()
        {
            end = end.max(run.requested_until.min(Micros::from(scenario.until)));
        }
        (start_time, end)
    }

    pub(crate) fn on_zoom(&mut self, action: ZoomAction) {
        let (start_time, end) = self.known_range();
        match action {
            ZoomAction::Timeline(gesture) => {
                let (from, to) = self.timeline_window();
                let duration = ((to - from) * gesture.factor).max(MIN_WINDOW);
                if duration >= end - start_time {
                    return self.on_zoom(ZoomAction::WholeRun);
                }
                let window_start = gesture.new_start((from, to), duration, self.run().cursor.time);
                self.zoom.timeline_start = Some(window_start.min(end - duration));
                self.zoom.window = Some(duration);
            }
            ZoomAction::Lanes(gesture) => {
                let span = (self.zoom.lanes_span * gesture.factor).clamp(MIN_LANES_SPAN, MAX_LANES_SPAN);
                let cursor = &self.run().cursor;
                let window_start = gesture.new_start(self.zoom.lanes_window(cursor), span, cursor.time);
                let window_start = window_start.min(end - span / 2.0).max(start_time);
                self.zoom.lanes_start = if gesture.anchor.is_some() { Some(window_start) } else { None };
                self.zoom.lanes_span = span;
            }
            ZoomAction::Fit | ZoomAction::WholeRun => {
                self.zoom.window = None;
                self.zoom.timeline_start = None;
                self.zoom.fitted_duration = if action == ZoomAction::WholeRun { Some(Micros::INFINITY) } else { None };
            }
        }
    }

    /// Fits the timeline to new activity, and brings the cursor into view if it has moved from `previous_time`.
    pub(crate) fn sync_zoom(&mut self, previous_time: Micros) {
        // A live cluster has no idle future, and while a run opens the records may belong to the previous one.
        if !self.run().is_live() && !self.is_computing() && self.run().pending_opens == 0 {
            self.fit_activity();
        }

        let time = self.run().cursor.time;
        if time == previous_time {
            return;
        }
        let (from, to) = self.timeline_window();
        if self.zoom.timeline_start.is_some() && !(from..=to).contains(&time) {
            self.zoom.timeline_start = Some(time - (to - from) / 2.0);
        }
        let (from, to) = self.zoom.lanes_window(&self.run().cursor);
        if !(from..=to).contains(&time) {
            self.zoom.lanes_start = None;
        }
    }

    fn fit_activity(&mut self) {
        let run = self.run();
        let elapsed = run.cursor.time - run.cursor.start_time;
        let last_mark = |run: &Run| run.cursor.marks.marks.last().map(|mark| mark.at);
        let other_last_mark = self.pair().and_then(|pair| last_mark(&pair.other));
        let Some(latest_mark) = last_mark(run).max(other_last_mark) else {
            self.zoom.fitted_duration.take_if(|fitted_duration| *fitted_duration < elapsed);
            return;
        };

        let last_activity = run.steps.iter().filter_map(|step| step.at).fold(latest_mark, Ord::max);
        let activity = (Micros::from(last_activity) - run.cursor.start_time) * FIT_MARGIN;
        let fitted_duration = self.zoom.fitted_duration.unwrap_or(MIN_FITTED_DURATION).max(activity.ceil());
        self.zoom.fitted_duration =
            Some(if elapsed > fitted_duration { (elapsed * 2.0).ceil() } else { fitted_duration });
    }
}
