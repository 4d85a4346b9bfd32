//! The events that a replica reports.
//!
//! They come from its own protocol, or from the parts that all replicas share.

use super::{epoch, evidence};

/// An event at a replica whose protocol has the events `E`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note<E> {
    /// An event of the protocol.
    Own(E),
    /// An event about evidence of misbehaviour.
    Evidence(evidence::Event),
    /// An event about a change of epoch.
    Epoch(epoch::Event),
}

impl<E> From<evidence::Event> for Note<E> {
    fn from(event: evidence::Event) -> Self {
        Self::Evidence(event)
    }
}

impl<E> From<epoch::Event> for Note<E> {
    fn from(event: epoch::Event) -> Self {
        Self::Epoch(event)
    }
}
