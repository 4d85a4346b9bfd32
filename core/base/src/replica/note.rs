//! The event type of Byzantine fault-tolerant replicas, which combines protocol events with those of shared components.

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
