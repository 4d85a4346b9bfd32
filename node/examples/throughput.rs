//! Measures `propose` on a cluster in one process, with real sockets and disks.
//!
//! `cargo run --release -p quorumscope-node --example throughput -- [PROTOCOL] [CLIENTS] [SECONDS] [JOBS] [RELAY]`
//!
//! Each client writes 100 bytes at a time and waits for the result. The data directories are under `TMPDIR`.
//!
//! With `JOBS`, the state starts with that many jobs of 100 bytes, and Raft and Paxos take a snapshot every 10,000
//! entries. The example then also prints the snapshots and the elections during the load, at the default election
//! timeout. A Byzantine replica saves its state every 128 batches, but only stored snapshots count. HotStuff changes its
//! leader with every block, and its elections are the views that timed out.
//!
//! `RELAY` is `none` by default. With `absent`, the nodes have a relay that does not run. With `stalled`, it admits them
//! and then reads nothing. With `viewer`, this process also runs a relay, and a viewer that decodes all records.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_core::record::Body;
use quorumscope_core::wire::{self, Frame, Hello};
use quorumscope_node::runtime::settings::ROOM;
use quorumscope_node::{ClusterPlan, Config, Context, Handle, Node, ProtocolKind, Relay, RequestError, StateMachine};
use quorumscope_relay::{LIVE_PATH, PEER_PATH, RoomSettings, Settings, Tokens};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::tungstenite::Message;

/// The relay listens on the loopback address, and only for the duration of the benchmark.
const TOKEN: &str = "the benchmark's token";

static VIEWED_RECORDS: AtomicU64 = AtomicU64::new(0);
static VIEWED_GAPS: AtomicU64 = AtomicU64::new(0);

const VALUE_BYTES: usize = 100;

/// The number of entries between two snapshots of a preloaded state.
const SNAPSHOT_THRESHOLD: u64 = 10_000;

#[derive(serde::Serialize, serde::Deserialize)]
struct Store(BTreeMap<u64, String>);

impl StateMachine for Store {
    type Command = (u64, String);
    type Output = ();

    fn apply(&mut self, (key, value): Self::Command, _: &Context) {
        self.0.insert(key, value);
    }

    fn label((key, _): &Self::Command) -> Option<String> {
        Some(format!("set {key}"))
    }
}

/// Starts what `RELAY` asks for, and returns the nodes' setting.
async fn start_relay(mode: &str) -> Result<Option<Relay>, Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    match mode {
        "none" => return Ok(None),
        "absent" => drop(listener),
        "stalled" => drop(tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(admit_and_stall(stream));
            }
        })),
        "viewer" => {
            let tokens =
                Tokens { node: TOKEN.into(), observer: TOKEN.into(), controller: String::new(), host: String::new() };
            let rooms = vec![RoomSettings { name: ROOM.into(), tokens }];
            let settings = Settings { listen: address, page: None, allowed_hosts: Vec::new(), rooms };
            let relay = quorumscope_relay::Relay::from_listener(listener.into_std()?, settings)?;
            relay.watch_any(ROOM);
            tokio::spawn(relay.run(std::future::pending()));
            tokio::spawn(view(format!("ws://{address}{LIVE_PATH}")));
        }
        _ => return Err("expected none, absent, stalled or viewer as RELAY".into()),
    }
    Ok(Some(Relay::new(format!("ws://{address}{PEER_PATH}"), TOKEN)))
}

/// Echoes the node's description of its cluster, which makes it record.
async fn admit_and_stall(stream: TcpStream) -> Option<()> {
    let mut socket = tokio_tungstenite::accept_async(stream).await.ok()?;
    let Frame::Hello(hello) = Frame::decode(&socket.next().await?.ok()?.into_data()).ok()? else { return None };
    socket.send(Message::Binary(Frame::Welcome(hello.role).encode())).await.ok()?;
    let description = socket.next().await?.ok()?;
    socket.send(description).await.ok()?;
    std::future::pending().await
}

async fn view(url: String) -> Option<()> {
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await.ok()?;
    let hello = Hello { role: wire::Role::Observer, room: ROOM.into(), token: TOKEN.into(), cluster: None };
    socket.send(Message::Binary(Frame::Hello(hello).encode())).await.ok()?;
    let mut reader = wire::BlockReader::default();
    loop {
        if let Ok(Frame::Block(piece)) = Frame::decode(&socket.next().await?.ok()?.into_data()) {
            let records = reader.read(&piece).ok()?;
            let gaps = records.iter().filter(|record| matches!(record.body, Body::Gap { .. }));
            VIEWED_GAPS.fetch_add(gaps.count() as u64, Relaxed);
            VIEWED_RECORDS.fetch_add(records.len() as u64, Relaxed);
        }
    }
}

