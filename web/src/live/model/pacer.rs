//! Chooses the time that a live view shows.
//!
//! The view trails the stream slightly, replays each queued period in slow motion, and then catches up. Leader
//! changes, snapshot transfers and people's requests wait in a queue. A *background* request, which comes from an
//! application or from the demo client, is replayed only if nothing else is, and yields to everything else.

use std::collections::VecDeque;

use quorumscope_view::timeline::Timeline;

use super::demo_client;
use super::time_map::TimeMap;
use super::{PeriodKind, SlowMotionPeriod};
use crate::model::cursor::to_record_time;
use crate::scene::motion::Micros;

/// The usual lag behind the stream. A shorter period has ended before the view reaches its start.
const USUAL_LAG: Micros = Micros(300_000.0);
/// The maximum lag behind the stream. The view skips periods to stay within it.
pub(crate) const MAX_LAG: Micros = Micros(7_000_000.0);
/// Only this much of the end of a longer period is replayed, so that a replay is always slower than the cluster.
const MAX_REPLAYED: Micros = Micros(1_000_000.0);
/// The screen time of one hop, in milliseconds.
const HOP_MS: f64 = 600.0;
/// The screen time of a replay if something waits for it, in milliseconds.
const MIN_REPLAY_MS: f64 = 1_800.0;
/// The maximum screen time of a replay, in milliseconds.
const MAX_REPLAY_MS: f64 = 3_500.0;
/// The fraction of a replay in which time moves. The rest shows the result.
const MOVING_FRACTION: f64 = 0.85;
/// The time constant with which the lag decays, in milliseconds.
const CATCH_UP_MS: f64 = 120.0;
/// How long background requests yield to the effects of a user's command, in milliseconds.
const COMMAND_MS: f64 = 2_000.0;
/// How long the view reports sampling after it has skipped a request, in milliseconds.
const SAMPLING_MS: f64 = 4_000.0;
/// Records that arrive later than this show that the page cannot keep up with the stream.
const LATE_RECORD_AGE: Micros = Micros(2_000_000.0);
/// How long late records keep the view from adding to its lag, in milliseconds.
const OVERLOAD_MS: f64 = 2_000.0;
/// The cluster's clock advances by at least this much per millisecond of the page's clock, whatever their drift.
const MIN_CLOCK_RATE: Micros = Micros(990.0);
/// The cap on a frame's duration, in milliseconds. A page that stalls still draws several frames of a replay.
pub(super) const LONGEST_FRAME_MS: f64 = 250.0;
/// More queued periods could not be replayed within `MAX_LAG`.
const MAX_QUEUED: usize = 4;

/// The speed of a live view relative to its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pacing {
    /// The view is as fast as the cluster.
    RealTime,
    /// The view replays this period.
    SlowMotion(SlowMotionPeriod),
    /// The view is behind the cluster, and moves as fast as it can.
    CatchingUp,
}

struct Replay {
    period: SlowMotionPeriod,
    time_map: TimeMap,
    /// From 0 to 1.
    progress: f64,
}

#[derive(Default)]
pub(super) struct Pacer {
    /// The periods ahead of the view, ordered by their ends.
    queue: VecDeque<SlowMotionPeriod>,
    replay: Option<Replay>,
    is_catching_up: bool,
    /// The end of the known records.
    known_until: Micros,
    /// `known_until` plus the time since it changed. An idle cluster sends no records.
    stream_time: Micros,
    /// A lower bound on the cluster's clock, from the most punctual records.
    cluster_time: Micros,
    /// The rest of `OVERLOAD_MS`.
    overload_left_ms: f64,
    /// The rest of `COMMAND_MS`.
    command_left_ms: f64,
    /// The rest of `SAMPLING_MS`.
    sampling_left_ms: f64,
}

impl Pacer {
    pub(super) fn pacing(&self) -> Pacing {
        match &self.replay {
            Some(replay) => Pacing::SlowMotion(replay.period.clone()),
            None if self.is_catching_up || self.overload_left_ms > 0.0 => Pacing::CatchingUp,
            None => Pacing::RealTime,
        }
    }

    /// Whether a request has recently passed without a replay.
    pub(crate) fn is_sampling(&self) -> bool {
        self.sampling_left_ms > 0.0
    }

    /// Whether a replay is running or queued.
    pub(crate) fn is_busy(&self) -> bool {
        self.replay.is_some() || !self.queue.is_empty()
    }

