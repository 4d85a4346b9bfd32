//! Builds an analysis from the status responses of running servers.
//!
//! [`etcd`] and [`nats`] parse one member's response into a [`Status`]. A [`Recording`] combines the statuses of all
//! members over time. The caller does the I/O and reads the clock.
//!
//! A status shows who leads but not why, so every leader change has an unknown cause.

pub mod etcd;
pub mod nats;
mod recording;

pub use recording::Recording;

use crate::SpanKind;

/// One member's report on itself and its Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The id of the responding member.
    pub id: String,
    /// The cluster id, if reported.
    pub cluster: Option<String>,
    /// The member's role.
    pub role: SpanKind,
    /// The member's current term.
    pub term: Option<u64>,
    /// The member's commit index.
    pub commit: Option<u64>,
    /// The id of the leader, according to this member.
    pub leader: Option<String>,
    /// The replication progress of each member. Empty unless this member is the leader.
    pub progress: Vec<Progress>,
    /// Pairs of member id and name, for servers that distinguish the two.
    pub names: Vec<(String, String)>,
    /// The part of the response that shows the role, for quoting as evidence.
    pub quote: String,
}

/// A member's replication progress, as known to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The member's id.
    pub id: String,
    /// The highest log index known to match the leader's log (matchIndex).
    pub matched: Option<u64>,
    /// The number of entries by which the member lags; `None` if the leader does not know.
    pub lag: Option<u64>,
}

/// The reason why a response cannot be parsed into a status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResponseError {
    /// The response has no `raft.status`.
    #[error("not an etcd response; use a member's client URL, usually on port 2379")]
    NotEtcd,
    /// The response is not from a NATS monitoring port.
    #[error("not a NATS response; use a server's monitoring URL, usually on port 8222")]
    NotNats,
    /// The server has no meta group.
    #[error("the server is not in a JetStream cluster; watch servers that are")]
    NoJetStream,
    /// The server has no replica of the stream.
    #[error("the server has no replica of stream {stream} in account {account}; check both names")]
    NoStream {
        /// The requested stream.
        stream: String,
        /// The account that was searched.
        account: String,
    },
}

#[cfg(test)]
mod tests;
