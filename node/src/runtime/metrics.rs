//! Metric definitions and their Prometheus text encoding.
//!
//! Metrics are defined by their OpenTelemetry names. Prometheus names follow OpenTelemetry's translation rules: dots
//! become underscores, the unit is appended, and counters get a `_total` suffix. A multi-group node labels each
//! replica's metrics with `group`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};
use quorumscope_core::protocol::Role;
use quorumscope_core::record::SymptomKind;
use strum::VariantNames as _;

use crate::net::peers::{ClockReport, Peers};
use crate::os::lock;
use crate::runtime::observed::{Counters, LATENCY_BOUNDS_US, Observation, ReplicaReading};
use crate::runtime::signatures;

/// Minimum time window covered by the latency and throughput gauges.
const WINDOW: Duration = Duration::from_secs(10);

const ROLES: [Role; 6] =
    [Role::Follower, Role::PreCandidate, Role::Candidate, Role::Leader, Role::Learner, Role::Observer];

#[derive(Debug)]
pub struct Metric {
    pub name: &'static str,
    /// UCUM unit: `s`, `By`, or empty.
    pub unit: &'static str,
    pub help: &'static str,
    pub value: Value,
    pub group: Option<String>,
}

#[derive(Debug)]
pub enum Value {
    Counter(f64),
    Gauge(f64),
    /// A label name, and one counter per label value.
    Counters(&'static str, Vec<(String, f64)>),
    /// A label name, and one gauge per label value.
    Gauges(&'static str, Vec<(String, f64)>),
    /// A histogram: non-cumulative counts for the buckets in [`LATENCY_BOUNDS_US`], and the sum in seconds.
    Latency([u64; LATENCY_BOUNDS_US.len() + 1], f64),
}

/// A metric's name, unit, help and value.
pub type Row = (&'static str, &'static str, &'static str, Value);

/// A replica's counters at one point in time.
#[derive(Clone)]
struct Sample {
    time: Instant,
    counters: Counters,
}

/// The two most recent samples of a replica. The window starts at the older one.
struct Samples {
    older: Sample,
    newer: Sample,
}

/// Collects metrics. Keeps two earlier counter samples per group to compute the sliding-window gauges.
pub struct Meter {
    started: Instant,
    samples: Mutex<BTreeMap<Option<String>, Samples>>,
}

/// Commit latency and throughput over the recent window.
#[derive(Debug, PartialEq)]
struct RecentStats {
    mean_s: f64,
    p99_s: f64,
    per_second: f64,
}

impl Default for Meter {
    fn default() -> Self {
        Self { started: Instant::now(), samples: Mutex::default() }
    }
}

impl Meter {
    /// All metrics of a node with one group.
    pub fn single_group_metrics(&self, peers: &Peers, reading: ReplicaReading) -> Vec<Metric> {
        let mut metrics = Metric::from_rows(None, byzantine_rows(&reading.observation));
        metrics.extend(Metric::from_rows(None, symptom_rows(&reading.observation)));
        metrics.extend(self.common_metrics(peers, &[reading]));
        metrics
    }

    /// Returns the metrics common to all kinds of node.
    pub fn common_metrics(&self, peers: &Peers, readings: &[ReplicaReading]) -> Vec<Metric> {
        let clock_report = peers.clock_report();
        let connections = peers.list().into_iter().map(|peer| (peer.node.to_string(), f64::from(peer.connected)));
        let connections = Value::Gauges("peer", connections.collect());

        let mut metrics = Vec::new();
        for reading in readings {
            let recent = self.recent_stats(Instant::now(), reading.group.clone(), &reading.observation.counters);
            metrics.extend(Metric::from_rows(reading.group.as_deref(), replica_rows(reading, &recent)));
        }
        let connection_row = ("consensus.peer.connected", "", "1 if the peer is connected.", connections);
        metrics.extend(Metric::from_rows(None, [connection_row]));
        metrics.extend(Metric::from_rows(None, clock_rows(&clock_report)));
        metrics
    }

    fn recent_stats(&self, now: Instant, group: Option<String>, counters: &Counters) -> RecentStats {
        let mut groups = lock(&self.samples);
        let samples = groups.entry(group).or_insert_with(|| {
            let initial = Sample { time: self.started, counters: Counters::default() };
            Samples { older: initial.clone(), newer: initial }
        });
        if now.duration_since(samples.newer.time) >= WINDOW {
            samples.older = std::mem::replace(&mut samples.newer, Sample { time: now, counters: counters.clone() });
        }

        let baseline = &samples.older.counters;
        let counts: Vec<u64> =
            counters.latency.iter().zip(baseline.latency).map(|(new, old)| new.saturating_sub(old)).collect();
        let total: u64 = counts.iter().sum();
        if total == 0 {
            return RecentStats { mean_s: 0.0, p99_s: 0.0, per_second: 0.0 };
        }
        let window_s = now.duration_since(samples.older.time).as_secs_f64().max(0.001);
        RecentStats {
            mean_s: seconds(counters.latency_us.saturating_sub(baseline.latency_us)) / total as f64,
            p99_s: seconds(p99_bound_us(&counts, total)),
            per_second: total as f64 / window_s,
        }
    }
}

/// The lowest bucket bound that covers 99 % of the `total` latencies in `counts`, or else the highest bound.
fn p99_bound_us(counts: &[u64], total: u64) -> u64 {
    let mut covered = 0;
    for (count, bound_us) in counts.iter().zip(LATENCY_BOUNDS_US) {
        covered += *count;
        if covered * 100 >= total * 99 {
            return bound_us;
        }
    }
    LATENCY_BOUNDS_US[LATENCY_BOUNDS_US.len() - 1]
}

#[rustfmt::skip]
fn replica_rows(ReplicaReading { observation, disk, .. }: &ReplicaReading, recent: &RecentStats) -> Vec<Row> {
    let fullness = if disk.is_stalled() {
        2
    } else if disk.has_free_space() {
        0
    } else {
        1
    };
    let status = &observation.status;
    let totals = &observation.counters;
    let disk = disk.usage();
    let roles = ROLES.map(|role| (role.name().to_owned(), f64::from(role == status.role)));
    let lags = status.progress.iter().map(|peer| (peer.node.to_string(), status.commit.0.saturating_sub(peer.matched.0) as f64));
    vec![
        ("consensus.term", "", "The node's term or view.", gauge(status.term.within_instance().0)),
        ("consensus.role", "", "1 for the node's role.", Value::Gauges("role", roles.into())),
        ("consensus.has_leader", "", "1 if the node knows a leader.", gauge(status.leader.is_some().into())),
        ("consensus.commit_index", "", "The highest index known to be committed.", gauge(status.commit.0)),
        ("consensus.applied_index", "", "The highest applied index.", gauge(status.applied.0)),
        ("consensus.durable_index", "", "The highest index on this node's disk.", gauge(status.durable.0)),
        ("consensus.voters", "", "Voting members.", gauge(observation.members.voters.len() as u64)),
        ("consensus.elections", "", "Candidacies or view changes of the node.", counter(totals.elections)),
        ("consensus.view_changes", "", "Times the node learned of a new leader or primary.", counter(totals.leader_changes)),
        ("consensus.proposals.submitted", "", "Commands submitted to this node.", counter(totals.submitted)),
        ("consensus.proposals.committed", "", "Submitted commands that committed.", counter(totals.committed)),
        ("consensus.proposals.rejected", "", "Submitted commands that the node rejected.", counter(totals.rejected)),
        ("consensus.proposals.pending", "", "Requests waiting for a response.", gauge(observation.pending)),
        ("consensus.reads", "", "Reads served without a log entry.", counter(totals.reads)),
        ("consensus.commit.latency", "s", "Time from submission to commit.", latency(totals)),
        ("consensus.commit.latency_mean", "s", "The mean of recent commit latencies.", Value::Gauge(recent.mean_s)),
        ("consensus.commit.latency_p99", "s", "The bucket bound that covers 99 % of recent commits.", Value::Gauge(recent.p99_s)),
        ("consensus.throughput", "", "Recent commits per second, for commands submitted to this node.", Value::Gauge(recent.per_second)),
        ("consensus.replication.lag_entries", "", "Committed entries that a follower lacks. Only a leader reports it.", Value::Gauges("peer", lags.collect())),
        ("consensus.rpc.failures", "", "Messages that the node could not send or decode.", counter(totals.messages_lost)),
        ("consensus.snapshots", "", "Snapshots created or received.", counter(totals.snapshots)),
        ("consensus.snapshot.index", "", "The index of the newest snapshot.", gauge(observation.snapshot_index.0)),
        ("consensus.snapshot.size", "By", "The size of the newest snapshot's state.", gauge(observation.snapshot_bytes)),
        ("consensus.disk.syncs", "", "Syncs of the log.", counter(disk.syncs)),
        ("consensus.disk.sync", "s", "Time spent in those syncs.", Value::Counter(seconds(disk.sync_micros))),
        ("consensus.disk.wait", "s", "The age of the oldest unfinished write.", Value::Gauge(observation.disk_wait.as_secs_f64())),
        ("consensus.disk.free", "By", "Free space in the data directory's file system.", gauge(disk.free_bytes)),
        ("consensus.disk.room", "By", "Disk space that the node can still use before it rejects new data.", gauge(disk.available_bytes)),
        ("consensus.disk.full", "", "1 if the node rejects writes that add data, and 2 if a write is blocked on a full disk.", gauge(fullness)),
        ("consensus.disk.log", "By", "The size of the log's files.", gauge(disk.log_bytes)),
        ("consensus.disk.snapshot", "By", "The size of the snapshot files.", gauge(disk.snapshot_bytes)),
        ("consensus.disk.format", "", "The disk format in use.", gauge(disk.format.into())),
    ]
}

#[rustfmt::skip]
fn clock_rows(ClockReport { survey, jumps, .. }: &ClockReport) -> Vec<Row> {
    let skews = survey.iter().flat_map(|survey| &survey.skews_us).map(|(node, skew_us)| (node.to_string(), *skew_us as f64 / 1e6));
    let lead_us = survey.as_ref().map_or(0, |survey| survey.lead.0);
    vec![
        ("consensus.clock.skew", "s", "How far a node's wall clock is ahead of the majority's.", Value::Gauges("peer", skews.collect())),
        ("consensus.clock.jumps", "", "Jumps of this node's wall clock by more than a second.", counter(*jumps)),
        ("consensus.clock.lead", "s", "How far log time is ahead of the majority's wall clocks.", Value::Gauge(seconds(lead_us))),
    ]
}

#[rustfmt::skip]
fn symptom_rows(Observation { symptom_counts, ongoing_symptoms, stall, .. }: &Observation) -> Vec<Row> {
    let Some(counts) = symptom_counts else { return Vec::new() };
    let by_kind = |value: &dyn Fn(&str) -> u64| SymptomKind::VARIANTS.iter().map(|kind| ((*kind).into(), value(kind) as f64)).collect();
    let totals = by_kind(&|kind| counts.get(kind).copied().unwrap_or(0));
    let ongoing = by_kind(&|kind| ongoing_symptoms.iter().any(|ongoing| ongoing.name() == kind).into());
    let reason = stall.map_or("none", <&str>::from);
    vec![
        ("consensus.symptoms", "", "Symptoms that the node has observed.", Value::Counters("kind", totals)),
        ("consensus.symptom.ongoing", "", "1 while the node observes a symptom of this kind.", Value::Gauges("kind", ongoing)),
        ("consensus.stall", "", "1 for the reason why the node has not kept up for 5 s, or for `none`.", Value::Gauges("reason", vec![(reason.into(), 1.0)])),
    ]
}

#[rustfmt::skip]
fn byzantine_rows(observation: &Observation) -> Vec<Row> {
    let totals = &observation.counters;
    let convicted = observation.status.detail.as_deref().map_or(0, |detail| detail.convictions().len() as u64);
    vec![
        ("consensus.epoch", "", "Rises whenever the views of a Byzantine protocol restart from 0.", gauge(observation.status.term.instance())),
        ("consensus.byzantine.failures", "", "Messages dropped for a bad signature.", counter(totals.forged)),
        ("consensus.byzantine.convictions", "", "Replicas proven to be Byzantine.", gauge(convicted)),
        ("consensus.signature", "s", "Processor time spent on signing and verifying under a Byzantine protocol.", Value::Counter(signatures::signature_cpu_time().as_secs_f64())),
        ("consensus.protocol.switches", "", "Switches of the hybrid between its modes.", counter(totals.switches)),
        ("consensus.threat_level", "", "0 none, 1 low, 2 medium, 3 high, 4 critical.", gauge(observation.threat() as u64)),
    ]
}

/// Encodes metrics in the Prometheus text format 0.0.4.
pub fn prometheus(metrics: Vec<Metric>) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Scrape::new(metrics)));
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry).expect("writing to a String cannot fail");
    text
}

