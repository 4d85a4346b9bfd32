//! Tests that replicas agree with each safety rule enabled, and diverge with it disabled.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256};
use quorumscope_base::rules::Rule;
use quorumscope_base::types::{NodeId, Sequence, Term, TimeDelta, WallTime};
use quorumscope_bft::{Batch, KernelEvent};
use quorumscope_testing::{properties, sign};

use super::cluster::{Cluster, ClusterExt as _, Tamper, node_id, settings, rules_with};
use crate::testing::pbft_settings;
use crate::{Event, Message, NewView, PrePrepare, Value, Vote, VoteTarget};

pub(super) fn domain() -> Domain {
    pbft_settings(settings(4)).domain()
}

/// Builds a conflicting pre-prepare for the same sequence number: the same requests with a different log time.
pub(super) fn other(of: &PrePrepare, primary: NodeId) -> PrePrepare {
    let time = of.value.batch().log_time().map(|time| WallTime(time.0 + 1));
    let value = Value::new(of.value.origin(), Batch::new(time, of.value.batch().bundles().to_vec()));
    let subject = VoteTarget { hash: value.hash(), ..of.target() };
    PrePrepare { value: Arc::new(value), signature: sign(primary, &subject.pre_prepare(&domain())), ..of.clone() }
}

/// Makes primary 1 equivocate: the replicas in `second` get a different batch at the same sequence number, with
/// matching commits.
fn equivocates(second: &'static [u32]) -> Tamper {
    let mut others: BTreeMap<Hash256, Hash256> = BTreeMap::new();
    Box::new(move |from, to, message| {
        if from != node_id(1) || !second.contains(&to.0) {
            return vec![message];
        }
        match message {
            Message::PrePrepare(signed) => {
                let changed = other(&signed, node_id(1));
                others.insert(signed.value.hash(), changed.value.hash());
                vec![Message::PrePrepare(changed)]
            }
            Message::Commit(vote) => match others.get(&vote.subject.hash) {
                Some(hash) => vec![commit(node_id(1), VoteTarget { hash: *hash, ..vote.subject })],
                None => vec![],
            },
            message => vec![message],
        }
    })
}

fn commit(by: NodeId, subject: VoteTarget) -> Message {
    Message::Commit(Vote { subject, signature: sign(by, &subject.commit(&domain())) })
}

/// Checks that safety depends on `rule` when a client sends one request and `tamper` alters the messages. The safety
/// checks exclude `byzantine`.
fn breaks_without(rule: Rule, byzantine: Option<u32>, millis: u64, tamper: impl Fn() -> Tamper) {
    properties::assert_unsafe_without(rule, |cluster: &mut Cluster| {
        cluster.byzantine.extend(byzantine.map(node_id));
        cluster.tamper = Some(tamper());
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(millis);
    });
}

/// §4.2: any two quorums share an honest replica.
#[test]
fn undersized_quorum_lets_equivocating_primary_split_replicas() {
    breaks_without(Rule::PbftQuorum, Some(1), 1_000, || equivocates(&[3, 4]));
}

/// Trap 29. §4.2: prepares and commits "match the pre-prepare": same view, number and digest.
#[test]
fn votes_for_other_digest_are_not_counted() {
    breaks_without(Rule::PbftVotesMatchDigest, Some(1), 1_000, || equivocates(&[3, 4]));
}

/// §4.2: "it has not accepted a pre-prepare message for view v and sequence number n containing a different digest".
#[test]
fn backup_accepts_one_digest_per_sequence_number() {
    breaks_without(Rule::PbftOneDigestPerSlot, Some(1), 1_000, || {
        // Replica 2 gets the first batch, replica 4 the second, and replica 3 both in turn.
        let mut first: Option<PrePrepare> = None;
        let mut second: Option<PrePrepare> = None;
        Box::new(move |from, to, message| {
            let is_first = |hash: Hash256| first.as_ref().is_some_and(|signed| signed.value.hash() == hash);
            let passes = |hash: Hash256, to: NodeId| match to.0 {
                1 => true,
                2 => is_first(hash),
                4 => !is_first(hash),
                _ => true,
            };
            match message {
                Message::PrePrepare(signed) if from == node_id(1) => {
                    let known = first.get_or_insert_with(|| signed.clone()).clone();
                    let changed = second.get_or_insert_with(|| other(&known, node_id(1))).clone();
                    if signed.value.hash() != known.value.hash() && to != node_id(4) {
                        return vec![];
                    }
                    match to.0 {
                        2 => vec![Message::PrePrepare(known)],
                        3 => vec![Message::PrePrepare(known), Message::PrePrepare(changed)],
                        _ => vec![Message::PrePrepare(changed)],
                    }
                }
                Message::Commit(vote) if from == node_id(1) && to != node_id(2) => match &second {
                    Some(second) => vec![commit(node_id(1), VoteTarget { hash: second.value.hash(), ..vote.subject })],
                    None => vec![],
                },
                Message::Prepare(vote) | Message::Commit(vote) if !passes(vote.subject.hash, to) => vec![],
                Message::StatusReport(_) | Message::Committed(_) => vec![],
                message => vec![message],
            }
        })
    });
}

