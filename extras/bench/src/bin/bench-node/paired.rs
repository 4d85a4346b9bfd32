//! Measurements that compare two builds of `quorumscope` in one run.
//!
//! Each round takes one sample of `--binary` and one of `--baseline`, in alternating order. The builds may differ in
//! their wire formats, so the client is either plain HTTP or each build's own command line. Without a baseline, the
//! tables show `--binary` alone.

use std::path::Path;
use std::time::{Duration, Instant};

use quorumscope_bench::median;
use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_harness::{TIMEOUT, percentile};

use crate::load::{Limit, LoadGenerator, Operation, Target};
use crate::system::processor_seconds;
use crate::{Options, http_write_rate, report};

/// The one-way delay between nodes while `kv set` is measured. The client's own links have no delay.
const LINK_LATENCY: Duration = Duration::from_millis(100);
/// The pause before each `kv set`, in which the cluster finishes the previous one.
const SETTLE_TIME: Duration = Duration::from_millis(500);
const LARGE_VALUE_BYTES: usize = 500_000;

/// Prints the wall time of `kv set`, from the start of the process to its exit.
pub fn kv_set(options: &Options) {
    print_header(&format!("Wall time of `kv set` with {LINK_LATENCY:?} between nodes."), "protocol | ms", options);
    // The generated `client.toml` of a Byzantine cluster turns verification on.
    for (protocol, label) in [("raft", "raft"), ("pbft", "pbft, verified")] {
        let mut clusters = Vec::new();
        for binary in builds(options) {
            let plan = ClusterPlan { latency: Some(LINK_LATENCY), ..options.plan(binary, protocol) };
            let cluster = Cluster::launch(plan);
            cluster.set("key", "warm-up");
            clusters.push(cluster);
        }
        sample_and_print_row(label, &mut clusters, options, |cluster| {
            std::thread::sleep(SETTLE_TIME);
            let start = Instant::now();
            cluster.run_cli("kv set key value");
            start.elapsed().as_secs_f64() * 1e3
        });
    }
}

/// Prints the CPU time that the nodes spend on one linearizable read of a large value.
pub fn large_read(options: &Options) {
    print_header(
        &format!("CPU time of all PBFT nodes for one read of {LARGE_VALUE_BYTES} bytes."),
        "client | µs",
        options,
    );
    let mut clusters = Vec::new();
    for binary in builds(options) {
        let cluster = Cluster::launch(options.plan(binary, "pbft"));
        cluster.set("large", &"v".repeat(LARGE_VALUE_BYTES));
        clusters.push(cluster);
    }
    sample_and_print_row("plain HTTP", &mut clusters, options, |cluster| {
        let mut connection = cluster.connect(cluster.await_leader(), TIMEOUT);
        cpu_us_per_read(cluster, options, |_| connection.request("GET /kv/large", "").expect("the node responds").body)
    });
    sample_and_print_row("`kv get`, verified", &mut clusters, options, |cluster| {
        cpu_us_per_read(cluster, options, |cluster| cluster.run_cli("kv get large"))
    });
}

/// Prints Raft's write throughput. Each sample has a new cluster, because writes grow the state.
pub fn raft_writes(options: &Options) {
    print_header("Write throughput of Raft.", "clients | a second", options);
    for clients in &options.clients {
        sample_and_print_row(&clients.to_string(), &mut builds(options), options, |binary| {
            let cluster = Cluster::launch(options.plan(binary, "raft"));
            http_write_rate(&cluster, usize::from(*clients), options)
        });
    }
}

/// Prints the CPU time, latency and throughput of PBFT's writes. The three rows of a client count come from the same
/// loads. Each sample has a new cluster, because writes grow the state.
pub fn pbft_writes(options: &Options) {
    print_header("Writes to PBFT.", "clients | measurement | result", options);
    for clients in &options.clients {
        let samples = sample_rounds(&mut builds(options), options, |binary| {
            let mut cluster = Cluster::launch(options.plan(binary, "pbft"));
            measure_writes(&mut cluster, usize::from(*clients), options)
        });
        print_row(&format!("{clients} | CPU of all nodes per write, µs"), &samples, |sample| sample.cpu_us);
        print_row(&format!("{clients} | median latency, µs"), &samples, |sample| sample.latency_us);
        print_row(&format!("{clients} | writes a second"), &samples, |sample| sample.per_second);
    }
}

