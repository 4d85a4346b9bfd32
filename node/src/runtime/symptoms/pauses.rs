//! Tells a process that did not run from an event loop that was blocked.
//!
//! A thread that only sleeps wakes late if the process was stopped, suspended or starved, as in Hadoop's
//! `JvmPauseMonitor`. Code that blocks the event loop or its runtime does not delay that thread.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorumscope_core::types::{MonoTime, TimeDelta};

use crate::os::clock::local_now;
use crate::os::lock;

const TICK: Duration = Duration::from_millis(100);

/// Owns the thread, which ends soon after this is dropped.
pub(super) struct PauseMonitor {
    ticks: Arc<Mutex<Ticks>>,
}

struct Ticks {
    last: MonoTime,
    /// The sum of the intervals beyond two ticks, since it was last taken.
    missed: TimeDelta,
}

impl Ticks {
    fn tick(&mut self) {
        let now = local_now().mono;
        let interval = now - std::mem::replace(&mut self.last, now);
        if u128::from(interval.0) > 2 * TICK.as_micros() {
            self.missed.0 += interval.0;
        }
    }
}

impl PauseMonitor {
    pub(super) fn start() -> io::Result<Self> {
        let ticks = Arc::new(Mutex::new(Ticks { last: local_now().mono, missed: TimeDelta(0) }));
        let weak_ticks = Arc::downgrade(&ticks);
        std::thread::Builder::new().name("pause-monitor".into()).spawn(move || {
            while let Some(ticks) = weak_ticks.upgrade() {
                lock(&ticks).tick();
                drop(ticks);
                std::thread::sleep(TICK);
            }
        })?;
        Ok(Self { ticks })
    }

    /// How long the process has not run since the last call.
    pub(super) fn take_paused_time(&self) -> TimeDelta {
        let mut ticks = lock(&self.ticks);
        // After a pause, the caller may wake before the thread.
        ticks.tick();
        std::mem::take(&mut ticks.missed)
    }
}
