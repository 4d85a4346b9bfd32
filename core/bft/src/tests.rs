//! Tests of requests, batches, timestamps, replies and certificates.

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use quorumscope_base::crypto::{
    Domain, Ed25519Ring, Ed25519Signer, Family, Hash256, Identity, Signature, Signer, Statement, Verifier,
};
use quorumscope_base::entry::{DurabilityClass, EntryKind, Proposal, Tags};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{ClientId, LogIndex, NodeId, RequestNumber, Term, TimeDelta, WallTime};

use super::{Batch, Bundle, Certificate, Reply, ReplyQuorum, Tolerance};

const CLUSTER: u64 = 5;

fn proposal(client: u64, number: u64, payload: &'static [u8]) -> Proposal {
    Proposal {
        client: ClientId(client),
        number: RequestNumber(number),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: Bytes::from_static(payload),
    }
}

fn client_signer(id: u64) -> Ed25519Signer {
    Ed25519Signer::new(Identity::Client(ClientId(id)), [u8::try_from(id).unwrap_or(0); 32])
}

fn bundle(proposals: impl IntoIterator<Item = Proposal>) -> Bundle {
    Bundle::signed(CLUSTER, proposals.into_iter().collect(), &client_signer(1))
}

fn key_ring(identities: impl IntoIterator<Item = Ed25519Signer>) -> Ed25519Ring {
    let mut ring = Ed25519Ring::default();
    for signer in identities {
        ring.register(signer.identity(), signer.public_key()).expect("a derived key is valid");
    }
    ring
}

#[test]
fn bundle_signature_binds_client_and_cluster() {
    let bundle = bundle([proposal(1, 1, b"a"), proposal(1, 2, b"b")]);
    let ring = key_ring([client_signer(1), client_signer(2)]);
    assert!(ring.verify(&[bundle.claim(CLUSTER)]).is_ok());
    assert!(ring.verify(&[bundle.claim(CLUSTER + 1)]).is_err(), "another cluster");
    let impersonation = Bundle::signed(CLUSTER, [proposal(2, 1, b"a")].into_iter().collect(), &client_signer(1));
    assert!(ring.verify(&[impersonation.claim(CLUSTER)]).is_err(), "one client impersonates another");
}

/// The receiver computes the hash, so a sender cannot attach the hash of other requests.
#[test]
fn bundle_round_trips_and_hash_covers_content() {
    let sent = bundle([proposal(1, 1, b"a"), proposal(1, 2, b"b")]);
    let bytes = postcard::to_allocvec(&sent).expect("a bundle encodes");
    let received: Bundle = postcard::from_bytes(&bytes).expect("a bundle decodes");
    assert_eq!(received, sent);
    let variations = [
        bundle([proposal(1, 1, b"a"), proposal(1, 2, b"c")]),
        bundle([proposal(1, 1, b"a"), proposal(1, 3, b"b")]),
        bundle([proposal(1, 2, b"b"), proposal(1, 1, b"a")]),
        bundle([proposal(1, 1, b"ab")]),
    ];
    assert!(variations.iter().all(|variation| variation.hash() != sent.hash()));
}

#[test]
fn bundle_requires_one_client_and_increasing_numbers() {
    assert!(bundle([proposal(1, 1, b"a"), proposal(1, 5, b"b")]).is_well_formed());
    for malformed in [
        bundle([]),
        bundle([proposal(0, 1, b"a")]),
        bundle([proposal(1, 1, b"a"), proposal(2, 2, b"b")]),
        bundle([proposal(1, 2, b"a"), proposal(1, 2, b"b")]),
        bundle([proposal(1, 2, b"a"), proposal(1, 1, b"b")]),
    ] {
        assert!(!malformed.is_well_formed(), "{malformed:?}");
    }
}

#[test]
fn batch_expands_to_commands_tick_or_nothing() {
    let first_bundle = Arc::new(bundle([proposal(1, 1, b"a"), proposal(1, 2, b"b")]));
    let batch = Batch::new(Some(WallTime(9)), vec![first_bundle, Arc::new(bundle([proposal(1, 3, b"c")]))]);
    let entries = batch.entries(LogIndex(4), Term(2));
    let fields: Vec<_> = entries.iter().map(|entry| (entry.index.0, entry.number.0, entry.log_time.0)).collect();
    assert_eq!((batch.len(), fields), (3, vec![(5, 1, 9), (6, 2, 9), (7, 3, 9)]));

    let tick = Batch::new(Some(WallTime(9)), Vec::new()).entries(LogIndex(4), Term(2));
    assert_eq!(tick.iter().map(|entry| (entry.index.0, entry.kind)).collect::<Vec<_>>(), [(5, EntryKind::Tick)]);
    assert!(Batch::null().is_null() && Batch::null().entries(LogIndex(4), Term(2)).is_empty());
}

