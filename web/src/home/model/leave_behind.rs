//! Paces *Leave a server behind* on the first screen.
//!
//! The visitor sees the crash, the missed writes at high speed, and the compacted logs at rest. Then the server
//! restarts. The picture hurries until the state is in flight, and lingers on that.

use quorumscope_core::record::{Command, Names};
use quorumscope_core::types::LogIndex;
use quorumscope_view::{View, view_model};

use crate::model::Player;
use crate::model::faults::Outage;
use crate::model::speed::Speed;
use crate::narration::model::HeldSubject;
use crate::scene::motion::Micros;

/// How long the picture rests on the crash, and on the compacted logs, in milliseconds.
const CRASH_REST_MS: f64 = 800.0;
const COMPACTION_REST_MS: f64 = 2_000.0;

/// The cursor moves by at most this much between two checks, so that it stops right after the compaction.
const CHECK_INTERVAL: Micros = Micros(8_000.0);

/// The speed of a long outage relative to real time. Any other passes in real time.
const LONG_OUTAGE_SPEED: f64 = 3.0;

/// The speed after the restart relative to the chosen one: while the state is in flight, and otherwise.
const TRANSFER_SPEED: f64 = 0.6;
const CATCH_UP_SPEED: f64 = 3.0;

/// The longest outage and the longest catch-up, in the time of the run. They end the action if the cluster is stuck.
const MAX_OUTAGE: Micros = Micros(15_000_000.0);
const MAX_CATCH_UP: Micros = Micros(500_000.0);

/// The progress of the action.
pub(super) struct LeaveBehind {
    outage: Outage,
    stage: Stage,
    /// The time of the run that the action has reached.
    time: Micros,
    /// The time of the run at which the stage ends at the latest.
    deadline: Micros,
    /// How much longer the picture rests, in milliseconds.
    rest_ms: f64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The server is down, and the others write.
    Down,
    /// The others have discarded what the server lacks, and its restart is next.
    Compacted,
    /// The server runs again, and its log still starts after this index.
    CatchingUp(LogIndex),
    Done,
}

impl LeaveBehind {
    /// Starts at the time `now` of the run, at which the server crashes.
    pub(super) fn new(outage: Outage, now: Micros) -> Self {
        Self { outage, stage: Stage::Down, time: now, deadline: now + MAX_OUTAGE, rest_ms: CRASH_REST_MS }
    }

    /// Whether the server has caught up, or the visitor has moved the cursor away.
    pub(crate) fn is_over(&self, cursor_time: Micros) -> bool {
        // A command rounds the time down to a whole microsecond, which is not a seek.
        self.stage == Stage::Done || (cursor_time - self.time).abs() >= Micros(1.0)
    }

    /// The subject on which the caption stays. The missed writes pass too fast to be read, and with rotating leaders
    /// the views of the missing server would hide the compaction.
    pub(crate) fn held_subject(&self) -> Option<HeldSubject> {
        match self.stage {
            Stage::Down if self.rest_ms <= 0.0 => Some(HeldSubject::Outage(self.outage.node)),
            Stage::Compacted => Some(HeldSubject::Compaction),
            Stage::Down | Stage::CatchingUp(_) | Stage::Done => None,
        }
    }

    /// Plays one frame. Returns the command that restarts the server once it is due.
    pub(crate) fn play_frame(&mut self, player: &mut Player, frame_ms: f64) -> Option<Command> {
        if self.rest_ms > 0.0 {
            self.rest_ms -= frame_ms;
            return None;
        }
        match self.stage {
            Stage::Down => self.skip_writes(player, frame_ms),
            Stage::Compacted => {
                self.stage = Stage::CatchingUp(self.log_base(&player.run().cursor.view));
                self.deadline = self.time + MAX_CATCH_UP;
                return Some(Command::Restart(self.outage.node));
            }
            Stage::CatchingUp(old_base) => self.follow_transfer(player, old_base, frame_ms),
            Stage::Done => {}
        }
        None
    }

    fn skip_writes(&mut self, player: &mut Player, frame_ms: f64) {
        let factor = if self.outage.is_long { LONG_OUTAGE_SPEED } else { 1.0 };
        let frame_end = (self.time + Speed::REAL.span(frame_ms) * factor).min(player.run().cursor.known_until);
        while self.time < frame_end {
            self.time = (self.time + CHECK_INTERVAL).min(frame_end);
            player.advance(self.time);
            if self.outage.needs_snapshot(&player.run().cursor.view) || self.time >= self.deadline {
                self.stage = Stage::Compacted;
                self.rest_ms = COMPACTION_REST_MS;
                return;
            }
        }
    }

    fn follow_transfer(&mut self, player: &mut Player, old_base: LogIndex, frame_ms: f64) {
        let cursor = &player.run().cursor;
        let mut displays =
            cursor.view.messages.values().map(|message| view_model::message_display(&message.content, Names::NONE));
        let factor = if displays.any(|display| display.snapshot.is_some()) { TRANSFER_SPEED } else { CATCH_UP_SPEED };
        self.time = (cursor.time + player.playback.speed.span(frame_ms) * factor).min(cursor.known_until);
        player.advance(self.time);
        if self.log_base(&player.run().cursor.view) > old_base || self.time >= self.deadline {
            self.stage = Stage::Done;
        }
    }

    /// The last entry that the server has compacted.
    fn log_base(&self, view: &View) -> LogIndex {
        view.nodes.get(&self.outage.node).map_or(LogIndex::ZERO, |node| node.base.index)
    }
}
