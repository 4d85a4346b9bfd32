//! Benchmarks native nodes against etcd with the same client on the same disk.
//!
//! Run it with `cargo xtask bench-node`. Each round starts every system in turn on empty directories, so that
//! background load affects all equally. All requests go to the leader. The tables show medians over the rounds. Read
//! `load` for the client, `system` for the server setup, and `report` for the columns. `paired` compares two builds.

mod load;
mod paired;
mod report;
mod snapshots;
mod state;
mod system;
mod verified;

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_harness::process::Sandbox;

use load::{Limit, LoadGenerator, Operation, Target, VALUE_BYTES};
use report::{MemoryUsage, Sample, Samples};
use system::{RunningSystem, System};

/// The number of clients that populate the keys and that write during the memory measurement.
const BULK_CLIENTS: usize = 256;
/// The number of writes between two memory samples.
const WRITES_PER_MEMORY_SAMPLE: u64 = 100_000;
/// The log of the restart measurement has 1 GiB in total.
const RESTART_ENTRIES: usize = 16_384;
const RESTART_ENTRY_BYTES: usize = 65_536;

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Measure {
    Writes,
    Reads,
    Memory,
    Restart,
    Snapshots,
    State,
    Verified,
    KvSet,
    LargeRead,
    RaftWrites,
    PbftWrites,
}

/// Measures native nodes beside etcd and prints Markdown tables. Progress goes to standard error.
#[derive(Parser)]
struct Options {
    /// The `quorumscope` program
    #[arg(long, default_value = "target/release/quorumscope")]
    binary: PathBuf,
    /// The etcd program
    #[arg(long, default_value = "etcd")]
    etcd: PathBuf,
    /// For `--measure writes,reads,memory`: the systems to run
    #[arg(long, value_delimiter = ',', default_value = "raft,etcd,pbft")]
    systems: Vec<System>,
    /// What to measure
    #[arg(long, value_delimiter = ',', default_value = "writes,reads,memory,restart,snapshots")]
    measure: Vec<Measure>,
    /// Numbers of concurrent clients
    #[arg(long, value_delimiter = ',', default_value = "1,64,256,1000", value_parser = clap::value_parser!(u16).range(1..=5000))]
    clients: Vec<u16>,
    /// Duration of one measurement in seconds; a warm-up adds 20 %
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of measurement rounds per system
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// The number of distinct keys
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    keys: u64,
    /// Number of writes before memory is measured
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    memory_writes: u64,
    /// For `--measure state`: the sizes of the state, in MB
    #[arg(long, value_delimiter = ',', default_value = "1,10,100,500", value_parser = clap::value_parser!(u64).range(1..=900))]
    state_mb: Vec<u64>,
    /// For `--measure state`: the protocols
    #[arg(long, value_delimiter = ',', default_value = "raft,pbft,hotstuff", value_parser = ["raft", "paxos", "pbft", "hotstuff", "hybrid"])]
    protocols: Vec<String>,
    /// For `--measure state,kv-set,large-read,raft-writes,pbft-writes`: another `quorumscope` program to compare with
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// For `--measure state`: write a plot to this SVG file
    #[arg(long)]
    picture: Option<PathBuf>,
    /// Directory for the data; must be on the disk to measure
    #[arg(long, default_value_os_t = default_dir())]
    dir: PathBuf,
}

impl Options {
    /// A cluster of `binary` with default settings, on the measured disk.
    fn plan(&self, binary: &Path, protocol: &str) -> ClusterPlan {
        let parent = std::path::absolute(&self.dir).expect("the directory has an absolute path");
        let mut plan = ClusterPlan { parent, ..ClusterPlan::new(binary, protocol) };
        plan.overrides.clear();
        plan
    }

