//! Events emitted by a replica of the two-round protocol.
//!
//! Each event is named in the past tense and carries the values that led to it. Dropping events does not change
//! behaviour.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, Term, TimeDelta};
use quorumscope_bft::KernelEvent;
use serde::{Deserialize, Serialize};

/// An observable action or state change of a replica in the two-round protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica recovered from its stored state.
    Recovered {
        /// The recovered term.
        term: Term,
        /// The last executed sequence number.
        committed: Sequence,
    },
    /// An event about forwarding, checkpoints or state transfer.
    Kernel(KernelEvent),
    /// The leader appended a batch to its history.
    Proposed {
        /// The leader's term.
        term: Term,
        /// The batch's sequence number.
        sequence: Sequence,
        /// The chain hash, including this batch.
        hash: Hash256,
        /// The number of requests in the batch.
        requests: u64,
    },
    /// A follower appended a link from the leader to its history.
    LinkAccepted {
        /// The current term.
        term: Term,
        /// The link's sequence number.
        sequence: Sequence,
        /// The chain hash, including this link.
        hash: Hash256,
    },
    /// A follower rejected a link from the leader.
    LinkRejected {
        /// The current term.
        term: Term,
        /// The link's sequence number.
        sequence: Sequence,
        /// Why the link was rejected.
        reason: LinkRejection,
    },
    /// The replica obtained a higher prepare certificate, which completes the first round for the history that it
    /// covers.
    Prepared {
        /// The certificate's term.
        term: Term,
        /// The last sequence number that the certificate covers.
        sequence: Sequence,
        /// The chain hash at `sequence`.
        hash: Hash256,
        /// The replicas whose acknowledgements form the certificate.
        by: Vec<NodeId>,
    },
    /// The replica obtained a commit certificate, which completes the second round.
    Committed {
        /// The certificate's term.
        term: Term,
        /// The last sequence number that the certificate covers.
        sequence: Sequence,
        /// The chain hash at `sequence`.
        hash: Hash256,
        /// The replicas that confirmed the prepare certificate.
        by: Vec<NodeId>,
    },
    /// A committed batch was appended to the log.
    Executed {
        /// The batch's sequence number.
        sequence: Sequence,
        /// The number of appended entries.
        entries: u64,
        /// The last log index after the append.
        last: LogIndex,
    },
    /// The replica caught up using committed links and their commit certificate from a peer.
    CaughtUp {
        /// The last sequence number that the certificate covers.
        sequence: Sequence,
        /// The peer that sent the links.
        from: NodeId,
    },
    /// The replica sent a wish for the next term. It keeps participating in the current term.
    Wished {
        /// The requested term.
        term: Term,
        /// Why the replica wants a new term.
        reason: WishReason,
    },
    /// The replica adopted a later term and left all earlier ones.
    TermAdopted {
        /// The previous term.
        from: Term,
        /// The new term.
        to: Term,
    },
    /// A term's leader counted a vote.
    VoteCounted {
        /// The term that the vote is for.
        term: Term,
        /// The replica that cast the vote.
        from: NodeId,
        /// The number of votes for this term so far.
        count: u32,
        /// The quorum size.
        needed: u32,
    },
    /// The replica entered a term for which a quorum has voted.
    TermEntered {
        /// The new term.
        term: Term,
        /// The leader of the new term.
        leader: NodeId,
        /// The term and sequence number of the highest prepare certificate among the votes. The new term's history
        /// continues from there.
        goes_on: Option<(Term, Sequence)>,
    },
    /// The replica is waiting for its peers, and broadcast a status report to request missing messages.
    MissingRequested {
        /// The last executed sequence number.
        committed: Sequence,
    },
    /// The replica has permanently stopped acknowledging in this instance.
    Stopped {
        /// The term and sequence number of the replica's highest prepare certificate.
        prepared: Option<(Term, Sequence)>,
    },
    /// A message had an invalid signature.
    Forged {
        /// The peer from which the message was received.
        from: NodeId,
    },
    /// The replica ignored a message.
    Ignored {
        /// The sender.
        from: NodeId,
        /// Why the message was ignored.
        reason: IgnoreReason,
    },
}

impl From<KernelEvent> for Event {
    fn from(event: KernelEvent) -> Self {
        Self::Kernel(event)
    }
}

/// Why a replica requests a new term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum WishReason {
    /// A pending request timed out after this duration.
    RequestWaited(TimeDelta),
    /// The new term did not start within this duration.
    LeadMissing(TimeDelta),
    /// The leader is persistently much slower than the other replicas. Contains its most recent delay.
    LeaderSlow(TimeDelta),
}

/// Why a follower rejected a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LinkRejection {
    /// The leader has already sent a different link for this sequence number in this term.
    OtherHash {
        /// The hash of the link accepted earlier.
        accepted: Hash256,
    },
    /// The link's timestamp is outside the configured tolerance.
    LogTime,
    /// The link is invalid; an honest leader would not create it.
    Malformed,
    /// The link's sequence number is beyond the window that starts at the stable checkpoint.
    OutsideWindow,
}

/// Why a message is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum IgnoreReason {
    /// The sender is not a voter.
    NotAVoter,
    /// The sender is not the leader of the term.
    NotTheLeader,
    /// The message is invalid; an honest replica would not send it.
    Malformed,
    /// The message belongs to a past term.
    OldTerm,
    /// The message belongs to a term that this replica has not entered yet.
    LaterTerm,
    /// The message acknowledges a history that differs from the leader's.
    OtherHistory,
    /// The replica lacks the history from which the term continues.
    NotRooted,
    /// The message is unsolicited or redundant.
    NotNeeded,
}
