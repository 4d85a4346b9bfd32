//! Maps the simulator's log time, which starts at 0 and lasts seconds, to the dates that the application sees.
//!
//! The application's time sometimes jumps to its next expiry. Jumps depend only on the steps so far, so all replicas
//! make the same ones, and the timers of the protocol and of sessions do not notice them.

use core::panic::AssertUnwindSafe;

use quorumscope_core::machine::user::{decode_command, split_snapshot};
use quorumscope_core::machine::{Context, StateMachine};
use quorumscope_core::types::{TimeDelta, WallTime};

/// 8 December 2025, five seconds before the lower 32 bits of the Unix time in milliseconds wrap around.
pub(super) const START: WallTime = WallTime(((411 << 32) - 5_000) * 1_000);

const DAY: TimeDelta = TimeDelta::from_secs(86_400);
const YEAR: TimeDelta = TimeDelta(365 * DAY.0);

/// A later expiry is taken to mean "never".
const HORIZON: WallTime = WallTime(START.0 + 10 * YEAR.0);

/// The number of steps between two jumps. Data must also live long enough to meet other commands.
const JUMP_INTERVAL: usize = 16;

/// A jump ends this long before the expiry, so that the leader's timer and the commands race for it.
const JUMP_MARGIN: TimeDelta = TimeDelta::from_millis(100);

/// After a run, this many expiries happen at their exact time. Later ones are more and more overdue, as after an
/// outage, so that a frequent expiry cannot hide a distant one.
const PUNCTUAL_EXPIRIES: u32 = 32;

/// The difference between the application's time and the simulator's log time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Calendar {
    pub(super) offset: TimeDelta,
}

impl Calendar {
    pub(super) fn new() -> Self {
        Self { offset: TimeDelta(START.0) }
    }

    pub(super) fn date_of(self, log_time: WallTime) -> WallTime {
        log_time + self.offset
    }

    pub(super) fn log_time_of(self, date: WallTime) -> WallTime {
        WallTime(date.0.saturating_sub(self.offset.0))
    }

    /// Jumps to just before `next_expiry` after every `JUMP_INTERVAL` steps. `now` is the date of the latest step.
    pub(super) fn on_step(&mut self, step_count: usize, now: WallTime, next_expiry: Option<WallTime>) {
        if let Some(due) = next_expiry
            && due <= HORIZON
            && step_count.is_multiple_of(JUMP_INTERVAL)
        {
            self.offset.0 += due.0.saturating_sub((now + JUMP_MARGIN).0);
        }
    }
}

/// The date of expiry `expiry_number` after the end of a run, or `None` if it is beyond the horizon.
pub(super) fn final_expiry_date(expiry_number: u32, now: WallTime, due: WallTime) -> Option<WallTime> {
    let min_gap = TimeDelta(1 << expiry_number.saturating_sub(PUNCTUAL_EXPIRIES));
    let date = due.max(now + min_gap);
    (date <= HORIZON).then_some(date)
}

/// Returns the expiry that `command` sets on `snapshot`, if it follows the clock and yet lies years in the past.
///
/// A `UserMachine` would remove such data before anything can observe it, so this calls the application directly.
pub(super) fn probe_truncated_expiry<S: StateMachine>(
    factory: &dyn Fn() -> S,
    snapshot: &[u8],
    command: &[u8],
    context: Context,
) -> Option<WallTime> {
    let expiry_at = |time| {
        let mut state = factory();
        let (_, saved_state) = split_snapshot(snapshot)?;
        state.restore(saved_state).ok()?;
        let context = Context::new(context.index, time).with_version(context.version);
        if state.next_expiry().is_some_and(|due| due <= time) {
            state.on_expiry(&context);
        }
        state.apply(decode_command::<S>(command).ok()?, &context);
        state.next_expiry()
    };

    let find_truncated_expiry = || {
        let due = expiry_at(context.time)?;
        let is_years_past = due + YEAR < START;
        if !is_years_past {
            return None;
        }
        let follows_clock = expiry_at(context.time + DAY)? != due;
        if follows_clock { Some(due) } else { None }
    };

    // No replica takes these steps, so a panic is not a finding. WebAssembly cannot catch it, so the steps must still
    // be ones that a replica could take.
    std::panic::catch_unwind(AssertUnwindSafe(find_truncated_expiry)).ok()?
}
