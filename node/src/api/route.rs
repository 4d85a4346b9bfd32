//! Maps a request to its handler.
//!
//! [`OPERATIONS`] is the only list of paths in the code. A test compares it with `openapi.json`.

use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{ALLOW, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Request, StatusCode};

use super::body::{self, Response};
use super::connections::Activity;
use super::problem::Problem;
use super::{Api, kv};
use crate::peers::Peers;

#[derive(Clone, Copy, Debug)]
pub(super) enum Route {
    Put,
    Get,
    Delete,
    Propose,
    OpenSession,
    Commits,
    Open(Open),
    Admin(Admin),
}

/// Routes without a token.
#[derive(Clone, Copy, Debug)]
pub(super) enum Open {
    Status,
    BftStatus,
    Health,
    Ready,
    Metrics,
    Document,
}

/// Routes for a token that allows `admin`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Admin {
    Members,
    Transfer,
    Snapshot,
    Backup,
    Format,
    Faults,
}

const KV: &str = "/kv/{key}";

/// Method, path and route of each operation. The frequent ones come first.
pub(super) const OPERATIONS: [(&str, &str, Route); 18] = [
    ("PUT", KV, Route::Put),
    ("GET", KV, Route::Get),
    ("DELETE", KV, Route::Delete),
    ("POST", "/raft/propose", Route::Propose),
    ("POST", "/sessions", Route::OpenSession),
    ("GET", "/raft/commits", Route::Commits),
    ("GET", "/raft/status", Route::Open(Open::Status)),
    ("GET", "/bft/status", Route::Open(Open::BftStatus)),
    ("GET", "/health", Route::Open(Open::Health)),
    ("GET", "/ready", Route::Open(Open::Ready)),
    ("GET", "/metrics", Route::Open(Open::Metrics)),
    ("GET", "/openapi.json", Route::Open(Open::Document)),
    ("POST", "/raft/members", Route::Admin(Admin::Members)),
    ("POST", "/raft/transfer", Route::Admin(Admin::Transfer)),
    ("POST", "/raft/snapshot", Route::Admin(Admin::Snapshot)),
    ("GET", "/raft/backup", Route::Admin(Admin::Backup)),
    ("POST", "/raft/format", Route::Admin(Admin::Format)),
    ("PUT", "/faults", Route::Admin(Admin::Faults)),
];

pub(super) const DOCUMENT: &str = include_str!("openapi.json");

pub(super) async fn answer(api: &Arc<Api>, activity: &Activity, request: Request<Incoming>) -> Response {
    let (head, body) = request.into_parts();
    let path = if head.uri.path().starts_with(kv::PREFIX) { KV } else { head.uri.path() };
    let answer = match OPERATIONS.iter().find(|(method, known, _)| *known == path && *method == head.method) {
        Some((_, _, route)) => dispatch(api, activity, *route, &head, body).await,
        None => {
            let methods = OPERATIONS.iter().filter(|(_, known, _)| *known == path).map(|(method, ..)| *method);
            return unknown(&api.context.peers, methods.collect(), &head);
        }
    };
    answer.unwrap_or_else(|problem| problem.into_response(&api.context.peers, &head.uri))
}

/// The rare handlers are boxed, which keeps the future of a put or a get small.
async fn dispatch(
    api: &Arc<Api>,
    activity: &Activity,
    route: Route,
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
        Route::Open(route) => Box::pin(open(api, route)).await,
        Route::Admin(route) => Box::pin(api.administer(&*capability()?, route, body)).await,
    }
}

async fn open(api: &Api, route: Open) -> Result<Response, Problem> {
    match route {
        Open::Status => api.status().await,
        Open::BftStatus => api.bft_status().await,
        Open::Health => Ok(api.health().await),
        Open::Ready => api.ready().await,
        Open::Metrics => {
            let text = api.meter.prometheus(&api.context, &api.observe().await?);
            Ok(body::full("text/plain; version=0.0.4; charset=utf-8", text.into()))
        }
        Open::Document => Ok(body::full(body::JSON, Bytes::from_static(DOCUMENT.as_bytes()))),
    }
}

/// The answer to a request that no operation matches. `methods` are those of its path.
pub(super) fn unknown(peers: &Peers, methods: Vec<&str>, head: &Parts) -> Response {
    let respond = |problem: Problem| problem.into_response(peers, &head.uri);
    if methods.is_empty() {
        return respond(Problem::new(StatusCode::NOT_FOUND, "no-path", "this path does not exist; see /openapi.json"));
    }
    let methods = methods.join(", ");
    let detail = format!("this path takes {methods}");
    let mut response = respond(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "no-method", detail));
    response.headers_mut().extend(HeaderValue::try_from(methods).ok().map(|methods| (ALLOW, methods)));
    response
}

/// The value of `name`, the only query parameter of this operation. A misspelt `ttl_ms` must not store a key for ever.
pub(super) fn parameter<'a>(head: &'a Parts, name: &str) -> Result<Option<&'a str>, Problem> {
    let Some(query) = head.uri.query().filter(|query| !query.is_empty()) else { return Ok(None) };
    match query.split_once('=') {
        Some((found, value)) if found == name && !value.contains('&') => Ok(Some(value)),
        _ => Err(Problem::malformed(format!("this operation takes one query parameter, {name}"))),
    }
}

/// The value of a header, if the request has it.
pub(super) fn header<T: FromStr>(head: &Parts, name: &'static str) -> Result<Option<T>, Problem> {
    let parse = |value: &HeaderValue| value.to_str().ok()?.parse().ok();
    let invalid = || Problem::malformed(format!("the header {name} is invalid; see /openapi.json"));
    head.headers.get(name).map(|value| parse(value).ok_or_else(invalid)).transpose()
}
