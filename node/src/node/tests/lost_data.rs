//! Tests of an application's node that has lost its directory, and was initialized again.

use std::fs;

use quorumscope_harness::asynchronous::with_timeout;

use super::{Bank, cluster_size, deposit, start_bank_cluster, total_balance, under_each_protocol, wait_for_status};
use crate::{Node, NodeError, ProtocolKind, StopReason};

const FORMATTED: usize = 0;
/// A node that has all writes, and is down when the formatted one returns.
const ABSENT: usize = 1;
/// A node that has missed the last write.
const LAGGING: usize = 2;

async fn formatted_voter_stops_and_is_replaced(protocol: ProtocolKind) {
    let mut cluster = start_bank_cluster(protocol).await;
    let nodes = 0..usize::from(cluster_size(protocol));
    for node in cluster.running() {
        wait_for_status(node, "is connected", |status| status.peers.iter().all(|peer| peer.is_connected)).await;
    }
    cluster.kill(LAGGING).await;
    cluster.node(FORMATTED).propose(deposit(7)).await.unwrap();
    for node in nodes.clone() {
        cluster.kill(node).await;
    }

    let config = cluster.config(FORMATTED).clone();
    fs::remove_dir_all(&config.node.data).unwrap();
    Node::<Bank>::init(&config).unwrap();
    for node in nodes.filter(|node| *node != ABSENT) {
        cluster.restart(node).await.unwrap();
    }
    let reason = with_timeout("the node stops", cluster.node(FORMATTED).stopped()).await;
    assert!(matches!(reason, StopReason::DataLoss(_)), "{reason}");
    assert!(reason.to_string().contains("formatted again; replace n1 with a node under a new ID"), "{reason}");
    cluster.kill(FORMATTED).await;
    assert!(matches!(cluster.restart(FORMATTED).await, Err(NodeError::DataLoss { .. })));

    cluster.restart(ABSENT).await.unwrap();
    assert_eq!(cluster.node(LAGGING).read(total_balance).await, Ok(7));
    let replacement = cluster.start_new_node().await.unwrap();
    cluster.change_voters(&[replacement], &[FORMATTED]).await.unwrap();
    assert_eq!(cluster.node(replacement).read(total_balance).await, Ok(7));
}

under_each_protocol!(
    #[ignore = "waits for timeouts or restarts"]
    formatted_voter_stops_and_is_replaced
);
