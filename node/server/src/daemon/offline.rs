//! Offline operations on a stopped node's data directory: format, restore and retire.

use bytes::Bytes;
use quorumscope_core::machine::kv::{self, KeyValue};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft;
use quorumscope_core::quorum::{Majority, QuorumSystem as _};
use quorumscope_core::snapshot::{LogBase, Snapshot, SnapshotMeta};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{LogIndex, NodeId, Term, WallTime};

use super::Daemon;
use crate::{federation, shards};
use quorumscope_node::runtime::{self, NodeError, settings};
use quorumscope_node::setup::backup::groups::GroupsBackup;
use quorumscope_node::setup::backup::{self, RESTORE_INDEX_GAP};
use quorumscope_node::setup::config::{NodeConfig, ProtocolKind, Role};
use quorumscope_node::storage::disk::DiskStore;
use quorumscope_node::storage::store::StoreError;

/// The state salvaged from a retired node.
#[derive(Clone, Debug)]
pub struct RetiredState {
    /// A backup with all of the node's log entries applied, whether committed or not.
    pub backup: Bytes,
    /// Index and term of the node's last log entry. Restore from the survivor with the highest term, breaking ties by
    /// the highest index.
    pub last: LogBase,
    /// The other surviving voters. Each must be retired before the new cluster starts.
    pub survivors: Vec<NodeId>,
}

impl Daemon {
    /// Formats the data directory of a new node.
    ///
    /// # Errors
    /// Fails if the directory already contains a store or is not writable, or if the node must be restored from a
    /// backup.
    pub fn init(config: &NodeConfig) -> Result<(), NodeError> {
        let joins = config.cluster.with_role(Role::Joining).contains(&config.node.id);
        if config.cluster.backup.is_some() && !joins {
            return Err(NodeError::input("this cluster must be restored from a backup; use --restore with that file"));
        }
        if config.cluster.agents.is_some() {
            return federation::init(config);
        }
        if let Some(count) = config.cluster.shards {
            return shards::init(config, count);
        }
        if config.cluster.backup.is_some() && config.cluster.protocol.is_byzantine() {
            return super::bootstrap::format(config, None);
        }
        runtime::format(&config.replica(), None)
    }

