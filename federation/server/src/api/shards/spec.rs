//! OpenAPI descriptions of a sharded node's operations.

use std::sync::LazyLock;

use super::{MoveRequest, Route, ShardMap, ShardService, SplitRequest, admin};
use crate::shards::Scope;
use quorumscope_server::api::keys::spec::{self as keys, Layout};
use quorumscope_server::api::kv::SessionResponse;
use quorumscope_server::api::openapi::{self, Spec};
use quorumscope_server::api::spec;

const MAP: &str = "The shard map according to this node's replicas, which may be stale.";

pub(super) static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let description = "Keys under /kv are sharded, keys under /global are in one group, and keys under /local stay \
        on one node. After a 504 the outcome of a request is unknown. After any other error the request had no effect.";
    openapi::document::<ShardService>("Quorumscope sharded node", description, describe, spec::common)
});

fn describe(route: Route) -> Spec {
    match route {
        Route::Keys(request, Scope::Sharded) => keys::describe(request, Layout::Sharded("")),
        Route::Keys(request, Scope::Global) => keys::describe(request, Layout::Sharded("Global")),
        Route::Keys(request, Scope::Local) => keys::describe(request, Layout::Sharded("Local")),
        Route::OpenSession => Spec::new("openSession", "Open a session that is valid in all groups")
            .parameters([spec::one_off_parameter()])
            .returns::<SessionResponse>("The session. It may have one request in flight at a time.")
            .errors(&[429, 503, 504]),
        Route::CloseSession => spec::close_session(),
        Route::Split => Spec::new("split", "Split a range at a slot")
            .request::<SplitRequest>()
            .returns::<ShardMap>(MAP)
            .errors(&[403, 409, 429, 503, 504]),
        Route::Move => Spec::new("move", "Move a range to another group and wait for completion")
            .request::<MoveRequest>()
            .returns::<ShardMap>(MAP)
            .errors(&[403, 409, 429, 503, 504]),
        Route::Map => {
            Spec::new("shards", "Get the shard map and the groups").public().returns::<ShardMap>(MAP).errors(&[503])
        }
        Route::Members => spec::change_members()
            .description(
                "Requires `admin`. `add` adds voters, `promote` only waits until the nodes vote, and `observe` and \
                 `demote` are rejected. The request is idempotent.",
            )
            .request::<admin::MembersRequest>(),
        Route::Format => spec::raise_format(),
        Route::Backup => spec::backup().description("Requires `admin`."),
    }
}
