//! Tests of receipts with real signatures.

use quorumscope_base::crypto::{Ed25519Ring, Ed25519Signer, Signer as _};
use quorumscope_base::membership::Membership;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::types::{Digest, Sequence, Term, WallTime};

use super::*;
use crate::Checkpoint;
use crate::epoch::proof;

const CLUSTER: u64 = 9;

fn signer(node: u32) -> Ed25519Signer {
    Ed25519Signer::new(Identity::Node(NodeId(node)), [node as u8; 32])
}

fn keys() -> Ed25519Ring {
    let mut ring = Ed25519Ring::default();
    for node in 1..=6 {
        ring.register(Identity::Node(NodeId(node)), signer(node).public_key()).unwrap();
    }
    ring
}

fn first_voters() -> TrustedVoters {
    TrustedVoters::new(CLUSTER, Family::Pbft, 0, &[1, 2, 3, 4].map(NodeId))
}

/// Goes through the wire format, which keeps repeated signers.
fn signed_by(nodes: &[u32], statement: &Statement) -> Certificate {
    let signatures: Vec<_> = nodes.iter().map(|node| (NodeId(*node), signer(*node).sign(statement))).collect();
    postcard::from_bytes(&postcard::to_allocvec(&signatures).unwrap()).unwrap()
}

fn verify(trusted: &TrustedVoters, signers: &[u32]) -> Result<(), ReceiptError> {
    trusted.verify(&Hash256::ZERO, &signed_by(signers, &statement(CLUSTER, &Hash256::ZERO)), &keys())
}

/// The proof of an epoch whose voters are n3 to n6.
fn epoch_proof(cluster: u64, epoch: u64, signers: &[u32]) -> EpochProof {
    let members = Membership::of([3, 4, 5, 6].map(NodeId).into());
    let meta = SnapshotMeta {
        index: LogIndex::ZERO,
        term: Term(0),
        log_time: WallTime(0),
        membership: members.clone(),
        digest: Digest(0),
        subscription: None,
    };
    let checkpoint = Checkpoint::of(Sequence(1), &Snapshot { meta, data: Default::default() });
    let domain = Domain { cluster, configuration: epoch, instance: epoch, family: Family::Pbft };
    EpochProof { epoch, checkpoint, members, certificate: signed_by(signers, &proof::statement(&checkpoint, &domain)) }
}

#[test]
fn receipt_needs_two_distinct_voters_of_four() {
    assert_eq!(verify(&first_voters(), &[4, 1]), Ok(()));
    for signers in [&[1][..], &[1, 1], &[1, 5]] {
        assert_eq!(verify(&first_voters(), signers), Err(ReceiptError::TooFewSigners { found: 1, needed: 2 }));
    }
}

#[test]
fn receipt_binds_cluster_request_index_and_result() {
    let digest_of =
        |request, index, result| digest(&[execution_hash(&Hash256([request; 32]), LogIndex(index), &[result])]);
    let expected = digest_of(1, 1, 1);
    for (cluster, signed) in
        [(8, expected), (CLUSTER, digest_of(2, 1, 1)), (CLUSTER, digest_of(1, 2, 1)), (CLUSTER, digest_of(1, 1, 2))]
    {
        let receipt = signed_by(&[1, 2], &statement(cluster, &signed));
        assert_eq!(first_voters().verify(&expected, &receipt, &keys()), Err(ReceiptError::InvalidSignature));
    }
}

#[test]
fn collector_skips_forged_repeated_and_foreign_signatures() {
    let statement = statement(CLUSTER, &Hash256::ZERO);
    let sign = |node| signer(node).sign(&statement);
    let mut collector = ReceiptCollector::new(statement.clone(), NodeId(1), sign(1));
    assert!(collector.add(NodeId(2), sign(3), &keys()).is_err());
    for node in [1, 5, 4] {
        assert_eq!(collector.receipt(first_voters().quorum()), None);
        collector.add(NodeId(node), sign(node), &keys()).unwrap();
    }
    assert_eq!(collector.receipt(first_voters().quorum()), Some(signed_by(&[1, 4], &statement)));
}

#[test]
fn client_follows_only_proven_epochs() {
    let mut trusted = first_voters();
    for forged in [
        epoch_proof(CLUSTER, 1, &[1, 2]),
        epoch_proof(CLUSTER, 1, &[4, 5, 6]),
        epoch_proof(CLUSTER, 2, &[1, 2, 3]),
        epoch_proof(8, 1, &[1, 2, 3]),
    ] {
        assert_eq!(trusted.follow(&forged, &keys()), Err(ReceiptError::InvalidEpochProof(forged.epoch)));
    }
    assert_eq!(trusted, first_voters());
    trusted.follow(&epoch_proof(CLUSTER, 1, &[1, 2, 3]), &keys()).unwrap();
    assert_eq!(verify(&trusted, &[5, 6]), Ok(()));
    assert_eq!(verify(&trusted, &[1, 2]), Err(ReceiptError::TooFewSigners { found: 0, needed: 2 }));
}
