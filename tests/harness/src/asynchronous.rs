//! Polling for tests whose nodes run in the test's own Tokio runtime.

use std::time::Duration;

use crate::POLL_INTERVAL;

/// How long a test waits for such nodes. It is long enough that only a broken node exceeds it.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Polls until `attempt` returns a value.
///
/// # Panics
/// Panics if that takes longer than [`TIMEOUT`], also if one attempt hangs.
pub async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let polling = async {
        loop {
            match attempt().await {
                Some(value) => return value,
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.expect("the condition never held")
}

/// Polls until `condition` holds.
///
/// # Panics
/// Panics if that takes longer than [`TIMEOUT`].
pub async fn wait_until(mut condition: impl AsyncFnMut() -> bool) {
    eventually(async || condition().await.then_some(())).await;
}
