//! The load generator for all systems.
//!
//! One thread runs all clients, because it shares the cores with the servers. Each client waits for its response before
//! it sends again (a closed loop). A request is a prebuilt buffer in which only the key changes. Each HTTP/1.1 client
//! has its own connection. The gRPC clients share one connection, as the callers of etcd's own client do.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use quorumscope_harness::TIMEOUT;
use quorumscope_harness::cluster::Cluster;
use quorumscope_harness::http::{format_request, parse_response};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::task::LocalSet;

/// The default size of each value.
pub const VALUE_BYTES: usize = 256;
/// The first key. Its nine bytes need no padding in base64.
const FIRST_KEY: &str = "key000000";
/// A prime above the number of keys. Its multiples visit every key once, in a scattered order.
pub const STRIDE: u64 = 2_654_435_761;
/// A client waits this long after a failure.
const BACK_OFF: Duration = Duration::from_millis(20);
/// A client gives up after this many consecutive failures.
const MAX_FAILURES: u32 = 100;
/// The HTTP/2 receive window, large enough never to throttle the server.
const WINDOW_BYTES: u32 = 16 << 20;

/// The operation that clients perform. Reads are linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Write,
    Read,
}

/// The API that clients use.
pub enum Api {
    /// Our REST API, with this token.
    Rest(String),
    /// etcd's JSON gateway.
    Gateway,
    /// etcd's gRPC API.
    Grpc,
}

/// The server that receives the load.
pub struct Target {
    pub port: u16,
    pub api: Api,
    /// For a sharded cluster, the last slot of each range and the port of its leader. Clients are assigned to leaders
    /// round-robin, and each uses only its leader's keys.
    pub ranges: Vec<(u16, u16)>,
}

impl Target {
    /// The current leader of a cluster without shards.
    pub fn leader_of(cluster: &Cluster) -> Self {
        let port = cluster.sandbox.port + cluster.await_leader();
        Self { port, api: Api::Rest(cluster.token.clone()), ranges: Vec::new() }
    }
}

/// The stop condition of a run.
#[derive(Clone, Copy)]
pub enum Limit {
    Time(Duration),
    Successes(u64),
}

impl Limit {
    fn is_reached(self, start: Instant, issued_requests: u64) -> bool {
        match self {
            Self::Time(length) => start.elapsed() >= length,
            Self::Successes(count) => issued_requests >= count,
        }
    }
}

/// The results of a run.
#[derive(Default)]
pub struct LoadResult {
    /// The latency of each success, sorted.
    pub latencies_us: Vec<u32>,
    pub failed: u64,
    pub seconds: f64,
}

/// Connected clients.
pub struct LoadGenerator {
    clients: Vec<Client>,
    /// The numbers of the keys that the clients use.
    keys: Range<u64>,
    /// The number of requests issued so far, which selects the next key.
    issued: u64,
    runtime: Runtime,
}

struct Client {
    transport: Transport,
    request: Vec<u8>,
    key_offset: usize,
    key_in_base64: bool,
    /// The minimum size of a successful response. A read must return its value.
    response_bytes: usize,
    /// The key numbers that this client uses. Empty means all keys.
    own_keys: Rc<[u64]>,
}

enum Transport {
    Http { stream: TcpStream, received: Vec<u8>, body: Vec<u8> },
    Grpc { sender: h2::client::SendRequest<Bytes>, uri: http::Uri },
}

impl LoadGenerator {
    /// Connects `count` clients that use the first `keys` keys.
    pub fn connect(target: &Target, operation: Operation, count: usize, keys: u64) -> Self {
        Self::with_values(target, operation, count, 0..keys, VALUE_BYTES)
    }

    /// Like `connect`, with a range of keys, and `value_bytes` from 128 to 16,383.
    pub fn with_values(
        target: &Target,
        operation: Operation,
        count: usize,
        keys: Range<u64>,
        value_bytes: usize,
    ) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime starts");
        let request = build_request(target, operation, value_bytes);
        let key_in_base64 = matches!(target.api, Api::Gateway);
        let key = if key_in_base64 { BASE64_STANDARD.encode(FIRST_KEY) } else { FIRST_KEY.into() };
        let key_offset =
            request.windows(key.len()).position(|part| part == key.as_bytes()).expect("the key is present");
        let response_bytes = if operation == Operation::Read { value_bytes } else { 1 };

