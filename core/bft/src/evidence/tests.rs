//! Tests that conflicting attestations convict their signer, and that a third party cannot frame an honest node.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use quorumscope_base::crypto::{Domain, Family, Hash256, Identity, InvalidSignature, Signature, Signer as _};
use quorumscope_base::testing::{CLUSTER, TestRing, TestSigner};
use quorumscope_base::types::{NodeId, Sequence, Term};
use strum::VariantArray as _;

use super::{
    Attestation, Evidence, InvalidEvidence, NewViewSummary, Offence, PreparedState, SignedAttestation,
    ViewChangeSummary, Watch, offence,
};
use crate::signed::hotstuff::{BlockId, Header, QuorumCertificate};
use crate::signed::hybrid::Mark;
use crate::signed::pbft::{Value, VoteTarget};

fn domain(family: Family) -> Domain {
    Domain { cluster: CLUSTER, configuration: 2, instance: 3, family }
}

fn signed(attestation: Attestation) -> SignedAttestation {
    let statement = attestation.statement(&domain(attestation.family()));
    SignedAttestation { attestation, signature: TestSigner(Identity::Node(NodeId(1))).sign(&statement) }
}

fn build_evidence(first: Attestation, second: Option<Attestation>) -> Option<Evidence> {
    Evidence::from_attestations(NodeId(1), &domain(first.family()), signed(first), second.map(signed))
}

fn proven_offence(first: Attestation, second: Attestation) -> Option<Offence> {
    let proof = build_evidence(first.clone(), Some(second.clone()));
    assert_eq!(proof, build_evidence(second, Some(first)), "the order makes no difference");
    proof.map(|evidence| evidence.judge(CLUSTER, &TestRing).expect("signed").offence)
}

fn filled_hash(byte: u8) -> Hash256 {
    Hash256([byte; 32])
}

/// The target of a PBFT vote. Different values of `value` give different hashes.
fn target(view: u64, sequence: u64, value: u8) -> VoteTarget {
    VoteTarget { view: Term(view), sequence: Sequence(sequence), hash: filled_hash(value) }
}

fn prepared_state(low: u64, prepared: &[VoteTarget]) -> PreparedState {
    let snapshot = if low == 0 { Hash256::ZERO } else { filled_hash(200) };
    PreparedState { low: Sequence(low), snapshot, prepared: prepared.to_vec() }
}

/// A view change to `view` by a replica whose stable checkpoint is at the sequence number `low`.
fn view_change(view: u64, low: u64, prepared: &[VoteTarget]) -> Attestation {
    let known = prepared_state(low, prepared);
    Attestation::ViewChange(Box::new(ViewChangeSummary { view: Term(view), replica: NodeId(1), known }))
}

fn short_new_view(view: u64, content: u8) -> Attestation {
    Attestation::Began { view: Term(view), content: filled_hash(content) }
}

fn block(view: u64, name: u8) -> BlockId {
    BlockId { view: Term(view), block: filled_hash(name) }
}

/// A HotStuff vote for a block of `view` that carries a QC of the view `justify`.
fn vote_for(view: u64, justify: u64) -> Attestation {
    let justify = QuorumCertificate { view: Term(justify), block: filled_hash(9), ..QuorumCertificate::default() };
    Attestation::VoteFor(Box::new(Header { view: Term(view), justify: Arc::new(justify), batch: filled_hash(8) }))
}

fn mark(term: u64, sequence: u64, history: u8) -> Mark {
    Mark { term: Term(term), sequence: Sequence(sequence), hash: filled_hash(history) }
}

fn acknowledged(mark: Mark, named: Option<Mark>) -> Attestation {
    Attestation::Acknowledged { mark, named }
}

fn voted_in(term: u64, prepared: Option<Mark>) -> Attestation {
    Attestation::VotedIn { term: Term(term), prepared }
}

fn stopped(prepared: Option<Mark>) -> Attestation {
    Attestation::Stopped { replica: NodeId(1), stable: Default::default(), prepared }
}

