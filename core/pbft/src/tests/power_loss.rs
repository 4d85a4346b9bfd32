//! Tests that a reply survives a power loss on all replicas, although none has synced the entry.

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Rule;
use quorumscope_base::types::{LogIndex, NodeId};
use quorumscope_testing::sweep;

use super::cluster::{Cluster, ClusterExt as _, SEED, rules_with};
use crate::{Message, Stable};

/// The range of a sync's duration. A sync outlasts all three phases on the network.
const SYNC_LATENCY_US: (u64, u64) = (20_000, 20_000);

/// Completes one request, and then crashes all replicas. Their logs must be empty.
fn lose_power_after_reply(cluster: &mut Cluster) {
    cluster.network.sync = SYNC_LATENCY_US;
    cluster.submit_to_first_voter(1, &[1]);
    while !cluster.all_done() {
        assert!(cluster.now < 2_000_000, "the request completes");
        cluster.run_millis(1);
    }
    for node in cluster.voters() {
        cluster.crash_losing_unsynced(node.0);
        assert_eq!(cluster.node(node.0).disk().last_index(), LogIndex::ZERO);
    }
    cluster.run_millis(100);
}

fn restart_all(cluster: &mut Cluster) {
    for node in cluster.voters() {
        cluster.restart(node.0);
    }
}

#[test]
fn idle_cluster_commits_again_in_the_same_view() {
    for nodes in [1, 2, 4, 7] {
        let mut cluster = Cluster::new(nodes, SEED);
        lose_power_after_reply(&mut cluster);
        restart_all(&mut cluster);
        cluster.settle(2_000);
        cluster.assert_acks_retained(&cluster.accepted_replies());
        assert!((1..=nodes).all(|node| cluster.view(node) == 0));
    }
}

/// f honest replicas have missed the batch, and its timestamp is too old for them after the outage. The f Byzantine
/// replicas that helped to commit it are now silent, and no client retries.
#[test]
fn idle_cluster_commits_again_without_byzantine_votes() {
    for (nodes, absent, byzantine) in [(4, &[4][..], &[1][..]), (4, &[2], &[3]), (7, &[3, 7], &[1, 2])] {
        for complain_on_timeout in [false, true] {
            let mut cluster = Cluster::new(nodes, SEED);
            cluster.config.settings.complain_on_timeout = complain_on_timeout;
            cluster.byzantine.extend(byzantine.iter().copied().map(NodeId));
            cluster.isolate(absent);
            lose_power_after_reply(&mut cluster);
            cluster.run_millis(3_600_000);
            cluster.cut.clear();
            cluster.isolate(byzantine);
            restart_all(&mut cluster);
            cluster.wait_for(20_000, |cluster| cluster.honest_replicas().all(|node| node.applied() > LogIndex::ZERO));
            cluster.assert_acks_retained(&cluster.accepted_replies());
        }
    }
}

/// The old view gets no further votes, so only the stored prepare certificates can carry the batch into the next one.
#[test]
fn reply_survives_only_with_the_sync_before_commit() {
    for seed in sweep::seeds(0..10) {
        for rule_on in [true, false] {
            let mut cluster = Cluster::with_rules(4, seed, rules_with(Rule::PbftPersistBeforeCommit, rule_on));
            lose_power_after_reply(&mut cluster);
            cluster.drop_messages(|_, _, message| {
                matches!(message, Message::Prepare(vote) | Message::Commit(vote) if vote.subject.view.0 == 0)
            });
            restart_all(&mut cluster);
            cluster.submit_to_all(2, 1);
            assert!(cluster.run_until(20_000, Cluster::all_done));
            assert_eq!(cluster.has_agreement(), rule_on, "seed {seed}");
        }
    }
}

#[test]
fn checkpoint_waits_for_the_disk() {
    let mut cluster = Cluster::new(4, SEED);
    let interval = u64::from(cluster.config.settings.checkpoint_interval);
    cluster.slow.insert(NodeId(4));
    for number in 1..=interval {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.complete_all();
    }

    cluster.run_millis(1_000);
    assert_eq!(cluster.node(4).applied(), LogIndex(interval));
    assert!(cluster.replica(4).snapshots.get(cluster.replica(4).executed()).is_none());
    cluster.run_millis(10_000);
    assert!(cluster.replica(4).snapshots.get(cluster.replica(4).executed()).is_some());
}

/// The null request has no entries, so the durable index does not show whether its execution is stored. If none is, a
/// Byzantine replica can make all others adopt a stable checkpoint that they cannot reach.
#[test]
fn checkpoint_at_null_request_survives() {
    let mut cluster = Cluster::new(4, SEED);
    // As on a native node, a restart replays the log across an earlier checkpoint.
    cluster.config.settings.snapshot_log_bytes = 1 << 20;
    restart_all(&mut cluster);
    let gap_sequence = 2 * u64::from(cluster.config.settings.checkpoint_interval);
    cluster.network.sync = SYNC_LATENCY_US;
    for number in 1..gap_sequence {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.complete_all();
    }

    // The checkpoint's batch is never prepared, but the next one is. View 1 fills the gap.
    cluster.drop_messages(move |_, _, message| {
        matches!(message, Message::Prepare(vote) if vote.subject.view.0 == 0 && vote.subject.sequence.0 == gap_sequence)
    });
    cluster.run_millis(100);
    cluster.act(NodeId(1), |primary, now, out| primary.send_pre_prepare(now, Vec::new(), out));
    cluster.step(NodeId(1), Input::ExpiryAt(None));
    cluster.submit_to_all(1, gap_sequence);
    while cluster.replica(1).low_watermark().0 < gap_sequence {
        assert!(cluster.now < 10_000_000, "the checkpoint becomes stable");
        cluster.run_millis(1);
    }
    let proof = cluster.replica(1).stable_checkpoint().unwrap().clone();
    assert_eq!(proof.checkpoint.index, LogIndex(gap_sequence - 1));

    // After a power loss, n1 is Byzantine and sends the stable checkpoint to the others.
    for node in cluster.voters() {
        cluster.crash_losing_unsynced(node.0);
    }
    cluster.run_millis(100);
    cluster.byzantine.insert(NodeId(1));
    for node in 2..=4 {
        // The proof arrives during the earlier checkpoint, whose state the transfer then starts from.
        cluster.machines.entry(NodeId(node)).or_default().checkpoint_ms = 50;
        cluster.restart(node);
        cluster.step(NodeId(node), Input::DeadlineReached);
        cluster.run_millis(5);
        cluster.deliver(
            NodeId(1),
            NodeId(node),
            Message::Stable(Box::new(Stable { proof: proof.clone(), gone: true })),
        );
    }
    cluster.submit_to_all(2, 1);
    cluster.wait_for(20_000, Cluster::all_done);
    cluster.assert_agreement();
}
