//! Exports spans and metrics to an OpenTelemetry collector over OTLP/HTTP with JSON encoding.
//!
//! Export is best effort, and batches are never retried. After a failure the exporter backs off and drops the spans
//! that exceed one batch, so a dead collector costs one connection attempt per backoff period. TLS to the collector is
//! not supported.

use std::convert::Infallible;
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
const MAX_BATCH: usize = 512;

/// Timeout for an export, and also the backoff after a failed one.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// OTLP enum values: cumulative temporality, the internal span kind, and the two span status codes.
const CUMULATIVE: u8 = 2;
const INTERNAL: u8 = 1;
const OK: u8 = 1;
const ERROR: u8 = 2;

struct Exporter<'a> {
    config: &'a NodeConfig,
    endpoint: &'a str,
    started_us: u64,
    /// Random hash key that makes trace and span IDs differ across nodes and restarts.
    ids: RandomState,
    spans_sent: u64,
}

/// Exports telemetry until the future is dropped; does nothing if no collector is configured. `spans` is `None` on
/// multi-group nodes.
pub(super) async fn export<S: Service>(api: &S, mut spans: Option<mpsc::Receiver<TraceSpan>>) -> Infallible {
    let Some(endpoint) = &api.config.telemetry.otlp_endpoint else { return std::future::pending().await };
    let (started_us, ids) = (unix_now_us(), RandomState::new());
    let mut exporter = Exporter { config: &api.config, endpoint, started_us, ids, spans_sent: 0 };
    let (mut failing, mut round) = (false, 0);
    loop {
        tokio::time::sleep(if failing { EXPORT_TIMEOUT } else { SPAN_INTERVAL }).await;
        let waiting = spans.as_ref().map_or(0, mpsc::Receiver::len);
        let mut batch: Vec<_> = (0..waiting).map_while(|_| spans.as_mut()?.try_recv().ok()).collect();
        batch.truncate(MAX_BATCH);
        let metrics = if failing || round % BATCHES_PER_METRICS == 0 { S::measure(api).await.ok() } else { None };
        let sent = tokio::time::timeout(EXPORT_TIMEOUT, exporter.send(&batch, metrics));
        let error = sent.await.unwrap_or_else(|_| Err("the request timed out".into())).err();
        match &error {
            Some(error) if !failing => tracing::warn!(error, "OTLP export failed; dropping telemetry"),
            None if failing => tracing::info!("OTLP export recovered"),
            Some(_) | None => {}
        }
        (failing, round) = (error.is_some(), round + 1);
    }
}

impl Exporter<'_> {
    async fn send(&mut self, spans: &[TraceSpan], metrics: Option<Vec<Metric>>) -> Result<(), String> {
        let (resource, scope) =
            (self.resource(), json!({ "name": "quorumscope", "version": env!("CARGO_PKG_VERSION") }));
        if !spans.is_empty() {
            let spans: Vec<_> = spans.iter().map(|span| self.span(span)).collect();
            let scopes = json!([{ "scope": scope, "spans": spans }]);
            let body = json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": scopes }] });
            self.post("/v1/traces", &body).await?;
        }
        if let Some(mut metrics) = metrics {
            let times = (self.started_us, unix_now_us());
            metrics.sort_by_key(|row| (row.name, row.unit));
            let series = metrics.chunk_by(|one, other| (one.name, one.unit) == (other.name, other.unit));
            let metrics: Vec<_> = series.filter_map(|groups| metric(groups, times)).collect();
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
            text("service.name", "quorumscope"),
            text("service.namespace", &format!("{:016x}", config.cluster.id)),
            text("service.instance.id", &config.node.id.to_string()),
            text("consensus.protocol", config.cluster.protocol.name()),
        ] })
    }

    fn span(&mut self, span: &TraceSpan) -> Json {
        self.spans_sent += 1;
        // OTLP forbids all-zero IDs.
        let id = |kind: u8, number: u64| format!("{:016x}", self.ids.hash_one((kind, number)).max(1));
        let root = id(0, span.trace);
        let (own, parent) = if span.is_root { (root, String::new()) } else { (id(1, self.spans_sent), root) };
        let number = |(key, value): &(&str, u64)| json!({ "key": key, "value": { "intValue": i64::try_from(*value).unwrap_or(i64::MAX).to_string() } });
        json!({
            "traceId": id(2, span.trace) + &id(3, span.trace),
            "spanId": own,
            "parentSpanId": parent,
            "name": span.name,
            "kind": INTERNAL,
            "startTimeUnixNano": nanos(span.unix_us.0),
            "endTimeUnixNano": nanos(span.unix_us.1),
            "attributes": span.attributes.iter().map(number).collect::<Vec<_>>(),
            "status": { "code": if span.ok { OK } else { ERROR } },
        })
    }
}

async fn post(connection: &mut Connection, path: &str, body: &Json) -> Result<(), String> {
    let request = Request::post(path).header(CONTENT_TYPE, "application/json");
    let response =
        connection.send(request, body.to_string().into(), 64 << 10).await.map_err(|error| error.to_string())?;
    if response.status().is_success() { Ok(()) } else { Err(format!("{path} returned {}", response.status())) }
}

/// Encodes one metric with the data points of all groups that report it.
fn metric(groups: &[Metric], times: (u64, u64)) -> Option<Json> {
    let (first, points) = (groups.first()?, Vec::from_iter(groups.iter().flat_map(|group| points(group, times))));
    let (kind, data) = match first.value {
        Value::Counter(_) | Value::Counters(..) => {
            ("sum", json!({ "aggregationTemporality": CUMULATIVE, "isMonotonic": true, "dataPoints": points }))
        }
        Value::Gauge(_) | Value::Gauges(..) => ("gauge", json!({ "dataPoints": points })),
        Value::Latency(..) => ("histogram", json!({ "aggregationTemporality": CUMULATIVE, "dataPoints": points })),
    };
    Some(json!({ "name": first.name, "description": first.help, "unit": first.unit, kind: data }))
}

fn points(metric: &Metric, (start_us, now_us): (u64, u64)) -> Vec<Json> {
    let point = |label: Option<Json>, mut point: Json| {
        point["attributes"] = metric.group.iter().map(|group| text("group", group)).chain(label).collect();
        point["startTimeUnixNano"] = nanos(start_us).into();
        point["timeUnixNano"] = nanos(now_us).into();
        point
    };
    match &metric.value {
        Value::Counter(value) | Value::Gauge(value) => vec![point(None, json!({ "asDouble": value }))],
        Value::Counters(label, values) | Value::Gauges(label, values) => {
            values.iter().map(|(key, value)| point(Some(text(label, key)), json!({ "asDouble": value }))).collect()
        }
        Value::Latency(counts, sum) => {
            let histogram = json!({
                "count": counts.iter().sum::<u64>().to_string(),
                "sum": sum,
                "bucketCounts": counts.map(|count| count.to_string()),
                "explicitBounds": LATENCY_BOUNDS_US.map(seconds),
            });
            vec![point(None, histogram)]
        }
    }
}

fn text(key: &str, value: &str) -> Json {
    json!({ "key": key, "value": { "stringValue": value } })
}

/// Converts microseconds to nanoseconds, as a string because OTLP/JSON encodes 64-bit integers that way.
fn nanos(micros: u64) -> String {
    micros.saturating_mul(1_000).to_string()
}
