//! Runs a node of a federation or sharded cluster as a server, with its event loop and REST API.

use quorumscope_node::net::peers::Peers;
use quorumscope_node::os::entropy::random_seed;
use quorumscope_node::runtime::{NodeError, RunningNode, StopReason};
use quorumscope_node::setup::backup::groups::GroupsBackup;
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_server::daemon::{check_backup, check_needs_no_backup, span_queue, wait_for_failure};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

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
    /// Formats the data directory of a new node.
    ///
    /// # Errors
    /// Fails if the directory already contains a store or is not writable, or if the node must be restored from a
    /// backup.
    pub fn init(config: &NodeConfig) -> Result<(), NodeError> {
        check_needs_no_backup(config)?;
        match config.cluster.shards {
            Some(shard_count) => shards::init(config, shard_count),
            None => federation::init(config),
        }
    }

    /// Formats the data directory of a node in a new cluster, seeding it with a backup's state.
    ///
    /// # Errors
    /// Fails if the backup is unreadable or is not the one named in the configuration, or if the directory cannot be
    /// formatted.
    pub fn restore(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError> {
        check_backup(config, backup)?;
        let Some(groups_backup) = GroupsBackup::decode(backup).map_err(NodeError::input)? else {
            return Err(NodeError::input("this node belongs to a key-value cluster; use a `Daemon`"));
        };
        groups_backup.check_shape(config.cluster.shards, &config.cluster.regions).map_err(NodeError::input)?;
        match groups_backup {
            GroupsBackup::Shards { groups, .. } => shards::restore(config, &groups),
            GroupsBackup::Federation { parts, .. } => federation::backup::restore(config, &parts),
        }
    }

    /// Starts a node from a data directory formatted by [`Self::init`]. If a group's log is corrupt or has lost
    /// entries, waits until it has been repaired from a peer.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the data directory is unusable, or a listen address cannot be bound.
    pub async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        let mut tasks = JoinSet::new();
        let (tracing, spans) = span_queue(&config);
        if let Some(shard_count) = config.cluster.shards {
            let RunningGroups { handle, node, listener, peers } = shards::start(&config, shard_count, tracing).await?;
            tasks.spawn(async move { api::shards::serve((listener, spans), config, peers, handle).await.to_string() });
            return Ok(Self { node, tasks });
        }

        let RunningGroups { handle, node, listener, peers } = federation::start(&config, tracing).await?;
        let genesis = federation::genesis(&config)?.id();
        let server = api::federation::serve((listener, spans), config, genesis, peers, handle, random_seed()?);
        tasks.spawn(async move { server.await.to_string() });
        Ok(Self { node, tasks })
    }

    /// Waits until the node or its API fails, or the federation permanently rejects the node, and returns the reason.
    pub async fn failure(&mut self) -> String {
        wait_for_failure(&self.node, &mut self.tasks).await
    }

    /// Whether the node has failed because it lost entries. Stopping it and starting it again repairs its logs.
    #[must_use]
    pub fn needs_repair(&self) -> bool {
        matches!(self.node.stop_reason(), Some(StopReason::NeedsRepair(_)))
    }

    /// Shuts down gracefully: transfers the leadership of each group, completes pending writes, and releases the data
    /// directory and ports.
    pub async fn stop(mut self) {
        self.node.stop().await;
        self.tasks.shutdown().await;
    }
}