/// Delivers commits only to replica 1, then partitions it. The batch that it committed must survive the view change.
fn commits_reach_one_alone(also_lost: impl Fn(&Message) -> bool + 'static) -> Tamper {
    let mut commits = 0;
    Box::new(move |from, to, message| {
        let is_commit = matches!(message, Message::Commit(_));
        commits += u32::from(is_commit && to == node_id(1));
        let isolated = commits >= 3 && (from == node_id(1) || (to == node_id(1) && !is_commit));
        let lost = isolated || (is_commit && to != node_id(1) && commits < 4) || also_lost(&message);
        if lost { vec![] } else { vec![message] }
    })
}

/// A batch that is committed without a prepare certificate is not carried over to the next view.
#[test]
fn commit_requires_prepared_certificate() {
    breaks_without(Rule::PbftCommitAfterPrepared, None, 3_000, || {
        let lost = |message: &Message| matches!(message, Message::Prepare(vote) if vote.subject.view == Term(0));
        commits_reach_one_alone(lost)
    });
}

/// §4.4: 𝒫 contains a certificate for each prepared request.
#[test]
fn view_change_must_carry_prepared_certificates() {
    breaks_without(Rule::PbftViewChangeKeepsPrepared, None, 3_000, || commits_reach_one_alone(|_| false));
}

/// Trap 28. §4.4: backups verify 𝒪 "by performing a computation similar to the one used by the primary".
#[test]
fn new_view_omitting_prepared_batch_is_rejected() {
    breaks_without(Rule::PbftNewViewFollows, Some(2), 4_000, || {
        let mut isolates = commits_reach_one_alone(|_| false);
        let mut first: Option<PrePrepare> = None;
        Box::new(move |from, to, message| {
            if let Message::PrePrepare(signed) = &message {
                first.get_or_insert_with(|| signed.clone());
            }
            match message {
                Message::NewView(signed) if from == node_id(2) && signed.view == Term(1) => {
                    let signed = NewView { pre_prepares: Vec::new(), ..(*signed).clone() };
                    let signature = sign(node_id(2), &signed.statement(&domain()));
                    let forged = Message::NewView(Arc::new(NewView { signature, ..signed }));
                    let Some(first) = &first else { return vec![forged] };
                    let batch = Batch::new(Some(WallTime(2_000_000)), first.value.batch().bundles().to_vec());
                    let value = Arc::new(Value::new(Term(1), batch));
                    let subject = VoteTarget { view: Term(1), sequence: Sequence(1), hash: value.hash() };
                    let signature = sign(node_id(2), &subject.pre_prepare(&domain()));
                    let again = PrePrepare { view: Term(1), sequence: Sequence(1), value, signature };
                    if to == node_id(1) {
                        return vec![];
                    }
                    vec![forged, Message::PrePrepare(again), commit(node_id(2), subject)]
                }
                Message::PrePrepare(signed) if from == node_id(2) && signed.view == Term(1) => vec![],
                message => isolates(from, to, message),
            }
        })
    });
}

/// From now on every write takes ten seconds.
fn slow_disks(cluster: &mut Cluster) {
    cluster.network.sync = (10_000_000, 11_000_000);
}

/// A pre-prepare is persisted before it is sent.
#[test]
fn restarted_primary_never_reuses_sequence_number() {
    for on in [true, false] {
        let mut cluster = Cluster::with_rules(4, 1, rules_with(Rule::PbftPersistBeforePrepare, on));
        slow_disks(&mut cluster);
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(50);
        cluster.crash_losing_unsynced(1);
        cluster.restart(1);
        cluster.submit_to_first_voter(2, &[2]);
        cluster.run_millis(50);
        assert_eq!(cluster.contradictions.is_empty(), on, "{:?}", cluster.contradictions);
    }
}

/// The prepare certificate is persisted before the commit is sent.
#[test]
fn prepared_certificate_survives_restart_after_commit() {
    for on in [true, false] {
        let mut cluster = Cluster::with_rules(4, 1, rules_with(Rule::PbftPersistBeforeCommit, on));
        cluster.tamper = Some(commits_reach_one_alone(|_| false));
        cluster.submit_to_first_voter(1, &[1]);
        // All replicas store the pre-prepare. Only replica 1 stores anything after it.
        let accepted = |cluster: &Cluster, node: u32| {
            cluster.has_event(node, |event| matches!(event, Event::Prepared { .. }))
                && cluster.node(1).last_pending_write().is_none()
        };
        cluster.slow = [2, 3, 4].map(node_id).into();
        cluster.slow_after_first_write = true;
        cluster.run_until(40, |cluster| (1..=4).all(|node| accepted(cluster, node)));
        cluster.run_millis(20);
        assert_eq!(cluster.executed(1) > 0, !on, "with the rule, no commit message is sent yet");
        for node in [2, 3, 4] {
            cluster.crash_losing_unsynced(node);
        }
        cluster.slow.clear();
        // Replica 1 is cut off, and the others cannot prepare in that view again.
        cluster.isolate(&[1]);
        cluster.drop_messages(|_, _, message| matches!(message, Message::Prepare(vote) if vote.subject.view == Term(0)));
        for node in [2, 3, 4] {
            cluster.restart(node);
        }
        cluster.run_millis(3_000);
        assert_eq!(cluster.contradictions.is_empty(), on, "{:?}", cluster.contradictions);
    }
}

