//! HTTP request pipeline shared by all kinds of node.
//!
//! This module provides authentication, limits, health checks, metrics, fault injection and the OTLP exporter. Each service
//! adds its own operations by implementing [`Routes`]. A request reaches a handler only if the operation supports all
//! of its parameters and headers; see `endpoint`.

use std::fmt::Debug;
use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::http::request::Parts;
use hyper::{Method, Request};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc};

use super::body::{self, Budget, Response};
use super::connections::{self, Activity};
use super::endpoint::{self, Endpoint, op};
use super::health;
use super::metrics::Metrics;
use super::problem::Problem;
use super::streams::Streams;
use super::{Limits, admin, auth, fallback, otlp, status};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::health::Checks;
use quorumscope_node::runtime::metrics::Metric;
use quorumscope_node::runtime::observed::{ReplicaReading, TraceSpan};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::setup::token::{Capability, Operation};
use quorumscope_node::storage::disk::Disk;

/// Default request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Routes served by every kind of node.
#[derive(Clone, Copy, Debug)]
pub enum CommonRoute {
    Status,
    Health,
    Ready,
    Metrics,
    Document,
    Faults,
}

pub(super) const COMMON: &[Endpoint<CommonRoute>] = &[
    op("GET", "/raft/status", CommonRoute::Status),
    op("GET", "/health", CommonRoute::Health),
    op("GET", "/ready", CommonRoute::Ready),
    op("GET", "/metrics", CommonRoute::Metrics),
    op("GET", "/openapi.json", CommonRoute::Document),
    op("PUT", "/faults", CommonRoute::Faults).body(),
];

/// The part of the API that is specific to one kind of cluster.
pub trait Routes: Deref<Target = ApiState> + Sized + Send + Sync + 'static {
    type Route: Copy + Send + Sync + 'static;

    /// Name of this kind of cluster, for error messages.
    const CLUSTER_KIND: &str;

    /// The route table, most frequent operations first. A test checks it against [`Self::document`].
    const OPERATIONS: &[Endpoint<Self::Route>];

    /// Returns the service's OpenAPI specification.
    fn document() -> &'static str;

    /// Runs the handler for a matched route. `found` holds the route and the path parameter.
    fn dispatch(
        self: &Arc<Self>,
        activity: &Activity,
        found: (Self::Route, &str),
        head: &Parts,
        body: Incoming,
    ) -> impl Future<Output = Result<Response, Problem>> + Send;

    /// Returns the current state of each of the node's replicas.
    fn readings(&self) -> impl Future<Output = Result<Vec<ReplicaReading>, Problem>> + Send;

    /// Returns the readings for `/raft/status`. The first one represents the node.
    fn status_readings(&self) -> impl Future<Output = Result<Vec<ReplicaReading>, Problem>> + Send {
        async { self.readings().await }
    }

    fn checks(&self) -> impl Future<Output = Result<Checks, Problem>> + Send {
        async { Ok(Checks::of(&self.config.replica(), &self.peers, &self.readings().await?)) }
    }

    fn measure(&self) -> impl Future<Output = Result<Vec<Metric>, Problem>> + Send;

    /// Returns the disks that injected faults apply to.
    fn disks(&self) -> impl Future<Output = Result<Vec<Disk>, Problem>> + Send {
        async { Ok(self.readings().await?.into_iter().map(|reading| reading.disk).collect()) }
    }
}

