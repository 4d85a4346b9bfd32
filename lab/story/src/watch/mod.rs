//! Turns the answers of running servers into a story.
//!
//! [`etcd`] and [`nats`] read what one member says into a [`Status`]. A [`Recording`] joins the statuses of all members
//! over time. The caller does the I/O and reads the clock.
//!
//! A status tells who leads and not why, so every change of leader has an unknown cause.

pub mod etcd;
pub mod nats;
mod recording;

pub use recording::Recording;

use crate::SpanKind;

/// One member's report on itself and its Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The member that answers.
    pub id: String,
    /// Its cluster, if it tells.
    pub cluster: Option<String>,
    /// Its role.
    pub role: SpanKind,
    /// Its current term.
    pub term: Option<u64>,
    /// Its commit index.
    pub commit: Option<u64>,
    /// The member that it takes for the leader.
    pub leader: Option<String>,
    /// A leader's knowledge of each member's log. Empty for any other role.
    pub progress: Vec<Progress>,
    /// The ids and names of the members, if they differ.
    pub names: Vec<(String, String)>,
    /// The part of the answer that shows the role, to be quoted.
    pub quote: String,
}

/// How far a member's log is, as its leader knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The member.
    pub id: String,
    /// The last index that it shares with the leader.
    pub matched: Option<u64>,
    /// How many entries it lacks; `None` if the leader does not know.
    pub lag: Option<u64>,
}

/// Why an answer gives no status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnswerError {
    /// The answer has no `raft.status`.
    #[error("the answer is not etcd's; give a member's client URL, usually on port 2379")]
    NotEtcd,
    /// The answer is not that of a monitoring port.
    #[error("the answer is not that of NATS; give a server's monitoring URL, usually on port 8222")]
    NotNats,
    /// The server has no meta group.
    #[error("the server is in no JetStream cluster; watch the servers that are")]
    NoJetStream,
    /// The server does not hold the stream.
    #[error("the server holds no replica of stream {stream} in account {account}; check both names")]
    NoStream {
        /// The stream that was asked for.
        stream: String,
        /// The account that was searched.
        account: String,
    },
}

#[cfg(test)]
mod tests;
