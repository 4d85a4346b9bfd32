//! Signals and resource limits of a server process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};

/// The default connection limit, about twice what 2,000 followers need.
pub const MAX_CONNECTIONS: usize = 4_096;

/// The number of file descriptors reserved for purposes other than connections.
const RESERVED_FILES: u64 = 128;

/// Completes when the process receives SIGINT or SIGTERM.
pub async fn shutdown_signal() {
    let wait_for_signal = |kind| async move {
        match signal(kind) {
            Ok(mut signal) => drop(signal.recv().await),
            // Without a handler, the signal's default action terminates the process.
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! { () = wait_for_signal(SignalKind::interrupt()) => {}, () = wait_for_signal(SignalKind::terminate()) => {} }
}

/// Tries to raise the open-file limit for `wanted_connections`. Returns how many of them the limit allows.
pub fn raise_file_limit(wanted_connections: usize) -> usize {
    let needed_files = wanted_connections as u64 + RESERVED_FILES;
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|current| current < needed_files) {
        let raised_limit = needed_files.min(limit.maximum.unwrap_or(needed_files));
        // Ignore errors: the limit is read again below.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(raised_limit), ..limit });
    }

    let file_limit = getrlimit(Resource::Nofile).current.unwrap_or(needed_files);
    let allowed_connections = file_limit.saturating_sub(RESERVED_FILES).max(1);
    usize::try_from(allowed_connections).unwrap_or(usize::MAX).min(wanted_connections)
}
