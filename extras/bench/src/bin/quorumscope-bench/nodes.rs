//! Measures how our cost per commit scales with the cluster size.
//!
//! All nodes run on the one measured core, so linear growth is expected. The last column shows the cost per node.

use anyhow::{Context as _, Result, bail};
use clap::Args;
use quorumscope_bench::CONTENDERS;
use serde_json::json;

use super::{median, sample, setup};

#[derive(Args)]
pub(crate) struct Nodes {
    /// Cluster sizes, in nodes
    #[arg(long, value_delimiter = ',', default_value = "3,5,7,25,101", value_parser = clap::value_parser!(u32).range(1..))]
    nodes: Vec<u32>,
    /// Batch sizes, in commands
    #[arg(long, value_delimiter = ',', default_value = "1,64")]
    batches: Vec<usize>,
    /// Samples per configuration; the median is reported
    #[arg(long, default_value_t = 5)]
    samples: usize,
    /// Commands per sample with three nodes; larger clusters use fewer
    #[arg(long, default_value_t = 200_000)]
    commands: usize,
    /// Print one JSON object instead of a table
    #[arg(long)]
    json: bool,
}

impl Nodes {
    pub(crate) fn run(&self) -> Result<()> {
        if self.samples == 0 || self.commands == 0 || self.batches.contains(&0) {
            bail!("--samples, --commands and --batches must be at least 1");
        }
        let ours = CONTENDERS.first().context("there are no contenders")?;
        if !self.json {
            println!("{}, 16-byte commands, median of {}", ours.name, self.samples);
            println!("{:>5} {:>5} {:>10} {:>18}", "nodes", "batch", "ns/commit", "ns/commit and node");
        }
        let mut rows = Vec::new();
        for batch in &self.batches {
            for nodes in &self.nodes {
                let commands = (self.commands * 3 / *nodes as usize).max(*batch);
                let mut samples = Vec::new();
                for _ in 0..self.samples {
                    samples.push(1e9 / sample(ours, &setup(*nodes, 16, *batch), 0, commands)?);
                }
                let nanos_per_commit = median(&mut samples);
                if !self.json {
                    println!(
                        "{nodes:>5} {batch:>5} {nanos_per_commit:>10.0} {:>18.1}",
                        nanos_per_commit / f64::from(*nodes)
                    );
                }
                rows.push(json!({ "nodes": nodes, "batch": batch, "ns_per_commit": nanos_per_commit }));
            }
        }
        if self.json {
            println!("{}", json!({ "samples": self.samples, "rows": rows }));
        }
        Ok(())
    }
}
