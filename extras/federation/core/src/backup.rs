//! Restores the agents of a backup into a new federation.
//!
//! A backup copies the data group first, then the cluster group, then the programs, each after a linearizable read. The
//! data group's copy is a point-in-time snapshot of all agent states, sessions and undelivered messages. Migrations
//! never modify these, so a migration in progress does not affect the backup. Because of this order, the later copies
//! cover every agent and program that the earlier ones refer to.
//!
//! The new federation keeps the agents but discards all information about the old nodes, so every agent starts out
//! pending.
//!
//! [`shard::resolve_moves`](crate::shard::resolve_moves) does the same for a sharded cluster.

use crate::cluster::{ClusterGroup, ClusterState};
use crate::data::DataGroup;

/// The error returned if the groups' snapshots are inconsistent with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the group backups belong to different federations, or were taken in the wrong order")]
pub struct InconsistentBackup;

/// Imports the agents of the `old` cluster group into `new`, which must not have applied any entry, and removes all
/// other agents from `data`.
///
/// # Errors
/// Returns `InconsistentBackup` if `data` was copied after `old`, or if only one of the two cluster groups is global.
pub fn restore_agents(
    old: &ClusterState,
    new: &mut ClusterGroup,
    data: &mut DataGroup,
) -> Result<(), InconsistentBackup> {
    let has_dropped_agent = old.live_owned_agents().any(|(id, _)| data.is_dropped(id));
    let has_unknown_agent = data.last_agent() > Some(old.born);
    let levels_differ = old.is_global() != new.state().is_global();
    if has_dropped_agent || has_unknown_agent || levels_differ {
        return Err(InconsistentBackup);
    }

    new.restore_from(old);
    data.restore_from(|agent| new.state().agents.contains_key(&agent));
    Ok(())
}

#[cfg(test)]
mod tests;
