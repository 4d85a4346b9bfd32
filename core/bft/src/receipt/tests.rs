//! Tests of receipts with real signatures.

use quorumscope_base::crypto::{Ed25519Ring, Ed25519Signer, Signer as _};
use quorumscope_base::membership::Membership;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::types::{Digest, Sequence, Term, WallTime};

use super::*;
use crate::Checkpoint;
use crate::epoch::proof;

const CLUSTER: u64 = 9;
const OTHER_CLUSTER: u64 = 8;

fn signer(node: u32) -> Ed25519Signer {
    Ed25519Signer::new(Identity::Node(NodeId(node)), [node as u8; 32])
}

fn key_ring() -> Ed25519Ring {
    let mut ring = Ed25519Ring::default();
    for node in 1..=6 {
        ring.register(Identity::Node(NodeId(node)), signer(node).public_key()).unwrap();
    }
    ring
}

fn initial_voters() -> TrustedVoters {
    TrustedVoters::new(CLUSTER, Family::Pbft, 0, &[1, 2, 3, 4].map(NodeId))
}

/// Builds a certificate through the wire format, which keeps repeated signers.
fn certificate_signed_by(nodes: &[u32], statement: &Statement) -> Certificate {
    let signatures: Vec<_> = nodes.iter().map(|node| (NodeId(*node), signer(*node).sign(statement))).collect();
    postcard::from_bytes(&postcard::to_allocvec(&signatures).unwrap()).unwrap()
}

fn verify_receipt(trusted: &TrustedVoters, signers: &[u32]) -> Result<(), ReceiptError> {
    trusted.verify(&Hash256::ZERO, &certificate_signed_by(signers, &statement(CLUSTER, &Hash256::ZERO)), &key_ring())
}

/// The proof of an epoch whose voters are n3 to n6.
fn epoch_proof(cluster: u64, epoch: u64, signers: &[u32]) -> EpochProof {
    let members = Membership::from_voters([3, 4, 5, 6].map(NodeId).into());
    let meta = SnapshotMeta {
        index: LogIndex::ZERO,
        term: Term(0),
        log_time: WallTime(0),
        membership: members.clone(),
        digest: Digest(0),
        subscription: None,
    };
    let checkpoint = Checkpoint::of_snapshot(Sequence(1), &Snapshot { meta, data: Default::default() });
    let domain = Domain { cluster, configuration: epoch, instance: epoch, family: Family::Pbft };
    EpochProof {
        epoch,
        checkpoint,
        members,
        certificate: certificate_signed_by(signers, &proof::statement(&checkpoint, &domain)),
    }
}

#[test]
fn receipt_needs_two_distinct_voters_of_four() {
    assert_eq!(verify_receipt(&initial_voters(), &[4, 1]), Ok(()));
    for signers in [&[1][..], &[1, 1], &[1, 5]] {
        assert_eq!(
            verify_receipt(&initial_voters(), signers),
            Err(ReceiptError::TooFewSigners { found: 1, needed: 2 })
        );
    }
}

#[test]
fn receipt_binds_cluster_request_index_and_result() {
    let digest_of =
        |request, index, result| digest(&[execution_hash(&Hash256([request; 32]), LogIndex(index), &[result])]);
    let expected = digest_of(1, 1, 1);
    for (cluster, signed_digest) in [
        (OTHER_CLUSTER, expected),
        (CLUSTER, digest_of(2, 1, 1)),
        (CLUSTER, digest_of(1, 2, 1)),
        (CLUSTER, digest_of(1, 1, 2)),
    ] {
        let receipt = certificate_signed_by(&[1, 2], &statement(cluster, &signed_digest));
        assert_eq!(initial_voters().verify(&expected, &receipt, &key_ring()), Err(ReceiptError::InvalidSignature));
    }
}

#[test]
fn collector_skips_forged_repeated_and_foreign_signatures() {
    let statement = statement(CLUSTER, &Hash256::ZERO);
    let sign = |node| signer(node).sign(&statement);
    let mut collector = ReceiptCollector::new(statement.clone(), NodeId(1), sign(1));
    assert!(collector.add(NodeId(2), sign(3), &key_ring()).is_err());
    for node in [1, 5, 4] {
        assert_eq!(collector.receipt(initial_voters().quorum()), None);
        collector.add(NodeId(node), sign(node), &key_ring()).unwrap();
    }
    assert_eq!(collector.receipt(initial_voters().quorum()), Some(certificate_signed_by(&[1, 4], &statement)));
}

#[test]
fn client_follows_only_proven_epochs() {
    let mut trusted = initial_voters();
    for forged in [
        epoch_proof(CLUSTER, 1, &[1, 2]),
        epoch_proof(CLUSTER, 1, &[4, 5, 6]),
        epoch_proof(CLUSTER, 2, &[1, 2, 3]),
        epoch_proof(OTHER_CLUSTER, 1, &[1, 2, 3]),
    ] {
        assert_eq!(trusted.follow(&forged, &key_ring()), Err(ReceiptError::InvalidEpochProof(forged.epoch)));
    }
    assert_eq!(trusted, initial_voters());

    trusted.follow(&epoch_proof(CLUSTER, 1, &[1, 2, 3]), &key_ring()).unwrap();
    assert_eq!(verify_receipt(&trusted, &[5, 6]), Ok(()));
    assert_eq!(verify_receipt(&trusted, &[1, 2]), Err(ReceiptError::TooFewSigners { found: 0, needed: 2 }));
}
