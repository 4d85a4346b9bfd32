//! Reasons why a state machine rejects a well-formed command.

use serde::{Deserialize, Serialize};

/// The reason why a state machine rejected a committed command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum CommandRejection {
    /// The command refers to an object that does not exist.
    #[error("no object has this name")]
    Unknown,
    /// An object with this name already exists with different content.
    #[error("the name is taken")]
    Taken,
    /// The command's version is not the next one, or another change has already created it. Holds the current version.
    #[error("the current version is {0}")]
    Version(u64),
    /// The command comes from a controller with a stale epoch. Holds the current epoch.
    #[error("fenced: the current epoch is {0}")]
    Epoch(u64),
    /// The object to remove is still in use.
    #[error("still in use")]
    InUse,
    /// The node is quarantined and accepts no new agents or resources.
    #[error("the node is quarantined")]
    Quarantined,
    /// The node has too little capacity. Holds the free amount.
    #[error("insufficient capacity: only {0} free")]
    Full(u64),
}
