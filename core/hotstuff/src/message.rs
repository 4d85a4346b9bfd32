//! HotStuff's messages and their signatures.
//!
//! Chained HotStuff's generic message (§5) is split into a proposal, a vote and a QC. Timeouts follow DiemBFT (DiemBFT
//! v4, "Pacemaker"). Senders sign their votes, proposals and timeouts. Certificates carry their own signatures, and
//! fetched data is authenticated by hash. The signatures in a certificate cover only data that the certificate itself
//! carries.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{NodeId, Term};
use quorumscope_bft::evidence::Evidence;
pub use quorumscope_bft::signed::hotstuff::{QuorumCertificate, proposal_statement, timeout_statement, vote_statement};
use quorumscope_bft::{Certificate, Checkpoint, Chunk, FetchChunk, Probe, StableCheckpoint, epoch};
use serde::{Deserialize, Deserializer, Serialize};

use super::block::Block;

/// A message between HotStuff replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The leader of a view proposes a block (§5, "generic").
    Proposal(Arc<Proposal>),
    /// A vote, sent to the leader of the vote's view.
    Vote(Vote),
    /// A QC, sent to the leader of the next view or to a lagging replica.
    Certificate(Arc<QuorumCertificate>),
    /// Broadcast when a view makes no progress in time.
    Timeout(Box<Timeout>),
    /// A TC, sent to a lagging replica.
    TimeoutCertificate(Arc<TimeoutCertificate>),
    /// Requests a certified block and its ancestors.
    Fetch(Fetch),
    /// The response to `Fetch`: the requested block, followed by its ancestors.
    Blocks(Vec<Arc<Block>>),
    /// The sender's signed checkpoint.
    Checkpoint(Box<SignedCheckpoint>),
    /// A checkpoint certificate, sent to a replica that needs blocks from before the checkpoint.
    Stable(Box<StableCheckpoint>),
    /// Requests a chunk of a checkpoint's snapshot.
    FetchChunk(FetchChunk),
    /// The response to `FetchChunk`: a snapshot chunk.
    Chunk(Chunk),
    /// Evidence that a node is Byzantine.
    Evidence(Arc<Evidence>),
    /// A request or reply that measures a round trip.
    Probe(Probe),
    /// Wraps a message from any epoch but the first ([`epoch`]). Unwrapped before it reaches an instance.
    Later {
        /// The epoch number.
        epoch: u64,
        /// The wrapped message.
        #[serde(deserialize_with = "deserialize_inner")]
        message: Box<Message>,
    },
    /// An epoch-change message. Never delivered to an instance.
    Epoch(Box<epoch::Message>),
}

/// A message inside an epoch wrapper. Wrappers cannot nest, which bounds the decoder's depth.
#[derive(Deserialize)]
#[serde(remote = "Message")]
enum InnerMessage {
    Proposal(Arc<Proposal>),
    Vote(Vote),
    Certificate(Arc<QuorumCertificate>),
    Timeout(Box<Timeout>),
    TimeoutCertificate(Arc<TimeoutCertificate>),
    Fetch(Fetch),
    Blocks(Vec<Arc<Block>>),
    Checkpoint(Box<SignedCheckpoint>),
    Stable(Box<StableCheckpoint>),
    FetchChunk(FetchChunk),
    Chunk(Chunk),
    Evidence(Arc<Evidence>),
    Probe(Probe),
}

fn deserialize_inner<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
    InnerMessage::deserialize(deserializer).map(Box::new)
}

impl From<Probe> for Message {
    fn from(probe: Probe) -> Self {
        Self::Probe(probe)
    }
}

impl Message {
    /// Whether the message bypasses the queue of a link with a backlog. Votes and requests for data do.
    pub(crate) fn is_urgent(&self) -> bool {
        match self {
            Self::Proposal(_) | Self::Blocks(_) | Self::Chunk(_) | Self::Evidence(_) => false,
            // Ahead of its block, a certificate would make the receiver fetch that block again.
            Self::Certificate(_) => false,
            Self::Probe(probe) => probe.is_urgent(),
            Self::Later { message, .. } => message.is_urgent(),
            Self::Vote(_)
            | Self::Timeout(_)
            | Self::TimeoutCertificate(_)
            | Self::Fetch(_)
            | Self::Checkpoint(_)
            | Self::Stable(_)
            | Self::FetchChunk(_)
            | Self::Epoch(_) => true,
        }
    }