/// State shared by all requests. Each service dereferences to it.
pub struct ApiState {
    pub config: Arc<NodeConfig>,
    pub peers: Peers,
    pub limits: Limits,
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
            streams: Streams::new(limits.streams, limits.subject_streams),
            backups: Arc::new(Semaphore::new(1)),
            metrics: Metrics::new(),
        }
    }

    /// Validates the request against the operation's declaration. An operation that takes no body also accepts `{}`.
    async fn admit(&self, found: Endpoint<()>, head: &Parts, body: &mut Incoming) -> Result<(), Problem> {
        found.validate(head)?;
        if found.has_body || body.is_end_stream() {
            return Ok(());
        }
        match Box::pin(self.unverified.read(body, b"{}\r\n".len(), self.limits.stall)).await {
            Ok((bytes, _)) if matches!(bytes.trim_ascii(), b"" | b"{}") => Ok(()),
            _ => Err(Problem::malformed(format!(
                "{} {} does not accept a request body; omit it",
                found.method, found.path
            ))),
        }
    }

    /// Returns the configured request timeout, or the default.
    pub fn timeout(&self) -> Duration {
        self.config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT)
    }
}

/// Serves requests and exports telemetry. Dropping the future closes all connections. The future completes only if
/// the TLS certificate is unusable.
pub async fn serve<S: Routes>(
    service: S,
    listener: TcpListener,
    spans: Option<mpsc::Receiver<TraceSpan>>,
) -> io::Error {
    let tls = match service.config.api_acceptor() {
        Ok(tls) => tls,
        Err(error) => return io::Error::other(error),
    };
    let api = Arc::new(service);
    tokio::select! {
        never = connections::accept(listener, tls, api.clone(), api.limits) => match never {},
        never = otlp::export(&*api, spans) => match never {},
    }
}

pub(super) async fn handle<S: Routes>(api: &Arc<S>, activity: &Activity, request: Request<Incoming>) -> Response {
    let (mut head, body) = request.into_parts();
    // Handle HEAD as GET; hyper omits the response body.
    if head.method == Method::HEAD {
        head.method = Method::GET;
    }
    let response = route(api, activity, &head, body).await;
    response.unwrap_or_else(|problem| api.metrics.reject(problem, &api.peers, &head.uri))
}

/// Rarely used paths are boxed to keep the future small for puts and gets.
async fn route<S: Routes>(
    api: &Arc<S>,
    activity: &Activity,
    head: &Parts,
    mut body: Incoming,
) -> Result<Response, Problem> {
    let path = head.uri.path();
    if let Some((found, id)) = endpoint::find(S::OPERATIONS, &head.method, path) {
        api.admit(found.declared(), head, &mut body).await?;
        return S::dispatch(api, activity, (found.route, id), head, body).await;
    }
    let (found, _) = endpoint::find(COMMON, &head.method, path).ok_or_else(|| fallback::no_route::<S>(path))?;
    api.admit(found.declared(), head, &mut body).await?;
    Box::pin(common(&**api, activity, found.route, head, body)).await
}

async fn common<S: Routes>(
    api: &S,
    activity: &Activity,
    route: CommonRoute,
    head: &Parts,
    body: Incoming,
) -> Result<Response, Problem> {
    match route {
        CommonRoute::Status => Ok(status::raft_status(&api.config, &api.peers, &S::status_readings(api).await?)),
        CommonRoute::Health => Ok(health::health_response(S::checks(api).await.ok())),
        CommonRoute::Ready => health::ready_response(S::checks(api).await?),
        CommonRoute::Metrics => Ok(api.metrics.to_response(S::measure(api).await?)),
        CommonRoute::Document => Ok(body::full(body::JSON, Bytes::from_static(S::document().as_bytes()))),
        CommonRoute::Faults => {
            let by = api.authenticate(&head.headers).inspect(|_| activity.trust())?;
            auth::permit(&by, Operation::Admin, "")?;
            let faults = api.read_json(body, admin::FAULTS).await?;
            audit(&by, route, admin::inject(&api.config, &api.peers, &S::disks(api).await?, &faults))
        }
    }
}

/// Writes an admin request and its outcome to the log, for auditing.
pub fn audit<T>(by: &Capability, route: impl Debug, response: Result<T, Problem>) -> Result<T, Problem> {
    let outcome = response.as_ref().map_or_else(Problem::code, |_| "done");
    tracing::info!(subject = by.subject, request = ?route, outcome, "handled an admin request");
    response
}
