//! The command line and the tables of the peer benchmark.
//!
//! Without arguments, it runs all contenders with three nodes and 16-byte commands, and prints a table. The library has
//! the loop and each contender's settings. The program `memory` measures memory with a counting allocator.
//!
//! `cargo xtask bench-peers [peers|nodes|native --help]`, or without `protoc` and without `sailing`
//! `cargo run --profile peers --manifest-path extras/bench/Cargo.toml --features peers`

mod nodes;
mod peers;

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::{Parser, Subcommand};
use quorumscope_bench::{CONTENDERS, Contender, Race, Setup, computed, median};
use serde_json::json;

/// The number of commands between log compactions.
const COMPACT_EVERY: u64 = 8_192;

#[derive(Parser)]
#[command(about = "Commits per second on one core, beside other Raft crates")]
struct Cli {
    #[command(subcommand)]
    task: Option<Task>,
}

#[derive(Subcommand)]
enum Task {
    /// Compare Quorumscope with other Raft crates (the default)
    Peers(peers::Peers),
    /// Measure the cost of a commit in clusters of 3 to 101 nodes
    Nodes(nodes::Nodes),
    /// Print one sample of one implementation as JSON
    Native(Native),
}

#[derive(clap::Args)]
struct Native {
    /// The implementation's name, as `peers` prints it
    contender: String,
    #[arg(long, default_value_t = 3)]
    nodes: u32,
    #[arg(long, default_value_t = 16)]
    payload_bytes: usize,
    #[arg(long, default_value_t = 1)]
    batch: usize,
    /// Number of commands committed before timing starts
    #[arg(long, default_value_t = 0)]
    warm_up: usize,
    #[arg(long, default_value_t = 200_000)]
    commands: usize,
}

fn main() -> Result<()> {
    match Cli::parse().task {
        None => peers::Peers::parse_from([""]).run(),
        Some(Task::Peers(peers)) => peers.run(),
        Some(Task::Nodes(nodes)) => nodes.run(),
        Some(Task::Native(native)) => {
            let contender = CONTENDERS.iter().find(|contender| contender.name == native.contender);
            let contender = contender.with_context(|| format!("unknown contender `{}`", native.contender))?;
            let setup = setup(native.nodes, native.payload_bytes, native.batch);
            let speed = sample(contender, &setup, native.warm_up, native.commands)?;
            println!("{}", json!({ "commits_per_second": speed }));
            Ok(())
        }
    }
}

fn setup(nodes: u32, payload_bytes: usize, batch: usize) -> Setup {
    Setup { nodes, payload_bytes, batch, compact_every: Some(COMPACT_EVERY) }
}

/// Takes one sample and returns the commits per second of CPU time.
fn sample(contender: &Contender, setup: &Setup, warm_up: usize, commands: usize) -> Result<f64> {
    ensure!(setup.nodes >= contender.min_nodes, "{} needs at least {} nodes", contender.name, contender.min_nodes);
    let mut race = Race::start(contender, setup);
    race.run(warm_up / contender.shorter);
    let started = computed();
    let count = race.run(commands / contender.shorter);
    let seconds = (computed() - started).as_secs_f64();
    race.finish().map_err(|fault| anyhow!(fault))?;
    Ok(count as f64 / seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_options_use_three_nodes() {
        let peers = peers::Peers::parse_from([""]);
        assert_eq!((peers.nodes, peers.payload_bytes, peers.batches), (vec![3], vec![16], vec![1, 64, 512]));
    }
}
