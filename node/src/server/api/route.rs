//! Maps a request to its handler.
//!
//! Each of the three services has one table like [`OPERATIONS`], in which [`find`] looks. A test compares each table
//! with its `openapi.json`.

use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::http::request::Parts;
use hyper::{Method, Request};

use super::Api;
use super::body::{self, Response};
use super::connections::Activity;
use super::problem::Problem;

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
    let answer = dispatch(api, activity, &head, body).await;
    answer.unwrap_or_else(|problem| api.metrics.refuse(problem, &api.context.peers, &head.uri))
}

/// The rare handlers are boxed, which keeps the future of a put or a get small.
async fn dispatch(api: &Arc<Api>, activity: &Activity, head: &Parts, body: Incoming) -> Result<Response, Problem> {
    let (route, _) = find(&OPERATIONS, &head.method, head.uri.path())?;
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
            let reading = api.context.reading(api.observe().await?);
            Ok(api.metrics.page(api.metrics.meter.read(&api.context.peers, reading)))
        }
        Open::Document => Ok(body::full(body::JSON, Bytes::from_static(DOCUMENT.as_bytes()))),
    }
}

/// Finds a request in a service's table of methods, paths and routes. Returns the route and the path's parameter.
pub(super) fn find<'a, R: Copy>(
    operations: &[(&str, &str, R)],
    method: &Method,
    path: &'a str,
) -> Result<(R, &'a str), Problem> {
    let mut candidates = operations.iter().filter(|(known, ..)| known == method);
    candidates.find_map(|(_, template, route)| Some((*route, fill(template, path)?))).ok_or_else(|| {
        let others = operations.iter().filter(|(_, template, _)| fill(template, path).is_some());
        Problem::no_route(&others.map(|(method, ..)| *method).collect::<Vec<_>>())
    })
}

/// The part of `path` that stands for the template's one parameter, or `""` without one. Only `{key}` may hold `/`.
fn fill<'a>(template: &str, path: &'a str) -> Option<&'a str> {
    let Some((before, rest)) = template.split_once('{') else { return (template == path).then_some("") };
    let (name, after) = rest.split_once('}')?;
    path.strip_prefix(before)?.strip_suffix(after).filter(|value| name == "key" || !value.contains('/'))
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

#[cfg(test)]
#[test]
fn a_parameter_is_one_segment_and_a_key_is_the_rest_of_the_path() {
    let table = [("GET", "/a/{id}", 1), ("POST", "/a/{id}/call", 2), ("GET", "/a", 3), ("GET", "/kv/{key}", 4)];
    let get = |path| find(&table, &Method::GET, path).map_err(|problem| problem.code());
    assert_eq!(["/a/call", "/a", "/kv/x/y"].map(get), [Ok((1, "call")), Ok((3, "")), Ok((4, "x/y"))]);
    assert_eq!(["/a/x/call", "/a/x/y/call", "/ab"].map(get), [Err("no-method"), Err("no-path"), Err("no-path")]);
    assert_eq!(find(&table, &Method::POST, "/a/x/call").ok(), Some((2, "x")));
}
