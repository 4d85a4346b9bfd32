//! Tests that the relay rejects bad input and handles clients that do not read.

use futures_util::SinkExt as _;
use quorumscope_core::record::{AnyHard, Body, ConditionKind, NodeState, NodeStatus, Record};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Incarnation, MonoTime, NodeId, RecordId, Term, Time};
use quorumscope_core::wire::{ClusterInfo, ErrorCode, Frame, MAX_REQUEST_BYTES, Records, Role, StoreKind, VERSION};
use quorumscope_core::{protocols::raft, types::ClientId};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::harness::{TestConnection, TestRelay, Watcher, test_tokens, with_timeout};

const N1: NodeId = NodeId(1);

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn wrong_token_room_and_endpoint_are_indistinguishable() {
    let relay = TestRelay::start().await;
    for (url, role, token) in [
        (relay.live_url(), Role::Controller, "observer"),
        (relay.live_url(), Role::Observer, ""),
        (relay.live_url(), Role::Node(N1), "node"),
        (relay.peer_url(), Role::Host, "controller"),
    ] {
        let problem = TestConnection::join(&url, role, token).await.close_reason().await;
        assert_eq!(problem.map(|problem| problem.code), Some(ErrorCode::NotAdmitted), "{role:?}");
    }
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn relay_rejects_foreign_origin_and_dns_rebinding() {
    let relay = TestRelay::start().await;
    for (name, value) in [("Origin", "http://evil.example"), ("Origin", "null"), ("Host", "evil.example:80")] {
        for url in [relay.live_url(), relay.peer_url()] {
            let mut request = url.into_client_request().unwrap();
            request.headers_mut().insert(name, value.parse().unwrap());
            let rejected = with_timeout("an answer", tokio_tungstenite::connect_async(request)).await;
            let Err(Error::Http(response)) = rejected else { panic!("{name}: {value} was accepted") };
            assert_eq!(response.status(), 403);
        }
    }
    let mut same_origin_request = relay.live_url().into_client_request().unwrap();
    same_origin_request.headers_mut().insert("Origin", format!("http://{}", relay.address).parse().unwrap());
    assert!(tokio_tungstenite::connect_async(same_origin_request).await.is_ok());
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn invalid_frame_closes_only_its_connection() {
    let relay = TestRelay::start().await;
    let mut host = connect_fake_host(&relay).await;
    let mut watcher = Watcher::observer(&relay).await;
    let mut rng = Rng::new(5, 5);
    for round in 0..50 {
        let mut connection = if round % 2 == 0 {
            TestConnection::connect(&relay.peer_url()).await
        } else {
            TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().controller).await
        };
        // Random bytes after our version byte. They must not form a short frame that a client may send unsolicited.
        let mut bytes = vec![VERSION, 0xFF];
        bytes.extend((0..rng.below(100)).map(|_| rng.bits() as u8));
        with_timeout("send", connection.socket.send(Message::Binary(bytes.into()))).await.unwrap();
        assert_eq!(connection.close_reason().await.map(|problem| problem.code), Some(ErrorCode::Malformed));
    }

    // A text frame, another version and an oversized frame each close the connection too.
    let mut text_client = TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().controller).await;
    with_timeout("send", text_client.socket.send(Message::Text("hello".into()))).await.unwrap();
    assert_eq!(text_client.close_reason().await.map(|problem| problem.code), Some(ErrorCode::Malformed));
    let mut wrong_version_client = TestConnection::connect(&relay.live_url()).await;
    with_timeout("send", wrong_version_client.socket.send(Message::Binary(vec![VERSION + 1, 0].into()))).await.unwrap();
    assert_eq!(wrong_version_client.close_reason().await.map(|problem| problem.code), Some(ErrorCode::WrongVersion));
    let mut oversized_client =
        TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().controller).await;
    // The relay may hang up before all of it is sent.
    let _ = with_timeout(
        "send",
        oversized_client.socket.send(Message::Binary(vec![VERSION; MAX_REQUEST_BYTES + 1].into())),
    )
    .await;
    oversized_client.close_reason().await;

    host.send(&records_frame(None, vec![new_record(NodeId(0), None, 1, Body::Ended)])).await;
    watcher.wait_until("the others are served", |view| view.ended).await;
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn relay_reports_rate_limit() {
    let relay = TestRelay::start().await;
    let mut connection = TestConnection::join(&relay.live_url(), Role::Observer, &test_tokens().observer).await;
    for _ in 0..1_000 {
        if connection.socket.feed(Message::Binary(Frame::Resync { round: 0 }.encode())).await.is_err() {
            break;
        }
    }
    let _ = with_timeout("send", connection.socket.flush()).await;
    assert_eq!(connection.close_reason().await.map(|problem| problem.code), Some(ErrorCode::TooFast));
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn slow_observer_resyncs_without_blocking_others() {
    let relay = TestRelay::start().await;
    let _host = connect_fake_host(&relay).await;
    let mut node = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    let mut slow_observer = Watcher::observer(&relay).await;
    slow_observer.wait_until("it is in", |view| view.nodes.contains_key(&N1)).await;
    let mut fast_observer = Watcher::observer(&relay).await;

    // More data than a socket buffers, from a sender that reports its state as real nodes do.
    let text = "x".repeat(8 << 10);
    let mut sequence = 0;
    for _ in 0..5 {
        for _ in 0..40 {
            let batch = (0..64).map(|_| {
                sequence += 1;
                new_record(
                    N1,
                    Some(N1),
                    sequence,
                    Body::ConditionChanged { kind: ConditionKind::Notice, text: text.clone() },
                )
            });
            node.send(&records_frame(None, batch.collect())).await;
        }
        let last_record_id = RecordId { origin: N1, sequence };
        fast_observer.wait_for_record("the fast one keeps up", |record| record.id == last_record_id).await;
        fast_observer.records.clear();
    }

    // The slow observer sees a gap, and then the state that the node sends on request.
    let resync_responder = tokio::spawn(async move {
        while let Some(frame) = node.next_frame().await {
            if let Frame::Resync { round } = frame {
                sequence += 1;
                let state = new_record(N1, Some(N1), sequence, restarted_node_state());
                node.send(&records_frame(Some(round), vec![state])).await;
            }
        }
    });
    assert_eq!(fast_observer.view.gaps, 0);
    slow_observer.wait_for_record("a gap", |record| matches!(record.body, Body::Gap { .. })).await;
    slow_observer.wait_until("the state of the node", |view| view.nodes[&N1].incarnation == Incarnation(7)).await;
    assert!(slow_observer.view.gaps > 0);
    resync_responder.abort();
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn relay_bounces_undeliverable_and_rejects_spoofed_records() {
    let relay = TestRelay::start().await;
    let _host = connect_fake_host(&relay).await;
    let mut node = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    let id = RecordId { origin: N1, sequence: 3 };
    let envelope =
        quorumscope_core::wire::Envelope { from: N1, to: NodeId(2), id, cause: None, message: Vec::new().into() };
    node.send(&Frame::Peer(envelope)).await;
    loop {
        match node.next_frame().await.expect("an answer") {
            Frame::Returned { message, .. } => break assert_eq!(message, id),
            Frame::Welcome(_) | Frame::Cluster(_) | Frame::Resync { .. } => {}
            other => panic!("{other:?}"),
        }
    }
    node.send(&records_frame(None, vec![new_record(NodeId(2), Some(NodeId(2)), 1, Body::Paused)])).await;
    assert_eq!(node.close_reason().await.map(|problem| problem.code), Some(ErrorCode::NotAllowed));
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn duplicate_node_is_rejected_while_first_is_connected() {
    let relay = TestRelay::start().await;
    let mut first = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    assert_eq!(first.next_frame().await, Some(Frame::Welcome(Role::Node(N1))));
    let second =
        TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await.close_reason().await;
    assert_eq!(second.map(|problem| problem.code), Some(ErrorCode::Taken));
    drop(first);
    with_timeout("the name is free", async {
        loop {
            let mut third = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
            if let Some(Frame::Welcome(_)) = third.next_frame().await {
                break;
            }
        }
    })
    .await;
    relay.stop().await;
}

async fn connect_fake_host(relay: &TestRelay) -> TestConnection {
    let mut host = TestConnection::join(&relay.peer_url(), Role::Host, &test_tokens().host).await;
    let cluster = ClusterInfo {
        id: 1,
        name: "test".into(),
        protocol: "raft".into(),
        nodes: vec![N1],
        voters: vec![N1],
        clients: vec![ClientId(1)],
        epoch_unix_us: 0,
        abilities: Vec::new(),
        store: StoreKind::Memory,
    };
    host.send(&Frame::Cluster(cluster)).await;
    assert_eq!(host.next_frame().await, Some(Frame::Welcome(Role::Host)));
    host
}

fn records_frame(round: Option<u64>, records: Vec<Record>) -> Frame {
    Frame::Records(Records { round, at: Time(0), records })
}

fn new_record(origin: NodeId, node: Option<NodeId>, sequence: u64, body: Body) -> Record {
    Record {
        id: RecordId { origin, sequence },
        cause: None,
        at: Time(sequence),
        node,
        mono: MonoTime(0),
        body,
        evaluations: Vec::new(),
    }
}

fn restarted_node_state() -> Body {
    let hard = AnyHard::Raft(raft::HardState { current_term: Term(3), voted_for: None, ..raft::HardState::default() });
    let state = NodeState {
        incarnation: Incarnation(7),
        up: true,
        status: NodeStatus::default(),
        hard,
        log: Vec::new(),
        base: quorumscope_core::snapshot::LogBase::NONE,
        snapshot: None,
        new_disk: false,
    };
    Body::NodeState(Box::new(state))
}
