//! What do replicas say to each other, and what of it do they sign?
//!
//! The messages of PBFT §4.2–§4.4. Each is signed by its sender (BFT-PK),
//! so that it proves something also inside of another message. What is signed
//! of a batch is the hash of its [`Value`]; bodies travel with the pre-prepare
//! and on request. Questions and their answers promise nothing and are not
//! signed: what they carry is.
//!
//! Read `view_change` for what a new view must say.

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
    /// Here.
    pub sequence: Sequence,
    /// What.
    pub value: Arc<Value>,
    /// Of the view's primary.
    pub signature: Signature,
}

impl PrePrepare {
    /// What it says.
    #[must_use]
    pub fn subject(&self) -> Subject {
        Subject { view: self.view, sequence: self.sequence, hash: self.value.hash() }
    }
}

/// A prepare or a commit (§4.2): which of them, says the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// What it is about.
    pub subject: Subject,
    /// The sender's signature.
    pub signature: Signature,
}

/// Proof that a value is committed: commits of a quorum (§4.2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decided {
    /// What is committed.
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

/// How far one sequence number is at a replica.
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
    /// The last one that it has executed.
    pub executed: Sequence,
    /// How often it has asked in vain: in large clusters others answer each time.
    pub round: u64,
    /// What follows, as far as it knows of anything.
    pub stages: Vec<Stage>,
}

/// A proof of a checkpoint for a node that has fallen behind.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stable {
    /// The proof.
    pub proof: Arc<StableCheckpoint>,
    /// Whether what the receiver needs next is not here any more: it should fetch the state.
    pub gone: bool,
}

/// Requests that a backup passes on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Relayed {
    /// As they came.
    pub bundles: Vec<Arc<Bundle>>,
    /// They wait in vain: they should be ordered even where they were executed, for the backup does not know that.
    /// Sessions execute them once.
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
    /// Asks for whatever is missing.
    #[serde(rename = "Standing")]
    StatusReport(Box<StatusReport>),
    /// Answers it.
    Committed(Box<Committed>),
    /// Answers it.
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
    /// Of a later epoch than the first; nothing is within that again. For [`epoch`](crate::replica::epoch), as the next.
    Later {
        /// Which.
        epoch: u64,
        /// What.
        #[serde(deserialize_with = "flat")]
        message: Box<Message>,
    },
    /// About epochs.
    Epoch(Box<epoch::Message>),
}

/// The same, of an epoch that is said elsewhere. Bytes with one epoch within another are no message: a decoder reads
/// them and does so in bounded depth.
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

    /// What has to be verified before it is handed in.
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
