//! The benchmark's Markdown tables.
//!
//! Each cell is the median of its own column over the rounds. A dash means that the system does not report the value.

use std::collections::BTreeMap;
use std::fmt;

use quorumscope_bench::median;
use quorumscope_harness::percentile;

use crate::Options;
use crate::load::{LoadResult, Operation, VALUE_BYTES};
use crate::system::{Counters, RETENTION, System};

/// The samples of all rounds, by operation, clients and system.
pub type Samples = BTreeMap<(Operation, u16, System), Vec<Sample>>;

/// One measurement. CPU times are in microseconds per operation.
pub struct Sample {
    rate: f64,
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    syncs_per_second: Option<f64>,
    server_us: Option<f64>,
    client_us: Option<f64>,
    failed: u64,
}

/// The resident memory of a system's largest node, in MiB.
pub struct MemoryUsage {
    pub system: System,
    pub last_mib: f64,
    pub peak_mib: f64,
    pub seconds: f64,
}

impl Sample {
    pub fn new(outcome: &LoadResult, before: &Counters, after: &Counters) -> Self {
        let count = outcome.latencies_us.len() as f64;
        let percentile_ms = |percent| percentile(&outcome.latencies_us, percent).map(|us| f64::from(us) / 1e3);
        let increase = |read: fn(&Counters) -> Option<f64>| Some(read(after)? - read(before)?);
        let us_per_operation = |read| increase(read).map(|seconds| seconds * 1e6 / count);
        Self {
            rate: count / outcome.seconds,
            p50_ms: percentile_ms(50),
            p99_ms: percentile_ms(99),
            syncs_per_second: increase(|counters| counters.syncs).map(|syncs| syncs / outcome.seconds),
            server_us: us_per_operation(|counters| counters.server_seconds),
            client_us: us_per_operation(|counters| counters.client_seconds),
            failed: outcome.failed,
        }
    }

    /// Aggregates rounds: the median of each column, and the total number of failures.
    fn median_of_rounds(rounds: &[Self]) -> Self {
        let median_of = |read: fn(&Self) -> Option<f64>| {
            let mut values: Vec<_> = rounds.iter().filter_map(read).collect();
            if values.is_empty() { None } else { Some(median(&mut values)) }
        };
        Self {
            rate: median_of(|sample| Some(sample.rate)).unwrap_or_default(),
            p50_ms: median_of(|sample| sample.p50_ms),
            p99_ms: median_of(|sample| sample.p99_ms),
            syncs_per_second: median_of(|sample| sample.syncs_per_second),
            server_us: median_of(|sample| sample.server_us),
            client_us: median_of(|sample| sample.client_us),
            failed: rounds.iter().map(|sample| sample.failed).sum(),
        }
    }
}

const COLUMNS: &str =
    "a second | p50, ms | p99, ms | syncs a second | CPU of all nodes, µs | CPU of the client, µs | failed";

impl fmt::Display for Sample {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let p50 = format_cell(self.p50_ms, 2);
        let p99 = format_cell(self.p99_ms, 2);
        let syncs_per_second = format_cell(self.syncs_per_second, 0);
        let server = format_cell(self.server_us, 0);
        let client = format_cell(self.client_us, 0);
        write!(
            formatter,
            "{:.0} | {p50} | {p99} | {syncs_per_second} | {server} | {client} | {}",
            self.rate, self.failed
        )
    }
}

fn format_cell(value: Option<f64>, decimals: usize) -> String {
    value.map_or_else(|| "–".into(), |value| format!("{value:.decimals$}"))
}

fn core_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

pub fn print_table_header(title: &str, columns: &str) {
    println!("\n{title}\n\n| {columns} |\n|{}", " ---: |".repeat(columns.split('|').count()));
}

pub fn print_heading(versions: &[String], options: &Options) {
    let Options { rounds, seconds, keys, .. } = options;
    println!("{}. Servers and client share {} cores.", versions.join("; "), core_count());
    println!("{keys} keys, values of {VALUE_BYTES} bytes, medians of {rounds} rounds of {seconds} s.");
    println!("Syncs are those of one node's logs. CPU times are per write or read.");
    eprintln!("columns: {COLUMNS}");
}

