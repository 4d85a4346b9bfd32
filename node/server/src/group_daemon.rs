//! Runs a node of a federation or sharded cluster as a server, with its event loop and REST API.

use quorumscope_node::net::peers::Peers;
use quorumscope_node::os::entropy::random_seed;
use quorumscope_node::runtime::{NodeError, RunningNode};
use quorumscope_node::setup::config::NodeConfig;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::daemon::{failure, span_queue};
use crate::{api, federation, shards};

/// A running event loop and the resources that its API needs.
pub(crate) struct RunningGroups<H> {
    pub(crate) handle: H,
    pub(crate) node: RunningNode,
    pub(crate) listener: TcpListener,
    pub(crate) peers: Peers,
}

/// A running node that hosts multiple Raft groups. Dropping it kills the node, which its peers see as a crash.
#[derive(Debug)]
pub struct GroupDaemon {
    node: RunningNode,
    /// The API task. It returns the reason why it ended.
    tasks: JoinSet<String>,
}

impl GroupDaemon {
    /// Starts a node from a data directory formatted by [`Daemon::init`](crate::Daemon::init). If a group's log is
    /// corrupt, waits until it has been repaired from a peer.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the data directory is unusable, or a listen address cannot be bound.
    pub async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        let (mut tasks, (tracing, spans)) = (JoinSet::new(), span_queue(&config));
        if let Some(count) = config.cluster.shards {
            let RunningGroups { handle, node, listener, peers } = shards::start(&config, count, tracing).await?;
            tasks.spawn(async move { api::shards::serve((listener, spans), config, peers, handle).await.to_string() });
            return Ok(Self { node, tasks });
        }
        let RunningGroups { handle, node, listener, peers } = federation::start(&config, tracing).await?;
        let genesis = federation::genesis(&config)?.id();
        let served = api::federation::serve((listener, spans), config, genesis, peers, handle, random_seed()?);
        tasks.spawn(async move { served.await.to_string() });
        Ok(Self { node, tasks })
    }

    /// Waits until the node or its API fails, or the federation permanently rejects the node, and returns the reason.
    pub async fn failure(&mut self) -> String {
        failure(&self.node, &mut self.tasks).await
    }

    /// Shuts down gracefully: transfers the leadership of each group, completes pending writes, and releases the data
    /// directory and ports.
    pub async fn stop(mut self) {
        self.node.stop().await;
        self.tasks.shutdown().await;
    }
}
