//! Tests of the typed interface, on real sockets and disks.

mod blocking;
mod checkpoints;
mod damage;
mod divergence;
mod encoding;
mod failed_saves;
mod failures;
mod in_code;
mod lifecycle;
mod lost_data;
mod operations;
mod recovery;
mod relay;
mod replay;
mod slow_links;
mod stored_formats;
mod tutorial;
mod upgrade;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use quorumscope_harness::asynchronous::{STABLE_ELECTION_TIMEOUT, eventually, wait_until, with_timeout};
use serde::{Deserialize, Serialize};

use crate::testing::TestCluster;
use crate::{Context, Hooks, LogIndex, Node, NodeId, ProtocolKind, Rejection, RequestError, Role, StateMachine};
use crate::{Handle, SnapshotError, Snapshotter, Status, SubscriptionError, Term, UnknownOutcome, Update};

/// Balances behind a lock. Applying a command to a second instance that shares the lock would count it twice.
#[derive(Default)]
struct Bank(Arc<Mutex<BTreeMap<String, u64>>>);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Deposit(String, u64);

impl StateMachine for Bank {
    type Command = Deposit;
    type Output = u64;

    fn apply(&mut self, Deposit(account, amount): Deposit, _: &Context) -> u64 {
        let mut balances = self.0.lock().unwrap();
        let balance = balances.entry(account).or_default();
        *balance += amount;
        *balance
    }

    fn adds_data(Deposit(_, amount): &Deposit) -> bool {
        *amount > 0
    }
}

impl Snapshotter for Bank {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        self.0.lock().unwrap().save()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.0.lock().unwrap().restore(snapshot)
    }
}

fn deposit(amount: u64) -> Deposit {
    Deposit("a".into(), amount)
}

fn total_balance(bank: &Bank) -> u64 {
    bank.0.lock().unwrap().values().sum()
}

fn cluster_size(protocol: ProtocolKind) -> u16 {
    if protocol.is_byzantine() { 4 } else { 3 }
}

async fn start_bank_cluster(protocol: ProtocolKind) -> TestCluster<Bank> {
    TestCluster::start(protocol, cluster_size(protocol), Bank::default).await.unwrap()
}

/// Starts a cluster, and waits until a quorum has confirmed each node.
async fn start_confirmed_cluster<S: StateMachine>(
    protocol: ProtocolKind,
    initial: impl Fn() -> S + Send + Sync + 'static,
) -> TestCluster<S> {
    let cluster = TestCluster::start(protocol, cluster_size(protocol), initial).await.unwrap();
    for node in cluster.running() {
        node.read(|_| ()).await.unwrap();
    }
    cluster
}

/// Starts three Raft or Paxos nodes, of which the first is the leader and stays so on a loaded machine.
async fn start_stable_cluster(protocol: ProtocolKind) -> TestCluster<Bank> {
    let lengthen_timeout = |config: &mut crate::Config| {
        config.consensus.election_timeout = Some(STABLE_ELECTION_TIMEOUT);
        config.consensus.heartbeat = Some(Duration::from_millis(50));
    };
    let cluster = TestCluster::start_with(protocol, 3, Bank::default, lengthen_timeout).await.unwrap();
    for node in cluster.running() {
        wait_for_status(node, "is connected", |status| status.peers.iter().all(|peer| peer.is_connected)).await;
    }
    assert!(cluster.node(0).connection.replica.fire_timer().await);
    assert_eq!(cluster.leader().await, Ok(0));
    cluster
}

/// Waits until the status of `node` meets `condition`. The node is the subject of `description`.
async fn wait_for_status<S: StateMachine>(
    node: &Handle<S>,
    description: &str,
    condition: impl Fn(&Status) -> bool,
) -> Status {
    let description = format!("{} {description}", node.id());
    eventually(&description, async || Some(node.status().await.unwrap()).filter(&condition)).await
}

/// Calls `propose` until `node` has a snapshot.
async fn propose_until_snapshot<S: StateMachine>(node: &Handle<S>, mut propose: impl AsyncFnMut()) {
    let proposing = async {
        while node.status().await.unwrap().snapshot_index == LogIndex::ZERO {
            propose().await;
        }
    };
    with_timeout(&format!("{} has a snapshot", node.id()), proposing).await;
}

/// Implements `StateMachine` under the name `Queue`, which the releases of one application share.
macro_rules! impl_queue_machine {
    ($state:ty, |$this:ident, $command:ident: $input:ty| -> $output:ty $body:block) => {
        impl StateMachine for $state {
            type Command = $input;
            type Output = $output;

            fn apply(&mut self, $command: $input, _: &Context) -> $output {
                let $this = self;
                $body
            }

            fn name() -> &'static str {
                "Queue"
            }
        }
    };
}
use impl_queue_machine;

/// The index of a node other than `node`.
fn another_node(node: usize) -> usize {
    if node == 0 { 1 } else { 0 }
}

