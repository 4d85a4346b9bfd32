//! Exports spans and metrics to an OpenTelemetry collector over OTLP/HTTP with JSON encoding.
//!
//! Export is best effort, and batches are never retried. After a failure the exporter backs off and drops the spans
//! that exceed one batch, so a dead collector costs one connection attempt per backoff period. TLS to the collector is
//! not supported.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use hyper::Request;
use hyper::header::CONTENT_TYPE;
use serde_json::{Value as Json, json};
use tokio::sync::mpsc;

use super::client::Connection;
use super::service::Service;
use quorumscope_node::os::clock::unix_now_us;
use quorumscope_node::runtime::metrics::{Metric, Value, seconds};
use quorumscope_node::runtime::observed::{LATENCY_BOUNDS_US, TraceSpan};
use quorumscope_node::setup::config::NodeConfig;

/// Interval between span batches.
const SPAN_INTERVAL: Duration = Duration::from_millis(500);

/// Metrics are exported once per this many span batches.
const BATCHES_PER_METRICS: u64 = 20;

/// Maximum number of spans per batch. Excess spans are dropped, because encoding runs on the event loop's thread.
const MAX_BATCH_SPANS: usize = 512;

/// Timeout for an export, and also the backoff after a failed one.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// OTLP enum values: cumulative temporality, the internal span kind, and the two span status codes.
const CUMULATIVE: u8 = 2;
const INTERNAL: u8 = 1;
const STATUS_OK: u8 = 1;
const STATUS_ERROR: u8 = 2;

/// Hash inputs that make the IDs of one trace differ from each other.
const ROOT_SPAN_ID: u8 = 0;
const CHILD_SPAN_ID: u8 = 1;
const TRACE_ID_HIGH: u8 = 2;
const TRACE_ID_LOW: u8 = 3;

/// Maximum size of a collector's response.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The period that cumulative metrics cover, in Unix microseconds.
#[derive(Clone, Copy)]
struct Interval {
    start_us: u64,
    end_us: u64,
}

struct Exporter<'a> {
    config: &'a NodeConfig,
    endpoint: &'a str,
    started_us: u64,
    /// Random hash key that makes trace and span IDs differ across nodes and restarts.
    id_hasher: RandomState,
    spans_sent: u64,
}

/// Exports telemetry until the future is dropped; does nothing if no collector is configured. `spans` is `None` on
/// multi-group nodes.
pub(super) async fn export<S: Service>(api: &S, mut spans: Option<mpsc::Receiver<TraceSpan>>) -> ! {
    let Some(endpoint) = &api.config.server.telemetry.otlp_endpoint else { std::future::pending::<!>().await };
    let started_us = unix_now_us();
    let id_hasher = RandomState::new();
    let mut exporter = Exporter { config: &api.config, endpoint, started_us, id_hasher, spans_sent: 0 };
    let mut is_failing = false;
    let mut round = 0;
    loop {
        tokio::time::sleep(if is_failing { EXPORT_TIMEOUT } else { SPAN_INTERVAL }).await;
        let batch = spans.as_mut().map(take_batch).unwrap_or_default();
        let are_metrics_due = is_failing || round % BATCHES_PER_METRICS == 0;
        let metrics = if are_metrics_due { S::collect_metrics(api).await.ok() } else { None };

        let error = match tokio::time::timeout(EXPORT_TIMEOUT, exporter.send(&batch, metrics)).await {
            Ok(result) => result.err(),
            Err(_) => Some("the request timed out".to_owned()),
        };
        match &error {
            Some(error) if !is_failing => tracing::warn!(error, "OTLP export failed; dropping telemetry"),
            None if is_failing => tracing::info!("OTLP export recovered"),
            Some(_) | None => {}
        }
        is_failing = error.is_some();
        round += 1;
    }
}

/// Removes the queued spans, and returns as many as fit in a batch.
fn take_batch(spans: &mut mpsc::Receiver<TraceSpan>) -> Vec<TraceSpan> {
    let mut batch = Vec::new();
    for _ in 0..spans.len() {
        let Ok(span) = spans.try_recv() else { break };
        batch.push(span);
    }
    batch.truncate(MAX_BATCH_SPANS);
    batch
}