/// Covers the offences of the two-round protocol (docs/reference/hybrid.md, sections 1, 2 and 4).
#[test]
fn rounds_convict_equivocation_and_hidden_certificate() {
    let acknowledgement = acknowledged(mark(2, 7, 1), Some(mark(2, 6, 1)));

    // An honest replica may sign these after the acknowledgement.
    for honest in [voted_in(3, Some(mark(2, 6, 1))), voted_in(4, Some(mark(3, 1, 1))), voted_in(2, None)] {
        assert_eq!(proven_offence(acknowledgement.clone(), honest), None);
    }
    assert_eq!(proven_offence(acknowledgement.clone(), stopped(Some(mark(2, 6, 1)))), None);
    assert_eq!(proven_offence(acknowledgement.clone(), acknowledged(mark(3, 7, 2), None)), None, "another term");
    assert_eq!(
        proven_offence(acknowledgement.clone(), acknowledged(mark(2, 8, 2), None)),
        None,
        "another sequence number"
    );
    let voted_again = proven_offence(voted_in(3, None), voted_in(3, Some(mark(2, 6, 1))));
    assert_eq!(voted_again, None, "it may have learned of a certificate since");

    // These report a lower certificate than the acknowledgement did.
    assert_eq!(proven_offence(acknowledgement.clone(), voted_in(3, None)), Some(Offence::HidHistory));
    assert_eq!(proven_offence(acknowledgement, stopped(Some(mark(2, 5, 1)))), Some(Offence::HidHistory));
}

/// A HotStuff timeout by a replica whose highest QC is of the view `high`.
fn timeout(view: u64, high: u64) -> Attestation {
    Attestation::Timeout { view: Term(view), high: Term(high) }
}

#[test]
fn conflicting_values_convict_in_any_phase() {
    let phases: [fn(VoteTarget) -> Attestation; 3] =
        [Attestation::PrePrepare, Attestation::Prepare, Attestation::Commit];
    for first in phases {
        for second in phases {
            assert_eq!(proven_offence(first(target(3, 7, 1)), second(target(3, 7, 2))), Some(Offence::TwoValues));
            for compatible in [target(3, 7, 1), target(4, 7, 2), target(3, 8, 2)] {
                assert_eq!(proven_offence(first(target(3, 7, 1)), second(compatible)), None);
            }
        }
    }
}

/// After a commit for (v, n), a later view change must contain a prepare certificate for n from a view ≥ v, or a
/// checkpoint ≥ n.
#[test]
fn view_change_hiding_committed_value_convicts() {
    let commit = || Attestation::Commit(target(3, 7, 1));
    for hiding in [
        view_change(4, 0, &[]),
        view_change(9, 6, &[target(3, 8, 1)]),
        view_change(4, 6, &[target(2, 7, 1)]),
        view_change(4, 6, &[target(3, 7, 2)]),
    ] {
        assert_eq!(proven_offence(commit(), hiding), Some(Offence::HidPrepared));
    }

    for honest in [
        view_change(3, 0, &[]),
        view_change(2, 0, &[]),
        view_change(4, 7, &[]),
        view_change(4, 8, &[]),
        view_change(4, 0, &[target(1, 2, 9), target(3, 7, 1)]),
        view_change(9, 6, &[target(8, 7, 2)]),
    ] {
        assert_eq!(proven_offence(commit(), honest), None);
    }
    assert_eq!(
        proven_offence(Attestation::Prepare(target(3, 7, 1)), view_change(4, 0, &[])),
        None,
        "an unprepared batch need not be reported"
    );
    assert_eq!(
        proven_offence(view_change(4, 0, &[]), view_change(4, 8, &[])),
        None,
        "it may have restarted in between"
    );
}