/// The results of one load of writes.
struct WriteSample {
    /// The mean CPU time of a write, summed over the nodes.
    cpu_us: f64,
    /// The median latency.
    latency_us: f64,
    per_second: f64,
}

/// Measures the writes of plain HTTP clients for `--seconds`, after a warm-up.
fn measure_writes(cluster: &mut Cluster, clients: usize, options: &Options) -> WriteSample {
    let duration = Duration::from_secs(options.seconds);
    let mut load = LoadGenerator::connect(&Target::leader_of(cluster), Operation::Write, clients, options.keys);
    load.run(Limit::Time(duration / 5));

    let cpu_before = cpu_seconds(cluster);
    let outcome = load.run(Limit::Time(duration));
    let cpu_spent = cpu_seconds(cluster) - cpu_before;
    if outcome.failed > 0 {
        eprintln!("warning: {} writes of {clients} clients failed; their CPU time is included", outcome.failed);
    }

    let writes = outcome.latencies_us.len() as f64;
    let latency_us = percentile(&outcome.latencies_us, 50).expect("at least one write succeeds");
    WriteSample {
        cpu_us: cpu_spent * 1e6 / writes,
        latency_us: f64::from(latency_us),
        per_second: writes / outcome.seconds,
    }
}

/// The measured build, followed by the baseline if there is one.
fn builds(options: &Options) -> Vec<&Path> {
    let mut builds = vec![options.binary.as_path()];
    if let Some(baseline) = &options.baseline {
        builds.push(baseline.as_path());
    }
    builds
}

/// Repeats `read` for `--seconds`. Returns the mean CPU time of a read, summed over the nodes.
fn cpu_us_per_read(cluster: &mut Cluster, options: &Options, mut read: impl FnMut(&Cluster) -> String) -> f64 {
    let before = cpu_seconds(cluster);
    let end = Instant::now() + Duration::from_secs(options.seconds);
    let mut count = 0_u32;
    while Instant::now() < end {
        let response = read(cluster);
        assert!(response.len() >= LARGE_VALUE_BYTES, "the read did not return the value: {response:.200}");
        count += 1;
    }
    (cpu_seconds(cluster) - before) * 1e6 / f64::from(count)
}

fn cpu_seconds(cluster: &mut Cluster) -> f64 {
    let times = cluster.nodes().into_iter().map(|node| processor_seconds(cluster.process(node).id()));
    times.sum::<Option<f64>>().expect("this measurement needs Linux")
}

fn print_header(title: &str, columns: &str, options: &Options) {
    let comparison = if options.baseline.is_some() { " | baseline | ratio | ratio of each round" } else { "" };
    report::print_table_header(title, &format!("{columns}{comparison}"));
}

/// Samples each subject once per round, and prints the medians. `subjects` are in the order of [`builds`].
fn sample_and_print_row<T>(label: &str, subjects: &mut [T], options: &Options, sample: impl FnMut(&mut T) -> f64) {
    print_row(label, &sample_rounds(subjects, options, sample), |value| *value);
}

/// Samples each subject once per round, in alternating order. Returns the samples of each subject.
fn sample_rounds<T, S>(subjects: &mut [T], options: &Options, mut sample: impl FnMut(&mut T) -> S) -> Vec<Vec<S>> {
    let mut samples = Vec::from_iter(subjects.iter().map(|_| Vec::new()));
    let mut order = Vec::from_iter(0..subjects.len());
    for _ in 0..options.rounds {
        for &index in &order {
            samples[index].push(sample(&mut subjects[index]));
        }
        order.reverse();
    }
    samples
}

/// Prints the median of `value` for each build. `samples` are in the order of [`builds`].
fn print_row<S>(label: &str, samples: &[Vec<S>], value: impl Fn(&S) -> f64) {
    let median_of = |rounds: &[S]| median(&mut Vec::from_iter(rounds.iter().map(&value)));
    let measured = median_of(&samples[0]);
    let Some(baseline_samples) = samples.get(1) else {
        println!("| {label} | {measured:.0} |");
        return;
    };
    let baseline = median_of(baseline_samples);
    let pairs = samples[0].iter().zip(baseline_samples);
    let ratios = Vec::from_iter(pairs.map(|(new, old)| format!("{:.2}", value(new) / value(old))));
    println!("| {label} | {measured:.0} | {baseline:.0} | {:.2} | {} |", measured / baseline, ratios.join(", "));
}
