//! Tests of status, waiting, administration and metrics.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use prometheus_client::encoding::text;
use prometheus_client::registry::Registry;
use quorumscope_core::membership::MembershipChange;
use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use tracing::instrument::WithSubscriber as _;
use tracing::span::{Attributes, Id};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

use super::{
    Bank, another_node, cluster_size, deposit, start_bank_cluster, start_stable_cluster, total_balance,
    under_each_protocol, wait_for_status,
};
use crate::ProtocolKind::{Paxos, Raft};
use crate::storage::disk::DiskFaults;
use crate::testing::TestCluster;
use crate::{LogIndex, NodeId, ProtocolKind, Rejection, RequestError, Stall, Status};

const SHORT_TIMEOUT: Duration = Duration::from_millis(50);

fn is_unsupported<T>(result: &Result<T, RequestError>) -> bool {
    matches!(result, Err(RequestError::Rejected(Rejection::Unsupported(_))))
}

/// The restarted node lacks a command. It must not be ready while it is alone, nor before it has that command.
async fn ready_only_after_catching_up(protocol: ProtocolKind) {
    let mut cluster = start_bank_cluster(protocol).await;
    let last_node = usize::from(cluster_size(protocol)) - 1;
    cluster.node(last_node).propose(deposit(1)).await.unwrap();
    cluster.kill(last_node).await;
    let missed_index = cluster.node(0).propose(deposit(2)).await.unwrap().index;
    for node in cluster.running() {
        node.wait_for_index(missed_index).await.unwrap();
        assert_eq!(node.read_stale(total_balance).await, Ok(3));
    }

    // The status shows which peers have the command.
    let leader = if protocol.is_byzantine() { 0 } else { cluster.leader().await.unwrap() };
    let shows_progress = |status: &Status| {
        let (dead, live) = status.peers.split_last().unwrap();
        assert!(dead.match_index < Some(missed_index));
        !dead.is_connected && live.iter().all(|peer| peer.is_connected && peer.match_index >= Some(missed_index))
    };
    // Any other node may have become the leader meanwhile.
    let other_node = another_node(leader);
    tokio::select! {
        _ = wait_for_status(cluster.node(leader), "shows its peers' progress", shows_progress) => {}
        _ = wait_for_status(cluster.node(other_node), "shows its peers' progress", shows_progress) => {}
    }

    // The node is not ready while it is alone.
    for node in 0..last_node {
        cluster.kill(node).await;
    }
    cluster.restart(last_node).await.unwrap();
    let lone_node = cluster.node(last_node).with_timeout(SHORT_TIMEOUT);
    assert!(matches!(lone_node.wait_until_ready().await, Err(Rejection::NotReady(_))));
    assert_eq!(lone_node.wait_for_leader().await, Err(Rejection::Unavailable));
    assert_eq!(lone_node.wait_for_index(missed_index).await, Err(Rejection::NotApplied(missed_index)));

    // The node catches up once its peers return.
    for node in 0..last_node {
        cluster.restart(node).await.unwrap();
    }
    cluster.node(last_node).wait_until_ready().await.unwrap();
    assert_eq!(cluster.node(last_node).read_stale(total_balance).await, Ok(3));

    // A pending wait ends when the node stops.
    let handle = cluster.node(last_node).handle();
    let waiting = tokio::spawn(async move { handle.wait_for_index(LogIndex::MAX).await });
    cluster.kill(last_node).await;
    let result = waiting.await.unwrap();
    assert!(matches!(result, Err(Rejection::Stopped(_))), "{result:?}");
}

/// A follower adds a voter, and then removes itself.
async fn follower_changes_voters(protocol: ProtocolKind) {
    let mut cluster = start_bank_cluster(protocol).await;
    let new_index = cluster.start_new_node().await.unwrap();
    let new_node = cluster.node(new_index);
    assert_eq!(new_node.status().await.unwrap().stall, Some(Stall::NotAMember));

    let follower = cluster.node(another_node(cluster.leader().await.unwrap()));
    let authority = Some(cluster.authority().key());
    follower.change_voters(&[new_node.id()], &[], authority).await.unwrap();
    new_node.wait_until_ready().await.unwrap();
    follower.change_voters(&[], &[follower.id()], authority).await.unwrap();

    let applied = new_node.propose(deposit(1)).await.unwrap();
    let status =
        wait_for_status(new_node, "knows of the removal", |status| !status.voters.contains(&follower.id())).await;
    assert_eq!(status.voters.len(), usize::from(cluster_size(protocol)));
    for (epoch, term) in [(status.epoch, status.term), (applied.epoch, applied.term)] {
        assert!(term.0 < 100_000, "{term}");
        assert!(if protocol.is_byzantine() { epoch >= 2 } else { epoch == 0 }, "{epoch}");
    }
}

