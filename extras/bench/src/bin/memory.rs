//! Measures the memory used by one million log entries.
//!
//! The benchmark runs a single node, so that nothing is shared between nodes. A counting allocator reports the growth
//! of live memory over a million commands. This is a separate program because counting slows every allocation. If a
//! crate copies entries from its own log into the store, both copies count.
//!
//! `cargo run --release --manifest-path extras/bench/Cargo.toml --features peers --bin memory`

use std::alloc::System;

use anyhow::{Result, anyhow};
use quorumscope_bench::{CONTENDERS, Race, Setup};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static COUNTING: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const ENTRIES: usize = 1_000_000;

fn main() -> Result<()> {
    println!("MB (10^6 bytes) for {ENTRIES} log entries of one node, proposed in batches of 64, nothing compacted");
    println!("{:<14} {:>10} {:>10}", "", "16 bytes", "256 bytes");
    for contender in CONTENDERS.iter().filter(|contender| contender.min_nodes == 1) {
        let mut line = format!("{:<14}", contender.name);
        for payload_bytes in [16, 256] {
            let setup = Setup { nodes: 1, payload_bytes, batch: 64, compact_every: None };
            let mut race = Race::start(contender, &setup);
            let region = Region::new(COUNTING);
            race.run(ENTRIES);
            race.finish().map_err(|error| anyhow!(error))?;
            let change = region.change();
            let grown_bytes = change.bytes_allocated.saturating_sub(change.bytes_deallocated);
            line += &format!(" {:>10.1}", grown_bytes as f64 / 1e6);
        }
        println!("{line}");
    }
    Ok(())
}
