//! The backup of a multi-group cluster, with one snapshot per group.
//!
//! The `federation` crate reconciles the snapshots on restore. Each region and the global level have their own groups.
//! No effects cross between levels, so their parts need not be from the same point in time.

use bytes::Bytes;
use quorumscope_core::snapshot::Snapshot;
use serde::{Deserialize, Serialize};

use super::{BackupError, Layout};
use crate::setup::config::Regions;
use crate::setup::kind::ClusterKind;

/// The contents of a multi-group backup file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupsBackup {
    /// A sharded cluster, without its local keys.
    Shards {
        /// The number of global and sharded keys.
        keys: u64,
        /// The snapshot of the global group, then those of the shard groups in order.
        groups: Vec<Snapshot>,
    },
    /// A federation.
    Federation {
        /// At most one part per level.
        parts: Vec<LevelBackup>,
        /// Regions known to the gateway but missing from the file, each with the base URLs of its nodes.
        lacking: Vec<(String, Vec<String>)>,
    },
}

/// The backup of one level of a federation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelBackup {
    /// The level that this part belongs to.
    pub level: Level,
    /// The number of agents on this level.
    pub agents: u64,
    /// The snapshots of the cluster group, the data group and the program group.
    pub groups: [Snapshot; 3],
}

/// A set of nodes with its own three groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Level {
    /// A federation without regions.
    Whole,
    /// The global level, formed by the gateways.
    Global,
    /// The region with this name.
    Region(String),
}

impl GroupsBackup {
    /// Encodes the backup file.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let kind = if matches!(self, Self::Shards { .. }) { ClusterKind::Shards } else { ClusterKind::Federation };
        super::seal(Layout::Groups, &(kind.name(), self))
    }

    /// Decodes a backup file. Returns `None` for the backup of a single-group cluster.
    ///
    /// # Errors
    /// Fails if the bytes are not an intact backup.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, BackupError> {
        match super::open(bytes)? {
            (ClusterKind::Keys(_), _) => Ok(None),
            (kind, rest) => match (kind, postcard::from_bytes(rest)) {
                (ClusterKind::Shards, Ok(saved @ Self::Shards { .. }))
                | (ClusterKind::Federation, Ok(saved @ Self::Federation { .. })) => Ok(Some(saved)),
                _ => Err(BackupError::Corrupt),
            },
        }
    }

    /// Checks that the shards or regions of a new cluster of the same kind match the backup.
    ///
    /// # Errors
    /// On a mismatch, the message names the option to change.
    pub fn check_shape(&self, shards: Option<u16>, regions: &Regions) -> Result<(), String> {
        let parts = match self {
            Self::Shards { groups, .. } if shards.map(|shards| usize::from(shards) + 1) == Some(groups.len()) => {
                return Ok(());
            }
            Self::Shards { groups, .. } => {
                let count = groups.len().saturating_sub(1);
                return Err(format!(
                    "the backup has a different number of shards; generate a cluster with --shards {count}"
                ));
            }
            Self::Federation { parts, .. } => parts,
        };
        parts.iter().try_for_each(|part| match (&part.level, regions.0.is_empty()) {
            (Level::Whole, true) | (Level::Global, false) => Ok(()),
            (Level::Region(_), true) if parts.len() == 1 => Ok(()),
            (Level::Region(name), false) if regions.0.contains(name) => Ok(()),
            (Level::Whole, false) => Err("the backup comes from a federation without regions; omit --regions".into()),
            (Level::Global | Level::Region(_), _) => {
                let names = parts.iter().filter_map(|part| match &part.level {
                    Level::Region(name) => Some(name.as_str()),
                    Level::Whole | Level::Global => None,
                });
                let names = names.collect::<Vec<_>>().join(",");
                let which = if names.is_empty() { names } else { format!(" that include {names}") };
                Err(format!("the backup comes from a federation with regions; generate one with --regions{which}"))
            }
        })
    }
}

/// Formats a summary such as "12 keys of 4 shards, without local keys".
impl std::fmt::Display for GroupsBackup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counted = |count: u64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        match self {
            Self::Shards { keys, groups } => {
                let shards = counted(groups.len().saturating_sub(1) as u64, "shard");
                write!(f, "{} of {shards}, without local keys", counted(*keys, "key"))
            }
            Self::Federation { parts, lacking } => {
                let held = parts.iter().map(|LevelBackup { level, agents, .. }| match level {
                    Level::Whole => counted(*agents, "agent"),
                    Level::Global => counted(*agents, "global agent"),
                    Level::Region(name) => format!("{} of {name}", counted(*agents, "agent")),
                });
                let lacking = lacking.iter().map(|(name, _)| format!("without {name}"));
                f.write_str(&held.chain(lacking).collect::<Vec<_>>().join(", "))
            }
        }
    }
}
