//! Benchmarks the state machines: applying a command, and taking and restoring a snapshot of 10,000 entries.
//!
//! Each result is the median over samples. An *apply* sample is the mean over many commands, including decoding and
//! building the response, as on a replica. The final state is used, so that the optimizer cannot remove any work.
//!
//! `cargo run --release --manifest-path extras/bench/Cargo.toml --bin machines [-- SAMPLES]`

use std::hint::black_box;
use std::time::Instant;

use bytes::Bytes;
use quorumscope_bench::median;
use quorumscope_core::machine::RawStateMachine;
use quorumscope_core::machine::cluster::{self, ClusterMachine};
use quorumscope_core::machine::kv::{KeyValue, Operation};
use quorumscope_core::machine::session::{Payload, Sessions};
use quorumscope_core::machine::workflow::{self, Workflow};
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, TimeDelta, WallTime};

/// The number of entries in the initial state and in a snapshot.
const ENTRIES: u64 = 10_000;
/// The number of commands per sample.
const COMMANDS: u64 = 100_000;

/// Multiplying by a prime visits all keys in a scattered order.
fn scattered_key(number: u64) -> String {
    format!("key-{:05}", number.wrapping_mul(7_919) % ENTRIES)
}

/// Returns the nanoseconds per command, starting from the state that `setup_commands` produce.
fn median_apply_nanos<M: RawStateMachine + Clone + Default>(
    samples: usize,
    setup_commands: &[Bytes],
    commands: &[Bytes],
) -> f64 {
    let mut initial_state = M::default();
    for command in setup_commands {
        initial_state.apply(LogIndex(1), WallTime(0), command);
    }
    let take_sample = |_| {
        let mut machine = initial_state.clone();
        let started = Instant::now();
        for (number, command) in (0..).zip(commands) {
            black_box(machine.apply(LogIndex(2 + number), WallTime(number), command));
        }
        let nanos = started.elapsed().as_nanos() as f64 / commands.len() as f64;
        black_box(machine.digest());
        nanos
    };
    median(&mut Vec::from_iter((0..samples).map(take_sample)))
}

/// Like `median_apply_nanos`, for the key-value store wrapped in a client session.
fn median_apply_nanos_in_session(samples: usize, commands: &[Bytes]) -> f64 {
    let client = ClientId(1);
    let entries: Vec<Bytes> = (2..)
        .zip(commands)
        .map(|(number, command)| {
            let acknowledged = RequestNumber(number - 1);
            Payload::Command { session: LogIndex(1), acknowledged, command: command.clone() }.encode()
        })
        .collect();
    let take_sample = |_| {
        let mut sessions = Sessions::<KeyValue>::default();
        sessions.apply(LogIndex(1), WallTime(0), client, RequestNumber(1), &Payload::Open.encode());
        let started = Instant::now();
        for (number, entry) in (2..).zip(&entries) {
            black_box(sessions.apply(LogIndex(number), WallTime(number), client, RequestNumber(number), entry));
        }
        let nanos = started.elapsed().as_nanos() as f64 / entries.len() as f64;
        black_box(sessions.digest());
        nanos
    };
    median(&mut Vec::from_iter((0..samples).map(take_sample)))
}

/// The median times of a snapshot and of its restore, and its size.
struct SnapshotCost {
    snapshot_ms: f64,
    restore_ms: f64,
    bytes: usize,
}

fn measure_snapshot(samples: usize, commands: &[Bytes]) -> SnapshotCost {
    let mut machine = KeyValue::default();
    for command in commands {
        machine.apply(LogIndex(1), WallTime(0), command);
    }
    assert_eq!(machine.iter().count() as u64, ENTRIES);
    let mut snapshot_ms = Vec::new();
    let mut restore_ms = Vec::new();
    let mut bytes = 0;
    for _ in 0..samples {
        let started = Instant::now();
        let data = black_box(machine.snapshot());
        snapshot_ms.push(started.elapsed().as_secs_f64() * 1e3);
        let mut restored = KeyValue::default();
        let started = Instant::now();
        restored.restore(&data).expect("a snapshot of its own");
        restore_ms.push(started.elapsed().as_secs_f64() * 1e3);
        assert_eq!(restored.digest(), machine.digest());
        bytes = data.len();
    }
    SnapshotCost { snapshot_ms: median(&mut snapshot_ms), restore_ms: median(&mut restore_ms), bytes }
}

fn main() {
    let samples = match std::env::args().nth(1).map(|text| text.parse::<usize>()) {
        None => 21,
        Some(Ok(samples)) if samples > 0 => samples,
        Some(_) => {
            eprintln!("usage: machines [SAMPLES], a whole number above zero");
            std::process::exit(2);
        }
    };

    let set = |number: u64| Operation::Set { key: scattered_key(number), value: format!("value-{number}") }.encode();
    let set_with_ttl = |number: u64| {
        Operation::SetFor { key: scattered_key(number), value: format!("value-{number}"), ttl: TimeDelta(5_000) }
            .encode()
    };
    let workflow_command = |text: String| text.parse::<workflow::Command>().expect("a command").encode();
    let cluster_command = |text: String| text.parse::<cluster::Command>().expect("a command").encode();
    let initial_sets: Vec<Bytes> = (0..ENTRIES).map(set).collect();
    let sets: Vec<Bytes> = (0..COMMANDS).map(set).collect();
    let sets_with_ttl: Vec<Bytes> = (0..COMMANDS).map(set_with_ttl).collect();

    let cases: Vec<Bytes> =
        (0..ENTRIES).map(|number| workflow_command(format!("create case {} open", scattered_key(number)))).collect();
    let last_version = COMMANDS / ENTRIES + 1;
    let updates: Vec<Bytes> = (2..=last_version)
        .flat_map(|version| (0..ENTRIES).map(move |number| (version, number)))
        .map(|(version, number)| {
            workflow_command(format!("update case {} v{version} state-{version}", scattered_key(number)))
        })
        .collect();

    let mut members: Vec<Bytes> =
        (0..100).map(|number| cluster_command(format!("join node n{number} zone 1000000"))).collect();
    members.extend((0..1_000).map(|number| cluster_command(format!("spawn agent a{number} n{}", number % 100))));
    let leases: Vec<Bytes> = (0..COMMANDS)
        .map(|number| cluster_command(format!("allocate resource r{} a{} 1 for 1", number % 1_000, number % 1_000)))
        .collect();

    println!("median of {samples}, {ENTRIES} entries, {COMMANDS} commands a sample");
    println!("kv set               {:>8.0} ns", median_apply_nanos::<KeyValue>(samples, &initial_sets, &sets));
    println!("kv set with a ttl    {:>8.0} ns", median_apply_nanos::<KeyValue>(samples, &initial_sets, &sets_with_ttl));
    println!("kv set in a session  {:>8.0} ns", median_apply_nanos_in_session(samples, &sets));
    println!("workflow update      {:>8.0} ns", median_apply_nanos::<Workflow>(samples, &cases, &updates));
    println!("cluster allocate     {:>8.0} ns", median_apply_nanos::<ClusterMachine>(samples, &members, &leases));
    for (name, commands) in [("snapshot", &initial_sets), ("snapshot with ttls", &sets_with_ttl)] {
        let SnapshotCost { snapshot_ms, restore_ms, bytes } = measure_snapshot(samples, commands);
        println!("kv {name:<18}{snapshot_ms:>8.3} ms, restore {restore_ms:.3} ms, {bytes} bytes");
    }
}
