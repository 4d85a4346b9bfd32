//! Tests of how committed evidence changes the state, and that invalid evidence changes nothing.

use quorumscope_base::crypto::{Domain, Family, Hash256, Identity, Signer as _};
use quorumscope_base::testing::TestSigner;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::evidence::{Attestation, Offence, SignedAttestation};
use quorumscope_bft::request::client_of;
use quorumscope_bft::signed::pbft::VoteTarget;

use super::*;
use crate::machine::cluster::{ClusterMachine, Command, SLASHED};
use crate::machine::kv::KeyValue;

/// Builds evidence that `culprit` committed two values, derived from `bytes`, at the same sequence number.
fn two_commits(culprit: u32, bytes: [u8; 2]) -> Evidence {
    let domain = Domain { cluster: 1, configuration: 0, instance: 4, family: Family::Pbft };
    let [one, other] = bytes.map(|byte| {
        let attestation =
            Attestation::Commit(VoteTarget { view: Term(1), sequence: Sequence(2), hash: Hash256([byte; 32]) });
        let signature = TestSigner(Identity::Node(NodeId(culprit))).sign(&attestation.statement(&domain));
        SignedAttestation { attestation, signature }
    });
    Evidence::of(NodeId(culprit), &domain, one, Some(other)).expect("a contradiction")
}

fn decide<S: RawStateMachine>(
    sessions: &mut Sessions<S>,
    index: u64,
    client: ClientId,
    payload: &[u8],
) -> SessionResponse {
    sessions.apply(LogIndex(index), WallTime(index), client, RequestNumber(index), payload)
}

fn of_a_node(node: u32) -> ClientId {
    client_of(NodeId(node))
}

#[test]
fn first_evidence_convicts_and_second_is_ignored() {
    let mut sessions = Sessions::<KeyValue>::default();
    let first = two_commits(1, [1, 2]);
    decide(&mut sessions, 1, of_a_node(2), &submission::payload(&first));
    let verdict = Conviction { culprit: NodeId(1), offence: Offence::TwoValues, evidence: first.hash(), instance: 4 };
    assert_eq!(sessions.convicted(), [verdict]);
    let before = sessions.digest();
    decide(&mut sessions, 1, of_a_node(3), &submission::payload(&two_commits(1, [3, 4])));
    assert_eq!((sessions.convicted().len(), sessions.digest()), (1, before));
    decide(&mut sessions, 1, of_a_node(3), &submission::payload(&two_commits(2, [3, 4])));
    assert_eq!(sessions.convicted().len(), 2, "new evidence takes effect");
    assert_ne!(sessions.digest(), before, "convictions are part of the digest");
}

#[test]
fn restored_cluster_drops_convictions() {
    use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
    let mut sessions = Sessions::<KeyValue>::default();
    decide(&mut sessions, 1, of_a_node(2), &submission::payload(&two_commits(1, [1, 2])));
    assert_eq!(sessions.convicted().len(), 1);
    let (index, membership) = (LogIndex(1), quorumscope_base::membership::Membership::of(vec![NodeId(1)]));
    let (term, log_time, digest) = (Term(1), WallTime(1), sessions.snapshot_digest());
    let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
    let (_, data) =
        crate::machine::kv::restored(&Snapshot { meta, data: sessions.snapshot().into() }, index, 0, TimeDelta(0))
            .expect("a state");
    sessions.restore(&data).expect("a state");
    assert_eq!(sessions.convicted(), []);
}

#[test]
fn invalid_evidence_leaves_state_unchanged() {
    let mut sessions = Sessions::<KeyValue>::default();
    let before = sessions.digest();
    let sound = submission::payload(&two_commits(1, [1, 2]));
    // The request comes from a client instead of a node.
    assert_eq!(decide(&mut sessions, 1, ClientId(7), &sound), SessionResponse::Malformed);
    // The payload is not evidence, or has trailing bytes.
    assert_eq!(decide(&mut sessions, 1, of_a_node(2), b"evidence"), SessionResponse::Malformed);
    assert_eq!(decide(&mut sessions, 1, of_a_node(2), &[&sound[..], b"!"].concat()), SessionResponse::Malformed);
    // The attestations are in non-canonical order.
    let bytes = two_commits(1, [1, 2]).encode();
    let mut turned = bytes.to_vec();
    let at = turned.windows(32).position(|window| window == [1; 32]).expect("the first value");
    turned[at..at + 32].fill(3);
    let turned = [b"evidence", &turned[..]].concat();
    assert_eq!(decide(&mut sessions, 1, of_a_node(2), &turned), SessionResponse::Malformed);
    assert_eq!((sessions.convicted(), sessions.digest()), (&[][..], before));
}

#[test]
fn snapshot_round_trips_with_and_without_convictions() {
    let mut sessions = Sessions::<KeyValue>::default();
    let none = sessions.snapshot();
    decide(&mut sessions, 1, of_a_node(2), &submission::payload(&two_commits(1, [1, 2])));
    for whole in [sessions.clone(), sessions.project(&[5, 9])] {
        let mut restored = Sessions::<KeyValue>::default();
        restored.restore(&whole.snapshot()).expect("a state");
        assert_eq!(restored.convicted(), whole.convicted());
        assert_eq!(restored.subscription(), whole.subscription());
        assert_eq!(restored.snapshot_digest(), whole.snapshot_digest());
    }
    let mut restored = sessions.clone();
    restored.restore(&none).expect("a state");
    assert_eq!((restored.convicted(), restored.snapshot()), (&[][..], none));
}

#[test]
fn conviction_quarantines_and_slashes_node() {
    let mut sessions = Sessions::<ClusterMachine>::default();
    let join: Command = "join node n1 zone-a 8".parse().expect("a command");
    sessions.machine.apply(LogIndex(1), WallTime(0), &join.encode());
    let evidence = two_commits(1, [1, 2]);
    decide(&mut sessions, 1, of_a_node(2), &submission::payload(&evidence));
    decide(&mut sessions, 1, of_a_node(3), &submission::payload(&two_commits(1, [3, 4])));
    decide(&mut sessions, 1, of_a_node(2), &submission::payload(&two_commits(2, [1, 2])));
    let node = sessions.machine().lookup("node/n1");
    assert_eq!(node, Some(format!("zone-a 0/8 slashed {SLASHED} quarantined two-values")));
    let name = evidence.verified().expect("a verdict").name();
    assert_eq!(sessions.machine().lookup(&format!("evidence/{name}")), Some(format!("n1 {SLASHED}")));
    assert_eq!((sessions.machine().lookup("node/n2"), sessions.convicted().len()), (None, 2), "n2 is not registered");
}
