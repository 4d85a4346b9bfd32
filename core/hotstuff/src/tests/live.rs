//! Liveness tests: the cluster commits with silent leaders at any position and after periods of heavy faults, and sends
//! no messages when idle.

use std::collections::BTreeSet;

use quorumscope_base::entry::EntryKind;
use quorumscope_base::protocol::{Input, Outcome};
use quorumscope_base::types::WallTime;
use quorumscope_machine::executor::{self, Output};
use quorumscope_testing::executor::RecordingMachine;
use quorumscope_testing::{bundle, sample_cases, sweep};

use super::super::{Event, HotStuff, Message};
use super::cluster::{Cluster, ClusterExt as _, FAULTY_NETWORK, node_id, start_cluster, start_cluster_with};

/// One of four or two of seven replicas are silent, in every combination.
#[test]
fn commits_with_any_f_silent_leaders() {
    let mut cases: Vec<_> = (1..=4).map(|node| (4, vec![node])).collect();
    for first in 1..=7 {
        for second in first + 1..=7 {
            cases.push((7, vec![first, second]));
        }
    }

    for (nodes, silent) in sample_cases(cases.into_iter()) {
        let mut cluster = start_cluster(nodes, 1);
        for node in &silent {
            cluster.crash(*node);
        }
        for number in sweep::long::seeds(1..101) {
            cluster.submit_to_all(1, number);
            cluster.run_millis(2_000);
            assert_eq!(cluster.incomplete_count(), 0, "{silent:?} of {nodes} silent: request {number}");
        }
        cluster.assert_safe();
        assert_eq!(cluster.applied.len(), sweep::long::seeds(1..101).count(), "{silent:?} of {nodes}: applied once");
    }
}

#[test]
fn fault_free_latency_is_bounded() {
    const MAX_LATENCY_MS: u64 = 49;
    let mut cluster = start_cluster(4, 1);
    for number in 1..=50 {
        cluster.submit_to_all(1, number);
        cluster.wait_for(MAX_LATENCY_MS, Cluster::all_done);
        cluster.run_millis(170);
    }
    cluster.assert_safe();
}

#[test]
fn idle_cluster_sends_no_messages() {
    let mut cluster = start_cluster(4, 1);
    cluster.submit_to_all(1, 1);
    cluster.run_millis(1_000);
    assert_eq!(cluster.incomplete_count(), 0);
    cluster.sent.clear();
    cluster.run_millis(60_000);
    assert_eq!(cluster.sent.len(), 0);
    assert!((1..=4).all(|node| cluster.instance(node).log().last_index().0 == 1), "all replicas executed the request");
}

/// A replica responds to a retransmitted timeout with its own. Without rate limiting, two replicas would respond to
/// each other forever, and each duplicated message would increase the rate.
#[test]
fn timeout_messages_are_bounded_without_quorum() {
    let mut cluster = start_cluster(4, 1);
    for node in [3, 4] {
        cluster.crash(node);
    }
    cluster.submit_to_all(1, 1);
    cluster.run_millis(60_000);
    let timeouts = cluster.messages().filter(|message| matches!(message, Message::Timeout(_))).count();
    assert!((10..1_000).contains(&timeouts), "{timeouts}");
}

#[test]
fn requests_complete_after_network_heals() {
    for seed in sweep::long::seeds(0..60) {
        let nodes = if seed % 3 == 0 { 7 } else { 4 };
        let mut cluster = start_cluster(nodes, seed);
        cluster.network = FAULTY_NETWORK;
        for number in 1..=20 {
            cluster.submit_to_all(1 + number % 3, number);
            cluster.run_millis(300);
        }
        cluster.heal_and_assert_complete(10_000);
    }
}

