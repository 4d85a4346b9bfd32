//! The events of a replica in the two rounds.
//!
//! Events are typed, in the past tense, and carry the values that decided them. Dropping them changes no behaviour.

use serde::{Deserialize, Serialize};

use crate::crypto::Hash256;
use crate::types::{LogIndex, NodeId, Sequence, Span, Term};

/// Something that a replica did or noticed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica started from its store.
    Recovered {
        /// Its term.
        term: Term,
        /// The last executed sequence number.
        committed: Sequence,
    },
    /// A follower passed requests on to the leader.
    RequestsRelayed {
        /// The leader.
        leader: NodeId,
        /// How many bundles.
        bundles: u64,
    },
    /// The leader appended a batch to its history.
    Proposed {
        /// In this term.
        term: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The chain hash after it.
        hash: Hash256,
        /// How many requests it holds.
        requests: u64,
    },
    /// A follower accepted a link.
    LinkAccepted {
        /// In this term.
        term: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The chain hash after it.
        hash: Hash256,
    },
    /// A follower refused a link.
    LinkRefused {
        /// In this term.
        term: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The reason.
        reason: Refusal,
    },
    /// The replica holds a higher prepare certificate. The first round is over for the history that it covers.
    Prepared {
        /// The certificate's term.
        term: Term,
        /// The last sequence number that it covers.
        sequence: Sequence,
        /// The chain hash there.
        hash: Hash256,
        /// The replicas that acknowledged it.
        by: Vec<NodeId>,
    },
    /// The replica holds a commit certificate: the second round is over.
    Committed {
        /// The certificate's term.
        term: Term,
        /// The last sequence number that it covers.
        sequence: Sequence,
        /// The chain hash there.
        hash: Hash256,
        /// The replicas that named the prepare certificate.
        by: Vec<NodeId>,
    },
    /// A committed batch became entries of the log.
    Executed {
        /// The sequence number.
        sequence: Sequence,
        /// How many entries.
        entries: u64,
        /// The log's last index after it.
        last: LogIndex,
    },
    /// A peer sent committed links with their proof.
    CaughtUp {
        /// The last sequence number.
        sequence: Sequence,
        /// The sender.
        from: NodeId,
    },
    /// The replica wishes for another term. It continues in its current one.
    Wished {
        /// The term that it wishes for.
        term: Term,
        /// The reason.
        reason: WishReason,
    },
    /// The replica adopted a later term and left all earlier ones.
    TermAdopted {
        /// The term before.
        from: Term,
        /// The new term.
        to: Term,
    },
    /// A term's leader counted a vote.
    VoteCounted {
        /// For this term.
        term: Term,
        /// The voter.
        from: NodeId,
        /// The votes so far.
        count: u32,
        /// The quorum size.
        needed: u32,
    },
    /// A quorum has voted: the term begins.
    TermEntered {
        /// The term.
        term: Term,
        /// Its leader.
        leader: NodeId,
        /// The highest certificate among the votes. The term's history continues from it.
        goes_on: Option<(Term, Sequence)>,
    },
    /// The state at a checkpoint was hashed and signed.
    CheckpointTaken {
        /// The sequence number.
        sequence: Sequence,
        /// The last entry in it.
        index: LogIndex,
        /// The hash of the snapshot.
        snapshot: Hash256,
    },
    /// A quorum has signed a checkpoint.
    CheckpointStable {
        /// The sequence number.
        sequence: Sequence,
        /// The signers.
        by: Vec<NodeId>,
        /// Whether this replica has the state.
        held: bool,
    },
    /// The replica began to fetch the state of a checkpoint.
    TransferBegan {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The peer that serves it.
        from: NodeId,
        /// How many bytes there are.
        bytes: u64,
    },
    /// A snapshot did not have the proven hash and was thrown away.
    TransferSpoilt {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The sender, if all chunks came from one peer.
        by: Option<NodeId>,
    },
    /// A fetched snapshot replaced the replica's state.
    Transferred {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The last entry in it.
        index: LogIndex,
    },
    /// The replica waits for something and asked for what is missing.
    AskedForMissing {
        /// The last executed sequence number.
        committed: Sequence,
    },
    /// The replica acknowledges nothing more in this instance.
    Stopped {
        /// Its highest prepare certificate.
        prepared: Option<(Term, Sequence)>,
    },
    /// A message had an invalid signature.
    Forged {
        /// The peer on whose channel it arrived.
        from: NodeId,
    },
    /// The replica ignored a message.
    Ignored {
        /// The sender.
        from: NodeId,
        /// The reason.
        reason: Ignored,
    },
}

/// Why a replica wishes for another term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum WishReason {
    /// A request waited this long.
    RequestWaited(Span),
    /// The term did not begin within this time.
    LeadMissing(Span),
}

/// Why a link is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// The leader has put another link at this sequence number in this term.
    OtherHash {
        /// The hash of the link accepted earlier.
        accepted: Hash256,
    },
    /// The log time is outside the tolerance.
    LogTime,
    /// No honest leader makes it.
    Malformed,
    /// It lies beyond the window after the stable checkpoint.
    OutsideWindow,
}

/// Why a message is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ignored {
    /// Its sender does not vote.
    NotAVoter,
    /// Its sender does not lead the term.
    NotTheLeader,
    /// No honest replica sends it.
    Malformed,
    /// It is about a term that is over.
    OldTerm,
    /// It is about a term that has not begun here.
    LaterTerm,
    /// It acknowledges a history that is not the leader's.
    OtherHistory,
    /// The replica lacks the history from which the term continues.
    NotRooted,
    /// It was not asked for, or is known.
    NotNeeded,
}
