//! Tests with forged or invalid epoch proofs and votes.

use super::*;
use crate::quorum::ByzantineQuorum;
use crate::replica::epoch::{ClassifiedRef, EndVote, EpochProof, MAX_EPOCH, Message, proof};
use crate::replica::{Certificate, Checkpoint};
use crate::types::{LogIndex, Sequence, Term, WallTime};

/// The node whose key makes the invalid signatures.
const NON_MEMBER: u32 = 99;

pub(super) fn sample_checkpoint(members: &Membership) -> Checkpoint {
    Checkpoint {
        sequence: Sequence(3),
        index: LogIndex(3),
        term: Term(0),
        log_time: WallTime(7),
        membership: Checkpoint::membership_hash(members),
        digest: Digest(7),
        bytes: 7,
        snapshot: Hash256::of(b"a state"),
    }
}

/// Builds a proof for `epoch` with these `signers`. The signatures of the nodes in `forged` are invalid.
pub(super) fn build_proof<P: EpochProtocol>(
    epoch: u64,
    members: &Membership,
    signers: &[u32],
    forged: &[u32],
) -> Arc<EpochProof> {
    let domain = epoch_domain::<P>(epoch);
    let checkpoint = sample_checkpoint(members);
    let signature_of = |id: &u32| {
        let key_holder = if forged.contains(id) { NON_MEMBER } else { *id };
        (node_id(*id), sign(node_id(key_holder), &proof::statement(&checkpoint, &domain)))
    };
    let certificate = Certificate::from_signatures(signers.iter().map(signature_of), 4);
    Arc::new(EpochProof { epoch, checkpoint, members: members.clone(), certificate })
}

fn send_control<P: EpochProtocol>(cluster: &mut Cluster<P>, from: u32, to: u32, message: Message) {
    cluster.inject_message(node_id(from), node_id(to), P::epoch_control(message));
}

fn invalid_epoch_proofs_are_rejected<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 1);
    cluster.assert_serves(1, 1);
    let old_members = Membership::from_voters(node_ids(&[1, 2, 3, 4]));
    let new_members = Membership::from_voters(node_ids(&[5]));
    let valid_proof = build_proof::<P>(1, &new_members, &[1, 2, 3], &[]);
    let other_members = EpochProof { members: Membership::from_voters(node_ids(&[4])), ..(*valid_proof).clone() };
    let learners = Membership { learners: node_ids(&[6]), ..new_members.clone() };
    let repeated_signer = {
        let domain = epoch_domain::<P>(1);
        let signature = sign(node_id(4), &proof::statement(&sample_checkpoint(&new_members), &domain));
        let doubled =
            postcard::to_allocvec(&vec![(node_id(4), signature), (node_id(4), signature), (node_id(4), signature)]);
        let certificate = postcard::from_bytes(&doubled.expect("a list")).expect("a certificate");
        EpochProof { certificate, ..(*valid_proof).clone() }
    };

    for false_proof in [
        // Too few signers.
        build_proof::<P>(1, &new_members, &[4], &[]),
        build_proof::<P>(1, &new_members, &[3, 4], &[]),
        // Forged signatures, signers that are not voters, and a membership with learners.
        build_proof::<P>(1, &new_members, &[1, 2, 4], &[1, 2]),
        build_proof::<P>(1, &new_members, &[4, 5, 6], &[]),
        build_proof::<P>(1, &learners, &[1, 2, 3], &[]),
        Arc::new(other_members),
        Arc::new(repeated_signer),
        Arc::new(EpochProof { epoch: 2, ..(*valid_proof).clone() }),
        build_proof::<P>(MAX_EPOCH + 1, &new_members, &[1, 2, 3], &[]),
    ] {
        for to in [1, 2, 3, 5] {
            send_control(&mut cluster, 4, to, Message::Proofs(vec![Arc::clone(&false_proof)]));
        }
        cluster.run_millis(200);
        assert!((1..=5).all(|node| cluster.epoch(node) == 0), "{false_proof:?}");
    }
    assert!(cluster.count_epoch_events(1, |event| matches!(event, Event::ProofRejected { .. })) > 0);

    let quorum = ByzantineQuorum::new(&old_members.voters, false);
    assert!(
        valid_proof.follows(0, &quorum, true) && !valid_proof.follows(1, &quorum, true),
        "the genuine proof is valid"
    );
    cluster.assert_serves(1, 2);
}

