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

#[derive(Debug)]
pub struct TestResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
    pub json: Value,
}

impl TestResponse {
    pub fn problem(&self) -> (u16, &str) {
        (self.status, self.json["code"].as_str().unwrap_or_default())
    }
}

pub fn bearer(token: &str) -> (&'static str, String) {
    ("authorization", format!("Bearer {token}"))
}

pub async fn send(url: &str, line: &str, headers: &[(&str, String)], body: impl Into<Bytes>) -> TestResponse {
    send_on(&mut Connection::open(url, None).await.unwrap(), line, headers, body).await
}

pub async fn send_on(
    on: &mut Connection,
    line: &str,
    headers: &[(&str, String)],
    body: impl Into<Bytes>,
) -> TestResponse {
    let (method, target) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(target);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, value));
    let response = tokio::time::timeout(TIMEOUT, on.send(request, body.into(), 8 << 20)).await.expect(line);
    let (head, body) = response.unwrap().into_parts();
    let text = String::from_utf8_lossy(&body).into();
    let json = serde_json::from_slice(&body).unwrap_or_default();
    TestResponse { status: head.status.as_u16(), headers: head.headers, text, json }
}

pub async fn until<T>(mut found: impl AsyncFnMut() -> Option<T>) -> T {
    let search = async {
        loop {
            match found().await {
                Some(found) => return found,
                None => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    tokio::time::timeout(TIMEOUT, search).await.expect("the condition never held")
}

/// Returns a free base port for up to four nodes, below the ephemeral port range. Each test gets a different one.
pub fn free_base() -> u16 {
    static TURN: AtomicU16 = AtomicU16::new(0);
    let is_free = |port: u16| std::net::TcpListener::bind(("127.0.0.1", port)).is_ok();
    let slots = (0..400).map(|_| (std::process::id() as u16 % 20 * 20 + TURN.fetch_add(1, Relaxed)) % 400);
    let mut bases = slots.map(|slot| FIRST_PORT + slot / 20 * 200 + slot % 20 * 5);
    bases.find(|base| (1..=4).all(|node| is_free(base + node) && is_free(base + 100 + node))).expect("a free port")
}

/// Generates the configuration for a single-node cluster.
pub fn generate(plan: ClusterPlan) -> (NodeConfig, TempDir) {
    let dir = TempDir::new().unwrap();
    let files = keys::generate(dir.path(), &ClusterPlan { nodes: 1, port: free_base(), ..plan }).unwrap();
    let mut config = NodeConfig::load_with(&files[0], []).unwrap();
    (config.node.segment_bytes, config.consensus.election_timeout) = (Some(1 << 20), Some(Duration::from_millis(150)));
    (config, dir)
}

pub fn init_as(config: &NodeConfig, format: u8) {
    let mut older = config.clone();
    older.node.max_format = Some(format);
    TestDaemon::init(&older).unwrap();
}

/// Returns the plans of the clusters that the crate under test serves.
pub fn served(plans: impl IntoIterator<Item = ClusterPlan>) -> Vec<ClusterPlan> {
    let served: Vec<_> = plans.into_iter().filter(is_served).collect();
    assert!(!served.is_empty(), "a common test needs a cluster for each crate");
    served
}
