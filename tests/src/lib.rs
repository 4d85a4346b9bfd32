//! A harness for black-box tests of native nodes.
//!
//! It starts real `quorumscope` processes and talks to them by command line and REST. The tests in `tests/all/native`,
//! the example `chaos` and the benchmarks in `extras/bench` use it. A failed expectation panics. All
//! cross-crate tests are in `tests/all`: one binary, so that it links once.

#[cfg(feature = "lab")]
pub mod chaos;
pub mod cluster;
pub mod federation;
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