    /// The versions of the programs that this run needs. Fails if one of them cannot run.
    fn versions(&self) -> Result<Vec<String>, String> {
        let mut versions = vec![system::version(&self.binary, "--binary")?];
        if let Some(baseline) = &self.baseline {
            versions.push(format!("baseline: {}", system::version(baseline, "--baseline")?));
        }
        let runs_systems =
            self.measure.iter().any(|measure| matches!(measure, Measure::Writes | Measure::Reads | Measure::Memory));
        if runs_systems && self.systems.iter().any(|system| system.is_etcd()) {
            versions.push(system::version(&self.etcd, "--etcd")?);
        }
        Ok(versions)
    }
}

fn default_dir() -> PathBuf {
    PathBuf::from(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into())).join("bench-node")
}

fn main() -> std::process::ExitCode {
    let options = Options::parse();
    match options.versions() {
        Ok(versions) => report::print_heading(&versions, &options),
        Err(error) => {
            eprintln!("error: {error}");
            return std::process::ExitCode::FAILURE;
        }
    }
    system::raise_file_limit();
    if options.measure.iter().any(|measure| matches!(measure, Measure::Writes | Measure::Reads)) {
        let mut samples = Samples::new();
        let mut bare_rates = Vec::new();
        for round in 1..=options.rounds {
            bare_rates.push(measure_bare_sync_rate(&options.dir, Duration::from_secs(options.seconds)));
            eprintln!("round {round}: append and fdatasync, {:.0} a second", bare_rates[bare_rates.len() - 1]);
            for system in &options.systems {
                measure_system(*system, &options, &mut samples);
            }
        }
        report::print_speed(&samples, bare_rates);
    }
    if options.measure.contains(&Measure::Memory) {
        let mut systems: Vec<_> = options.systems.iter().map(|system| system.fastest()).collect();
        systems.retain(|system| *system != System::Pbft);
        systems.sort_unstable();
        systems.dedup();
        let rows: Vec<_> = systems.into_iter().map(|system| measure_memory(system, &options)).collect();
        report::print_memory(&rows, options.memory_writes);
    }
    if options.measure.contains(&Measure::Restart) {
        report::print_restart(&measure_restarts(&options), RESTART_ENTRIES, RESTART_ENTRY_BYTES);
    }
    if options.measure.contains(&Measure::Snapshots) {
        snapshots::measure(&options);
    }
    if options.measure.contains(&Measure::Verified) {
        verified::measure(&options);
    }
    if options.measure.contains(&Measure::KvSet) {
        paired::kv_set(&options);
    }
    if options.measure.contains(&Measure::LargeRead) {
        paired::large_read(&options);
    }
    if options.measure.contains(&Measure::RaftWrites) {
        paired::raft_writes(&options);
    }
    if options.measure.contains(&Measure::PbftWrites) {
        paired::pbft_writes(&options);
    }
    if options.measure.contains(&Measure::State)
        && let Err(error) = state::measure(&options)
    {
        eprintln!("error: cannot write the picture: {error}");
        return std::process::ExitCode::FAILURE;
    }
    std::process::ExitCode::SUCCESS
}

/// Fills the log of a single Raft node that makes no snapshots. Returns the seconds from each start until it is ready.
fn measure_restarts(options: &Options) -> Vec<f64> {
    let plan = ClusterPlan { nodes: 1, ..options.plan(&options.binary, "raft") };
    let mut cluster = Cluster::launch(plan.with_override("CONSENSUS_SNAPSHOT_BYTES", u32::MAX));
    let value = "v".repeat(RESTART_ENTRY_BYTES);
    let mut last_index = 0;
    for number in 0..RESTART_ENTRIES {
        last_index = cluster.set(&format!("key{}", number % 1_000), &value);
    }

    let mut restart_seconds = Vec::new();
    for _ in 0..options.rounds {
        cluster.kill(&[1]);
        let start = Instant::now();
        cluster.start(1);
        cluster.await_applied(1, last_index);
        restart_seconds.push(start.elapsed().as_secs_f64());
    }
    restart_seconds
}

