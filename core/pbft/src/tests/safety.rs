//! Tests that replicas agree with each safety rule enabled, and diverge with it disabled.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256};
use quorumscope_base::rules::Rule;
use quorumscope_base::types::{NodeId, Sequence, Term, TimeDelta, WallTime};
use quorumscope_bft::{Batch, KernelEvent};
use quorumscope_testing::{properties, sign};

use super::cluster::{Cluster, ClusterExt as _, SEED, Tamper, rules_with, settings};
use crate::testing::pbft_settings;
use crate::{Event, Message, NewView, PrePrepare, Value, Vote, VoteTarget};

pub(super) fn signing_domain() -> Domain {
    pbft_settings(settings(4)).domain()
}

/// Builds a conflicting pre-prepare for the same sequence number: the same requests with a different log time.
pub(super) fn conflicting_pre_prepare(original: &PrePrepare, primary: NodeId) -> PrePrepare {
    let time = original.value.batch().log_time().map(|time| WallTime(time.0 + 1));
    let value = Value::new(original.value.origin(), Batch::new(time, original.value.batch().bundles().to_vec()));
    let subject = VoteTarget { hash: value.hash(), ..original.target() };
    PrePrepare {
        value: Arc::new(value),
        signature: sign(primary, &subject.pre_prepare(&signing_domain())),
        ..original.clone()
    }
}

/// Makes primary 1 equivocate: `deceived_nodes` get a different batch at the same sequence number, with
/// matching commits.
fn equivocating_primary(deceived_nodes: &'static [u32]) -> Tamper {
    let mut conflicting_hashes: BTreeMap<Hash256, Hash256> = BTreeMap::new();
    Box::new(move |from, to, message| {
        if from != NodeId(1) || !deceived_nodes.contains(&to.0) {
            return vec![message];
        }
        match message {
            Message::PrePrepare(pre_prepare) => {
                let conflicting = conflicting_pre_prepare(&pre_prepare, NodeId(1));
                conflicting_hashes.insert(pre_prepare.value.hash(), conflicting.value.hash());
                vec![Message::PrePrepare(conflicting)]
            }
            Message::Commit(vote) => match conflicting_hashes.get(&vote.subject.hash) {
                Some(hash) => vec![signed_commit(NodeId(1), VoteTarget { hash: *hash, ..vote.subject })],
                None => vec![],
            },
            message => vec![message],
        }
    })
}

fn signed_commit(sender: NodeId, subject: VoteTarget) -> Message {
    Message::Commit(Vote { subject, signature: sign(sender, &subject.commit(&signing_domain())) })
}

/// Checks that safety depends on `rule` when a client sends one request and `tamper` alters the messages. The safety
/// checks exclude `byzantine`.
fn assert_safety_needs(rule: Rule, byzantine: Option<u32>, duration_ms: u64, tamper: impl Fn() -> Tamper) {
    properties::assert_unsafe_without(rule, |cluster: &mut Cluster| {
        cluster.byzantine.extend(byzantine.map(NodeId));
        cluster.tamper = Some(tamper());
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(duration_ms);
    });
}

/// §4.2: any two quorums share an honest replica.
#[test]
fn undersized_quorum_lets_equivocating_primary_split_replicas() {
    assert_safety_needs(Rule::PbftQuorum, Some(1), 1_000, || equivocating_primary(&[3, 4]));
}

/// Trap 29. §4.2: prepares and commits "match the pre-prepare": same view, number and digest.
#[test]
fn votes_for_other_digest_are_not_counted() {
    assert_safety_needs(Rule::PbftVotesMatchDigest, Some(1), 1_000, || equivocating_primary(&[3, 4]));
}

/// §4.2: "it has not accepted a pre-prepare message for view v and sequence number n containing a different digest".
#[test]
fn backup_accepts_one_digest_per_sequence_number() {
    assert_safety_needs(Rule::PbftOneDigestPerSlot, Some(1), 1_000, || {
        // Replica 2 gets the first batch, replica 4 the second, and replica 3 both in turn.
        let mut first: Option<PrePrepare> = None;
        let mut second: Option<PrePrepare> = None;
        Box::new(move |from, to, message| {
            let is_first = |hash: Hash256| first.as_ref().is_some_and(|pre_prepare| pre_prepare.value.hash() == hash);
            let is_delivered = |hash: Hash256, to: NodeId| match to.0 {
                1 => true,
                2 => is_first(hash),
                4 => !is_first(hash),
                _ => true,
            };
            match message {
                Message::PrePrepare(pre_prepare) if from == NodeId(1) => {
                    let original = first.get_or_insert_with(|| pre_prepare.clone()).clone();
                    let conflicting =
                        second.get_or_insert_with(|| conflicting_pre_prepare(&original, NodeId(1))).clone();
                    if pre_prepare.value.hash() != original.value.hash() && to != NodeId(4) {
                        return vec![];
                    }
                    match to.0 {
                        2 => vec![Message::PrePrepare(original)],
                        3 => vec![Message::PrePrepare(original), Message::PrePrepare(conflicting)],
                        _ => vec![Message::PrePrepare(conflicting)],
                    }
                }
                Message::Commit(vote) if from == NodeId(1) && to != NodeId(2) => match &second {
                    Some(second) => {
                        vec![signed_commit(NodeId(1), VoteTarget { hash: second.value.hash(), ..vote.subject })]
                    }
                    None => vec![],
                },
                Message::Prepare(vote) | Message::Commit(vote) if !is_delivered(vote.subject.hash, to) => vec![],
                Message::StatusReport(_) | Message::Committed(_) => vec![],
                message => vec![message],
            }
        })
    });
}

