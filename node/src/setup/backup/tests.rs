//! Tests of corrupt, foreign and forged backups.

use std::sync::Arc;

use quorumscope_core::crypto::{Domain, Ed25519Signer, Family, Identity, Signer as _, Statement};
use quorumscope_core::membership::Membership;
use quorumscope_core::replica::epoch::{EpochProof, proof};
use quorumscope_core::replica::{Certificate, Checkpoint};
use quorumscope_core::snapshot::SnapshotMeta;
use quorumscope_core::types::{Digest, LogIndex, Sequence, Term, WallTime};

use super::*;
use crate::setup::config::ProtocolKind::{HotStuff, Paxos, Pbft, Raft};
use crate::setup::keys::{self, ClusterPlan, SecretKey};

fn node_ids(nodes: &[u32]) -> Vec<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

fn snapshot(voters: &[u32]) -> Snapshot {
    let meta = SnapshotMeta {
        index: LogIndex(9),
        term: Term(2),
        log_time: WallTime(5),
        membership: Membership::from_voters(node_ids(voters)),
        digest: Digest(7),
        subscription: None,
    };
    Snapshot { meta, data: b"state".to_vec().into() }
}

/// The keys of a PBFT cluster with initial voters n1 to n4 and joining nodes n5 and n6.
struct SigningCluster {
    dir: tempfile::TempDir,
    trust: TrustAnchor,
}

impl SigningCluster {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        keys::generate(dir.path(), &ClusterPlan { nodes: 4, protocol: Pbft, ..ClusterPlan::default() }).unwrap();
        for _ in 0..2 {
            keys::add_node(dir.path(), None, None, None).unwrap();
        }
        Self { trust: TrustAnchor::load(&dir.path().join("cluster.toml")).unwrap(), dir }
    }

    fn sign(&self, signers: &[u32], statement: &Statement) -> Certificate {
        let sign = |node: NodeId| {
            let key = SecretKey::read(&self.dir.path().join(format!("{node}/node.key"))).unwrap();
            (node, Ed25519Signer::new(Identity::Node(node), key.bytes()).sign(statement))
        };
        Certificate::from_signatures(node_ids(signers).into_iter().map(sign), signers.len() as u32)
    }

    fn proof(&self, epoch: u64, voters: &[u32], signers: &[u32]) -> Arc<EpochProof> {
        let checkpoint = Checkpoint::of_snapshot(Sequence(epoch), &snapshot(voters));
        let domain =
            Domain { cluster: self.trust.cluster.id, configuration: epoch, instance: epoch, family: Family::Pbft };
        let certificate = self.sign(signers, &proof::statement(&checkpoint, &domain));
        Arc::new(EpochProof { epoch, checkpoint, members: Membership::from_voters(node_ids(voters)), certificate })
    }

    fn signatures(&self, proofs: &[Arc<EpochProof>], voters: &[u32], signers: &[u32]) -> Signatures {
        let cluster = self.trust.cluster.id;
        let certificate = self.sign(signers, &statement(Pbft, cluster, proofs.len() as u64, &snapshot(voters)));
        Signatures { cluster, proofs: proofs.into(), certificate }
    }

    fn backup(&self, proofs: &[Arc<EpochProof>], voters: &[u32], signers: &[u32]) -> Bytes {
        self.signatures(proofs, voters, signers).seal(Pbft, &snapshot(voters))
    }

    fn verify(&self, bytes: &[u8]) -> Result<Vec<NodeId>, BackupError> {
        verify(bytes, Some(&self.trust)).map(|verified| verified.unwrap().voters)
    }
}

const INITIAL_VOTERS: &[u32] = &[1, 2, 3, 4];

#[test]
fn backup_round_trips_protocol_and_snapshot() {
    assert_eq!(decode(&encode(Paxos, &snapshot(&[1]))), Ok((Paxos, snapshot(&[1]))));
    assert_eq!(
        decode(&SigningCluster::new().backup(&[], INITIAL_VOTERS, &[1, 2, 3])),
        Ok((Pbft, snapshot(INITIAL_VOTERS)))
    );
}

#[test]
fn decode_rejects_bit_flips_and_truncation() {
    for bytes in [encode(Raft, &snapshot(&[1])), SigningCluster::new().backup(&[], INITIAL_VOTERS, &[1, 2, 3])] {
        for offset in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[offset] ^= 4;
            let expected = match offset {
                0..8 => BackupError::NotABackup,
                8 if flipped[8] == application::LAYOUT => BackupError::Application,
                8 => BackupError::Version(flipped[8]),
                _ => BackupError::Corrupt,
            };
            assert_eq!(decode(&flipped), Err(expected));
            assert!(decode(&bytes[..offset]).is_err());
        }
    }
}

