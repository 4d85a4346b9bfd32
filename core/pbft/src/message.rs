//! PBFT messages (§4.2–§4.4) and their signatures.
//!
//! Protocol messages are signed by their sender (BFT-PK), so they can be embedded in other messages as proof. A
//! signature covers a batch through the hash of its [`Value`]. The value itself, called the *body*, is sent with the
//! pre-prepare and on request. Catch-up requests and responses are unsigned, but the statements inside them are signed.
//!
//! See `view_change` for how a new view is built and validated.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Identity, Signature, SignatureCheck, Statement};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::epoch::{self};
use quorumscope_bft::evidence::Evidence;
use quorumscope_bft::{Bundle, Certificate, Checkpoint, Chunk, FetchChunk, Probe, StableCheckpoint, bundle_claims};
use serde::{Deserialize, Deserializer, Serialize};

use super::{NewView, Value, ViewChange, VoteTarget};

/// A pre-prepare, with which the primary assigns a sequence number to a value (§4.2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PrePrepare {
    /// The view of the proposal.
    pub view: Term,
    /// The sequence number.
    pub sequence: Sequence,
    /// The proposed value.
    pub value: Arc<Value>,
    /// The signature of the view's primary.
    pub signature: Signature,
}

impl PrePrepare {
    /// The subject that the primary signs.
    #[must_use]
    pub fn target(&self) -> VoteTarget {
        VoteTarget { view: self.view, sequence: self.sequence, hash: self.value.hash() }
    }
}

/// The payload of a prepare or commit message (§4.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The view, sequence number and value hash being voted for.
    pub subject: VoteTarget,
    /// The sender's signature.
    pub signature: Signature,
}

/// A commit certificate: matching commits from a quorum (§4.2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CommitCertificate {
    /// The view, sequence number and hash of the committed value.
    pub subject: VoteTarget,
    /// The commit signatures.
    pub certificate: Certificate,
}

/// A committed value with its commit certificate, sent to a replica that missed it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Committed {
    /// The committed value.
    pub value: Arc<Value>,
    /// The commit certificate.
    pub proof: Arc<CommitCertificate>,
}

/// A replica's progress at one sequence number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stage {
    /// Whether the replica has the current view's pre-prepare, including the body.
    pub accepted: bool,
    /// Whether the value is prepared in the current view.
    pub prepared: bool,
    /// Whether the value is committed.
    pub committed: bool,
}

/// A summary of a replica's progress. Peers respond by retransmitting the messages that the replica is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StatusReport {
    /// The sender's current view.
    pub view: Term,
    /// Whether the sender is waiting for the new-view message of `view`.
    pub changing: bool,
    /// The sequence number of the sender's stable checkpoint.
    pub stable: Sequence,
    /// The sender's last executed sequence number.
    pub executed: Sequence,
    /// The number of polls since the sender last made progress. In large clusters, this selects which peers respond.
    pub round: u64,
    /// The view of the latest view-change message that the sender has from the receiver, or 0.
    pub view_change: Term,
    /// The sender's progress at each consecutive sequence number after `executed`.
    pub stages: Vec<Stage>,
}

/// A stable checkpoint, sent to a lagging replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stable {
    /// The checkpoint with its certificate.
    pub proof: Arc<StableCheckpoint>,
    /// Whether the sender has discarded the next batch that the receiver needs. If so, the receiver should start a
    /// state transfer.
    pub gone: bool,
}

