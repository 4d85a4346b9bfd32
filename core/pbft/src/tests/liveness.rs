//! Tests that the cluster makes progress with each liveness rule enabled, and stalls with it disabled.

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::{Rule, Switches};
use quorumscope_base::types::{ClientId, NodeId, Sequence, Term, WallTime};
use quorumscope_testing::properties::{self, assert_stalls_without};

use super::cluster::{Cluster, ClusterExt as _, LoneReplica, SEED};
use super::messages::{committed_batch, pre_prepare_at};
use crate::{Message, Pbft};

/// §4.5.2: the timeout doubles until it is long enough for the network.
#[test]
fn view_timeout_grows_on_slow_network() {
    assert_stalls_without(Rule::PbftTimerGrows, |cluster: &mut Cluster| {
        cluster.network.delay = (400_000, 450_000);
        cluster.submit_at(&[1, 2, 3, 4].map(NodeId), 1, &[1]);
        cluster.run_until(30_000, Cluster::all_done);
    });
}

/// §4.5.2: a replica joins a view change once it has f+1 view-change messages for higher views.
#[test]
fn idle_replica_joins_view_change() {
    assert_stalls_without(Rule::PbftJoinViewChange, |cluster: &mut Cluster| {
        cluster.retry_ms = None;
        cluster.crash(1);
        cluster.submit_at(&[2, 3].map(NodeId), 1, &[1]);
        cluster.run_until(10_000, Cluster::all_done);
    });
}

/// Trap 31: a faulty primary serves one client and ignores another.
#[test]
fn primary_censoring_one_client_is_replaced() {
    assert_stalls_without(Rule::PbftTimerOfOneRequest, |cluster: &mut Cluster| {
        cluster.dropped_client = Some((NodeId(1), ClientId(2)));
        cluster.tamper = Some(Box::new(|_, to, message| match message {
            Message::Requests(mut relayed) if to == NodeId(1) => {
                relayed.bundles.retain(|bundle| bundle.client() != ClientId(2));
                vec![Message::Requests(relayed)]
            }
            message => vec![message],
        }));
        cluster.submit_at(&[2, 3, 4].map(NodeId), 2, &[1]);
        for number in 1..=40 {
            cluster.submit_to_first_voter(1, &[number]);
            cluster.run_millis(100);
        }
        assert!((1..=40).all(|number| cluster.is_done(1, number)), "the other client is served");
    });
}

/// Without the rule, each execution resets the request timer, but no other step does.
#[test]
fn dead_primary_is_replaced_with_timer_of_any_request() {
    let mut cluster = Cluster::without_rule(4, SEED, Rule::PbftTimerOfOneRequest);
    cluster.crash(1);
    cluster.submit_at(&[2, 3, 4].map(NodeId), 1, &[1]);
    cluster.wait_for(2_000, Cluster::all_done);
}

/// §4.4: a sequence number without a prepared batch gets the null request. Otherwise later batches would never execute.
#[test]
fn new_view_fills_gaps_with_null_requests() {
    assert_stalls_without(Rule::PbftNullRequests, |cluster: &mut Cluster| {
        // No replica prepares the first batch. The batch is empty, so no client retries it.
        cluster.tamper = Some(Box::new(|_, _, message| match message {
            Message::Prepare(vote) if vote.subject.sequence == Sequence(1) && vote.subject.view == Term(0) => vec![],
            Message::Commit(vote) if vote.subject.view == Term(0) => vec![],
            message => vec![message],
        }));
        cluster.act(NodeId(1), |primary, now, out| primary.send_pre_prepare(now, Vec::new(), out));
        cluster.step(NodeId(1), Input::ExpiryAt(None));
        cluster.run_millis(50);
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_until(8_000, Cluster::all_done);
    });
}

/// A due expiry makes the primary order exactly one batch, which advances log time.
#[test]
fn idle_cluster_commits_tick_on_expiry() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.wait_for(1_000, Cluster::all_done);
    cluster.run_millis(20);
    let executed_before = cluster.executed(1);
    let expiry = WallTime(cluster.now + 100_000 + 60_000);
    for node in 1..=4 {
        cluster.step(NodeId(node), Input::ExpiryAt(Some(expiry)));
    }
    cluster.run_millis(1_000);
    assert_eq!((1..=4).map(|node| cluster.executed(node)).collect::<Vec<_>>(), [executed_before + 1; 4]);
    cluster.assert_agreement();
}

/// n4 cannot reach the primary, and leaves view 0 alone. It must execute each later batch as soon as the others do,
/// without a vote, without polling, and without moving on to further views.
#[test]
fn replica_alone_in_view_change_keeps_executing() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.cut.insert((NodeId(4), NodeId(1)));
    cluster.retry_ms = None;
    cluster.submit_at(&[NodeId(4)], 2, &[1]);
    cluster.run_millis(400);
    cluster.cut.clear();
    cluster.sent.clear();
    for number in 1..=100 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(10);
        assert_eq!(cluster.executed(4), number);
    }

    cluster.settle(20_000);
    assert_eq!([1, 2, 3, 4].map(|node| cluster.view(node)), [0, 0, 0, 1]);
    let is_vote = |message: &Message| matches!(message, Message::Prepare(_) | Message::Commit(_));
    assert!(!cluster.sent.iter().any(|(from, _, message)| *from == NodeId(4) && is_vote(message)));
}

/// A replica that waits for a snapshot does not blame the primary for its own pending request.
#[test]
fn replica_behind_checkpoint_stays_in_view() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.crash(4);
    for number in 1..=30 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(10);
    }
    cluster.drop_messages(|_, _, message| matches!(message, Message::Chunk(_)));
    cluster.restart(4);
    cluster.submit_at(&[NodeId(4)], 2, &[1]);
    cluster.run_millis(2_000);
    assert_eq!((cluster.executed(4), cluster.view(4)), (0, 0));
}

/// Ten replicas take turns in responding to status reports.
#[test]
fn lost_checkpoint_votes_are_retransmitted() {
    let is_vote = |message: &Message| matches!(message, Message::Checkpoint(_));
    for nodes in [4, 10] {
        properties::lost_checkpoint_votes_are_retransmitted::<Pbft<Switches>>(nodes, is_vote);
    }
}

#[test]
fn overdue_expiry_replaces_dead_primary() {
    properties::expiry_outlives_the_leader(&mut Cluster::new(4, SEED));
}

#[test]
fn primary_is_probed_only_until_instance_ends() {
    for has_ended in [false, true] {
        let mut backup = LoneReplica::new(2);
        if has_ended {
            backup.replica.ends_with(|_, _| true, None);
        }
        backup.receive(1, committed_batch(1));
        let mut sent = Vec::new();
        for sequence in 2..=12 {
            sent.extend(backup.step_and_collect_messages(Input::Receive {
                from: NodeId(1),
                message: Message::PrePrepare(pre_prepare_at(Term(0), Sequence(sequence))),
            }));
        }
        assert_eq!(sent.iter().any(|(_, message)| matches!(message, Message::Probe(_))), !has_ended);
    }
}
