//! Backup and restore of a federation. `quorumscope_federation::backup` explains why the copies are consistent.
//!
//! A voter copies its own level. A gateway also lists the regions' nodes, so that the client can fetch their parts.

use quorumscope_core::snapshot::Snapshot;
use quorumscope_federation::backup::restore_agents;
use quorumscope_federation::cluster::ClusterGroup;
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::rules::Rules;

use super::{CLUSTER, DATA, GROUPS, LocalNode, PROGRAMS, Programs, genesis, regions, store_settings};
use crate::group_backup;
use crate::group_stores::{self, NewStore};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::NodeError;
use quorumscope_node::runtime::{GroupId, StateCopy};
use quorumscope_node::setup::backup::groups::{GroupsBackup, Level, LevelBackup};
use quorumscope_node::setup::config::{InitialRole, NodeConfig};

/// The groups in the order in which a backup must copy them.
pub(crate) const COPY_ORDER: [GroupId; 3] = [DATA, CLUSTER, PROGRAMS];

impl LocalNode<'_> {
    /// Returns `None` while the replica is installing a snapshot.
    pub(crate) fn copy_state(&self, group: GroupId) -> Option<StateCopy> {
        self.groups.get(group)?.copy_state()
    }
}

/// Builds a backup from copies in the order of [`COPY_ORDER`]. Blocks. Returns `None` if a state
/// machine cannot decode its own snapshot.
pub(crate) fn build_backup(config: &NodeConfig, peers: &Peers, copies: Vec<StateCopy>) -> Option<GroupsBackup> {
    let snapshots: Option<Vec<_>> = copies.into_iter().map(StateCopy::build_snapshot).collect();
    let [data, cluster, programs] = snapshots?.try_into().ok()?;
    let cluster_group = group_backup::restore_machine(empty_cluster_group(config).ok()?, &cluster).ok()?;
    let agents = cluster_group.state().live_owned_agents().count() as u64;

    let level = backup_level(config);
    let regions = &config.cluster.regions;
    let peers = peers.list();
    // The regions whose parts the client must fetch, each with the API addresses of its nodes.
    let mut missing_regions = Vec::new();
    if level == Level::Global {
        for (gateway, name) in regions.gateways().zip(&regions.0) {
            let nodes =
                peers.iter().filter(|peer| peer.node != gateway && regions.gateway_of(peer.node) == Some(gateway));
            missing_regions.push((name.clone(), nodes.filter_map(|peer| peer.api.clone()).collect()));
        }
    }
    Some(GroupsBackup::Federation {
        parts: vec![LevelBackup { level, agents, groups: [cluster, data, programs] }],
        missing_regions,
    })
}

/// Formats a node's data directory from a backup. Non-voters, and levels missing from the backup, start empty.
pub(crate) fn restore(config: &NodeConfig, parts: &[LevelBackup]) -> Result<(), NodeError> {
    let local_level = backup_level(config);
    let voters = config.cluster.with_role(InitialRole::Voter);
    // A federation without regions can also restore the backup of a single region.
    let part = parts.iter().find(|part| part.level == local_level || local_level == Level::Whole);
    let snapshots = match part {
        Some(part) if voters.contains(&config.node.id) => initial_snapshots(config, part)?.map(Some),
        _ => [None, None, None],
    };

    let genesis = genesis(config)?.id();
    let mut stores = Vec::new();
    for ((_, name), snapshot) in GROUPS.into_iter().zip(snapshots) {
        stores.push(NewStore { settings: store_settings(config, name, genesis), voters: voters.clone(), snapshot });
    }
    Ok(group_stores::format_all(stores)?)
}

fn initial_snapshots(config: &NodeConfig, part: &LevelBackup) -> Result<[Snapshot; 3], NodeError> {
    let [saved_cluster, saved_data, saved_programs] = &part.groups;
    let mut cluster = empty_cluster_group(config)?;
    let mut data = group_backup::restore_machine(DataGroup::new(Rules::default()), saved_data)?;
    let programs = group_backup::restore_machine(Programs::default(), saved_programs)?;
    let old_cluster = group_backup::restore_machine(cluster.clone(), saved_cluster)?;
    restore_agents(old_cluster.state(), &mut cluster, &mut data).map_err(|_| group_backup::corrupt_backup_error())?;

    let voters = || config.cluster.with_role(InitialRole::Voter);
    // The new state has no deadlines, because `restore_agents` keeps neither placements nor nodes.
    let rewind = group_backup::log_time_rewind(config, &part.groups);
    Ok([
        group_backup::initial_snapshot(saved_cluster, &cluster, voters(), rewind),
        group_backup::initial_snapshot(saved_data, &data, voters(), rewind),
        group_backup::initial_snapshot(saved_programs, &programs, voters(), rewind),
    ])
}

fn empty_cluster_group(config: &NodeConfig) -> Result<ClusterGroup, NodeError> {
    Ok(regions::configure_level(ClusterGroup::new(&genesis(config)?, Rules::default()), config))
}

fn backup_level(config: &NodeConfig) -> Level {
    let regions = &config.cluster.regions;
    let node = config.node.id;
    match regions.name_of(node) {
        None => Level::Whole,
        Some(_) if regions.is_gateway(node) => Level::Global,
        Some(name) => Level::Region(name.into()),
    }
}