#[test]
fn unfounded_or_conflicting_new_view_convicts_primary() {
    let changes = || {
        vec![
            (NodeId(1), prepared_state(0, &[target(1, 1, 1), target(2, 4, 1)])),
            (NodeId(2), prepared_state(2, &[target(3, 4, 2), target(1, 5, 5)])),
            (NodeId(3), prepared_state(0, &[])),
        ]
    };
    let new_view = |assigned: &[(u64, Hash256)]| {
        let assigned = assigned.iter().map(|(sequence, hash)| (Sequence(*sequence), *hash)).collect();
        Attestation::NewView(Box::new(NewViewSummary { view: Term(4), changes: changes(), assigned }))
    };
    let null = Value::null().hash();
    let justified = [(3, null), (4, filled_hash(2)), (5, filled_hash(5))];
    assert_eq!(build_evidence(new_view(&justified), None), None);

    let unjustified: [&[(u64, Hash256)]; 4] = [
        &[],
        &justified[..2],
        &[(3, null), (4, filled_hash(1)), (5, filled_hash(5))],
        &[(3, filled_hash(1)), (4, filled_hash(2)), (5, filled_hash(5))],
    ];
    for assigned in unjustified {
        let proof = build_evidence(new_view(assigned), None).expect("the new view is unjustified");
        assert_eq!(proof.judge(CLUSTER, &TestRing).map(|verdict| verdict.offence), Ok(Offence::UnfoundedNewView));
        assert_eq!(proof.claims(CLUSTER).len(), 1);
    }

    assert_eq!(proven_offence(short_new_view(4, 1), short_new_view(4, 2)), Some(Offence::TwoNewViews));
    assert_eq!(proven_offence(short_new_view(4, 1), short_new_view(5, 2)), None);
    assert_eq!(proven_offence(short_new_view(4, 1), short_new_view(4, 1)), None);
}

/// Checking evidence examines at most [`super::MAX_WINDOW`] sequence numbers per view change, for any input.
#[test]
fn new_view_outside_any_window_is_not_evidence() {
    for prepared in [target(1, u64::MAX - 1, 1), target(1, super::MAX_WINDOW + 8, 1), target(1, 3, 1)] {
        let known = PreparedState { low: Sequence(7), snapshot: filled_hash(1), prepared: vec![prepared] };
        let new_view = NewViewSummary { view: Term(2), changes: vec![(NodeId(1), known)], assigned: Vec::new() };
        assert_eq!(build_evidence(Attestation::NewView(Box::new(new_view)), None), None);
    }
}

#[test]
fn two_blocks_in_one_view_convict_signer() {
    let roles: [fn(BlockId) -> Attestation; 2] = [Attestation::Proposal, Attestation::Vote];
    for first in roles {
        for second in roles {
            assert_eq!(proven_offence(first(block(3, 1)), second(block(3, 2))), Some(Offence::TwoBlocks));
            assert_eq!(proven_offence(first(block(3, 1)), second(block(3, 1))), None);
            assert_eq!(proven_offence(first(block(3, 1)), second(block(4, 2))), None);
        }
    }
}

#[test]
fn timeout_hiding_known_qc_convicts() {
    for hidden in [timeout(5, 3), timeout(9, 0)] {
        assert_eq!(proven_offence(vote_for(5, 4), hidden), Some(Offence::HidCertificate));
    }
    for honest in [timeout(5, 4), timeout(6, 5), timeout(4, 3)] {
        assert_eq!(proven_offence(vote_for(5, 4), honest), None);
    }
    assert_eq!(proven_offence(timeout(5, 3), timeout(5, 4)), None, "it may have learned of a certificate since");
    assert_eq!(proven_offence(Attestation::Vote(block(5, 1)), timeout(5, 4)), None, "a timeout may follow a vote");
}

