//! Signed backups of Byzantine clusters.
//!
//! Neither the replica that made the file nor the file's storage is trusted, so a quorum of voters signs the state,
//! each computing it from its own log. The file also contains the proofs of all epochs, which form a chain from the
//! initial voters to the signers. It contains no keys: the initial voters and all keys come from a [`TrustAnchor`].
//!
//! Caveats: the signatures do not prove that a backup is the latest. The keys of a quorum of *former* voters can forge
//! a backup (a long-range attack). Setting [`TrustAnchor::voters`] prevents this.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::{Domain, Ed25519Ring, Family, Identity, SignatureCheck, Statement, Verifier as _};
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::replica::epoch::EpochProof;
use quorumscope_core::replica::{Certificate, Checkpoint};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};

use super::{BackupError, Layout, seal};
use crate::setup::config::{Cluster, ConfigError, InitialRole, ProtocolKind};

/// The statement kind for backups within a protocol's signature domain. Not used by any protocol.
const BACKUP_STATEMENT_KIND: u8 = 64;

/// The trust anchor for verifying a backup, supplied by the operator.
#[derive(Clone, Debug)]
pub struct TrustAnchor {
    /// The cluster's ID, initial voters and node keys.
    pub cluster: Cluster,
    /// The expected voters at the time of the backup. If `None`, they are taken from the backup's epoch proofs.
    pub voters: Option<Vec<NodeId>>,
}

/// The result of verifying a backup's signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedBackup {
    /// The voters at the time of the backup.
    pub voters: Vec<NodeId>,
    /// The quorum of voters that signed.
    pub signers: Vec<NodeId>,
}

/// The data after the snapshot in a signed backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Signatures {
    pub(crate) cluster: u64,
    /// The proofs of all epochs up to that of the signers.
    pub(crate) proofs: Vec<Arc<EpochProof>>,
    pub(crate) certificate: Certificate,
}

impl TrustAnchor {
    /// Reads the `[cluster]` section of a `cluster.toml` or `node.toml`.
    ///
    /// # Errors
    /// Fails if the file is unreadable or the section is invalid.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        Ok(Self { cluster: Cluster::load_for_server(path)?, voters: None })
    }
}

fn domain(protocol: ProtocolKind, cluster: u64, epoch: u64) -> Domain {
    // Raft and Paxos do not sign backups.
    let family = protocol.family().unwrap_or(Family::Session);
    Domain { cluster, configuration: epoch, instance: epoch, family }
}

/// The statement that a voter of `epoch` signs: the snapshot's metadata and the hash of its data.
pub(crate) fn statement(protocol: ProtocolKind, cluster: u64, epoch: u64, snapshot: &Snapshot) -> Statement {
    Checkpoint::of_backup(snapshot).statement_of(BACKUP_STATEMENT_KIND, &domain(protocol, cluster, epoch))
}

impl Signatures {
    /// Encodes the signed backup file.
    pub(crate) fn seal(&self, protocol: ProtocolKind, snapshot: &Snapshot) -> Bytes {
        seal(Layout::Signed, &(protocol.name(), snapshot, self))
    }

    pub(super) fn verify(
        &self,
        protocol: ProtocolKind,
        snapshot: &Snapshot,
        TrustAnchor { cluster, voters: expected_voters }: &TrustAnchor,
    ) -> Result<VerifiedBackup, BackupError> {
        if self.cluster != cluster.id {
            return Err(BackupError::Foreign { found: self.cluster, trusted: cluster.id });
        }

        let mut voters = cluster.with_role(InitialRole::Voter);
        let mut checks = Vec::new();
        // A restored cluster starts in epoch 1 with its initial voters. That epoch has no signed proof.
        let unsigned_proofs = if cluster.backup.is_some() { 1 } else { 0 };
        for (epoch, proof) in (0..).zip(&self.proofs).skip(unsigned_proofs) {
            if !proof.follows(epoch, &ByzantineQuorum::new(&voters, false), true) {
                return Err(BackupError::Forged);
            }
            proof.claims(&domain(protocol, cluster.id, proof.epoch), &mut checks);
            voters.clone_from(&proof.members.voters);
        }

        let is_full_state =
            snapshot.meta.subscription.is_none() && snapshot.meta.membership == Membership::from_voters(voters.clone());
        let has_quorum = self.certificate.is_quorum(&ByzantineQuorum::new(&voters, false));
        if protocol != cluster.protocol || !is_full_state || !has_quorum {
            return Err(BackupError::Forged);
        }
        let statement = statement(protocol, cluster.id, self.proofs.len() as u64, snapshot);
        self.certificate.claims(|_| statement.clone(), &mut checks);
        verify_signatures(cluster, &checks)?;

        if let Some(expected_voters) = expected_voters {
            let is_same_set = expected_voters.iter().all(|node| voters.contains(node))
                && voters.iter().all(|node| expected_voters.contains(node));
            if !is_same_set {
                return Err(BackupError::OtherVoters);
            }
        }
        Ok(VerifiedBackup { voters, signers: self.certificate.voters().collect() })
    }
}

/// Verifies the signatures. The key ring rejects a key shared by two members, so no signature counts twice.
fn verify_signatures(cluster: &Cluster, checks: &[SignatureCheck]) -> Result<(), BackupError> {
    let mut ring = Ed25519Ring::default();
    for check in checks {
        let Identity::Node(node) = check.by else { return Err(BackupError::Forged) };
        let key = cluster.member(node).and_then(|member| member.key).ok_or(BackupError::UnknownSigner(node))?;
        ring.register(check.by, key).map_err(|_| BackupError::UnknownSigner(node))?;
    }
    ring.verify(checks).map_err(|_| BackupError::Forged)
}
