//! Offline operations on a stopped node's data directory: format, restore and retire.

use bytes::Bytes;
use quorumscope_core::machine::kv::{self, KeyValue};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::{NodeId, WallTime};

use super::{Daemon, check_kind};
use quorumscope_node::runtime::{NodeError, offline};
use quorumscope_node::setup::backup;
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::storage::store::StoreError;

/// The state salvaged from a retired node.
#[derive(Clone, Debug)]
pub struct RetiredState {
    /// A backup with all of the node's log entries applied, whether committed or not.
    pub backup: Bytes,
    /// Restore from the survivor with the highest [rank](quorumscope_core::recovery::Salvage::rank).
    pub rank: (u64, u64),
    /// The other surviving voters. Each must be retired before the new cluster starts.
    pub survivors: Vec<NodeId>,
    /// The node's votes, for [`Daemon::retire`] on the survivor with the highest rank. Empty under Raft.
    pub votes: Vec<u8>,
}

impl Daemon {
    /// Formats the data directory of a new node.
    ///
    /// # Errors
    /// Fails if the directory already contains a store or is not writable, or if the node must be restored from a
    /// backup.
    pub fn init(config: &NodeConfig) -> Result<(), NodeError> {
        check_kind(config)?;
        check_needs_no_backup(config)?;
        offline::format(&config.replica(), None)
    }

    /// Formats the data directory of a node in a new cluster, seeding it with a backup's state and sessions.
    ///
    /// # Errors
    /// Fails if the backup is unreadable or is not the one named in the configuration, or if the directory cannot be
    /// formatted.
    pub fn restore(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError> {
        check_kind(config)?;
        check_backup(config, backup)?;
        let (_, saved_snapshot) = backup::decode(backup).map_err(NodeError::input)?;

        let meta = offline::restored_meta(&config.replica(), &saved_snapshot.meta);
        let rewind = config.cluster.restore_rewind(saved_snapshot.meta.log_time);
        let (digest, data) =
            kv::snapshot_from_backup(&saved_snapshot, meta.index, config.cluster.revision_floor(), rewind)
                .map_err(NodeError::input)?;
        let log_time = WallTime(saved_snapshot.meta.log_time.0 - rewind.0);
        let snapshot = Snapshot { meta: SnapshotMeta { log_time, digest, ..meta }, data: data.into() };
        offline::format(&config.replica(), Some(snapshot))
    }

    /// Retires a surviving node of a Raft or Paxos cluster that has lost its majority, and returns its state as a
    /// backup. A retired node can never start again.
    ///
    /// Under Paxos, retire all survivors without `votes` first. Then repeat the call on the one with the highest rank,
    /// with the [votes](RetiredState::votes) of the others.
    ///
    /// # Errors
    /// Fails if a majority remains without the `lost` nodes, or if the store cannot be read. Also fails if any of
    /// `votes` is corrupt, or comes from another cluster or from a survivor with a higher rank.
    pub fn retire(config: &NodeConfig, lost: &[NodeId], votes: &[Vec<u8>]) -> Result<RetiredState, NodeError> {
        if config.cluster.agents.is_some() || config.cluster.shards.is_some() {
            let kind = config.cluster.kind();
            return Err(NodeError::Input(format!("a node of {kind} cannot be retired; restore a backup instead")));
        }

        let protocol = config.cluster.protocol;
        let hint = "If the node runs your own state machine, call `Node::retire` in that application";
        if protocol.is_byzantine() {
            let reason =
                format!("a {protocol} server restores only backups that a quorum has signed; use the last one");
            return Err(NodeError::Input(format!("{reason}. {hint}")));
        }

        let retired = offline::retire(&config.replica(), lost, votes).map_err(|error| match error {
            NodeError::Store(StoreError::Foreign(_)) => NodeError::Input(format!("{error}. {hint}")),
            error => error,
        })?;

        let mut machine = Sessions::<KeyValue>::default();
        let meta = offline::replay(&mut machine, &retired.salvage)?;
        let meta = SnapshotMeta { digest: machine.snapshot_digest(), ..meta };
        let backup = backup::encode(protocol, &Snapshot { meta, data: machine.snapshot().into() });
        Ok(RetiredState { backup, rank: retired.salvage.rank, survivors: retired.survivors, votes: retired.votes })
    }
}

/// Checks that the node may be formatted without a backup.
pub fn check_needs_no_backup(config: &NodeConfig) -> Result<(), NodeError> {
    if offline::needs_backup(&config.replica()) {
        return Err(NodeError::input("this cluster must be restored from a backup; use --restore with that file"));
    }
    Ok(())
}

/// Checks that the node may be restored from `backup`.
pub fn check_backup(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError> {
    backup::check_kind(backup, config.cluster.kind()).map_err(NodeError::input)?;
    // A matching name also proves that a signed backup is the one whose signatures were verified. Nodes that
    // started from different states, or under the old cluster's ID, would silently diverge.
    if config.cluster.backup != Some(backup::name(backup).map_err(NodeError::input)?) {
        let advice = "this cluster was not generated for this backup; create a new one with `config generate --backup`";
        return Err(NodeError::input(advice));
    }
    if !config.cluster.is_initial_member(config.node.id) {
        return Err(NodeError::input(
            "this node joins a running cluster and copies its state; format it without a backup",
        ));
    }
    Ok(())
}
