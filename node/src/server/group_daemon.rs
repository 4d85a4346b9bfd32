//! A node of a federation or of a sharded cluster as a server: its event loop and its REST API.

use tokio::task::JoinSet;

use super::api;
use crate::groups::{Launched, federation, shards};
use crate::node::DaemonError;
use crate::os::entropy::random_seed;
use crate::setup::config::NodeConfig;

/// A running server of many Raft groups. Dropping it kills it, which the other nodes treat like a crash.
#[derive(Debug)]
pub struct GroupDaemon {
    /// The event loop and the API. Each returns why it ended.
    tasks: JoinSet<String>,
}

impl GroupDaemon {
    /// Starts a node from the data folder that [`Daemon::init`](crate::Daemon::init) has formatted.
    ///
    /// # Errors
    /// The configuration cannot work, the data folder cannot be used, or an address is not free.
    pub async fn start(config: NodeConfig) -> Result<Self, DaemonError> {
        if let Some(count) = config.cluster.shards {
            let Launched { handle, mut tasks, listener, peers } = shards::start(&config, count).await?;
            tasks.spawn(async move { api::shards::serve(listener, config, peers, handle).await.to_string() });
            return Ok(Self { tasks });
        }
        let Launched { handle, mut tasks, listener, peers } = federation::start(&config).await?;
        let genesis = federation::genesis(&config)?.id();
        let served = api::federation::serve(listener, config, genesis, peers, handle, random_seed()?);
        tasks.spawn(async move { served.await.to_string() });
        Ok(Self { tasks })
    }

    /// Waits until the node or its API fails, or until a federation refuses the node for good. Returns the reason.
    pub async fn failure(&mut self) -> String {
        match self.tasks.join_next().await {
            Some(ended) => ended.unwrap_or_else(|error| error.to_string()),
            None => "the event loop ended".into(),
        }
    }
}
