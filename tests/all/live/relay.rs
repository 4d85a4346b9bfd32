//! Tests that the relay rejects bad input and handles clients that do not read.

use futures_util::SinkExt as _;
use quorumscope_core::record::{AnyHard, Body, Command, ConditionKind, Endpoint, NodeState, NodeStatus, Record};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Incarnation, MonoTime, NodeId, RecordId, Term, Time};
use quorumscope_core::wire::{
    ClusterInfo, ErrorCode, Frame, MAX_REQUEST_BYTES, RELAY, Records, Role, StoreKind, VERSION,
};
use quorumscope_core::{protocols::raft, types::ClientId};
use quorumscope_harness::asynchronous::with_timeout;
use quorumscope_view::View;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::harness::{TestConnection, TestRelay, Watcher, test_tokens};

const N1: NodeId = NodeId(1);

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn wrong_token_room_and_endpoint_are_indistinguishable() {
    let relay = TestRelay::start().await;
    for (url, role, token) in [
        (relay.live_url(), Role::Controller, "node"),
        (relay.live_url(), Role::Observer, ""),
        (relay.live_url(), Role::Node(N1), test_tokens().node.as_str()),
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
            let rejected = with_timeout("the relay responds", tokio_tungstenite::connect_async(request)).await;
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
        with_timeout("the frame is sent", connection.socket.send(Message::Binary(bytes.into()))).await.unwrap();
        assert_eq!(connection.close_reason().await.map(|problem| problem.code), Some(ErrorCode::Malformed));
    }

    // A text frame, another version and an oversized frame each close the connection too.
    let mut text_client = TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().controller).await;
    with_timeout("the frame is sent", text_client.socket.send(Message::Text("hello".into()))).await.unwrap();
    assert_eq!(text_client.close_reason().await.map(|problem| problem.code), Some(ErrorCode::Malformed));
    let mut wrong_version_client = TestConnection::connect(&relay.live_url()).await;
    with_timeout("the frame is sent", wrong_version_client.socket.send(Message::Binary(vec![VERSION + 1, 0].into())))
        .await
        .unwrap();
    assert_eq!(wrong_version_client.close_reason().await.map(|problem| problem.code), Some(ErrorCode::WrongVersion));
    let mut oversized_client =
        TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().controller).await;
    // The relay may hang up before all of it is sent.
    let _ = with_timeout(
        "the frame is sent",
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
    let mut connection = TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().controller).await;
    for number in 0..1_000 {
        if connection
            .socket
            .feed(Message::Binary(Frame::Command { number, command: Command::Heal }.encode()))
            .await
            .is_err()
        {
            break;
        }
    }
    let _ = with_timeout("the frame is sent", connection.socket.flush()).await;
    assert_eq!(connection.close_reason().await.map(|problem| problem.code), Some(ErrorCode::TooFast));
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn read_only_link_watches_but_cannot_command() {
    let relay = TestRelay::start().await;
    let mut viewer = TestConnection::join(&relay.live_url(), Role::Controller, &test_tokens().observer).await;
    assert_eq!(viewer.next_frame().await, Some(Frame::Welcome(Role::Observer)));
    viewer.send(&Frame::Command { number: 1, command: Command::Crash(N1) }).await;
    assert_eq!(viewer.close_reason().await.map(|problem| problem.code), Some(ErrorCode::NotAllowed));
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn connections_without_token_lock_nobody_out() {
    let relay = TestRelay::start().await;
    let mut host = connect_fake_host(&relay).await;
    let mut idle_connections = Vec::new();
    for _ in 0..520 {
        // Without the library's buffers and tasks, which would take longer than the relay waits for a hello.
        let mut stream = TcpStream::connect(relay.address).await.unwrap();
        let request = "GET /live HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
            Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n";
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_u8().await.unwrap();
        idle_connections.push(stream);
    }
    let mut watcher = Watcher::controller(&relay).await;
    host.send(&records_frame(None, vec![new_record(NodeId(0), None, 1, Body::Ended)])).await;
    watcher.wait_until("the owner is served", |view| view.ended).await;
}

/// Publishes about 64 kB that do not compress.
async fn publish_noise(node: &mut TestConnection, rng: &mut Rng, sequence: u64) -> RecordId {
    let text = (0..4_096).map(|_| format!("{:016x}", rng.bits())).collect();
    let record = new_record(N1, Some(N1), sequence, Body::ConditionChanged { kind: ConditionKind::Notice, text });
    let id = record.id;
    node.send(&records_frame(None, vec![record])).await;
    id
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn late_viewer_gets_the_present_first_and_stalled_one_blocks_nobody() {
    let relay = TestRelay::start().await;
    let _host = connect_fake_host(&relay).await;
    let mut node = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    let _stalled_viewer = Watcher::observer(&relay).await;
    let mut early_viewer = Watcher::observer(&relay).await;
    let mut rng = Rng::new(1, 1);
    let mut published = Vec::new();
    for sequence in 1..=20 {
        let id = publish_noise(&mut node, &mut rng, sequence).await;
        early_viewer.wait_for_record("the stream goes on", |record| record.id == id).await;
        published.push(id);
    }

    let mut late_viewer = Watcher::observer(&relay).await;
    while let Some(frame) = node.next_frame().await {
        if let Frame::Resync { round } = frame {
            node.send(&records_frame(Some(round), vec![new_record(N1, Some(N1), 21, restarted_node_state())])).await;
            break;
        }
    }
    let has_state = |view: &View| view.nodes.get(&N1).is_some_and(|node| node.incarnation == Incarnation(7));
    late_viewer.wait_until("the state of the node", has_state).await;
    assert!(late_viewer.view.gaps > 0 && late_viewer.records.iter().all(|record| !published.contains(&record.id)));
    let filling = async { while !matches!(late_viewer.try_receive_frame().await.unwrap(), Frame::Filled(_)) {} };
    with_timeout("the gap is filled", filling).await;
    let filled = late_viewer.past_records.iter().map(|record| record.id).filter(|id| id.origin == N1);
    assert_eq!(Vec::from_iter(filled), published);

    // A trace needs increasing IDs.
    let (header, present) = late_viewer.records.split_at(1);
    for history in [[header, present].concat(), [header, &late_viewer.past_records, &present[1..]].concat()] {
        let ids = Vec::from_iter(history.iter().map(|record| record.id).filter(|id| id.origin == RELAY));
        assert!(ids.is_sorted_by(|earlier, later| earlier < later), "{ids:?}");
    }
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn viewer_resumes_without_loss_or_repetition() {
    let relay = TestRelay::start().await;
    let _host = connect_fake_host(&relay).await;
    let mut node = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    let mut viewer = Watcher::observer(&relay).await;
    for sequence in 1..=5 {
        node.send(&records_frame(None, vec![new_record(N1, Some(N1), sequence, Body::DeadlineReached)])).await;
        viewer.reconnect(&relay.live_url()).await;
        viewer.wait_for_record("the record", |record| record.id == RecordId { origin: N1, sequence }).await;
    }
    let sequences = viewer.records.iter().filter(|record| record.id.origin == N1).map(|record| record.id.sequence);
    assert_eq!((Vec::from_iter(sequences), viewer.view.gaps), (vec![1, 2, 3, 4, 5], 0));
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
async fn restarted_node_replaces_its_old_connection() {
    let relay = TestRelay::start().await;
    let mut first = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    assert_eq!(first.next_frame().await, Some(Frame::Welcome(Role::Node(N1))));
    let mut second = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    assert_eq!(second.next_frame().await, Some(Frame::Welcome(Role::Node(N1))));
    assert_eq!(first.close_reason().await.map(|problem| problem.code), Some(ErrorCode::Replaced));

    // The end of the old connection has not removed the new one.
    let _host = connect_fake_host(&relay).await;
    assert!(matches!(second.next_frame().await, Some(Frame::Cluster(_))));
    relay.stop().await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn node_that_dies_during_a_restart_of_the_relay_becomes_unknown() {
    let relay = TestRelay::start_watching(Some(one_node())).await;
    let mut node = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    node.send(&records_frame(None, vec![new_record(N1, Some(N1), 1, restarted_node_state())])).await;
    let mut viewer = Watcher::observer(&relay).await;
    viewer
        .wait_until("n1 runs", |view| {
            !view.nodes.is_empty() && view.unknown_nodes().is_empty() && view.nodes[&N1].hard.is_some()
        })
        .await;

    let new_relay = TestRelay::start_watching(Some(one_node())).await;
    viewer.reconnect(&new_relay.live_url()).await;
    viewer.wait_until("n1 is unknown", |view| view.unknown_nodes() == [N1]).await;
}

#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn missing_connection_is_a_cut_link_only_between_running_nodes() {
    let [n2, n3] = [NodeId(2), NodeId(3)];
    let relay = TestRelay::start_watching(Some(ClusterInfo { nodes: vec![N1, n2, n3], ..one_node() })).await;
    let (unconnected, n1_unconnected) = watch::channel(vec![n2, n3]);
    let mut nodes = JoinSet::new();
    for (id, unconnected) in [(N1, n1_unconnected), (n2, watch::channel(vec![n3]).1)] {
        let mut node = TestConnection::join(&relay.peer_url(), Role::Node(id), &test_tokens().node).await;
        nodes.spawn(async move {
            while let Some(frame) = node.next_frame().await {
                if let Frame::Probe { sent, .. } = frame {
                    let unconnected = unconnected.borrow().clone();
                    node.send(&Frame::ProbeReply { sent, at: sent, unconnected }).await;
                }
            }
        });
    }

    let mut viewer = Watcher::observer(&relay).await;
    viewer.wait_until("a link is cut", |view| !view.cut.is_empty()).await;
    assert_eq!(Vec::from_iter(&viewer.view.cut), [&(Endpoint::Node(N1), Endpoint::Node(n2))]);
    unconnected.send_replace(vec![n3]);
    viewer.wait_until("the link works again", |view| view.cut.is_empty()).await;
}

fn one_node() -> ClusterInfo {
    ClusterInfo {
        id: 1,
        name: "test".into(),
        protocol: "raft".into(),
        nodes: vec![N1],
        voters: vec![N1],
        clients: vec![ClientId(1)],
        epoch_unix_us: 0,
        abilities: Vec::new(),
        store: StoreKind::Memory,
    }
}

async fn connect_fake_host(relay: &TestRelay) -> TestConnection {
    let mut host = TestConnection::join(&relay.peer_url(), Role::Host, &test_tokens().host).await;
    host.send(&Frame::Cluster(one_node())).await;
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