async fn single_node_runs_supported_operations(protocol: ProtocolKind) {
    let cluster = TestCluster::start(protocol, 1, Bank::default).await.unwrap();
    let node = cluster.node(0);
    assert_eq!(node.wait_for_leader().await, Ok(node.id()));
    let applied = node.propose(deposit(1)).await.unwrap();
    let transfer = node.transfer_leadership(node.id()).await;
    assert!(if protocol == Raft { transfer.is_ok() } else { is_unsupported(&transfer) }, "{transfer:?}");
    let snapshot = node.take_snapshot().await;
    if protocol.is_byzantine() {
        assert!(is_unsupported(&snapshot) && is_unsupported(&node.add_observer(NodeId(2)).await));
    } else {
        assert!(snapshot.unwrap() >= applied.index);
        assert!(node.status().await.unwrap().snapshot_index >= applied.index);
    }
}

under_each_protocol!(
    #[ignore = "waits for timeouts or restarts"]
    ready_only_after_catching_up,
    follower_changes_voters,
    single_node_runs_supported_operations
);

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn follower_adds_and_removes_observer() {
    for protocol in [Raft, Paxos] {
        let mut cluster = start_bank_cluster(protocol).await;
        let observer = cluster.start_new_node().await.unwrap();
        let observer = cluster.node(observer);
        let follower = cluster.node(another_node(cluster.leader().await.unwrap()));
        follower.propose(deposit(1)).await.unwrap();
        for _ in 0..2 {
            follower.add_observer(observer.id()).await.unwrap();
        }
        let status = follower.status().await.unwrap();
        assert_eq!((status.observers, status.voters.len(), status.peers.len()), (vec![observer.id()], 3, 3));
        observer.wait_until_ready().await.unwrap();
        assert_eq!(observer.propose(deposit(2)).await.unwrap().output, 3);
        assert_eq!(observer.read(total_balance).await, Ok(3));

        for result in [follower.add_observer(follower.id()).await, follower.remove_observer(follower.id()).await] {
            assert!(matches!(result, Err(RequestError::Rejected(Rejection::Membership(_)))), "{result:?}");
        }
        follower.remove_observer(observer.id()).await.unwrap();
        wait_for_status(follower, "lists no observer", |status| status.observers.is_empty()).await;
    }
}

/// The old quorum needs the removed voter, so the call must not return before the change is in effect.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn removed_voter_may_stop_at_once() {
    for protocol in [Raft, Paxos] {
        let mut cluster = TestCluster::start(protocol, 2, Bank::default).await.unwrap();
        let leader = cluster.leader().await.unwrap();
        let removed = cluster.node(another_node(leader)).handle();
        tokio::spawn(async move { removed.change_voters(&[], &[removed.id()], None).await }).await.unwrap().unwrap();
        cluster.kill(another_node(leader)).await;
        assert_eq!(cluster.node(leader).propose(deposit(1)).await.unwrap().output, 1);
    }
}

