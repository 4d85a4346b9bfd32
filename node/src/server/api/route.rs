//! The operations of a key-value node, and their handlers.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::http::request::Parts;

use super::body::Response;
use super::connections::Activity;
use super::endpoint::{Endpoint, op};
pub(super) use super::endpoint::{header, parameter};
use super::problem::Problem;
use super::shell::Routes;
use super::{Api, Store};
use crate::node::observed::Reading;
use crate::server::telemetry::metrics::Metric;

#[derive(Clone, Copy, Debug)]
pub(super) enum Route {
    Put,
    Get,
    Delete,
    Propose,
    OpenSession,
    Commits,
    BftStatus,
    Admin(Admin),
}

/// Routes for a token that allows `admin`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Admin {
    Members,
    Transfer,
    Snapshot,
    Backup,
    Format,
}

const KV: &str = "/kv/{key}";

/// The headers of a request in a session.
pub(super) const SESSION: &[&str] = &["session", "request-number", "acknowledged"];

const OPERATIONS: &[Endpoint<Route>] = &[
    op("PUT", KV, Route::Put).query(&["ttl_ms"]).headers(SESSION).body(),
    op("GET", KV, Route::Get).query(&["consistency"]),
    op("DELETE", KV, Route::Delete).headers(SESSION),
    op("POST", "/raft/propose", Route::Propose)
        .headers(&["session", "request-number", "acknowledged", "signed-by"])
        .body(),
    op("POST", "/sessions", Route::OpenSession).headers(&["signed-by", "signed-at"]),
    op("GET", "/raft/commits", Route::Commits).query(&["after"]).headers(&["last-event-id"]),
    op("GET", "/bft/status", Route::BftStatus),
    op("POST", "/raft/members", Route::Admin(Admin::Members)).body(),
    op("POST", "/raft/transfer", Route::Admin(Admin::Transfer)).body(),
    op("POST", "/raft/snapshot", Route::Admin(Admin::Snapshot)),
    op("GET", "/raft/backup", Route::Admin(Admin::Backup)),
    op("POST", "/raft/format", Route::Admin(Admin::Format)).body(),
];

pub(super) const DOCUMENT: &str = include_str!("openapi.json");

impl Routes for Store {
    type Route = Route;

    const SORT: &str = "an ordinary cluster";
    const OPERATIONS: &[Endpoint<Route>] = OPERATIONS;

    fn document() -> &'static str {
        DOCUMENT
    }

    /// The rare handlers are boxed, which keeps the future of a put or a get small.
    async fn dispatch(
        api: &Arc<Api>,
        activity: &Activity,
        (route, _): (Route, &str),
        head: &Parts,
        body: Incoming,
    ) -> Result<Response, Problem> {
        let capability = || api.authenticate(&head.headers).inspect(|_| activity.trust());
        match route {
            Route::Put => api.put(&*capability()?, head, body).await,
            Route::Get => api.get(&*capability()?, head).await,
            Route::Delete => api.delete(&*capability()?, head).await,
            Route::Propose => Box::pin(api.propose(activity, head, body)).await,
            Route::OpenSession => Box::pin(api.open_session(activity, head)).await,
            Route::Commits => Box::pin(api.commits(capability()?, head)).await,
            Route::BftStatus => Box::pin(api.bft_status()).await,
            Route::Admin(route) => Box::pin(api.administer(&*capability()?, route, body)).await,
        }
    }

    async fn readings(api: &Api) -> Result<Vec<Reading>, Problem> {
        Ok(vec![api.context.reading(api.observe().await?)])
    }

    async fn measure(api: &Api) -> Result<Vec<Metric>, Problem> {
        let reading = api.context.reading(api.observe().await?);
        Ok(api.metrics.meter.read(&api.peers, reading))
    }
}
