//! The event type of Byzantine fault-tolerant replicas, which combines protocol events with those of shared components.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::{LogIndex, NodeId, Sequence};
use serde::{Deserialize, Serialize};

use super::{epoch, evidence};

/// An event emitted by a replica. `E` is the protocol's own event type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaEvent<E> {
    /// An event of the protocol.
    Own(E),
    /// An event about evidence of misbehaviour.
    Evidence(evidence::Event),
    /// An event about an epoch change.
    Epoch(epoch::Event),
}

impl<E> From<evidence::Event> for ReplicaEvent<E> {
    fn from(event: evidence::Event) -> Self {
        Self::Evidence(event)
    }
}

impl<E> From<epoch::Event> for ReplicaEvent<E> {
    fn from(event: epoch::Event) -> Self {
        Self::Epoch(event)
    }
}

/// An event that PBFT and the hybrid's two-round protocol share. Each wraps it in its own event type.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KernelEvent {
    /// A backup forwarded client requests to the leader (PBFT §4.1).
    RequestsRelayed {
        /// The leader.
        leader: NodeId,
        /// The number of bundles forwarded.
        bundles: u64,
    },
    /// The replica took a snapshot for a checkpoint and hashed it (PBFT §4.3).
    CheckpointTaken {
        /// The sequence number.
        sequence: Sequence,
        /// The index of the last entry in the snapshot.
        index: LogIndex,
        /// The hash of the snapshot.
        snapshot: Hash256,
    },
    /// A quorum has signed a checkpoint, so the log up to it can be discarded (PBFT §4.3).
    CheckpointStable {
        /// The sequence number.
        sequence: Sequence,
        /// The signers.
        by: Vec<NodeId>,
        /// Whether this replica has its own snapshot of the checkpoint.
        held: bool,
    },
    /// The replica started a state transfer.
    TransferBegan {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The peer that announced the checkpoint. All peers serve it.
        from: NodeId,
        /// The size of the snapshot, in bytes.
        bytes: u64,
    },
    /// A part of the fetched state did not match the certified hash and was discarded.
    InvalidChunk {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The sender.
        by: NodeId,
    },
    /// A fetched snapshot replaced the replica's state.
    Transferred {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The index of the last entry in the snapshot.
        index: LogIndex,
    },
}

impl<E: From<KernelEvent>> From<KernelEvent> for ReplicaEvent<E> {
    fn from(event: KernelEvent) -> Self {
        Self::Own(event.into())
    }
}
