//! Measures how write throughput depends on the size of the state.
//!
//! Each round starts one cluster per protocol, and grows its state through the given sizes. At each size, clients
//! overwrite scattered keys, so the size stays the same. Rates include the snapshots that fall into a measurement.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quorumscope_bench::median;
use quorumscope_bench::plot::{self, Panel, Point, Series};
use quorumscope_harness::cluster::Cluster;

use crate::load::{Limit, LoadGenerator, Operation, Target};
use crate::{Options, report};

const VALUE_BYTES: usize = 1_000;
const KEYS_PER_MB: u64 = 1_000;
const CLIENTS: usize = 16;
/// The number of clients that add keys.
const FILLING_CLIENTS: usize = 512;
/// The pause after keys were added, in which the nodes finish their background work.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// The writes per second of one program and protocol: for each size, one rate per round.
struct Row<'a> {
    name: String,
    binary: &'a Path,
    protocol: &'a str,
    rates: Vec<Vec<f64>>,
}

impl Row<'_> {
    fn median_rate(&self, size_index: usize) -> f64 {
        median(&mut self.rates[size_index].clone())
    }

    /// The median throughput relative to the smallest state.
    fn median_share(&self, size_index: usize) -> f64 {
        let rate_pairs = self.rates[size_index].iter().zip(&self.rates[0]);
        let mut shares: Vec<f64> = rate_pairs.map(|(rate, smallest_state_rate)| rate / smallest_state_rate).collect();
        median(&mut shares)
    }
}

/// Prints the table, and writes the plot if there is a path for it.
pub fn measure(options: &Options) -> std::io::Result<()> {
    let mut sizes = options.state_mb.clone();
    sizes.sort_unstable();
    sizes.dedup();
    let mut rows = Vec::new();
    for protocol in &options.protocols {
        let row = |name, binary| Row { name, binary, protocol, rates: vec![Vec::new(); sizes.len()] };
        rows.push(row(protocol.clone(), options.binary.as_path()));
        if let Some(baseline) = &options.baseline {
            rows.push(row(format!("{protocol}, baseline"), baseline.as_path()));
        }
    }
    for _ in 0..options.rounds {
        for row in &mut rows {
            measure_round(row, &sizes, options);
        }
    }

    let title =
        format!("Writes of {VALUE_BYTES} bytes a second from {CLIENTS} clients, and the share of the first rate.");
    let mut columns = String::from("protocol");
    for size in &sizes {
        columns += &format!(" | {size} MB");
    }
    report::print_table_header(&title, &columns);
    for row in &rows {
        let cell = |size| format!("{:.0} ({:.2})", row.median_rate(size), row.median_share(size));
        println!("| {} | {} |", row.name, Vec::from_iter((0..sizes.len()).map(cell)).join(" | "));
    }
    if let Some(path) = &options.picture {
        fs::write(path, render_plot(&rows, &sizes))?;
    }
    Ok(())
}

fn measure_round(row: &mut Row<'_>, sizes: &[u64], options: &Options) {
    let cluster = Cluster::launch(options.plan(row.binary, row.protocol));
    let connect = |clients, keys| {
        LoadGenerator::with_values(&Target::leader_of(&cluster), Operation::Write, clients, keys, VALUE_BYTES)
    };
    let mut existing_keys = 0;
    let duration = Duration::from_secs(options.seconds);
    for (size, rates) in sizes.iter().zip(&mut row.rates) {
        let keys = size * KEYS_PER_MB;
        crate::write_all(&mut connect(FILLING_CLIENTS, existing_keys..keys), keys - existing_keys);
        existing_keys = keys;
        std::thread::sleep(SETTLE_TIME);

        let mut load = connect(CLIENTS, 0..keys);
        load.run(Limit::Time(duration / 5));
        let outcome = load.run(Limit::Time(duration));
        let rate = outcome.latencies_us.len() as f64 / outcome.seconds;
        eprintln!("  {}, {size} MB: {rate:.0} a second, {} failed", row.name, outcome.failed);
        rates.push(rate);
    }
}

fn render_plot(rows: &[Row<'_>], sizes: &[u64]) -> String {
    let panel = |title: String, y_ticks: &[f64], value_at: &dyn Fn(&Row<'_>, usize) -> f64| {
        let series = |row: &Row<'_>| {
            let point = |(index, size): (usize, &u64)| {
                let y = value_at(row, index);
                Point { x: *size as f64, dot_y: y, line_y: y }
            };
            let is_lowest = rows.iter().all(|other| value_at(row, sizes.len() - 1) <= value_at(other, sizes.len() - 1));
            let label_offset = if is_lowest { 20.0 } else { -10.0 };
            Series { name: row.name.clone(), label_offset, points: sizes.iter().enumerate().map(point).collect() }
        };
        Panel { title, x_label: "state, MB", y_ticks: y_ticks.into(), series: rows.iter().map(series).collect() }
    };
    let rates =
        panel("writes a second".into(), &[100.0, 300.0, 1e3, 3e3, 1e4, 3e4], &|row, size| row.median_rate(size));
    let title = format!("share of the rate with {} MB", sizes[0]);
    let shares = panel(title, &[0.125, 0.25, 0.5, 1.0, 2.0], &|row, size| row.median_share(size));
    plot::draw("Write throughput over the size of the state", &[rates, shares])
}