    /// Formats the data directory of a node in a new cluster, seeding it with a backup's state and sessions.
    ///
    /// # Errors
    /// Fails if the backup is unreadable or is not the one named in the configuration, or if the directory cannot be
    /// formatted.
    pub fn restore(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError> {
        backup::check_kind(backup, config.cluster.kind()).map_err(NodeError::input)?;
        // A matching name also proves that a signed backup is the one whose signatures were verified. Nodes that
        // started from different states, or under the old cluster's ID, would silently diverge.
        if config.cluster.backup != Some(backup::name(backup).map_err(NodeError::input)?) {
            let advice =
                "this cluster was not generated for this backup; create a new one with `config generate --backup`";
            return Err(NodeError::input(advice));
        }
        if !config.cluster.is_initial_member(config.node.id) {
            return Err(NodeError::input(
                "this node joins a running cluster and copies its state; format it without a backup",
            ));
        }
        if let Some(saved) = GroupsBackup::decode(backup).map_err(NodeError::input)? {
            saved.check_shape(config.cluster.shards, &config.cluster.regions).map_err(NodeError::input)?;
            return match saved {
                GroupsBackup::Shards { groups, .. } => shards::restore(config, &groups),
                GroupsBackup::Federation { parts, .. } => federation::backup::restore(config, &parts),
            };
        }
        let (_, old) = backup::decode(backup).map_err(NodeError::input)?;
        let index = LogIndex(old.meta.index.0.saturating_add(RESTORE_INDEX_GAP));
        let rewind = config.cluster.library().restore_rewind(old.meta.log_time);
        let (digest, data) =
            kv::restored(&old, index, config.cluster.revision_floor(), rewind).map_err(NodeError::input)?;
        let log_time = WallTime(old.meta.log_time.0 - rewind.0);
        let membership = settings::initial_members(&config.replica());
        let meta = SnapshotMeta { index, term: Term(0), log_time, membership, digest, ..old.meta };
        let first = Some(Snapshot { meta, data: data.into() });
        if config.cluster.protocol.is_byzantine() {
            super::bootstrap::format(config, first)
        } else {
            runtime::format(&config.replica(), first)
        }
    }

    /// Retires a surviving node of a Raft cluster that has permanently lost its majority, and returns its state as a
    /// backup. A retired node can never start again.
    ///
    /// # Errors
    /// Fails if a majority remains without the `lost` nodes, or if the store cannot be read.
    pub fn retire(config: &NodeConfig, lost: &[NodeId]) -> Result<RetiredState, NodeError> {
        if config.cluster.agents.is_some() || config.cluster.shards.is_some() {
            let kind = config.cluster.kind();
            return Err(NodeError::Input(format!("a node of {kind} cannot be retired; restore a backup instead")));
        }
        if config.cluster.protocol != ProtocolKind::Raft {
            return Err(NodeError::input("only a raft node can be retired; restore a backup instead"));
        }
        match runtime::open_store::<raft::HardState>(&config.replica()) {
            Ok((_, image)) => check_lost(&last_members(config, &image), config.node.id, lost)?,
            Err(StoreError::Retired) => {}
            Err(StoreError::Damaged(damage)) => {
                let advice = "retire another survivor, or restore a backup";
                return Err(NodeError::Input(format!("the store is damaged: {}; {advice}", damage.detail)));
            }
            Err(error) => return Err(error.into()),
        }
        let image = DiskStore::<raft::HardState>::retire(&settings::disk(&config.replica()))?;
        let membership = last_members(config, &image);
        let survives = |node: &NodeId| membership.is_voter(*node) && *node != config.node.id && !lost.contains(node);
        let survivors = membership.members().filter(survives).collect();
        let snapshot = apply_all(&image, membership)?;
        Ok(RetiredState {
            last: snapshot.meta.base(),
            backup: backup::encode(ProtocolKind::Raft, &snapshot),
            survivors,
        })
    }
}

fn last_members(config: &NodeConfig, image: &DiskImage<raft::HardState>) -> Membership {
    runtime::last_members(image).unwrap_or_else(|| settings::initial_members(&config.replica()))
}

/// Checks that no majority remains without the `lost` nodes. A dead majority is indistinguishable from a partitioned
/// one, so the operator must name the lost nodes.
fn check_lost(members: &Membership, node: NodeId, lost: &[NodeId]) -> Result<(), NodeError> {
    if let Some(wrong) = lost.iter().find(|other| **other == node || !members.contains(**other)) {
        return Err(NodeError::Input(format!("{wrong} is not another member of this cluster; check the lost nodes")));
    }
    if Majority::of(members, false).is_quorum(|voter| !lost.contains(&voter)) {
        let advice = "a majority survives without these nodes; replace them instead of retiring this node";
        return Err(NodeError::input(advice));
    }
    Ok(())
}

/// Applies the entire log, because the survivor may hold entries that were committed without its knowledge.
fn apply_all(image: &DiskImage<raft::HardState>, membership: Membership) -> Result<Snapshot, NodeError> {
    let mut machine = Sessions::<KeyValue>::default();
    let mut last = (LogBase::NONE, Default::default());
    if let Some(snapshot) = &image.snapshot {
        snapshot.data.load().and_then(|data| machine.restore(&data)).map_err(NodeError::input)?;
        last = (snapshot.meta.base(), snapshot.meta.log_time);
    }
    for entry in image.entries(last.0.index.next(), image.last_index()) {
        machine.apply_entry(entry.borrowed());
        last = (LogBase { index: entry.index, term: entry.term }, entry.log_time);
    }
    let ((LogBase { index, term }, log_time), digest) = (last, machine.snapshot_digest());
    let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
    Ok(Snapshot { meta, data: machine.snapshot().into() })
}
