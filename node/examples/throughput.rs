//! Measures `propose` on a cluster in one process, with real sockets and disks.
//!
//! `cargo run --release -p quorumscope-node --example throughput -- [PROTOCOL] [CLIENTS] [SECONDS]`
//!
//! Each client writes 100 bytes at a time and waits for the result. The data directories are under `TMPDIR`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorumscope_node::{ClusterPlan, Config, Context, Handle, Node, ProtocolKind, RequestError, StateMachine};

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Store(BTreeMap<u64, String>);

impl StateMachine for Store {
    type Command = (u64, String);
    type Output = ();

    fn apply(&mut self, (key, value): Self::Command, _: &Context) {
        self.0.insert(key, value);
    }
}

/// Proposes until `end`, and returns the latency of each write.
async fn client(node: Handle<Store>, key: u64, end: Instant) -> Result<Vec<Duration>, RequestError> {
    let mut latencies = Vec::new();
    while Instant::now() < end {
        let start = Instant::now();
        node.propose((key, "v".repeat(100))).await?;
        latencies.push(start.elapsed());
    }
    Ok(latencies)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let argument = |position, default: &str| std::env::args().nth(position).unwrap_or_else(|| default.into());
    let protocol: ProtocolKind = argument(1, "raft").parse()?;
    let (clients, seconds): (u64, u64) = (argument(2, "64").parse()?, argument(3, "5").parse()?);

    let dir = tempfile::tempdir()?;
    let plan = ClusterPlan { protocol, nodes: if protocol.is_byzantine() { 4 } else { 3 }, ..ClusterPlan::default() };
    let mut nodes = Vec::new();
    for config in Config::generate(dir.path(), &plan)? {
        Node::<Store>::init(&config)?;
        nodes.push(Node::start(config, Store::default).await?);
    }
    nodes[0].propose((0, String::new())).await?;
    let leader = nodes[0].status().await?.leader;

    for (role, is_leader) in [("leader", true), ("follower", false)] {
        let node = nodes.iter().find(|node| (Some(node.id()) == leader) == is_leader).ok_or("no leader")?;
        let end = Instant::now() + Duration::from_secs(seconds);
        let tasks: Vec<_> = (0..clients).map(|key| tokio::spawn(client(node.handle(), key, end))).collect();
        let mut latencies = Vec::new();
        for task in tasks {
            latencies.extend(task.await??);
        }
        latencies.sort_unstable();
        let [median, p99] =
            [50, 99].map(|percent| latencies.get(latencies.len() * percent / 100).copied().unwrap_or_default());
        let rate = latencies.len() as u64 / seconds.max(1);
        println!("{protocol}, {clients} clients on the {role}: {rate} writes/s, median {median:.1?}, p99 {p99:.1?}");
    }
    Ok(())
}
