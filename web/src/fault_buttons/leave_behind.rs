//! Paces the outage of *Leave a server behind* in a simulated run.
//!
//! The visitor sees the crash, the missed writes at high speed, and the compacted logs at rest. Each is one step. Then
//! the server restarts, and ordinary playback shows how it catches up.

use quorumscope_core::record::Command;

use crate::model::Player;
use crate::model::faults::Outage;
use crate::model::speed::Speed;
use crate::narration::model::HeldSubject;
use crate::narration::steps::Mode;
use crate::scene::motion::Micros;

/// The cursor moves by at most this much between two checks, so that it stops right after the compaction.
const CHECK_INTERVAL: Micros = Micros(8_000.0);

/// The speed of an outage relative to real time, and that of a long one.
const OUTAGE_SPEED: f64 = 0.5;
const LONG_OUTAGE_SPEED: f64 = 3.0;

/// The speed of an outage whose animation the user skips.
const HURRIED_SPEED: f64 = 30.0;

/// The longest outage, in the time of the run. It ends the action if the cluster is stuck.
const MAX_OUTAGE: Micros = Micros(15_000_000.0);

/// The progress of the action.
pub(super) struct LeaveBehind {
    outage: Outage,
    stage: Stage,
    /// The time of the run that the action has reached.
    time: Micros,
    /// The time of the run at which the outage ends at the latest.
    deadline: Micros,
    /// Whether the user has asked to skip the missed writes.
    pub(super) is_hurried: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The picture rests on the crash.
    Crashed,
    /// The server is down, and the others write.
    Writing,
    /// The others have discarded what the server lacks, but the caption is still about their writes.
    Written,
    /// The picture rests on the compacted logs, and the restart is next.
    Compacted,
}

impl LeaveBehind {
    /// Starts at the time `now` of the run, at which the server crashes.
    pub(super) fn new(outage: Outage, now: Micros) -> Self {
        Self { outage, stage: Stage::Crashed, time: now, deadline: now + MAX_OUTAGE, is_hurried: false }
    }

    /// Whether the visitor has moved the cursor away.
    pub(super) fn is_abandoned(&self, cursor_time: Micros) -> bool {
        // A command rounds the time down to a whole microsecond, which is not a seek.
        (cursor_time - self.time).abs() >= Micros(1.0)
    }

    /// The subject on which the caption stays. The missed writes pass too fast to be read, and with rotating leaders
    /// the views of the missing server would hide the compaction.
    pub(super) fn held_subject(&self, is_playing: bool) -> Option<HeldSubject> {
        match self.stage {
            Stage::Writing | Stage::Written if is_playing => Some(HeldSubject::Outage(self.outage.node)),
            Stage::Compacted => Some(HeldSubject::Compaction),
            Stage::Crashed | Stage::Writing | Stage::Written => None,
        }
    }

    /// Plays one frame. Returns the command that restarts the server once it is due.
    pub(super) fn play_frame(&mut self, player: &mut Player, frame_ms: f64) -> Option<Command> {
        let is_manual = player.playback.mode == Mode::Manual;
        let is_read = player.playback.reading.read_for(frame_ms) || is_manual;
        match self.stage {
            Stage::Writing => self.skip_writes(player, frame_ms),
            Stage::Crashed | Stage::Written | Stage::Compacted if !is_read => {}
            Stage::Crashed => self.stage = Stage::Writing,
            Stage::Written => {
                self.stage = Stage::Compacted;
                player.playback.playing = !is_manual;
            }
            Stage::Compacted => return Some(Command::Restart(self.outage.node)),
        }
        None
    }

    fn skip_writes(&mut self, player: &mut Player, frame_ms: f64) {
        let usual_factor = if self.outage.is_long { LONG_OUTAGE_SPEED } else { OUTAGE_SPEED };
        let factor = if self.is_hurried { HURRIED_SPEED } else { usual_factor };
        let frame_end = (self.time + Speed::REAL.span(frame_ms) * factor).min(player.run().cursor.known_until);
        while self.time < frame_end {
            self.time = (self.time + CHECK_INTERVAL).min(frame_end);
            player.advance(self.time);
            if self.outage.needs_snapshot(&player.run().cursor.view) || self.time >= self.deadline {
                self.stage = Stage::Written;
                return;
            }
        }
    }
}
