//! Tests that apply to several kinds of cluster, and the helpers of all API tests.
//!
//! `quorumscope-federation-server` includes this module too. Each crate runs a test on the kinds of cluster that it
//! serves. The parent module defines `TestDaemon`, `is_served` and `FIRST_PORT`.

mod disk_full;
pub mod fixture;
pub mod formats;
pub mod one_off;
pub mod progress;
pub mod reader;
mod readiness;
mod restore_time;
pub mod retries;
mod routing;
mod sessions;
pub mod stored_formats;
pub mod validation;
pub mod values;

use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use hyper::{HeaderMap, Request};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::setup::keys::{self, ClusterPlan};
use quorumscope_server::api::client::Connection;
use serde_json::Value;
use tempfile::TempDir;

use super::{FIRST_PORT, TestDaemon, is_served};

/// Test timeout. It is long enough that only a broken node exceeds it.
pub const TIMEOUT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

const MAX_RESPONSE_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub struct TestResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
    pub json: Value,
}

impl TestResponse {
    /// Returns the HTTP status and the error code, which is empty for a success.
    pub fn problem(&self) -> (u16, &str) {
        (self.status, self.json["code"].as_str().unwrap_or_default())
    }
}

pub fn bearer(token: &str) -> (&'static str, String) {
    ("authorization", format!("Bearer {token}"))
}

/// Sends `line`, such as `GET /kv/x`, on a new connection.
pub async fn send(url: &str, line: &str, headers: &[(&str, String)], body: impl Into<Bytes>) -> TestResponse {
    send_on(&mut Connection::open(url, None).await.unwrap(), line, headers, body).await
}

pub async fn send_on(
    connection: &mut Connection,
    line: &str,
    headers: &[(&str, String)],
    body: impl Into<Bytes>,
) -> TestResponse {
    let (method, target) = line.split_once(' ').unwrap();
    let mut request = Request::builder().method(method).uri(target);
    for (name, value) in headers {
        request = request.header(*name, value);
    }

    let response =
        tokio::time::timeout(TIMEOUT, connection.send(request, body.into(), MAX_RESPONSE_BYTES)).await.expect(line);
    let (head, body) = response.unwrap().into_parts();
    let text = String::from_utf8_lossy(&body).into();
    let json = serde_json::from_slice(&body).unwrap_or_default();
    TestResponse { status: head.status.as_u16(), headers: head.headers, text, json }
}

/// Calls `poll` until it returns a value. Panics after [`TIMEOUT`].
pub async fn poll_until<T>(mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let polling = async {
        loop {
            match poll().await {
                Some(value) => return value,
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.expect("the condition never held")
}

/// Calls `condition` until it returns `true`. Panics after [`TIMEOUT`].
pub async fn wait_until(mut condition: impl AsyncFnMut() -> bool) {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.expect("the condition never held");
}

/// Returns a free base port for up to four nodes, below the ephemeral port range. Each test gets a different one.
pub fn free_base_port() -> u16 {
    // The range has 20 blocks of 200 ports. A block has 20 slots of 5 ports, and as many again 100 ports higher.
    const SLOTS_PER_BLOCK: u16 = 20;
    const BLOCK_COUNT: u16 = 20;
    const SLOT_COUNT: u16 = BLOCK_COUNT * SLOTS_PER_BLOCK;
    const PORTS_PER_BLOCK: u16 = 200;
    const PORTS_PER_SLOT: u16 = 5;
    const SECOND_PORT_OFFSET: u16 = 100;
    static SLOTS_TRIED: AtomicU16 = AtomicU16::new(0);

    let is_free = |port: u16| std::net::TcpListener::bind(("127.0.0.1", port)).is_ok();
    // Concurrent test processes usually start in different blocks.
    let first_slot = std::process::id() as u16 % BLOCK_COUNT * SLOTS_PER_BLOCK;
    for _ in 0..SLOT_COUNT {
        let slot = (first_slot + SLOTS_TRIED.fetch_add(1, Relaxed)) % SLOT_COUNT;
        let base = FIRST_PORT + slot / SLOTS_PER_BLOCK * PORTS_PER_BLOCK + slot % SLOTS_PER_BLOCK * PORTS_PER_SLOT;
        if (1..=4).all(|node| is_free(base + node) && is_free(base + SECOND_PORT_OFFSET + node)) {
            return base;
        }
    }
    panic!("a free port")
}

/// Generates the configuration for a single-node cluster.
pub fn generate_single_node(plan: ClusterPlan) -> (NodeConfig, TempDir) {
    let dir = TempDir::new().unwrap();
    let files = keys::generate(dir.path(), &ClusterPlan { nodes: 1, port: free_base_port(), ..plan }).unwrap();
    let mut config = NodeConfig::load_with(&files[0], []).unwrap();
    (config.node.segment_bytes, config.consensus.election_timeout) = (Some(1 << 20), Some(Duration::from_millis(150)));
    (config, dir)
}

pub fn init_with_format(config: &NodeConfig, format: u8) {
    let mut capped_config = config.clone();
    capped_config.node.max_format = Some(format);
    TestDaemon::init(&capped_config).unwrap();
}

/// Returns the plans of the clusters that the crate under test serves.
pub fn served_plans(plans: impl IntoIterator<Item = ClusterPlan>) -> Vec<ClusterPlan> {
    let served: Vec<_> = plans.into_iter().filter(is_served).collect();
    assert!(!served.is_empty(), "a common test needs a cluster for each crate");
    served
}
