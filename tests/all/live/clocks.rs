//! All records of a room use one clock: the time since the room's epoch.

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, Time};
use quorumscope_core::wire::{Frame, Records, Role};
use quorumscope_harness::asynchronous::with_timeout;
use quorumscope_server::Daemon;
use quorumscope_server::config::NodeConfig;
use quorumscope_server::keys::{self, ClusterPlan};
use tokio::net::TcpListener;
use tokio_tungstenite::tungstenite::Message;

use super::harness::{TestConnection, TestRelay, Watcher, test_tokens};

const N1: NodeId = NodeId(1);

/// Longer than any of these tests runs.
const TEN_MINUTES: Time = Time(600_000_000);

/// The configuration of n1 in a new cluster of three.
fn first_node_config(directory: &std::path::Path) -> NodeConfig {
    // Below the ephemeral ports of Linux and macOS, and used by no other test.
    let files = keys::generate(directory, &ClusterPlan { port: 11_600, ..ClusterPlan::default() }).unwrap();
    NodeConfig::load_with(&files[0], []).unwrap()
}

/// A record of n1 whose only relevant content is its time.
fn deadline_record(sequence: u64, time: Time) -> Record {
    Record {
        id: RecordId { origin: N1, sequence },
        cause: None,
        at: time,
        node: Some(N1),
        mono: MonoTime(0),
        body: Body::DeadlineReached,
        evaluations: Vec::new(),
    }
}

/// The test plays the relay, because a real one would correct wrong times.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs nodes behind the relay"]
async fn daemon_records_count_from_relay_epoch() {
    let directory = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let token_file = directory.path().join("relay.token");
    std::fs::write(&token_file, test_tokens().node).unwrap();
    let mut config = first_node_config(directory.path());
    config.server.relay.url = Some(format!("ws://{}/peer", listener.local_addr().unwrap()));
    config.server.relay.token_file = Some(token_file);
    config.node.segment_bytes = Some(1 << 20);
    let cluster = Daemon::describe(&config);
    Daemon::init(&config).unwrap();
    let daemon = Daemon::start(config).await.unwrap();

    with_timeout("the daemon's election timer expires", async {
        let mut socket = tokio_tungstenite::accept_async(listener.accept().await.unwrap().0).await.unwrap();
        for frame in [Frame::Welcome(Role::Node(N1)), Frame::Cluster(cluster)] {
            socket.send(Message::Binary(frame.encode())).await.unwrap();
        }
        loop {
            let Message::Binary(bytes) = socket.next().await.unwrap().unwrap() else { continue };
            let Frame::Records(Records { records, .. }) = Frame::decode(&bytes).unwrap() else { continue };
            for record in &records {
                assert!(record.at < TEN_MINUTES, "{record:?}");
            }
            if records.iter().any(|record| record.body == Body::DeadlineReached) {
                break;
            }
        }
    })
    .await;
    daemon.stop().await;
}

/// A node's clock may be wrong in either direction, and a tab may send any time.
#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn relay_replaces_implausible_record_times() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Daemon::describe(&first_node_config(directory.path()));
    let uptime = Time(3_600_000_000);
    cluster.epoch_unix_us -= uptime.0;
    let relay = TestRelay::start_watching(Some(cluster)).await;
    let mut node = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    let mut watcher = Watcher::observer(&relay).await;

    // Only the third time is plausible.
    let sent_times = [0, 1_798_466_808_687_000, uptime.0, u64::MAX];
    let records = (1..).zip(sent_times).map(|(sequence, micros)| deadline_record(sequence, Time(micros))).collect();
    node.send(&Frame::Records(Records { round: None, at: uptime, records })).await;
    watcher.wait_for_record("the last record", |record| record.id == RecordId { origin: N1, sequence: 4 }).await;

    let times: Vec<_> =
        watcher.records.iter().filter(|record| record.id.origin == N1).map(|record| record.at).collect();
    let plausible = uptime..Time(uptime.0 + TEN_MINUTES.0);
    assert!(times.is_sorted() && times.iter().all(|time| plausible.contains(time)), "{times:?}");
    relay.stop().await;
}

/// Until the host names the cluster, the relay does not know the epoch and cannot judge a time.
#[tokio::test]
#[ignore = "runs nodes behind the relay"]
async fn relay_keeps_record_times_until_epoch_is_known() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Daemon::describe(&first_node_config(directory.path()));
    let relay = TestRelay::start_watching(None).await;
    let mut node = TestConnection::join(&relay.peer_url(), Role::Node(N1), &test_tokens().node).await;
    let mut watcher = Watcher::observer(&relay).await;

    let sent_time = Time(1_000);
    let record = deadline_record(1, sent_time);
    let id = record.id;
    node.send(&Frame::Records(Records { round: None, at: sent_time, records: vec![record] })).await;
    let mut host = TestConnection::join(&relay.peer_url(), Role::Host, &test_tokens().host).await;
    host.send(&Frame::Cluster(cluster)).await;
    watcher.wait_for_record("the record", |record| record.id == id).await;

    assert_eq!(watcher.records.iter().find(|record| record.id == id).map(|record| record.at), Some(sent_time));
    relay.stop().await;
}
