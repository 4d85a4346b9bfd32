//! Error responses for requests that match none of this node's operations.
//!
//! If the path belongs to another kind of cluster, the error says so and suggests an equivalent. Suggestions are taken
//! from this node's route table, so they always exist.

use hyper::StatusCode;

use super::endpoint::{Endpoint, op};
use super::pipeline::{COMMON, Routes};
use super::problem::Problem;

/// The paths that each kind of cluster serves, besides the common ones. A test compares them with the route tables.
pub const SERVED_PATHS: [(&str, &[&str]); 3] = [
    (
        "an ordinary cluster",
        &[
            "/kv/{key}",
            "/kv",
            "/watch",
            "/bft/requests",
            "/raft/propose",
            "/sessions",
            "/sessions/{id}",
            "/time",
            "/raft/commits",
            "/bft/status",
            "/raft/members",
            "/raft/transfer",
            "/raft/snapshot",
            "/raft/backup",
            "/raft/format",
        ],
    ),
    (
        "a sharded cluster",
        &[
            "/kv/{key}",
            "/kv",
            "/watch",
            "/global/{key}",
            "/global",
            "/watch/global",
            "/local/{key}",
            "/local",
            "/watch/local",
            "/sessions",
            "/sessions/{id}",
            "/shards/split",
            "/shards/move",
            "/shards",
            "/raft/members",
            "/raft/format",
            "/raft/backup",
        ],
    ),
    (
        "a federation",
        &[
            "/federation/agents/{id}/call",
            "/federation/agents/{id}",
            "/federation/mailboxes/{name}",
            "/federation/mailboxes/{name}/acknowledge",
            "/federation/status",
            "/federation/join",
            "/federation/agents",
            "/federation/agents/{id}/migrate",
            "/federation/agents/{id}/upgrade",
            "/federation/agents/{id}/why",
            "/federation/mailboxes",
            "/federation/programs",
            "/federation/invitations",
            "/federation/leave",
            "/federation/quarantine",
            "/federation/promote",
            "/federation/demote",
            "/raft/backup",
        ],
    ),
];

/// Groups of equivalent paths across the kinds of cluster. Each path is paired with its CLI command, or `""`.
const EQUIVALENT_PATHS: [&[(&str, &str)]; 5] = [
    &[
        ("/shards", "shards show"),
        ("/federation/status", "federation status"),
        ("/raft/status", "admin status"),
        ("/bft/status", ""),
    ],
    &[
        ("/watch", "kv watch"),
        ("/raft/commits", ""),
        ("/watch/global", ""),
        ("/watch/local", ""),
        ("/federation/mailboxes/{name}", ""),
    ],
    &[
        ("/kv/{key}", "kv"),
        ("/federation/agents/{id}/call", "agent call"),
        ("/kv", ""),
        ("/global", ""),
        ("/local", ""),
        ("/global/{key}", ""),
        ("/local/{key}", ""),
        ("/raft/propose", ""),
        ("/sessions", ""),
        ("/federation/agents", ""),
        ("/federation/agents/{id}", ""),
    ],
    &[("/raft/members", "admin add"), ("/federation/invitations", "federation invite"), ("/federation/join", "")],
    &[
        ("/raft/members", "admin remove"),
        ("/federation/leave", ""),
        ("/federation/quarantine", ""),
        ("/federation/demote", ""),
    ],
];

/// Returns all operations of the service `S`, including the common ones from `pipeline`.
pub fn operations<S: Routes>() -> Vec<Endpoint<()>> {
    S::OPERATIONS.iter().map(Endpoint::declared).chain(COMMON.iter().map(Endpoint::declared)).collect()
}

pub(super) fn no_route<S: Routes>(path: &str) -> Problem {
    let own = operations::<S>();
    let methods: Vec<_> = own.iter().filter(|it| it.match_path(path).is_some()).map(|it| it.method).collect();
    let found = |(kind, templates): &(&'static str, &[&'static str])| {
        Some((*kind, *templates.iter().find(|template| op("GET", template, ()).match_path(path).is_some())?))
    };
    let (owners, paths): (Vec<_>, Vec<_>) = SERVED_PATHS.iter().filter_map(found).unzip();
    let Some(template) = paths.first().filter(|_| methods.is_empty()) else { return Problem::no_route(&methods) };
    let alike = EQUIVALENT_PATHS.iter().find(|paths| paths.iter().any(|(path, _)| path == template));
    let instead = alike.and_then(|paths| paths.iter().find(|(path, _)| own.iter().any(|it| it.path == *path)));
    let advice = match instead {
        None => "/openapi.json lists its paths".into(),
        Some((path, "")) => format!("use {path}"),
        Some((path, command)) => format!("use `quorumscope {command}` or {path}"),
    };
    let detail = format!(
        "this node belongs to {}, but only {} serves {template}; {advice}",
        S::CLUSTER_KIND,
        owners.join(" or ")
    );
    Problem::new(StatusCode::NOT_FOUND, "unsupported", detail)
}