/// A replica's own commit counts towards the quorum only when a crash can no longer undo it.
#[test]
fn own_commit_counts_only_when_durable() {
    for on in [true, false] {
        let mut cluster = Cluster::with_rules(4, 1, rules_with(Rule::PbftPersistBeforeCommit, on));
        cluster.slow = [node_id(2)].into();
        // Replica 2 receives commits from only two other replicas.
        cluster.drop_messages(|from, to, message| (from, to) == (node_id(4), node_id(2)) && matches!(message, Message::Commit(_)));
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(50);
        assert!(cluster.executed(1) > 0, "a quorum has committed");
        assert_eq!(cluster.executed(2) > 0, !on);
        cluster.slow.clear();
        cluster.run_millis(20_000);
        assert!(cluster.executed(2) > 0, "a durable vote counts");
    }
}

/// A view change is persisted before it is sent. Otherwise a restarted replica could help the old view commit a batch
/// that the new view does not know about.
#[test]
fn view_change_is_sent_after_it_is_durable() {
    for on in [true, false] {
        let mut cluster = Cluster::with_rules(4, 1, rules_with(Rule::PbftPersistBeforeViewChange, on));
        cluster.crash(1);
        cluster.submit_at(&[2, 3, 4].map(node_id), 1, &[1]);
        slow_disks(&mut cluster);
        let left = |cluster: &Cluster| {
            cluster.has_event(2, |event| matches!(event, Event::ViewChangeCounted { from, .. } if from.0 > 2))
        };
        assert_eq!(cluster.run_until(2_000, left), !on);
        cluster.crash_losing_unsynced(3);
        cluster.restart(3);
        assert_eq!(cluster.view(3), 0, "the replica has forgotten its view change");
    }
}

/// A fetched snapshot must match the checkpoint that a quorum has signed.
#[test]
fn forged_snapshot_is_discarded() {
    for on in [true, false] {
        let mut cluster = Cluster::with_rules(4, 1, rules_with(Rule::PbftSnapshotMatchesProof, on));
        cluster.byzantine.insert(node_id(1));
        cluster.crash(4);
        for number in 1..=30 {
            cluster.submit_to_first_voter(1, &[number]);
            cluster.run_millis(10);
        }
        cluster.wait_for(1_000, Cluster::all_done);
        cluster.tamper = Some(Box::new(|from, _, message| match message {
            Message::Stable(_) if from != node_id(1) => vec![],
            Message::Chunk(mut chunk) if from == node_id(1) => {
                let mut flipped = chunk.data.to_vec();
                if let Some(last) = flipped.last_mut() {
                    *last ^= 1;
                }
                chunk.data = flipped.into();
                vec![Message::Chunk(chunk)]
            }
            message => vec![message],
        }));
        cluster.restart(4);
        cluster.run_millis(3_000);
        assert_eq!(cluster.has_event(4, |event| matches!(event, Event::Kernel(KernelEvent::InvalidChunk { .. }))), on);
        assert_eq!((cluster.have_equal_states(), cluster.has_agreement()), (on, on));
    }
}

/// The primary's timestamps are 30 seconds ahead. The configured tolerance is far above the test's normal clock skew.
#[test]
fn primary_with_future_timestamps_is_replaced() {
    let mut cluster = Cluster::new(4, 1);
    cluster.byzantine.insert(node_id(1));
    cluster.tamper = Some(Box::new(|from, _, message| match message {
        Message::PrePrepare(signed) if from == node_id(1) => {
            let late = signed.value.batch().log_time().map(|time| time + TimeDelta::from_secs(30));
            let value = Arc::new(Value::new(signed.view, Batch::new(late, signed.value.batch().bundles().to_vec())));
            let subject = VoteTarget { hash: value.hash(), ..signed.target() };
            let signature = sign(node_id(1), &subject.pre_prepare(&domain()));
            vec![Message::PrePrepare(PrePrepare { value, signature, ..signed })]
        }
        message => vec![message],
    }));
    cluster.submit_to_first_voter(1, &[1]);
    cluster.wait_for(3_000, Cluster::all_done);
    assert!(cluster.view(2) > 0);
    assert!(cluster.replica(2).log().iter().all(|entry| entry.log_time < WallTime(10_000_000)));
    cluster.assert_agreement();
}

#[test]
#[should_panic(expected = "begins with a NEW-VIEW")]
fn cluster_checks_invariants() {
    Cluster::new(4, 1).act(node_id(1), |replica, _, _| replica.view.0 += 1);
}