/// Measures the disk's baseline with a loop of append and `fdatasync`. Returns syncs per second.
fn measure_bare_sync_rate(dir: &Path, duration: Duration) -> f64 {
    let sandbox = Sandbox::new(dir);
    let mut file = File::create(sandbox.dir.join("bare")).expect("the directory is writable");
    let start = Instant::now();
    let mut count = 0_u32;
    while start.elapsed() < duration {
        file.write_all(&[b'v'; VALUE_BYTES]).and_then(|()| file.sync_data()).expect("the write succeeds");
        count += 1;
    }
    f64::from(count) / start.elapsed().as_secs_f64()
}

/// Measures one system on a new cluster.
fn measure_system(system: System, options: &Options, samples: &mut Samples) {
    let running = RunningSystem::start(system, options, false);
    for (measure, operation) in [(Measure::Writes, Operation::Write), (Measure::Reads, Operation::Read)] {
        // PBFT orders a read like a write. The clients of a sharded cluster may leave keys unwritten.
        let only_writes = system == System::Pbft || system.shards().is_some();
        if !options.measure.contains(&measure) || only_writes && operation == Operation::Read {
            continue;
        }
        if operation == Operation::Read {
            write_all(&mut bulk_load(&running, system, options), options.keys);
        }
        for clients in &options.clients {
            let mut load =
                LoadGenerator::connect(&running.target(system), operation, usize::from(*clients), options.keys);
            let duration = Duration::from_secs(options.seconds);
            load.run(Limit::Time(duration / 5));
            let counters_before = running.counters();
            let outcome = load.run(Limit::Time(duration));
            let sample = Sample::new(&outcome, &counters_before, &running.counters());
            eprintln!("  {system} {operation:?} {clients}: {sample}");
            samples.entry((operation, *clients, system)).or_default().push(sample);
        }
    }
}

fn bulk_load(running: &RunningSystem, system: System, options: &Options) -> LoadGenerator {
    LoadGenerator::connect(&running.target(system.fastest()), Operation::Write, BULK_CLIENTS, options.keys)
}

/// Measures the writes per second of plain HTTP clients, after a warm-up.
fn http_write_rate(cluster: &Cluster, clients: usize, options: &Options) -> f64 {
    let duration = Duration::from_secs(options.seconds);
    let mut load = LoadGenerator::connect(&Target::leader_of(cluster), Operation::Write, clients, options.keys);
    load.run(Limit::Time(duration / 5));
    let outcome = load.run(Limit::Time(duration));
    outcome.latencies_us.len() as f64 / outcome.seconds
}

/// Makes `count` successful writes.
fn write_all(load: &mut LoadGenerator, count: u64) {
    let outcome = load.run(Limit::Successes(count));
    assert!(
        outcome.latencies_us.len() as u64 == count,
        "{} writes failed: the leader may have changed",
        outcome.failed
    );
}

fn measure_memory(system: System, options: &Options) -> MemoryUsage {
    let running = RunningSystem::start(system, options, true);
    let start = Instant::now();
    let mut written = 0;
    let mut peak_mib = 0.0_f64;
    let mut last_mib = 0.0;
    while written < options.memory_writes {
        // Reconnect for each step, in case the leader has changed.
        let step = Limit::Successes(WRITES_PER_MEMORY_SAMPLE.min(options.memory_writes - written));
        let successes = bulk_load(&running, system, options).run(step).latencies_us.len() as u64;
        assert!(successes > 0, "{system} accepts no writes after {written}");
        written += successes;
        last_mib = running.resident_mib();
        peak_mib = peak_mib.max(last_mib);
        if written % (10 * WRITES_PER_MEMORY_SAMPLE) < successes {
            eprintln!("  {system}: {last_mib:.0} MiB after {written} writes");
        }
    }
    MemoryUsage { system, last_mib, peak_mib, seconds: start.elapsed().as_secs_f64() }
}
