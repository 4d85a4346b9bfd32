//! Paces *Leave a server behind* on the first screen.
//!
//! The visitor sees the crash, the missed writes at high speed, and the compacted logs at rest. Then the server
//! restarts, and the transfer plays like any other part of the run.

use quorumscope_core::record::Command;

use crate::model::Player;
use crate::model::faults::Outage;
use crate::model::speed::Speed;
use crate::scene::motion::Micros;

/// How long the picture rests on the crash, and on the compacted logs, in milliseconds.
const CRASH_REST_MS: f64 = 800.0;
const COMPACTION_REST_MS: f64 = 2_000.0;

/// The cursor moves by at most this much between two checks, so that it stops right after the compaction.
const CHECK_INTERVAL: Micros = Micros(8_000.0);

/// The server restarts after this much of the run even if the others are stuck.
const MAX_OUTAGE: Micros = Micros(10_000_000.0);

/// The progress of the action.
pub(super) struct LeaveBehind {
    outage: Outage,
    /// The time of the run that the action has reached.
    time: Micros,
    /// The time of the run at which the server restarts at the latest.
    deadline: Micros,
    /// How much longer the picture rests, in milliseconds.
    rest_ms: f64,
    /// Whether the server restarts after the rest.
    is_over: bool,
}

impl LeaveBehind {
    /// Starts at the time `now` of the run, at which the server crashes.
    pub(super) fn new(outage: Outage, now: Micros) -> Self {
        Self { outage, time: now, deadline: now + MAX_OUTAGE, rest_ms: CRASH_REST_MS, is_over: false }
    }

    /// Whether the visitor has moved the cursor. A command only rounds its time down to a whole microsecond.
    pub(super) fn is_interrupted(&self, cursor_time: Micros) -> bool {
        (cursor_time - self.time).abs() >= Micros(1.0)
    }

    /// Plays one frame. Returns the command that ends the outage once it is due.
    pub(super) fn play_frame(&mut self, player: &mut Player, frame_ms: f64) -> Option<Command> {
        if self.rest_ms > 0.0 {
            self.rest_ms -= frame_ms;
            return None;
        }
        if self.is_over {
            return Some(Command::Restart(self.outage.node));
        }

        let frame_end = (self.time + Speed::REAL.span(frame_ms)).min(player.run().cursor.known_until);
        while self.time < frame_end && !self.is_over {
            self.time = (self.time + CHECK_INTERVAL).min(frame_end);
            player.advance(self.time);
            self.is_over = self.outage.needs_snapshot(&player.run().cursor.view) || self.time >= self.deadline;
        }
        if self.is_over {
            self.rest_ms = COMPACTION_REST_MS;
        }
        None
    }
}
