//! The `/metrics` endpoint and the counters of error responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use axum::extract::State;
use hyper::Uri;
use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;

use super::body::{self, Response};
use super::problem::Problem;
use super::service::Service;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::metrics::{self, Meter, Metric, Value};

/// HTTP error statuses that are counted. Each series exists from startup, so that Prometheus sees its first increment.
const COUNTED_STATUSES: [u16; 14] = [400, 401, 403, 404, 405, 408, 409, 410, 412, 413, 422, 429, 503, 504];

pub struct Metrics {
    pub meter: Meter,
    errors: [AtomicU64; COUNTED_STATUSES.len()],
}

impl Metrics {
    pub(super) fn new() -> Self {
        Self { meter: Meter::default(), errors: Default::default() }
    }

    /// Converts a `Problem` to a response and counts the error. Redirects and failed `/ready` probes are not counted.
    pub(super) fn count_and_render(&self, problem: Problem, peers: &Peers, target: &Uri) -> Response {
        let response = problem.render(peers, target);
        if target.path() != "/ready"
            && let Some(index) = COUNTED_STATUSES.iter().position(|status| response.status() == *status)
        {
            self.errors[index].fetch_add(1, Relaxed);
        }
        response
    }

    /// Builds the response to `GET /metrics` from `node_metrics` plus the error counters.
    fn to_response(&self, mut node_metrics: Vec<Metric>) -> Response {
        let mut counts = Vec::new();
        for (status, count) in COUNTED_STATUSES.iter().zip(&self.errors) {
            counts.push((status.to_string(), count.load(Relaxed) as f64));
        }
        let errors = Value::Counters("status", counts);
        node_metrics.extend(Metric::from_rows(
            None,
            [("consensus.api.errors", "", "Error responses from the REST API.", errors)],
        ));
        body::full(CONTENT_TYPE, metrics::prometheus(node_metrics).into())
    }
}

pub(super) async fn metrics<S: Service>(State(api): State<Arc<S>>) -> Result<Response, Problem> {
    let node_metrics = api.collect_metrics().await?;
    Ok(api.metrics.to_response(node_metrics))
}
