//! The table of metrics, and its Prometheus text.
//!
//! A metric's name is its OpenTelemetry name. The Prometheus name follows OpenTelemetry's translation: underscores for
//! dots, then the unit, then `_total` for a counter.

use std::fmt::{self, Write as _};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use quorumscope_core::protocol::Role;
use quorumscope_core::record::Detail;

use crate::api::{Context, threat};
use crate::observed::{Counters, LATENCY_BOUNDS_US, Observed};
use crate::signatures;

/// The gauges for latency and throughput cover at least this long.
const WINDOW: Duration = Duration::from_secs(10);

const ROLES: [Role; 6] =
    [Role::Follower, Role::PreCandidate, Role::Candidate, Role::Leader, Role::Learner, Role::Observer];

pub(super) struct Metric {
    pub(super) name: &'static str,
    /// In UCUM: `s`, `By`, or empty.
    pub(super) unit: &'static str,
    pub(super) help: &'static str,
    pub(super) value: Value,
}

pub(super) enum Value {
    Counter(f64),
    Gauge(f64),
    /// A label's name, and a gauge for each of its values.
    Gauges(&'static str, Vec<(String, f64)>),
    /// Counts by [`LATENCY_BOUNDS_US`], not cumulative, and the sum in seconds.
    Latency([u64; LATENCY_BOUNDS_US.len() + 1], f64),
}

/// Reads metrics. It remembers two earlier readings for the gauges that cover a recent window.
pub(crate) struct Meter(Mutex<[(Instant, Counters); 2]>);

/// What happened within the window.
#[derive(Debug, PartialEq)]
struct Recent {
    mean_s: f64,
    p99_s: f64,
    per_second: f64,
}

impl Meter {
    pub(crate) fn new() -> Self {
        Self(Mutex::new([(); 2].map(|()| (Instant::now(), Counters::default()))))
    }

    /// The text format of Prometheus, version 0.0.4.
    pub(crate) fn prometheus(&self, context: &Context, now: &Observed) -> String {
        let mut text = String::new();
        let written = self.read(context, now).iter().try_for_each(|metric| metric.write(&mut text));
        written.expect("a string takes all that is written");
        text
    }

    pub(super) fn read(&self, context: &Context, now: &Observed) -> Vec<Metric> {
        table(context, now, &self.recent(Instant::now(), &now.counters))
    }

