//! Runs native nodes under a random fault schedule: `cargo xtask chaos`.
//!
//! `quorumscope_tests::chaos` describes the run. On failure, the logs and data directories are kept.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use clap::Parser;
use quorumscope_harness::cluster::PROTOCOLS;
use quorumscope_tests::chaos::{self, Settings};

/// The longest time that a fault stays active after the cluster has resumed progress.
const FAULT_HOLD_TIME: Duration = Duration::from_millis(1500);

/// Runs native nodes under faults and checks what clients saw. Prints a Markdown table.
#[derive(Parser)]
struct Options {
    /// The `quorumscope` program
    #[arg(long, default_value = "target/release/quorumscope")]
    binary: PathBuf,
    /// The length of the run; every kind of fault strikes at least once
    #[arg(long, default_value_t = 20)]
    minutes: u16,
    /// Fixes the schedule of faults; without it, the clock gives one
    #[arg(long)]
    seed: Option<u64>,
    /// The cluster's protocol, or `shards` for a sharded cluster whose ranges move
    #[arg(long, default_value = "raft", value_parser = [&PROTOCOLS[..], &[chaos::SHARDS]].concat())]
    protocol: String,
    /// Record stale reads as linearizable, to show that the checker fails the run
    #[arg(long)]
    stale_reads: bool,
}

fn main() -> ExitCode {
    let Options { binary, minutes, seed, protocol, stale_reads } = Options::parse();
    if !binary.is_file() {
        eprintln!("error: there is no {}: name the program with --binary", binary.display());
        return ExitCode::FAILURE;
    }

    let seed = seed.unwrap_or_else(|| SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    let stale_reads_flag = if stale_reads { " --stale-reads" } else { "" };
    println!("cargo xtask chaos --protocol {protocol} --minutes {minutes} --seed {seed}{stale_reads_flag}\n");

    let length = Duration::from_secs(u64::from(minutes) * 60);
    let settings =
        Settings { binary: &binary, protocol: &protocol, seed, length, hold_time: FAULT_HOLD_TIME, stale_reads };
    let report = chaos::run(&settings);
    println!("{report}");
    ExitCode::SUCCESS
}
