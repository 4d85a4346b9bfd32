//! Measures a federation's failure detector, scheduler and topologies, without real nodes.
//!
//! `cargo run --release -p quorumscope-federation-bench --bin federation -- detector|scheduler|topology` prints a
//! table. A table is slow to compute, so each row is printed as soon as it is ready.

mod measure;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, Result};
use clap::Parser;
use quorumscope_core::types::TimeDelta;
use quorumscope_federation::detector::Phi;
use quorumscope_federation::topology::Topology;
use serde_json::{Value, json};

use measure::detector::{self, Method};
use measure::topology::SendRate;
use measure::{scheduler, topology};

/// Measure a federation's failure detector, scheduler or topologies
#[derive(Parser)]
struct Options {
    #[command(subcommand)]
    measurement: Measurement,
    #[command(flatten)]
    format: OutputFormat,
}

#[derive(clap::Subcommand)]
enum Measurement {
    /// Detection time versus false positives, for five methods
    Detector,
    /// Time to place agents, by cluster size
    Scheduler {
        /// Plot the timings to this SVG file
        #[arg(long, value_name = "FILE")]
        picture: Option<PathBuf>,
    },
    /// Messages per node, and the time for a failure verdict to propagate
    Topology,
}

#[derive(Clone, Copy, clap::Args)]
struct OutputFormat {
    /// Print JSON, one value per line
    #[arg(long, global = true)]
    json: bool,
}

impl OutputFormat {
    fn print_header(self, header: &str) {
        if !self.json {
            println!("{header}");
        }
    }

    fn print_row(self, json: &Value, text: &str) {
        if self.json {
            println!("{json}");
        } else {
            println!("{text}");
        }
    }
}

fn main() -> Result<()> {
    let Options { measurement, format } = Options::parse();
    match measurement {
        Measurement::Detector => print_detector(format),
        Measurement::Scheduler { picture } => print_scheduler(picture.as_deref(), format)?,
        Measurement::Topology => print_topology(format)?,
    }
    Ok(())
}

fn print_detector(format: OutputFormat) {
    const HOURS: u64 = 48;
    format.print_header(&format!(
        "{:<32}allowed pause  time to detect  false verdicts in {HOURS} h  an hour  longer pauses an hour",
        "method"
    ));
    let pauses = [0, 250, 500, 750, 1_000, 1_500, 2_000];
    let standard_methods =
        Method::ALL.into_iter().flat_map(|(method, name)| pauses.map(|pause| (method, name.to_owned(), pause)));
    let hasty_methods =
        (1..=6).map(|level| (Method::HastyGossip(Phi(level * 1_000)), format!("φ ≥ {level} over gossip"), 0));
    for (method, name, pause_ms) in standard_methods.chain(hasty_methods) {
        let point = detector::measure(method, TimeDelta::from_millis(pause_ms), TimeDelta::from_secs(HOURS * 3_600));
        let detection_ms = point.detection.0 / 1_000;
        let false_verdicts = point.false_verdicts;
        let [hourly_verdicts, hourly_pauses] =
            [false_verdicts, point.long_pauses].map(|count| count as f64 / HOURS as f64);
        let json = json!({
            "method": name,
            "allowed_pause_ms": pause_ms,
            "detection_ms": detection_ms,
            "false_verdicts": false_verdicts,
            "false_verdicts_per_hour": hourly_verdicts,
            "longer_pauses_per_hour": hourly_pauses,
        });
        let rates = format!("{hourly_verdicts:>9.2}{hourly_pauses:>23.2}");
        let row = format!("{name:<32}{pause_ms:>10} ms{detection_ms:>13} ms{false_verdicts:>24}{rates}");
        format.print_row(&json, &row);
    }
}

fn print_scheduler(picture: Option<&Path>, format: OutputFormat) -> Result<()> {
    const RUNS: usize = 21;
    format.print_header(&format!(
        "nodes  agents  placed  scheduler alone  in the state machine  slowest  (medians of {RUNS} runs)"
    ));
    let mut rows = Vec::new();
    for nodes in [100, 250, 500, 1_000, 2_000, 4_000] {
        let agents = 10 * nodes;
        let mut placed = usize::MAX;
        let workload = scheduler::Workload::new(nodes, agents);
        let mut sorted_ms = |place: fn(&mut scheduler::Workload) -> usize| {
            let mut times = [(); RUNS].map(|()| {
                let mut workload = workload.clone();
                let started = Instant::now();
                placed = placed.min(place(&mut workload));
                started.elapsed().as_secs_f64() * 1e3
            });
            times.sort_by(f64::total_cmp);
            times
        };
        let scheduler_ms = sorted_ms(|workload| workload.schedule())[RUNS / 2];
        let spawn_times = sorted_ms(scheduler::Workload::spawn);
        let state_machine_ms = spawn_times[RUNS / 2];
        let slowest = spawn_times[RUNS - 1];
        let json = json!({
            "nodes": nodes,
            "agents": agents,
            "placed": placed,
            "scheduler_ms": scheduler_ms,
            "state_machine_ms": state_machine_ms,
            "slowest_ms": slowest,
        });
        let row = format!(
            "{nodes:>5}{agents:>8}{placed:>8}{scheduler_ms:>14.1} ms{state_machine_ms:>19.1} ms{slowest:>6.0} ms"
        );
        format.print_row(&json, &row);
        rows.push((agents, [state_machine_ms, scheduler_ms]));
    }
    if let Some(path) = picture {
        let chart = scheduler::render_chart(&rows);
        std::fs::write(path, chart).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

fn print_topology(format: OutputFormat) -> Result<()> {
    format.print_header(
        "topology       nodes  messages/s  bytes/s  busiest: messages/s  bytes/s   verdict    to all  confirmed",
    );
    let mesh = (Topology::Mesh, "mesh");
    let hub = (Topology::HubAndSpoke, "hub and spoke");
    let gossip = (Topology::Gossip, "gossip");
    for ((topology, name), nodes) in [(mesh, 9), (hub, 49), (hub, 1_000), (gossip, 50), (gossip, 200), (gossip, 1_000)]
    {
        let metrics = topology::measure(nodes, topology).context("a run failed: report this as a bug")?;
        let format_ms = |span: Option<TimeDelta>| span.map_or("-".into(), |span| format!("{} ms", span.0 / 1_000));
        let [verdict, spread_time, confirmed] =
            [Some(metrics.verdict), metrics.spread, Some(metrics.confirmed)].map(format_ms);
        let SendRate { messages, bytes } = metrics.mean;
        let SendRate { messages: peak_messages, bytes: peak_bytes } = metrics.busiest;
        let cost = format!("{messages:>12}{bytes:>9}{peak_messages:>21}{peak_bytes:>9}");
        let json = json!({
            "topology": name,
            "nodes": nodes,
            "mean": { "messages_per_second": messages, "bytes_per_second": bytes },
            "busiest": { "messages_per_second": peak_messages, "bytes_per_second": peak_bytes },
            "verdict_ms": metrics.verdict.0 / 1_000,
            "spread_ms": metrics.spread.map(|spread_time| spread_time.0 / 1_000),
            "confirmed_ms": metrics.confirmed.0 / 1_000,
        });
        format.print_row(&json, &format!("{name:<14}{nodes:>6}{cost}{verdict:>10}{spread_time:>10}{confirmed:>11}"));
    }
    Ok(())
}
