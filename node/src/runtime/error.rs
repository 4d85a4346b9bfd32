//! Startup errors of nodes and daemons.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorumscope_core::protocols::raft::ConfigError;

use crate::net::peers::PeerError;
use crate::os::entropy::EntropyError;
use crate::setup::advice;
use crate::setup::config::NodeConfig;
use crate::storage::store::StoreError;

/// An error starting a replica on an open store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The settings are invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The store is unreadable or belongs to another node.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A thread could not be spawned.
    #[error("the node cannot start a thread: {0}")]
    Thread(io::ErrorKind),
}

/// An error starting a node or operating on its data directory.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The configuration or the request is invalid.
    #[error("{0}")]
    Input(String),
    /// The data directory has not been initialized.
    #[error(
        "{} contains no store; call `Node::init` if the node has never run, and otherwise check that its disk is \
         mounted. If the disk is lost, replace the node through `change_voters`",
        .0.display()
    )]
    NotInitialized(PathBuf),
    /// The state machine cannot read the snapshot in the data directory.
    #[error("{0}")]
    StateMachine(String),
    /// The state machine of a stopped node with this data directory has not returned from a call.
    #[error(
        "the previous state machine of {} is still running a command, a read or a snapshot; wait for it, or restart the process",
        .0.display()
    )]
    StillRunning(PathBuf),
    /// The store may have lost acknowledged data, so the node must not run under its ID again.
    #[error("{cause}; {remedy}")]
    DataLoss {
        /// The damage that recovery found.
        cause: Box<StoreError>,
        /// The steps that the operator should take.
        remedy: String,
    },
    /// The data directory is unusable.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node failed to start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The peer transport failed to start.
    #[error(transparent)]
    Peers(#[from] PeerError),
    /// The API address could not be bound.
    #[error("cannot listen on {0}: {1}; choose another `listen_api`, or stop the process that uses it")]
    Listen(SocketAddr, io::Error),
    /// The operating system's random number generator is unavailable.
    #[error(transparent)]
    Entropy(#[from] EntropyError),
}

impl NodeError {
    /// Formats the error. If the store is lost, appends the recovery steps for this kind of cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn with_remedy(&self, config: &NodeConfig) -> String {
        let remedy = || advice::remedy(&config.cluster, config.node.id);
        let first_step = if config.cluster.backup.is_some() && config.cluster.is_initial_member(config.node.id) {
            "`node --restore`"
        } else if config.cluster.agents.is_some() && !config.cluster.is_initial_member(config.node.id) {
            "`federation join`"
        } else {
            "`node --init`"
        };
        match self {
            Self::Store(StoreError::NotFormatted) => {
                format!("{self}. Use {first_step} only if the node has never run. If its disk is lost, {}", remedy())
            }
            Self::Store(error) if error.is_loss() => format!("{self}; {}", remedy()),
            _ => self.to_string(),
        }
    }

    #[doc(hidden)]
    pub fn input(problem: impl ToString) -> Self {
        Self::Input(problem.to_string())
    }
}
