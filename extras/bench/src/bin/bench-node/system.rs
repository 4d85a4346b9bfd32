//! Starts and monitors the benchmarked servers.
//!
//! Every system runs with its defaults, with two exceptions for etcd: its quota is 8 GiB, and it compacts its history
//! during the memory measurement, since our nodes keep none. Our peers use TLS and our clients a token; etcd uses
//! neither.

use std::fmt;
use std::fs;
use std::path::Path;
use std::process::Command;

use clap::ValueEnum;
use quorumscope_harness::cluster::{Cluster, ClusterPlan, node_number};
use quorumscope_harness::http::{Connection, sum_metric};
use quorumscope_harness::process::{Process, Sandbox};
use quorumscope_harness::{TIMEOUT, eventually};
use rustix::process::{Resource, getrlimit, setrlimit};
use serde_json::Value;

use crate::Options;
use crate::load::{Api, Target};

/// How much history etcd keeps during the memory measurement.
pub const RETENTION: &str = "10s";

/// A server and the API through which it is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum System {
    /// Three Raft nodes
    Raft,
    /// Three etcd members, through gRPC
    Etcd,
    /// Three etcd members, through the JSON gateway
    EtcdJson,
    /// Four PBFT nodes
    Pbft,
    /// A sharded cluster with one group
    #[value(name = "shards-1")]
    Shards1,
    /// A sharded cluster with 16 groups
    #[value(name = "shards-16")]
    Shards16,
}

impl fmt::Display for System {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.to_possible_value().expect("no variant is skipped").get_name())
    }
}

impl System {
    /// The same server through its fastest API.
    pub fn fastest(self) -> Self {
        if self.is_etcd() { Self::Etcd } else { self }
    }

    /// The number of groups, if it is a sharded cluster.
    pub fn shards(self) -> Option<u16> {
        match self {
            Self::Shards1 => Some(1),
            Self::Shards16 => Some(16),
            _ => None,
        }
    }

    pub fn is_etcd(self) -> bool {
        matches!(self, Self::Etcd | Self::EtcdJson)
    }
}

/// The first line that `program` prints for `--version`. An error names `option`, which selects the program.
pub fn version(program: &Path, option: &str) -> Result<String, String> {
    match Command::new(program).arg("--version").output() {
        Ok(output) => Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned()),
        Err(error) => Err(format!("cannot run {}: {error}; name the program with {option}", program.display())),
    }
}

/// A snapshot of cumulative counters. A value is `None` if the system does not report it.
pub struct Counters {
    /// The mean number of syncs per node.
    pub syncs: Option<f64>,
    /// The total CPU seconds of all nodes.
    pub server_seconds: Option<f64>,
    /// The CPU seconds of this program.
    pub client_seconds: Option<f64>,
}

/// A cluster. Dropping it kills the processes and removes their data.
pub struct RunningSystem {
    servers: Servers,
    /// The API port and the process id of each node.
    nodes: Vec<(u16, u32)>,
}

enum Servers {
    Ours(Box<Cluster>),
    Etcd { _processes: Vec<Process>, _sandbox: Sandbox },
}

impl RunningSystem {
    pub fn start(system: System, options: &Options, compacts_history: bool) -> Self {
        if !system.is_etcd() {
            let protocol = if system == System::Pbft { "pbft" } else { "raft" };
            let plan = ClusterPlan { shards: system.shards(), ..options.plan(&options.binary, protocol) };
            let mut cluster = Cluster::launch(plan);
            let nodes =
                cluster.nodes().into_iter().map(|node| (cluster.sandbox.port + node, cluster.process(node).id()));
            return Self { nodes: nodes.collect(), servers: Servers::Ours(Box::new(cluster)) };
        }
        let sandbox = Sandbox::new(&options.dir);
        let processes: Vec<_> =
            (1..=3).map(|node| start_etcd(&options.etcd, &sandbox, node, compacts_history)).collect();
        let nodes = (sandbox.port + 1..).zip(processes.iter().map(Process::id)).collect();
        Self { nodes, servers: Servers::Etcd { _processes: processes, _sandbox: sandbox } }
    }

    /// The current leader, through the API of `system`.
    pub fn target(&self, system: System) -> Target {
        if let Servers::Ours(cluster) = &self.servers {
            let ranges = system.shards().map_or_else(Vec::new, |shards| await_range_leaders(cluster, shards));
            let port = ranges.first().map_or_else(|| cluster.sandbox.port + cluster.await_leader(), |(_, port)| *port);
            return Target { port, api: Api::Rest(cluster.token.clone()), ranges };
        }
        let is_leader = |port: &u16| sum_metric(&fetch_metrics(*port), "etcd_server_is_leader") == Some(1.0);
        let port = eventually("etcd has a leader", || self.nodes.iter().map(|(port, _)| *port).find(is_leader));
        Target { port, api: if system == System::Etcd { Api::Grpc } else { Api::Gateway }, ranges: Vec::new() }
    }

