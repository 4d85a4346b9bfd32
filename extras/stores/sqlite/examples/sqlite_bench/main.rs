//! Measures the SQLite example in separate processes, and fails if a result exceeds its limit. It needs Linux.
//!
//! ```text
//! cargo run --release -p quorumscope-sqlite --example sqlite_bench -- memory raft MEGABYTES [ROW_BYTES]
//! cargo run --release -p quorumscope-sqlite --example sqlite_bench -- kills paxos COUNT
//! ```
//!
//! The temporary directory needs five times `MEGABYTES` of free space.

#[path = "../sqlite/archive.rs"]
mod archive;
mod child;
mod cluster;
mod scenarios;

use quorumscope_node::{DiskResult, ProtocolKind};

fn main() -> DiskResult {
    child::run_if_requested()?;
    let usage = "usage: sqlite_bench memory raft|paxos MEGABYTES [ROW_BYTES], or sqlite_bench kills raft|paxos COUNT";
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [scenario, protocol, number, options @ ..] = &arguments[..] else { return Err(usage.into()) };
    let protocol = match protocol.as_str() {
        "raft" => ProtocolKind::Raft,
        "paxos" => ProtocolKind::Paxos,
        _ => return Err(usage.into()),
    };
    match (scenario.as_str(), options) {
        ("memory", []) => scenarios::measure_memory(protocol, number.parse()?, scenarios::DEFAULT_ROW_BYTES),
        ("memory", [row_bytes]) => scenarios::measure_memory(protocol, number.parse()?, row_bytes.parse()?),
        ("kills", []) => scenarios::survive_kills(protocol, number.parse()?),
        _ => Err(usage.into()),
    }
}
