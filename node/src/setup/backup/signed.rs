//! Why can an operator believe the backup of a Byzantine cluster?
//!
//! The replica that made the file may lie, and so may the file's storage. So a quorum of voters signs the state, each
//! from its own log. The file also holds the proofs of all epochs, which lead from the first voters to those signers.
//! The file holds no key: the first voters and all keys come from a [`Trust`].
//!
//! Caveats: the signatures do not show that a backup is the newest. The keys of a whole quorum of *former* voters can
//! forge a backup, which is a long-range attack. [`Trust::voters`] defeats it.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::{Claim, Domain, Ed25519Ring, Family, Identity, Statement, Verifier as _};
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::Byzantine;
use quorumscope_core::replica::epoch::EpochProof;
use quorumscope_core::replica::{Certificate, Checkpoint};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{NodeId, Sequence};
use serde::{Deserialize, Serialize};

use super::{BackupError, Layout, seal};
use crate::setup::config::{Cluster, ConfigError, ProtocolKind, Role};

/// The statement kind of a backup within a protocol's domain. No protocol uses it.
const BACKUP: u8 = 64;

/// What an operator knows about the cluster that made a backup.
#[derive(Clone, Debug)]
pub struct Trust {
    /// Its id, its first voters, and the keys of all its nodes.
    pub cluster: Cluster,
    /// Its voters at the time of the backup. With `None`, the backup's epoch proofs name them.
    pub voters: Option<Vec<NodeId>>,
}

/// A backup whose signatures hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// The voters at the time of the backup.
    pub voters: Vec<NodeId>,
    /// The quorum of them that signed.
    pub signers: Vec<NodeId>,
}

/// What follows the snapshot in a signed backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Signatures {
    pub(crate) cluster: u64,
    /// The proofs of all epochs up to that of the signers.
    pub(crate) proofs: Vec<Arc<EpochProof>>,
    pub(crate) certificate: Certificate,
}

impl Trust {
    /// Reads the `[cluster]` section of a `cluster.toml` or a `node.toml`.
    ///
    /// # Errors
    /// The file is unreadable, or the section is wrong.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        Ok(Self { cluster: Cluster::section_of(path)?, voters: None })
    }
}

fn domain(protocol: ProtocolKind, cluster: u64, epoch: u64) -> Domain {
    let family = match protocol {
        ProtocolKind::Pbft => Family::Pbft,
        ProtocolKind::HotStuff => Family::HotStuff,
        ProtocolKind::Hybrid => Family::Hybrid,
        // They sign nothing.
        ProtocolKind::Raft | ProtocolKind::Paxos => Family::Session,
    };
    Domain { cluster, configuration: epoch, instance: epoch, family }
}

/// What a voter of `epoch` signs: the snapshot's description and the hash of its bytes.
pub(crate) fn statement(protocol: ProtocolKind, cluster: u64, epoch: u64, snapshot: &Snapshot) -> Statement {
    Checkpoint::of(Sequence(0), snapshot).statement_of(BACKUP, &domain(protocol, cluster, epoch))
}

impl Signatures {
    /// Makes the backup file.
    pub(crate) fn seal(&self, protocol: ProtocolKind, snapshot: &Snapshot) -> Bytes {
        seal(Layout::Signed, &(protocol.name(), snapshot, self))
    }

    pub(super) fn verify(
        &self,
        protocol: ProtocolKind,
        snapshot: &Snapshot,
        Trust { cluster, voters: expected }: &Trust,
    ) -> Result<Verified, BackupError> {
        if self.cluster != cluster.id {
            return Err(BackupError::Foreign { found: self.cluster, trusted: cluster.id });
        }
        let (mut voters, mut claims) = (cluster.with_role(Role::Voter), Vec::new());
        // A restored cluster begins in epoch 1 with its first voters. That epoch has no signed proof.
        let unsigned = usize::from(cluster.backup.is_some());
        for (epoch, proof) in (0..).zip(&self.proofs).skip(unsigned) {
            if !proof.follows(epoch, &Byzantine::of(&voters, false), true) {
                return Err(BackupError::Forged);
            }
            proof.claims(&domain(protocol, cluster.id, proof.epoch), &mut claims);
            voters.clone_from(&proof.members.voters);
        }
        let is_whole =
            snapshot.meta.subscription.is_none() && snapshot.meta.membership == Membership::of(voters.clone());
        if protocol != cluster.protocol || !is_whole || !self.certificate.is_enough(&Byzantine::of(&voters, false)) {
            return Err(BackupError::Forged);
        }
        let statement = statement(protocol, cluster.id, self.proofs.len() as u64, snapshot);
        self.certificate.claims(|_| statement.clone(), &mut claims);
        check(cluster, &claims)?;
        let agrees = |named: &Vec<NodeId>| {
            named.iter().all(|node| voters.contains(node)) && voters.iter().all(|node| named.contains(node))
        };
        if !expected.as_ref().is_none_or(agrees) {
            return Err(BackupError::OtherVoters);
        }
        Ok(Verified { voters, signers: self.certificate.voters().collect() })
    }
}

/// The ring refuses a key that two members share, so no signature counts twice.
fn check(cluster: &Cluster, claims: &[Claim]) -> Result<(), BackupError> {
    let mut ring = Ed25519Ring::default();
    for claim in claims {
        let Identity::Node(node) = claim.by else { return Err(BackupError::Forged) };
        let key = cluster.member(node).ok_or(BackupError::UnknownSigner(node))?.key;
        ring.register(claim.by, key).map_err(|_| BackupError::UnknownSigner(node))?;
    }
    ring.verify(claims).map_err(|_| BackupError::Forged)
}
