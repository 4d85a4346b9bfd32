//! The route table of a sharded node, and its handlers.

use std::sync::Arc;

use axum::extract::State;
use hyper::http::request::Parts;
use quorumscope_server::api::body::{LimitedBody, Response};
use quorumscope_server::api::endpoint::Endpoint;
use quorumscope_server::api::extract::{Admin, Segment, Token};
use quorumscope_server::api::keys::spec::{Layout, describe};
use quorumscope_server::api::keys::{self, KeyPaths};
use quorumscope_server::api::problem::Problem;
use quorumscope_server::api::spec as common_spec;

use super::{ShardService, spec};
use crate::shards::Scope;

type Api = State<Arc<ShardService>>;

pub(super) fn endpoints() -> Vec<Endpoint<ShardService>> {
    let sharded = KeyPaths { key: "/kv/{key}", list: "/kv", watch: "/watch" };
    let global = KeyPaths { key: "/global/{key}", list: "/global", watch: "/watch/global" };
    let local = KeyPaths { key: "/local/{key}", list: "/local", watch: "/watch/local" };
    let mut endpoints = Vec::new();
    endpoints.extend(keys::endpoints(sharded, Scope::Sharded, |operation| describe(operation, Layout::Sharded(""))));
    endpoints
        .extend(keys::endpoints(global, Scope::Global, |operation| describe(operation, Layout::Sharded("Global"))));
    endpoints.extend(keys::endpoints(local, Scope::Local, |operation| describe(operation, Layout::Sharded("Local"))));
    endpoints.extend([
        Endpoint::post("/sessions", open_session, spec::open_session).query(&["one_off_ms"]),
        Endpoint::delete("/sessions/{id}", close_session, common_spec::close_session),
        Endpoint::post("/shards/split", split, spec::split).body(),
        Endpoint::post("/shards/move", move_range, spec::move_range).body(),
        Endpoint::get("/shards", show_map, spec::show_map),
        Endpoint::post("/raft/members", change_members, spec::change_members).body(),
        Endpoint::post("/raft/format", raise_format, common_spec::raise_format).body(),
        Endpoint::get("/raft/backup", backup, spec::backup),
    ]);
    endpoints
}

async fn open_session(State(api): Api, Token(capability): Token, head: Parts) -> Result<Response, Problem> {
    api.open_session(&capability, &head).await
}

async fn close_session(
    State(api): Api,
    Token(capability): Token,
    Segment(name): Segment<2>,
) -> Result<Response, Problem> {
    api.close_session(&capability, &name).await
}

async fn split(State(api): Api, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    let request = body.json(r#"{"slot":4096}"#).await?;
    admin.audit("Split", api.split(request).await)?;
    api.show_map().await
}

async fn move_range(State(api): Api, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    let request = body.json(r#"{"slot":4096,"to":"g2"}"#).await?;
    admin.audit("Move", api.move_range(request).await)?;
    api.show_map().await
}

async fn show_map(State(api): Api) -> Result<Response, Problem> {
    api.show_map().await
}

async fn change_members(State(api): Api, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Members", api.change_members(body).await)
}

async fn raise_format(State(api): Api, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Format", api.raise_format(body).await)
}

async fn backup(State(api): Api, admin: Admin) -> Result<Response, Problem> {
    admin.audit("Backup", api.backup().await)
}