    /// Whether this is a consensus message, i.e. one that takes part in ordering blocks.
    pub(super) fn is_consensus(&self) -> bool {
        match self {
            Self::Proposal(_)
            | Self::Vote(_)
            | Self::Certificate(_)
            | Self::Timeout(_)
            | Self::TimeoutCertificate(_)
            | Self::Blocks(_) => true,
            Self::Fetch(_)
            | Self::Checkpoint(_)
            | Self::Stable(_)
            | Self::FetchChunk(_)
            | Self::Chunk(_)
            | Self::Evidence(_)
            | Self::Probe(_)
            | Self::Later { .. }
            | Self::Epoch(_) => false,
        }
    }
}

/// A leader's signed proposal of a block.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposed block.
    pub block: Arc<Block>,
    /// The timeout certificate of the previous view, if that view has no quorum certificate.
    pub entered_by: Option<Arc<TimeoutCertificate>>,
    /// The leader's signature over the block's view and hash.
    pub signature: Signature,
}

/// A vote for a block (§5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The block's view.
    pub view: Term,
    /// The block's hash.
    pub block: Hash256,
    /// The voter's signature over the block's view and hash.
    pub signature: Signature,
}

/// Announces that the sender has timed out in a view and will no longer vote in it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Timeout {
    /// The view that timed out.
    pub view: Term,
    /// The sender's highest QC.
    pub high: Arc<QuorumCertificate>,
    /// The TC with which the sender entered this view, if `high` is not from the previous view.
    pub entered_by: Option<Arc<TimeoutCertificate>>,
    /// The sender's last vote. Lets the next leader rebuild a QC that a failed leader did not forward.
    pub vote: Option<Vote>,
    /// The sender's signature over the view and the view of `high`.
    pub signature: Signature,
}

/// Proof that a quorum has timed out in one view (DiemBFT v4, "TC").
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimeoutCertificate {
    /// The view that timed out.
    pub view: Term,
    /// The view of each signer's highest QC, in the order of the signatures.
    pub highs: Vec<Term>,
    /// The timeouts' signatures.
    pub certificate: Certificate,
}

/// A request for a block and its ancestors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fetch {
    /// The hash of the newest requested block.
    pub block: Hash256,
    /// Restricts the response to blocks with a higher view than this.
    pub above: Term,
    /// Whether the previous request timed out. If so, a peer responds only once its last response has left the link.
    pub is_retry: bool,
}

/// A checkpoint with one replica's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SignedCheckpoint {
    /// The checkpoint that the sender signed.
    pub checkpoint: Checkpoint,
    /// The sender's signature.
    pub signature: Signature,
}

/// Whether a quorum has signed `qc`, or it is the QC for the genesis block. `requires_distinct_signers` is the value of
/// the rule `hotstuff.distinct-signers`.
pub(super) fn is_well_formed_qc(
    qc: &QuorumCertificate,
    genesis_hash: Hash256,
    quorum: &ByzantineQuorum,
    requires_distinct_signers: bool,
) -> bool {
    let is_genesis = *qc == QuorumCertificate::for_genesis(genesis_hash);
    is_genesis || (is_valid_view(qc.view) && is_quorum(&qc.certificate, quorum, requires_distinct_signers))
}

impl TimeoutCertificate {
    /// Returns the view of the highest QC reported by any signer.
    #[must_use]
    pub fn highest_qc_view(&self) -> Term {
        self.highs.iter().copied().max().unwrap_or_default()
    }

    /// The view of the highest QC reported by `voter`.
    pub(super) fn high_qc_view_of(&self, voter: NodeId) -> Term {
        let report = self.certificate.voters().zip(&self.highs).find(|(signer, _)| *signer == voter);
        report.map_or(Term::MAX, |(_, high_qc_view)| *high_qc_view)
    }

    /// Whether a quorum has signed, and every signer reports a QC from an earlier view.
    pub(super) fn is_well_formed(&self, quorum: &ByzantineQuorum, requires_distinct_signers: bool) -> bool {
        is_valid_view(self.view)
            && self.highs.len() == self.certificate.signatures().len()
            && self.highest_qc_view() < self.view
            && is_quorum(&self.certificate, quorum, requires_distinct_signers)
    }
}

/// Whether `view` is in the range that honest replicas use.
pub(super) fn is_valid_view(view: Term) -> bool {
    view > Term(0) && view < Term::MAX
}

fn is_quorum(certificate: &Certificate, quorum: &ByzantineQuorum, requires_distinct_signers: bool) -> bool {
    if requires_distinct_signers {
        return certificate.is_quorum(quorum);
    }
    certificate.signatures().len() >= quorum.needed() as usize && certificate.voters().all(|node| quorum.is_voter(node))
}
