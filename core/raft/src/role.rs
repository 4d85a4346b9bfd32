//! The volatile state of each role.
//!
//! Role-specific state is stored in the role's enum variant, so it cannot outlive the role and become stale.

use std::collections::VecDeque;

use quorumscope_base::protocol;
use quorumscope_base::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, WriteId};
use smallvec::SmallVec;

use super::lease::HeartbeatRounds;
use super::observers::Observers;
use super::pending_bytes::PendingBytes;
use super::progress::Progress;
use super::reads::LeaderReads;
use super::transfer::LeaderTransfer;

/// Follower, (pre-)candidate or leader (Raft paper §5.1; thesis §9.6).
#[derive(Clone, Debug)]
pub(super) enum Role {
    Follower { leader: Option<LeaderContact> },
    PreCandidate { votes: Votes },
    Candidate { votes: Votes, own_vote: WriteId },
    Leader(Box<Leader>),
}

/// The leader of the current term, and the time of its last message.
#[derive(Clone, Copy, Debug)]
pub(super) struct LeaderContact {
    pub(super) leader: NodeId,
    pub(super) at: MonoTime,
}

/// Leader state (Figure 2, "volatile state on leaders").
#[derive(Clone, Debug)]
pub(super) struct Leader {
    /// Replication progress: followers first, then observers, each group sorted by node ID.
    pub(super) progress: SmallVec<[Progress; 4]>,
    /// Locates the observers in `progress`.
    pub(super) observers: Observers,
    /// Clients that wait for an entry to be applied, in log order.
    pub(super) waiting: VecDeque<PendingProposal>,
    /// The subset of `waiting` whose commands are relaxed and not yet durable locally.
    pub(super) early: VecDeque<PendingProposal>,
    /// Payload bytes of uncommitted entries.
    pub(super) uncommitted: PendingBytes,
    /// Heartbeat rounds, the last contact with each peer, and the lease.
    pub(super) rounds: HeartbeatRounds,
    /// Reads waiting for leadership confirmation.
    pub(super) reads: LeaderReads,
    /// The durable index, and the time since which it has been stalled behind the commit index.
    pub(super) disk: (LogIndex, MonoTime),
    /// The leadership transfer in progress. Stored in the role so that it cannot carry over into a later term.
    pub(super) transfer: Option<LeaderTransfer>,
    /// Start of the current stable period, during which a node in a preferred zone has been ready to take over.
    pub(super) stable_since: MonoTime,
    /// Learners that have not yet caught up in this term.
    pub(super) behind: Vec<NodeId>,
}

/// A proposal that has been appended and whose client is waiting for a response.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingProposal {
    pub(super) index: LogIndex,
    pub(super) client: ClientId,
    pub(super) number: RequestNumber,
}

/// The votes that a (pre-)candidate has received, at most one per voter.
#[derive(Clone, Debug, Default)]
pub(super) struct Votes(SmallVec<[(NodeId, bool); 8]>);

impl Votes {
    /// Records a vote. Further replies from the same voter are ignored.
    pub(super) fn count(&mut self, voter: NodeId, granted: bool) {
        if let Err(position) = self.0.binary_search_by_key(&voter, |(node, _)| *node) {
            self.0.insert(position, (voter, granted));
        }
    }

    pub(super) fn granted(&self, voter: NodeId) -> bool {
        self.0.contains(&(voter, true))
    }

    pub(super) fn rejected(&self, voter: NodeId) -> bool {
        self.0.contains(&(voter, false))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, bool)> + '_ {
        self.0.iter().copied()
    }

    pub(super) fn granted_total(&self) -> u32 {
        self.iter().map(|(_, granted)| u32::from(granted)).sum()
    }
}

impl Role {
    pub(super) fn kind(&self) -> protocol::Role {
        match self {
            Self::Follower { .. } => protocol::Role::Follower,
            Self::PreCandidate { .. } => protocol::Role::PreCandidate,
            Self::Candidate { .. } => protocol::Role::Candidate,
            Self::Leader(_) => protocol::Role::Leader,
        }
    }

    pub(super) fn votes(&self) -> Option<&Votes> {
        match self {
            Self::PreCandidate { votes } | Self::Candidate { votes, .. } => Some(votes),
            Self::Follower { .. } | Self::Leader(_) => None,
        }
    }
}