/// Each deposit of 1 returns the new balance, so the outputs are 1, 2, 3, ... exactly if each is applied once.
async fn applies_each_deposit_once(protocol: ProtocolKind) {
    let mut cluster = start_bank_cluster(protocol).await;
    let mut balances = Vec::new();
    for _ in 0..2 {
        let leader = cluster.leader().await.unwrap();
        let client = cluster.node(another_node(leader)).handle();
        balances.push(client.propose(deposit(1)).await.unwrap().output);
        let deposit_twice = async || [client.propose(deposit(1)).await, client.propose(deposit(1)).await];

        // The leader dies once it has applied some of the deposits, while others are in flight.
        let (_, mut applied) = cluster.node(leader).subscribe(|_| ()).await.unwrap();
        let kill = async {
            with_timeout("the leader applies a deposit", applied.next()).await;
            cluster.kill(leader).await;
        };
        let (results, ()) = tokio::join!(join_all((0..40).map(|_| deposit_twice())), kill);
        balances.extend(results.into_iter().flatten().map(|result| result.unwrap().output));
        cluster.restart(leader).await.unwrap();
    }

    // Continue until every node has taken a snapshot.
    let leader = cluster.node(cluster.leader().await.unwrap());
    for node in cluster.running() {
        propose_until_snapshot(node, async || balances.push(leader.propose(deposit(1)).await.unwrap().output)).await;
    }
    let deposits = balances.len() as u64;
    balances.sort_unstable();
    assert_eq!(balances, Vec::from_iter(1..=deposits));

    // The total survives a restart of the whole cluster.
    for node in 0..cluster_size(protocol).into() {
        cluster.kill(node).await;
    }
    for node in 0..cluster_size(protocol).into() {
        cluster.restart(node).await.unwrap();
    }
    for node in cluster.running() {
        assert_eq!(node.read(total_balance).await, Ok(deposits), "{}", node.id());
    }
}

/// Replaces one voter with a new node, which must then serve requests.
async fn replaces_voter(protocol: ProtocolKind) {
    let mut cluster = start_bank_cluster(protocol).await;
    cluster.node(0).propose(deposit(7)).await.unwrap();
    let new_index = cluster.start_new_node().await.unwrap();
    let old_index = another_node(cluster.leader().await.unwrap());
    cluster.change_voters(&[new_index], &[old_index]).await.unwrap();
    cluster.kill(old_index).await;
    assert_eq!(cluster.node(new_index).propose(deposit(1)).await.unwrap().output, 8);

    let voters = cluster.node(cluster.leader().await.unwrap()).status().await.unwrap().voters;
    assert!(
        voters.len() == usize::from(cluster_size(protocol)) && !voters.contains(&cluster.config(old_index).node.id),
        "{voters:?}"
    );
    assert_eq!(cluster.change_voters(&[new_index], &[old_index]).await, Ok(()), "repeating a change is safe");
}

/// Defines a module for each function, with one test for each protocol. `#[ignore = "reason"]` applies to all five.
macro_rules! under_each_protocol {
    (#[ignore = $reason:literal] $($test:ident),*) => {$(
        mod $test {
            $crate::node::tests::under_each_protocol!(@ $test:
                #[ignore = $reason] raft Raft,
                #[ignore = $reason] paxos Paxos,
                #[ignore = $reason] pbft Pbft,
                #[ignore = $reason] hotstuff HotStuff,
                #[ignore = $reason] hybrid Hybrid
            );
        }
    )*};
    ($($test:ident),*) => {$(
        mod $test {
            $crate::node::tests::under_each_protocol!(@ $test:
                raft Raft,
                paxos Paxos,
                pbft Pbft,
                #[ignore = "slow without optimisation"] hotstuff HotStuff,
                #[ignore = "slow without optimisation"] hybrid Hybrid
            );
        }
    )*};
    (@ $test:ident: $($(#[$attribute:meta])* $name:ident $protocol:ident),*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$attribute])*
        async fn $name() {
            super::$test(crate::ProtocolKind::$protocol).await;
        }
    )*};
}
use under_each_protocol;

under_each_protocol!(applies_each_deposit_once, replaces_voter);

#[tokio::test]
async fn read_on_any_node_sees_completed_proposal() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Paxos] {
        let cluster = start_bank_cluster(protocol).await;
        for round in 0..12 {
            let applied = cluster.node(round % 3).propose(deposit(1)).await.unwrap();
            assert!(applied.term > Term(0));
            assert_eq!(cluster.node((round + 1) % 3).read(total_balance).await, Ok(applied.output), "{protocol}");
        }
    }
}

#[tokio::test]
async fn request_without_quorum_is_rejected_unless_it_reached_a_log() {
    let mut cluster = start_bank_cluster(ProtocolKind::Raft).await;
    cluster.node(0).propose(deposit(1)).await.unwrap();
    cluster.kill(1).await;
    cluster.kill(2).await;
    wait_for_status(cluster.node(0), "knows no leader", |status| status.leader.is_none()).await;
    let lone_node = cluster.node(0).with_timeout(Duration::from_secs(1));
    assert_eq!(lone_node.propose(deposit(100)).await, Err(Rejection::Unavailable.into()));
    assert_eq!(lone_node.read(total_balance).await, Err(Rejection::Unavailable));
    assert!(cluster.node(0).read_stale(total_balance).await.is_ok());
    cluster.restart(1).await.unwrap();
    assert_eq!(cluster.node(0).propose(deposit(1)).await.unwrap().output, 2, "a rejected command is never applied");

    // Any replica may have received a Byzantine node's request.
    let mut cluster = start_bank_cluster(ProtocolKind::Pbft).await;
    cluster.node(0).propose(deposit(1)).await.unwrap();
    cluster.kill(2).await;
    cluster.kill(3).await;
    let result = cluster.node(0).with_timeout(Duration::from_secs(1)).propose(deposit(1)).await;
    assert_eq!(result, Err(RequestError::OutcomeUnknown(UnknownOutcome::TimedOut(Some(crate::Stage::Agreement)))));
}