/// Client requests that a backup forwards to the primary.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Relayed {
    /// The bundles, unchanged.
    pub bundles: Vec<Arc<Bundle>>,
    /// Asks the primary to order the requests even if it has already executed them, because the backup is still waiting
    /// for them. Client sessions deduplicate the second execution.
    pub reorder: bool,
    /// The backup's last executed sequence number. The primary drops the bundles of later batches, which the backup
    /// will execute anyway.
    pub executed: Sequence,
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Client requests forwarded to the primary (§4.1).
    Requests(Relayed),
    /// The primary's assignment of a sequence number to a value (§4.2).
    PrePrepare(PrePrepare),
    /// A backup's vote that it has accepted a pre-prepare (§4.2).
    Prepare(Vote),
    /// A replica's vote that a value is prepared (§4.2).
    Commit(Vote),
    /// A replica's signed checkpoint (§4.3).
    Checkpoint(Box<(Checkpoint, Signature)>),
    /// A replica's request to move to a new view (§4.4).
    ViewChange(Arc<ViewChange>),
    /// The new primary's announcement of its view (§4.4).
    NewView(Arc<NewView>),
    /// The sender's progress. Peers respond by retransmitting missing messages.
    StatusReport(Box<StatusReport>),
    /// A committed value, in response to a status report.
    Committed(Box<Committed>),
    /// A checkpoint certificate, in response to a status report.
    Stable(Box<Stable>),
    /// A request for the bodies of the values with these sequence numbers and hashes.
    FetchValues(Vec<(Sequence, Hash256)>),
    /// The body of a value, in response to `FetchValues`.
    Body(Sequence, Arc<Value>),
    /// A request for a snapshot chunk.
    FetchChunk(FetchChunk),
    /// A snapshot chunk, in response to `FetchChunk`.
    Chunk(Box<Chunk>),
    /// Evidence of Byzantine behaviour.
    Evidence(Arc<Evidence>),
    /// A request or reply that measures a round trip.
    Probe(Probe),
    /// The sender wants the primary of this view replaced, but still votes in the view.
    Complaint(Term),
    /// An envelope for a message from an epoch after the first. Envelopes cannot be nested.
    /// [`epoch`](quorumscope_bft::epoch) handles this variant and `Epoch`.
    Later {
        /// The epoch of the wrapped message.
        epoch: u64,
        /// The wrapped message.
        #[serde(deserialize_with = "flat")]
        message: Box<Message>,
    },
    /// A control message of the epoch layer.
    Epoch(Box<epoch::Message>),
}

/// A message inside an epoch wrapper. Wrappers cannot nest, which bounds the decoder's depth.
#[derive(Deserialize)]
#[serde(remote = "Message")]
enum InnerMessage {
    Requests(Relayed),
    PrePrepare(PrePrepare),
    Prepare(Vote),
    Commit(Vote),
    Checkpoint(Box<(Checkpoint, Signature)>),
    ViewChange(Arc<ViewChange>),
    NewView(Arc<NewView>),
    StatusReport(Box<StatusReport>),
    Committed(Box<Committed>),
    Stable(Box<Stable>),
    FetchValues(Vec<(Sequence, Hash256)>),
    Body(Sequence, Arc<Value>),
    FetchChunk(FetchChunk),
    Chunk(Box<Chunk>),
    Evidence(Arc<Evidence>),
    Probe(Probe),
    Complaint(Term),
}

fn flat<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
    InnerMessage::deserialize(deserializer).map(Box::new)
}

impl From<Probe> for Message {
    fn from(probe: Probe) -> Self {
        Self::Probe(probe)
    }
}