/// Delivers commits only to replica 1, then partitions it. The batch that it committed must survive the view change.
fn commit_only_at_n1(also_lost: impl Fn(&Message) -> bool + 'static) -> Tamper {
    let mut commits = 0;
    Box::new(move |from, to, message| {
        let is_commit = matches!(message, Message::Commit(_));
        commits += u32::from(is_commit && to == NodeId(1));
        let is_isolated = commits >= 3 && (from == NodeId(1) || (to == NodeId(1) && !is_commit));
        let is_lost = is_isolated || (is_commit && to != NodeId(1) && commits < 4) || also_lost(&message);
        if is_lost { vec![] } else { vec![message] }
    })
}

/// A batch that is committed without a prepare certificate is not carried over to the next view.
#[test]
fn commit_requires_prepared_certificate() {
    assert_safety_needs(Rule::PbftCommitAfterPrepared, None, 3_000, || {
        let is_lost = |message: &Message| matches!(message, Message::Prepare(vote) if vote.subject.view == Term(0));
        commit_only_at_n1(is_lost)
    });
}

/// §4.4: 𝒫 contains a certificate for each prepared request.
#[test]
fn view_change_must_carry_prepared_certificates() {
    assert_safety_needs(Rule::PbftViewChangeKeepsPrepared, None, 3_000, || commit_only_at_n1(|_| false));
}

/// Trap 28. §4.4: backups verify 𝒪 "by performing a computation similar to the one used by the primary".
#[test]
fn new_view_omitting_prepared_batch_is_rejected() {
    assert_safety_needs(Rule::PbftNewViewFollows, Some(2), 4_000, || {
        let mut isolate_n1 = commit_only_at_n1(|_| false);
        let mut first: Option<PrePrepare> = None;
        Box::new(move |from, to, message| {
            if let Message::PrePrepare(signed) = &message {
                first.get_or_insert_with(|| signed.clone());
            }
            match message {
                Message::NewView(signed) if from == NodeId(2) && signed.view == Term(1) => {
                    let signed = NewView { pre_prepares: Vec::new(), ..(*signed).clone() };
                    let signature = sign(NodeId(2), &signed.statement(&signing_domain()));
                    let forged = Message::NewView(Arc::new(NewView { signature, ..signed }));

                    // The new primary proposes another batch at the sequence number that it has omitted.
                    let Some(first) = &first else { return vec![forged] };
                    let batch = Batch::new(Some(WallTime(2_000_000)), first.value.batch().bundles().to_vec());
                    let value = Arc::new(Value::new(Term(1), batch));
                    let subject = VoteTarget { view: Term(1), sequence: Sequence(1), hash: value.hash() };
                    let signature = sign(NodeId(2), &subject.pre_prepare(&signing_domain()));
                    let replacement = PrePrepare { view: Term(1), sequence: Sequence(1), value, signature };
                    if to == NodeId(1) {
                        return vec![];
                    }
                    vec![forged, Message::PrePrepare(replacement), signed_commit(NodeId(2), subject)]
                }
                Message::PrePrepare(signed) if from == NodeId(2) && signed.view == Term(1) => vec![],
                message => isolate_n1(from, to, message),
            }
        })
    });
}

/// Makes every later write take at least ten seconds.
fn slow_down_disks(cluster: &mut Cluster) {
    cluster.network.sync = (10_000_000, 11_000_000);
}

/// A pre-prepare is persisted before it is sent.
#[test]
fn restarted_primary_never_reuses_sequence_number() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_rules(4, SEED, rules_with(Rule::PbftPersistBeforePrepare, rule_on));
        slow_down_disks(&mut cluster);
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(50);
        cluster.crash_losing_unsynced(1);
        cluster.restart(1);
        cluster.submit_to_first_voter(2, &[2]);
        cluster.run_millis(50);
        assert_eq!(cluster.contradictions.is_empty(), rule_on, "{:?}", cluster.contradictions);
    }
}

