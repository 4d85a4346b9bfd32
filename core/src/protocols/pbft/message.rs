//! PBFT's messages and their signatures.
//!
//! The messages of PBFT §4.2–§4.4. The sender signs each (BFT-PK), so it also serves as proof inside another message. A
//! signature covers a batch by the hash of its [`Value`]. Bodies travel with the pre-prepare and on request. Catch-up
//! requests and replies promise nothing and are unsigned, but the statements in them are signed.
//!
//! Read `view_change` for the rules of a new view.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use super::{NewView, Subject, Value, ViewChange};
use crate::crypto::{Claim, Domain, Hash256, Identity, Signature, Statement};
use crate::quorum::Byzantine;
use crate::replica::epoch::{self};
use crate::replica::evidence::Evidence;
use crate::replica::{Bundle, Certificate, Checkpoint, Chunk, FetchChunk, StableCheckpoint};
use crate::types::{NodeId, Sequence, Term};

/// A primary orders a value (§4.2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PrePrepare {
    /// In this view.
    pub view: Term,
    /// The sequence number.
    pub sequence: Sequence,
    /// The value.
    pub value: Arc<Value>,
    /// The signature of the view's primary.
    pub signature: Signature,
}

impl PrePrepare {
    /// The subject that the primary signs.
    #[must_use]
    pub fn subject(&self) -> Subject {
        Subject { view: self.view, sequence: self.sequence, hash: self.value.hash() }
    }
}

/// A prepare or a commit (§4.2). The message variant tells which.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The value that it votes for.
    pub subject: Subject,
    /// The sender's signature.
    pub signature: Signature,
}

/// Proof that a value is committed: commits of a quorum (§4.2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decided {
    /// The committed value.
    pub subject: Subject,
    /// Commits.
    pub certificate: Certificate,
}

/// A value with the proof that it is committed, for a node that has missed it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Committed {
    /// The value.
    pub value: Arc<Value>,
    /// The proof.
    pub decided: Arc<Decided>,
}

/// A replica's progress at one sequence number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stage {
    /// It has the view's pre-prepare, with the body.
    pub accepted: bool,
    /// It is prepared in this view.
    pub prepared: bool,
    /// It is committed.
    pub decided: bool,
}

/// A replica's progress. A peer that is ahead answers with what the replica lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StatusReport {
    /// Its view.
    pub view: Term,
    /// Whether it waits for the new view's beginning.
    pub changing: bool,
    /// Its stable checkpoint.
    pub stable: Sequence,
    /// Its last executed sequence number.
    pub executed: Sequence,
    /// Its polls without progress. In large clusters this selects the peers that answer.
    pub round: u64,
    /// Its progress at the sequence numbers after `executed`.
    pub stages: Vec<Stage>,
}

/// A proof of a checkpoint for a node that has fallen behind.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stable {
    /// The proof.
    pub proof: Arc<StableCheckpoint>,
    /// Whether the sender has pruned what the receiver needs next. The receiver should then fetch the state.
    pub gone: bool,
}

/// Requests that a backup passes on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Relayed {
    /// The bundles, unchanged.
    pub bundles: Vec<Arc<Bundle>>,
    /// The backup still waits for these requests. The primary should order them even if it has executed them, because
    /// the backup does not know that. Sessions execute them only once.
    pub anew: bool,
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Requests of clients for the primary (§4.1).
    Requests(Relayed),
    /// §4.2.
    PrePrepare(PrePrepare),
    /// §4.2.
    Prepare(Vote),
    /// §4.2.
    Commit(Vote),
    /// §4.3.
    Checkpoint(Box<(Checkpoint, Signature)>),
    /// §4.4.
    ViewChange(Arc<ViewChange>),
    /// §4.4.
    NewView(Arc<NewView>),
    /// Reports the sender's progress, so that peers send what it lacks.
    #[serde(rename = "Standing")]
    StatusReport(Box<StatusReport>),
    /// Answers a status report with a committed value.
    Committed(Box<Committed>),
    /// Answers a status report with a checkpoint certificate.
    Stable(Box<Stable>),
    /// Asks for the bodies of these values.
    FetchValues(Vec<(Sequence, Hash256)>),
    /// A body.
    Body(Sequence, Arc<Value>),
    /// Asks for a part of a snapshot.
    FetchChunk(FetchChunk),
    /// A part of a snapshot.
    Chunk(Box<Chunk>),
    /// Evidence that a node has lied.
    Evidence(Arc<Evidence>),
    /// A message of an epoch after the first. Wrappers do not nest. [`epoch`](crate::replica::epoch) handles this
    /// variant and the next.
    Later {
        /// The epoch.
        epoch: u64,
        /// The wrapped message.
        #[serde(deserialize_with = "flat")]
        message: Box<Message>,
    },
    /// A message about epochs.
    Epoch(Box<epoch::Message>),
}

