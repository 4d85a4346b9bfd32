//! Measurements that compare two builds of `quorumscope` in one run.
//!
//! Each round takes one sample of `--binary` and one of `--baseline`, in alternating order. The builds may differ in
//! their wire formats, so the client is either plain HTTP or each build's own command line. Without a baseline, the
//! tables show `--binary` alone.

use std::path::Path;
use std::time::{Duration, Instant};

use quorumscope_bench::median;
use quorumscope_tests::TIMEOUT;
use quorumscope_tests::cluster::{Cluster, ClusterPlan};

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
fn sample_and_print_row<T>(label: &str, subjects: &mut [T], options: &Options, mut sample: impl FnMut(&mut T) -> f64) {
    let mut samples = vec![Vec::new(); subjects.len()];
    let mut order = Vec::from_iter(0..subjects.len());
    for _ in 0..options.rounds {
        for &index in &order {
            samples[index].push(sample(&mut subjects[index]));
        }
        order.reverse();
    }
    let measured = median(&mut samples[0].clone());
    let Some(baseline_samples) = samples.get(1) else {
        println!("| {label} | {measured:.0} |");
        return;
    };
    let baseline = median(&mut baseline_samples.clone());
    let pairs = samples[0].iter().zip(baseline_samples);
    let ratios = Vec::from_iter(pairs.map(|(new, old)| format!("{:.2}", new / old)));
    println!("| {label} | {measured:.0} | {baseline:.0} | {:.2} | {} |", measured / baseline, ratios.join(", "));
}
