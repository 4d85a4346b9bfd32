//! Queries about the voters, used by the API for membership changes.

use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_federation::process::Platform as _;

use super::CLUSTER;
use super::extension::LocalNode;

impl LocalNode<'_> {
    /// Whether this node is a voter in the cluster group. If not, its replicas are empty or stale.
    pub(crate) fn is_voter(&self) -> bool {
        self.driver.process.is_voter(&self.platform())
    }

    /// The other voters that this node is connected to.
    pub(crate) fn connected_voters(&self) -> impl Iterator<Item = NodeId> {
        self.platform().links().into_iter().filter(|node| self.driver.process.voters().contains(node))
    }

    /// The index of the cluster group's next entry.
    pub(crate) fn next_index(&self) -> Option<LogIndex> {
        Some(self.groups.get(CLUSTER)?.protocol().log().last_index().next())
    }

    /// Returns this node and, if it leads the cluster group, the followers that have stored the entry at `index`.
    pub(crate) fn nodes_with_entry(&self, index: LogIndex) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        if let Some(reading) = self.groups.reading(CLUSTER, String::new()) {
            for follower in reading.observation.status.progress {
                if follower.matched >= index {
                    nodes.push(follower.node);
                }
            }
        }
        nodes.push(self.driver.context.id);
        nodes
    }
}