/// The metrics of one scrape, sorted so that all series of a metric share one `HELP` and `TYPE` header.
#[derive(Debug)]
pub(crate) struct Scrape(Vec<Metric>);

impl Scrape {
    pub(crate) fn new(mut metrics: Vec<Metric>) -> Self {
        metrics.sort_by_key(|metric| (metric.name, metric.unit));
        Self(metrics)
    }
}

impl Collector for Scrape {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        for family in self.0.chunk_by(|left, right| (left.name, left.unit) == (right.name, right.unit)) {
            let first = &family[0];
            let name = first.name.replace('.', "_");
            let unit = match first.unit {
                "s" => Some(Unit::Seconds),
                "By" => Some(Unit::Bytes),
                _ => None,
            };
            let mut encoder = encoder.encode_descriptor(&name, first.help, unit.as_ref(), first.kind())?;
            for metric in family {
                metric.encode(&mut encoder)?;
            }
        }
        Ok(())
    }
}

impl Metric {
    /// Converts rows to metrics labelled with `group`, or to node-wide metrics if `group` is `None`.
    pub fn from_rows(group: Option<&str>, rows: impl IntoIterator<Item = Row>) -> Vec<Self> {
        let metric = |(name, unit, help, value)| Self { name, unit, help, value, group: group.map(str::to_owned) };
        rows.into_iter().map(metric).collect()
    }

