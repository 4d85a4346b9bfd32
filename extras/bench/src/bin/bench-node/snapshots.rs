//! Measures the peak memory and the longest write stall caused by snapshots of a large state.
//!
//! Clients write continuously. First each node takes a snapshot. Then a follower is stopped, falls behind a snapshot
//! and restarts, so the leader sends it one. Peaks are the kernel's high-water marks, so this needs Linux.

use std::fs;
use std::time::Duration;

use quorumscope_core::rng::Rng;
use quorumscope_harness::cluster::Cluster;
use quorumscope_harness::{TIMEOUT, eventually};

use crate::load::{Limit, LoadGenerator, Operation, Target};
use crate::{Options, report};

/// The state has 200 MB in total.
const STATE_KEYS: usize = 3_052;
const VALUE_BYTES: usize = 65_536;
/// The number of clients that populate the state.
const WRITERS: usize = 16;
/// The size of the background write load.
const LOAD_CLIENTS: usize = 64;
const LOAD_KEYS: u64 = 10_000;
/// How often the load generator checks whether the measured work has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub fn measure(options: &Options) {
    let title = "Peak resident memory in MiB with 200 MB of state, and the longest write in ms.";
    report::print_table_header(title, "protocol | makes | longest write | sends | installs | longest write");
    for protocol in ["raft", "paxos"] {
        let rounds: Vec<_> = (0..options.rounds).map(|_| measure_round(protocol, options)).collect();
        let median = |column: usize| {
            let mut values: Vec<_> = rounds.iter().map(|round| round[column]).collect();
            values.sort_unstable();
            values[values.len() / 2].to_string()
        };
        println!("| {protocol} | {} |", [0, 1, 2, 3, 4].map(median).join(" | "));
    }
}

/// Runs one round on a new cluster and returns the table's columns.
fn measure_round(protocol: &str, options: &Options) -> [u64; 5] {
    let mut cluster = Cluster::launch(options.plan(&options.binary, protocol));
    write_large_state(&cluster);
    snapshot_all_nodes(&cluster);

    reset_peaks(&mut cluster);
    let creation_stall_ms = longest_write_ms_during(&cluster, || snapshot_all_nodes(&cluster));
    let creation_peak_mib =
        cluster.nodes().into_iter().map(|node| peak_mib(&mut cluster, node)).max().unwrap_or_default();

    let follower = cluster.other_voters(cluster.await_leader())[0];
    cluster.kill(&[follower]);
    // Write enough to push the follower behind the entries that the log retains before a snapshot.
    for _ in 0..4 {
        longest_write_ms_during(&cluster, || ());
    }
    let missed_index = snapshot_all_nodes(&cluster);
    reset_peaks(&mut cluster);
    cluster.start(follower);
    let catch_up =
        || eventually("the follower catches up", || cluster.has_applied(follower, missed_index).then_some(0));
    let transfer_stall_ms = longest_write_ms_during(&cluster, catch_up);
    let sender_peak_mib =
        cluster.other_voters(follower).into_iter().map(|node| peak_mib(&mut cluster, node)).max().unwrap_or_default();
    let columns =
        [creation_peak_mib, creation_stall_ms, sender_peak_mib, peak_mib(&mut cluster, follower), transfer_stall_ms];
    eprintln!("  {protocol}: {columns:?}");
    columns
}

/// Writes the state. Its values are random letters.
fn write_large_state(cluster: &Cluster) {
    let write = |writer: usize| {
        let mut rng = Rng::new(1, writer as u64);
        for number in (writer..STATE_KEYS).step_by(WRITERS) {
            let value: String = (0..VALUE_BYTES).map(|_| char::from(b'a' + rng.below(26) as u8)).collect();
            cluster.set(&format!("large{number}"), &value);
        }
    };
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            scope.spawn(move || write(writer));
        }
    });
}

/// Waits until each running node has a snapshot of a new write. Returns the index of that write.
fn snapshot_all_nodes(cluster: &Cluster) -> u64 {
    let index = cluster.set("mark", "");
    for node in cluster.active_nodes() {
        eventually("the node makes a snapshot", || {
            let covering_snapshot =
                || cluster.status(node)?["snapshot_index"].as_u64().filter(|snapshot_index| *snapshot_index >= index);
            if let Some(snapshot_index) = covering_snapshot() {
                return Some(snapshot_index);
            }
            let reply = cluster.connect(node, TIMEOUT).request("POST /raft/snapshot", "");
            reply.ok().and(covering_snapshot())
        });
    }
    index
}

/// Writes until `work` ends. Returns the longest write in ms.
fn longest_write_ms_during<T: Send>(cluster: &Cluster, work: impl FnOnce() -> T + Send) -> u64 {
    let mut load = LoadGenerator::connect(&Target::leader_of(cluster), Operation::Write, LOAD_CLIENTS, LOAD_KEYS);
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        let mut longest_us = 0;
        loop {
            let outcome = load.run(Limit::Time(POLL_INTERVAL));
            longest_us = outcome.latencies_us.iter().copied().fold(longest_us, u32::max);
            if work.is_finished() {
                return u64::from(longest_us / 1_000);
            }
        }
    })
}

fn reset_peaks(cluster: &mut Cluster) {
    for node in cluster.active_nodes() {
        fs::write(format!("/proc/{}/clear_refs", cluster.process(node).id()), "5").expect("Linux resets the mark");
    }
}

fn peak_mib(cluster: &mut Cluster, node: u16) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.process(node).id())).unwrap_or_default();
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
    kib.map(|kib: u64| kib / 1_024).expect("the node still runs")
}