#[tokio::test]
async fn subscription_continues_from_state_and_ends_at_shutdown() {
    let mut cluster = start_bank_cluster(ProtocolKind::Raft).await;
    cluster.node(0).propose(deposit(5)).await.unwrap();
    cluster.node(1).read(total_balance).await.unwrap();
    let (before, mut updates) = cluster.node(1).subscribe(total_balance).await.unwrap();
    let applied = cluster.node(2).propose(deposit(2)).await.unwrap();
    let update = with_timeout("the deposit is reported", updates.next()).await;
    let Some(Ok(Update::Applied { context, command, output })) = update else { panic!("{update:?}") };
    assert_eq!((before, command, output), (5, deposit(2), 7));
    assert!(context.index <= applied.index && context.unix_time() > Duration::from_secs(1_700_000_000));

    let handle = cluster.node(1).handle();
    cluster.take(1).unwrap().shutdown().await;
    assert!(with_timeout("the subscription ends", updates.next()).await.is_none());
    assert_eq!(handle.propose(deposit(1)).await, Err(Rejection::Stopped(crate::StopReason::Shutdown).into()));
}

/// HotStuff knows a leader in every view, so only the missing reports reveal that the node is alone.
#[tokio::test]
#[ignore = "slow without optimisation"]
async fn subscription_reports_stall_and_continues() {
    let check_stall = async |protocol| {
        let mut cluster = start_bank_cluster(protocol).await;
        let other_nodes = 1..usize::from(cluster_size(protocol));
        for node in other_nodes.clone() {
            cluster.kill(node).await;
        }
        let ((), mut updates) = cluster.node(0).subscribe(|_| ()).await.unwrap();
        let first = with_timeout("the stall is reported", updates.next()).await;
        assert!(matches!(first, Some(Err(SubscriptionError::Stalled(crate::Stall::NoQuorum)))), "{first:?}");
        assert_eq!(cluster.node(0).status().await.unwrap().stall, Some(crate::Stall::NoQuorum));
        for node in other_nodes {
            cluster.restart(node).await.unwrap();
        }
        cluster.node(0).propose(deposit(2)).await.unwrap();
        let is_deposit = async || matches!(updates.next().await.unwrap(), Ok(Update::Applied { output: 2, .. }));
        wait_until("the deposit is reported", is_deposit).await;
    };
    tokio::join!(check_stall(ProtocolKind::Raft), check_stall(ProtocolKind::HotStuff));
}

#[tokio::test]
async fn subscriber_that_falls_behind_gets_an_error() {
    let (subscribers, mut observer) = super::Subscribers::new();
    let mut updates = crate::Subscription::<Bank>::new(&subscribers);
    for _ in 0..1 << 20 {
        observer(quorumscope_core::machine::user::StateChange::Restored);
    }
    let last = loop {
        match with_timeout("an update arrives", updates.next()).await {
            Some(Ok(Update::Restored)) => {}
            other => break other,
        }
    };
    assert!(matches!(last, Some(Err(SubscriptionError::Lagged))) && updates.next().await.is_none(), "{last:?}");
}

#[tokio::test]
async fn node_built_in_code_calls_hooks_and_survives_panic_in_read() {
    struct RoleReporter(tokio::sync::watch::Sender<Role>);

    impl Hooks for RoleReporter {
        fn on_state(&mut self, role: Role, _: Term) {
            self.0.send_replace(role);
        }
    }

    let dir = tempfile::tempdir().unwrap();
    let plan = crate::ClusterPlan { nodes: 1, ..Default::default() };
    let mut config = crate::Config::generate(dir.path(), &plan).unwrap().remove(0);
    config.node.listen_peer.set_port(0);
    config.node.segment_bytes = Some(1 << 20);
    Node::<Bank>::init(&config).unwrap();
    let (roles, mut role) = tokio::sync::watch::channel(Role::Follower);
    let node = Node::start_with_hooks(config, Bank::default, RoleReporter(roles)).await.unwrap();
    with_timeout("the hook reports the leader's role", role.wait_for(|role| *role == Role::Leader)).await.unwrap();

    let handle = node.handle();
    assert!(tokio::spawn(async move { handle.read(|_| panic!("a bug")).await }).await.unwrap_err().is_panic());
    assert_eq!(node.propose(deposit(3)).await.unwrap().output, 3);
    assert_eq!(node.status().await.unwrap().leader, Some(NodeId(1)));
}
