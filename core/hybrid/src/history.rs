//! Computation of the start history: the log prefix from which the next protocol continues.
//!
//! A replica that stops an instance reports its stable checkpoint and its highest prepare certificate ([`Stop`]). Every
//! replica computes the same history from a quorum of these statements. The pure function [`compute_start_history`]
//! picks the highest certificate, by term and then by sequence number. For each committed batch, a quorum stored the
//! prepare certificate before stopping. Any other quorum therefore contains an honest replica that reports this
//! certificate, or a higher one that extends it. The uncertified tail is dropped, and clients retry.
//!
//! Different quorums may yield different histories, but each contains every committed batch. The next protocol
//! therefore first agrees on which quorum to use.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Identity, Signature, SignatureCheck, Statement};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{NodeId, Sequence};
pub use quorumscope_bft::signed::hybrid::stop_statement;
use serde::{Deserialize, Serialize};

use super::rounds::{Prepared, Stable};

/// A stop statement: the signer reports its certificates and promises to acknowledge nothing more in this instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stop {
    /// The replica that signed the statement.
    pub replica: NodeId,
    /// The signer's stable checkpoint, if it has one in this instance.
    pub stable: Option<Arc<Stable>>,
    /// The signer's highest prepare certificate.
    pub prepared: Option<Arc<Prepared>>,
    /// The signature of `replica`.
    pub signature: Signature,
}

impl Stop {
    /// Returns the data to sign. `domain` is the signature domain of the stopped instance.
    #[must_use]
    pub fn statement(&self, domain: &Domain) -> Statement {
        let prepared = self.prepared.as_ref().map(|prepared| prepared.mark);
        stop_statement(domain, self.replica, self.stable_mark(), prepared)
    }

    /// Returns the sequence number and chain hash of the signer's stable checkpoint.
    #[must_use]
    pub fn stable_mark(&self) -> (Sequence, Hash256) {
        self.stable.as_ref().map_or(Default::default(), |stable| (stable.proof.checkpoint.sequence, stable.chain))
    }

    /// Lists the signatures to verify, including those in the embedded certificates.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<SignatureCheck>) {
        let statement = self.statement(domain);
        claims.push(SignatureCheck { by: Identity::Node(self.replica), statement, signature: self.signature });
        if let Some(stable) = &self.stable {
            stable.claims(domain, claims);
        }
        if let Some(prepared) = &self.prepared {
            prepared.claims(domain, claims);
        }
    }

    /// Whether an honest replica could have sent this statement. Does not verify signatures. `root` is the epoch's
    /// initial state during the epoch's first era, and `None` otherwise.
    #[must_use]
    pub fn is_well_formed(&self, quorum: &ByzantineQuorum, root: Option<&Stable>) -> bool {
        quorum.is_voter(self.replica)
            && self.stable.as_ref().is_none_or(|stable| stable.is_proven_after(root, quorum))
            && self.prepared.as_ref().is_none_or(|prepared| prepared.has_quorum(quorum))
    }
}

/// The start history computed from a set of stop statements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartHistory {
    /// The highest stable checkpoint. A node that lacks the links before it fetches this state.
    pub stable: Option<Arc<Stable>>,
    /// The highest prepare certificate, or `None` if nothing was prepared. The next protocol continues from the history
    /// that it certifies.
    pub prepared: Option<Arc<Prepared>>,
}

impl StartHistory {
    /// The history's last sequence number and chain hash; `None` if it is empty.
    #[must_use]
    pub fn end(&self) -> Option<(Sequence, Hash256)> {
        self.prepared.as_ref().map(|prepared| (prepared.mark.sequence, prepared.mark.hash))
    }
}

/// Whether the statements are well formed, sorted by replica, and come from a quorum of distinct replicas. Does not
/// verify signatures.
#[must_use]
pub fn is_stop_quorum(stops: &[Arc<Stop>], quorum: &ByzantineQuorum, root: Option<&Stable>) -> bool {
    stops.len() <= quorum.voters().len()
        && stops.is_sorted_by(|a, b| a.replica < b.replica)
        && quorum.is_quorum(stops.iter().map(|stop| stop.replica))
        && stops.iter().all(|stop| stop.is_well_formed(quorum, root))
}

/// Computes the start history from a quorum of stop statements. Their order does not matter, because two certificates
/// of equal rank certify the same history.
#[must_use]
pub fn compute_start_history(stops: &[Arc<Stop>]) -> StartHistory {
    let checkpoints = stops.iter().filter_map(|stop| stop.stable.as_ref());
    let certificates = stops.iter().filter_map(|stop| stop.prepared.as_ref());
    StartHistory {
        stable: checkpoints.max_by_key(|stable| stable.proof.checkpoint.sequence).cloned(),
        prepared: certificates.max_by_key(|prepared| prepared.mark.rank()).cloned(),
    }
}
