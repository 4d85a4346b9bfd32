//! Benchmarks the key-value store: taking a snapshot, restoring it, and applying one command.
//!
//! `cargo run --release -p quorumscope-bench --bin snapshot` uses 10,000 entries wrapped in client sessions, as on a
//! node. The digest is measured too, because it is checked after a restore. Results are the best and the median of 200
//! rounds in thread CPU time, since wall time would include other load on the machine.

use std::hint::black_box;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_bench::computed;
use quorumscope_core::machine::kv::{KeyValue, Operation};
use quorumscope_core::machine::session::{Payload, Sessions};
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, WallTime};

/// The number of keys in the store.
const ENTRIES: u64 = 10_000;
/// The number of measurements per step.
const ROUNDS: usize = 200;

/// Returns a payload that opens a session, followed by one `Set` per key.
fn session_payloads() -> Vec<Bytes> {
    let commands = (2..ENTRIES + 2).map(|number| {
        let command = Operation::Set { key: format!("key-{number:08}"), value: format!("value {number:010}") }.encode();
        Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(number - 1), command }.encode()
    });
    std::iter::once(Payload::Open.encode()).chain(commands).collect()
}

fn apply_all(payloads: &[Bytes]) -> Sessions<KeyValue> {
    let mut sessions = Sessions::default();
    for (payload, number) in payloads.iter().zip(1..) {
        sessions.apply(LogIndex(number), WallTime(0), ClientId(1), RequestNumber(number), payload);
    }
    sessions
}

/// Prints the best and the median time of `step`, divided by `operations_per_step`.
fn measure_and_print<T>(name: &str, operations_per_step: u32, mut step: impl FnMut() -> T) {
    let mut times: Vec<Duration> = Vec::with_capacity(ROUNDS);
    for _ in 0..ROUNDS {
        let start = computed();
        let output = black_box(step());
        times.push((computed() - start) / operations_per_step);
        drop(output); // Deallocation is not measured.
    }
    times.sort_unstable();
    println!("{name:>10}: best {:>8.3?}, median {:>8.3?}", times[0], times[ROUNDS / 2]);
}

fn main() {
    let payloads = session_payloads();
    let sessions = apply_all(&payloads);
    let data = sessions.snapshot();
    println!("{ENTRIES} entries, {} bytes", data.len());
    measure_and_print("snapshot", 1, || sessions.snapshot());
    measure_and_print("digest", 1, || sessions.digest());
    measure_and_print("copy", 1, || sessions.clone());
    measure_and_print("restore", 1, || {
        let mut restored = Sessions::<KeyValue>::default();
        restored.restore(&data).expect("a state of this machine");
        restored
    });
    let count = u32::try_from(payloads.len()).expect("the count fits in a u32");
    measure_and_print("apply", count, || apply_all(&payloads));
    let mut restored = Sessions::<KeyValue>::default();
    restored.restore(&data).expect("a state of this machine");
    assert_eq!(restored.digest(), sessions.digest());
}
