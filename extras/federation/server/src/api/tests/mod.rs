//! API tests against real in-process daemons.

mod agents;
mod revisions;
mod shards;
mod stored_formats;
mod validation;

use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_server::api::testing::{TestDaemon, fixture};
use quorumscope_server::{ClusterKind, NodeError};

use crate::GroupDaemon;

/// The tests that apply to several kinds of cluster.
mod common {
    quorumscope_server::common_api_tests!(crate::GroupDaemon);
}

type Nodes = fixture::Nodes<GroupDaemon>;

impl TestDaemon for GroupDaemon {
    // The tests of the key-value server may run at the same time.
    const FIRST_PORT: u16 = 16_000;
    const CRATE_DIR: &str = env!("CARGO_MANIFEST_DIR");

    fn serves(plan: &ClusterPlan) -> bool {
        matches!(plan.kind(), ClusterKind::Shards | ClusterKind::Federation)
    }

    fn init(config: &NodeConfig) -> Result<(), NodeError> {
        Self::init(config)
    }

    fn restore(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError> {
        Self::restore(config, backup)
    }

    async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        Self::start(config).await
    }

    async fn failure(&mut self) -> String {
        Self::failure(self).await
    }

    async fn stop(self) {
        self.stop().await;
    }
}