pub fn print_speed(samples: &Samples, mut bare_sync_rates: Vec<f64>) {
    let medians: BTreeMap<_, _> =
        samples.iter().map(|(key, rounds)| (*key, Sample::median_of_rounds(rounds))).collect();
    for (operation, title) in [(Operation::Write, "Writes"), (Operation::Read, "Linearizable reads")] {
        let rows: Vec<_> = samples.iter().filter(|((measured, _, _), _)| *measured == operation).collect();
        if !rows.is_empty() {
            print_table_header(title, &format!("clients | system | {COLUMNS} | slowest and fastest round"));
        }
        for (key @ (_, clients, system), rounds) in rows {
            let rates = || rounds.iter().map(|sample| sample.rate);
            let slowest = rates().fold(f64::MAX, f64::min);
            let fastest = rates().fold(0.0, f64::max);
            println!("| {clients} | {system} | {} | {slowest:.0}–{fastest:.0} |", medians[key]);
        }
    }
    print_ratios_to_etcd(&medians);

    let bare_sync_rate = median(&mut bare_sync_rates);
    println!("\nA bare loop appends {VALUE_BYTES} bytes and calls fdatasync {bare_sync_rate:.0} times a second.");
    for ((operation, clients, system), sample) in &medians {
        if *operation == Operation::Write && *clients == 1 {
            println!("With one client, {system} reaches {:.2} of that.", sample.rate / bare_sync_rate);
        }
    }

    for ((operation, clients, _), sixteen_groups) in
        medians.iter().filter(|((_, _, system), _)| *system == System::Shards16)
    {
        if let Some(one_group) = medians.get(&(*operation, *clients, System::Shards1)) {
            println!(
                "With {clients} clients, 16 groups reach {:.2} of the writes of one group.",
                sixteen_groups.rate / one_group.rate
            );
        }
    }
}

type Medians = BTreeMap<(Operation, u16, System), Sample>;

fn print_ratios_to_etcd(medians: &Medians) {
    let mut rows = Vec::new();
    for ((operation, clients, _), ours) in medians.iter().filter(|((_, _, system), _)| *system == System::Raft) {
        for system in [System::Etcd, System::EtcdJson] {
            if let Some(theirs) = medians.get(&(*operation, *clients, system)) {
                let rate = ours.rate / theirs.rate;
                let p99 = ours.p99_ms.zip(theirs.p99_ms).map(|(ours, theirs)| ours / theirs);
                rows.push(format!("| {operation:?} | {clients} | {system} | {rate:.2} | {} |", format_cell(p99, 2)));
            }
        }
    }
    if !rows.is_empty() {
        print_table_header("Raft divided by etcd", "operation | clients | system | rate | p99");
        println!("{}", rows.join("\n"));
    }
}

pub fn print_memory(rows: &[MemoryUsage], writes: u64) {
    let title = format!("Resident memory of the largest node after {writes} writes. etcd compacts every {RETENTION}.");
    print_table_header(&title, "system | at the end, MiB | highest sample, MiB | raft divided by it | seconds");
    let ours = rows.iter().find(|row| row.system == System::Raft);
    for MemoryUsage { system, last_mib, peak_mib, seconds } in rows {
        println!(
            "| {system} | {last_mib:.0} | {peak_mib:.0} | {} | {seconds:.0} |",
            format_cell(ours.map(|ours| ours.last_mib / last_mib), 2)
        );
    }
}

pub fn print_restart(seconds: &[f64], entries: usize, bytes: usize) {
    print_table_header(
        &format!("Restart after SIGKILL, with {entries} entries of {bytes} bytes in the log."),
        "start | seconds",
    );
    for (start, seconds) in (1..).zip(seconds) {
        println!("| {start} | {seconds:.2} |");
    }
}
