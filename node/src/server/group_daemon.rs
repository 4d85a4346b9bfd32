//! Runs a node of a federation or sharded cluster as a server, with its event loop and REST API.

use tokio::task::JoinSet;

use super::api;
use crate::groups::{RunningLoop, federation, shards};
use crate::node::DaemonError;
use crate::os::entropy::random_seed;
use crate::setup::config::NodeConfig;

/// A running node that hosts multiple Raft groups. Dropping it kills the node, which its peers see as a crash.
#[derive(Debug)]
pub struct GroupDaemon {
    /// The event loop and API tasks. Each returns the reason why it ended.
    tasks: JoinSet<String>,
}

impl GroupDaemon {
    /// Starts a node from a data directory formatted by [`Daemon::init`](crate::Daemon::init).
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the data directory is unusable, or a listen address cannot be bound.
    pub async fn start(config: NodeConfig) -> Result<Self, DaemonError> {
        if let Some(count) = config.cluster.shards {
            let RunningLoop { handle, mut tasks, listener, peers } = shards::start(&config, count).await?;
            tasks.spawn(async move { api::shards::serve(listener, config, peers, handle).await.to_string() });
            return Ok(Self { tasks });
        }
        let RunningLoop { handle, mut tasks, listener, peers } = federation::start(&config).await?;
        let genesis = federation::genesis(&config)?.id();
        let served = api::federation::serve(listener, config, genesis, peers, handle, random_seed()?);
        tasks.spawn(async move { served.await.to_string() });
        Ok(Self { tasks })
    }

    /// Waits until the node or its API fails, or the federation permanently rejects the node, and returns the reason.
    pub async fn failure(&mut self) -> String {
        match self.tasks.join_next().await {
            Some(ended) => ended.unwrap_or_else(|error| error.to_string()),
            None => "the event loop ended".into(),
        }
    }
}
