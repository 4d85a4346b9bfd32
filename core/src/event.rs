//! The events of all protocols.
//!
//! Each protocol defines its own events. [`Event`] wraps them all for use in records.
//!
//! Events only explain a protocol's decisions to the user. They affect no digest, and no checker reads them.

use serde::{Deserialize, Serialize};

pub use crate::protocol::{ChangeOutcome, ChangeRejection, TransferRejection};
use crate::protocols::hybrid::{InnerEvent, rounds};
pub use crate::protocols::raft::{
    CommitReason, FollowerReason, IgnoreReason, Limit, SnapshotReason, TimerReason, VoteRejection,
};
use crate::protocols::{self, pbft};
use crate::replica::{ReplicaEvent, epoch, evidence};

macro_rules! any_event {
    ($($variant:ident $module:ident,)+) => {
        /// An event of any protocol.
        #[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum Event {
            $(#[doc = concat!("An event of ", stringify!($variant), ".")] $variant(protocols::$module::Event),)+
            /// An event of the hybrid protocol's two-round replication.
            Rounds(rounds::Event),
            /// An event of the PBFT instance that decides the hybrid protocol's switch. That instance has its own views
            /// and sequence numbers.
            Opening(pbft::Event),
            /// An event about evidence of misbehaviour.
            Evidence(evidence::Event),
            /// An event about a change of epoch.
            Epoch(epoch::Event),
        }

        $(impl From<protocols::$module::Event> for Event {
            #[inline]
            fn from(event: protocols::$module::Event) -> Self {
                Self::$variant(event)
            }
        })+
    };
}

crate::with_protocols!(any_event);

impl<E: Into<Self>> From<ReplicaEvent<E>> for Event {
    fn from(event: ReplicaEvent<E>) -> Self {
        match event {
            ReplicaEvent::Own(event) => event.into(),
            ReplicaEvent::Evidence(event) => Self::Evidence(event),
            ReplicaEvent::Epoch(event) => Self::Epoch(event),
        }
    }
}

impl From<InnerEvent> for Event {
    fn from(event: InnerEvent) -> Self {
        match event {
            InnerEvent::Switch(event) => Self::Hybrid(event),
            InnerEvent::Rounds(event) => Self::Rounds(event),
            InnerEvent::Opening(event) => Self::Opening(event),
            InnerEvent::Bft(event) => Self::Pbft(event),
        }
    }
}

impl From<rounds::Event> for Event {
    fn from(event: rounds::Event) -> Self {
        Self::Rounds(event)
    }
}