impl Message {
    /// Whether the message bypasses the queue of a link with a backlog. Votes and requests for data do.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        match self {
            Self::Requests(_) | Self::PrePrepare(_) | Self::Committed(_) | Self::Body(..) | Self::Chunk(_) => false,
            // Evidence can contain whole proposals.
            Self::Evidence(_) => false,
            Self::Probe(probe) => probe.is_urgent(),
            Self::Later { message, .. } => message.is_urgent(),
            Self::Prepare(_)
            | Self::Commit(_)
            | Self::Checkpoint(_)
            | Self::ViewChange(_)
            | Self::NewView(_)
            | Self::StatusReport(_)
            | Self::Stable(_)
            | Self::FetchValues(_)
            | Self::FetchChunk(_)
            | Self::Complaint(_)
            | Self::Epoch(_) => true,
        }
    }

    /// The value that the message carries, with its sequence number.
    pub fn value(&self) -> Option<(Sequence, &Value)> {
        match self {
            Self::PrePrepare(signed) => Some((signed.sequence, &signed.value)),
            Self::Committed(committed) => Some((committed.proof.subject.sequence, &committed.value)),
            Self::Body(sequence, value) => Some((*sequence, value)),
            Self::Requests(_)
            | Self::Prepare(_)
            | Self::Commit(_)
            | Self::Checkpoint(_)
            | Self::ViewChange(_)
            | Self::NewView(_)
            | Self::StatusReport(_)
            | Self::Stable(_)
            | Self::FetchValues(_)
            | Self::FetchChunk(_)
            | Self::Chunk(_)
            | Self::Evidence(_)
            | Self::Probe(_)
            | Self::Complaint(_)
            | Self::Epoch(_)
            | Self::Later { .. } => None,
        }
    }

    /// Whether this kind of message carries signatures.
    pub(super) fn is_signed(&self) -> bool {
        match self {
            Self::Requests(_)
            | Self::PrePrepare(_)
            | Self::Prepare(_)
            | Self::Commit(_)
            | Self::Checkpoint(_)
            | Self::ViewChange(_)
            | Self::NewView(_)
            | Self::Committed(_)
            | Self::Stable(_)
            | Self::Body(..)
            | Self::Evidence(_) => true,
            Self::StatusReport(_)
            | Self::Probe(_)
            | Self::Complaint(_)
            | Self::FetchValues(_)
            | Self::FetchChunk(_)
            | Self::Chunk(_)
            | Self::Later { .. }
            | Self::Epoch(_) => false,
        }
    }

    /// Appends the signatures that must be verified for this message to `claims`.
    pub fn claims(&self, domain: &Domain, quorum: &ByzantineQuorum, from: NodeId, claims: &mut Vec<SignatureCheck>) {
        let mut signed = |by: NodeId, statement: Statement, signature: Signature| {
            claims.push(SignatureCheck { by: Identity::Node(by), statement, signature });
        };
        match self {
            Self::Requests(relayed) => {
                for bundle in &relayed.bundles {
                    bundle_claims(bundle, domain.cluster, claims);
                }
            }
            Self::PrePrepare(pre_prepare) => {
                if let Some(primary) = quorum.primary_of(pre_prepare.view) {
                    signed(primary, pre_prepare.target().pre_prepare(domain), pre_prepare.signature);
                }
                pre_prepare.value.batch().claims(domain.cluster, claims);
            }
            Self::Prepare(vote) => signed(from, vote.subject.prepare(domain), vote.signature),
            Self::Commit(vote) => signed(from, vote.subject.commit(domain), vote.signature),
            Self::Checkpoint(signed) => claims.push(signed.0.claim(domain, from, signed.1)),
            Self::ViewChange(change) => change.claims(domain, quorum, claims),
            Self::NewView(new_view) => new_view.claims(domain, quorum, claims),
            Self::Committed(committed) => {
                let statement = committed.proof.subject.commit(domain);
                committed.proof.certificate.claims(|_| statement.clone(), claims);
                committed.value.batch().claims(domain.cluster, claims);
            }
            Self::Stable(stable) => stable.proof.claims(domain, claims),
            Self::Body(_, value) => value.batch().claims(domain.cluster, claims),
            Self::Evidence(evidence) => claims.extend(evidence.claims(domain.cluster)),
            // `Later` and `Epoch` never reach an instance, because `Epochs` unwraps them.
            Self::StatusReport(_)
            | Self::Probe(_)
            | Self::Complaint(_)
            | Self::FetchValues(_)
            | Self::FetchChunk(_)
            | Self::Chunk(_)
            | Self::Later { .. }
            | Self::Epoch(_) => {}
        }
    }
}
