//! The time windows of the timeline and the lanes.
//!
//! The timeline fits the run's activity: it leaves out the idle time after the last mark or step until the cursor goes
//! there. A window that the user has zoomed or panned stays in place until the cursor moves outside it.

use super::cursor::Cursor;
use super::selection::Sheet;
use super::{Player, Run};
use crate::scene::lanes;
use crate::scene::motion::Micros;

/// The lanes' initial time span: one PBFT request, from the client and back, in the default network.
const INITIAL_SPAN: Micros = Micros(120_000.0);
/// The shortest window of the timeline.
const MIN_WINDOW: Micros = Micros(1_000.0);
/// A shorter span of the lanes would show a single message, and a longer one would blur all messages.
const MIN_SPAN: Micros = Micros(3_750.0);
const MAX_SPAN: Micros = Micros(3_840_000.0);
/// The ratio of a fitted timeline to the activity, which leaves space for the consequences of the last event.
const FIT_MARGIN: f64 = 1.25;
/// The share of a zoomed timeline that lies before the cursor.
const CURSOR_SHARE: f64 = 0.6;
/// The shortest fitted timeline: a few round trips in the default network.
const MIN_FIT: Micros = Micros(200_000.0);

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
        let mut next = || Some(f64::from(numbers.next()?.parse::<i32>().ok()?) / 1e6);
        Some(Self { factor: next()?, anchor: Some(next()?), shift: next()? })
    }

    /// The new start of a window whose duration changes to `duration`.
    fn start(self, (from, to): (Micros, Micros), duration: Micros, cursor: Micros) -> Micros {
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
pub(super) struct Zoom {
    /// The duration that the timeline shows around the cursor. `None` fits the run's activity.
    pub(super) window: Option<Micros>,
    /// The visible duration of the lanes (the sequence diagram).
    pub(super) span: Micros,
    /// The start of the timeline's window, if the user has placed it.
    timeline_start: Option<Micros>,
    /// The start of the lanes' window, if the user has placed it.
    lanes_start: Option<Micros>,
    /// The duration of the fitted timeline. It only grows, so that the scale holds during a drag or an edit.
    fitted: Option<Micros>,
}

impl Default for Zoom {
    fn default() -> Self {
        Self { window: None, span: INITIAL_SPAN, timeline_start: None, lanes_start: None, fitted: None }
    }
}

impl Zoom {
    /// Returns both windows to the cursor, and sets the duration of the timeline's. The lanes keep theirs.
    pub(super) fn reset(&mut self, window: Option<Micros>) {
        *self = Self { window, span: self.span, ..Self::default() };
    }

    /// The part of a run that the lanes show.
    pub(super) fn lanes_window(&self, cursor: &Cursor) -> (Micros, Micros) {
        match self.lanes_start {
            Some(from) => (from, from + self.span),
            None => lanes::window(cursor.time, self.span, cursor.began),
        }
    }
}

impl Player {
    /// The part of the run that the timeline shows.
    #[must_use]
    pub fn shown(&self) -> (Micros, Micros) {
        let (began, end) = self.known_range();
        let Some(window) = self.zoom.window else {
            let Some(fitted) = self.zoom.fitted else { return (began, end) };
            let last_hit = self.debugger.hits().and_then(|hits| hits.last().copied());
            let fitted_end = (began + fitted).max(last_hit.map_or(Micros::ZERO, Micros::from));
            return (began, fitted_end.min(end));
        };
        let from = self.zoom.timeline_start.unwrap_or(self.run().cursor.time - window * CURSOR_SHARE);
        if from + window >= end {
            return ((end - window).max(began), end);
        }
        let from = from.max(began);
        (from, (from + window).min(end))
    }

    fn known_range(&self) -> (Micros, Micros) {
        let run = self.run();
        let Cursor { began, known, time, .. } = run.cursor;
        let mut end = known.max(time).max(began + MIN_WINDOW);
        // While an edited run is being computed again, the timeline keeps its scale.
        if self.sheet == Some(Sheet::Editor)
            && !run.finished
            && let Some(scenario) = run.scenario.parsed()
        {
            end = end.max(run.requested_until.min(Micros::from(scenario.until)));
        }
        (began, end)
    }

    pub(super) fn on_zoom(&mut self, action: ZoomAction) {
        let (began, end) = self.known_range();
        match action {
            ZoomAction::Timeline(gesture) => {
                let (from, to) = self.shown();
                let duration = ((to - from) * gesture.factor).max(MIN_WINDOW);
                if duration >= end - began {
                    return self.on_zoom(ZoomAction::WholeRun);
                }
                let start = gesture.start((from, to), duration, self.run().cursor.time);
                self.zoom.timeline_start = Some(start.min(end - duration));
                self.zoom.window = Some(duration);
            }
            ZoomAction::Lanes(gesture) => {
                let span = (self.zoom.span * gesture.factor).clamp(MIN_SPAN, MAX_SPAN);
                let cursor = &self.run().cursor;
                let start = gesture.start(self.zoom.lanes_window(cursor), span, cursor.time);
                let start = start.min(end - span / 2.0).max(began);
                self.zoom.lanes_start = if gesture.anchor.is_some() { Some(start) } else { None };
                self.zoom.span = span;
            }
            ZoomAction::Fit | ZoomAction::WholeRun => {
                self.zoom.window = None;
                self.zoom.timeline_start = None;
                self.zoom.fitted = if action == ZoomAction::WholeRun { Some(Micros::INFINITY) } else { None };
            }
        }
    }

    /// Fits the timeline to new activity, and brings the cursor into view if it has moved from the time `before`.
    pub(super) fn follow_zoom(&mut self, before: Micros) {
        // A live cluster has no idle future, and while a run opens the records may belong to the previous one.
        if !self.run().is_live() && !self.is_computing() && self.run().awaited == 0 {
            self.fit_activity();
        }
        let time = self.run().cursor.time;
        if time == before {
            return;
        }
        let (from, to) = self.shown();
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
        let elapsed = run.cursor.time - run.cursor.began;
        let last_mark = |run: &Run| run.cursor.marks.marks.last().map(|mark| mark.at);
        let other_last_mark = self.pair().and_then(|pair| last_mark(&pair.other));
        let Some(latest_mark) = last_mark(run).max(other_last_mark) else {
            self.zoom.fitted.take_if(|fitted| *fitted < elapsed);
            return;
        };
        let last_activity = run.steps.iter().filter_map(|step| step.at).fold(latest_mark, Ord::max);
        let activity = (Micros::from(last_activity) - run.cursor.began) * FIT_MARGIN;
        let fitted = self.zoom.fitted.unwrap_or(MIN_FIT).max(activity.ceil());
        self.zoom.fitted = Some(if elapsed > fitted { (elapsed * 2.0).ceil() } else { fitted });
    }
}
