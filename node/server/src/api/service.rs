//! The interface between the REST server and each kind of node.
//!
//! A [`Service`] lists its own operations, and supplies the data for those that every node has: status, health checks,
//! metrics and fault injection. [`serve`] runs the server and the OTLP exporter.

use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc};

use super::body::{self, Budget, Response};
use super::endpoint::Endpoint;
use super::metrics::{self, Metrics};
use super::problem::Problem;
use super::router::ApiRouter;
use super::streams::Streams;
use super::{Limits, admin, auth, connections, health, otlp, spec, status};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::health::Checks;
use quorumscope_node::runtime::metrics::Metric;
use quorumscope_node::runtime::observed::{ReplicaReading, TraceSpan};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::storage::disk::Disk;

/// Default request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The part of the API that is specific to one kind of cluster.
pub trait Service: Deref<Target = ApiState> + Sized + Send + Sync + 'static {
    /// Name of this kind of cluster, for error messages.
    const CLUSTER_KIND: &str;

    /// Returns the operations of this kind of cluster.
    fn endpoints() -> Vec<Endpoint<Self>>;

    /// Returns the service's OpenAPI specification.
    fn document() -> &'static str;

    /// Returns the current state of each of the node's replicas.
    fn readings(&self) -> impl Future<Output = Result<Vec<ReplicaReading>, Problem>> + Send;

    /// Returns the readings for `/raft/status`. The first one represents the node.
    fn status_readings(&self) -> impl Future<Output = Result<Vec<ReplicaReading>, Problem>> + Send {
        async { self.readings().await }
    }

    fn checks(&self) -> impl Future<Output = Result<Checks, Problem>> + Send {
        async { Ok(Checks::run(&self.config.replica(), &self.peers, &self.readings().await?)) }
    }

    fn collect_metrics(&self) -> impl Future<Output = Result<Vec<Metric>, Problem>> + Send;

    /// Returns the disks that injected faults apply to.
    fn disks(&self) -> impl Future<Output = Result<Vec<Disk>, Problem>> + Send {
        async { Ok(self.readings().await?.into_iter().map(|reading| reading.disk).collect()) }
    }
}

/// State shared by all requests. Each service dereferences to it.
pub struct ApiState {
    pub config: Arc<NodeConfig>,
    pub peers: Peers,
    pub(super) limits: Limits,
    pub(super) tokens: auth::TokenCache,
    pub bodies: Budget,
    pub(super) unverified: Budget,
    pub(super) streams: Streams,
    pub backups: Arc<Semaphore>,
    pub metrics: Metrics,
}

impl ApiState {
    pub fn new(config: Arc<NodeConfig>, peers: Peers, limits: Limits) -> Self {
        Self {
            config,
            peers,
            limits,
            tokens: auth::TokenCache::default(),
            bodies: Budget::new(limits.body_bytes),
            unverified: Budget::new(limits.unverified_bytes),
            streams: Streams::new(limits.max_streams, limits.max_streams_per_subject),
            backups: Arc::new(Semaphore::new(1)),
            metrics: Metrics::new(),
        }
    }

    /// Returns the configured request timeout, or the default.
    pub fn timeout(&self) -> Duration {
        self.config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT)
    }
}

/// Serves requests and exports telemetry. Dropping the future closes all connections. The future completes only if
/// the TLS certificate is unusable.
pub async fn serve<S: Service>(
    service: S,
    listener: TcpListener,
    spans: Option<mpsc::Receiver<TraceSpan>>,
) -> io::Error {
    let tls = match service.config.api_acceptor() {
        Ok(tls) => tls,
        Err(error) => return io::Error::other(error),
    };
    let api = Arc::new(service);
    let router = Arc::new(ApiRouter::new(api.clone()));
    tokio::select! {
        never = connections::accept(listener, tls, router, api.limits) => match never {},
        never = otlp::export(&*api, spans) => match never {},
    }
}

/// Returns the operations of the service `S`, followed by those of every service.
pub fn all_endpoints<S: Service>() -> Vec<Endpoint<S>> {
    let mut endpoints = S::endpoints();
    endpoints.extend([
        Endpoint::get("/raft/status", status::raft_status::<S>, spec::raft_status),
        Endpoint::get("/health", health::health::<S>, spec::health),
        Endpoint::get("/ready", health::ready::<S>, spec::ready),
        Endpoint::get("/metrics", metrics::metrics::<S>, spec::metrics),
        Endpoint::get("/openapi.json", document::<S>, spec::document),
        Endpoint::put("/faults", admin::set_faults::<S>, spec::set_faults).body(),
    ]);
    endpoints
}

async fn document<S: Service>() -> Response {
    body::full(body::JSON, Bytes::from_static(S::document().as_bytes()))
}
