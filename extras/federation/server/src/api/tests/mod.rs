//! API tests against real in-process daemons.

mod agents;
#[allow(dead_code, reason = "only the tests of the key-value server use some of the helpers")]
#[path = "../../../../../../node/server/src/api/tests/common/mod.rs"]
mod common;
mod revisions;
mod shards;
mod stored_formats;
mod validation;

use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_server::ClusterKind;

/// The first of the 4,000 ports of these tests. Those of the key-value server may run at the same time.
const FIRST_PORT: u16 = 16_000;

type TestDaemon = crate::GroupDaemon;

fn is_served(plan: &ClusterPlan) -> bool {
    matches!(plan.kind(), ClusterKind::Shards | ClusterKind::Federation)
}
