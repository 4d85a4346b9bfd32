//! Signals and resource limits of a server process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};

/// The default connection limit, about twice what 2,000 followers need.
pub const MAX_CONNECTIONS: usize = 4_096;

/// The number of file descriptors reserved for purposes other than connections.
const RESERVED_FILES: u64 = 128;

/// Completes when the process receives SIGINT or SIGTERM.
pub async fn shutdown_signal() {
    let listen = |kind| async move {
        match signal(kind) {
            Ok(mut signal) => drop(signal.recv().await),
            // Without a handler, the signal's default action terminates the process.
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! { () = listen(SignalKind::interrupt()) => {}, () = listen(SignalKind::terminate()) => {} }
}

/// Tries to raise the open-file limit for `wanted` connections. Returns how many of them the limit allows.
pub fn raise_file_limit(wanted: usize) -> usize {
    let needed = wanted as u64 + RESERVED_FILES;
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|current| current < needed) {
        let raised = needed.min(limit.maximum.unwrap_or(needed));
        // Ignore errors: the limit is read again below.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(raised), ..limit });
    }

    let files = getrlimit(Resource::Nofile).current.unwrap_or(needed).saturating_sub(RESERVED_FILES).max(1);
    usize::try_from(files).map_or(wanted, |files| files.min(wanted))
}