/// Only the voters of the previous epoch can sign a proof.
fn proof_chain_is_followed_until_invalid_proof<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(4, 2);
    let new_members = Membership::from_voters(node_ids(&[5, 6, 7, 8]));
    let newer_members = Membership::from_voters(node_ids(&[4]));
    let chain = vec![
        build_proof::<P>(1, &new_members, &[1, 2, 3], &[]),
        // A quorum of the first voters signs this one, but they do not vote in the second epoch.
        build_proof::<P>(2, &newer_members, &[1, 2, 3], &[]),
    ];
    send_control(&mut cluster, 4, 5, Message::Proofs(chain));
    cluster.run_millis(50);
    assert_eq!((cluster.epoch(5), cluster.replica(5).members()), (1, &new_members));
}

/// A vote for the wrong final state is not counted, and the remaining voters still form a quorum.
fn false_end_vote_does_not_block_change<P: EpochProtocol>() {
    for seed in sweep::seeds(0..10) {
        let mut cluster = cluster_with_spares::<P>(1, seed);
        cluster.byzantine.insert(node_id(1));
        cluster.tamper = Some(Box::new(|from, _, message| match P::classify_ref(&message) {
            ClassifiedRef::Epoch(Message::EndVote(vote)) if from == node_id(1) => {
                let domain = epoch_domain::<P>(vote.epoch);
                let checkpoint = Checkpoint { digest: Digest(9), ..vote.checkpoint };
                let signature = sign(node_id(1), &proof::statement(&checkpoint, &domain));
                vec![P::epoch_control(Message::EndVote(Box::new(EndVote { checkpoint, signature, ..**vote })))]
            }
            _ => vec![message],
        }));
        cluster.assert_serves(1, 1);
        cluster.complete_change(0, voter_change(&[5], &[1]));
        cluster.assert_serves(1, 2);
        cluster.assert_states_converge();
    }
}

/// Votes from non-voters and messages for far-future epochs have no effect.
fn end_votes_of_non_members_and_far_epochs_are_ignored<P: EpochProtocol>() {
    let mut cluster = cluster_with_spares::<P>(1, 3);
    cluster.assert_serves(1, 1);
    let new_members = Membership::from_voters(node_ids(&[5]));
    for (by, epoch) in [(5, 1), (4, 1), (4, 2), (4, MAX_EPOCH), (4, u64::MAX)] {
        let checkpoint = sample_checkpoint(&new_members);
        let domain = epoch_domain::<P>(epoch);
        let signature = sign(node_id(by), &proof::statement(&checkpoint, &domain));
        for to in 1..=3 {
            send_control(&mut cluster, by, to, Message::EndVote(Box::new(EndVote { epoch, checkpoint, signature })));
            send_control(&mut cluster, by, to, Message::Here { epoch });
            let nested = P::in_later_epoch(epoch, P::in_later_epoch(epoch, P::epoch_control(Message::Here { epoch })));
            cluster.inject_message(node_id(by), node_id(to), nested);
        }
    }
    cluster.run_millis(1_000);
    assert!((1..=5).all(|node| cluster.epoch(node) == 0));
    cluster.assert_serves(1, 2);
    cluster.complete_change(0, voter_change(&[5], &[4]));
    cluster.assert_serves(1, 3);
}

test_each_protocol!(
    invalid_epoch_proofs_are_rejected,
    proof_chain_is_followed_until_invalid_proof,
    false_end_vote_does_not_block_change,
    end_votes_of_non_members_and_far_epochs_are_ignored,
);
