//! Bootstraps a Byzantine cluster from a backup.
//!
//! An epoch can start from any state, so a restored cluster starts in epoch 1 with the backup's state as its root; no
//! node is ever in epoch 0. The proof of epoch 1 is unsigned: each node trusts it because the operator supplies it when
//! formatting the data directory. A node that joins later needs no backup, because it never votes in epoch 1 and
//! fetches the root of a later epoch.

use std::sync::Arc;

use quorumscope_core::protocols::raft::AllOn;
use quorumscope_core::protocols::{hotstuff, hybrid, pbft};
use quorumscope_core::replica::epoch::{EpochProof, EpochStorage as _, HardState, Instance};
use quorumscope_core::replica::{Certificate, Checkpoint};
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, LogIndex, Sequence, Term, WallTime};

use crate::os::clock::Clock;
use crate::runtime::{NodeError, settings};
use crate::setup::config::{ProtocolKind, ReplicaConfig};
use crate::storage::disk::{DiskStore, StorableState};

/// Formats the data directory of a node in a restored cluster. `state` is `None` for a node that joins later.
pub(super) fn format(config: &ReplicaConfig, state: Option<Snapshot>) -> Result<(), NodeError> {
    match config.cluster.protocol {
        ProtocolKind::Pbft => {
            let (protocol_config, _) = settings::pbft(config)?;
            format_as::<pbft::Pbft<AllOn>>(config, &protocol_config, state)
        }
        ProtocolKind::HotStuff => {
            let (protocol_config, _) = settings::hotstuff(config)?;
            format_as::<hotstuff::HotStuff<AllOn>>(config, &protocol_config, state)
        }
        ProtocolKind::Hybrid => {
            let (protocol_config, _) = settings::hybrid(config)?;
            format_as::<hybrid::Hybrid<AllOn>>(config, &protocol_config, state)
        }
        ProtocolKind::Raft | ProtocolKind::Paxos => Err(NodeError::input("this protocol has no epochs")),
    }
}

fn format_as<P: Instance<Hard: StorableState>>(
    config: &ReplicaConfig,
    protocol_config: &P::Config,
    state: Option<Snapshot>,
) -> Result<(), NodeError> {
    let node = config.node.id;
    let members = settings::initial_members(config);
    let state = state.map(Arc::new);

    // Build the unsigned proof of epoch 1. A node that joins later has no state, so it uses an empty one.
    let empty_meta = SnapshotMeta {
        index: LogIndex(1),
        term: Term(0),
        log_time: WallTime(0),
        membership: members.clone(),
        digest: Digest(0),
        subscription: None,
    };
    let empty_state = Snapshot { meta: empty_meta, data: Default::default() };
    let checkpoint = Checkpoint::of_snapshot(Sequence(1), state.as_deref().unwrap_or(&empty_state));
    let proof = EpochProof { epoch: 1, checkpoint, members: members.clone(), certificate: Certificate::default() };

    // An epoch begins from the replica of the previous one, so recover an empty replica of epoch 0.
    let blank = DiskImage::formatted(config.cluster.id, node, members);
    let voters = &proof.members.voters;
    let epoch_0_config = P::in_epoch(protocol_config, 0, voters, None);
    let now = Clock::since_epoch(0).now();
    let epoch_0_replica = P::recover(&epoch_0_config, node, &blank, 0, now);

    let root = proof.root();
    let epoch_1_config = P::in_epoch(protocol_config, 1, voters, Some(Arc::clone(&root)));
    let mut image = P::begin(&epoch_1_config, &root, state.as_ref(), &epoch_0_replica);
    *image.hard.epoch_mut() = HardState { number: 1, proofs: vec![Arc::new(proof)], ended: None };
    Ok(DiskStore::init(&settings::disk(config), &DiskImage { format: blank.format, ..image })?)
}
