//! The counts and wall times of a chaos run, as a Markdown table.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use quorumscope_harness::percentile;
use serde_json::Value;

use super::Fault;

/// The statistics of a successful run.
#[derive(Debug, Default)]
pub struct Report {
    /// The wall-clock duration.
    pub length: Duration,
    /// The number of rounds. Each has one fault and one history.
    pub rounds: usize,
    /// The number of complete passes through all kinds of faults.
    pub passes: usize,
    /// The number of completed operations in the histories.
    pub completed: usize,
    /// The number of operations with an unknown outcome.
    pub pending: usize,
    /// The number of acknowledged unique keys. Every node held all of them.
    pub unique_keys: usize,
    /// The number of snapshots that nodes took of their own state.
    pub snapshots_made: usize,
    /// The number of snapshots that nodes received from a peer.
    pub snapshots_installed: usize,
    /// The number of acknowledged increments, which equals the counter's final value.
    pub increments: u64,
    /// The number of increments rejected with 412 Precondition Failed.
    pub rejected: u64,
    /// The number of changes by the counter clients. The watcher saw each once and in order.
    pub changes: usize,
    /// The number of watch streams that the watcher opened.
    pub streams: usize,
    /// The number of confirmed range moves.
    pub moves: usize,
    pub(super) times_by_fault: BTreeMap<Fault, FaultTimes>,
}

#[derive(Debug, Default)]
pub(super) struct FaultTimes {
    /// From a fault on the leader to the acknowledgement of the first write that began after it.
    pub(super) failovers: Vec<Duration>,
    /// For each round, the longest time between two acknowledgements.
    pub(super) pauses: Vec<Duration>,
    /// From the start of a process until it is ready and has caught up.
    pub(super) recoveries: Vec<Duration>,
}

impl Report {
    /// Counts the snapshots in a node's log. A restored snapshot came from a peer if it is past the last index at
    /// startup.
    pub(super) fn count_snapshots(&mut self, log: &str) {
        let mut last_index_at_start = None;
        for line in log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            match line["message"].as_str() {
                Some("started") => last_index_at_start = line["last_index"].as_u64(),
                Some("created a snapshot") => self.snapshots_made += 1,
                Some("restored a snapshot") if line["index"].as_u64() > last_index_at_start => {
                    self.snapshots_installed += 1
                }
                _ => {}
            }
        }
    }
}

impl fmt::Display for FaultTimes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} |", self.pauses.len())?;
        for times in [&self.failovers, &self.pauses, &self.recoveries] {
            let mut sorted: Vec<_> = times.iter().map(Duration::as_millis).collect();
            sorted.sort_unstable();
            match (percentile(&sorted, 50), percentile(&sorted, 99)) {
                (Some(p50), Some(p99)) => write!(formatter, " {p50} / {p99} |")?,
                _ => write!(formatter, " – |")?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "| fault | count | failover | longest pause | recovery |")?;
        writeln!(formatter, "| --- | ---: | ---: | ---: | ---: |")?;
        let mut all_times = FaultTimes::default();
        for (fault, times) in &self.times_by_fault {
            writeln!(formatter, "| {} | {times}", fault.name())?;
            all_times.failovers.extend(&times.failovers);
            all_times.pauses.extend(&times.pauses);
            all_times.recoveries.extend(&times.recoveries);
        }

        let Self { rounds, completed, pending, unique_keys, snapshots_made, snapshots_installed, .. } = self;
        let Self { increments, rejected, changes, streams, moves, .. } = self;
        let seconds = self.length.as_secs();
        let clients = super::counter::CLIENTS;
        let (rounds, order) = if *moves == 0 {
            let counts = format!("{completed} answered operations, {pending} of unknown outcome");
            (format!("{rounds} histories in {seconds} s, all linearizable: {counts}"), "in order")
        } else {
            (format!("{rounds} rounds in {seconds} s, with {moves} moves of ranges"), "in order for each key")
        };
        // Sharded nodes do not log their snapshots.
        let snapshots = if *moves == 0 {
            format!("The nodes made {snapshots_made} snapshots and installed {snapshots_installed} from a peer.\n")
        } else {
            String::new()
        };
        write!(
            formatter,
            "| all | {all_times}\n\n\
             Times are p50 / p99 in ms of wall time. With fewer than 100 samples, p99 is the maximum.\n\
             Failover: from the fault to the acknowledgement of the first write that began after it.\n\
             Longest pause: the longest time between two acknowledgements in a round.\n\
             Recovery: from the start of a process until it is ready and has caught up.\n\n\
             {rounds}.\n\
             {clients} clients raised the counter {increments} times and got 412 {rejected} times. The count is exact.\n\
             The watcher saw all {changes} changes once and {order}, over {streams} streams.\n\
             {snapshots}\
             Every node holds all {unique_keys} acknowledged unique keys. No node exited by itself."
        )
    }
}
