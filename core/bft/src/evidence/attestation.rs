//! Attestations: signed statements in the compact form used by evidence.
//!
//! An [`Attestation`] contains exactly the data that one signature covers. It omits the certificates in a view change,
//! because the sender does not sign them and a forwarder could corrupt them. Only [`Attestation::VoteFor`] also
//! includes the parent's certificate.
//!
//! Attestations are extracted from the messages of PBFT, `HotStuff` and the hybrid's two-round protocol, including
//! embedded certificates (see each protocol's `accuse` module). Checkpoints are excluded: conflicting ones may be
//! caused by a buggy state machine and do not prove misbehaviour.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Family, Hash256, Signature, Statement};
use quorumscope_base::types::{Digest, LogIndex, NodeId, Sequence, Term, WallTime};
use serde::{Deserialize, Serialize};

use crate::signed::hotstuff::{self, BlockId, Header};
use crate::signed::hybrid::{self, Mark, stop_statement};
use crate::signed::pbft::{self, Assigned, NewView, Prepared, ViewChange, VoteTarget};
use crate::{Certificate, Checkpoint, StableCheckpoint};

/// A statement that a node signs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Attestation {
    /// A primary's pre-prepare (PBFT §4.2).
    PrePrepare(VoteTarget),
    /// A backup's prepare (PBFT §4.2).
    Prepare(VoteTarget),
    /// A replica's commit (PBFT §4.2).
    Commit(VoteTarget),
    /// A view-change message (PBFT §4.4).
    ViewChange(Box<ViewChangeSummary>),
    /// A new-view message, with the view changes that justify it (PBFT §4.4).
    NewView(Box<NewViewSummary>),
    /// The short form of a new-view message, which has only the hash of its content.
    Began {
        /// The view.
        view: Term,
        /// The hash of the view changes and the pre-prepares.
        content: Hash256,
    },
    /// A leader's block proposal (`HotStuff` §5).
    Proposal(BlockId),
    /// A replica's vote for a block (`HotStuff` §5).
    Vote(BlockId),
    /// The long form of a vote. It includes the block's header, and thus the parent's QC.
    VoteFor(Box<Header>),
    /// A replica's timeout in a view (`DiemBFT` v4, "Pacemaker").
    Timeout {
        /// The view that timed out.
        view: Term,
        /// The view of the signer's highest QC.
        high: Term,
    },
    /// An acknowledgement in the hybrid's two-round protocol: the signer has this history, and reports its highest
    /// prepare certificate.
    Acknowledged {
        /// The acknowledged history.
        mark: Mark,
        /// The position of the signer's highest prepare certificate, if any.
        named: Option<Mark>,
    },
    /// A vote in the hybrid's two-round protocol: the signer abandons all earlier terms, and reports its highest
    /// prepare certificate.
    VotedIn {
        /// The term of the vote.
        term: Term,
        /// The position of the signer's highest prepare certificate, if any.
        prepared: Option<Mark>,
    },
    /// A stop statement: the signer stops the hybrid's two-round protocol and reports its state.
    Stopped {
        /// The signer.
        replica: NodeId,
        /// The sequence number and chain hash of the signer's stable checkpoint.
        stable: (Sequence, Hash256),
        /// The position of the signer's highest prepare certificate, if any.
        prepared: Option<Mark>,
    },
}

/// The state that a replica reports in a view-change message, limited to the parts that its signature covers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PreparedState {
    /// The sequence number of the stable checkpoint.
    pub low: Sequence,
    /// The hash of the stable checkpoint's snapshot.
    pub snapshot: Hash256,
    /// The values prepared after the checkpoint.
    pub prepared: Vec<VoteTarget>,
}

/// The signed content of a view-change message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ViewChangeSummary {
    /// The target view.
    pub view: Term,
    /// The signer.
    pub replica: NodeId,
    /// The reported checkpoint and prepared values.
    pub known: PreparedState,
}

/// The signed content of a new-view message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NewViewSummary {
    /// The new view.
    pub view: Term,
    /// The sender and the reported state of each included view-change message.
    pub changes: Vec<(NodeId, PreparedState)>,
    /// The sequence numbers and hashes of the values that are proposed again.
    pub assigned: Vec<(Sequence, Hash256)>,
}

/// An attestation with its signature.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SignedAttestation {
    /// The attestation.
    pub attestation: Attestation,
    /// The signer's signature.
    pub signature: Signature,
}

/// The placeholder in a message that is rebuilt only to compute its statement.
const UNSIGNED: Signature = Signature([0; 64]);

