//! Turns rules of the session layer off, so that the laboratory can show the resulting violations.

use super::Sessions;

impl<S> Sessions<S> {
    /// Disables deduplication of retries (rule `session.exactly-once`).
    pub fn without_deduplication(mut self) -> Self {
        self.deduplication_off = true;
        self
    }

    /// Treats a request that arrives after a higher number as a retry (rule `session.each-number-by-itself`).
    pub fn dropping_late_requests(mut self) -> Self {
        self.swallows_late = true;
        self
    }

    /// Accepts commands regardless of their session id (rule `session.named-by-its-opening`).
    pub fn accepting_any_session(mut self) -> Self {
        self.any_session = true;
        self
    }

    /// Leaves the sessions out of snapshots (rule `raft.snapshot-carries-sessions`).
    pub fn without_sessions_in_snapshots(mut self) -> Self {
        self.snapshots_without_sessions = true;
        self
    }
}
