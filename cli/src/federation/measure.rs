//! `quorumscope federation measure`: benchmarks of the failure detector, the scheduler and the topologies.
//!
//! A table is slow to compute, so each row is printed as soon as it is ready.

use std::path::Path;
use std::time::Instant;

use quorumscope_core::types::TimeDelta;
use quorumscope_federation::detector::Phi;
use quorumscope_federation::topology::Topology;
use quorumscope_federation_lab::agents::measure::detector::{self, Method};
use quorumscope_federation_lab::agents::measure::{scheduler, topology};
use serde_json::json;

use crate::failure::Failure;
use crate::report::{Format, Output, print};

/// Prints the column headings, unless the rows are JSON.
fn print_header(format: Format, header: &str) -> Result<(), Failure> {
    if format.json { Ok(()) } else { print(header) }
}

pub fn detector(format: Format) -> Result<(), Failure> {
    const HOURS: u64 = 48;
    print_header(
        format,
        &format!(
            "{:<32}allowed pause  time to detect  false verdicts in {HOURS} h  an hour  longer pauses an hour\n",
            "method"
        ),
    )?;
    let pauses = [0, 250, 500, 750, 1_000, 1_500, 2_000];
    let usual = Method::ALL.into_iter().flat_map(|(method, name)| pauses.map(|pause| (method, name.to_owned(), pause)));
    let hasty = (1..=6).map(|level| (Method::HastyGossip(Phi(level * 1_000)), format!("φ ≥ {level} over gossip"), 0));
    for (method, name, pause_ms) in usual.chain(hasty) {
        let point = detector::measure(method, TimeDelta::from_millis(pause_ms), TimeDelta::from_secs(HOURS * 3_600));
        let (detection_ms, wrong) = (point.detection.0 / 1_000, point.false_verdicts);
        let [hourly, least] = [wrong, point.long_pauses].map(|count| count as f64 / HOURS as f64);
        let json = json!({
            "method": name,
            "allowed_pause_ms": pause_ms,
            "detection_ms": detection_ms,
            "false_verdicts": wrong,
            "false_verdicts_per_hour": hourly,
            "longer_pauses_per_hour": least,
        });
        let row = format!("{name:<32}{pause_ms:>10} ms{detection_ms:>13} ms{wrong:>24}{hourly:>9.2}{least:>23.2}");
        format.print(Output::new(json, row))?;
    }
    Ok(())
}

pub fn scheduler(picture: Option<&Path>, format: Format) -> Result<(), Failure> {
    const RUNS: usize = 21;
    print_header(
        format,
        &format!("nodes  agents  placed  scheduler alone  in the state machine  slowest  (medians of {RUNS} runs)\n"),
    )?;
    let mut rows = Vec::new();
    for nodes in [100, 250, 500, 1_000, 2_000, 4_000] {
        let (agents, mut placed) = (10 * nodes, usize::MAX);
        let load = scheduler::Load::new(nodes, agents);
        let mut sorted_ms = |place: fn(&mut scheduler::Load) -> usize| {
            let mut times = [(); RUNS].map(|()| {
                let mut load = load.clone();
                let started = Instant::now();
                placed = placed.min(place(&mut load));
                started.elapsed().as_secs_f64() * 1e3
            });
            times.sort_by(f64::total_cmp);
            times
        };
        let (alone, all) = (sorted_ms(|load| load.schedule())[RUNS / 2], sorted_ms(scheduler::Load::spawn));
        let (applied, slowest) = (all[RUNS / 2], all[RUNS - 1]);
        let json = json!({
            "nodes": nodes,
            "agents": agents,
            "placed": placed,
            "scheduler_ms": alone,
            "state_machine_ms": applied,
            "slowest_ms": slowest,
        });
        let row = format!("{nodes:>5}{agents:>8}{placed:>8}{alone:>14.1} ms{applied:>19.1} ms{slowest:>6.0} ms");
        format.print(Output::new(json, row))?;
        rows.push((agents, [applied, alone]));
    }
    picture.map_or(Ok(()), |path| {
        std::fs::write(path, scheduler::render_chart(&rows)).map_err(|error| Failure::writing(path, &error))
    })
}

pub fn topology(format: Format) -> Result<(), Failure> {
    print_header(
        format,
        "topology       nodes  messages/s  bytes/s  busiest: messages/s  bytes/s   verdict    to all  confirmed\n",
    )?;
    let (mesh, hub, gossip) =
        ((Topology::Mesh, "mesh"), (Topology::HubAndSpoke, "hub and spoke"), (Topology::Gossip, "gossip"));
    for ((topology, name), nodes) in [(mesh, 9), (hub, 49), (hub, 1_000), (gossip, 50), (gossip, 200), (gossip, 1_000)]
    {
        let figures = topology::measure(nodes, topology)
            .ok_or_else(|| Failure::environment("a run failed: report this as a bug"))?;
        let ms = |span: Option<TimeDelta>| span.map_or("-".into(), |span| format!("{} ms", span.0 / 1_000));
        let [verdict, spread, confirmed] = [Some(figures.verdict), figures.spread, Some(figures.confirmed)].map(ms);
        let ((messages, bytes), (most, most_bytes)) = (figures.mean, figures.busiest);
        let cost = format!("{messages:>12}{bytes:>9}{most:>21}{most_bytes:>9}");
        let json = json!({
            "topology": name,
            "nodes": nodes,
            "mean": { "messages_per_second": messages, "bytes_per_second": bytes },
            "busiest": { "messages_per_second": most, "bytes_per_second": most_bytes },
            "verdict_ms": figures.verdict.0 / 1_000,
            "spread_ms": figures.spread.map(|spread| spread.0 / 1_000),
            "confirmed_ms": figures.confirmed.0 / 1_000,
        });
        format
            .print(Output::new(json, format!("{name:<14}{nodes:>6}{cost}{verdict:>10}{spread:>10}{confirmed:>11}")))?;
    }
    Ok(())
}
