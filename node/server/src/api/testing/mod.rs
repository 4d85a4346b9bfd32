//! Tests that apply to several kinds of cluster, and the helpers of all API tests.
//!
//! `quorumscope-federation-server` uses this module too, through the feature `testing`. Each crate implements
//! `TestDaemon`, and runs the tests on the kinds of cluster that it serves. Add a new test to the list in
//! `common_api_tests!`.

#![allow(missing_docs, reason = "test code")]

pub mod disk_full;
pub mod fixture;
pub mod formats;
pub mod lost_data;
pub mod one_off;
pub mod progress;
pub mod reader;
pub mod readiness;
pub mod restore_time;
pub mod retries;
pub mod routing;
pub mod sessions;
pub mod stored_formats;
pub mod validation;
pub mod values;

use std::collections::VecDeque;
use std::net::TcpListener;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use hyper::{HeaderMap, Request};
use quorumscope_core::record::Role;
use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::setup::keys::{self, ClusterPlan};
use serde_json::Value;
use tempfile::TempDir;

use crate::NodeError;
use crate::api::client::Connection;

/// Defines one `#[tokio::test]` for each common test, which runs it with the given [`TestDaemon`].
#[doc(hidden)]
#[macro_export]
macro_rules! common_api_tests {
    (@define $daemon:ty; $($(#[$attribute:meta])* $module:ident::$test:ident,)*) => {
        $(
            #[tokio::test]
            $(#[$attribute])*
            async fn $test() {
                $crate::api::testing::$module::$test::<$daemon>().await;
            }
        )*
    };
    ($daemon:ty) => {
        $crate::common_api_tests! {
            @define $daemon;
            disk_full::full_disks_transfer_leadership_then_reject_writes,
            formats::older_data_directory_is_rejected_and_unchanged,
            #[ignore = "slow without optimisation"]
            lost_data::node_that_lost_entries_is_repaired_or_stays_down,
            #[ignore = "slow without optimisation"]
            lost_data::formatted_voter_is_rejected_after_restarts,
            #[ignore = "slow without optimisation"]
            lost_data::copy_from_earlier_run_is_rejected_after_restarts,
            one_off::replay_returns_first_result,
            #[ignore = "slow without optimisation"]
            progress::stuck_follower_is_named_and_ends_streams,
            #[ignore = "slow without optimisation"]
            progress::cluster_that_cannot_order_is_not_ready,
            #[ignore = "slow without optimisation"]
            readiness::restarted_node_is_ready_only_after_catch_up,
            readiness::hung_disk_fails_readiness,
            restore_time::restore_rewinds_log_time_and_deadlines,
            #[ignore = "slow without optimisation"]
            retries::key_requests_pass_hung_nodes,
            routing::key_is_rest_of_path,
            routing::invalid_path_parameter_is_rejected_after_authentication,
            routing::permission_is_checked_before_body,
            routing::unsupported_method_lists_allowed_ones,
            routing::paths_match_exactly,
            routing::head_has_headers_of_get,
            sessions::session_rejects_other_subject_and_reused_number,
            values::conditions_follow_rfc_9110,
            values::failed_condition_counts_as_api_error,
            values::streams_omit_rejected_and_retried_writes,
            values::token_reveals_nothing_about_unreadable_keys,
            values::invalid_parameters_are_rejected,
            values::client_lists_renews_and_watches_binary_values,
            values::acknowledged_header_requires_session,
        }
    };
}

/// The daemon of the crate under test. Its functions forward to those of the daemon.
pub trait TestDaemon: Sized {
    /// The first of the 4,000 ports of the crate's tests.
    const FIRST_PORT: u16;
    /// The directory that contains the crate's `fixtures/`.
    const CRATE_DIR: &str;

    /// Whether this daemon runs the nodes of such a cluster.
    fn serves(plan: &ClusterPlan) -> bool;
    fn init(config: &NodeConfig) -> Result<(), NodeError>;
    fn restore(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError>;
    fn start(config: NodeConfig) -> impl Future<Output = Result<Self, NodeError>>;
    fn failure(&mut self) -> impl Future<Output = String>;
    fn stop(self) -> impl Future<Output = ()>;
}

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

    let exchange = connection.send(request, body.into(), MAX_RESPONSE_BYTES);
    let response = with_timeout(&format!("`{line}` gets a response"), exchange).await;
    let (head, body) = response.unwrap().into_parts();
    let text = String::from_utf8_lossy(&body).into();
    let json = serde_json::from_slice(&body).unwrap_or_default();
    TestResponse { status: head.status.as_u16(), headers: head.headers, text, json }
}

/// Makes a Raft or Paxos node the leader of a cluster that has none, without waiting for an election timeout.
pub async fn elect(node: &crate::Handle) {
    wait_until("the node wins the first election", async || {
        let role = node.report().await.expect("the node runs").status.role;
        // Pre-votes are lost until the peers have connected. A candidate has reached them.
        if matches!(role, Role::Follower | Role::PreCandidate) {
            assert!(node.fire_timer().await);
        }
        role == Role::Leader
    })
    .await;
}

/// Returns a free base port for up to nine nodes, below the ephemeral port range. Each test gets a different one.
///
/// A listener on the base port, which no node uses, reserves the slot. Otherwise, the process of another test could
/// take the ports before the nodes start, or while they are down.
pub fn free_base_port<D: TestDaemon>() -> u16 {
    // The range has 20 blocks of 200 ports. A block has 10 slots of 10 ports, and as many again 100 ports higher.
    const SLOTS_PER_BLOCK: u16 = 10;
    const BLOCK_COUNT: u16 = 20;
    const SLOT_COUNT: u16 = BLOCK_COUNT * SLOTS_PER_BLOCK;
    const PORTS_PER_BLOCK: u16 = 200;
    const PORTS_PER_SLOT: u16 = 10;
    const SECOND_PORT_OFFSET: u16 = 100;
    /// A process that runs many tests releases its oldest slots.
    const MAX_RESERVATIONS: usize = SLOT_COUNT as usize / 2;
    static SLOTS_TRIED: AtomicU16 = AtomicU16::new(0);
    static RESERVATIONS: Mutex<VecDeque<TcpListener>> = Mutex::new(VecDeque::new());

    let bind = |port: u16| TcpListener::bind(("127.0.0.1", port));
    // Concurrent test processes usually start in different blocks.
    let first_slot = std::process::id() as u16 % BLOCK_COUNT * SLOTS_PER_BLOCK;
    for _ in 0..SLOT_COUNT {
        let slot = (first_slot + SLOTS_TRIED.fetch_add(1, Relaxed)) % SLOT_COUNT;
        let base = D::FIRST_PORT + slot / SLOTS_PER_BLOCK * PORTS_PER_BLOCK + slot % SLOTS_PER_BLOCK * PORTS_PER_SLOT;
        let Ok(reservation) = bind(base) else { continue };
        if (1..PORTS_PER_SLOT).all(|node| bind(base + node).is_ok() && bind(base + SECOND_PORT_OFFSET + node).is_ok()) {
            let mut reservations = RESERVATIONS.lock().unwrap();
            reservations.push_front(reservation);
            reservations.truncate(MAX_RESERVATIONS);
            return base;
        }
    }
    panic!("a free port")
}

/// Generates the configuration for a single-node cluster.
pub fn generate_single_node<D: TestDaemon>(plan: ClusterPlan) -> (NodeConfig, TempDir) {
    let dir = TempDir::new().unwrap();
    let files = keys::generate(dir.path(), &ClusterPlan { nodes: 1, port: free_base_port::<D>(), ..plan }).unwrap();
    let mut config = NodeConfig::load_with(&files[0], []).unwrap();
    (config.node.segment_bytes, config.consensus.election_timeout) = (Some(1 << 20), Some(Duration::from_millis(150)));
    (config, dir)
}

pub fn init_with_format<D: TestDaemon>(config: &NodeConfig, format: u8) {
    let mut capped_config = config.clone();
    capped_config.node.max_format = Some(format);
    D::init(&capped_config).unwrap();
}

/// Returns the plans of the clusters that the crate under test serves.
pub fn served_plans<D: TestDaemon>(plans: impl IntoIterator<Item = ClusterPlan>) -> Vec<ClusterPlan> {
    let served: Vec<_> = plans.into_iter().filter(D::serves).collect();
    assert!(!served.is_empty(), "a common test needs a cluster for each crate");
    served
}
