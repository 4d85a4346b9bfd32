//! Waiting in tests whose nodes run in the test's own Tokio runtime.

use std::time::Duration;

use crate::POLL_INTERVAL;

/// How long a test waits for such nodes. Only a broken node exceeds it. The gate ends a test after three minutes, so
/// the wait fails first, with its description.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// An election timeout that a loaded machine does not reach, for tests whose leader must stay. Such a test fires one
/// node's timer to start the first election.
pub const STABLE_ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Awaits `future`.
///
/// # Panics
/// Panics if that takes longer than [`TIMEOUT`].
pub async fn with_timeout<T>(description: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(TIMEOUT, future).await;
    result.unwrap_or_else(|_| panic!("timed out after {TIMEOUT:?} waiting until {description}"))
}

/// Polls until `attempt` returns a value.
///
/// # Panics
/// Panics if that takes longer than [`TIMEOUT`], also if one attempt hangs.
pub async fn eventually<T>(description: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let polling = async {
        loop {
            match attempt().await {
                Some(value) => return value,
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    };
    with_timeout(description, polling).await
}

/// Polls until `condition` holds.
///
/// # Panics
/// Panics if that takes longer than [`TIMEOUT`].
pub async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    eventually(description, async || condition().await.then_some(())).await;
}
