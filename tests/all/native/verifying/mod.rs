//! The verifying client against four daemons, of which n1 lies to clients.

mod proxy;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Time};
use quorumscope_harness::TIMEOUT;
use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_harness::command::binary;
use quorumscope_harness::process::run;
use quorumscope_lab::check::linearizable::{self, History, Verdict};
use quorumscope_server::api::client::{Client, Condition, FailureKind};
use quorumscope_server::config::ClientConfig;

use proxy::{ATTACKS, Attack, Proxy};

const PROTOCOLS: [&str; 3] = ["pbft", "hotstuff", "hybrid"];

/// A client avoids a replica that has failed. So each client performs only this many operations, all at once.
const OPERATIONS_PER_CLIENT: u64 = 10;
const CONCURRENT_CLIENTS: usize = 4;
const KEY_COUNT: u64 = 16;
const CHECKER_STEP_BUDGET: u64 = 100_000_000;

fn client_file(cluster: &Cluster) -> PathBuf {
    cluster.sandbox.dir.join("cluster/client.toml")
}

/// Starts a cluster whose `client.toml` has the proxy's address for n1.
async fn launch_with_proxy(protocol: &str, attacks: &'static [Attack]) -> (Cluster, std::sync::Arc<Proxy>) {
    let cluster = Cluster::launch(ClusterPlan::new(&binary(), protocol));
    cluster.set("balance", "100");
    let proxy = Proxy::start(&cluster, attacks).await;
    let text = std::fs::read_to_string(client_file(&cluster)).unwrap();
    std::fs::write(client_file(&cluster), text.replace(proxy.upstream(), &proxy.url)).unwrap();
    (cluster, proxy)
}

/// Performs and records the operation with this number. It must succeed.
async fn perform_and_record(mut client: Client, number: u64, history: &RefCell<History>) {
    let key = format!("k{}", Rng::new(number, 0).below(KEY_COUNT));
    let operation = match number % 5 {
        0 => Operation::Delete { key },
        1 | 2 => Operation::Set { key, value: number.to_string() },
        _ => Operation::Get { key },
    };
    let client_id = ClientId(number + 1);
    history.borrow_mut().invoke(Time(0), client_id, RequestNumber(1), operation.clone().into());
    let value = match &operation {
        Operation::Delete { key } => client.delete(key).await.unwrap().previous,
        Operation::Set { key, value } => client.set(key, value, None).await.unwrap().previous,
        read => client.entry(read.key(), ReadConsistency::Index).await.unwrap().map(|entry| entry.value),
    };
    let text = value.as_deref().map(|value| str::from_utf8(value).unwrap());
    history.borrow_mut().respond(Time(0), client_id, RequestNumber(1), text);
}

async fn run_under_attack(protocol: &str, operations: u64) {
    let (mut cluster, proxy) = launch_with_proxy(protocol, &ATTACKS).await;
    let config = ClientConfig::load(client_file(&cluster)).unwrap();
    let history = RefCell::new(History::default());
    let run_client = async |client_index: u64| {
        let mut client = Client::new(&config, TIMEOUT).unwrap();
        let numbers = client_index * OPERATIONS_PER_CLIENT..(client_index + 1) * OPERATIONS_PER_CLIENT;
        join_all(numbers.map(|number| perform_and_record(client.clone(), number, &history))).await;
        client.close().await;
        client.take_failures()
    };
    // On a loaded machine, a client may leave the proxy before it is attacked. More clients then make up for it.
    let is_needed = |client_index: &u64| {
        client_index * OPERATIONS_PER_CLIENT < operations
            || proxy.performed_attacks.lock().unwrap().len() < ATTACKS.len()
    };
    let clients = stream::iter((0..operations).take_while(is_needed)).map(run_client);
    let failures = clients.buffer_unordered(CONCURRENT_CLIENTS).concat().await;
    cluster.assert_alive();

    assert_eq!(linearizable::check(&history.borrow(), CHECKER_STEP_BUDGET), Verdict::Linearizable, "{protocol}");
    let invalid_responses = failures.iter().filter(|failure| failure.kind == FailureKind::Invalid);
    assert_eq!(
        BTreeSet::from_iter(invalid_responses.map(|failure| failure.node)),
        [Some(NodeId(1))].into(),
        "{protocol}"
    );
    assert!(failures.iter().any(|failure| (failure.node, failure.kind) == (Some(NodeId(1)), FailureKind::Late)));
    let mut operations_by_attack = BTreeMap::new();
    for (attack, operations) in proxy.performed_attacks.lock().unwrap().values() {
        *operations_by_attack.entry(*attack).or_insert(0) += operations;
    }
    assert_eq!(operations_by_attack.len(), ATTACKS.len());
    println!(
        "{protocol}: {} operations, all complete and linearizable; attacked: {operations_by_attack:?}",
        history.borrow().len()
    );
}

#[tokio::test]
#[ignore = "starts the executable"]
async fn operations_stay_linearizable_under_attack() {
    for protocol in PROTOCOLS {
        run_under_attack(protocol, 80).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "starts the executable"]
async fn kv_names_replica_that_forges() {
    let (cluster, proxy) = launch_with_proxy("pbft", &[Attack::SignAlone]).await;
    let output = run(&mut cluster.cli_command("kv get balance --timeout 60s"));
    assert_eq!(output.stdout, b"100\n");
    let warnings = String::from_utf8(output.stderr).unwrap();
    assert!(warnings.contains(&format!("warning: n1 ({})", proxy.url)), "{warnings}");

    let proxy_only_output =
        run(&mut cluster.cli_command(&format!("kv set balance 0 --timeout 1s --endpoint {}", proxy.url)));
    assert_eq!((proxy_only_output.status.code(), proxy_only_output.stdout), (Some(3), Vec::new()));
}

/// Each write requires the revision of the one before, so a lost or repeated write fails a condition.
#[tokio::test]
#[ignore = "starts the executable"]
async fn one_off_writes_apply_once_under_attack() {
    let (cluster, _proxy) = launch_with_proxy("pbft", &ATTACKS).await;
    let config = ClientConfig::load(client_file(&cluster)).unwrap();
    let mut condition = Condition::Absent;
    for balance in (100_u64..).take(ATTACKS.len() + 1) {
        let mut client = Client::new(&config, TIMEOUT).unwrap().with_one_off_writes();
        let written = client.set_if("savings", balance.to_string(), None, condition).await.unwrap();
        condition = Condition::Revision(written.revision.unwrap());
    }
}

mod nightly {
    use super::*;

    #[tokio::test]
    #[ignore = "it takes several minutes"]
    async fn ten_thousand_pbft_operations_under_attack() {
        run_under_attack("pbft", 10_000).await;
    }

    #[tokio::test]
    #[ignore = "it takes several minutes"]
    async fn ten_thousand_hotstuff_operations_under_attack() {
        run_under_attack("hotstuff", 10_000).await;
    }

    #[tokio::test]
    #[ignore = "it takes several minutes"]
    async fn ten_thousand_hybrid_operations_under_attack() {
        run_under_attack("hybrid", 10_000).await;
    }
}
