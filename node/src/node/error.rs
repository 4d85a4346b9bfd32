//! Why does a node not start?

use std::io;
use std::net::SocketAddr;

use quorumscope_core::protocols::raft::ConfigError;

use crate::net::peers::PeerError;
use crate::os::entropy::NoEntropy;
use crate::setup::advice;
use crate::setup::config::NodeConfig;
use crate::storage::store::StoreError;

/// Why a node does not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The settings make no sense.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The store cannot be read, or is another node's.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The system refuses a thread.
    #[error("the node cannot start its writer thread: {0}")]
    Thread(io::ErrorKind),
}

/// Why a daemon does not start, or an operation on its data folder fails.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// The configuration or the request cannot work.
    #[error("{0}")]
    Input(String),
    /// The data folder cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node does not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The links to its peers do not start.
    #[error(transparent)]
    Peers(#[from] PeerError),
    /// The API's address is not free.
    #[error("cannot listen on {0}: {1}; choose another `listen_api`, or stop the process that uses it")]
    Listen(SocketAddr, io::Error),
    /// There are no random bytes.
    #[error(transparent)]
    Entropy(#[from] NoEntropy),
}

impl DaemonError {
    /// The error, and for a lost store the remedy that this node's cluster has.
    #[must_use]
    pub fn with_remedy(&self, config: &NodeConfig) -> String {
        let remedy = || advice::remedy(&config.cluster, config.node.id);
        let first_step = if config.cluster.backup.is_some() && config.cluster.is_founder(config.node.id) {
            "`node --restore`"
        } else if config.cluster.agents.is_some() && !config.cluster.is_founder(config.node.id) {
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

    pub(crate) fn input(problem: impl ToString) -> Self {
        Self::Input(problem.to_string())
    }
}