/// Altering a signed attestation, or attributing it to another node or domain, never leads to a conviction.
#[test]
fn tampered_evidence_is_rejected_as_forged() {
    let first = signed(Attestation::Prepare(target(3, 7, 1)));
    let second = signed(Attestation::Prepare(target(3, 7, 2)));
    let pbft = domain(Family::Pbft);
    let judge = |evidence: Option<Evidence>| evidence.expect("a contradiction").judge(CLUSTER, &TestRing);
    let forged = |node| Err(InvalidEvidence::Forged(InvalidSignature { by: Identity::Node(NodeId(node)) }));
    assert!(judge(Evidence::from_attestations(NodeId(1), &pbft, first.clone(), Some(second.clone()))).is_ok());

    // The signature of one attestation is attached to another.
    for changed in [
        Attestation::Prepare(target(3, 7, 9)),
        Attestation::Commit(target(3, 7, 2)),
        Attestation::PrePrepare(target(3, 7, 2)),
    ] {
        let changed = SignedAttestation { attestation: changed, ..second.clone() };
        assert_eq!(judge(Evidence::from_attestations(NodeId(1), &pbft, first.clone(), Some(changed))), forged(1));
    }

    // The attestations are attributed to another node, domain or cluster.
    assert_eq!(
        judge(Evidence::from_attestations(NodeId(2), &pbft, first.clone(), Some(second.clone()))),
        forged(2),
        "wrong signer"
    );
    for other_domain in [Domain { configuration: 0, ..pbft }, Domain { instance: 4, ..pbft }] {
        assert_eq!(
            judge(Evidence::from_attestations(NodeId(1), &other_domain, first.clone(), Some(second.clone()))),
            forged(1)
        );
    }
    let valid = Evidence::from_attestations(NodeId(1), &pbft, first, Some(second)).expect("a contradiction");
    assert_eq!(valid.judge(CLUSTER + 1, &TestRing), forged(1), "another cluster");
}

#[test]
fn view_change_of_other_replica_is_not_evidence() {
    let Attestation::ViewChange(mut foreign_change) = view_change(4, 0, &[]) else { panic!("a view change") };
    foreign_change.replica = NodeId(2);
    assert_eq!(
        build_evidence(Attestation::Commit(target(3, 7, 1)), Some(Attestation::ViewChange(foreign_change))),
        None
    );
}

#[test]
fn evidence_encoding_is_canonical() {
    let proof =
        build_evidence(Attestation::Vote(block(3, 1)), Some(Attestation::Vote(block(3, 2)))).expect("two votes");
    let bytes = proof.encode();
    assert!(bytes.len() < 300, "{}", bytes.len());
    assert_eq!(Evidence::decode(&bytes), Ok(proof.clone()));
    assert_eq!(proof.hash(), Hash256::of(&bytes));

    let swapped = Evidence {
        first: proof.second.clone().expect("two statements"),
        second: Some(proof.first.clone()),
        ..proof.clone()
    };
    assert_eq!(swapped.judge(CLUSTER, &TestRing), Err(InvalidEvidence::Malformed));
    assert_eq!(Evidence::decode(&[&bytes[..], &[0]].concat()), Err(InvalidEvidence::Malformed), "trailing bytes");
    // Encode the first number, 1, as a non-canonical two-byte varint.
    assert_eq!(Evidence::decode(&[&[0x81, 0], &bytes[1..]].concat()), Err(InvalidEvidence::Malformed), "not canonical");
    assert_eq!(Evidence::decode(&vec![0; super::MAX_BYTES + 1]), Err(InvalidEvidence::Malformed));
}

#[test]
fn flood_evicts_only_senders_own_statements() {
    let mut watch = Watch::new(domain(Family::Pbft), 8);
    assert_eq!(watch.record(NodeId(2), signed(Attestation::Prepare(target(1, 1, 1)))), None);
    for sequence in 1..1_000 {
        assert_eq!(watch.record(NodeId(1), signed(Attestation::Prepare(target(1, sequence, 1)))), None);
        assert!(watch.len() <= 9);
    }
    assert!(watch.record(NodeId(2), signed(Attestation::Commit(target(1, 1, 2)))).is_some());
    assert_eq!(
        watch.record(NodeId(1), signed(Attestation::Commit(target(1, 1, 2)))),
        None,
        "the statement was evicted"
    );
    assert!(watch.record(NodeId(1), signed(Attestation::Commit(target(1, 999, 2)))).is_some());
    assert_eq!(watch.record(NodeId(1), signed(Attestation::Commit(target(1, 999, 2)))), None, "once");
}

