//! A node's observable status.
//!
//! An executor records the [`Status`] after each step that changes it. No decision depends on it.

use serde::{Deserialize, Serialize};

use crate::types::{LogIndex, Mono, NodeId, Term};

/// What a node does in the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Answers, and waits for a leader.
    #[default]
    Follower,
    /// Asks whether it could win.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads.
    Leader,
    /// Follows without a vote.
    Learner,
    /// Gets what is committed and answers reads; never votes.
    Observer,
    /// Receives committed entries, with payloads only for its subscribed ranges.
    Edge,
}

impl Role {
    /// The name in scenario files and in the JavaScript interface.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Follower => "follower",
            Self::PreCandidate => "pre-candidate",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Learner => "learner",
            Self::Observer => "observer",
            Self::Edge => "edge",
        }
    }
}

/// A node's observable state, apart from its log and hard state.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Status<D> {
    /// What it does.
    pub role: Role,
    /// Its term or view.
    pub term: Term,
    /// Whom it voted for in that term.
    pub voted_for: Option<NodeId>,
    /// The leader that it knows of.
    pub leader: Option<NodeId>,
    /// Commit index.
    pub commit: LogIndex,
    /// Last applied index.
    pub applied: LogIndex,
    /// Last durable index of its own log.
    pub durable: LogIndex,
    /// The timer that shows on the node.
    pub timer: Option<Timer>,
    /// A candidate's votes so far, itself included; sorted by node.
    pub votes: Vec<(NodeId, bool)>,
    /// A leader's knowledge of its followers; sorted by node.
    pub progress: Vec<Progress>,
    /// Protocol-specific state.
    #[serde(default = "Option::default")]
    pub detail: Option<Box<D>>,
}

impl<D> Default for Status<D> {
    fn default() -> Self {
        Self {
            role: Role::Follower,
            term: Term(0),
            voted_for: None,
            leader: None,
            commit: LogIndex::ZERO,
            applied: LogIndex::ZERO,
            durable: LogIndex::ZERO,
            timer: None,
            votes: Vec::new(),
            progress: Vec::new(),
            detail: None,
        }
    }
}

impl<D> Status<D> {
    /// The same status with its detail converted.
    pub fn map<T>(self, convert: impl FnOnce(D) -> T) -> Status<T> {
        let Self { role, term, voted_for, leader, commit, applied, durable, timer, votes, progress, detail } = self;
        let detail = detail.map(|detail| Box::new(convert(*detail)));
        Status { role, term, voted_for, leader, commit, applied, durable, timer, votes, progress, detail }
    }
}

/// A running timer on the node's own clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Timer {
    /// What it is for.
    pub kind: TimerKind,
    /// When it was set.
    pub armed: Mono,
    /// When it ends.
    pub deadline: Mono,
}

/// What a timer is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TimerKind {
    /// Waits for a leader.
    Election,
    /// Triggers the leader's next heartbeat.
    Heartbeat,
    /// Ends a view that makes no progress.
    Pacemaker,
    /// Waits for the oldest request to be executed, or for a new view.
    Request,
}

/// What a leader knows of one follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Progress {
    /// Which follower.
    pub node: NodeId,
    /// Next index to send.
    pub next: LogIndex,
    /// Highest index known to match.
    pub matched: LogIndex,
    /// Whether the leader still looks for the point where the logs agree.
    pub probing: bool,
    /// The snapshot on its way to the follower, where it needs one.
    #[serde(default)]
    pub snapshot: Option<Transfer>,
}

/// A snapshot on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transfer {
    /// The snapshot's index.
    pub index: LogIndex,
    /// How many bytes the follower has, as far as the leader knows.
    pub offset: u64,
    /// Length of the whole, in bytes.
    pub total: u64,
}
