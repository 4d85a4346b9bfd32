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
        ProtocolKind::Pbft => format_as::<pbft::Pbft<AllOn>>(config, &settings::pbft(config)?.0, state),
        ProtocolKind::HotStuff => format_as::<hotstuff::HotStuff<AllOn>>(config, &settings::hotstuff(config)?.0, state),
        ProtocolKind::Hybrid => format_as::<hybrid::Hybrid<AllOn>>(config, &settings::hybrid(config)?.0, state),
        ProtocolKind::Raft | ProtocolKind::Paxos => Err(NodeError::input("this protocol has no epochs")),
    }
}

fn format_as<P: Instance<Hard: StorableState>>(
    config: &ReplicaConfig,
    first: &P::Config,
    state: Option<Snapshot>,
) -> Result<(), NodeError> {
    let (node, members, state) = (config.node.id, settings::initial_members(config), state.map(Arc::new));
    let (index, term, log_time, digest) = (LogIndex(1), Term(0), WallTime(0), Digest(0));
    let meta = SnapshotMeta { index, term, log_time, membership: members.clone(), digest, subscription: None };
    let checkpoint =
        Checkpoint::of(Sequence(1), state.as_deref().unwrap_or(&Snapshot { meta, data: Default::default() }));
    let proof = EpochProof { epoch: 1, checkpoint, members: members.clone(), certificate: Certificate::default() };

    let blank = DiskImage::formatted(config.cluster.id, node, members);
    let before = P::recover(&P::in_epoch(first, 0, &proof.members.voters, None), node, &blank, 0, now());
    let (root, voters) = (proof.root(), &proof.members.voters);
    let mut image = P::begin(&P::in_epoch(first, 1, voters, Some(Arc::clone(&root))), &root, state.as_ref(), &before);
    *image.hard.epoch_mut() = HardState { number: 1, proofs: vec![Arc::new(proof)], ended: None };
    Ok(DiskStore::init(&settings::disk(config), &DiskImage { format: blank.format, ..image })?)
}

fn now() -> quorumscope_core::types::Now {
    Clock::since_epoch(0).now()
}