        let leaders = keys_by_leader(target, keys.end);
        let new_client = |(transport, (_, own_keys)): (Transport, (u16, Rc<[u64]>))| Client {
            transport,
            request: request.clone(),
            key_offset,
            key_in_base64,
            response_bytes,
            own_keys,
        };
        let ports: Vec<_> = leaders.iter().map(|(port, _)| *port).collect();
        let transports = runtime.block_on(connect_transports(target, &ports, operation, count));
        let clients = transports.into_iter().zip(leaders.into_iter().cycle()).map(new_client).collect();
        Self { clients, keys, issued: 0, runtime }
    }

    /// Runs all clients up to `limit` and waits for the outstanding responses.
    pub fn run(&mut self, limit: Limit) -> LoadResult {
        let start = Instant::now();
        let issued_before = self.issued;
        let first_key = self.keys.start;
        let key_count = self.keys.end - self.keys.start;
        let issued = Rc::new(Cell::new(issued_before));
        let load_result = Rc::new(RefCell::new(LoadResult::default()));

        let tasks = LocalSet::new();
        let spawn_client = |mut client: Client| {
            let issued = Rc::clone(&issued);
            let load_result = Rc::clone(&load_result);
            tasks.spawn_local(async move {
                while !limit.is_reached(start, issued.get() - issued_before) {
                    let number = issued.get();
                    issued.set(number + 1);
                    client.set_key(first_key + number % key_count * STRIDE % key_count);
                    if !client.send_with_retries(&load_result).await {
                        break;
                    }
                }
                client
            })
        };
        let client_tasks: Vec<_> = self.clients.drain(..).map(spawn_client).collect();

        let timeout = match limit {
            Limit::Time(length) => length + TIMEOUT,
            Limit::Successes(count) => Duration::from_millis(count) + TIMEOUT,
        };
        tasks.block_on(&self.runtime, async {
            for task in client_tasks {
                let result = tokio::time::timeout_at((start + timeout).into(), task).await;
                self.clients.push(result.expect("the server responds").expect("the client does not panic"));
            }
        });

        self.issued = issued.get();
        let mut load_result = LoadResult { seconds: start.elapsed().as_secs_f64(), ..load_result.take() };
        load_result.latencies_us.sort_unstable();
        load_result
    }
}

impl Client {
    fn set_key(&mut self, mut number: u64) {
        if !self.own_keys.is_empty() {
            number = self.own_keys[number as usize % self.own_keys.len()];
        }
        let mut key = [0; FIRST_KEY.len()];
        key.copy_from_slice(FIRST_KEY.as_bytes());
        for digit in key[3..].iter_mut().rev() {
            *digit = b'0' + (number % 10) as u8;
            number /= 10;
        }
        let key_bytes = &mut self.request[self.key_offset..];
        if self.key_in_base64 {
            BASE64_STANDARD.encode_slice(key, key_bytes).expect("the request has space");
        } else {
            key_bytes[..key.len()].copy_from_slice(&key);
        }
    }

    /// Retries the request up to `MAX_FAILURES` times. The recorded latency includes failed attempts.
    async fn send_with_retries(&mut self, load_result: &RefCell<LoadResult>) -> bool {
        let start = Instant::now();
        for _ in 0..MAX_FAILURES {
            if self.send().await >= Some(self.response_bytes) {
                load_result.borrow_mut().latencies_us.push(start.elapsed().as_micros() as u32);
                return true;
            }
            load_result.borrow_mut().failed += 1;
            tokio::time::sleep(BACK_OFF).await;
        }
        false
    }

    /// Sends one request. Returns the response size on success.
    async fn send(&mut self) -> Option<usize> {
        match &mut self.transport {
            Transport::Http { stream, received, body } => {
                stream.write_all(&self.request).await.ok()?;
                received.clear();
                loop {
                    if stream.read_buf(received).await.ok()? == 0 {
                        return None;
                    }
                    if let Some(status) = parse_response(received, body) {
                        return (status == 200).then_some(body.len());
                    }
                }
            }
            Transport::Grpc { sender, uri } => {
                std::future::poll_fn(|context| sender.poll_ready(context)).await.ok()?;
                let head = http::Request::post(uri.clone())
                    .header(http::header::CONTENT_TYPE, http::HeaderValue::from_static("application/grpc"))
                    .header(http::header::TE, http::HeaderValue::from_static("trailers"));
                let (response, mut stream) = sender.send_request(head.body(()).ok()?, false).ok()?;
                stream.send_data(Bytes::copy_from_slice(&self.request), true).ok()?;
                let mut body = response.await.ok()?.into_body();
                let mut size = 0;
                while let Some(data) = body.data().await {
                    let count = data.ok()?.len();
                    body.flow_control().release_capacity(count).ok()?;
                    size += count;
                }
                let trailers = body.trailers().await.ok()??;
                if trailers.get("grpc-status")? == "0" { Some(size) } else { None }
            }
        }
    }
}

