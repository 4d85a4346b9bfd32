//! Benchmarks a federation of five processes in three zones (recovery, live migration, placement) and region failover.
//!
//! Run it with `cargo xtask bench-federation`. Each measurement starts a new cluster and panics on a wrong response.

mod migration;
mod recovery;
mod region;

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum, value_parser};
use quorumscope_federation_tests::{self as federation, AgentClient, federation_status, send_request};
use quorumscope_harness::cluster::{Cluster, ClusterPlan, node_number};
use quorumscope_harness::{TIMEOUT, eventually, percentile};
use serde_json::json;

/// The number of agents per spawn request. One log entry can place up to 1,024.
const AGENTS_PER_REQUEST: usize = 1_000;

/// The number of clients that spawn agents concurrently.
const SPAWNERS: usize = 2;

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Measure {
    Recovery,
    Migration,
    Placements,
    Region,
}

/// Measures a federation of real processes and prints Markdown tables. Progress goes to standard error.
#[derive(Parser)]
struct Options {
    /// The `quorumscope` program
    #[arg(long, default_value = "target/release/quorumscope")]
    binary: PathBuf,
    /// What to measure
    #[arg(long, value_delimiter = ',', default_value = "recovery,migration,placements,region")]
    measure: Vec<Measure>,
    /// The emulated one-way delay between zones
    #[arg(long, default_value = "5ms")]
    latency: String,
    /// The emulated one-way delay between regions
    #[arg(long, default_value = "20ms")]
    region_latency: String,
    /// Number of times a zone or a region is killed
    #[arg(long, default_value_t = 12, value_parser = value_parser!(u16).range(1..=1_000))]
    kills: u16,
    /// Number of agents in each killed zone or region
    #[arg(long, default_value_t = 40, value_parser = value_parser!(u16).range(1..=500))]
    agents: u16,
    /// Number of migrations of the large agent
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u16).range(1..=1_000))]
    moves: u16,
    /// State size of the large agent, in MB
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..=66))]
    state_mb: u16,
    /// Number of agents to place, in thousands
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u16).range(1..=65))]
    thousands: u16,
    /// Parent of the data directories; must be on the disk to measure
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

impl Options {
    fn launch_federation(&self) -> Cluster {
        let generate_options = format!("--latency {} --cpu-milli 1000000 --memory-mib 1000000", self.latency);
        let parent = std::path::absolute(&self.dir).expect("the directory has an absolute path");
        Cluster::launch(ClusterPlan { parent, ..federation::plan(&self.binary, 5, &generate_options) })
    }
}

fn main() {
    let options = Options::parse();
    let cores = thread::available_parallelism().map_or(0, usize::from);
    println!(
        "On {cores} cores. Unless a table says otherwise: five processes in three zones, {} apart.",
        options.latency
    );
    for measure in &options.measure {
        match measure {
            Measure::Recovery => recovery::measure(&options),
            Measure::Migration => migration::measure(&options),
            Measure::Placements => measure_placements(&options),
            Measure::Region => region::measure(&options),
        }
    }
}

/// Prints a row: the label, the number of samples, their median, their 99th percentile and their maximum.
fn print_latency_row(label: &str, mut samples: Vec<Duration>) {
    samples.sort_unstable();
    let cell = |percent| percentile(&samples, percent).map_or("-".into(), |time| format!("{} ms", time.as_millis()));
    println!("| {label} | {} | {} | {} | {} |", samples.len(), cell(50), cell(99), cell(100));
}

/// A placement counts when the leader has applied its entry. The hosts start the agents meanwhile, on the same cores.
fn measure_placements(options: &Options) {
    println!("\n| agents | all placed after | placements a second | the last of each host answers after |");
    println!("| ---: | ---: | ---: | ---: |");
    for _ in 0..3 {
        let cluster = options.launch_federation();
        let batches = usize::from(options.thousands);
        let leader = eventually("a node leads", || node_number(&federation_status(&cluster)["leaders"]["cluster"]));
        let spawn_batches = |first_batch| {
            let mut connection = cluster.connect(leader, TIMEOUT);
            for batch in (first_batch..batches).step_by(SPAWNERS) {
                let agents = json!({ "name": format!("b{batch}"), "program": "counter", "count": AGENTS_PER_REQUEST });
                let reply = connection.request("POST /federation/agents", &agents.to_string());
                if !reply.is_ok_and(|reply| reply.status == 200) {
                    send_request(&cluster, "POST /federation/agents", &agents);
                }
            }
        };

        // Spawn all agents, and wait until none is pending.
        let start = Instant::now();
        thread::scope(|scope| {
            for first_batch in 0..SPAWNERS {
                scope.spawn(move || spawn_batches(first_batch));
            }
        });
        let mut connection = cluster.connect(leader, TIMEOUT);
        eventually("all agents are placed", || {
            let status = connection.request("GET /federation/status", "").ok()?.json();
            (status["agents"] == batches * AGENTS_PER_REQUEST && status["pending"] == 0).then_some(())
        });
        let placed_seconds = start.elapsed().as_secs_f64();

        // A host starts its agents in the order of their numbers.
        let list = send_request(&cluster, "GET /federation/agents", &json!(null));
        let agents = list["agents"].as_array().expect("the response has a list");
        for node in cluster.nodes() {
            let last_agent = agents.iter().rfind(|agent| node_number(&agent["host"]) == Some(node));
            if let Some(name) = last_agent.and_then(|agent| agent["name"].as_str()) {
                AgentClient::new(&cluster, name, "last", 0).increment();
            }
        }
        let count = agents.len();
        let served_seconds = start.elapsed().as_secs_f64();
        println!("| {count} | {placed_seconds:.2} s | {:.0} | {served_seconds:.2} s |", count as f64 / placed_seconds);
    }
}
