//! Enums that let a record hold the message, hard state or status of any protocol.
//!
//! The enums are generated from the protocol registry. Raft is a special case: its hard state is too small to box, and
//! its status has no detail.

use core::convert::Infallible;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::NodeStatus;
use crate::event::Event;
use crate::protocol::{Protocol, TransferProgress};
use crate::protocols::{self, raft};
use crate::replica::epoch::{self, EpochStorage as _};
use crate::replica::evidence::Conviction;
use crate::storage::Hard;

/// A protocol whose types can be stored in records. Implemented by every registered protocol.
pub trait Recordable:
    Protocol<Message: Into<AnyMessage>, Hard: Into<AnyHard>, Event: Into<Event>, Detail: Into<Detail>>
{
    /// The node's status in its protocol-independent form.
    fn node_status(&self) -> NodeStatus {
        self.status().map(Into::into)
    }
}

impl<P> Recordable for P where
    P: Protocol<Message: Into<AnyMessage>, Hard: Into<AnyHard>, Event: Into<Event>, Detail: Into<Detail>>
{
}

macro_rules! any_message {
    ($($variant:ident $module:ident,)+) => {
        /// A message of any protocol. It hashes like the message inside, so wrapping changes no digest.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum AnyMessage {
            $(#[doc = concat!("A message of ", stringify!($variant), ".")] $variant(protocols::$module::Message),)+
        }

        impl Hash for AnyMessage {
            fn hash<H: Hasher>(&self, state: &mut H) {
                match self {
                    $(Self::$variant(message) => message.hash(state),)+
                }
            }
        }

        $(impl From<protocols::$module::Message> for AnyMessage {
            fn from(message: protocols::$module::Message) -> Self {
                Self::$variant(message)
            }
        })+
    };
}

macro_rules! any_hard {
    (Raft raft, $($variant:ident $module:ident,)+) => {
        /// The hard state of any protocol. It hashes like the state inside.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum AnyHard {
            /// Raft's term and vote.
            Raft(raft::HardState),
            $(
                #[doc = concat!("The hard state of ", stringify!($variant), ".")]
                $variant(Box<protocols::$module::HardState>),
            )+
        }

        impl Hash for AnyHard {
            fn hash<H: Hasher>(&self, state: &mut H) {
                match self {
                    Self::Raft(hard) => hard.hash(state),
                    $(Self::$variant(hard) => hard.hash(state),)+
                }
            }
        }

        impl Hard for AnyHard {
            fn payload_bytes(&self) -> u64 {
                match self {
                    Self::Raft(hard) => hard.payload_bytes(),
                    $(Self::$variant(hard) => hard.payload_bytes(),)+
                }
            }

            /// A Raft write, or a write from a different protocol than before, replaces the whole state.
            fn merge(&mut self, later: Self) {
                match (self, later) {
                    $((Self::$variant(hard), Self::$variant(later)) => hard.merge(*later),)+
                    (hard, later) => *hard = later,
                }
            }
        }

        $(impl From<protocols::$module::HardState> for AnyHard {
            fn from(hard: protocols::$module::HardState) -> Self {
                Self::$variant(Box::new(hard))
            }
        })+
    };
}

macro_rules! any_detail {
    (Raft raft, $($variant:ident $module:ident,)+) => {
        /// The protocol-specific part of a node's status.
        #[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[allow(clippy::large_enum_variant, reason = "a status keeps its detail in a box")]
        pub enum Detail {
            $(#[doc = concat!("A replica of ", stringify!($variant), ".")] $variant(protocols::$module::ReplicaStatus),)+
        }

        $(impl From<protocols::$module::ReplicaStatus> for Detail {
            fn from(replica: protocols::$module::ReplicaStatus) -> Self {
                Self::$variant(replica)
            }
        })+
    };
}

crate::with_protocols!(any_message);
crate::with_protocols!(any_hard);
crate::with_protocols!(any_detail);

impl AnyHard {
    /// The epoch state, or `None` for protocols that change membership without epochs.
    #[must_use]
    pub fn epoch(&self) -> Option<&epoch::HardState> {
        match self {
            Self::Raft(_) | Self::Paxos(_) => None,
            Self::Pbft(hard) => Some(hard.epoch()),
            Self::HotStuff(hard) => Some(hard.epoch()),
            Self::Hybrid(hard) => Some(hard.epoch()),
        }
    }
}

impl Default for AnyHard {
    /// A placeholder for any protocol. The first write replaces it.
    fn default() -> Self {
        Self::Raft(raft::HardState::default())
    }
}

impl From<raft::HardState> for AnyHard {
    fn from(hard: raft::HardState) -> Self {
        Self::Raft(hard)
    }
}

impl Detail {
    /// The status of PBFT, if this node runs it alone or within the hybrid.
    #[must_use]
    pub fn pbft(&self) -> Option<&protocols::pbft::ReplicaStatus> {
        match self {
            Self::Pbft(replica) => Some(replica),
            Self::Hybrid(replica) => replica.bft.as_ref(),
            Self::HotStuff(_) | Self::Paxos(_) => None,
        }
    }

    /// The convictions that this node has applied.
    #[must_use]
    pub fn convictions(&self) -> &[Conviction] {
        match self {
            Self::Pbft(replica) => &replica.convictions,
            Self::HotStuff(replica) => &replica.convictions,
            Self::Hybrid(replica) => &replica.convictions,
            Self::Paxos(_) => &[],
        }
    }

    /// The progress of the state transfer that this node is receiving.
    #[must_use]
    pub fn transfer(&self) -> Option<TransferProgress> {
        match self {
            Self::Pbft(replica) => replica.transfer,
            Self::HotStuff(replica) => replica.transfer,
            Self::Hybrid(replica) => match &replica.bft {
                Some(bft) => bft.transfer,
                None => replica.rounds.as_ref()?.transfer,
            },
            Self::Paxos(_) => None,
        }
    }
}

impl From<Infallible> for Detail {
    fn from(none: Infallible) -> Self {
        match none {}
    }
}
