//! HTTP request pipeline shared by all kinds of node.
//!
//! [`Api`] provides authentication, limits, health checks, metrics, fault injection and the OTLP exporter. Each service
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
use super::connections::{self, Activity, Service};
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
pub(super) enum CommonRoute {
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
pub(super) trait Routes: Sized + Send + Sync + 'static {
    type Route: Copy + Send + Sync + 'static;

    /// Name of this kind of cluster, for error messages.
    const CLUSTER_KIND: &str;

    /// The route table, most frequent operations first. A test checks it against [`Self::document`].
    const OPERATIONS: &[Endpoint<Self::Route>];

    /// Returns the service's OpenAPI specification.
    fn document() -> &'static str;

    /// Runs the handler for a matched route. `found` holds the route and the path parameter.
    async fn dispatch(
        api: &Arc<Api<Self>>,
        activity: &Activity,
        found: (Self::Route, &str),
        head: &Parts,
        body: Incoming,
    ) -> Result<Response, Problem>;

    /// Returns the current state of each of the node's replicas.
    async fn readings(api: &Api<Self>) -> Result<Vec<ReplicaReading>, Problem>;

    /// Returns the readings for `/raft/status`. The first one represents the node.
    async fn status_readings(api: &Api<Self>) -> Result<Vec<ReplicaReading>, Problem> {
        Self::readings(api).await
    }

    async fn checks(api: &Api<Self>) -> Result<Checks, Problem> {
        Ok(Checks::of(&api.config.replica(), &api.peers, &Self::readings(api).await?))
    }

    async fn measure(api: &Api<Self>) -> Result<Vec<Metric>, Problem>;

    /// Returns the disks that injected faults apply to.
    async fn disks(api: &Api<Self>) -> Result<Vec<Disk>, Problem> {
        Ok(Self::readings(api).await?.into_iter().map(|reading| reading.disk).collect())
    }
}

/// State shared by all requests. Dereferences to the service `S`.
pub(super) struct Api<S> {
    pub(super) config: Arc<NodeConfig>,
    pub(super) peers: Peers,
    pub(super) limits: Limits,
    pub(super) tokens: auth::TokenCache,
    pub(super) bodies: Budget,
    pub(super) unverified: Budget,
    pub(super) streams: Streams,
    pub(super) backups: Arc<Semaphore>,
    pub(super) metrics: Metrics,
    service: S,
}

impl<S> Deref for Api<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.service
    }
}

impl<S: Routes> Api<S> {
    pub(super) fn new(config: Arc<NodeConfig>, peers: Peers, limits: Limits, service: S) -> Self {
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
            service,
        }
    }

    /// Serves requests and exports telemetry. Dropping the future closes all connections. The future completes only if
    /// the TLS certificate is unusable.
    pub(super) async fn serve(
        self,
        listener: TcpListener,
        wrap: fn(Arc<Self>) -> Service,
        spans: Option<mpsc::Receiver<TraceSpan>>,
    ) -> io::Error {
        let tls = match self.config.api_acceptor() {
            Ok(tls) => tls,
            Err(error) => return io::Error::other(error),
        };
        let api = Arc::new(self);
        tokio::select! {
            never = connections::accept(listener, tls, wrap(api.clone()), api.limits) => match never {},
            never = otlp::export(&api, spans) => match never {},
        }
    }

    pub(super) async fn handle(self: &Arc<Self>, activity: &Activity, request: Request<Incoming>) -> Response {
        let (mut head, body) = request.into_parts();
        // Handle HEAD as GET; hyper omits the response body.
        if head.method == Method::HEAD {
            head.method = Method::GET;
        }
        let response = self.route(activity, &head, body).await;
        response.unwrap_or_else(|problem| self.metrics.reject(problem, &self.peers, &head.uri))
    }

    /// Rarely used paths are boxed to keep the future small for puts and gets.
    async fn route(
        self: &Arc<Self>,
        activity: &Activity,
        head: &Parts,
        mut body: Incoming,
    ) -> Result<Response, Problem> {
        let path = head.uri.path();
        if let Some((found, id)) = endpoint::find(S::OPERATIONS, &head.method, path) {
            self.admit(found.declared(), head, &mut body).await?;
            return S::dispatch(self, activity, (found.route, id), head, body).await;
        }
        let (found, _) = endpoint::find(COMMON, &head.method, path).ok_or_else(|| fallback::no_route::<S>(path))?;
        self.admit(found.declared(), head, &mut body).await?;
        Box::pin(self.common(activity, found.route, head, body)).await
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

    async fn common(
        &self,
        activity: &Activity,
        route: CommonRoute,
        head: &Parts,
        body: Incoming,
    ) -> Result<Response, Problem> {
        match route {
            CommonRoute::Status => Ok(status::raft_status(&self.config, &self.peers, &S::status_readings(self).await?)),
            CommonRoute::Health => Ok(health::health_response(S::checks(self).await.ok())),
            CommonRoute::Ready => health::ready_response(S::checks(self).await?),
            CommonRoute::Metrics => Ok(self.metrics.to_response(S::measure(self).await?)),
            CommonRoute::Document => Ok(body::full(body::JSON, Bytes::from_static(S::document().as_bytes()))),
            CommonRoute::Faults => {
                let by = self.authenticate(&head.headers).inspect(|_| activity.trust())?;
                auth::permit(&by, Operation::Admin, "")?;
                let faults = self.read_json(body, admin::FAULTS).await?;
                audit(&by, route, admin::inject(&self.config, &self.peers, &S::disks(self).await?, &faults))
            }
        }
    }

    /// Returns the configured request timeout, or the default.
    pub(super) fn timeout(&self) -> Duration {
        self.config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT)
    }
}

/// Writes an admin request and its outcome to the log, for auditing.
pub(super) fn audit<T>(by: &Capability, route: impl Debug, response: Result<T, Problem>) -> Result<T, Problem> {
    let outcome = response.as_ref().map_or_else(Problem::code, |_| "done");
    tracing::info!(subject = by.subject, request = ?route, outcome, "handled an admin request");
    response
}