    /// Whether a background request would be replayed.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_busy() && self.command_left_ms <= 0.0 && self.overload_left_ms <= 0.0
    }

    /// Hurries towards the effects of a user's command.
    pub(super) fn on_command(&mut self) {
        self.command_left_ms = COMMAND_MS;
        self.cancel_background();
    }

    /// Queues or skips a period that has just been received. The view is at `view_time`.
    pub(super) fn offer_period(&mut self, period: SlowMotionPeriod, view_time: Micros, known_until: Micros) {
        self.drop_expired(view_time, known_until);
        if !can_replay(&period, view_time, known_until) {
            return;
        }

        let is_accepted = if is_background(&period) {
            self.is_idle() && known_until - Micros::from(period.end) < LATE_RECORD_AGE
        } else {
            self.cancel_background();
            if !self.is_busy() {
                // This is the effect that the user is waiting for, so it need not hurry.
                self.command_left_ms = 0.0;
            }
            // Endless periods of one kind must not crowd out the others.
            let is_similar =
                |queued: &SlowMotionPeriod| queued.kind == period.kind || (is_request(queued) && is_request(&period));
            self.queue.len() < MAX_QUEUED && !self.queue.iter().any(is_similar)
        };

        if is_accepted {
            self.queue.push_back(period);
        } else if is_request(&period) {
            self.sampling_left_ms = SAMPLING_MS;
        }
    }

    /// Returns the time to show, `elapsed_ms` after a frame that showed `view_time`.
    pub(super) fn advance(
        &mut self,
        timeline: &Timeline,
        view_time: Micros,
        known_until: Micros,
        elapsed_ms: f64,
    ) -> Micros {
        self.cluster_time = known_until.max(self.cluster_time + MIN_CLOCK_RATE * elapsed_ms);
        let elapsed_ms = elapsed_ms.clamp(0.0, LONGEST_FRAME_MS);
        self.overload_left_ms -= elapsed_ms;
        if known_until > self.known_until && self.cluster_time - known_until > LATE_RECORD_AGE {
            self.overload_left_ms = OVERLOAD_MS;
            self.cancel_background();
        }

        self.stream_time = if known_until > self.known_until {
            known_until
        } else {
            self.stream_time + Micros::from_millis(elapsed_ms)
        };
        self.known_until = known_until;
        self.command_left_ms -= elapsed_ms;
        self.sampling_left_ms -= elapsed_ms;

        let view_time = view_time.max(known_until - MAX_LAG);
        if let Some(next_time) = self.advance_replay(view_time, elapsed_ms) {
            return next_time;
        }

        // Without a replay, the view catches up to its usual lag.
        self.drop_expired(view_time, known_until);
        let target = (self.stream_time - USUAL_LAG).min(known_until).max(view_time);
        let step = Micros::from_millis(elapsed_ms) + (target - view_time) * elapsed_ms / CATCH_UP_MS;
        let next_time = (view_time + step).min(target);
        // After a silence the view also moves fast, but it has missed nothing.
        if next_time >= target {
            self.is_catching_up = false;
        }

        // Start the next replay once the view reaches its period.
        let Some(period) = self.queue.pop_front_if(|queued| replay_start(queued, view_time) <= next_time) else {
            return next_time;
        };
        let start = replay_start(&period, view_time);
        let time_map = TimeMap::new(timeline, &period.kind, to_record_time(start), period.end);
        self.replay = Some(Replay { period, time_map, progress: 0.0 });
        self.is_catching_up = true;
        start
    }

    /// Returns the replay's next time, or `None` if no replay is running any more.
    fn advance_replay(&mut self, view_time: Micros, elapsed_ms: f64) -> Option<Micros> {
        self.replay.take_if(|replay| replay.progress >= 1.0 || view_time > Micros::from(replay.period.end));
        let replay = self.replay.as_mut()?;

        let is_late = self.cluster_time - view_time > MAX_LAG - Micros::from_millis(MIN_REPLAY_MS);
        let duration_ms = if is_late || self.command_left_ms > 0.0 || !self.queue.is_empty() {
            MIN_REPLAY_MS
        } else {
            (replay.time_map.total_hops() * HOP_MS).clamp(MIN_REPLAY_MS, MAX_REPLAY_MS)
        };
        replay.progress += elapsed_ms / duration_ms;
        Some(replay.time_map.time_at(replay.progress / MOVING_FRACTION).max(view_time))
    }

    /// Drops the queued periods that can no longer be replayed.
    fn drop_expired(&mut self, view_time: Micros, known_until: Micros) {
        if self.queue.iter().any(|queued| is_request(queued) && !can_replay(queued, view_time, known_until)) {
            self.sampling_left_ms = SAMPLING_MS;
        }
        self.queue.retain(|queued| can_replay(queued, view_time, known_until));
    }

    fn cancel_background(&mut self) {
        self.queue.retain(|queued| !is_background(queued));
        self.replay.take_if(|replay| is_background(&replay.period));
    }
}

fn replay_start(period: &SlowMotionPeriod, view_time: Micros) -> Micros {
    Micros::from(period.start).max(Micros::from(period.end) - MAX_REPLAYED).max(view_time)
}

/// Whether the period ends ahead of the view, and its shortest replay would end within `MAX_LAG`.
fn can_replay(period: &SlowMotionPeriod, view_time: Micros, known_until: Micros) -> bool {
    let end = Micros::from(period.end);
    end >= view_time && known_until + Micros::from_millis(MIN_REPLAY_MS) - end <= MAX_LAG
}

fn is_request(period: &SlowMotionPeriod) -> bool {
    matches!(period.kind, PeriodKind::Request(_))
}

fn is_background(period: &SlowMotionPeriod) -> bool {
    let PeriodKind::Request(operation) = &period.kind else { return false };
    operation.as_deref().is_none_or(demo_client::is_demo_write)
}
