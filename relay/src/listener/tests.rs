//! Tests with clients that tie up connections.

use std::net::SocketAddr;

use axum::routing::get;
use quorumscope_harness::asynchronous::{wait_until, with_timeout};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

const REQUEST: &str = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
const CLOSING_REQUEST: &str = "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

/// Limits whose timeouts never end a connection during a test.
const LONG_TIMEOUTS: HttpLimits = HttpLimits {
    max_websockets: 4,
    spare_connections: 4,
    read_timeout: Duration::from_secs(600),
    write_timeout: Duration::from_secs(600),
};

async fn start_server(limits: HttpLimits) -> (SocketAddr, Arc<SocketCount>, watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = Router::new().route("/", get(async || "ok")).route("/large", get(async || vec![0_u8; 64 << 20]));
    let socket_count = Arc::<SocketCount>::default();
    let (stop_sender, stop) = watch::channel(false);
    tokio::spawn(HttpServer { router, tls: None, limits, socket_count: Arc::clone(&socket_count), stop }.run(listener));
    (address, socket_count, stop_sender)
}

async fn connect_and_send(address: SocketAddr, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(text.as_bytes()).await.unwrap();
    stream
}

/// Reads until the relay closes or resets the connection.
async fn read_until_closed(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    drop(with_timeout("the relay closes the connection", stream.read_to_end(&mut bytes)).await);
    String::from_utf8_lossy(&bytes).into()
}

#[tokio::test]
async fn new_connection_evicts_oldest_idle_one() {
    let (address, socket_count, _stop_sender) = start_server(LONG_TIMEOUTS).await;
    let mut idle_streams = Vec::new();
    for text in ["", "GET / HT", REQUEST].repeat(10) {
        idle_streams.push(connect_and_send(address, text).await);
    }
    let response = read_until_closed(&mut connect_and_send(address, CLOSING_REQUEST).await).await;
    assert!(response.starts_with("HTTP/1.1 200"));
    assert!((7..=8).contains(&socket_count.open_sockets()), "{} sockets are open", socket_count.open_sockets());

    // All but the seven newest idle connections were evicted.
    let evicted_count = idle_streams.len() - 7;
    for stream in &mut idle_streams[..evicted_count] {
        read_until_closed(stream).await;
    }
}

#[tokio::test]
async fn silent_partial_and_idle_connections_time_out() {
    let (address, _, _stop_sender) =
        start_server(HttpLimits { read_timeout: Duration::from_millis(100), ..LONG_TIMEOUTS }).await;
    for text in ["", "GET / HT", REQUEST, "GET / HTTP/1.1\r\nContent-Length: 9\r\n\r\n1"] {
        read_until_closed(&mut connect_and_send(address, text).await).await;
    }
}

#[tokio::test]
async fn client_that_stops_reading_is_dropped() {
    let (address, socket_count, _stop_sender) =
        start_server(HttpLimits { write_timeout: Duration::from_millis(100), ..LONG_TIMEOUTS }).await;
    let mut stalled = connect_and_send(address, "GET /large HTTP/1.1\r\n\r\n").await;
    stalled.read_u8().await.unwrap();
    wait_until("the relay closes the connection", async || socket_count.open_sockets() == 0).await;
}
