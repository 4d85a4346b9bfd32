//! What does the API need to know about the voters?

use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_federation::process::Platform as _;

use super::CLUSTER;
use super::event_loop::EventLoop;

impl EventLoop {
    /// Whether this node votes in the cluster group. Otherwise its replicas are empty or out of date.
    pub(crate) fn votes(&self) -> bool {
        self.process.votes(&self.platform())
    }

    /// The other voters to which this node has a link.
    pub(crate) fn connected_voters(&self) -> impl Iterator<Item = NodeId> {
        self.platform().links().into_iter().filter(|node| self.process.voters().contains(node))
    }

    /// The index that the cluster group's next entry gets.
    pub(crate) fn next_index(&self) -> Option<LogIndex> {
        Some(self.groups.get(CLUSTER)?.raft().log().last_index().next())
    }

    /// This node, and while it leads the cluster group the followers that have stored the entry at this index.
    pub(crate) fn have_stored(&self, index: LogIndex) -> Vec<NodeId> {
        let progress = self.groups.read(CLUSTER, String::new()).into_iter().flat_map(|it| it.now.status.progress);
        progress
            .filter(|follower| follower.matched >= index)
            .map(|follower| follower.node)
            .chain([self.site.id])
            .collect()
    }
}