    fn kind(&self) -> MetricType {
        match self.value {
            Value::Counter(_) | Value::Counters(..) => MetricType::Counter,
            Value::Gauge(_) | Value::Gauges(..) => MetricType::Gauge,
            Value::Latency(..) => MetricType::Histogram,
        }
    }

    fn encode(&self, encoder: &mut MetricEncoder) -> fmt::Result {
        let group: Vec<_> = self.group.iter().map(|group| ("group", group.as_str())).collect();
        match &self.value {
            Value::Counter(value) | Value::Gauge(value) => self.encode_sample(encoder.encode_family(&group)?, *value),
            Value::Counters(label, values) | Value::Gauges(label, values) => {
                for (key, value) in values {
                    let labels = (group.as_slice(), [(*label, key.as_str())]);
                    self.encode_sample(encoder.encode_family(&labels)?, *value)?;
                }
                Ok(())
            }
            Value::Latency(counts, sum) => {
                // The OpenMetrics encoder does not add the `+Inf` bucket by itself.
                let bounds = LATENCY_BOUNDS_US.into_iter().map(seconds).chain([f64::INFINITY]);
                let buckets: Vec<_> = bounds.zip(*counts).collect();
                encoder.encode_family(&group)?.encode_histogram::<NoLabelSet>(*sum, counts.iter().sum(), &buckets, None)
            }
        }
    }

