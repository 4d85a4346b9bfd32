//! Tests of which messages a replica has verified, which it skips, and which it rejects.

use std::sync::Arc;

use quorumscope_base::crypto::Identity;
use quorumscope_base::protocol::Protocol as _;
use quorumscope_base::types::{ClientId, NodeId, Sequence, Term};
use quorumscope_testing::bundle;

use super::cluster::LoneReplica;
use super::messages::{
    committed_batch, first_pre_prepare, new_view, prepare_certificate, stable_checkpoint, test_hash, view_change, vote,
};
use crate::{Event, Message, NewView, NewViewRejection, Stable, ViewChange};

/// Returns the signers that the replica asks its executor to verify in a message from n3.
fn signers_to_verify(backup: &LoneReplica, message: &Message) -> Vec<Identity> {
    let mut claims = Vec::new();
    backup.replica.claims(NodeId(3), message, &mut claims);
    claims.iter().map(|claim| claim.by).collect()
}

#[test]
fn vote_needs_signature_of_its_sender() {
    let prepare = Message::Prepare(vote(first_pre_prepare().target()));
    assert_eq!(signers_to_verify(&LoneReplica::new(4), &prepare), [Identity::Node(NodeId(3))]);
}

#[test]
fn request_needs_signature_of_its_client() {
    let mut claims = Vec::new();
    LoneReplica::new(4).replica.request_claims(&bundle(7, &[1], 3), &mut claims);
    assert_eq!(Vec::from_iter(claims.iter().map(|claim| claim.by)), [Identity::Client(ClientId(7))]);
}

#[test]
fn view_change_is_not_verified_once_its_view_is_entered() {
    let mut backup = LoneReplica::new(4);
    backup.receive(2, Message::NewView(Arc::new(new_view(&[1, 2, 3], &[]))));
    for (view, is_skipped) in [(4, true), (5, true), (6, false)] {
        let change = ViewChange { view: Term(view), ..(*view_change(NodeId(3), Sequence(0), &[])).clone() };
        assert_eq!(signers_to_verify(&backup, &Message::ViewChange(Arc::new(change))).is_empty(), is_skipped);
    }
}

#[test]
fn new_view_beyond_any_limit_is_not_verified() {
    let backup = LoneReplica::new(4);
    let is_skipped = |new_view| signers_to_verify(&backup, &Message::NewView(Arc::new(new_view))).is_empty();
    let proofs: Vec<_> =
        (1..=17).map(|sequence| prepare_certificate(Term(0), Sequence(sequence), test_hash(1), &[1, 2, 3])).collect();
    let largest = NewView { view: Term::MAX, ..new_view(&[1, 2, 3, 4], &proofs[..16]) };
    let oversized = new_view(&[1, 2, 3], &proofs);
    assert!(!is_skipped(largest.clone()));
    assert!(is_skipped(NewView { view: Term(Term::MAX.0 + 1), ..largest.clone() }));
    assert!(is_skipped(NewView { pre_prepares: oversized.pre_prepares, ..largest.clone() }));
    assert!(is_skipped(NewView { view_changes: oversized.view_changes, ..largest }));
    assert!(is_skipped(new_view(&[1, 2, 3, 4, 4], &[])));
}

/// A repeated certificate may be the first to say that a state transfer is needed.
#[test]
fn stable_checkpoint_is_verified_until_it_is_executed() {
    let mut backup = LoneReplica::new(4);
    let message = Message::Stable(Box::new(Stable { proof: stable_checkpoint(4), gone: false }));
    backup.receive(3, message.clone());
    for sequence in 1..=4 {
        assert_eq!(signers_to_verify(&backup, &message).len(), 3);
        backup.receive(3, committed_batch(sequence));
    }
    assert_eq!(signers_to_verify(&backup, &message), []);
}

#[test]
fn new_view_with_duplicate_view_change_is_rejected() {
    let mut backup = LoneReplica::new(4);
    let events = backup.receive(2, Message::NewView(Arc::new(new_view(&[1, 2, 3, 3], &[]))));
    assert!(events.contains(&Event::NewViewRejected { view: Term(5), reason: NewViewRejection::ViewChanges }));
    backup.receive(2, Message::NewView(Arc::new(new_view(&[1, 2, 3], &[]))));
    assert_eq!(backup.replica.view(), Term(5));
}
