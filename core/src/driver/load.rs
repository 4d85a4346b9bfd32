//! Measures a state machine that runs beside the event loop, and derives how many commands may be in flight.
//!
//! A committed command cannot be withdrawn. Excess commands therefore wait in the gateway, which can still reject them.
//!
//! Each gateway keeps about 200 ms of work in flight, and a busy leader announces its load to the followers. A Raft or
//! Paxos node whose backlog is full accepts no entries, but still handles heartbeats and votes (`Protocol::throttle`).

use serde::{Deserialize, Serialize};

use crate::machine::session::MAX_RESULTS;
use crate::types::TimeDelta;

/// The work that one gateway keeps in flight. It covers a round trip, so that the machine does not run idle.
const TARGET_WORK: TimeDelta = TimeDelta::from_millis(200);

/// No command is submitted while a committed entry has waited this long. The window alone is not a bound, because a
/// command that times out leaves the window and stays in the log.
const MAX_QUEUE_WAIT: TimeDelta = TimeDelta::from_secs(1);

/// The window while the cost of commands is unknown. It doubles with each round trip, like TCP's slow start.
const INITIAL_WINDOW: usize = 64;

/// Under overload, the oldest command is always about to time out. It is rejected unless it has this much time left,
/// or half of its timeout. Otherwise the machine would apply only commands whose callers have given up.
const MIN_TIME_LEFT: TimeDelta = TimeDelta::from_secs(2);

/// How busy a state machine is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineLoad {
    /// The mean time to apply an entry. See [`EntryTimer`].
    pub entry_time: TimeDelta,
    /// How long the oldest entry that is not applied yet has waited for the machine.
    pub queue_wait: TimeDelta,
    /// How long the machine's current batch, read or snapshot has been running.
    pub busy: TimeDelta,
}

impl MachineLoad {
    /// Whether the load limits a gateway or delays its responses.
    pub(super) fn is_high(&self) -> bool {
        self.window() < MAX_RESULTS || self.queue_wait >= TARGET_WORK
    }

    fn window(&self) -> usize {
        if self.queue_wait >= MAX_QUEUE_WAIT {
            return 0;
        }
        let entries_per_target = TARGET_WORK.0 / self.entry_time.0.max(1);
        entries_per_target.clamp(1, MAX_RESULTS as u64) as usize
    }
}

/// A moving average of the time to apply an entry.
#[derive(Clone, Copy, Debug, Default)]
pub struct EntryTimer {
    entries: u64,
    total: TimeDelta,
}

impl EntryTimer {
    /// Records that the machine took `elapsed` for a batch of `entries`. Ignores a batch without entries.
    pub fn record(&mut self, entries: u64, elapsed: TimeDelta) {
        if entries == 0 {
            return;
        }
        // Halving both sums makes older batches count less.
        if self.total > TARGET_WORK || self.entries > 2 * MAX_RESULTS as u64 {
            self.entries = self.entries.div_ceil(2);
            self.total.0 /= 2;
        }
        self.entries += entries;
        self.total.0 += elapsed.0;
    }

    /// The mean, or 0 before the first entry.
    #[must_use]
    pub fn mean(&self) -> TimeDelta {
        TimeDelta(self.total.0 / self.entries.max(1))
    }
}

/// Limits the commands that a gateway has in flight. Barriers cost the machine nothing and do not count.
#[derive(Clone, Debug, Default)]
pub(super) struct CommandWindow {
    /// The load of the machine that responds to the commands. `None` if it runs on the event loop, and needs no limit.
    pub(super) load: Option<MachineLoad>,
    in_flight: usize,
    /// How far the slow start has raised the window above `INITIAL_WINDOW`.
    growth: usize,
}

impl CommandWindow {
    pub(super) fn is_open(&self) -> bool {
        let Some(load) = self.load else { return true };
        let slow_start_window = INITIAL_WINDOW + self.growth;
        self.in_flight < load.window().min(slow_start_window)
    }

    pub(super) fn on_submitted(&mut self) {
        self.in_flight += 1;
    }

    pub(super) fn on_finished(&mut self, is_applied: bool) {
        // A window that is not used does not grow (RFC 7661).
        if is_applied {
            let raised_growth = (self.growth + 1).min(2 * self.in_flight);
            self.growth = self.growth.max(raised_growth);
        }
        self.in_flight -= 1;
    }

    /// Shrinks an unused window, because the next commands may be slower than the last.
    pub(super) fn on_sweep(&mut self) {
        if self.growth > 2 * self.in_flight {
            self.growth /= 2;
        }
    }

    /// Whether a command that has `waited`, and has `time_left`, would probably time out in the log.
    pub(super) fn is_too_late(&self, waited: TimeDelta, time_left: TimeDelta) -> bool {
        time_left < waited.min(MIN_TIME_LEFT) && self.load.is_some_and(|load| load.is_high())
    }

    /// The time for which the machine may delay a response. A retry within it would only add to the load.
    pub(super) fn response_delay(&self) -> TimeDelta {
        let load = self.load.unwrap_or_default();
        let apply_time_us = load.entry_time.0.saturating_mul(self.in_flight as u64);
        TimeDelta(apply_time_us.saturating_add(load.queue_wait.0))
    }
}