impl PreparedState {
    /// Extracts the signed content of a view-change message.
    pub fn from_view_change(change: &ViewChange) -> Self {
        Self {
            low: change.low(),
            snapshot: change.stable.as_ref().map_or(Hash256::ZERO, |stable| stable.checkpoint.snapshot),
            prepared: change.prepared.iter().map(|prepared| prepared.subject).collect(),
        }
    }

    /// Rebuilds the view-change message for this state with empty certificates, which the signature does not cover.
    pub(super) fn to_view_change(&self, view: Term, replica: NodeId) -> ViewChange {
        let checkpoint = Checkpoint {
            sequence: self.low,
            index: LogIndex::ZERO,
            term: Term(0),
            log_time: WallTime(0),
            membership: Hash256::ZERO,
            digest: Digest(0),
            bytes: 0,
            snapshot: self.snapshot,
        };
        let certificate = Certificate::default();
        // Omit the checkpoint only if both its sequence number and its hash are zero. This keeps the encoding
        // canonical.
        let has_stable = self.low > Sequence(0) || self.snapshot != Hash256::ZERO;
        let stable = if has_stable { Some(Arc::new(StableCheckpoint { checkpoint, certificate })) } else { None };

        let without_certificate =
            |subject: &VoteTarget| Arc::new(Prepared { subject: *subject, certificate: Certificate::default() });
        let prepared = self.prepared.iter().map(without_certificate).collect();
        ViewChange { view, replica, stable, prepared, signature: UNSIGNED }
    }
}

impl NewViewSummary {
    /// Extracts the signed content of a new-view message.
    pub fn from_new_view(new_view: &NewView) -> Self {
        Self {
            view: new_view.view,
            changes: new_view
                .view_changes
                .iter()
                .map(|change| (change.replica, PreparedState::from_view_change(change)))
                .collect(),
            assigned: new_view.pre_prepares.iter().map(|assigned| (assigned.sequence, assigned.hash)).collect(),
        }
    }

    /// Rebuilds the view-change messages with empty certificates.
    pub(super) fn to_view_changes(&self) -> Vec<Arc<ViewChange>> {
        self.changes.iter().map(|(replica, state)| Arc::new(state.to_view_change(self.view, *replica))).collect()
    }

    fn content_hash(&self) -> Hash256 {
        let assigned =
            |(sequence, hash): &(Sequence, Hash256)| Assigned { sequence: *sequence, hash: *hash, signature: UNSIGNED };
        let pre_prepares = self.assigned.iter().map(assigned).collect();
        NewView { view: self.view, view_changes: self.to_view_changes(), pre_prepares, signature: UNSIGNED }.content()
    }
}

impl Attestation {
    /// The protocol that the attestation belongs to.
    #[must_use]
    pub fn family(&self) -> Family {
        match self {
            Self::PrePrepare(_)
            | Self::Prepare(_)
            | Self::Commit(_)
            | Self::ViewChange(_)
            | Self::NewView(_)
            | Self::Began { .. } => Family::Pbft,
            Self::Proposal(_) | Self::Vote(_) | Self::VoteFor(_) | Self::Timeout { .. } => Family::HotStuff,
            Self::Acknowledged { .. } | Self::VotedIn { .. } | Self::Stopped { .. } => Family::Hybrid,
        }
    }

    /// The signed bytes, exactly as the protocols produce them.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        match self {
            Self::PrePrepare(target) => target.pre_prepare(domain),
            Self::Prepare(target) => target.prepare(domain),
            Self::Commit(target) => target.commit(domain),
            Self::ViewChange(change) => change.known.to_view_change(change.view, change.replica).statement(domain),
            Self::NewView(new_view) => pbft::new_view_statement(domain, new_view.view, &new_view.content_hash()),
            Self::Began { view, content } => pbft::new_view_statement(domain, *view, content),
            Self::Proposal(BlockId { view, block }) => hotstuff::proposal_statement(domain, *view, block),
            Self::Vote(BlockId { view, block }) => hotstuff::vote_statement(domain, *view, block, true),
            Self::VoteFor(header) => hotstuff::vote_statement(domain, header.view, &header.hash(), true),
            Self::Timeout { view, high } => hotstuff::timeout_statement(domain, *view, *high),
            Self::Acknowledged { mark, named } => mark.acknowledge(domain, *named),
            Self::VotedIn { term, prepared } => hybrid::vote_statement(domain, *term, *prepared),
            Self::Stopped { replica, stable, prepared } => stop_statement(domain, *replica, *stable, *prepared),
        }
    }
}
