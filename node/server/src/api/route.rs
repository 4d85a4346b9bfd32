//! Route table and request dispatch for a key-value node.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::http::request::Parts;

use super::body::Response;
use super::connections::Activity;
use super::endpoint::{Endpoint, op};
pub(super) use super::endpoint::{header, parameter};
use super::keys::{self, Request};
use super::pipeline::Routes;
use super::problem::Problem;
use super::{KvService, spec};
use quorumscope_node::runtime::metrics::Metric;
use quorumscope_node::runtime::observed::ReplicaReading;

#[derive(Clone, Copy, Debug)]
pub(super) enum Route {
    Keys(Request),
    Propose,
    OpenSession,
    CloseSession,
    Time,
    Commits,
    BftStatus,
    SignedRequests,
    Admin(Admin),
}

/// Routes that require the `admin` permission.
#[derive(Clone, Copy, Debug)]
pub(super) enum Admin {
    Members,
    Transfer,
    Snapshot,
    Backup,
    Format,
}

const KV: &str = "/kv/{key}";

const fn keys(request: Request, path: &'static str) -> Endpoint<Route> {
    request.at(path, Route::Keys(request))
}

const OPERATIONS: &[Endpoint<Route>] = &[
    keys(Request::Set, KV),
    keys(Request::Get, KV),
    keys(Request::Delete, KV),
    keys(Request::Renew, KV),
    keys(Request::List, "/kv"),
    keys(Request::Watch, "/watch"),
    op("POST", "/bft/requests", Route::SignedRequests).body(),
    op("POST", "/raft/propose", Route::Propose)
        .headers(&["session", "request-number", "acknowledged", "signed-by"])
        .body(),
    op("POST", "/sessions", Route::OpenSession).query(&["one_off_ms"]).headers(&["signed-by", "signed-at"]),
    op("DELETE", "/sessions/{id}", Route::CloseSession),
    op("GET", "/time", Route::Time),
    op("GET", "/raft/commits", Route::Commits).query(&["after"]).headers(&["last-event-id"]),
    op("GET", "/bft/status", Route::BftStatus),
    op("POST", "/raft/members", Route::Admin(Admin::Members)).body(),
    op("POST", "/raft/transfer", Route::Admin(Admin::Transfer)).body(),
    op("POST", "/raft/snapshot", Route::Admin(Admin::Snapshot)),
    op("GET", "/raft/backup", Route::Admin(Admin::Backup)),
    op("POST", "/raft/format", Route::Admin(Admin::Format)).body(),
];

impl Routes for KvService {
    type Route = Route;

    const CLUSTER_KIND: &str = "an ordinary cluster";
    const OPERATIONS: &[Endpoint<Route>] = OPERATIONS;

    fn document() -> &'static str {
        &spec::DOCUMENT
    }

    /// Rarely used handlers are boxed to keep the future small for puts and gets.
    async fn dispatch(
        self: &Arc<Self>,
        activity: &Activity,
        (route, id): (Route, &str),
        head: &Parts,
        body: Incoming,
    ) -> Result<Response, Problem> {
        let capability = || self.authenticate(&head.headers).inspect(|_| activity.trust());
        match route {
            Route::Keys(request) => keys::dispatch(self, (request, (), id), &capability()?, head, body).await,
            Route::Propose => Box::pin(self.propose(activity, head, body)).await,
            Route::OpenSession => Box::pin(self.open_session(activity, head)).await,
            Route::CloseSession => Box::pin(self.close_session(&*capability()?, id)).await,
            Route::Time => Ok(self.time()),
            Route::Commits => Box::pin(self.commits(capability()?, head)).await,
            Route::SignedRequests => Box::pin(self.signed_requests(activity, body)).await,
            Route::BftStatus => Box::pin(self.bft_status()).await,
            Route::Admin(route) => Box::pin(self.administer(&*capability()?, route, body)).await,
        }
    }

    async fn readings(&self) -> Result<Vec<ReplicaReading>, Problem> {
        Ok(vec![self.context.reading(self.observe().await?)])
    }

    async fn measure(&self) -> Result<Vec<Metric>, Problem> {
        let reading = self.context.reading(self.observe().await?);
        Ok(self.metrics.meter.read(&self.peers, reading))
    }
}
