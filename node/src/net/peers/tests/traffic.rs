//! Tests of delivery, drops and failures on open links.

use futures_util::{FutureExt as _, SinkExt as _, StreamExt as _};
use tokio::io::AsyncWriteExt as _;
use tokio_tungstenite::tungstenite::Message;

use super::*;
use crate::net::peers::link::{PingHeader, QUEUE_BYTES, deliver};

#[tokio::test]
async fn bidirectional_payloads_arrive_intact_and_in_order() {
    let fixture = Fixture::new();
    let mut n1 = fixture.start(N1, 1);
    let mut n2 = fixture.start(N2, 1);
    wait_for_links(&n1, &n2).await;

    // Many small payloads, with an empty one and one of the maximum size among them.
    let mut payloads: Vec<Bytes> = (0..3_000).map(|number| format!("{number}").into()).collect();
    payloads.splice(7..7, [Bytes::new(), vec![7; MAX_PAYLOAD_BYTES].into()]);
    for payload in &payloads {
        assert!(n1.peers.send(N2, payload.clone()));
        assert!(n2.peers.send(N1, payload.clone()));
    }
    for payload in payloads {
        assert!(n1.receive().await == (N2, payload.clone()) && n2.receive().await == (N1, payload));
    }
    assert!(!n1.peers.send(N2, vec![0; MAX_PAYLOAD_BYTES + 1].into()));
}

#[tokio::test]
async fn partition_drops_one_direction_until_healed() {
    let fixture = Fixture::new();
    let mut n1 = fixture.start(N1, 1);
    let mut n2 = fixture.start(N2, 1);
    wait_for_links(&n1, &n2).await;

    n1.peers.set_cut(&[N2]);
    assert!(!n1.peers.send(N2, "lost".into()));
    assert!(n2.peers.send(N1, "back".into()));
    assert_eq!(n1.receive_payload().await, "back");

    n1.peers.set_cut(&[]);
    assert!(n1.peers.send(N2, "healed".into()));
    assert_eq!((n2.receive_payload().await, n1.peer_info(N2).send_failures), ("healed".into(), 0));
}

#[tokio::test]
async fn joining_node_connects_without_reconfiguring_peers() {
    let fixture = Fixture::new();
    let n4 = NodeId(4);
    let mut n1 = fixture.start(N1, 1);
    keys::add_node(fixture.path(), None, Some("c"), None).unwrap();
    let mut config = fixture.config(n4);
    config.node.max_format = Some(16);
    let mut joining = fixture.start_with(&config, new_hello(&config, 1));

    wait_until("the joining node is connected", async || n1.peer_info(n4).connected && joining.peer_info(N1).connected)
        .await;
    assert!(n1.peers.send(n4, "log".into()));
    assert!(joining.peers.send(N1, "ack".into()));
    assert_eq!((joining.receive().await, n1.receive().await), ((N1, "log".into()), (n4, "ack".into())));
    assert_eq!(n1.peers.api_url_of(n4).unwrap(), "http://127.0.0.1:7104");
    assert_eq!((n1.peer_info(n4).zone.unwrap().as_str(), n1.peer_info(n4).max_format), ("c", Some(16)));
}

#[tokio::test]
async fn links_close_on_drop_and_reconnect_after_restart() {
    let fixture = Fixture::new();
    let n1 = fixture.start(N1, 1);
    let n2 = fixture.start(N2, 1);
    wait_for_links(&n1, &n2).await;

    // Stop n2.
    let TestNode { peers, mut inbox } = n2;
    drop(peers);
    assert_eq!(with_timeout("every task has ended", inbox.recv()).await, None);
    wait_until("n1 has lost n2", async || !n1.peer_info(N2).connected).await;
    assert!(!n1.peers.send(N2, "lost".into()));
    assert_eq!(n1.peer_info(N2).send_failures, 1);

    // Restart n2 with its next incarnation.
    let mut n2 = fixture.start(N2, 2);
    wait_for_links(&n1, &n2).await;
    assert!(n1.peers.send(N2, "again".into()));
    assert_eq!(n2.receive().await, (N1, "again".into()));
}

#[tokio::test]
async fn full_send_queue_drops_and_counts_payloads() {
    let fixture = Fixture::new();
    let n1 = fixture.start(N1, 1);
    let mut n2 = fixture.start(N2, 1);
    wait_for_links(&n1, &n2).await;
    let payload = Bytes::from(vec![0; 1 << 20]);
    // This thread does not yield, so nothing leaves the queue.
    let mut queued = 0;
    for _ in 0..100 {
        if n1.peers.send(N2, payload.clone()) {
            queued += 1;
        }
    }
    assert_eq!((queued, n1.peer_info(N2).send_failures), (QUEUE_BYTES / payload.len() - 1, 100 - queued as u64));
    n2.receive().await;
    assert!(n1.peers.send(N2, payload));
}

#[tokio::test]
async fn inbox_bounds_payload_count_and_bytes() {
    for (length, capacity) in [(100, INBOX_PAYLOADS), (1 << 20, 8), (MAX_PAYLOAD_BYTES, 1)] {
        let (inbox, _receiver) = mpsc::channel(INBOX_PAYLOADS);
        let payload = Bytes::from(vec![0; length]);
        let is_delivered =
            |_: &usize| tokio::task::unconstrained(deliver(&inbox, N1, payload.clone())).now_or_never().is_some();
        assert_eq!((0..2 * INBOX_PAYLOADS).take_while(is_delivered).count(), capacity);
    }
}