/// Covers two known pitfalls: a restart between installing the snapshot and truncating the log, and unbounded block
/// fetching.
#[test]
fn lagging_replica_fetches_blocks_or_snapshot() {
    for (missed_requests, needs_snapshot) in [(5, false), (100, true)] {
        for seed in sweep::seeds(0..8) {
            let mut cluster = start_cluster_with(4, seed, |config| {
                config.settings.checkpoint_interval = 8;
                config.settings.max_blocks = 40;
            });
            cluster.submit_to_all(1, 1);
            cluster.run_millis(500);

            // n4 misses some requests, then restarts.
            cluster.crash(4);
            cluster.submit_spaced(2..2 + missed_requests, 150);
            cluster.restart(4);
            cluster.run_millis(100);
            let restarts_twice = seed % 2 == 1;
            if restarts_twice {
                cluster.restart(4);
            }
            cluster.submit_to_all(1, 1_000);
            cluster.run_and_assert_complete(5_000);

            let last_index = |node| cluster.instance(node).log().last_index();
            assert_eq!(last_index(4), last_index(1), "seed {seed}");
            assert_eq!(cluster.node(4).machine().digest(), cluster.node(1).machine().digest(), "seed {seed}");
            let state_transfers = cluster.count_own_events(4, |event| matches!(event, Event::StateInstalled { .. }));
            if !needs_snapshot {
                assert_eq!(state_transfers, 0, "seed {seed}: a few blocks are fetched");
            } else if !restarts_twice {
                assert!(state_transfers > 0, "seed {seed}");
            }
        }
    }
}

#[test]
fn log_and_block_tree_stay_bounded() {
    let mut cluster = start_cluster_with(4, 1, |config| {
        config.settings.checkpoint_interval = 8;
        config.settings.max_blocks = 40;
    });
    for number in 1..=200 {
        cluster.submit_to_all(1, number);
        cluster.run_millis(50);
        for node in cluster.nodes.values() {
            assert!(node.protocol().instance().log().iter().count() <= 24);
            assert!(node.disk().log.len() <= 24 && node.disk().hard.blocks.len() <= 60);
        }
    }
    cluster.assert_safe();
}

#[test]
fn clusters_of_any_size_make_progress() {
    for nodes in (1..=10).filter(|nodes| *nodes <= 5 || sweep::is_complete()) {
        let mut cluster = start_cluster(nodes, 1);
        cluster.submit_spaced(1..=10, 200);
        cluster.assert_safe();
        assert_eq!(cluster.incomplete_count(), 0, "{nodes}");
    }
}

/// A leader appends a tick entry when an expiry is due.
#[test]
fn idle_cluster_commits_tick_on_expiry() {
    for silent in [None, Some(2), Some(3)] {
        let mut cluster = start_cluster(4, 1);
        if let Some(node) = silent {
            cluster.crash(node);
        }
        let expiry = WallTime(cluster.now + 5_000_000);
        for node in 1..=4 {
            cluster.step(node_id(node), Input::ExpiryAt(Some(expiry)));
        }

        // Nothing commits before the expiry, and one tick commits after it.
        cluster.run_millis(4_900);
        assert!(cluster.applied.is_empty());
        cluster.run_millis(1_500);
        cluster.assert_safe();
        let kinds: Vec<_> = cluster.applied.values().map(|entry| (entry.kind, entry.log_time >= expiry)).collect();
        assert_eq!(kinds, [(EntryKind::Tick, true)]);
    }
}

/// HotStuff also works with a synchronous executor, which outputs only the responses.
#[test]
fn immediate_executor_replies_to_all_requests() {
    let config = start_cluster(4, 1).config;
    let mut cluster =
        executor::MemoryCluster::<HotStuff<_>, _>::new(&config, &config.voters, &RecordingMachine::default());

    let mut responses = BTreeSet::new();
    for node in &config.voters {
        for output in cluster.step(*node, Input::Requests(vec![bundle(1, &[1, 2], 8)])).unwrap() {
            match output {
                Output::Response(_, number, Outcome::Replied(reply)) => responses.insert((reply.by, number)),
                other => panic!("{other:?}"),
            };
        }
    }
    assert_eq!(responses.len(), 8, "two replies from each of four replicas");
}
