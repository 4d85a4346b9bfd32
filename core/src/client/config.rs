//! The settings of a client.

use crate::types::TimeDelta;

/// The nodes to which a client sends a request, and the responses that it trusts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    /// The presumed leader. The client trusts every response (thesis §6.2).
    PresumedLeader,
    /// The primary first, and all voters after a timeout. The client needs f+1 matching replies (PBFT §4.1).
    Primary,
    /// All voters, because leadership rotates. The client needs f+1 matching replies.
    All,
}

/// The settings of a [`Client`](super::Client).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientConfig {
    /// The recipients of requests.
    pub routing: Routing,
    /// The time to wait for a response before a retry.
    pub timeout: TimeDelta,
    /// The time between a rejection and the retry.
    pub backoff: TimeDelta,
    /// The number of attempts after which the client gives up an operation; 0 means unlimited.
    pub max_attempts: u32,
    /// Like `max_attempts`, for the requests that open and close a session.
    pub max_session_attempts: u32,
    /// The number of completed requests for which the client still reports signed replies.
    pub retained_requests: usize,
}

impl ClientConfig {
    /// Settings for a client whose user waits for the result. The backoff is roughly the duration of an election.
    #[must_use]
    pub const fn interactive(routing: Routing) -> Self {
        Self {
            routing,
            timeout: TimeDelta::from_millis(500),
            backoff: TimeDelta::from_millis(100),
            max_attempts: 40,
            max_session_attempts: 40,
            retained_requests: 64,
        }
    }
}