    fn recent(&self, at: Instant, now: &Counters) -> Recent {
        let mut earlier = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if at.duration_since(earlier[1].0) >= WINDOW {
            earlier[0] = std::mem::replace(&mut earlier[1], (at, now.clone()));
        }
        let (since, then) = &earlier[0];
        let counts = now.latency.iter().zip(then.latency).map(|(now, then)| now.saturating_sub(then));
        let total: u64 = counts.clone().sum();
        if total == 0 {
            return Recent { mean_s: 0.0, p99_s: 0.0, per_second: 0.0 };
        }
        let mut seen = 0;
        let bucket = counts.take_while(|count| {
            seen += count;
            seen * 100 < total * 99
        });
        Recent {
            mean_s: seconds(now.latency_us.saturating_sub(then.latency_us)) / total as f64,
            p99_s: seconds(LATENCY_BOUNDS_US[bucket.count().min(LATENCY_BOUNDS_US.len() - 1)]),
            per_second: total as f64 / at.duration_since(*since).as_secs_f64().max(0.001),
        }
    }
}

#[rustfmt::skip]
fn table(context: &Context, now: &Observed, recent: &Recent) -> Vec<Metric> {
    let (status, totals, disk) = (&now.status, &now.counters, context.disk.usage());
    let (counter, gauge) = (|n: u64| Value::Counter(n as f64), |n: u64| Value::Gauge(n as f64));
    let roles = ROLES.map(|role| (role.name().to_owned(), f64::from(role == status.role)));
    let lags = status.progress.iter().map(|peer| (peer.node.to_string(), status.commit.0.saturating_sub(peer.matched.0) as f64));
    let peers = context.peers.list().into_iter().map(|peer| (peer.node.to_string(), f64::from(peer.connected)));
    let convicted = status.detail.as_deref().map_or(&[][..], Detail::convictions).len() as u64;
    let rows = [
        ("consensus.term", "", "The node's term or view.", gauge(status.term.0)),
        ("consensus.role", "", "1 for the node's role.", Value::Gauges("role", roles.into())),
        ("consensus.has_leader", "", "1 if the node knows a leader.", gauge(status.leader.is_some().into())),
        ("consensus.commit_index", "", "The highest index known to be committed.", gauge(status.commit.0)),
        ("consensus.applied_index", "", "The highest applied index.", gauge(status.applied.0)),
        ("consensus.durable_index", "", "The highest index on this node's disk.", gauge(status.durable.0)),
        ("consensus.voters", "", "Voting members.", gauge(now.members.voters.len() as u64)),
        ("consensus.elections", "", "Elections in which the node was a candidate.", counter(totals.elections)),
        ("consensus.view_changes", "", "Times the node learned of a new leader or primary.", counter(totals.leader_changes)),
        ("consensus.proposals.submitted", "", "Commands submitted to this node.", counter(totals.submitted)),
        ("consensus.proposals.committed", "", "Submitted commands that committed.", counter(totals.committed)),
        ("consensus.proposals.rejected", "", "Submitted commands that the node refused.", counter(totals.rejected)),
        ("consensus.proposals.pending", "", "Requests that wait for an answer.", gauge(now.pending)),
        ("consensus.reads", "", "Reads answered without a log entry.", counter(totals.reads)),
        ("consensus.commit.latency", "s", "Time from submission to commit.", Value::Latency(totals.latency, seconds(totals.latency_us))),
        ("consensus.commit.latency_mean", "s", "The mean of recent commit latencies.", Value::Gauge(recent.mean_s)),
        ("consensus.commit.latency_p99", "s", "The bucket bound that covers 99 % of recent commits.", Value::Gauge(recent.p99_s)),
        ("consensus.throughput", "", "Recent commits a second, of commands submitted here.", Value::Gauge(recent.per_second)),
        ("consensus.replication.lag_entries", "", "Committed entries that a follower lacks. Only a leader reports it.", Value::Gauges("peer", lags.collect())),
        ("consensus.peer.connected", "", "1 if the peer is connected.", Value::Gauges("peer", peers.collect())),
        ("consensus.rpc.failures", "", "Messages that the node could not send or decode.", counter(totals.messages_lost)),
        ("consensus.snapshots", "", "Snapshots made or received.", counter(totals.snapshots)),
        ("consensus.snapshot.index", "", "The index of the newest snapshot.", gauge(now.snapshot_index.0)),
        ("consensus.snapshot.size", "By", "The size of the newest snapshot's state.", gauge(now.snapshot_bytes)),
        ("consensus.byzantine.failures", "", "Messages dropped for a bad signature.", counter(totals.forged)),
        ("consensus.byzantine.convictions", "", "Replicas convicted of a lie.", gauge(convicted)),
        ("consensus.signature", "s", "Processor time spent on signing and verifying under a Byzantine protocol.", Value::Counter(signatures::time_spent().as_secs_f64())),
        ("consensus.protocol.switches", "", "Switches of the hybrid between its modes.", counter(totals.switches)),
        ("consensus.threat_level", "", "0 none, 1 low, 2 medium, 3 high, 4 critical.", gauge(threat(now) as u64)),
        ("consensus.disk.syncs", "", "Syncs of the log.", counter(disk.syncs)),
        ("consensus.disk.sync", "s", "Time spent in those syncs.", Value::Counter(seconds(disk.sync_micros))),
        ("consensus.disk.wait", "s", "The age of the oldest unfinished write.", Value::Gauge(now.disk_wait.as_secs_f64())),
        ("consensus.disk.free", "By", "Free space in the data folder's file system.", gauge(disk.free_bytes)),
        ("consensus.disk.log", "By", "The size of the log's files.", gauge(disk.log_bytes)),
        ("consensus.disk.snapshot", "By", "The size of the snapshot files.", gauge(disk.snapshot_bytes)),
        ("consensus.disk.format", "", "The disk format in use.", gauge(disk.format.into())),
    ];
    rows.into_iter().map(|(name, unit, help, value)| Metric { name, unit, help, value }).collect()
}

impl Metric {
    fn write(&self, text: &mut String) -> fmt::Result {
        let unit = match self.unit {
            "s" => "_seconds",
            "By" => "_bytes",
            _ => "",
        };
        let (kind, suffix) = match self.value {
            Value::Counter(_) => ("counter", "_total"),
            Value::Gauge(_) | Value::Gauges(..) => ("gauge", ""),
            Value::Latency(..) => ("histogram", ""),
        };
        let name = format!("{}{unit}{suffix}", self.name.replace('.', "_"));
        writeln!(text, "# HELP {name} {}\n# TYPE {name} {kind}", self.help)?;
        match &self.value {
            Value::Counter(value) | Value::Gauge(value) => writeln!(text, "{name} {value}"),
            Value::Gauges(label, values) => {
                values.iter().try_for_each(|(key, value)| writeln!(text, "{name}{{{label}=\"{key}\"}} {value}"))
            }
            Value::Latency(counts, sum) => {
                let bounds = LATENCY_BOUNDS_US.map(|bound| seconds(bound).to_string());
                let mut total = 0;
                for (count, bound) in counts.iter().zip(bounds.iter().map(String::as_str).chain(["+Inf"])) {
                    total += count;
                    writeln!(text, "{name}_bucket{{le=\"{bound}\"}} {total}")?;
                }
                writeln!(text, "{name}_sum {sum}\n{name}_count {total}")
            }
        }
    }
}

pub(super) fn seconds(micros: u64) -> f64 {
    micros as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_gauges_forget_what_precedes_their_window() {
        let start = Instant::now();
        let meter = Meter(Mutex::new([(); 2].map(|()| (start, Counters::default()))));
        let mut counters = Counters { latency_us: 1_000_000, ..Counters::default() };
        (counters.latency[0], counters.latency[3], counters.latency[12]) = (98, 1, 1);
        assert_eq!(meter.recent(start + WINDOW, &counters), Recent { mean_s: 0.01, p99_s: 0.001, per_second: 10.0 });
        (counters.latency[14], counters.latency_us) = (1, 9_000_000);
        assert_eq!(meter.recent(start + 2 * WINDOW, &counters), Recent { mean_s: 8.0, p99_s: 5.0, per_second: 0.1 });
        assert_eq!(meter.recent(start + 3 * WINDOW, &counters), Recent { mean_s: 0.0, p99_s: 0.0, per_second: 0.0 });
    }
}