    /// Encodes a whole number as an integer, so that a script can compare an index or a count with `1`, not `1.0`.
    fn encode_sample(&self, mut series: MetricEncoder, value: f64) -> fmt::Result {
        let is_integer = value >= 0.0 && value.fract() == 0.0;
        match (self.kind() == MetricType::Counter, is_integer) {
            (true, true) => series.encode_counter::<NoLabelSet, _, u64>(&(value as u64), None),
            (true, false) => series.encode_counter::<NoLabelSet, _, u64>(&value, None),
            (false, true) => series.encode_gauge(&(value as u64)),
            (false, false) => series.encode_gauge(&value),
        }
    }
}

pub fn counter(count: u64) -> Value {
    Value::Counter(count as f64)
}

pub fn gauge(count: u64) -> Value {
    Value::Gauge(count as f64)
}

pub fn latency(totals: &Counters) -> Value {
    Value::Latency(totals.latency, seconds(totals.latency_us))
}

pub fn seconds(micros: u64) -> f64 {
    micros as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prometheus_groups_series_and_escapes_labels() {
        let rows = || {
            let lags = Value::Gauges("peer", vec![("n2".into(), -0.5)]);
            [("a.sync", "s", "Time.", counter(3)), ("a.lag", "", "Lag.", lags)]
        };
        let mut metrics = Metric::from_rows(None, rows());
        metrics.extend(Metric::from_rows(Some(r#"g"1"#), rows()));
        let expected = r#"# HELP a_lag Lag.
# TYPE a_lag gauge
a_lag{peer="n2"} -0.5
a_lag{group="g\"1",peer="n2"} -0.5
# HELP a_sync_seconds_total Time.
# TYPE a_sync_seconds_total counter
a_sync_seconds_total 3
a_sync_seconds_total{group="g\"1"} 3
"#;
        assert_eq!(prometheus(metrics), expected);
    }

    #[test]
    fn prometheus_histogram_buckets_are_cumulative() {
        let mut counts = [0; LATENCY_BOUNDS_US.len() + 1];
        counts[0] = 2;
        counts[LATENCY_BOUNDS_US.len()] = 1;
        let text = prometheus(Metric::from_rows(Some("g1"), [("a", "s", "Latency.", Value::Latency(counts, 7.5))]));
        assert!(text.contains(r#"a_seconds_bucket{group="g1",le="0.0001"} 2"#), "{text}");
        let expected_end = r#"a_seconds_bucket{group="g1",le="5"} 2
a_seconds_bucket{group="g1",le="+Inf"} 3
a_seconds_sum{group="g1"} 7.5
a_seconds_count{group="g1"} 3
"#;
        assert!(text.ends_with(expected_end), "{text}");
    }

    #[test]
    fn recent_gauges_exclude_samples_before_window() {
        let meter = Meter::default();
        let recent =
            |windows: u32, counters: &Counters| meter.recent_stats(meter.started + windows * WINDOW, None, counters);
        let mut counters = Counters { latency_us: 1_000_000, ..Counters::default() };
        counters.latency[0] = 98;
        counters.latency[3] = 1;
        counters.latency[12] = 1;
        assert_eq!(recent(1, &counters), RecentStats { mean_s: 0.01, p99_s: 0.001, per_second: 10.0 });

        // The second window has one slow commit, and the third has none.
        counters.latency[14] = 1;
        counters.latency_us = 9_000_000;
        assert_eq!(recent(2, &counters), RecentStats { mean_s: 8.0, p99_s: 5.0, per_second: 0.1 });
        assert_eq!(recent(3, &counters), RecentStats { mean_s: 0.0, p99_s: 0.0, per_second: 0.0 });
    }
}