    pub fn counters(&self) -> Counters {
        let texts: Vec<_> = self.nodes.iter().map(|(port, _)| fetch_metrics(*port)).collect();
        let total = |name| texts.iter().map(|text| sum_metric(text, name)).sum::<Option<f64>>();
        let syncs = match &self.servers {
            Servers::Ours(cluster) if cluster.plan.shards.is_some() => {
                let groups =
                    |(port, _): &(u16, u32)| fetch_shard_map(*port)["groups"].as_array().cloned().unwrap_or_default();
                self.nodes.iter().flat_map(groups).map(|group| group["syncs"].as_f64()).sum()
            }
            Servers::Ours(_) => total("consensus_disk_syncs_total"),
            Servers::Etcd { .. } => total("etcd_disk_wal_fsync_duration_seconds_count"),
        };
        Counters {
            syncs: syncs.map(|syncs| syncs / texts.len() as f64),
            server_seconds: self.nodes.iter().map(|(_, process_id)| processor_seconds(*process_id)).sum(),
            client_seconds: processor_seconds(std::process::id()),
        }
    }

    /// The resident memory of the largest node.
    pub fn resident_mib(&self) -> f64 {
        let kib = self.nodes.iter().map(|(_, process_id)| {
            let output =
                Command::new("ps").args(["-o", "rss=", "-p", &process_id.to_string()]).output().expect("`ps` runs");
            let kib = String::from_utf8_lossy(&output.stdout).trim().parse::<f64>().ok();
            kib.filter(|kib| *kib > 0.0).expect("every node still runs")
        });
        kib.fold(0.0, f64::max) / 1024.0
    }
}

fn fetch_shard_map(port: u16) -> Value {
    Connection::new(port, "", TIMEOUT).request("GET /shards", "").map(|reply| reply.json()).unwrap_or_default()
}

/// Waits until each group has its preferred leader. Returns the last slot of each range, with its leader's port.
fn await_range_leaders(cluster: &Cluster, shards: u16) -> Vec<(u16, u16)> {
    eventually("the leaders are spread", || {
        let shard_map = fetch_shard_map(cluster.sandbox.port + 1);
        let range = |group: u16| {
            let leader = node_number(&shard_map["groups"][usize::from(group)]["leader"])
                .filter(|node| *node == group % 3 + 1)?;
            Some((shard_map["ranges"][usize::from(group - 1)]["last"].as_u64()? as u16, cluster.sandbox.port + leader))
        };
        (1..=shards).map(range).collect()
    })
}

fn start_etcd(program: &Path, sandbox: &Sandbox, node: u16, compacts_history: bool) -> Process {
    let url = |offset: u16| format!("http://127.0.0.1:{}", sandbox.port + offset);
    let members: Vec<_> = (1..=3).map(|member| format!("n{member}={}", url(100 + member))).collect();
    let mut command = Command::new(program);
    command.args(["--name", &format!("n{node}"), "--initial-cluster", &members.join(",")]);
    command.arg("--data-dir").arg(sandbox.dir.join(format!("n{node}")));
    command.args(["--listen-client-urls", &url(node), "--advertise-client-urls", &url(node)]);
    command.args(["--listen-peer-urls", &url(100 + node), "--initial-advertise-peer-urls", &url(100 + node)]);
    // Under load etcd would log a warning for each slow request, and the benchmark would measure that.
    command.args(["--quota-backend-bytes", "8589934592", "--logger", "zap", "--log-level", "error"]);
    if compacts_history {
        command.args(["--auto-compaction-mode", "periodic", "--auto-compaction-retention", RETENTION]);
    }
    Process::start(&mut command, &sandbox.log_path(node))
}

fn fetch_metrics(port: u16) -> String {
    Connection::new(port, "", TIMEOUT).request("GET /metrics", "").map(|reply| reply.body).unwrap_or_default()
}

/// User and system time of a process. Linux only.
pub fn processor_seconds(process_id: u32) -> Option<f64> {
    let stat = fs::read_to_string(format!("/proc/{process_id}/stat")).ok()?;
    let fields = stat.rsplit_once(')')?.1.split_whitespace();
    // User and system time are the 12th and 13th field after the program's name.
    let ticks: Option<f64> = fields.skip(11).take(2).map(|field| field.parse::<f64>().ok()).sum();
    Some(ticks? / rustix::param::clock_ticks_per_second() as f64)
}

/// Raises the open-file limit, because 1,000 connections exceed the usual soft limit. The servers inherit it.
pub fn raise_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(10_240);
    limit.current = limit.current.map(|current| current.max(wanted));
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        eprintln!("cannot raise the limit of open files: {error}");
    }
}
