//! Error responses for paths that only other kinds of cluster serve.
//!
//! The error names those kinds and suggests an equivalent path. Suggestions are taken from this node's route table, so
//! they always exist.

use std::collections::BTreeMap;

use hyper::StatusCode;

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

/// Returns the error for each path template that is not among the `own_templates` of this `kind` of cluster.
pub(super) fn unsupported_paths(kind: &str, own_templates: &[&str]) -> Vec<(&'static str, Problem)> {
    let mut kinds_by_template: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (other_kind, templates) in SERVED_PATHS {
        for template in templates {
            if !own_templates.contains(template) {
                kinds_by_template.entry(template).or_default().push(other_kind);
            }
        }
    }

    let mut problems = Vec::new();
    for (template, other_kinds) in kinds_by_template {
        let other_kinds = other_kinds.join(" or ");
        let advice = match equivalent_path(template, own_templates) {
            None => "/openapi.json lists its paths".into(),
            Some((path, "")) => format!("use {path}"),
            Some((path, command)) => format!("use `quorumscope {command}` or {path}"),
        };
        let detail = format!("this node belongs to {kind}, but only {other_kinds} serves {template}; {advice}");
        problems.push((template, Problem::new(StatusCode::NOT_FOUND, "unsupported", detail)));
    }
    problems
}

/// Returns the first of `own_templates` that is equivalent to `template`, with its CLI command.
fn equivalent_path(template: &str, own_templates: &[&str]) -> Option<(&'static str, &'static str)> {
    let group = EQUIVALENT_PATHS.iter().find(|group| group.iter().any(|(path, _)| *path == template))?;
    group.iter().copied().find(|(path, _)| own_templates.contains(path))
}
