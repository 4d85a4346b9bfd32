//! Tests of nodes that leave the cluster, are replaced, or start again at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorumscope_harness::asynchronous::wait_until;

use super::{Bank, another_node, deposit, start_bank_cluster, total_balance, wait_for_status};
use crate::ProtocolKind::{Paxos, Pbft, Raft};
use crate::runtime::machine_thread::MachineLock;
use crate::testing::TestCluster;
use crate::{Context, Node, NodeError, SnapshotError, Snapshotter, Stall, StateMachine, StoreError};

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn removed_node_reports_that_it_is_not_a_member() {
    let cases = [(Raft, false), (Raft, true), (Paxos, false), (Paxos, true), (Pbft, false)];
    join_all(cases.map(async |(protocol, removes_leader)| {
        let cluster = start_bank_cluster(protocol).await;
        let leader = cluster.leader().await.unwrap();
        let removed = if removes_leader { leader } else { another_node(leader) };
        cluster.change_voters(&[], &[removed]).await.unwrap();

        // Without a leader, the replica itself soon reports the lack of a quorum.
        let node = cluster.node(removed);
        if !protocol.is_byzantine() {
            let lacks_quorum = async || node.connection.observe().await.unwrap().stall == Some(Stall::NoQuorum);
            wait_until(&format!("the removed {protocol} node lacks a quorum"), lacks_quorum).await;
        }
        wait_for_status(node, "reports that it is not a member", |status| status.stall == Some(Stall::NotAMember))
            .await;
    }))
    .await;
}

#[tokio::test]
async fn replaced_node_leaves_rejected_peers() {
    let mut cluster = start_bank_cluster(Raft).await;
    cluster.kill(1).await;
    let old_id = cluster.config(1).node.id;
    let new = cluster.start_new_node().await.unwrap();

    // The new node answers at the address of the old one.
    *cluster.config_mut(1) = cluster.config(new).clone();
    cluster.kill(new).await;
    cluster.restart(1).await.unwrap();
    let survivor = cluster.node(0);
    wait_for_status(survivor, "rejects the old ID", |status| {
        status.rejected_peers.iter().any(|(peer, _)| *peer == old_id)
    })
    .await;

    survivor.change_voters(&[cluster.node(1).id()], &[old_id], None).await.unwrap();
    assert_eq!(survivor.status().await.unwrap().rejected_peers, []);
}

#[tokio::test]
async fn observer_becomes_voter_as_the_error_advises() {
    for protocol in [Raft, Paxos] {
        let mut cluster = TestCluster::start(protocol, 1, Bank::default).await.unwrap();
        let observer = cluster.start_new_node().await.unwrap();
        let [voter, observer] = [0, observer].map(|index| cluster.node(index));
        voter.add_observer(observer.id()).await.unwrap();
        let error = voter.change_voters(&[observer.id()], &[], None).await.unwrap_err().to_string();
        assert!(error.contains("call `remove_observer` first, and then `change_voters`"), "{error}");

        voter.remove_observer(observer.id()).await.unwrap();
        voter.change_voters(&[observer.id()], &[], None).await.unwrap();
        observer.wait_until_ready().await.unwrap();
        assert_eq!(voter.status().await.unwrap().voters.len(), 2);
    }
}

#[tokio::test]
async fn start_waits_for_a_dropped_node() {
    let mut cluster = TestCluster::start(Raft, 1, Bank::default).await.unwrap();
    for round in 1..=4 {
        let node = cluster.take(0).unwrap();
        node.propose(deposit(1)).await.unwrap();
        if round % 2 == 0 {
            drop(node);
        } else {
            assert_eq!(node.shutdown().now_or_never(), None);
        }
        cluster.restart(0).await.unwrap();
        assert_eq!(cluster.node(0).read(total_balance).await, Ok(round));
    }

    let mut config = cluster.config(0).clone();
    config.consensus.request_timeout = Some(Duration::from_millis(50));
    let error = Node::start(config, Bank::default).await.unwrap_err();
    assert!(matches!(error, NodeError::Store(StoreError::Locked)), "{error}");
}

#[tokio::test]
async fn failed_start_has_dropped_the_state() {
    /// Stands for a database that takes a moment to close.
    #[derive(Default)]
    struct SlowToClose(Arc<AtomicBool>);

    impl Drop for SlowToClose {
        fn drop(&mut self) {
            std::thread::sleep(Duration::from_millis(100));
            self.0.store(true, Relaxed);
        }
    }

    impl Snapshotter for SlowToClose {
        fn save(&self) -> Result<Vec<u8>, SnapshotError> {
            Ok(Vec::new())
        }

        fn restore(&mut self, _: &[u8]) -> Result<(), SnapshotError> {
            Ok(())
        }
    }

    impl StateMachine for SlowToClose {
        type Command = ();
        type Output = ();

        fn apply(&mut self, (): (), _: &Context) {}
    }

    let mut cluster = TestCluster::start(Raft, 1, SlowToClose::default).await.unwrap();
    cluster.kill(0).await;
    // The cluster keeps the member's own port bound.
    let mut config = cluster.config(0).clone();
    config.node.listen_peer = config.cluster.members[0].peer.parse().unwrap();
    let is_closed = Arc::new(AtomicBool::new(false));
    let error = Node::start(config.clone(), || SlowToClose(Arc::clone(&is_closed))).await.unwrap_err();
    assert!(matches!(error, NodeError::Listen(address, _) if address == config.node.listen_peer), "{error}");
    assert!(is_closed.load(Relaxed));
    MachineLock::try_acquire(&config.node.data).unwrap();
}
