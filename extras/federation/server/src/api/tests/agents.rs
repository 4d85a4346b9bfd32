//! Tests of a federation with a full disk or with hung nodes.

use std::time::Duration;

use hyper::Method;
use quorumscope_harness::asynchronous::eventually;
use quorumscope_server::api::client::Client;
use quorumscope_server::api::testing::retries::{CLIENT_TIMEOUT, config_with_hung_nodes};
use serde_json::json;

use super::Nodes;
use super::fixture::federated;

/// Sends itself a message for each one that it receives.
const ECHO_PROGRAM: &str = r#"(module (import "agent" "send" (func $send (param i32 i32 i32 i32)))
    (memory (export "memory") 1) (data (i32.const 0) "echo")
    (func (export "handle") (call $send (i32.const 0) (i32.const 4) (i32.const 0) (i32.const 1))))"#;

/// This many commits show that the agent is processing its own messages.
const MIN_NEW_COMMITS: u64 = 20;

/// Delivery counts as paused if nothing commits for this long, which exceeds the timeout for resending a message.
const QUIET_PERIOD: Duration = Duration::from_millis(700);

/// The agent sends itself a message for each one it receives, so commits continue until delivery is paused.
#[tokio::test]
async fn agent_messages_pause_while_disk_is_full() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    let request_until_success = async |line, body: &str| {
        eventually(&format!("`{line}` succeeds"), async || {
            Some(nodes.request(0, line, body).await).filter(|response| response.status < 300)
        })
        .await
    };

    // Start the agent and send it a first request.
    let program = request_until_success("POST /federation/programs", ECHO_PROGRAM).await.json["program"].clone();
    request_until_success("POST /federation/agents", &json!({ "name": "echo", "program": program }).to_string()).await;
    request_until_success("POST /federation/agents/echo/call", "{}").await;

    let data_commit_index = async || {
        let metrics = nodes.request(0, "GET /metrics", "").await.text;
        let is_data_commit_index = |line: &&str| line.starts_with("consensus_commit_index") && line.contains("data");
        let line = metrics.lines().find(is_data_commit_index).unwrap();
        let value = line.rsplit(' ').next().unwrap();
        value.parse::<u64>().unwrap()
    };
    let initial_index = data_commit_index().await;
    eventually("the agent's messages commit", async || {
        (data_commit_index().await > initial_index + MIN_NEW_COMMITS).then_some(())
    })
    .await;

    // Commits stop while the disk is full.
    request_until_success("PUT /faults", r#"{"disk_full":true}"#).await;
    let stable_index = async || {
        let before = data_commit_index().await;
        tokio::time::sleep(QUIET_PERIOD).await;
        Some(data_commit_index().await).filter(|after| *after == before)
    };
    let paused_index = eventually("the commits stop", stable_index).await;

    // Commits resume once there is space again.
    request_until_success("PUT /faults", "{}").await;
    eventually("the commits resume", async || {
        (data_commit_index().await > paused_index + MIN_NEW_COMMITS).then_some(())
    })
    .await;
}

/// Writing calls, program uploads and new agents are rejected; reading calls and agent deletion still work.
#[tokio::test]
async fn full_federation_allows_only_reads_and_deletes() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    let spawn = "POST /federation/agents";
    let call = "POST /federation/agents/visits/call";
    nodes.retry_until_response(spawn, r#"{"name":"visits","program":"counter"}"#, (200, "")).await;
    nodes.retry_until_response(call, r#"{"number":1}"#, (200, "")).await;

    nodes.set_disk_full(0, true).await;
    nodes.retry_until_response(call, r#"{"number":1}"#, (503, "disk-full")).await;
    nodes.retry_until_response(spawn, r#"{"name":"more","program":"counter"}"#, (503, "disk-full")).await;
    nodes.retry_until_response("POST /federation/programs", ECHO_PROGRAM, (503, "disk-full")).await;
    nodes.retry_until_response(call, r#"{"read":true}"#, (200, "")).await;
    nodes.retry_until_response("DELETE /federation/agents/visits", "", (200, "")).await;
}

#[tokio::test]
async fn federation_requests_pass_hung_nodes() {
    let nodes = Nodes::start(federated(1), |_| {}).await;
    let client = Client::new(&config_with_hung_nodes(&nodes).await, CLIENT_TIMEOUT).unwrap();
    let spawn = r#"{"name":"visits","program":"counter"}"#;
    client.clone().request(Method::POST, "/federation/agents", spawn).await.unwrap();
    let agent = client.clone().request(Method::GET, "/federation/agents/visits", "").await.unwrap();
    assert_eq!(agent["name"], "visits");
}