#[test]
fn restore_requires_compatible_cluster_kind() {
    for backup in ClusterKind::ALL {
        let bytes = seal(layout_of(backup), &backup.name());
        let compatible =
            ClusterKind::ALL.into_iter().filter(|cluster| check_kind(&bytes, *cluster).is_ok()).map(ClusterKind::name);
        let expected = match backup.name() {
            "raft" | "paxos" => vec!["raft", "paxos"],
            "pbft" | "hotstuff" | "hybrid" => vec!["pbft", "hotstuff", "hybrid"],
            name => vec![name],
        };
        assert_eq!(compatible.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn verify_requires_trusted_keys() {
    let cluster = SigningCluster::new();
    let other_cluster = SigningCluster::new();
    let valid_backup = cluster.backup(&[], INITIAL_VOTERS, &[1, 2, 4]);
    assert_eq!(cluster.verify(&valid_backup), Ok(node_ids(INITIAL_VOTERS)));
    assert_eq!(verify(&valid_backup, None), Err(BackupError::Unverified));
    assert!(matches!(other_cluster.verify(&valid_backup), Err(BackupError::Foreign { .. })));

    // A forger can copy the cluster ID, but not the keys.
    let mut forger = other_cluster;
    forger.trust.cluster.id = cluster.trust.cluster.id;
    assert_eq!(cluster.verify(&forger.backup(&[], INITIAL_VOTERS, &[1, 2, 4])), Err(BackupError::Forged));
    assert_eq!(
        cluster.verify(&encode(Pbft, &snapshot(INITIAL_VOTERS))),
        Err(BackupError::Forged),
        "without its signatures"
    );
    assert_eq!(
        cluster.verify(&encode(Raft, &snapshot(INITIAL_VOTERS))),
        Err(BackupError::Unsigned(ClusterKind::KeyValue(Raft)))
    );
}

#[test]
fn verify_rejects_tampering_despite_valid_checksum() {
    let cluster = SigningCluster::new();
    let signatures = cluster.signatures(&[], INITIAL_VOTERS, &[1, 2, 3]);
    let tamperings: [fn(&mut Snapshot); 7] = [
        |snapshot| snapshot.data = b"other".to_vec().into(),
        |snapshot| snapshot.meta.index = LogIndex(1),
        |snapshot| snapshot.meta.term = Term(1),
        |snapshot| snapshot.meta.log_time = WallTime(1),
        |snapshot| snapshot.meta.digest = Digest(1),
        |snapshot| snapshot.meta.membership = Membership::from_voters(node_ids(&[1, 2, 3])),
        |snapshot| snapshot.meta.subscription = Some(Digest(1)),
    ];
    for tamper in tamperings {
        let mut tampered = snapshot(INITIAL_VOTERS);
        tamper(&mut tampered);
        assert_eq!(cluster.verify(&signatures.seal(Pbft, &tampered)), Err(BackupError::Forged), "{tampered:?}");
    }
    assert_eq!(cluster.verify(&signatures.seal(HotStuff, &snapshot(INITIAL_VOTERS))), Err(BackupError::Forged));
}

#[test]
fn signers_must_be_quorum_of_proven_epoch() {
    let cluster = SigningCluster::new();
    let epoch_1_voters: &[u32] = &[1, 2, 3, 5];
    let epoch_2_voters: &[u32] = &[1, 2, 5, 6];
    let proofs = [cluster.proof(1, epoch_1_voters, &[1, 2, 3]), cluster.proof(2, epoch_2_voters, &[1, 2, 5])];
    let valid_backup = cluster.backup(&proofs, epoch_2_voters, &[1, 5, 6]);
    assert_eq!(cluster.verify(&valid_backup), Ok(node_ids(epoch_2_voters)));

    let misattributed_proof =
        Arc::new(EpochProof { certificate: proofs[0].certificate.clone(), ..(*cluster.proof(1, &[4], &[])).clone() });
    for (reason, forged) in [
        ("too few", cluster.backup(&[], INITIAL_VOTERS, &[1, 2])),
        ("a node that has no vote yet", cluster.backup(&[], INITIAL_VOTERS, &[1, 2, 5])),
        ("a removed voter", cluster.backup(&proofs, epoch_2_voters, &[1, 2, 3])),
        ("no proof of the voters", cluster.backup(&[], epoch_2_voters, &[1, 5, 6])),
        ("a gap in the proofs", cluster.backup(&proofs[1..], epoch_2_voters, &[1, 5, 6])),
        ("one voter elects itself", cluster.backup(&[cluster.proof(1, &[4], &[4])], &[4], &[4])),
        ("the signatures of another proof", cluster.backup(&[misattributed_proof], &[4], &[4])),
    ] {
        assert_eq!(cluster.verify(&forged), Err(BackupError::Forged), "{reason}");
    }

    // The file of an initial voter lacks the keys of the nodes that joined later.
    let outdated_trust = TrustAnchor::load(&cluster.dir.path().join("n1/node.toml")).unwrap();
    assert_eq!(verify(&valid_backup, Some(&outdated_trust)), Err(BackupError::UnknownSigner(NodeId(5))));
}

#[test]
fn expected_voters_prevent_long_range_attack() {
    let mut cluster = SigningCluster::new();
    let forged = cluster.backup(&[cluster.proof(1, &[4], &[2, 3, 4])], &[4], &[4]);
    assert_eq!(cluster.verify(&forged), Ok(node_ids(&[4])));
    cluster.trust.voters = Some(node_ids(&[4, 3, 2, 1]));
    assert_eq!(cluster.verify(&forged), Err(BackupError::OtherVoters));
    assert_eq!(cluster.verify(&cluster.backup(&[], INITIAL_VOTERS, &[1, 2, 3])), Ok(node_ids(INITIAL_VOTERS)));
}
