//! Tests of how committed evidence changes the state, and that invalid evidence changes nothing.

use quorumscope_base::crypto::{Domain, Family, Hash256, Identity, Signer as _};
use quorumscope_base::membership::Membership;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::testing::TestSigner;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::evidence::{Attestation, Offence, SignedAttestation};
use quorumscope_bft::request::client_of;
use quorumscope_bft::signed::pbft::VoteTarget;

use super::*;
use crate::machine::cluster::{CONVICTION_PENALTY, ClusterMachine, Command};
use crate::machine::kv::{self, KeyValue};

/// Builds evidence that `culprit` committed two values, derived from `value_bytes`, at the same sequence number.
fn conflicting_commits(culprit: NodeId, value_bytes: [u8; 2]) -> Evidence {
    let domain = Domain { cluster: 1, configuration: 0, instance: 4, family: Family::Pbft };
    let [first, second] = value_bytes.map(|byte| {
        let attestation =
            Attestation::Commit(VoteTarget { view: Term(1), sequence: Sequence(2), hash: Hash256([byte; 32]) });
        let signature = TestSigner(Identity::Node(culprit)).sign(&attestation.statement(&domain));
        SignedAttestation { attestation, signature }
    });
    Evidence::from_attestations(culprit, &domain, first, Some(second)).expect("a contradiction")
}

/// Applies a request from `client`. Evidence needs no session, so the entry's position does not matter.
fn apply_payload<S: RawStateMachine>(sessions: &mut Sessions<S>, client: ClientId, payload: &[u8]) -> SessionResponse {
    sessions.apply(LogIndex(1), WallTime(1), client, RequestNumber(1), payload)
}

fn submit_evidence<S: RawStateMachine>(sessions: &mut Sessions<S>, submitter: NodeId, evidence: &Evidence) {
    apply_payload(sessions, client_of(submitter), &submission::payload(evidence));
}

#[test]
fn first_evidence_convicts_and_second_is_ignored() {
    let mut sessions = Sessions::<KeyValue>::default();
    let first_evidence = conflicting_commits(NodeId(1), [1, 2]);
    submit_evidence(&mut sessions, NodeId(2), &first_evidence);
    let conviction =
        Conviction { culprit: NodeId(1), offence: Offence::TwoValues, evidence: first_evidence.hash(), instance: 4 };
    assert_eq!(sessions.convictions(), [conviction]);

    let old_digest = sessions.digest();
    submit_evidence(&mut sessions, NodeId(3), &conflicting_commits(NodeId(1), [3, 4]));
    assert_eq!(sessions.convictions().len(), 1);
    assert_eq!(sessions.digest(), old_digest);

    submit_evidence(&mut sessions, NodeId(3), &conflicting_commits(NodeId(2), [3, 4]));
    assert_eq!(sessions.convictions().len(), 2, "new evidence takes effect");
    assert_ne!(sessions.digest(), old_digest, "convictions are part of the digest");
}

#[test]
fn restored_cluster_drops_convictions() {
    let mut sessions = Sessions::<KeyValue>::default();
    submit_evidence(&mut sessions, NodeId(2), &conflicting_commits(NodeId(1), [1, 2]));
    assert_eq!(sessions.convictions().len(), 1);

    let index = LogIndex(1);
    let membership = Membership::from_voters(vec![NodeId(1)]);
    let term = Term(1);
    let log_time = WallTime(1);
    let digest = sessions.snapshot_digest();
    let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
    let backup = Snapshot { meta, data: sessions.snapshot().into() };
    let (_, data) = kv::snapshot_from_backup(&backup, index, 0, TimeDelta(0)).expect("a state");
    sessions.restore(&data).expect("a state");
    assert_eq!(sessions.convictions(), []);
}

#[test]
fn invalid_evidence_leaves_state_unchanged() {
    let mut sessions = Sessions::<KeyValue>::default();
    let old_digest = sessions.digest();
    let valid_payload = submission::payload(&conflicting_commits(NodeId(1), [1, 2]));

    // The request comes from a client instead of a node.
    assert_eq!(apply_payload(&mut sessions, ClientId(7), &valid_payload), SessionResponse::Malformed);

    // The payload is not evidence, or has trailing bytes.
    assert_eq!(apply_payload(&mut sessions, client_of(NodeId(2)), b"evidence"), SessionResponse::Malformed);
    assert_eq!(
        apply_payload(&mut sessions, client_of(NodeId(2)), &[&valid_payload[..], b"!"].concat()),
        SessionResponse::Malformed
    );

    // The attestations are in non-canonical order.
    let bytes = conflicting_commits(NodeId(1), [1, 2]).encode();
    let mut reordered = bytes.to_vec();
    let offset = reordered.windows(32).position(|window| window == [1; 32]).expect("the first value");
    reordered[offset..offset + 32].fill(3);
    let reordered = [b"evidence", &reordered[..]].concat();
    assert_eq!(apply_payload(&mut sessions, client_of(NodeId(2)), &reordered), SessionResponse::Malformed);

    assert_eq!(sessions.convictions(), []);
    assert_eq!(sessions.digest(), old_digest);
}

#[test]
fn snapshot_round_trips_with_and_without_convictions() {
    let mut sessions = Sessions::<KeyValue>::default();
    let unconvicted_snapshot = sessions.snapshot();
    submit_evidence(&mut sessions, NodeId(2), &conflicting_commits(NodeId(1), [1, 2]));
    for state in [sessions.clone(), sessions.project(&[5, 9])] {
        let mut restored = Sessions::<KeyValue>::default();
        restored.restore(&state.snapshot()).expect("a state");
        assert_eq!(restored.convictions(), state.convictions());
        assert_eq!(restored.subscription(), state.subscription());
        assert_eq!(restored.snapshot_digest(), state.snapshot_digest());
    }

    let mut restored = sessions.clone();
    restored.restore(&unconvicted_snapshot).expect("a state");
    assert_eq!(restored.convictions(), []);
    assert_eq!(restored.snapshot(), unconvicted_snapshot);
}

#[test]
fn conviction_quarantines_and_slashes_node() {
    let mut sessions = Sessions::<ClusterMachine>::default();
    let join: Command = "join node n1 zone-a 8".parse().expect("a command");
    sessions.machine.apply(LogIndex(1), WallTime(0), &join.encode());

    let evidence = conflicting_commits(NodeId(1), [1, 2]);
    submit_evidence(&mut sessions, NodeId(2), &evidence);
    submit_evidence(&mut sessions, NodeId(3), &conflicting_commits(NodeId(1), [3, 4]));
    submit_evidence(&mut sessions, NodeId(2), &conflicting_commits(NodeId(2), [1, 2]));

    let node = sessions.machine().lookup("node/n1");
    assert_eq!(node, Some(format!("zone-a 0/8 slashed {CONVICTION_PENALTY} quarantined two-values")));
    let name = evidence.to_conviction().expect("a verdict").name();
    assert_eq!(sessions.machine().lookup(&format!("evidence/{name}")), Some(format!("n1 {CONVICTION_PENALTY}")));
    assert_eq!(sessions.machine().lookup("node/n2"), None, "n2 is not registered");
    assert_eq!(sessions.convictions().len(), 2);
}