impl Exporter<'_> {
    async fn send(&mut self, spans: &[TraceSpan], metrics: Option<Vec<Metric>>) -> Result<(), String> {
        let resource = self.resource();
        let scope = json!({ "name": "quorumscope", "version": env!("CARGO_PKG_VERSION") });
        if !spans.is_empty() {
            let spans: Vec<_> = spans.iter().map(|span| self.encode_span(span)).collect();
            let scopes = json!([{ "scope": scope, "spans": spans }]);
            let body = json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": scopes }] });
            self.post("/v1/traces", &body).await?;
        }
        if let Some(mut metrics) = metrics {
            let interval = Interval { start_us: self.started_us, end_us: unix_now_us() };
            metrics.sort_by_key(|row| (row.name, row.unit));
            let series = metrics.chunk_by(|left, right| (left.name, left.unit) == (right.name, right.unit));
            let metrics: Vec<_> = series.filter_map(|groups| encode_metric(groups, interval)).collect();
            let scopes = json!([{ "scope": scope, "metrics": metrics }]);
            let body = json!({ "resourceMetrics": [{ "resource": resource, "scopeMetrics": scopes }] });
            self.post("/v1/metrics", &body).await?;
        }
        Ok(())
    }

    /// Opens a new connection for each request, because some collectors close it after every response.
    async fn post(&self, path: &str, body: &Json) -> Result<(), String> {
        let mut connection = Connection::open(self.endpoint, None).await.map_err(|error| error.to_string())?;
        post(&mut connection, path, body).await
    }

    fn resource(&self) -> Json {
        let config = self.config;
        json!({ "attributes": [
            string_attribute("service.name", "quorumscope"),
            string_attribute("service.namespace", &format!("{:016x}", config.cluster.id)),
            string_attribute("service.instance.id", &config.node.id.to_string()),
            string_attribute("consensus.protocol", config.cluster.protocol.name()),
        ] })
    }

    fn encode_span(&mut self, span: &TraceSpan) -> Json {
        self.spans_sent += 1;
        // OTLP forbids all-zero IDs.
        let hashed_id = |kind: u8, number: u64| format!("{:016x}", self.id_hasher.hash_one((kind, number)).max(1));
        let root_id = hashed_id(ROOT_SPAN_ID, span.trace);
        let (span_id, parent_span_id) =
            if span.is_root { (root_id, String::new()) } else { (hashed_id(CHILD_SPAN_ID, self.spans_sent), root_id) };
        let trace_id = hashed_id(TRACE_ID_HIGH, span.trace) + &hashed_id(TRACE_ID_LOW, span.trace);

        let (start_us, end_us) = span.unix_us;
        let attributes: Vec<_> = span.attributes.iter().map(|(key, value)| integer_attribute(key, *value)).collect();
        json!({
            "traceId": trace_id,
            "spanId": span_id,
            "parentSpanId": parent_span_id,
            "name": span.name,
            "kind": INTERNAL,
            "startTimeUnixNano": micros_to_nanos(start_us),
            "endTimeUnixNano": micros_to_nanos(end_us),
            "attributes": attributes,
            "status": { "code": if span.ok { STATUS_OK } else { STATUS_ERROR } },
        })
    }
}

async fn post(connection: &mut Connection, path: &str, body: &Json) -> Result<(), String> {
    let request = Request::post(path).header(CONTENT_TYPE, "application/json");
    let response = connection
        .send(request, body.to_string().into(), MAX_RESPONSE_BYTES)
        .await
        .map_err(|error| error.to_string())?;
    if response.status().is_success() { Ok(()) } else { Err(format!("{path} returned {}", response.status())) }
}

/// Encodes one metric with the data points of all groups that report it.
fn encode_metric(groups: &[Metric], interval: Interval) -> Option<Json> {
    let first = groups.first()?;
    let points: Vec<_> = groups.iter().flat_map(|group| encode_points(group, interval)).collect();
    let (kind, data) = match first.value {
        Value::Counter(_) | Value::Counters(..) => {
            ("sum", json!({ "aggregationTemporality": CUMULATIVE, "isMonotonic": true, "dataPoints": points }))
        }
        Value::Gauge(_) | Value::Gauges(..) => ("gauge", json!({ "dataPoints": points })),
        Value::Latency(..) => ("histogram", json!({ "aggregationTemporality": CUMULATIVE, "dataPoints": points })),
    };
    Some(json!({ "name": first.name, "description": first.help, "unit": first.unit, kind: data }))
}

fn encode_points(metric: &Metric, interval: Interval) -> Vec<Json> {
    let data_point = |label: Option<Json>, mut point: Json| {
        point["attributes"] = metric.group.iter().map(|group| string_attribute("group", group)).chain(label).collect();
        point["startTimeUnixNano"] = micros_to_nanos(interval.start_us).into();
        point["timeUnixNano"] = micros_to_nanos(interval.end_us).into();
        point
    };
    match &metric.value {
        Value::Counter(value) | Value::Gauge(value) => vec![data_point(None, json!({ "asDouble": value }))],
        Value::Counters(label, values) | Value::Gauges(label, values) => values
            .iter()
            .map(|(key, value)| data_point(Some(string_attribute(label, key)), json!({ "asDouble": value })))
            .collect(),
        Value::Latency(counts, sum) => {
            let histogram = json!({
                "count": counts.iter().sum::<u64>().to_string(),
                "sum": sum,
                "bucketCounts": counts.map(|count| count.to_string()),
                "explicitBounds": LATENCY_BOUNDS_US.map(seconds),
            });
            vec![data_point(None, histogram)]
        }
    }
}

fn string_attribute(key: &str, value: &str) -> Json {
    json!({ "key": key, "value": { "stringValue": value } })
}

fn integer_attribute(key: &str, value: u64) -> Json {
    let value = i64::try_from(value).unwrap_or(i64::MAX);
    json!({ "key": key, "value": { "intValue": value.to_string() } })
}

/// Converts microseconds to nanoseconds, as a string because OTLP/JSON encodes 64-bit integers that way.
fn micros_to_nanos(micros: u64) -> String {
    micros.saturating_mul(1_000).to_string()
}
