//! Opens the committed data directory and backup of each kind of cluster, and reads their values.
//!
//! postcard stores fields by position, so a node could start on files that it misreads. Each fixture therefore has a
//! `values.txt` with the decoded values and the names of their fields.
//!
//! `BLESS=1` writes new fixtures, after a format's version was raised. `BLESS=values` rewrites only `values.txt`, after
//! a change that leaves the bytes alone, such as a new name. Keys come from a fixed seed, and no stored key expires.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::{env, fs};

use quorumscope_core::executor::LogApplier;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_harness::asynchronous::{eventually, wait_until};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::setup::keys::{ClusterPlan, SecretKey};
use quorumscope_node::setup::kind::ClusterKind;
use serde_json::Value;

use super::fixture::Nodes;
use super::{TestDaemon, bearer, send};

pub const FORMAT_CHANGED: &str = "a stored format has changed; see \"Change a stored format\" in CONTRIBUTING.md";

/// Segments are preallocated, so larger ones would only add zeros to the fixtures.
const SEGMENT_BYTES: u64 = 16 << 10;

/// `describe` returns the lines of `values.txt`, given the node's configuration and the backup.
pub async fn check_stored_format<D: TestDaemon>(
    name: &str,
    plan: ClusterPlan,
    describe: fn(&NodeConfig, &[u8]) -> Vec<String>,
) {
    let fixture: PathBuf = [D::CRATE_DIR, "fixtures", "current", name].iter().collect();
    let bless = env::var("BLESS").ok();
    if bless.as_ref().is_some_and(|scope| scope != "values") {
        write_fixture::<D>(&fixture, plan.clone()).await;
    }

    let nodes = configure_with_fixed_keys::<D>(plan.clone());
    let config = &nodes.configs[0];
    let backup_file = fs::read(fixture.join("backup")).expect(FORMAT_CHANGED);
    copy_directory(&fixture.join("data"), &config.node.data);

    let values = describe(config, &backup_file).join("\n") + "\n";
    if bless.is_some() {
        fs::write(fixture.join("values.txt"), &values).unwrap();
    }
    let expected = fs::read_to_string(fixture.join("values.txt")).unwrap();
    for (actual, expected) in values.split('\n').zip(expected.split('\n')) {
        assert_eq!(actual, expected, "{FORMAT_CHANGED}");
    }

    while_running::<D>(config, assert_values_readable(&nodes)).await;
    assert_values_readable(&Nodes::<D>::start_from(Some(&backup_file), plan, |_| {}).await).await;
}

/// A store belongs to its cluster's ID and its node's key.
fn configure_with_fixed_keys<D: TestDaemon>(plan: ClusterPlan) -> Nodes<D> {
    let mut seed = 0;
    let next_key = || {
        seed += 1;
        Ok(SecretKey::from_bytes([seed; 32]))
    };
    Nodes::<D>::configure(plan, next_key, |config| config.node.segment_bytes = Some(SEGMENT_BYTES))
}

async fn while_running<D: TestDaemon>(config: &NodeConfig, work: impl Future<Output = ()>) {
    let daemon = D::start(config.clone()).await.expect(FORMAT_CHANGED);
    work.await;
    daemon.stop().await;
}

async fn write_fixture<D: TestDaemon>(fixture: &Path, plan: ClusterPlan) {
    if fixture.exists() {
        fs::remove_dir_all(fixture).unwrap();
    }
    fs::create_dir_all(fixture).unwrap();
    let nodes = configure_with_fixed_keys::<D>(plan);
    let config = &nodes.configs[0];
    D::init(config).unwrap();
    let write = async {
        nodes.wait_until_ready(0).await;
        write_values(&nodes).await;
        fs::write(fixture.join("backup"), nodes.client().backup().await.unwrap()).unwrap();
    };
    while_running::<D>(config, write).await;
    copy_directory(&config.node.data, &fixture.join("data"));
}

/// In a single group, Ann's balance and an open session are in the snapshot, and Bob's balance is only in the log.
async fn write_values<D: TestDaemon>(nodes: &Nodes<D>) {
    let kind = nodes.configs[0].cluster.kind();
    if kind == ClusterKind::Federation {
        request_ok(nodes, "POST /federation/agents", r#"{"name":"ann","program":"counter"}"#).await;
        request_ok(nodes, "POST /federation/agents/ann/call", r#"{"number":900,"session":{"id":"a","number":1}}"#)
            .await;
        return;
    }

    let session = request_ok(nodes, "POST /sessions", "").await["session"].as_str().unwrap().to_owned();
    let headers = [bearer(&nodes.admin), ("session", session), ("request-number", "2".into())];
    assert_eq!(send(nodes.url(0), "PUT /kv/ann", &headers, "900").await.status, 200);
    if kind.is_byzantine() {
        // Each read is a batch, and so brings the next checkpoint closer.
        wait_until("a checkpoint is stored", async || {
            request_ok(nodes, "GET /kv/ann", "").await;
            request_ok(nodes, "GET /raft/status", "").await["snapshot_index"].as_u64() > Some(0)
        })
        .await;
    } else if kind != ClusterKind::Shards {
        request_ok(nodes, "POST /raft/snapshot", "").await;
    }
    request_ok(nodes, "PUT /kv/bob", "5").await;
}

async fn assert_values_readable<D: TestDaemon>(nodes: &Nodes<D>) {
    if nodes.configs[0].cluster.kind() == ClusterKind::Federation {
        assert_eq!(request_ok(nodes, "POST /federation/agents/ann/call", r#"{"number":0}"#).await["number"], 900);
    } else {
        assert_eq!(request_ok(nodes, "GET /kv/ann", "").await["value"], "900");
        assert_eq!(request_ok(nodes, "GET /kv/bob", "").await["value"], "5");
    }
}

/// Retries a request while the node is unavailable, and returns the body of its response.
async fn request_ok<D: TestDaemon>(nodes: &Nodes<D>, line: &str, body: &str) -> Value {
    let response = eventually(&format!("the node responds to `{line}`"), async || {
        Some(nodes.request(0, line, body).await).filter(|response| response.status < 500)
    })
    .await;
    assert_eq!(response.status, 200, "{line}: {}", response.text);
    response.json
}

pub fn describe_state(mut machine: impl LogApplier + Debug, snapshot: &Snapshot) -> String {
    machine.install(snapshot).expect(FORMAT_CHANGED);
    format!("{:?}\n{machine:?}", snapshot.meta)
}

/// Like Git, this omits empty directories. It also omits the reserve of disk space, which a node creates again.
fn copy_directory(from: &Path, to: &Path) {
    for entry in from.read_dir().unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target);
        } else if entry.file_name() != "reserve" {
            fs::create_dir_all(to).unwrap();
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
