//! Benchmarks PBFT, HotStuff and the hybrid.
//!
//! ```text
//! cargo run --release --manifest-path extras/bench/Cargo.toml --bin byzantine -- throughput
//! cargo run --release --manifest-path extras/bench/Cargo.toml --bin byzantine -- messages --picture docs/images/byzantine-messages.svg
//! cargo run --release --manifest-path extras/bench/Cargo.toml --bin byzantine -- beside
//! cargo run --release --manifest-path extras/bench/Cargo.toml --features malachite --bin byzantine -- peers
//! ```
//!
//! `throughput` runs four replicas and their clients in one thread, with 16-byte commands and Ed25519. The clients'
//! work (signing, and verifying f+1 replies) is included. It reports the CPU time per write, and how much of it each
//! kind of signature operation takes.
//!
//! `messages` counts the messages and bytes between replicas for one normal-case decision and compares them with the
//! formulas. `beside` compares the hybrid, with no attacker, against plain Raft and the other protocols. `peers`
//! compares PBFT with Malachite.
//!
//! Read next: `cluster` for the measured loop, then `count`, `overhead` and `peers`.

mod cluster;
mod count;
#[cfg(feature = "malachite")]
mod malachite;
mod overhead;
#[cfg(feature = "malachite")]
mod peers;

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use cluster::{BenchProtocol, Cluster, Setup, Traffic};
use count::{OPERATION_NAMES, Totals, cpu_nanos};
use quorumscope_bench::plot::{self, Panel, Point, Series};
use quorumscope_core::protocols::{hotstuff::HotStuff, hybrid::Hybrid, pbft::Pbft};
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_lab::keys::Scheme;

#[derive(Parser)]
#[command(about = "What PBFT, HotStuff and the hybrid cost")]
struct Arguments {
    #[command(subcommand)]
    measurement: Measurement,
}

#[derive(Subcommand)]
enum Measurement {
    /// CPU time per write, and the signature operations within it.
    Throughput {
        /// Samples per row; the median is printed.
        #[arg(long, default_value_t = 5)]
        samples: usize,
        /// Approximate number of commands per sample.
        #[arg(long, default_value_t = 4_000)]
        commands: u64,
    },
    /// Messages and bytes per decision.
    Messages {
        /// Output path of the SVG chart.
        #[arg(long)]
        picture: Option<PathBuf>,
    },
    /// Commands per second of the hybrid without threats, compared with Raft, PBFT and HotStuff.
    Beside {
        /// Samples per result; the median is printed.
        #[arg(long, default_value_t = 5)]
        samples: usize,
        /// Approximate number of commands per sample with signatures; fifty times as many without.
        #[arg(long, default_value_t = 4_000)]
        commands: u64,
    },
    /// CPU time per decision and per write of PBFT and Malachite, with the same signatures.
    #[cfg(feature = "malachite")]
    Peers {
        /// Samples per row; the median is printed.
        #[arg(long, default_value_t = 5)]
        samples: usize,
        /// Decisions per sample. With a multiple of 128, each sample of PBFT has equally many checkpoints.
        #[arg(long, default_value_t = 512)]
        decisions: u64,
    },
}

fn main() -> anyhow::Result<()> {
    match Arguments::parse().measurement {
        Measurement::Throughput { samples, commands } => print_throughput(samples.max(1), commands),
        Measurement::Messages { picture } => return print_message_costs(picture),
        Measurement::Beside { samples, commands } => overhead::print(samples.max(1), commands),
        #[cfg(feature = "malachite")]
        Measurement::Peers { samples, decisions } => peers::print(samples.max(1), decisions.max(1)),
    }
    Ok(())
}

/// The measurements of one sample.
struct Sample {
    commands: u64,
    nanos: u64,
    counted: Totals,
}

impl Sample {
    fn cpu_us_per_write(&self) -> f64 {
        self.nanos as f64 / 1e3 / self.commands as f64
    }
}

fn take_sample<P: BenchProtocol>(batch: u64, bundled: bool, commands: u64) -> Sample {
    let setup =
        Setup { nodes: 4, batch, bundled, signed_replies: true, scheme: Scheme::Real, checkpoint_interval: 128 };
    let mut cluster = Cluster::<P>::new(setup);
    let measured_commands = commands.div_ceil(batch).max(8) * batch;

    // Warm up with an eighth of the commands.
    cluster.run(measured_commands.div_ceil(8).next_multiple_of(batch));

    let before = cluster.keys.totals();
    let completed_before = cluster.completed_requests;
    let start = cpu_nanos();
    cluster.run(measured_commands);
    let nanos = cpu_nanos() - start;
    cluster.assert_replicas_agree();
    let after = cluster.keys.totals();
    let counted = [0, 1, 2, 3].map(|kind: usize| after[kind].since(before[kind]));
    let commands = cluster.completed_requests - completed_before;
    Sample { commands, nanos, counted }
}

fn print_throughput(samples: usize, commands: u64) {
    println!("4 replicas and their clients on one core, writes of 16 bytes, Ed25519; the median of {samples} samples");
    println!("operations are per write; times are microseconds of CPU per write");
    println!(
        "{:<9}{:>6} {:<10}{:>9}{:>9} |{:>26} |{:>35}",
        "", "batch", "signed", "writes/s", "CPU", "operations", "time, then the rest"
    );
    for batch in [1, 64, 512] {
        for bundled in [false, true] {
            if bundled && batch == 1 {
                continue;
            }
            print_throughput_row::<Epochs<Pbft>>(samples, batch, bundled, commands);
            print_throughput_row::<Epochs<HotStuff>>(samples, batch, bundled, commands);
            print_throughput_row::<Epochs<Hybrid>>(samples, batch, bundled, commands);
        }
    }
    println!("operations, time: {}", OPERATION_NAMES.join(", "));
}

