//! Multi-Paxos messages and persistent state.

use core::fmt;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::entry::{Entries, Entry};
use quorumscope_base::protocol::{BACKLOG_BYTES, Priority};
use quorumscope_base::snapshot::SnapshotMeta;
use quorumscope_base::storage::{Hard, PayloadVisitor};
use quorumscope_base::types::{Digest, LogIndex, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::buffers::vote_bytes;

/// A proposal number (§2.2), written `3.n1`. Ballots compare by round, then by node, so no two proposers share one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The round; 0 before the first ballot.
    pub round: Term,
    /// The proposer.
    pub node: NodeId,
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round.0, self.node)
    }
}

/// A value that an acceptor has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The ballot in which the value was accepted.
    pub ballot: Ballot,
    /// The value. Its index is the instance, and its term is the round of its first proposal.
    pub value: Arc<Entry>,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The ballot of the request, or of the request being responded to. Rejections and catch-up messages carry the
    /// sender's promised ballot instead.
    pub ballot: Ballot,
    /// The end of the sender's chosen prefix: it knows the chosen value of every instance up to this one.
    pub chosen: LogIndex,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Body {
    /// Phase 1a, for all instances after the chosen prefix.
    Prepare,
    /// Phase 1b, with the acceptor's last vote in each instance after its chosen prefix.
    Promise(Vec<Vote>),
    /// Phase 2a.
    Accept(Arc<Entry>),
    /// Phase 2b, for one instance.
    Accepted(LogIndex),
    /// The acceptor has promised a higher ballot, or knows that the proposer is not a voter.
    Rejected,
    /// The leader's chosen prefix has grown.
    Chosen,
    /// A heartbeat from the leader, with a sequence number that is local to its ballot.
    Heartbeat(u64),
    /// Acknowledges a heartbeat, confirming that the sender has not promised a higher ballot.
    HeartbeatReply {
        /// The heartbeat's number.
        beat: u64,
        /// The highest durable index in the sender's log. The first reply after a restart has the recovered index.
        /// Otherwise a node that has lost entries could fetch them again before the leader notices the loss.
        durable: LogIndex,
    },
    /// Asks for the values after the sender's chosen prefix.
    Fetch {
        /// The index of the snapshot that the sender is receiving, or 0.
        snapshot: LogIndex,
        /// Number of bytes of that snapshot received so far.
        offset: u64,
        /// That snapshot's checksum, if it has one. The offset holds only for a snapshot with the same checksum.
        checksum: Option<Digest>,
        /// The stamp of the `FetchPoll` that this responds to, or 0.
        stamp: u64,
    },
    /// Chosen values of consecutive instances.
    Values(Entries),
    /// A snapshot chunk, sent if the requested values have been compacted.
    Chunk {
        /// The snapshot's metadata.
        meta: Box<SnapshotMeta>,
        /// Size of the complete snapshot, in bytes.
        total: u64,
        /// Identifies the snapshot's bytes, so that another peer can continue the transfer.
        checksum: Option<Digest>,
        /// Byte offset of this chunk in the snapshot.
        offset: u64,
        /// The chunk's data.
        #[serde(with = "quorumscope_base::readable")]
        data: Bytes,
    },
    /// Goes ahead of the heartbeat with this number, which waits behind bulk data ([`Priority`]).
    KeepAlive(u64),
    /// Acknowledges a keep-alive. Unlike `HeartbeatReply`, it does not show that earlier messages have left the link.
    KeepAliveReply(u64),
    /// A proposer in phase 1 is still waiting for a large `Promise`.
    AwaitingPromise,
    /// Follows a large `Promise`, and responds to `AwaitingPromise`.
    PromiseSent {
        /// Whether this message has bypassed the link's queue, so that the `Promise` may still arrive.
        is_queued: bool,
    },
    /// Follows large responses to `Fetch`, and asks for another that repeats this stamp. Whatever is still missing then
    /// was lost. `None` is the keep-alive of this message, which shows that the responses are still queued.
    FetchPoll(Option<u64>),
}

impl Message {
    /// Values stay in order, and so do the messages that would otherwise make their receiver fetch them again.
    pub(super) fn priority(&self) -> Priority<Self> {
        // A keep-alive states no chosen prefix, for the same reason.
        let with_keep_alive =
            |body| Priority::OrderedWithKeepAlive(Self { ballot: self.ballot, chosen: LogIndex::ZERO, body });
        match &self.body {
            Body::Heartbeat(beat) => with_keep_alive(Body::KeepAlive(*beat)),
            Body::PromiseSent { is_queued: false } => with_keep_alive(Body::PromiseSent { is_queued: true }),
            Body::FetchPoll(Some(_)) => with_keep_alive(Body::FetchPoll(None)),
            Body::Promise(votes) => Priority::urgent_if(!is_bulk(votes)),
            Body::Accept(_) | Body::Chosen | Body::Values(_) | Body::Chunk { .. } => Priority::Ordered,
            Body::Prepare
            | Body::Accepted(_)
            | Body::Rejected
            | Body::HeartbeatReply { .. }
            | Body::Fetch { .. }
            | Body::KeepAlive(_)
            | Body::KeepAliveReply(_)
            | Body::AwaitingPromise
            | Body::PromiseSent { is_queued: true }
            | Body::FetchPoll(None) => Priority::Urgent,
        }
    }
}

/// Whether a `Promise` with these votes is a backlog by itself.
pub(super) fn is_bulk(votes: &[Vote]) -> bool {
    votes.iter().map(vote_bytes).sum::<u64>() > BACKLOG_BYTES
}

/// The acceptor state that must survive a restart (§2.5). Each write contains only the new votes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The highest promised ballot. Lower ballots are rejected.
    pub promised: Ballot,
    /// The end of the chosen prefix. Votes up to this instance are discarded, because the log holds the chosen values.
    pub chosen: LogIndex,
    /// The latest vote in each instance after `chosen`.
    pub accepted: Vec<Vote>,
}

impl HardState {
    /// The last vote in an instance.
    #[must_use]
    pub fn vote(&self, instance: LogIndex) -> Option<&Vote> {
        self.accepted.iter().find(|vote| vote.value.index == instance)
    }

    /// Stores `vote` in place of any earlier vote in its instance, unless that instance is already chosen.
    pub(super) fn accept(&mut self, vote: Vote) {
        if vote.value.index > self.chosen {
            self.accepted.retain(|stored| stored.value.index != vote.value.index);
            self.accepted.push(vote);
        }
    }

    /// Advances the chosen prefix, and discards the votes within it.
    pub(super) fn advance_chosen(&mut self, chosen: LogIndex) {
        self.chosen = chosen;
        self.accepted.retain(|vote| vote.value.index > chosen);
    }
}

impl Hard for HardState {
    fn merge(&mut self, later: Self) {
        self.promised = later.promised;
        self.advance_chosen(later.chosen);
        for vote in later.accepted {
            self.accept(vote);
        }
    }

    fn visit_payloads(&self, visit: PayloadVisitor<'_>) {
        for vote in &self.accepted {
            visit(&vote.value.payload);
        }
    }
}
