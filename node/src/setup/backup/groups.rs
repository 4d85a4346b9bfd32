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
        missing_regions: Vec<(String, Vec<String>)>,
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
        super::seal(Layout::Groups, &(self.kind().name(), self))
    }

    /// Decodes a backup file. Returns `None` for the backup of a single-group cluster.
    ///
    /// # Errors
    /// Fails if the bytes are not an intact backup.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, BackupError> {
        let (kind, contents) = super::split_kind(bytes)?;
        if matches!(kind, ClusterKind::KeyValue(_)) {
            return Ok(None);
        }
        match postcard::from_bytes::<Self>(contents) {
            Ok(backup) if backup.kind() == kind => Ok(Some(backup)),
            _ => Err(BackupError::Corrupt),
        }
    }

    fn kind(&self) -> ClusterKind {
        match self {
            Self::Shards { .. } => ClusterKind::Shards,
            Self::Federation { .. } => ClusterKind::Federation,
        }
    }

    /// Checks that the shards or regions of a new cluster of the same kind match the backup.
    ///
    /// # Errors
    /// On a mismatch, the message names the option to change.
    pub fn check_shape(&self, shards: Option<u16>, regions: &Regions) -> Result<(), String> {
        match self {
            Self::Shards { groups, .. } => check_shards(groups.len(), shards),
            Self::Federation { parts, .. } => check_regions(parts, regions),
        }
    }
}

/// `group_count` includes the global group.
fn check_shards(group_count: usize, shards: Option<u16>) -> Result<(), String> {
    if shards.is_some_and(|shards| usize::from(shards) + 1 == group_count) {
        return Ok(());
    }
    let count = group_count.saturating_sub(1);
    Err(format!("the backup has a different number of shards; generate a cluster with --shards {count}"))
}

fn check_regions(parts: &[LevelBackup], regions: &Regions) -> Result<(), String> {
    let has_regions = !regions.0.is_empty();
    for part in parts {
        let is_compatible = match &part.level {
            Level::Whole => !has_regions,
            Level::Global => has_regions,
            Level::Region(name) if has_regions => regions.0.contains(name),
            // A single region can become a federation without regions.
            Level::Region(_) => parts.len() == 1,
        };
        if is_compatible {
            continue;
        }
        if part.level == Level::Whole {
            return Err("the backup comes from a federation without regions; omit --regions".into());
        }

        let names = parts.iter().filter_map(|part| match &part.level {
            Level::Region(name) => Some(name.as_str()),
            Level::Whole | Level::Global => None,
        });
        let names = names.collect::<Vec<_>>().join(",");
        let requirement = if names.is_empty() { String::new() } else { format!(" that include {names}") };
        return Err(format!(
            "the backup comes from a federation with regions; generate one with --regions{requirement}"
        ));
    }
    Ok(())
}

/// Formats a summary such as "12 keys of 4 shards, without local keys".
impl std::fmt::Display for GroupsBackup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let pluralize = |count: u64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        match self {
            Self::Shards { keys, groups } => {
                let shards = pluralize(groups.len().saturating_sub(1) as u64, "shard");
                write!(f, "{} of {shards}, without local keys", pluralize(*keys, "key"))
            }
            Self::Federation { parts, missing_regions } => {
                let levels = parts.iter().map(|LevelBackup { level, agents, .. }| match level {
                    Level::Whole => pluralize(*agents, "agent"),
                    Level::Global => pluralize(*agents, "global agent"),
                    Level::Region(name) => format!("{} of {name}", pluralize(*agents, "agent")),
                });
                let missing_regions = missing_regions.iter().map(|(name, _)| format!("without {name}"));
                f.write_str(&levels.chain(missing_regions).collect::<Vec<_>>().join(", "))
            }
        }
    }
}
