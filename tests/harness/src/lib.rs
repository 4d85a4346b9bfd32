//! The harness for tests that start real processes or wait in real time.
//!
//! [`command`] runs one command of `quorumscope`. [`cluster`] starts its nodes, and talks to them by command line and
//! REST. [`process`] owns any child process. [`eventually`] and [`wait_until`] poll a condition, and [`asynchronous`]
//! has their forms for Tokio. A failed expectation panics.
//!
//! This crate depends on no other crate of the workspace, so the tests of each can use it.

pub mod asynchronous;
pub mod cluster;
pub mod command;
pub mod http;
pub mod process;

use std::time::{Duration, Instant};

/// How long the harness waits for something that must happen. It is generous, because tests share a loaded machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The pause between two attempts.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls until `attempt` returns a value.
///
/// # Panics
/// Panics if that takes longer than [`TIMEOUT`].
#[track_caller]
pub fn eventually<T>(description: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out after {TIMEOUT:?} waiting until {description}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Polls until `condition` holds.
///
/// # Panics
/// Panics if that takes longer than [`TIMEOUT`].
#[track_caller]
pub fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    eventually(description, || condition().then_some(()));
}

/// The nearest-rank percentile of sorted samples. `None` without samples.
pub fn percentile<T: Copy>(sorted: &[T], percent: usize) -> Option<T> {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.saturating_sub(1)).copied()
}
