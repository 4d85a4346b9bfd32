//! HotStuff's messages and their signatures.
//!
//! Chained HotStuff's generic message (§5) is split into a proposal, a vote and a certificate. Timeouts follow DiemBFT
//! (DiemBFT v4, "Pacemaker"). Senders sign their votes, proposals and timeouts. Certificates carry their own
//! signatures, and hashes authenticate fetched data. A statement in a certificate covers only data that the certificate
//! carries.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use super::block::Block;
use crate::crypto::{Hash256, Signature};
use crate::quorum::Byzantine;
use crate::replica::evidence::Evidence;
pub use crate::replica::signed::hotstuff::{QuorumCertificate, proposal_statement, timeout_statement, vote_statement};
use crate::replica::{Certificate, Checkpoint, Chunk, FetchChunk, StableCheckpoint, epoch};
use crate::types::{NodeId, Term};

/// A message of HotStuff.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The leader of a view proposes a block (§5, "generic").
    Proposal(Arc<Proposal>),
    /// A vote, to the leader of the vote's own view.
    Vote(Vote),
    /// A quorum's votes: to the leader of the next view, and to a node that lags behind.
    Certificate(Arc<QuorumCertificate>),
    /// Broadcast when a view makes no progress in time.
    Timeout(Box<Timeout>),
    /// A quorum's timeouts, to a node that lags behind.
    TimeoutCertificate(Arc<TimeoutCertificate>),
    /// Asks for a certified block and its ancestors.
    Fetch(Fetch),
    /// The requested block, followed by its ancestors.
    Blocks(Vec<Arc<Block>>),
    /// The sender's signed checkpoint.
    Checkpoint(Box<SignedCheckpoint>),
    /// The proof of a checkpoint, to a node that needs blocks from before it.
    Stable(Box<StableCheckpoint>),
    /// Asks for a part of the snapshot of a checkpoint.
    FetchChunk(FetchChunk),
    /// A part of a snapshot.
    Chunk(Chunk),
    /// Evidence that a node has lied.
    Evidence(Arc<Evidence>),
    /// A message of an epoch after the first ([`epoch`]). An instance never sees this wrapper.
    Later {
        /// The epoch.
        epoch: u64,
        /// The wrapped message.
        #[serde(deserialize_with = "flat")]
        message: Box<Message>,
    },
    /// A message about epochs. An instance never sees it.
    Epoch(Box<epoch::Message>),
}

/// A message inside an epoch wrapper. Wrappers cannot nest, which bounds the decoder's depth.
#[derive(Deserialize)]
#[serde(remote = "Message")]
enum Flat {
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
}

fn flat<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
    Flat::deserialize(deserializer).map(Box::new)
}

impl Message {
    /// Whether the message takes part in ordering blocks.
    pub(super) fn is_of_views(&self) -> bool {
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
            | Self::Later { .. }
            | Self::Epoch(_) => false,
        }
    }
}

/// A proposed block.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The block.
    pub block: Arc<Block>,
    /// The timeout certificate of the previous view, if that view has no quorum certificate.
    pub entered_by: Option<Arc<TimeoutCertificate>>,
    /// The leader's signature over view and hash.
    pub signature: Signature,
}

/// A vote for a block (§5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The block's view.
    pub view: Term,
    /// The block's hash.
    pub block: Hash256,
    /// The voter's signature over view and hash.
    pub signature: Signature,
}

/// A replica times out in a view, and no longer votes in it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Timeout {
    /// The view.
    pub view: Term,
    /// The highest certificate that its sender has.
    pub high: Arc<QuorumCertificate>,
    /// The timeout certificate that brought the sender into this view, if `high` is not of the previous view.
    pub entered_by: Option<Arc<TimeoutCertificate>>,
    /// The sender's last vote. It helps to complete a certificate that a silent leader has lost.
    pub vote: Option<Vote>,
    /// The sender's signature over the view and the view of `high`.
    pub signature: Signature,
}

/// Proof that a quorum has timed out in one view (DiemBFT v4, "TC").
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimeoutCertificate {
    /// The view.
    pub view: Term,
    /// For each signature the view of its signer's highest certificate.
    pub highs: Vec<Term>,
    /// The timeouts' signatures.
    pub certificate: Certificate,
}

/// Asks for blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fetch {
    /// The hash of the newest requested block.
    pub block: Hash256,
    /// Only blocks of views above this one.
    pub above: Term,
}

/// A checkpoint with one replica's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SignedCheckpoint {
    /// The state.
    pub checkpoint: Checkpoint,
    /// The sender's signature.
    pub signature: Signature,
}

impl QuorumCertificate {
    /// The certificate of the genesis block. It needs no votes.
    #[must_use]
    pub fn genesis() -> Self {
        Self::default()
    }

    /// The certificate of an instance's genesis block. It needs no votes either.
    #[must_use]
    pub fn before(block: Hash256) -> Self {
        Self { block, ..Self::default() }
    }

    /// Whether enough voters have signed. `first` is the genesis block, and `distinct` the rule
    /// `hotstuff.distinct-signers`.
    pub(super) fn is_well_formed(&self, first: Hash256, quorum: &Byzantine, distinct: bool) -> bool {
        let is_first = *self == Self::before(first);
        is_first || (is_possible(self.view) && is_enough(&self.certificate, quorum, distinct))
    }
}

impl TimeoutCertificate {
    /// The view of the highest certificate that its signers reported.
    #[must_use]
    pub fn highest(&self) -> Term {
        self.highs.iter().copied().max().unwrap_or_default()
    }

    /// The view of the highest certificate that this signer reported.
    pub(super) fn high_of(&self, voter: NodeId) -> Term {
        let named = self.certificate.voters().zip(&self.highs).find(|(named, _)| *named == voter);
        named.map_or(Term::MAX, |(_, high)| *high)
    }

    /// Whether a quorum has signed, and every signer reports a certificate of an earlier view.
    pub(super) fn is_well_formed(&self, quorum: &Byzantine, distinct: bool) -> bool {
        is_possible(self.view)
            && self.highs.len() == self.certificate.signatures().len()
            && self.highest() < self.view
            && is_enough(&self.certificate, quorum, distinct)
    }
}

/// Whether an honest replica can be in this view.
pub(super) fn is_possible(view: Term) -> bool {
    view > Term(0) && view < Term::MAX
}

fn is_enough(certificate: &Certificate, quorum: &Byzantine, distinct: bool) -> bool {
    if distinct {
        return certificate.is_enough(quorum);
    }
    certificate.signatures().len() >= quorum.needed() as usize && certificate.voters().all(|node| quorum.is_voter(node))
}
