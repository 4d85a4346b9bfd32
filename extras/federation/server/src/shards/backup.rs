//! Backup and restore of a sharded cluster.
//!
//! Any node can make a backup from its local replicas. `shard::resolve_moves` checks that the copies are consistent and
//! merges them on restore. Local keys are not backed up, because they belong to one node and the restored cluster has
//! different nodes.

use futures_util::future::try_join_all;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_federation::shard::{self, Group, GroupId, Query, Settings, ShardRequest};
use tokio::time::Instant;

use super::{Handle, RequestError, group_ids, initial_voters, store_settings, wire_id};
use crate::group_backup;
use crate::group_stores::{self, NewStore};
use quorumscope_node::runtime::NodeError;
use quorumscope_node::runtime::StateCopy;
use quorumscope_node::setup::backup::groups::GroupsBackup;
use quorumscope_node::setup::config::NodeConfig;

impl Handle {
    /// Attempts a backup. [`RequestError::Moving`] means that a range move made the copies inconsistent; a retry may
    /// succeed.
    pub(crate) async fn back_up(&self, shards: u16, deadline: Instant) -> Result<GroupsBackup, RequestError> {
        let global = self.copy_state(GroupId::Global, deadline).await?;
        let shard_copies =
            try_join_all((1..=shards).map(|number| self.copy_state(GroupId::Shard(number), deadline))).await?;
        let build_backup = move || {
            let groups: Option<Vec<_>> =
                [global].into_iter().chain(shard_copies).map(StateCopy::build_snapshot).collect();
            let groups = groups.ok_or(RequestError::Stopped)?;
            let restored_groups = restore_groups(&groups, shards).map_err(|_| RequestError::Moving)?;
            Ok(GroupsBackup::Shards { keys: restored_groups.iter().map(|group| group.usage().keys).sum(), groups })
        };
        tokio::task::spawn_blocking(build_backup).await.map_err(|_| RequestError::Stopped)?
    }

    /// Copies the local replica. The read is a barrier: it completes once all earlier writes are applied.
    async fn copy_state(&self, id: GroupId, deadline: Instant) -> Result<StateCopy, RequestError> {
        self.request(|_| id, ShardRequest::Query(Query::Map), deadline).await?;
        self.on_event_loop(move |_, groups| groups.get(wire_id(id))?.copy_state())
            .await?
            .ok_or(RequestError::Overloaded)
    }
}

/// Formats a node's data directory from the snapshots of the global group and of each shard group.
pub(crate) fn restore(config: &NodeConfig, snapshots: &[Snapshot]) -> Result<(), NodeError> {
    let shards = config.cluster.shards.ok_or_else(group_backup::corrupt_backup_error)?;
    let mut groups = restore_groups(snapshots, shards)?;
    groups.push(Group::new(GroupId::Local(config.node.id), Settings::new(shards)));

    let highest_revision = groups.iter().map(|group| group.store.revision).max().unwrap_or(0);
    let rewind = group_backup::log_time_rewind(config, snapshots);
    for group in &mut groups {
        group.store.restart_revisions(highest_revision, config.cluster.revision_floor());
        group.store.rewind_deadlines(rewind);
    }

    // The local group starts empty, at the global group's index and time.
    let mut stores = Vec::new();
    for ((id, group), backup_snapshot) in group_ids(config.node.id, shards).zip(groups).zip(snapshots.iter().cycle()) {
        let snapshot = group_backup::initial_snapshot(backup_snapshot, &group, initial_voters(config, id), rewind);
        stores.push(NewStore {
            settings: store_settings(config, id, shards),
            voters: initial_voters(config, id),
            snapshot: Some(snapshot),
        });
    }
    Ok(group_stores::format_all(stores)?)
}

/// Decodes the snapshots, global group first, and resolves the range moves that were in progress.
fn restore_groups(snapshots: &[Snapshot], shards: u16) -> Result<Vec<Group>, NodeError> {
    let ids = [GroupId::Global].into_iter().chain((1..=shards).map(GroupId::Shard));
    let groups = ids.zip(snapshots).map(|(id, backup_snapshot)| {
        group_backup::restore_machine(Group::new(id, Settings::new(shards)), backup_snapshot)
    });
    let mut groups = groups.collect::<Result<Vec<_>, _>>()?;
    let index = snapshots.first().ok_or_else(group_backup::corrupt_backup_error)?.meta.index;
    shard::resolve_moves(index, &mut groups).map_err(|_| group_backup::corrupt_backup_error())?;
    Ok(groups)
}
