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

fn ids(nodes: &[u32]) -> Vec<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

fn snapshot(voters: &[u32]) -> Snapshot {
    let meta = SnapshotMeta {
        index: LogIndex(9),
        term: Term(2),
        log_time: WallTime(5),
        membership: Membership::from_voters(ids(voters)),
        digest: Digest(7),
        subscription: None,
    };
    Snapshot { meta, data: b"state".to_vec().into() }
}

/// The keys of a PBFT cluster with initial voters n1 to n4 and joining nodes n5 and n6.
struct Keys {
    dir: tempfile::TempDir,
    trust: TrustAnchor,
}

impl Keys {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        keys::generate(dir.path(), &ClusterPlan { nodes: 4, protocol: Pbft, ..ClusterPlan::default() }).unwrap();
        for _ in 0..2 {
            keys::add(dir.path(), None, None, None).unwrap();
        }
        Self { trust: TrustAnchor::load(&dir.path().join("cluster.toml")).unwrap(), dir }
    }

    fn sign(&self, signers: &[u32], statement: &Statement) -> Certificate {
        let sign = |node: NodeId| {
            let key = SecretKey::read(&self.dir.path().join(format!("{node}/node.key"))).unwrap();
            (node, Ed25519Signer::new(Identity::Node(node), key.bytes()).sign(statement))
        };
        Certificate::from_signatures(ids(signers).into_iter().map(sign), signers.len() as u32)
    }

    fn proof(&self, epoch: u64, voters: &[u32], signers: &[u32]) -> Arc<EpochProof> {
        let checkpoint = Checkpoint::of_snapshot(Sequence(epoch), &snapshot(voters));
        let domain =
            Domain { cluster: self.trust.cluster.id, configuration: epoch, instance: epoch, family: Family::Pbft };
        let certificate = self.sign(signers, &proof::statement(&checkpoint, &domain));
        Arc::new(EpochProof { epoch, checkpoint, members: Membership::from_voters(ids(voters)), certificate })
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
    assert_eq!(decode(&Keys::new().backup(&[], INITIAL_VOTERS, &[1, 2, 3])), Ok((Pbft, snapshot(INITIAL_VOTERS))));
}

#[test]
fn decode_rejects_bit_flips_and_truncation() {
    for bytes in [encode(Raft, &snapshot(&[1])), Keys::new().backup(&[], INITIAL_VOTERS, &[1, 2, 3])] {
        for offset in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[offset] ^= 4;
            let expected = match offset {
                0..8 => BackupError::NotABackup,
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
    let keys = Keys::new();
    let others = Keys::new();
    let valid = keys.backup(&[], INITIAL_VOTERS, &[1, 2, 4]);
    assert_eq!(keys.verify(&valid), Ok(ids(INITIAL_VOTERS)));
    assert_eq!(verify(&valid, None), Err(BackupError::Unverified));
    assert!(matches!(others.verify(&valid), Err(BackupError::Foreign { .. })));
    let mut forger = others;
    forger.trust.cluster.id = keys.trust.cluster.id;
    assert_eq!(keys.verify(&forger.backup(&[], INITIAL_VOTERS, &[1, 2, 4])), Err(BackupError::Forged));
    assert_eq!(
        keys.verify(&encode(Pbft, &snapshot(INITIAL_VOTERS))),
        Err(BackupError::Forged),
        "without its signatures"
    );
    assert_eq!(
        keys.verify(&encode(Raft, &snapshot(INITIAL_VOTERS))),
        Err(BackupError::Unsigned(ClusterKind::Keys(Raft)))
    );
}

#[test]
fn verify_rejects_tampering_despite_valid_checksum() {
    let keys = Keys::new();
    let signatures = keys.signatures(&[], INITIAL_VOTERS, &[1, 2, 3]);
    let changes: [fn(&mut Snapshot); 7] = [
        |snapshot| snapshot.data = b"other".to_vec().into(),
        |snapshot| snapshot.meta.index = LogIndex(1),
        |snapshot| snapshot.meta.term = Term(1),
        |snapshot| snapshot.meta.log_time = WallTime(1),
        |snapshot| snapshot.meta.digest = Digest(1),
        |snapshot| snapshot.meta.membership = Membership::from_voters(ids(&[1, 2, 3])),
        |snapshot| snapshot.meta.subscription = Some(Digest(1)),
    ];
    for change in changes {
        let mut changed = snapshot(INITIAL_VOTERS);
        change(&mut changed);
        assert_eq!(keys.verify(&signatures.seal(Pbft, &changed)), Err(BackupError::Forged), "{changed:?}");
    }
    assert_eq!(keys.verify(&signatures.seal(HotStuff, &snapshot(INITIAL_VOTERS))), Err(BackupError::Forged));
}

#[test]
fn signers_must_be_quorum_of_proven_epoch() {
    let keys = Keys::new();
    let second: &[u32] = &[1, 2, 3, 5];
    let third: &[u32] = &[1, 2, 5, 6];
    let chain = [keys.proof(1, second, &[1, 2, 3]), keys.proof(2, third, &[1, 2, 5])];
    let valid = keys.backup(&chain, third, &[1, 5, 6]);
    assert_eq!(keys.verify(&valid), Ok(ids(third)));
    let unsigned =
        Arc::new(EpochProof { certificate: chain[0].certificate.clone(), ..(*keys.proof(1, &[4], &[])).clone() });
    for (reason, forged) in [
        ("too few", keys.backup(&[], INITIAL_VOTERS, &[1, 2])),
        ("a node that has no vote yet", keys.backup(&[], INITIAL_VOTERS, &[1, 2, 5])),
        ("a removed voter", keys.backup(&chain, third, &[1, 2, 3])),
        ("no proof of the voters", keys.backup(&[], third, &[1, 5, 6])),
        ("a gap in the proofs", keys.backup(&chain[1..], third, &[1, 5, 6])),
        ("one voter elects itself", keys.backup(&[keys.proof(1, &[4], &[4])], &[4], &[4])),
        ("the signatures of another proof", keys.backup(&[unsigned], &[4], &[4])),
    ] {
        assert_eq!(keys.verify(&forged), Err(BackupError::Forged), "{reason}");
    }
    let older = TrustAnchor::load(&keys.dir.path().join("n1/node.toml")).unwrap();
    assert_eq!(verify(&valid, Some(&older)), Err(BackupError::UnknownSigner(NodeId(5))));
}

#[test]
fn expected_voters_prevent_long_range_attack() {
    let mut keys = Keys::new();
    let forged = keys.backup(&[keys.proof(1, &[4], &[2, 3, 4])], &[4], &[4]);
    assert_eq!(keys.verify(&forged), Ok(ids(&[4])));
    keys.trust.voters = Some(ids(&[4, 3, 2, 1]));
    assert_eq!(keys.verify(&forged), Err(BackupError::OtherVoters));
    assert_eq!(keys.verify(&keys.backup(&[], INITIAL_VOTERS, &[1, 2, 3])), Ok(ids(INITIAL_VOTERS)));
}
