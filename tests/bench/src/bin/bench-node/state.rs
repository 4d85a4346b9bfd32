//! Measures how write throughput depends on the size of the state.
//!
//! Each round starts one cluster per protocol, and grows its state through the given sizes. At each size, clients
//! overwrite scattered keys, so the size stays the same. Rates include the snapshots that fall into a measurement.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quorumscope_bench::median;
use quorumscope_bench::plot::{self, Panel, Series};
use quorumscope_tests::cluster::Cluster;

use crate::load::{Limit, Load, Operation, Target};
use crate::{Options, report};

const VALUE_BYTES: usize = 1_000;
const KEYS_PER_MB: u64 = 1_000;
const CLIENTS: usize = 16;
/// The number of clients that add keys.
const FILLING_CLIENTS: usize = 512;
/// The pause after keys were added, in which the nodes finish their background work.
const SETTLE: Duration = Duration::from_secs(2);

/// The writes per second of one program and protocol: for each size, one rate per round.
struct Row<'a> {
    name: String,
    binary: &'a Path,
    protocol: &'a str,
    rates: Vec<Vec<f64>>,
}

impl Row<'_> {
    fn median_rate(&self, size: usize) -> f64 {
        median(&mut self.rates[size].clone())
    }

    /// The median throughput relative to the smallest state.
    fn median_share(&self, size: usize) -> f64 {
        median(&mut Vec::from_iter(self.rates[size].iter().zip(&self.rates[0]).map(|(rate, first)| rate / first)))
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
            round(row, &sizes, options);
        }
    }

    let title =
        format!("Writes of {VALUE_BYTES} bytes a second from {CLIENTS} clients, and the share of the first rate.");
    let mut columns = String::from("protocol");
    for size in &sizes {
        columns += &format!(" | {size} MB");
    }
    report::table(&title, &columns);
    for row in &rows {
        let cell = |size| format!("{:.0} ({:.2})", row.median_rate(size), row.median_share(size));
        println!("| {} | {} |", row.name, Vec::from_iter((0..sizes.len()).map(cell)).join(" | "));
    }
    if let Some(path) = &options.picture {
        fs::write(path, picture(&rows, &sizes))?;
    }
    Ok(())
}

fn round(row: &mut Row<'_>, sizes: &[u64], options: &Options) {
    let cluster = Cluster::launch(options.plan(row.binary, row.protocol));
    let connect =
        |clients, keys| Load::with_values(&Target::leader_of(&cluster), Operation::Write, clients, keys, VALUE_BYTES);
    let mut filled = 0;
    let length = Duration::from_secs(options.seconds);
    for (size, rates) in sizes.iter().zip(&mut row.rates) {
        let keys = size * KEYS_PER_MB;
        crate::write_all(&mut connect(FILLING_CLIENTS, filled..keys), keys - filled);
        filled = keys;
        std::thread::sleep(SETTLE);
        let mut load = connect(CLIENTS, 0..keys);
        load.run(Limit::Time(length / 5));
        let outcome = load.run(Limit::Time(length));
        let rate = outcome.latencies_us.len() as f64 / outcome.seconds;
        eprintln!("  {}, {size} MB: {rate:.0} a second, {} failed", row.name, outcome.failed);
        rates.push(rate);
    }
}

fn picture(rows: &[Row<'_>], sizes: &[u64]) -> String {
    let panel = |title: String, y_ticks: &[f64], read: &dyn Fn(&Row<'_>, usize) -> f64| {
        let series = |row: &Row<'_>| {
            let point = |(index, size): (usize, &u64)| (*size as f64, read(row, index), read(row, index));
            let is_lowest = rows.iter().all(|other| read(row, sizes.len() - 1) <= read(other, sizes.len() - 1));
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