#[test]
fn batch_hash_covers_requests_order_and_time() {
    let first = || Arc::new(bundle([proposal(1, 1, b"a")]));
    let second = || Arc::new(bundle([proposal(1, 2, b"b")]));
    let batches = [
        Batch::null(),
        Batch::new(Some(WallTime(0)), Vec::new()),
        Batch::new(Some(WallTime(1)), Vec::new()),
        Batch::new(Some(WallTime(1)), vec![first(), second()]),
        Batch::new(Some(WallTime(1)), vec![second(), first()]),
        Batch::new(Some(WallTime(2)), vec![first(), second()]),
        Batch::new(Some(WallTime(1)), vec![first()]),
    ];

    let mut hashes: Vec<Hash256> = batches.iter().map(Batch::hash).collect();
    hashes.sort();
    hashes.dedup();
    assert_eq!(hashes.len(), batches.len());
    assert!(!Batch::new(None, vec![first()]).is_well_formed(), "a batch without a timestamp");
}

const TOLERANCE: Tolerance = Tolerance { clocks: TimeDelta(100), jump: TimeDelta(1_000) };

#[test]
fn timestamp_must_be_near_clock_and_monotonic() {
    let accepts = |clock, previous, stamp| {
        TOLERANCE.accepts(WallTime(clock), TimeDelta(0), Some(WallTime(previous)), WallTime(stamp))
    };
    assert!(accepts(5_000, 4_950, 5_100), "at the upper bound");
    assert!(accepts(5_000, 4_950, 4_950), "equal to the previous timestamp");
    assert!(!accepts(5_000, 4_950, 5_101), "too far ahead");
    assert!(!accepts(5_000, 4_950, 4_949), "before the previous timestamp");
    assert!(!accepts(5_000, 4_000, 4_899), "too far behind");
}

#[test]
fn log_time_waits_if_ahead_and_jumps_if_behind() {
    let accepts = |clock, previous, stamp| {
        TOLERANCE.accepts(WallTime(clock), TimeDelta(0), Some(WallTime(previous)), WallTime(stamp))
    };

    // Log time is ahead of the clock, so it must stay where it is.
    assert!(accepts(5_000, 5_101, 5_101));
    assert!(!accepts(5_000, 5_101, 5_102));

    // Log time is behind, so it may advance by exactly one jump, or to the clock.
    assert!(accepts(5_000, 3_000, 4_000));
    assert!(accepts(5_000, 3_000, 4_950));
    assert!(!accepts(5_000, 3_000, 3_999));
    assert_eq!(TOLERANCE.stamp(WallTime(5_000), WallTime(3_000)), WallTime(5_000));
}

#[test]
fn timeout_extends_tolerance_only_into_the_past() {
    for previous in [None, Some(WallTime(1_000))] {
        let accepts = |stamp| TOLERANCE.accepts(WallTime(5_000), TimeDelta(500), previous, WallTime(stamp));
        assert_eq!([4_399, 4_400, 5_100, 5_101].map(accepts), [false, true, true, false]);
    }
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(256))]

    #[test]
    fn honest_node_accepts_its_own_timestamp(clock in 10_000u64..20_000, previous in 0u64..30_000) {
        let stamp = TOLERANCE.stamp(WallTime(clock), WallTime(previous));
        prop_assert!(TOLERANCE.accepts(WallTime(clock), TimeDelta(0), Some(WallTime(previous)), stamp));
    }

    /// If clocks are within Δ of each other, honest nodes accept each other's timestamps. Log time is more than Δ old,
    /// because near that edge one of two clocks may see it as ahead and the other not yet.
    #[test]
    fn honest_nodes_accept_each_others_timestamps(clock in 10_000u64..20_000, skew in 0u64..=100, age in 101u64..3_000) {
        let previous = WallTime(clock - age);
        let stamp = TOLERANCE.stamp(WallTime(clock), previous);
        for other_clock in [clock - skew, clock + skew] {
            prop_assert!(TOLERANCE.accepts(WallTime(other_clock), TimeDelta(0), Some(previous), stamp));
        }
    }

    /// Log time never decreases and never advances more than Δ beyond the clock.
    #[test]
    fn timestamps_out_of_bounds_are_rejected(
        clock in 10_000u64..12_000, previous in 10_000u64..12_000, excess in 1u64..2_000, timeout in 0u64..4_000,
    ) {
        let latest = previous.max(clock + TOLERANCE.clocks.0);
        for stamp in [previous - excess, previous - 1, latest + 1, latest + excess].map(WallTime) {
            prop_assert!(!TOLERANCE.accepts(WallTime(clock), TimeDelta(timeout), Some(WallTime(previous)), stamp));
        }
    }
}