fn print_throughput_row<P: BenchProtocol>(samples: usize, batch: u64, bundled: bool, commands: u64) {
    let mut results: Vec<Sample> = (0..samples).map(|_| take_sample::<P>(batch, bundled, commands)).collect();
    results.sort_by(|a, b| a.cpu_us_per_write().total_cmp(&b.cpu_us_per_write()));
    let median = &results[samples / 2];
    let name = P::NAME;
    let signed = if bundled { "bundled" } else { "one by one" };
    let per_command = |number: u64| number as f64 / median.commands as f64;
    let operations = median.counted.map(|total| format!("{:>6.2}", per_command(total.operations))).concat();
    let times = median.counted.map(|total| format!("{:>7.1}", per_command(total.nanos) / 1e3)).concat();
    let other_nanos = median.nanos - median.counted.iter().map(|total| total.nanos).sum::<u64>();
    let cpu_us = median.cpu_us_per_write();
    let writes_per_second = 1e6 / cpu_us;
    println!(
        "{name:<9}{batch:>6} {signed:<10}{writes_per_second:>9.0}{cpu_us:>9.1} |{operations:>26} |{times:>28}{:>7.1}",
        per_command(other_nanos) / 1e3
    );
}

/// Messages and bytes of one decision.
pub struct Cost {
    nodes: u64,
    messages: u64,
    bytes: u64,
    formula: u64,
}

/// Each signed client request is one batch. Measures decision 8 in a run of 16, to exclude the start and the end
/// of the run.
fn measure_decision_cost<P: BenchProtocol>(nodes: u32, formula: u64) -> Cost {
    let setup = Setup {
        nodes,
        batch: 1,
        bundled: false,
        signed_replies: true,
        scheme: Scheme::Cheap,
        checkpoint_interval: 128,
    };
    let mut cluster = Cluster::<P>::new(setup);
    cluster.traffic = Some(Vec::new());
    cluster.run(16);
    cluster.assert_replicas_agree();
    let traffic = cluster.traffic.take().expect("counting is enabled");
    let Traffic { messages, bytes } = traffic[8];
    assert_eq!(
        (traffic[7].messages, traffic[9].messages),
        (messages, messages),
        "all decisions take equally many messages"
    );
    Cost { nodes: u64::from(nodes), messages, bytes, formula }
}

fn print_message_costs(picture: Option<PathBuf>) -> anyhow::Result<()> {
    let sizes = [4, 7, 10, 31, 100];
    let pbft = sizes.map(|n| measure_decision_cost::<Epochs<Pbft>>(n, 2 * u64::from(n) * (u64::from(n) - 1)));
    let hotstuff = sizes.map(|n| measure_decision_cost::<Epochs<HotStuff>>(n, 2 * (u64::from(n) - 1) + 1));
    println!("| replicas | PBFT: messages | 2n(n-1) | bytes | HotStuff: messages | 2(n-1)+1 | bytes |");
    println!("| ---: | ---: | ---: | ---: | ---: | ---: | ---: |");
    for (pbft_cost, hotstuff_cost) in pbft.iter().zip(&hotstuff) {
        assert_eq!(
            (pbft_cost.messages, hotstuff_cost.messages),
            (pbft_cost.formula, hotstuff_cost.formula),
            "the formulas hold"
        );
        println!(
            "| {} | {} | {} | {} | {} | {} | {} |",
            pbft_cost.nodes,
            pbft_cost.messages,
            pbft_cost.formula,
            pbft_cost.bytes,
            hotstuff_cost.messages,
            hotstuff_cost.formula,
            hotstuff_cost.bytes
        );
    }
    if let Some(path) = picture {
        let text = plot_costs(&pbft, &hotstuff);
        std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Plots messages and bytes over the number of replicas. Dots are measurements. The lines for messages are formulas.
fn plot_costs(pbft: &[Cost], hotstuff: &[Cost]) -> String {
    let panel =
        |title: &str, decades: std::ops::RangeInclusive<i32>, read: fn(&Cost) -> (u64, u64)| {
            let point = |cost: &Cost| {
                let (measured, predicted) = read(cost);
                Point { x: cost.nodes as f64, dot_y: measured as f64, line_y: predicted as f64 }
            };
            let series = [("PBFT", -8.0, pbft), ("HotStuff", 22.0, hotstuff)].map(|(name, label_offset, costs)| {
                Series { name: name.into(), label_offset, points: costs.iter().map(point).collect() }
            });
            let y_ticks = decades.map(|decade| 10_f64.powi(decade)).collect();
            Panel { title: title.into(), x_label: "replicas", y_ticks, series: series.into() }
        };
    let messages = panel("messages for one decision (lines: formulas)", 0..=5, |cost| (cost.messages, cost.formula));
    let bytes = panel("bytes for one decision", 3..=7, |cost| (cost.bytes, cost.bytes));
    plot::draw("Messages and bytes for one decision over the number of replicas", &[messages, bytes])
}
