//! Why a node or a daemon does not start, or has stopped.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorumscope_core::executor;
use quorumscope_core::protocols::raft::ConfigError;
use quorumscope_core::types::LogIndex;

use super::GroupId;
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
    /// The address for peers is in use, or is not one of this machine.
    #[error("cannot listen for peers on {0}: {1}; stop the process that uses it, or change listen_peer")]
    Listen(SocketAddr, io::Error),
    /// The operating system has denied a thread, a socket or random numbers, as described.
    #[error("{0}")]
    System(String),
}

/// Why a node has stopped. `Display` gives the fault and its remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopReason {
    /// The node was shut down, killed or dropped.
    Shutdown,
    /// The state machine or a hook has panicked or failed, or cannot decode a committed command, as described.
    StateMachine(String),
    /// The state machine cannot decode the node's snapshot, or the restored state has another digest.
    InvalidSnapshot,
    /// The node's results differ from those of a quorum, or from its own before a restart. Its log is intact.
    Diverged {
        /// The log index at which the results were compared. The difference arose at or before it.
        index: LogIndex,
        /// The finding and its remedy.
        message: String,
    },
    /// A Raft leader has found that the node lost entries, as described. The next start repairs its log from a peer.
    NeedsRepair(String),
    /// Peers know that the node has lost data, so it must not run under its ID again. The message has the remedy.
    DataLoss(String),
    /// A write to the data directory has failed with this error.
    Storage(String),
    /// The node itself has failed, as described.
    Internal(String),
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shutdown => f.write_str("it was shut down"),
            Self::StateMachine(message)
            | Self::Diverged { message, .. }
            | Self::NeedsRepair(message)
            | Self::DataLoss(message)
            | Self::Internal(message) => f.write_str(message),
            Self::InvalidSnapshot => executor::StopReason::InvalidSnapshot.fmt(f),
            Self::Storage(error) => executor::StopReason::Storage(error.clone()).fmt(f),
        }
    }
}

impl std::error::Error for StopReason {}

impl StopReason {
    /// `diverged_at` is set if an application's state machine has failed because of its results.
    pub(super) fn from_executor(reason: &executor::StopReason, diverged_at: Option<LogIndex>) -> Self {
        match reason {
            executor::StopReason::StateMachine(message) => match diverged_at {
                Some(index) => Self::Diverged { index, message: message.clone() },
                None => Self::StateMachine(message.clone()),
            },
            executor::StopReason::InvalidSnapshot => Self::InvalidSnapshot,
            executor::StopReason::Diverged { index } => Self::Diverged { index: *index, message: reason.to_string() },
            executor::StopReason::Storage(error) => Self::Storage(error.clone()),
            executor::StopReason::DataLoss(message) => Self::DataLoss(message.clone()),
            executor::StopReason::Invariant(_)
            | executor::StopReason::WriterExited
            | executor::StopReason::JoinRejected(_) => Self::Internal(reason.to_string()),
        }
    }
}

/// The first fatal error of a node.
#[derive(Clone, Debug)]
pub(super) struct Fatal {
    pub(super) reason: StopReason,
    /// The group that has failed, if the node has several.
    pub(super) group: Option<GroupId>,
}

#[doc(hidden)]
impl From<StartError> for NodeError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Config(error) => Self::input(error),
            StartError::Store(error) => Self::Store(error),
            StartError::Thread(_) => Self::System(error.to_string()),
        }
    }
}

#[doc(hidden)]
impl From<PeerError> for NodeError {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::Listen(address, error) => Self::Listen(address, error),
            PeerError::Tls(error) => Self::input(error),
            PeerError::Entropy(error) => error.into(),
        }
    }
}

impl From<EntropyError> for NodeError {
    fn from(error: EntropyError) -> Self {
        Self::System(error.to_string())
    }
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
