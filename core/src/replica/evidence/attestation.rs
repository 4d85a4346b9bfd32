//! Attestations: signed statements in the compact form that evidence uses.
//!
//! An [`Attestation`] holds exactly the data that one signature covers. It omits the certificates in a view change,
//! because the sender does not sign them and a forwarder could corrupt them. Only [`Attestation::VoteFor`] also shows
//! the parent's certificate.
//!
//! Attestations come from the messages of PBFT, `HotStuff` and the hybrid's two rounds (see `accuse` in each), from
//! certificates within them too. Checkpoints are left out: conflicting ones may come from a faulty state machine and do
//! not prove a lie.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::crypto::{Domain, Family, Hash256, Signature, Statement};
use crate::replica::signed::hotstuff::{self, BlockId, Header};
use crate::replica::signed::hybrid::{self, Mark, stop_statement};
use crate::replica::signed::pbft::{self, Assigned, NewView, Prepared, Subject, ViewChange};
use crate::replica::{Certificate, Checkpoint, StableCheckpoint};
use crate::types::{Digest, LogIndex, NodeId, Sequence, Term, Wall};

/// A statement that a node signs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Attestation {
    /// PBFT §4.2: a primary orders a value.
    PrePrepare(Subject),
    /// §4.2: a backup has accepted it.
    Prepare(Subject),
    /// §4.2: a replica has prepared it.
    Commit(Subject),
    /// §4.4: a replica leaves all views below this one.
    ViewChange(Box<ViewChangeSummary>),
    /// §4.4: a primary starts a view, and cites the view changes that justify it.
    NewView(Box<NewViewSummary>),
    /// A new view, by its hash.
    Began {
        /// The view.
        view: Term,
        /// The hash of the view changes and the pre-prepares.
        content: Hash256,
    },
    /// `HotStuff` §5: a leader proposes a block.
    Proposal(BlockId),
    /// §5: a replica votes for it.
    Vote(BlockId),
    /// A vote with the block's header, which shows the parent's certificate.
    VoteFor(Box<Header>),
    /// `DiemBFT` v4, "Pacemaker": a replica times out in a view.
    Timeout {
        /// The view.
        view: Term,
        /// The view of its highest certificate.
        high: Term,
    },
    /// The hybrid's two rounds: a replica has this history, and names its highest prepare certificate.
    Acknowledged {
        /// The history.
        mark: Mark,
        /// The position that the certificate covers.
        named: Option<Mark>,
    },
    /// A replica leaves all terms below this one, and names its highest prepare certificate.
    VotedIn {
        /// The term.
        term: Term,
        /// The position that the certificate covers.
        prepared: Option<Mark>,
    },
    /// A replica stops the two rounds and reports its state.
    Stopped {
        /// The signer.
        replica: NodeId,
        /// The sequence number and chain hash of its stable checkpoint.
        stable: (Sequence, Hash256),
        /// The position that its highest prepare certificate covers.
        prepared: Option<Mark>,
    },
}

/// A replica's state when it leaves a view, as the hashes that it signs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PreparedState {
    /// The sequence number of its stable checkpoint.
    pub low: Sequence,
    /// The hash of that state.
    pub snapshot: Hash256,
    /// The values prepared after the checkpoint.
    pub prepared: Vec<Subject>,
}

/// A view change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ViewChangeSummary {
    /// The view that it asks for.
    pub view: Term,
    /// The signer.
    pub replica: NodeId,
    /// The state that it reports.
    pub known: PreparedState,
}

/// A new view.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NewViewSummary {
    /// The view.
    pub view: Term,
    /// The view changes that it cites: each sender and its reported state.
    pub changes: Vec<(NodeId, PreparedState)>,
    /// The values that it proposes again.
    pub assigned: Vec<(Sequence, Hash256)>,
}

/// An attestation with its signature.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Signed {
    /// The attestation.
    #[serde(rename = "word")]
    pub attestation: Attestation,
    /// The signer's signature.
    pub signature: Signature,
}

const UNSIGNED: Signature = Signature([0; 64]);

impl PreparedState {
    pub(crate) fn of(change: &ViewChange) -> Self {
        Self {
            low: change.low(),
            snapshot: change.stable.as_ref().map_or(Hash256::ZERO, |stable| stable.checkpoint.snapshot),
            prepared: change.prepared.iter().map(|prepared| prepared.subject).collect(),
        }
    }

    /// The view change that reports this state, without the proofs, which the signature does not cover.
    pub(super) fn bare(&self, view: Term, replica: NodeId) -> ViewChange {
        let checkpoint = Checkpoint {
            sequence: self.low,
            index: LogIndex::ZERO,
            term: Term(0),
            log_time: Wall(0),
            membership: Hash256::ZERO,
            digest: Digest(0),
            bytes: 0,
            snapshot: self.snapshot,
        };
        let certificate = Certificate::default();
        // A node without a checkpoint names no state either. This keeps the form canonical.
        let has_stable = self.low > Sequence(0) || self.snapshot != Hash256::ZERO;
        let stable = has_stable.then(|| Arc::new(StableCheckpoint { checkpoint, certificate }));
        let prepared =
            |subject: &Subject| Arc::new(Prepared { subject: *subject, certificate: Certificate::default() });
        let prepared = self.prepared.iter().map(prepared).collect();
        ViewChange { view, replica, stable, prepared, signature: UNSIGNED }
    }
}

impl NewViewSummary {
    pub(crate) fn of(new_view: &NewView) -> Self {
        Self {
            view: new_view.view,
            changes: new_view.view_changes.iter().map(|change| (change.replica, PreparedState::of(change))).collect(),
            assigned: new_view.pre_prepares.iter().map(|assigned| (assigned.sequence, assigned.hash)).collect(),
        }
    }

    /// The view changes without their proofs.
    pub(super) fn bare_changes(&self) -> Vec<Arc<ViewChange>> {
        self.changes.iter().map(|(replica, known)| Arc::new(known.bare(self.view, *replica))).collect()
    }

    fn content(&self) -> Hash256 {
        let assigned =
            |(sequence, hash): &(Sequence, Hash256)| Assigned { sequence: *sequence, hash: *hash, signature: UNSIGNED };
        let pre_prepares = self.assigned.iter().map(assigned).collect();
        NewView { view: self.view, view_changes: self.bare_changes(), pre_prepares, signature: UNSIGNED }.content()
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
            Self::PrePrepare(subject) => subject.pre_prepare(domain),
            Self::Prepare(subject) => subject.prepare(domain),
            Self::Commit(subject) => subject.commit(domain),
            Self::ViewChange(left) => left.known.bare(left.view, left.replica).statement(domain),
            Self::NewView(begun) => pbft::new_view_statement(domain, begun.view, &begun.content()),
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