fn reply(by: u32, index: u64, result: &'static [u8]) -> Reply {
    Reply {
        by: NodeId(by),
        view: Term(3),
        client: ClientId(1),
        number: RequestNumber(1),
        index: LogIndex(index),
        batch: Hash256::ZERO,
        result: Bytes::from_static(result),
        signature: Signature([0; 64]),
    }
}

/// PBFT §4.1: the client waits for f+1 replies with valid signatures from different replicas and the same result.
#[test]
fn client_requires_matching_replies_from_distinct_replicas() {
    const NEEDED: u32 = 2; // f+1 of four replicas
    let mut replies = ReplyQuorum::default();
    assert_eq!(replies.add(reply(1, 4, b"x"), NEEDED), None);
    assert_eq!(replies.add(reply(1, 4, b"x"), NEEDED), None, "the same replica again");
    assert_eq!(replies.add(reply(2, 4, b"y"), NEEDED), None, "another result");
    assert_eq!(replies.add(reply(3, 5, b"x"), NEEDED), None, "another sequence number");
    assert_eq!(
        replies.add(reply(4, 4, b"x"), NEEDED).map(|reply| reply.result.clone()),
        Some(Bytes::from_static(b"x"))
    );
}

#[test]
fn reply_signature_covers_all_fields() {
    let replica = Ed25519Signer::new(Identity::Node(NodeId(1)), [7; 32]);
    let ring = key_ring([Ed25519Signer::new(Identity::Node(NodeId(1)), [7; 32])]);
    let signed = reply(1, 4, b"x").signed(CLUSTER, &replica);
    assert!(ring.verify(&[signed.claim(CLUSTER)]).is_ok());
    for changed in [
        Reply { view: Term(4), ..signed.clone() },
        Reply { client: ClientId(2), ..signed.clone() },
        Reply { number: RequestNumber(2), ..signed.clone() },
        Reply { index: LogIndex(5), ..signed.clone() },
        Reply { batch: Hash256::of(b"other"), ..signed.clone() },
        Reply { result: Bytes::from_static(b"y"), ..signed.clone() },
    ] {
        assert!(ring.verify(&[changed.claim(CLUSTER)]).is_err(), "{changed:?}");
    }
    assert!(ring.verify(&[signed.claim(CLUSTER + 1)]).is_err(), "another cluster");
}

fn blank_signatures(voters: &[u32]) -> impl Iterator<Item = (NodeId, Signature)> {
    voters.iter().map(|voter| (NodeId(*voter), Signature([0; 64])))
}

/// A duplicate signer counts only once.
#[test]
fn certificate_ignores_duplicates_and_non_members() {
    let quorum = ByzantineQuorum::new(&[1, 2, 3, 4].map(NodeId), false);
    assert!(Certificate::from_signatures(blank_signatures(&[4, 2, 2, 1]), 3).is_quorum(&quorum));
    assert!(!Certificate::from_signatures(blank_signatures(&[2, 2, 1]), 3).is_quorum(&quorum), "two voters");
    assert!(!Certificate::from_signatures(blank_signatures(&[1, 2, 9]), 3).is_quorum(&quorum), "a non-member");
    let repeated_signatures: Vec<(NodeId, Signature)> = blank_signatures(&[1, 2, 2]).collect();
    let with_duplicate: Certificate =
        postcard::from_bytes(&postcard::to_allocvec(&repeated_signatures).expect("written")).expect("read");
    assert!(!with_duplicate.is_quorum(&quorum), "a certificate with a duplicate signer");
}

#[test]
fn certificate_yields_one_signature_check_per_voter() {
    let domain = Domain { cluster: CLUSTER, configuration: 0, instance: 0, family: Family::Pbft };
    let mut claims = Vec::new();
    let statement = |voter: NodeId| Statement::new(&domain, 9).number(u64::from(voter.0));
    Certificate::from_signatures(blank_signatures(&[3, 1, 2]), 3).claims(statement, &mut claims);
    let actual: Vec<_> = claims.iter().map(|claim| (claim.by, claim.statement.clone())).collect();
    let expected = [1, 2, 3].map(|id| (Identity::Node(NodeId(id)), statement(NodeId(id))));
    assert_eq!(actual, expected);
}