/// A message inside an epoch wrapper. Wrappers cannot nest, which bounds the decoder's depth.
#[derive(Deserialize)]
#[serde(remote = "Message")]
enum Flat {
    Requests(Relayed),
    PrePrepare(PrePrepare),
    Prepare(Vote),
    Commit(Vote),
    Checkpoint(Box<(Checkpoint, Signature)>),
    ViewChange(Arc<ViewChange>),
    NewView(Arc<NewView>),
    #[serde(rename = "Standing")]
    StatusReport(Box<StatusReport>),
    Committed(Box<Committed>),
    Stable(Box<Stable>),
    FetchValues(Vec<(Sequence, Hash256)>),
    Body(Sequence, Arc<Value>),
    FetchChunk(FetchChunk),
    Chunk(Box<Chunk>),
    Evidence(Arc<Evidence>),
}

fn flat<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
    Flat::deserialize(deserializer).map(Box::new)
}

impl Message {
    /// The value that the message carries, with its sequence number.
    pub(crate) fn value(&self) -> Option<(Sequence, &Value)> {
        match self {
            Self::PrePrepare(said) => Some((said.sequence, &said.value)),
            Self::Committed(committed) => Some((committed.decided.subject.sequence, &committed.value)),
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
            | Self::Epoch(_)
            | Self::Later { .. } => None,
        }
    }

    /// Lists the signatures to verify.
    pub fn claims(&self, domain: &Domain, quorum: &Byzantine, from: NodeId, claims: &mut Vec<Claim>) {
        let mut said = |by: NodeId, statement: Statement, signature: Signature| {
            claims.push(Claim { by: Identity::Node(by), statement, signature });
        };
        match self {
            Self::Requests(relayed) => relayed.bundles.iter().for_each(|bundle| bundle.claims(domain.cluster, claims)),
            Self::PrePrepare(pre_prepare) => {
                if let Some(primary) = quorum.in_turn(pre_prepare.view) {
                    said(primary, pre_prepare.subject().pre_prepare(domain), pre_prepare.signature);
                }
                pre_prepare.value.batch().claims(domain.cluster, claims);
            }
            Self::Prepare(vote) => said(from, vote.subject.prepare(domain), vote.signature),
            Self::Commit(vote) => said(from, vote.subject.commit(domain), vote.signature),
            Self::Checkpoint(said) => claims.push(said.0.claim(domain, from, said.1)),
            Self::ViewChange(change) => change.claims(domain, quorum, claims),
            Self::NewView(new_view) => new_view.claims(domain, quorum, claims),
            Self::Committed(committed) => {
                let statement = committed.decided.subject.commit(domain);
                committed.decided.certificate.claims(|_| statement.clone(), claims);
                committed.value.batch().claims(domain.cluster, claims);
            }
            Self::Stable(stable) => stable.proof.claims(domain, claims),
            Self::Body(_, value) => value.batch().claims(domain.cluster, claims),
            Self::Evidence(evidence) => claims.extend(evidence.claims(domain.cluster)),
            // An instance never receives the last two: `Epochs` looks into them.
            Self::StatusReport(_)
            | Self::FetchValues(_)
            | Self::FetchChunk(_)
            | Self::Chunk(_)
            | Self::Later { .. }
            | Self::Epoch(_) => {}
        }
    }
}
