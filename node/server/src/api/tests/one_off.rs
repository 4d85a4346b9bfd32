//! Tests of one-off writes through the REST API and the client.

use std::time::Duration;

use futures_util::future::join_all;
use quorumscope_core::machine::session::{OneOff, Payload};
use quorumscope_core::types::{TimeDelta, WallTime};
use quorumscope_harness::asynchronous::{TIMEOUT, wait_until};
use quorumscope_node::os::clock::unix_now_us;
use quorumscope_node::runtime::handle::Command;
use quorumscope_node::setup::config::ProtocolKind::{HotStuff, Hybrid, Paxos, Pbft, Raft};

use super::Nodes;
use super::fixture::ordinary;
use crate::Handle;
use crate::api::client::{ClientError, Condition};
use crate::api::testing::one_off::{LONG_LIFETIME_MS, open_one_off_session, put_in_session};

fn first_node(nodes: &Nodes) -> &Handle {
    nodes.running[0].as_ref().unwrap().node()
}

#[tokio::test]
async fn replay_gets_outcome_without_replaced_value() {
    for protocol in [Raft, Paxos, Pbft, HotStuff, Hybrid] {
        let nodes = Nodes::start(ordinary(1, protocol), |_| {}).await;
        nodes.client().set("x", "old", None).await.unwrap();
        let session = open_one_off_session(&nodes, LONG_LIFETIME_MS).await;
        let first = put_in_session(&nodes, &nodes.admin, &session, "new").await;
        let replay = put_in_session(&nodes, &nodes.admin, &session, "new").await;
        assert_eq!(replay.headers["etag"], first.headers["etag"], "{protocol:?}");
        assert_eq!(replay.json["previous"], "", "{protocol:?}");
        assert_eq!(replay.json["previous_omitted"], true, "{protocol:?}");

        nodes.client().set("x", "", None).await.unwrap();
        let deleted = nodes.client().delete("x").await.unwrap();
        assert_eq!(deleted.previous, Some("".into()), "{protocol:?}");
        assert!(!deleted.previous_omitted, "{protocol:?}");
    }
}

#[tokio::test]
async fn late_write_has_no_effect() {
    let nodes = Nodes::start(ordinary(1, Raft), |_| {}).await;
    let expired_session = open_one_off_session(&nodes, 1).await;
    tokio::time::sleep(Duration::from_millis(20)).await;
    assert_eq!(put_in_session(&nodes, &nodes.admin, &expired_session, "1").await.problem(), (504, "expired"));
    assert_eq!(nodes.request(0, "GET /kv/x", "").await.status, 404);

    let valid_session = open_one_off_session(&nodes, LONG_LIFETIME_MS).await;
    assert_eq!(put_in_session(&nodes, &nodes.admin, &valid_session, "1").await.status, 200);
    let backup = nodes.client().backup().await.unwrap();
    let restored = Nodes::start_from(Some(&backup), ordinary(1, Raft), |_| {}).await;
    assert_eq!(put_in_session(&restored, &restored.admin, &valid_session, "1").await.problem(), (409, "no-session"));
}

/// Such a node can still commit if tabs complete its majority. Its log time then lags behind its wall clock.
#[tokio::test]
async fn node_without_majority_clocks_issues_no_deadline() {
    let mut nodes = Nodes::start(ordinary(2, Raft), |_| {}).await;
    let issues_deadline =
        async |nodes: &Nodes| nodes.request(0, "POST /sessions?one_off_ms=1000", "").await.json["time_ms"].is_u64();
    wait_until("the node issues a deadline", async || issues_deadline(&nodes).await).await;
    nodes.running[1] = None;
    wait_until("the node issues no deadline", async || !issues_deadline(&nodes).await).await;
}

#[tokio::test]
async fn client_opens_no_session() {
    for protocol in [Raft, Paxos, Pbft, HotStuff, Hybrid] {
        let nodes = Nodes::start(ordinary(1, protocol), |_| {}).await;
        let mut client = nodes.client().with_one_off_writes();
        client.set("x", "1", None).await.unwrap();
        let conditional_write = client.set_if("x", "2", None, Condition::Absent).await;
        assert!(matches!(conditional_write, Err(ClientError::ConditionFailed(_))));
        assert!(client.renew("x", Duration::from_secs(3_600), Condition::Always).await.unwrap().is_some());

        let deleted = client.delete("x").await.unwrap();
        assert!(deleted.previous_omitted || deleted.previous == Some("1".into()), "{deleted:?}");
        client.close().await;
        assert!(!has_opened_session(&nodes).await, "{protocol:?}");
    }
}

async fn has_opened_session(nodes: &Nodes) -> bool {
    let log = first_node(nodes).report().await.unwrap().log;
    log.iter().any(|entry| matches!(Payload::decode(&entry.payload), Some(Payload::OpenFor { .. })))
}

#[tokio::test]
async fn declined_write_uses_ordinary_session() {
    for protocol in [Raft, Pbft] {
        let nodes = Nodes::start(ordinary(1, protocol), |_| {}).await;
        let mut client = nodes.client().with_one_off_writes();
        // Fill the period of the client's next deadline. Repeat that if the period has changed in the meantime.
        for attempt in 0.. {
            assert!(attempt < 20, "{protocol:?} declines no write");
            let next_deadline = WallTime(unix_now_us()) + TimeDelta::from_secs(TIMEOUT.as_secs() + 30);
            let writes = (0..512).map(|nonce| OneOff { nonce, deadline: next_deadline + TimeDelta(nonce) });
            join_all(writes.map(|write| first_node(&nodes).execute_one_off(Command::barrier(), write))).await;
            assert_eq!(client.set(&format!("k{attempt}"), "1", None).await.unwrap().previous, None);
            if has_opened_session(&nodes).await {
                break;
            }
        }
    }
}
