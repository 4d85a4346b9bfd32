//! PBFT's view-change and new-view messages, and the computation of a new view's proposals (§4.4).
//!
//! See `value` for the statements of normal-case operation.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Hasher256, Identity, Signature, SignatureCheck, Statement};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{NodeId, Sequence, Term};
use serde::{Deserialize, Serialize};

pub use super::value::{Value, VoteTarget};
use crate::epoch::Root;
use crate::{Certificate, StableCheckpoint};

/// Statement kinds. The numbers continue after those of [`VoteTarget`].
const VIEW_CHANGE: u8 = 4;
const NEW_VIEW: u8 = 5;

/// A prepare certificate: the primary's pre-prepare and matching prepares, which together form a quorum (§4.2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Prepared {
    /// The view, sequence number and hash of the prepared value.
    pub subject: VoteTarget,
    /// The prepares. The primary's signature covers its pre-prepare instead.
    pub certificate: Certificate,
}

impl Prepared {
    /// Whether a quorum that includes the view's primary has signed.
    #[must_use]
    pub fn is_quorum(&self, quorum: &ByzantineQuorum) -> bool {
        let primary = quorum.primary_of(self.subject.view);
        self.certificate.is_quorum(quorum) && self.certificate.voters().any(|voter| Some(voter) == primary)
    }

    /// Appends the signatures to verify to `claims`.
    pub fn claims(&self, domain: &Domain, quorum: &ByzantineQuorum, claims: &mut Vec<SignatureCheck>) {
        let primary = quorum.primary_of(self.subject.view);
        let pre_prepare = self.subject.pre_prepare(domain);
        let prepare = self.subject.prepare(domain);
        let statement = |voter| if Some(voter) == primary { pre_prepare.clone() } else { prepare.clone() };
        self.certificate.claims(statement, claims);
    }
}

/// A view-change message. The sender abandons all views below `view`, and reports its stable checkpoint and prepare
/// certificates (§4.4).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ViewChange {
    /// The target view.
    pub view: Term,
    /// The signer.
    pub replica: NodeId,
    /// The sender's stable checkpoint (𝒞 in the paper), or `None` before the first one.
    pub stable: Option<Arc<StableCheckpoint>>,
    /// The latest prepare certificate for each sequence number after the checkpoint, in order (𝒫 in the paper).
    pub prepared: Vec<Arc<Prepared>>,
    /// The signature of `replica`. It covers the subjects of the proofs, not their signatures.
    pub signature: Signature,
}

impl ViewChange {
    /// The sequence number of the sender's stable checkpoint, or 0 if it has none.
    #[must_use]
    pub fn low(&self) -> Sequence {
        self.stable.as_ref().map_or(Sequence(0), |stable| stable.checkpoint.sequence)
    }

    fn content(&self) -> Hash256 {
        let mut hasher = Hasher256::new();
        hasher.number(self.low().0);
        let snapshot = self.stable.as_ref().map_or(Hash256::ZERO, |stable| stable.checkpoint.snapshot);
        hasher.update(&snapshot.0);
        hasher.number(self.prepared.len() as u64);
        for VoteTarget { view, sequence, hash } in self.prepared.iter().map(|prepared| prepared.subject) {
            hasher.number(view.0).number(sequence.0).update(&hash.0);
        }
        hasher.finish()
    }

    /// The statement that the replica signs.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        Statement::new(domain, VIEW_CHANGE).number(self.view.0).number(u64::from(self.replica.0)).hash(&self.content())
    }

    /// Appends the signatures to verify to `claims`, whether the view change comes alone or in a new view.
    pub fn claims(&self, domain: &Domain, quorum: &ByzantineQuorum, claims: &mut Vec<SignatureCheck>) {
        let by = Identity::Node(self.replica);
        claims.push(SignatureCheck { by, statement: self.statement(domain), signature: self.signature });
        if let Some(stable) = &self.stable {
            stable.claims(domain, claims);
        }
        for prepared in &self.prepared {
            prepared.claims(domain, quorum, claims);
        }
    }

    /// Validates the message without verifying signatures. Every certificate must have a quorum. Prepare certificates
    /// must be from earlier views, and their sequence numbers must be strictly increasing and within `window` of the
    /// checkpoint. `root` is the instance's initial state.
    #[must_use]
    pub fn is_well_formed(&self, quorum: &ByzantineQuorum, window: u64, root: Option<&Root>) -> bool {
        let low = self.low();
        let high = Sequence(low.0.saturating_add(window));
        let is_valid_certificate = |prepared: &Arc<Prepared>| {
            let VoteTarget { view, sequence, .. } = prepared.subject;
            view < self.view && low < sequence && sequence <= high && prepared.is_quorum(quorum)
        };
        self.view <= Term::MAX
            && quorum.is_voter(self.replica)
            && self.prepared.len() as u64 <= window
            && self.stable.as_ref().is_none_or(|stable| stable.is_proven_after(root, quorum))
            && self.prepared.is_sorted_by(|a, b| a.subject.sequence < b.subject.sequence)
            && self.prepared.iter().all(is_valid_certificate)
    }
}