/// Returns each leader's port and the key numbers that it serves.
fn keys_by_leader(target: &Target, keys: u64) -> Vec<(u16, Rc<[u64]>)> {
    if target.ranges.is_empty() {
        return vec![(target.port, Rc::default())];
    }
    let mut leaders = BTreeMap::<u16, Vec<u64>>::new();
    for number in 0..keys {
        let hash = Sha256::digest(format!("key{number:06}"));
        let slot = u16::from_be_bytes([hash[0], hash[1]]);
        let range = target.ranges.partition_point(|(last_slot, _)| *last_slot < slot);
        leaders.entry(target.ranges[range].1).or_default().push(number);
    }
    leaders.into_iter().map(|(port, numbers)| (port, numbers.into())).collect()
}

async fn connect_transports(target: &Target, ports: &[u16], operation: Operation, count: usize) -> Vec<Transport> {
    let connect = async |port: u16| {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.expect("the server listens");
        stream.set_nodelay(true).expect("a TCP socket has this option");
        stream
    };
    let mut transports = Vec::new();
    if let Api::Grpc = target.api {
        let mut builder = h2::client::Builder::new();
        builder.initial_connection_window_size(WINDOW_BYTES);
        let (sender, connection) = builder.handshake(connect(target.port).await).await.expect("etcd speaks HTTP/2");
        tokio::spawn(connection);
        let method = if operation == Operation::Write { "Put" } else { "Range" };
        let uri = format!("http://127.0.0.1:{}/etcdserverpb.KV/{method}", target.port);
        let uri: http::Uri = uri.parse().expect("the URI is valid");
        transports.resize_with(count, || Transport::Grpc { sender: sender.clone(), uri: uri.clone() });
    }
    while transports.len() < count {
        let stream = connect(ports[transports.len() % ports.len()]).await;
        transports.push(Transport::Http { stream, received: Vec::with_capacity(2048), body: Vec::new() });
    }
    transports
}

/// The request for the first key.
fn build_request(target: &Target, operation: Operation, value_bytes: usize) -> Vec<u8> {
    let value = "v".repeat(value_bytes);
    let is_write = operation == Operation::Write;
    let http_request =
        |line: &str, headers: &str, body: &str| format_request(target.port, line, headers, body).into_bytes();
    match &target.api {
        Api::Rest(token) => {
            let (method, body) = if is_write { ("PUT", value.as_str()) } else { ("GET", "") };
            let query = if is_write { "" } else { "?consistency=linearizable" };
            http_request(
                &format!("{method} /kv/{FIRST_KEY}{query}"),
                &format!("Authorization: Bearer {token}\r\n"),
                body,
            )
        }
        Api::Gateway => {
            let key = BASE64_STANDARD.encode(FIRST_KEY);
            let value = BASE64_STANDARD.encode(value);
            if is_write {
                http_request("POST /v3/kv/put", "", &format!(r#"{{"key":"{key}","value":"{value}"}}"#))
            } else {
                http_request("POST /v3/kv/range", "", &format!(r#"{{"key":"{key}"}}"#))
            }
        }
        Api::Grpc => {
            // Protocol buffers: field 1 is the key. Field 2 is the value, with its length as a varint of two bytes.
            let mut fields = [&[0x0a, FIRST_KEY.len() as u8], FIRST_KEY.as_bytes()].concat();
            if is_write {
                fields.extend([0x12, 0x80 | (value_bytes & 0x7f) as u8, (value_bytes >> 7) as u8]);
                fields.extend(value.bytes());
            }
            [&[0][..], &(fields.len() as u32).to_be_bytes(), &fields].concat()
        }
    }
}
