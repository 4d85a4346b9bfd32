//! OpenAPI descriptions of a sharded node's operations.

use std::sync::LazyLock;

use super::{MoveRequest, ShardMap, ShardService, SplitRequest, admin};
use quorumscope_server::api::kv::SessionResponse;
use quorumscope_server::api::openapi::{self, Spec};
use quorumscope_server::api::spec;

const MAP_DESCRIPTION: &str = "The shard map according to this node's replicas, which may be stale.";

pub(super) static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let description = "Keys under /kv are sharded, keys under /global are in one group, and keys under /local stay \
        on one node. After a 504 the outcome of a request is unknown. After any other error the request had no effect.";
    openapi::document::<ShardService>("Quorumscope sharded node", description, |_, spec| spec)
});

pub(super) fn open_session() -> Spec {
    Spec::new("openSession", "Open a session that is valid in all groups")
        .parameters([spec::one_off_parameter()])
        .returns::<SessionResponse>("The session. It may have one request in flight at a time.")
        .errors(&[429, 503, 504])
}

pub(super) fn split() -> Spec {
    Spec::new("split", "Split a range at a slot")
        .request::<SplitRequest>()
        .returns::<ShardMap>(MAP_DESCRIPTION)
        .errors(&[403, 409, 429, 503, 504])
}

pub(super) fn move_range() -> Spec {
    Spec::new("move", "Move a range to another group and wait for completion")
        .request::<MoveRequest>()
        .returns::<ShardMap>(MAP_DESCRIPTION)
        .errors(&[403, 409, 429, 503, 504])
}

pub(super) fn show_map() -> Spec {
    Spec::new("shards", "Get the shard map and the groups").public().returns::<ShardMap>(MAP_DESCRIPTION).errors(&[503])
}

pub(super) fn change_members() -> Spec {
    spec::change_members()
        .description(
            "Requires `admin`. `add` adds voters, `promote` only waits until the nodes vote, and `observe` and \
         `demote` are rejected. The request is idempotent.",
        )
        .request::<admin::MembersRequest>()
}

pub(super) fn backup() -> Spec {
    spec::backup().description("Requires `admin`.")
}
