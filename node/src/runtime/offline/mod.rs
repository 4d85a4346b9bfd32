//! Initializes, restores, reads and retires the data directory of a stopped node, for both the library and the server.
//!
//! A restore always creates a new cluster, with its own ID and certificate authority. Members of the old cluster
//! therefore fail the handshake, even at the same addresses.

mod bootstrap;
mod votes;

use quorumscope_core::executor::{ApplyEntry, LogApplier};
use quorumscope_core::recovery::Salvage;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, LogIndex, NodeId, Term};

use super::{NodeError, launch, settings};
use crate::setup::backup::RESTORE_INDEX_GAP;
use crate::setup::config::{ProtocolKind, ReplicaConfig};
use crate::storage::disk::{DiskStore, StorableState};
use crate::storage::store::StoreError;

/// The number of entries that a replay applies in one batch.
const REPLAY_BATCH_ENTRIES: usize = 256;

/// Whether the node must be restored from a backup, instead of being initialized empty.
#[must_use]
pub fn needs_backup(config: &ReplicaConfig) -> bool {
    config.cluster.backup.is_some() && config.cluster.is_initial_member(config.node.id)
}

/// Formats the data directory of a new node. `state` is set if the node [needs a backup](needs_backup).
pub fn format(config: &ReplicaConfig, state: Option<Snapshot>) -> Result<(), NodeError> {
    if config.cluster.backup.is_some() && config.cluster.protocol.is_byzantine() {
        return bootstrap::format(config, state);
    }
    launch::format(config, state)
}

/// The metadata of a restored cluster's first snapshot. The caller updates the digest.
#[must_use]
pub fn restored_meta(config: &ReplicaConfig, backup: &SnapshotMeta) -> SnapshotMeta {
    let index = LogIndex(backup.index.0.saturating_add(RESTORE_INDEX_GAP));
    SnapshotMeta { index, term: Term(0), membership: settings::initial_members(config), ..*backup }
}

/// The contents of a retired node's store.
#[derive(Debug)]
pub struct RetiredStore {
    /// The node's history.
    pub salvage: Salvage,
    /// The other surviving voters.
    pub survivors: Vec<NodeId>,
    /// The node's encoded votes. Empty under Raft.
    pub votes: Vec<u8>,
}

/// Retires a node whose cluster has no quorum without the `lost` nodes, so that it never starts again. `votes` are
/// those of other survivors. The call can be repeated.
pub fn retire(config: &ReplicaConfig, lost: &[NodeId], votes: &[Vec<u8>]) -> Result<RetiredStore, NodeError> {
    match config.cluster.protocol {
        ProtocolKind::Raft => retire_as(config, lost, votes, |image, _| Salvage::from_raft(image)),
        ProtocolKind::Paxos => retire_as(config, lost, votes, Salvage::from_paxos),
        ProtocolKind::Pbft => retire_as(config, lost, votes, Salvage::from_pbft),
        ProtocolKind::HotStuff => retire_as(config, lost, votes, Salvage::from_hotstuff),
        ProtocolKind::Hybrid => retire_as(config, lost, votes, Salvage::from_hybrid),
    }
}