#[tokio::test]
async fn oversized_frame_closes_link() {
    let fixture = Fixture::new();
    let mut n1 = fixture.start(N1, 1);
    let mut socket = fixture.open_raw_link(&n1).await;
    let _ = socket.send(Message::binary(vec![0; MAX_PAYLOAD_BYTES + 1])).await;
    // Reading responds to pings, so only the oversized frame can close this link.
    let read_until_closed = async { while let Some(Ok(_)) = socket.next().await {} };
    with_timeout("the link closes", read_until_closed).await;
    assert!(!n1.peer_info(N2).connected && n1.inbox.try_recv().is_err());
}

#[tokio::test]
async fn keepalive_closes_dead_link_but_not_idle_link() {
    let fixture = Fixture::new();
    let n3 = NodeId(3);
    let n1 = fixture.start(N1, 1);
    let idle_peer = fixture.start(n3, 1);
    wait_for_links(&n1, &idle_peer).await;
    let idle_link = n1.peers.shared.table().link_to(n3).unwrap();
    let _dead = fixture.open_raw_link(&n1).await;
    wait_until("the dead link is closed", async || !n1.peer_info(N2).connected).await;
    assert!(Arc::ptr_eq(&idle_link, &n1.peers.shared.table().link_to(n3).unwrap()));
}

#[tokio::test]
async fn slow_message_does_not_trigger_idle_timeout() {
    let fixture = Fixture::new();
    let mut n1 = fixture.start(N1, 1);
    let mut socket = fixture.open_raw_link(&n1).await;
    // One binary frame with a mask of zeros, over seven seconds.
    for byte in b"\x82\x88\0\0\0\0trickled" {
        socket.get_mut().write_u8(*byte).await.unwrap();
        socket.get_mut().flush().await.unwrap();
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(n1.receive().await, (N2, "trickled".into()));
}

/// Delayed payloads stay in order.
#[tokio::test]
async fn emulated_latency_applies_only_across_zones() {
    let fixture = Fixture::new();
    let mut config = fixture.config(N1);
    let latency = Duration::from_millis(100);
    config.server.as_mut().unwrap().emulated_latency = Some(latency);
    let n1 = fixture.start_with(&config, new_hello(&config, 1));
    let mut other_zone = fixture.start(N2, 1);
    let same_zone = fixture.start(NodeId(3), 1);
    wait_for_links(&n1, &other_zone).await;
    wait_for_links(&n1, &same_zone).await;
    assert_eq!(n1.peers.shared.table().link_to(NodeId(3)).unwrap().delay, None);

    let sent_at = std::time::Instant::now();
    assert!(n1.peers.send(N2, "first".into()));
    assert!(n1.peers.send(N2, "second".into()));
    assert_eq!(other_zone.receive_payload().await, "first");
    // Check only the lower bound, which holds on any machine.
    assert!(sent_at.elapsed() >= latency);
    assert_eq!(other_zone.receive_payload().await, "second");
}

#[tokio::test]
async fn bind_error_names_the_address() {
    let fixture = Fixture::new();
    let mut config = fixture.config(N1);
    config.node.listen_peer = fixture.address(N1);
    let error = Peers::start(&config, Incarnation(1)).await.unwrap_err();
    assert!(error.to_string().contains(&format!("cannot listen for peers on {}", fixture.address(N1))), "{error}");
}

/// n2 and n3 form a majority. The time follows n2's ping only because n3's hello also carried a reading.
#[tokio::test]
async fn hellos_and_pings_carry_clock_readings() {
    use futures_util::SinkExt as _;
    use quorumscope_core::clocks::ClockReading;
    use quorumscope_core::types::WallTime;
    use tokio_tungstenite::tungstenite::Message;

    let fixture = Fixture::new();
    let n3 = NodeId(3);
    let n1 = fixture.start(N1, 1);
    let future_reading = ClockReading { wall: WallTime(1 << 60), floor: WallTime(0) };
    let mut sockets = Vec::new();
    for (node, reading) in [(n3, future_reading), (N2, ClockReading::default())] {
        let config = fixture.config(node);
        let hello = Hello { clock: Some(reading), ..new_hello(&config, 1) };
        let (socket, _) = fixture.send_hello(&config, |nonce| hello.sign(config.key(), nonce)).await;
        sockets.push(socket);
    }

    let ping = postcard::to_allocvec(&(PingHeader::default(), future_reading)).unwrap();
    sockets[1].send(Message::Ping(ping.into())).await.unwrap();
    // The first review accepts readings of any age, so wait until both have arrived.
    wait_until("the pong arrives", async || matches!(sockets[1].next().await.unwrap().unwrap(), Message::Pong(_)))
        .await;
    wait_until("n3 is connected", async || n1.peer_info(n3).connected).await;

    let mut clock = crate::os::clock::Clock::since_epoch(0);
    n1.peers.sync_clock(&mut clock, &[N1, N2, n3], WallTime(0), WallTime::default);
    assert!(clock.now().wall >= future_reading.wall);
}
