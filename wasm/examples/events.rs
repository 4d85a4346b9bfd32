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
        ["write", seeds] => write(seeds.parse().expect("SEEDS must be a number")),
        ["run", warm_up, file] => {
            let text = std::fs::read_to_string(file).expect("FILE must be readable");
            let read: serde_json::Value =
                serde_json::from_str(&text).expect("FILE must be the output of `events write`");
            let documents: Vec<String> = serde_json::from_value(read["scenarios"].clone()).expect("documents");
            measure(warm_up.parse().expect("WARM_UP must be a number"), &documents);
        }
        _ => panic!("usage: events write SEEDS | events run WARM_UP FILE"),
    }
}

fn write(seeds: u64) {
    let heavy = |seed| generate(ProtocolName::Raft, 5, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[]).to_toml();
    println!("{}", json!((0..seeds).map(heavy).collect::<Vec<_>>()));
}

fn measure(warm_up: usize, documents: &[String]) {
    documents.iter().take(warm_up).for_each(|document| drop(run(document)));
    let (mut time, mut events, mut digests) = (Duration::ZERO, 0, Vec::new());
    for document in documents {
        let (took, run) = run(document);
        time += took;
        events += run.simulation().events();
        digests.push(run.simulation().digest().to_string());
    }
    println!("{}", json!({ "events": events, "seconds": time.as_secs_f64(), "digests": digests }));
}

fn run(document: &str) -> (Duration, Run) {
    let scenario = Scenario::from_toml(document).expect("written by `events write`");
    let mut run = Run::new(&scenario).expect("generated scenarios are valid");
    run.set_recording(false);
    let began = Instant::now();
    run.run_until(run.until());
    (began.elapsed(), run)
}
