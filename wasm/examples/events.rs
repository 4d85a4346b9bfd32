//! Measures native simulator throughput in events per second, with checks on and recording off.
//!
//! This is the native half of `cargo xtask bench-events`. `events write SEEDS` prints scenarios with heavy faults as
//! JSON. `events run WARM_UP FILE` warms up on the first `WARM_UP` scenarios of such a file, then runs all of them and
//! prints the event count, the elapsed time and the digests.

use std::time::{Duration, Instant};

use quorumscope_lab::scenario::profile::{Profile, SHORTEST_RUN, generate};
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario};
use serde_json::json;

/// The allocator of the `quorumscope` program.
#[cfg(not(target_family = "wasm"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["write", seed_count] => print_scenarios(seed_count.parse().expect("SEEDS must be a number")),
        ["run", warm_up_count, file] => {
            let text = std::fs::read_to_string(file).expect("FILE must be readable");
            let json: serde_json::Value =
                serde_json::from_str(&text).expect("FILE must be the output of `events write`");
            let documents: Vec<String> = serde_json::from_value(json["scenarios"].clone()).expect("documents");
            measure(warm_up_count.parse().expect("WARM_UP must be a number"), &documents);
        }
        _ => panic!("usage: events write SEEDS | events run WARM_UP FILE"),
    }
}

fn print_scenarios(seed_count: u64) {
    const NODES: u32 = 5;
    let generate_toml =
        |seed| generate(ProtocolName::Raft, NODES, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[]).to_toml();
    println!("{}", json!((0..seed_count).map(generate_toml).collect::<Vec<_>>()));
}

fn measure(warm_up_count: usize, documents: &[String]) {
    for document in documents.iter().take(warm_up_count) {
        drop(run_timed(document));
    }

    let mut total_time = Duration::ZERO;
    let mut events = 0;
    let mut digests = Vec::new();
    for document in documents {
        let (elapsed, run) = run_timed(document);
        total_time += elapsed;
        events += run.simulation().events();
        digests.push(run.simulation().digest().to_string());
    }
    println!("{}", json!({ "events": events, "seconds": total_time.as_secs_f64(), "digests": digests }));
}

fn run_timed(document: &str) -> (Duration, Run) {
    let scenario = Scenario::from_toml(document).expect("written by `events write`");
    let mut run = Run::new(&scenario).expect("generated scenarios are valid");
    run.set_recording(false);
    let start = Instant::now();
    run.run_until(run.until());
    (start.elapsed(), run)
}