/// Proposes until `deadline`, and returns the latency of each write.
async fn run_client(node: Handle<Store>, key: u64, deadline: Instant) -> Result<Vec<Duration>, RequestError> {
    let mut latencies = Vec::new();
    while Instant::now() < deadline {
        let start = Instant::now();
        node.propose((key, "v".repeat(VALUE_BYTES))).await?;
        latencies.push(start.elapsed());
    }
    Ok(latencies)
}

fn percentile(sorted_latencies: &[Duration], percent: usize) -> Duration {
    let position = sorted_latencies.len() * percent / 100;
    sorted_latencies.get(position).copied().unwrap_or_default()
}

/// Counters that are summed over all nodes.
#[derive(Default)]
struct Totals {
    snapshots: u64,
    elections: u64,
    leader_changes: u64,
}

async fn sum_counters(nodes: &[Node<Store>]) -> Result<Totals, RequestError> {
    let mut totals = Totals::default();
    for node in nodes {
        let counters = node.status().await?.counters;
        totals.snapshots += counters.snapshots;
        totals.elections += counters.elections;
        totals.leader_changes += counters.leader_changes;
    }
    Ok(totals)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let argument_or = |position, default: &str| std::env::args().nth(position).unwrap_or_else(|| default.into());
    let protocol: ProtocolKind = argument_or(1, "raft").parse()?;
    let clients: u64 = argument_or(2, "64").parse()?;
    let seconds: u64 = argument_or(3, "5").parse()?;
    let jobs: u64 = argument_or(4, "0").parse()?;
    let relay_mode = argument_or(5, "none");
    let relay = start_relay(&relay_mode).await?;

    let dir = tempfile::tempdir()?;
    let plan = ClusterPlan { protocol, nodes: if protocol.is_byzantine() { 4 } else { 3 }, ..ClusterPlan::default() };
    let mut nodes = Vec::new();
    for mut config in Config::generate(dir.path(), &plan)? {
        config.relay = relay.clone();
        if jobs > 0 {
            // All nodes share this machine's processors, and save their state at the same time.
            config.consensus.request_timeout = Some(Duration::from_secs(120));
            config.consensus.snapshot_threshold = if protocol.is_byzantine() { None } else { Some(SNAPSHOT_THRESHOLD) };
        }
        Node::<Store>::init(&config)?;
        let initial_state = || Store((0..jobs).map(|job| (job, format!("{job:0100}"))).collect());
        nodes.push(Node::start(config, initial_state).await?);
    }

    // Wait until every node is ready.
    nodes[0].propose((0, String::new())).await?;
    let leader = nodes[0].status().await?.leader;
    for node in &nodes {
        node.read(|_| ()).await?;
    }
    let totals_before = sum_counters(&nodes).await?;

    for (role, is_leader) in [("leader", true), ("follower", false)] {
        let node = nodes.iter().find(|node| (Some(node.id()) == leader) == is_leader).ok_or("no leader")?;
        let deadline = Instant::now() + Duration::from_secs(seconds);
        let tasks: Vec<_> = (0..clients).map(|key| tokio::spawn(run_client(node.handle(), key, deadline))).collect();
        let mut latencies = Vec::new();
        for task in tasks {
            latencies.extend(task.await??);
        }
        latencies.sort_unstable();
        let median = percentile(&latencies, 50);
        let p99 = percentile(&latencies, 99);
        let writes_per_second = latencies.len() as u64 / seconds.max(1);
        println!(
            "{protocol}, {clients} clients on the {role}: {writes_per_second} writes/s, median {median:.1?}, p99 {p99:.1?}"
        );
    }
    if jobs > 0 {
        let totals_after = sum_counters(&nodes).await?;
        let snapshots = totals_after.snapshots - totals_before.snapshots;
        let elections = totals_after.elections - totals_before.elections;
        let leader_changes = totals_after.leader_changes - totals_before.leader_changes;
        println!(
            "{protocol}, {jobs} jobs: {snapshots} snapshots, {elections} elections, {leader_changes} leader changes"
        );
    }
    if relay_mode == "viewer" {
        println!(
            "the viewer received {} records, with {} gaps",
            VIEWED_RECORDS.load(Relaxed),
            VIEWED_GAPS.load(Relaxed)
        );
    }
    Ok(())
}