/// The prepare certificate is persisted before the commit is sent.
#[test]
fn prepared_certificate_survives_restart_after_commit() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_rules(4, SEED, rules_with(Rule::PbftPersistBeforeCommit, rule_on));
        cluster.tamper = Some(commit_only_at_n1(|_| false));
        cluster.submit_to_first_voter(1, &[1]);

        // All replicas store the pre-prepare. Only replica 1 stores anything after it.
        let has_prepared = |cluster: &Cluster, node: u32| {
            cluster.has_event(node, |event| matches!(event, Event::Prepared { .. }))
                && cluster.node(1).last_pending_write().is_none()
        };
        cluster.slow = [2, 3, 4].map(NodeId).into();
        cluster.slow_after_first_write = true;
        cluster.run_until(40, |cluster| (1..=4).all(|node| has_prepared(cluster, node)));
        cluster.run_millis(20);
        assert_eq!(cluster.executed(1) > 0, !rule_on, "with the rule, no commit message is sent yet");

        for node in [2, 3, 4] {
            cluster.crash_losing_unsynced(node);
        }
        cluster.slow.clear();

        // Replica 1 is cut off, and the others cannot prepare in that view again.
        cluster.isolate(&[1]);
        cluster
            .drop_messages(|_, _, message| matches!(message, Message::Prepare(vote) if vote.subject.view == Term(0)));
        for node in [2, 3, 4] {
            cluster.restart(node);
        }
        cluster.run_millis(3_000);
        assert_eq!(cluster.contradictions.is_empty(), rule_on, "{:?}", cluster.contradictions);
    }
}

/// A replica's own commit counts towards the quorum only when a crash can no longer undo it.
#[test]
fn own_commit_counts_only_when_durable() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_rules(4, SEED, rules_with(Rule::PbftPersistBeforeCommit, rule_on));
        cluster.slow = [NodeId(2)].into();
        // Replica 2 receives commits from only two other replicas.
        cluster.drop_messages(|from, to, message| {
            (from, to) == (NodeId(4), NodeId(2)) && matches!(message, Message::Commit(_))
        });
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(50);
        assert!(cluster.executed(1) > 0, "a quorum has committed");
        assert_eq!(cluster.executed(2) > 0, !rule_on);

        cluster.slow.clear();
        cluster.run_millis(20_000);
        assert!(cluster.executed(2) > 0, "a durable vote counts");
    }
}

/// A view change is persisted before it is sent. Otherwise a restarted replica could help the old view commit a batch
/// that the new view does not know about.
#[test]
fn view_change_is_sent_after_it_is_durable() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_rules(4, SEED, rules_with(Rule::PbftPersistBeforeViewChange, rule_on));
        cluster.crash(1);
        cluster.submit_at(&[2, 3, 4].map(NodeId), 1, &[1]);
        slow_down_disks(&mut cluster);
        let has_received_view_change = |cluster: &Cluster| {
            cluster.has_event(2, |event| matches!(event, Event::ViewChangeCounted { from, .. } if from.0 > 2))
        };
        assert_eq!(cluster.run_until(2_000, has_received_view_change), !rule_on);

        cluster.crash_losing_unsynced(3);
        cluster.restart(3);
        assert_eq!(cluster.view(3), 0, "the replica has forgotten its view change");
    }
}

/// A fetched snapshot must match the checkpoint that a quorum has signed.
#[test]
fn forged_snapshot_is_discarded() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_rules(4, SEED, rules_with(Rule::PbftSnapshotMatchesProof, rule_on));
        cluster.byzantine.insert(NodeId(1));
        cluster.crash(4);
        for number in 1..=30 {
            cluster.submit_to_first_voter(1, &[number]);
            cluster.run_millis(10);
        }

        cluster.wait_for(1_000, Cluster::all_done);
        cluster.tamper = Some(Box::new(|from, _, message| match message {
            Message::Stable(_) if from != NodeId(1) => vec![],
            Message::Chunk(mut chunk) if from == NodeId(1) => {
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
        assert_eq!(
            cluster.has_event(4, |event| matches!(event, Event::Kernel(KernelEvent::InvalidChunk { .. }))),
            rule_on
        );
        assert_eq!((cluster.have_equal_states(), cluster.has_agreement()), (rule_on, rule_on));
    }
}

/// The primary's timestamps are 30 seconds ahead. The configured tolerance is far above the test's normal clock skew.
#[test]
fn primary_with_future_timestamps_is_replaced() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.byzantine.insert(NodeId(1));
    cluster.tamper = Some(Box::new(|from, _, message| match message {
        Message::PrePrepare(pre_prepare) if from == NodeId(1) => {
            let future_time = pre_prepare.value.batch().log_time().map(|time| time + TimeDelta::from_secs(30));
            let value = Arc::new(Value::new(
                pre_prepare.view,
                Batch::new(future_time, pre_prepare.value.batch().bundles().to_vec()),
            ));
            let subject = VoteTarget { hash: value.hash(), ..pre_prepare.target() };
            let signature = sign(NodeId(1), &subject.pre_prepare(&signing_domain()));
            vec![Message::PrePrepare(PrePrepare { value, signature, ..pre_prepare })]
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
    Cluster::new(4, SEED).act(NodeId(1), |replica, _, _| replica.view.0 += 1);
}