#[test]
fn watch_detects_every_offence_in_either_order() {
    let known = PreparedState { prepared: vec![target(1, 1, 1)], ..PreparedState::default() };
    let new_view = NewViewSummary { view: Term(2), changes: vec![(NodeId(1), known)], assigned: Vec::new() };
    let Attestation::VoteFor(header) = vote_for(5, 4) else { panic!("a vote") };
    let short_vote = Attestation::Vote(BlockId { view: Term(5), block: header.hash() });
    let pairs = [
        (Offence::TwoValues, Attestation::Prepare(target(3, 7, 1)), Attestation::Commit(target(3, 7, 2))),
        (Offence::HidPrepared, Attestation::Commit(target(3, 7, 1)), view_change(4, 0, &[])),
        (Offence::TwoNewViews, short_new_view(1, 1), short_new_view(1, 2)),
        (Offence::TwoBlocks, Attestation::Vote(block(3, 1)), Attestation::Proposal(block(3, 2))),
        (Offence::HidCertificate, short_vote, timeout(6, 3)),
        (Offence::UnfoundedNewView, Attestation::NewView(Box::new(new_view)), Attestation::Prepare(target(3, 7, 1))),
        (Offence::TwoHistories, acknowledged(mark(2, 7, 1), None), acknowledged(mark(2, 7, 2), None)),
        (Offence::HidHistory, acknowledged(mark(2, 7, 1), Some(mark(2, 6, 1))), voted_in(3, Some(mark(2, 5, 1)))),
        (Offence::HidHistory, acknowledged(mark(2, 7, 1), Some(mark(2, 6, 1))), stopped(None)),
        (Offence::TwoStops, stopped(None), stopped(Some(mark(2, 5, 1)))),
    ];

    let mut detected = BTreeSet::new();
    for (offence, first, second) in pairs {
        for attestations in [[&first, &second], [&second, &first]] {
            let mut watch = Watch::new(domain(first.family()), 8);
            watch.record_header((*header).clone());
            let evidence =
                attestations.into_iter().find_map(|attestation| watch.record(NodeId(1), signed(attestation.clone())));
            let verdict = evidence.expect("the offence is detected").judge(CLUSTER, &TestRing).expect("signed");
            assert_eq!(verdict.offence, offence);
            detected.insert(offence);
        }
    }
    assert_eq!(detected, Offence::VARIANTS.iter().copied().collect());
}

fn any_target() -> impl Strategy<Value = VoteTarget> {
    (0..3u64, 1..4u64, 0..3u8).prop_map(|(view, sequence, value)| target(view, sequence, value))
}

fn any_attestation() -> impl Strategy<Value = Attestation> {
    let known = || {
        (0..3u64, proptest::collection::vec(any_target(), 0..3))
            .prop_map(|(low, prepared)| prepared_state(low, &prepared))
    };
    let assigned = proptest::collection::vec((1..4u64, 0..3u8), 0..3);
    let new_view = (1..3u64, proptest::collection::vec(known(), 0..3), assigned).prop_map(|(view, known, assigned)| {
        NewViewSummary {
            view: Term(view),
            changes: (1..).map(NodeId).zip(known).collect(),
            assigned: assigned.into_iter().map(|(sequence, value)| (Sequence(sequence), filled_hash(value))).collect(),
        }
    });
    let any_block = || (1..4u64, 0..3u8).prop_map(|(view, name)| block(view, name));
    prop_oneof![
        any_target().prop_map(Attestation::PrePrepare),
        any_target().prop_map(Attestation::Prepare),
        any_target().prop_map(Attestation::Commit),
        (1..4u64, known()).prop_map(|(view, known)| {
            Attestation::ViewChange(Box::new(ViewChangeSummary { view: Term(view), replica: NodeId(1), known }))
        }),
        new_view.prop_map(|new_view| Attestation::NewView(Box::new(new_view))),
        (1..3u64, 0..3u8).prop_map(|(view, content)| short_new_view(view, content)),
        any_block().prop_map(Attestation::Proposal),
        any_block().prop_map(Attestation::Vote),
        (1..5u64, 0..4u64).prop_map(|(view, justify)| vote_for(view, justify)),
        (1..5u64, 0..4u64).prop_map(|(view, high)| timeout(view, high)),
    ]
}

