//! A node of a sharded cluster.
//!
//! Every node has a replica of the global group and of each shard group, and is the only voter of its local group. The
//! state machines are in `quorumscope_federation::shard`. See `docs/how-to/shards.md` for the operator's guide.
//!
//! `handle` sends requests to the groups, and `extension` coordinates them. `members` adds and removes nodes, and
//! `backup` saves and restores the keys. Changing the number of groups is not supported.

mod backup;
mod extension;
mod handle;
mod keys;
mod members;

use quorumscope_core::protocols::raft;
use quorumscope_core::types::NodeId;
use quorumscope_federation::shard::members::preferred_leaders;
use quorumscope_federation::shard::{Group, GroupId, Settings};

use crate::group_daemon::RunningGroups;
use crate::group_stores::{self, NewStore};
pub(crate) use backup::restore;
use extension::Coordinator;
pub(crate) use handle::{GroupStatus, Handle, RequestError};
pub(crate) use keys::Scope;
pub(crate) use members::ChangeProgress;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::groups::{self, GroupSpec};
use quorumscope_node::runtime::{self, Machine, NodeError, Options, Tracing, settings};
use quorumscope_node::setup::config::{self, InitialRole, NodeConfig};
use quorumscope_node::storage::disk::DiskSettings;
use quorumscope_server::daemon::listen;

/// Small, because each of up to 66 stores keeps a spare segment and a reserve.
const SEGMENT_BYTES: u64 = 4 << 20;

const _: () = assert!(config::MAX_SHARDS == quorumscope_federation::shard::MAX_SHARDS);

/// Formats the data directory of a node that has never run.
pub(crate) fn init(config: &NodeConfig, shards: u16) -> Result<(), NodeError> {
    let store = |id| NewStore {
        settings: store_settings(config, id, shards),
        voters: initial_voters(config, id),
        snapshot: None,
    };
    Ok(group_stores::format_all(group_ids(config.node.id, shards).map(store))?)
}

/// Starts a node from its formatted data directory.
pub(crate) async fn start(
    config: &NodeConfig,
    shards: u16,
    tracing: Option<Tracing>,
) -> Result<RunningGroups<Handle>, NodeError> {
    let spec = |id| {
        let machine = Machine::from_cloneable(Group::new(id, Settings::new(shards)));
        let options = Options { forwards_to_leader: true, tracing: tracing.clone(), ..Options::new(machine) };
        let is_local = matches!(id, GroupId::Local(_));
        Ok(GroupSpec {
            id: wire_id(id),
            disk: store_settings(config, id, shards),
            raft: raft_config(config, id, shards)?,
            is_local,
            options,
        })
    };
    let node = config.node.id;
    let specs = group_ids(node, shards).map(spec).collect::<Result<_, NodeError>>()?;

    let opened_stores = groups::open(&config.replica(), specs).await?;
    let (listener, api_address) = listen(config)?;
    let incarnation = opened_stores.incarnation;
    let network = Peers::start(&config.replica(), opened_stores.store.clone()).await?;
    let groups = opened_stores.recover(&config.replica(), network)?;
    let cluster = format!("{:016x}", config.cluster.id);
    tracing::info!(%node, cluster, shards, incarnation = incarnation.0, api = %api_address, "started");

    let peers = groups.peers().clone();
    let (coordinator, handle) = Coordinator::new(&groups, shards);
    Ok(RunningGroups { handle, node: groups.run(Box::new(coordinator)), listener, peers })
}

/// The groups of a node. The global group comes first.
fn group_ids(node: NodeId, shards: u16) -> impl Iterator<Item = GroupId> {
    [GroupId::Global].into_iter().chain((1..=shards).map(GroupId::Shard)).chain([GroupId::Local(node)])
}

/// A group's ID on the wire. Local groups never send messages, so they all share one ID.
fn wire_id(id: GroupId) -> runtime::GroupId {
    runtime::GroupId(match id {
        GroupId::Global => 0,
        GroupId::Shard(number) => number.into(),
        GroupId::Local(_) => u32::MAX,
    })
}

/// A group's initial voters. Later changes are in its log.
fn initial_voters(config: &NodeConfig, id: GroupId) -> Vec<NodeId> {
    if let GroupId::Local(node) = id { vec![node] } else { config.cluster.with_role(InitialRole::Voter) }
}

/// Divides the snapshot thresholds among the shards, so that all logs together use as much memory as a single log.
fn raft_config(config: &NodeConfig, id: GroupId, shards: u16) -> Result<raft::Config, NodeError> {
    let mut raft = settings::raft(&config.replica())?;
    let voters = initial_voters(config, id);
    raft.snapshots.threshold = raft.snapshots.threshold.div_ceil(shards.into());
    raft.snapshots.threshold_bytes = raft.snapshots.threshold_bytes.div_ceil(shards.into());
    raft.snapshots.retained_entries = raft.snapshots.retained_entries.min(raft.snapshots.threshold / 4);
    raft.snapshots.catch_up_bytes = raft.snapshots.catch_up_bytes.div_ceil(shards.into());
    // All groups share one link to a peer. Together they may fill two windows, or one chunk each.
    let window = raft.snapshots.chunks_in_flight;
    raft.snapshots.chunks_in_flight = (2 * window).div_ceil(shards.into()).min(window);
    Ok(raft::Config { leader_zones: preferred_leaders(id, &voters), voters, ..raft })
}

/// The store's identity includes the shard count. With another count, a replica's initial slots
/// would not match its peers'.
fn store_settings(config: &NodeConfig, id: GroupId, shards: u16) -> DiskSettings {
    let mut settings = groups::disk_settings(&config.replica(), &id.to_string());
    settings.identity.protocol = format!("{id} with {shards} shards");
    settings.segment_bytes = config.node.segment_bytes.unwrap_or(SEGMENT_BYTES);
    settings
}