fn retire_as<H: StorableState>(
    config: &ReplicaConfig,
    lost: &[NodeId],
    votes: &[Vec<u8>],
    salvage: fn(&DiskImage<H>, &[H]) -> Salvage,
) -> Result<RetiredStore, NodeError> {
    let check_lost_nodes = |salvaged: &Salvage| salvaged.check_lost(config.node.id, lost).map_err(NodeError::input);
    match launch::open_store(config) {
        Ok((_, image)) => drop(check_lost_nodes(&salvage(&image, &[]))?),
        Err(StoreError::Retired) => {}
        Err(StoreError::Locked) => return Err(NodeError::input("the node is running; shut it down first")),
        Err(error) if error.is_loss() => {
            return Err(NodeError::Input(format!("{error}; retire another survivor, or restore a backup")));
        }
        Err(error) => return Err(error.into()),
    }

    let image = DiskStore::retire(&settings::disk(config))?;
    let local_salvage = salvage(&image, &[]);
    let survivors = check_lost_nodes(&local_salvage)?;
    let (senders, other_states): (Vec<_>, Vec<_>) =
        votes::decode(config, local_salvage.rank, votes)?.into_iter().unzip();
    let votes = votes::encode(config, local_salvage.rank, &image.hard)?;

    // A database cannot undo a value that another survivor's vote overrides, so it gets all votes at once or none.
    if config.is_on_disk
        && config.cluster.protocol == ProtocolKind::Paxos
        && let Some(missing) = survivors.iter().find(|survivor| !senders.contains(survivor))
    {
        if !senders.is_empty() {
            return Err(NodeError::Input(format!("the votes of {missing} are missing; add them, or name it as lost")));
        }
        let mut chosen_only = salvage(&DiskImage { hard: H::default(), ..image }, &[]);
        chosen_only.rank = local_salvage.rank;
        return Ok(RetiredStore { salvage: chosen_only, survivors, votes });
    }
    Ok(RetiredStore { salvage: salvage(&image, &other_states), survivors, votes })
}

/// Reads the history of a stopped node, and changes nothing.
pub fn read_history(config: &ReplicaConfig) -> Result<Salvage, NodeError> {
    let disk = &settings::disk(config);
    let history = match config.cluster.protocol {
        ProtocolKind::Raft => DiskStore::inspect(disk).map(|image| Salvage::from_raft(&image)),
        ProtocolKind::Paxos => DiskStore::inspect(disk).map(|image| Salvage::from_paxos(&image, &[])),
        ProtocolKind::Pbft => DiskStore::inspect(disk).map(|image| Salvage::from_pbft(&image, &[])),
        ProtocolKind::HotStuff => DiskStore::inspect(disk).map(|image| Salvage::from_hotstuff(&image, &[])),
        ProtocolKind::Hybrid => DiskStore::inspect(disk).map(|image| Salvage::from_hybrid(&image, &[])),
    };
    history.map_err(|error| match error {
        StoreError::Locked => {
            NodeError::input("the node is running; shut it down, or use a copy of its data directory")
        }
        StoreError::NotFormatted => {
            NodeError::Input(format!("{} holds no node's data; check `node.data`", config.node.data.display()))
        }
        error => error.into(),
    })
}

/// Brings a new state machine to the end of a salvaged history. Returns the state's metadata, except for the digest.
pub fn replay(machine: &mut dyn LogApplier, salvage: &Salvage) -> Result<SnapshotMeta, NodeError> {
    if let Some(snapshot) = &salvage.snapshot {
        install(machine, snapshot)?;
    }
    for batch in salvage.entries.chunks(REPLAY_BATCH_ENTRIES) {
        let mut apply_entries = |apply: ApplyEntry<'_>| {
            for entry in batch {
                apply(entry.borrowed());
            }
        };
        if !machine.apply_in_transaction(&mut apply_entries) {
            apply_entries(&mut |entry| machine.apply(entry));
            machine.end_batch();
        }
        check_failure(machine)?;
    }
    Ok(SnapshotMeta {
        index: salvage.last.index,
        term: salvage.last.term,
        log_time: salvage.log_time,
        membership: salvage.members.clone(),
        digest: Digest(0),
        subscription: None,
    })
}

pub(crate) fn install(machine: &mut dyn LogApplier, snapshot: &Snapshot) -> Result<(), NodeError> {
    let installed = machine.install(snapshot);
    check_failure(machine)?;
    installed.map_err(|error| NodeError::StateMachine(error.to_string()))
}

pub(crate) fn check_failure(machine: &dyn LogApplier) -> Result<(), NodeError> {
    match machine.failure() {
        Some(reason) => Err(NodeError::StateMachine(reason.into())),
        None => Ok(()),
    }
}