/// Two attestations that together prove an offence, of each kind that needs two.
fn any_conflict() -> impl Strategy<Value = (Attestation, Attestation)> {
    (2..300u64, 1..300u64, any::<u8>()).prop_flat_map(|(view, sequence, value)| {
        let value_target = target(view, sequence, value);
        let rival = target(view, sequence, !value);
        let history = mark(view, sequence, value);
        prop::sample::select(vec![
            (Attestation::PrePrepare(value_target), Attestation::PrePrepare(rival)),
            (Attestation::Prepare(value_target), Attestation::Commit(rival)),
            (Attestation::Commit(value_target), view_change(view + 1, sequence - 1, &[rival])),
            (short_new_view(view, value), short_new_view(view, !value)),
            (Attestation::Proposal(block(view, value)), Attestation::Vote(block(view, !value))),
            (vote_for(view, view - 1), timeout(view, view - 2)),
            (acknowledged(history, None), acknowledged(mark(view, sequence, !value), None)),
            (acknowledged(history, Some(history)), voted_in(view + 1, None)),
            (stopped(None), stopped(Some(history))),
        ])
    })
}

fn convicts(bytes: &[u8]) -> bool {
    Evidence::decode(bytes).is_ok_and(|evidence| evidence.judge(CLUSTER, &TestRing).is_ok())
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(quorumscope_base::testing::sweep::cases(256)))]
    #[test]
    fn repeated_statement_is_not_an_offence(statement in any_attestation()) {
        prop_assert_eq!(offence::proven_by_pair(&statement, &statement), None);
    }

    #[test]
    fn evidence_is_symmetric_and_round_trips((first, second) in any_conflict()) {
        let proof = build_evidence(first.clone(), Some(second.clone())).expect("the attestations conflict");
        prop_assert_eq!(build_evidence(second, Some(first)), Some(proof.clone()));
        prop_assert!(convicts(&proof.encode()));
        prop_assert_eq!(Evidence::decode(&proof.encode()), Ok(proof));
    }

    #[test]
    fn tampered_evidence_never_convicts((first, second) in any_conflict(), position: prop::sample::Index) {
        let mut bytes = build_evidence(first, Some(second)).expect("the attestations conflict").encode().to_vec();
        *position.get_mut(&mut bytes) ^= 1;
        prop_assume!(Evidence::decode(&bytes).is_ok());
        prop_assert!(!convicts(&bytes));
    }

    /// The valid prefix takes the decoder past its first fields.
    #[test]
    fn arbitrary_bytes_never_panic_or_convict(
        (first, second) in any_conflict(), cut: prop::sample::Index, tail in prop::collection::vec(any::<u8>(), 0..400),
    ) {
        let valid = build_evidence(first, Some(second)).expect("the attestations conflict").encode();
        let bytes = [&valid[..cut.index(valid.len())], &tail[..]].concat();
        prop_assert_eq!(convicts(&bytes), bytes == valid);
    }
}

#[test]
fn zero_signature_convicts_nobody() {
    let unsigned = |attestation| SignedAttestation { attestation, signature: Signature([0; 64]) };
    let first = unsigned(Attestation::Vote(block(3, 1)));
    let second = unsigned(Attestation::Vote(block(3, 2)));
    let framed =
        Evidence::from_attestations(NodeId(1), &domain(Family::HotStuff), first, Some(second)).expect("two votes");
    assert!(matches!(framed.judge(CLUSTER, &TestRing), Err(InvalidEvidence::Forged(_))));
}
