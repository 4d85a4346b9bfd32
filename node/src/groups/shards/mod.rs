//! A node of a sharded cluster.
//!
//! Every node has a replica of the global group and of each shard group, and is the only voter of its local group. The
//! state machines are in `quorumscope_federation::shard`. See `docs/how-to/shards.md` for the operator's guide.
//!
//! `event_loop` runs the groups, and `handle` sends it requests. `members` adds and removes nodes, and `backup` saves
//! and restores the keys. Changing the number of groups is not supported.

mod backup;
mod event_loop;
mod handle;
mod keys;
mod members;

use quorumscope_core::protocols::raft;
use quorumscope_core::types::NodeId;
use quorumscope_federation::shard::members::preferred_leaders;
use quorumscope_federation::shard::{Group, GroupId, Settings};
use tokio::task::JoinSet;

use crate::groups::{self, Groups, RunningLoop, format};
use crate::net::peers::Peers;
use crate::node::{DaemonError, settings};
use crate::os::entropy::random_seed;
use crate::setup::config::{NodeConfig, Role};
use crate::storage::disk::{DiskSettings, SharedLog};
pub(crate) use backup::restore;
use event_loop::EventLoop;
pub(crate) use handle::{GroupStatus, Handle, RequestError};
pub(crate) use keys::Scope;
pub(crate) use members::ChangeProgress;

/// Small, because each of up to 66 stores keeps a spare segment and a reserve.
const SEGMENT_BYTES: u64 = 4 << 20;

/// Formats the data directory of a node that has never run.
pub(crate) fn init(config: &NodeConfig, shards: u16) -> Result<(), DaemonError> {
    Ok(format::format_all(
        groups_of(config.node.id, shards).map(|id| (disk(config, id, shards), voters(config, id), None)),
    )?)
}

/// Starts a node from its formatted data directory.
pub(crate) async fn start(config: &NodeConfig, shards: u16) -> Result<RunningLoop<Handle>, DaemonError> {
    let node = config.node.id;
    let (log, stores) = SharedLog::open(groups_of(node, shards).map(|id| disk(config, id, shards)))?;
    let incarnation = stores.first().map(|(_, image)| image.incarnation).unwrap_or_default();
    let (listener, api) = settings::listen(config)?;
    let mut groups = Groups::new(node, Peers::start(config, incarnation).await?, log)?;
    for (id, (store, image)) in groups_of(node, shards).zip(stores) {
        let blank = Group::new(id, Settings::new(shards));
        groups.add(number(id), &raft(config, id, shards)?, (store, &image), blank, random_seed()?)?;
    }
    let cluster = format!("{:016x}", config.cluster.id);
    tracing::info!(%node, cluster, shards, incarnation = incarnation.0, %api, "started");

    let (peers, mut tasks) = (groups.peers().clone(), JoinSet::new());
    let shared = keys::Shared::new(config.node.id, shards);
    let (handle, event_loop) = EventLoop::start(node, shards, groups, shared, random_seed()?);
    tasks.spawn(event_loop);
    Ok(RunningLoop { handle, tasks, listener, peers })
}

/// The groups of a node. The global group comes first.
fn groups_of(node: NodeId, shards: u16) -> impl Iterator<Item = GroupId> {
    [GroupId::Global].into_iter().chain((1..=shards).map(GroupId::Shard)).chain([GroupId::Local(node)])
}

/// A group's ID on the wire. Local groups never send messages, so they all share one ID.
fn number(id: GroupId) -> groups::GroupId {
    groups::GroupId(match id {
        GroupId::Global => 0,
        GroupId::Shard(number) => number.into(),
        GroupId::Local(_) => u32::MAX,
    })
}

/// A group's initial voters. Later changes are in its log.
fn voters(config: &NodeConfig, id: GroupId) -> Vec<NodeId> {
    if let GroupId::Local(node) = id { vec![node] } else { config.cluster.with_role(Role::Voter) }
}

/// Divides the snapshot thresholds among the shards, so that all logs together use as much memory as a single log.
fn raft(config: &NodeConfig, id: GroupId, shards: u16) -> Result<raft::Config, DaemonError> {
    let (mut raft, voters) = (settings::raft(config)?, voters(config, id));
    raft.snapshots.threshold = raft.snapshots.threshold.div_ceil(shards.into());
    raft.snapshots.threshold_bytes = raft.snapshots.threshold_bytes.div_ceil(shards.into());
    raft.snapshots.retained_entries = raft.snapshots.retained_entries.min(raft.snapshots.threshold / 4);
    Ok(raft::Config { leader_zones: preferred_leaders(id, &voters), voters, ..raft })
}

/// The store's identity includes the shard count. With another count, a replica's initial slots
/// would not match its peers'.
fn disk(config: &NodeConfig, id: GroupId, shards: u16) -> DiskSettings {
    let mut settings = groups::disk_settings(config, &id.to_string());
    settings.identity.protocol = format!("{id} with {shards} shards");
    settings.segment_bytes = config.node.segment_bytes.unwrap_or(SEGMENT_BYTES);
    settings
}
