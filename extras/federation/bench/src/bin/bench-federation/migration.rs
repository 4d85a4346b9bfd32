//! Measures request latency while a large agent migrates.
//!
//! The agent is a queue of large jobs. Clients add small jobs and read its length on a fixed schedule. Latency is
//! measured from a request's scheduled time, which avoids coordinated omission.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use quorumscope_federation_tests::{AgentClient, agent_status, send_request};
use quorumscope_harness::cluster::{Cluster, node_number};
use quorumscope_harness::{eventually, wait_until};
use serde_json::{Value, json};

use crate::{Options, print_latency_row};

const JOB_BYTES: usize = 62_500;

/// The interval between one client's requests.
const REQUEST_INTERVAL: Duration = Duration::from_millis(250);

/// The number of writing and reading clients, which gives 20 writes and 200 reads per second.
const CLIENTS: [(&str, u32); 2] = [("writes", 5), ("reads", 50)];

/// The duration of the baseline measurement before the first migration.
const BASELINE_TIME: Duration = Duration::from_secs(3);

pub fn measure(options: &Options) {
    let cluster = options.launch_federation();
    let jobs = usize::from(options.state_mb) * 1_000_000 / JOB_BYTES;
    send_request(
        &cluster,
        "POST /federation/agents",
        &json!({ "name": "large", "program": "queue", "memory_mib": 64 }),
    );
    let mut filler = AgentClient::new(&cluster, "large", "filler", 0);
    let job = |number: usize| format!("{number:010}").repeat(JOB_BYTES / 10);
    for number in 0..jobs {
        filler.call(json!({ "text": format!("+{}", job(number)) }));
    }

    // Each client returns the interval from each request's scheduled time to its response.
    let start = Instant::now();
    let is_done = AtomicBool::new(false);
    let run_client = |kind: &str, index: u32, count: u32| {
        let mut caller = AgentClient::new(&cluster, "large", &format!("{kind}-{index}"), index as usize);
        let mut requests = Vec::new();
        for turn in 0_u32.. {
            if is_done.load(Relaxed) {
                break;
            }
            let due = start + REQUEST_INTERVAL * turn + REQUEST_INTERVAL * index / count;
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if kind == "writes" {
                caller.call(json!({ "text": "+small" }));
            } else {
                caller.read();
            }
            requests.push(due..Instant::now());
        }
        requests
    };

    // Measure the baseline, and then migrate while the clients continue.
    let (migrations, requests) = thread::scope(|scope| {
        let run_client = &run_client;
        let clients = CLIENTS.map(|(kind, count)| {
            Vec::from_iter((0..count).map(|index| scope.spawn(move || run_client(kind, index, count))))
        });
        thread::sleep(BASELINE_TIME);
        let migrations = scope.spawn(|| (0..options.moves).map(|_| migrate_once(&cluster)).collect::<Vec<_>>()).join();
        is_done.store(true, Relaxed);
        let join = |client: thread::ScopedJoinHandle<'_, Vec<_>>| client.join().expect("each request gets a response");
        (
            migrations.expect("each migration ends"),
            clients.map(|threads| threads.into_iter().flat_map(join).collect::<Vec<_>>()),
        )
    });
    assert_eq!(filler.read()["number"], jobs + requests[0].len(), "each write added one job");
    assert!(filler.call(json!({ "text": "-" }))["text"] == job(0), "the oldest job is intact");

    println!(
        "\n| an agent of {} MB | count | p50 | p99 | max |\n| --- | ---: | ---: | ---: | ---: |",
        options.state_mb
    );
    let duration_of = |time: &Range<Instant>| time.end - time.start;
    for ((kind, _), requests) in CLIENTS.iter().zip(&requests) {
        let overlaps_migration = |request: &&Range<Instant>| {
            migrations.iter().any(|interval| request.start < interval.end && interval.start < request.end)
        };
        print_latency_row(
            &format!("{kind} at rest"),
            requests.iter().filter(|interval| interval.end < start + BASELINE_TIME).map(duration_of).collect(),
        );
        print_latency_row(
            &format!("{kind} during moves"),
            requests.iter().filter(overlaps_migration).map(duration_of).collect(),
        );
    }
    print_latency_row("whole moves", migrations.iter().map(duration_of).collect());
}

/// Migrates the agent to the next node, in another zone. The migration ends with the target's first response.
fn migrate_once(cluster: &Cluster) -> Range<Instant> {
    let target = eventually("the agent has a host", || node_number(&agent_status(cluster, "large")["host"])) % 5 + 1;
    let start = Instant::now();
    let mut reader = AgentClient::new(cluster, "large", "mover", 0);
    send_request(cluster, "POST /federation/agents/large/migrate", &json!({ "to": format!("n{target}") }));
    let is_from_target = |response: Value| node_number(&response["host"]) == Some(target);
    wait_until("the target answers", || is_from_target(reader.read()));
    start..Instant::now()
}