/// A pre-prepare of a new view, without its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Assigned {
    /// The sequence number.
    pub sequence: Sequence,
    /// The hash of the value.
    pub hash: Hash256,
    /// The new primary's signature of the pre-prepare in the new view.
    pub signature: Signature,
}

/// A new-view message: the new primary's initial proposals, with the view changes that justify them (§4.4).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NewView {
    /// The new view.
    pub view: Term,
    /// View-change messages from a quorum, sorted by replica (𝒱 in the paper).
    pub view_changes: Vec<Arc<ViewChange>>,
    /// The pre-prepares of the values that are proposed again, in sequence order (𝒪 in the paper).
    pub pre_prepares: Vec<Assigned>,
    /// The signature of the view's primary.
    pub signature: Signature,
}

impl NewView {
    /// The hash of the pre-prepares and view changes.
    #[must_use]
    pub fn content(&self) -> Hash256 {
        let mut hasher = Hasher256::new();
        hasher.number(self.view_changes.len() as u64);
        for change in &self.view_changes {
            hasher.number(u64::from(change.replica.0)).update(&change.content().0);
        }
        for Assigned { sequence, hash, .. } in &self.pre_prepares {
            hasher.number(sequence.0).update(&hash.0);
        }
        hasher.finish()
    }

    /// The statement that the primary signs.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        new_view_statement(domain, self.view, &self.content())
    }

    /// Appends the signatures to verify to `claims`.
    pub fn claims(&self, domain: &Domain, quorum: &ByzantineQuorum, claims: &mut Vec<SignatureCheck>) {
        let Some(primary) = quorum.primary_of(self.view) else { return };
        let by = Identity::Node(primary);
        claims.push(SignatureCheck { by, statement: self.statement(domain), signature: self.signature });
        for Assigned { sequence, hash, signature } in &self.pre_prepares {
            let subject = VoteTarget { view: self.view, sequence: *sequence, hash: *hash };
            claims.push(SignatureCheck { by, statement: subject.pre_prepare(domain), signature: *signature });
        }
        for change in &self.view_changes {
            change.claims(domain, quorum, claims);
        }
    }
}

/// The statement that a primary signs for a new view with this content hash.
pub(crate) fn new_view_statement(domain: &Domain, view: Term, content: &Hash256) -> Statement {
    Statement::new(domain, NEW_VIEW).number(view.0).hash(content)
}

/// The checkpoint and the proposals that follow from a set of view changes (§4.4).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewViewPlan {
    /// The highest stable checkpoint (min-s in the paper).
    pub stable: Option<Arc<StableCheckpoint>>,
    /// The values to propose again, in order, with their proofs. A null request has no proof.
    pub values: Vec<(Sequence, Hash256, Option<Arc<Prepared>>)>,
}

/// Computes a new view's proposals (𝒪) from its view-change messages (𝒱).
///
/// min-s is the highest stable checkpoint, and max-s the highest prepared sequence number. Each sequence number in
/// (min-s, max-s] gets the value prepared in the highest view, or the null request if there is none. If `fills_gaps` is
/// false (the rule `pbft.null-requests` is disabled), such gaps are left unfilled.
///
/// The view changes must be well formed and verified.
#[must_use]
pub fn plan_new_view(view_changes: &[Arc<ViewChange>], null_hash: Hash256, fills_gaps: bool) -> NewViewPlan {
    // min-s. Two proofs of one checkpoint cover the same state, so either will do.
    let checkpoints = view_changes.iter().filter_map(|change| change.stable.as_ref());
    let stable = checkpoints.max_by_key(|stable| stable.checkpoint.sequence);
    let low = stable.map_or(Sequence(0), |stable| stable.checkpoint.sequence);

    // The certificate from the highest view, for each sequence number up to max-s.
    let mut highest_prepared: Vec<Option<&Arc<Prepared>>> = Vec::new();
    for prepared in view_changes.iter().flat_map(|change| &change.prepared) {
        let Some(index) = prepared.subject.sequence.0.checked_sub(low.0 + 1) else { continue };
        let Ok(index) = usize::try_from(index) else { continue };
        if index >= highest_prepared.len() {
            highest_prepared.resize(index + 1, None);
        }
        if highest_prepared[index].is_none_or(|best| best.subject.view < prepared.subject.view) {
            highest_prepared[index] = Some(prepared);
        }
    }

    let mut values = Vec::new();
    for (sequence, prepared) in (low.next().0..).map(Sequence).zip(highest_prepared) {
        if let Some(prepared) = prepared {
            values.push((sequence, prepared.subject.hash, Some(Arc::clone(prepared))));
        } else if fills_gaps {
            values.push((sequence, null_hash, None));
        }
    }
    NewViewPlan { values, stable: stable.cloned() }
}