/// The HTTP API makes one attempt, so a script's next change must not find the last one still in progress.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn next_change_is_accepted_after_change_of_non_voters() {
    for protocol in [Raft, Paxos] {
        let cluster = start_stable_cluster(protocol).await;
        let leader = cluster.node(0);
        leader.propose(deposit(1)).await.unwrap();
        // With fast disks, Paxos often fills its window between two polls.
        for node in cluster.running() {
            node.connection.disk.set_faults(DiskFaults { delay: Duration::from_millis(50), ..DiskFaults::default() });
        }

        let administrator = leader.connection.administrator(None);
        for change in [
            MembershipChange { add: vec![NodeId(8)], ..MembershipChange::default() },
            MembershipChange { observe: vec![NodeId(9)], ..MembershipChange::default() },
            MembershipChange { remove: vec![NodeId(8)], ..MembershipChange::default() },
            MembershipChange { remove: vec![NodeId(9)], ..MembershipChange::default() },
        ] {
            let index = administrator.begin_change(&change).await.unwrap();
            administrator.complete_change(&change, index).await.unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn leader_rejects_administration_by_non_voters() {
    for protocol in [Raft, Paxos] {
        let mut cluster = TestCluster::start(protocol, 1, Bank::default).await.unwrap();
        let observer = cluster.start_new_node().await.unwrap();
        let learner = cluster.start_new_node().await.unwrap();
        let [leader, observer, learner] = [0, observer, learner].map(|node| cluster.node(node));
        leader.add_observer(observer.id()).await.unwrap();
        let change = MembershipChange { add: vec![learner.id()], ..MembershipChange::default() };
        let administrator = leader.connection.administrator(None);
        let index = administrator.begin_change(&change).await.unwrap();
        let (_, members) = administrator.complete_change(&change, index).await.unwrap();

        let reason = "this node is not a voter; make the request on a voter";
        let denied = Err(Rejection::Membership(reason.into()).into());
        for node in [observer, learner] {
            assert_eq!(node.change_voters(&[learner.id()], &[], None).await, denied);
            assert_eq!(node.add_observer(NodeId(9)).await, denied);
            assert_eq!(node.remove_observer(observer.id()).await, denied);
            if protocol == Raft {
                assert_eq!(node.transfer_leadership(leader.id()).await, Err(Rejection::Transfer(reason.into()).into()));
            }
        }
        leader.propose(deposit(1)).await.unwrap();
        assert_eq!(leader.connection.observe().await.unwrap().members, members);
    }
}

/// The node sees nothing from the leader once it is removed, so only a follower can confirm the outcome.
#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn removed_node_learns_outcome_without_leader() {
    let cluster = start_stable_cluster(Raft).await;
    let [leader, removed] = [0, 1].map(|node| cluster.node(node));
    let removed_ids = [removed.id()];
    let cut_off_after_removal = async {
        // A pause between the polls would let the leader report the outcome before the cut.
        let removal = async { while leader.status().await.unwrap().voters.contains(&removed.id()) {} };
        with_timeout("the leader has removed the node", removal).await;
        leader.connection.peers.upgrade().unwrap().set_cut(&removed_ids);
    };
    let (result, ()) = tokio::join!(removed.change_voters(&[], &removed_ids, None), cut_off_after_removal);
    assert_eq!(result, Ok(()));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn follower_transfers_leadership_under_load() {
    let cluster = start_stable_cluster(Raft).await;
    let [follower, target] = [1, 2].map(|node| cluster.node(node));
    let load = async {
        for balance in 1..=u64::MAX {
            assert_eq!(follower.propose(deposit(1)).await.unwrap().output, balance);
        }
    };
    tokio::select! {
        () = load => {}
        result = follower.transfer_leadership(target.id()) => result.unwrap(),
    }
    assert!(target.status().await.unwrap().counters.elections > 0);
    let result = follower.transfer_leadership(NodeId(9)).await;
    assert_eq!(result, Err(Rejection::Transfer("n9 is not a voter; choose a voter".into()).into()));
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn view_changes_count_as_elections() {
    for protocol in [ProtocolKind::Pbft, ProtocolKind::HotStuff, ProtocolKind::Hybrid] {
        let mut cluster = start_bank_cluster(protocol).await;
        let leader = cluster.leader().await.unwrap();
        cluster.kill(leader).await;
        let survivor = cluster.node((leader + 1) % 4);
        survivor.propose(deposit(1)).await.unwrap();
        survivor.propose(deposit(1)).await.unwrap();
        assert!(survivor.status().await.unwrap().counters.elections > 0, "{protocol}");
    }
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn metrics_follow_node_until_it_stops() {
    let mut cluster = TestCluster::start(Raft, 1, Bank::default).await.unwrap();
    let mut registry = Registry::default();
    let labelled = registry.sub_registry_with_label(("app".into(), "bank".into()));
    cluster.node(0).register_metrics(labelled).await.unwrap();
    let scrape = || {
        let mut page = String::new();
        text::encode(&mut page, &registry).unwrap();
        page
    };

    let page = scrape();
    assert!(page.contains("consensus_voters{app=\"bank\"} 1\n"), "{page}");
    assert!(page.contains("le=\"+Inf\"") && page.contains("consensus_snapshots_total{app=\"bank\"} 0\n"), "{page}");
    cluster.node(0).propose(deposit(1)).await.unwrap();
    cluster.node(0).take_snapshot().await.unwrap();
    let counts_snapshot = async || !scrape().contains("consensus_snapshots_total{app=\"bank\"} 0\n");
    wait_until("the metrics count the snapshot", counts_snapshot).await;

    cluster.kill(0).await;
    assert_eq!(scrape(), "# EOF\n");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn requests_open_spans() {
    struct SpanNames(Arc<Mutex<Vec<&'static str>>>);

    impl<S: tracing::Subscriber> Layer<S> for SpanNames {
        fn on_new_span(&self, span: &Attributes<'_>, _: &Id, _: Context<'_, S>) {
            self.0.lock().unwrap().push(span.metadata().name());
        }
    }

    // With only one subscriber, `tracing` lets the first thread that reaches a call site decide whether it is enabled.
    let _second_subscriber = tracing::Dispatch::new(tracing_subscriber::registry());
    let names = Arc::new(Mutex::new(Vec::new()));
    let requests = async {
        let cluster = TestCluster::start(Raft, 1, Bank::default).await.unwrap();
        cluster.node(0).propose(deposit(1)).await.unwrap();
        cluster.node(0).read(total_balance).await.unwrap();
    };
    requests.with_subscriber(tracing_subscriber::registry().with(SpanNames(Arc::clone(&names)))).await;
    assert_eq!(*names.lock().unwrap(), ["consensus.node", "consensus.propose", "consensus.read"]);
}
