//! Tests for clients that tie up connections or memory.

use std::net::SocketAddr;
use std::time::Duration;

use quorumscope_harness::asynchronous::{TIMEOUT, eventually, wait_until, with_timeout};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use super::{Cluster, Connection, Limits, bearer, send, send_on};
use crate::api::MAX_VALUE_BYTES;

async fn connect_and_send(address: SocketAddr, text: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4 << 10).unwrap();
    let mut stream = socket.connect(address).await.unwrap();
    stream.write_all(text.as_bytes()).await.unwrap();
    stream
}

/// Reads everything the node sends until it closes or resets the connection.
async fn read_until_closed(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    drop(with_timeout("the node closes the connection", stream.read_to_end(&mut bytes)).await);
    String::from_utf8_lossy(&bytes).into()
}

#[tokio::test]
async fn idle_connections_do_not_evict_authenticated_clients() {
    const MAX_CONNECTIONS: usize = 8;
    const IDLE_CONNECTIONS: usize = 64;
    let cluster = Cluster::start_raft(1).await;
    cluster.wait_for_leader().await;
    let address = cluster
        .serve_with_limits(Limits { max_connections: MAX_CONNECTIONS, stall_timeout: 2 * TIMEOUT, ..Limits::default() })
        .await;
    let url = format!("http://{address}");
    let token = [bearer(&cluster.admin)];
    let mut authenticated = Connection::open(&url, None).await.unwrap();
    assert_eq!(send_on(&mut authenticated, "PUT /kv/x", &token, "1").await.status, 200);

    // Flood the node with connections that are silent or stop within the request head.
    let mut idle_streams = Vec::new();
    for count in 0..IDLE_CONNECTIONS {
        idle_streams.push(connect_and_send(address, ["", "GET /kv/x HTTP/1.1\r\nHo"][count % 2]).await);
    }
    assert_eq!(send(&url, "PUT /kv/x", &token, "2").await.status, 200);
    assert_eq!(send_on(&mut authenticated, "GET /kv/x", &token, "").await.json["value"], "2");

    for stream in &mut idle_streams[..IDLE_CONNECTIONS - MAX_CONNECTIONS] {
        assert_eq!(read_until_closed(stream).await, "");
    }
}

#[tokio::test]
async fn stalled_and_invalid_requests_close_connection() {
    let cluster = Cluster::start_raft(1).await;
    let stall_timeout = Duration::from_millis(200);
    let idle_timeout = Duration::from_millis(400);
    let address = cluster.serve_with_limits(Limits { stall_timeout, idle_timeout, ..Limits::default() }).await;
    let put_head = format!("PUT /kv/x HTTP/1.1\r\nAuthorization: Bearer {}\r\n", cluster.admin);
    let oversized_chunk =
        format!("{put_head}Transfer-Encoding: chunked\r\n\r\nfffff\r\n{}", "v".repeat(MAX_VALUE_BYTES + 1));
    let attempts = [
        (address, String::new(), ""),
        (address, put_head.clone(), ""),
        (address, format!("{put_head}Content-Length: 2\r\n\r\n1"), "HTTP/1.1 408"),
        (address, "GET /openapi.json HTTP/1.1\r\n\r\n".into(), "HTTP/1.1 200"),
        (cluster.configs[0].server.listen_api, "\0\0\0\r\n\r\n".into(), "HTTP/1.1 400"),
        (cluster.configs[0].server.listen_api, format!("{put_head}Padding: {}", "p".repeat(80 << 10)), "HTTP/1.1 431"),
        (cluster.configs[0].server.listen_api, oversized_chunk, "HTTP/1.1 413"),
    ];
    for (address, request, expected) in attempts {
        let response = read_until_closed(&mut connect_and_send(address, &request).await).await;
        assert_eq!(response.get(..12).unwrap_or_default(), expected);
    }
}

#[tokio::test]
async fn slow_reader_is_dropped_and_budget_released() {
    let cluster = Cluster::start_raft(1).await;
    cluster.client().set("large", &"v".repeat(MAX_VALUE_BYTES), None).await.unwrap();
    let limits = Limits { stall_timeout: Duration::from_millis(300), idle_timeout: 2 * TIMEOUT, ..Limits::default() };
    let address = cluster.serve_with_limits(Limits { body_bytes: MAX_VALUE_BYTES * 3 / 2, ..limits }).await;
    let get = format!("GET /kv/large HTTP/1.1\r\nAuthorization: Bearer {}\r\n\r\n", cluster.admin);
    let mut slow_reader = connect_and_send(address, &get).await;
    with_timeout("the response begins", slow_reader.read_u8()).await.unwrap();

    // The budget has space for only one such response.
    let url = format!("http://{address}");
    let token = [bearer(&cluster.admin)];
    wait_until("the slow reader's budget is released", async || {
        send(&url, "GET /kv/large", &token, "").await.status == 200
    })
    .await;
    assert!(read_until_closed(&mut slow_reader).await.len() < MAX_VALUE_BYTES);
}

#[tokio::test]
async fn stalled_uploads_block_only_large_bodies() {
    let cluster = Cluster::start_raft(1).await;
    cluster.client().set("large", &"v".repeat(60_000), None).await.unwrap();
    let address =
        cluster.serve_with_limits(Limits { body_bytes: 70_000, stall_timeout: 2 * TIMEOUT, ..Limits::default() }).await;
    let url = format!("http://{address}");
    let token = [bearer(&cluster.admin)];
    let head =
        format!("PUT /kv/x HTTP/1.1\r\nAuthorization: Bearer {}\r\nContent-Length: 99999\r\n\r\n", cluster.admin);
    let upload = connect_and_send(address, &(head + &"v".repeat(12_000))).await;
    let read = async || send(&url, "GET /kv/large", &token, "").await;
    let rejected = eventually("the upload has taken the budget", async || {
        Some(read().await).filter(|response| response.status == 429)
    })
    .await;
    assert_eq!(rejected.headers["retry-after"], "1");
    assert_eq!(send(&url, "PUT /kv/y", &token, "v".repeat(60_000)).await.status, 429);
    assert_eq!(send(&url, "PUT /kv/y", &token, "small").await.status, 200);

    drop(upload);
    wait_until("the upload's budget is released", async || read().await.status == 200).await;
}
