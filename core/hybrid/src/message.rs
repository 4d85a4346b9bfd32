//! Messages of the hybrid protocol.
//!
//! `Message` wraps the messages of each inner protocol and adds those that change the phase. Each statement is signed
//! in the domain of its instance. Messages are tagged with their era, except in the first era, which most clusters
//! never leave.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Signature, Statement};
use quorumscope_base::types::NodeId;
use quorumscope_bft::epoch::{self};
use quorumscope_bft::evidence::Evidence;
use quorumscope_bft::in_epochs;
use quorumscope_pbft as pbft;
use serde::{Deserialize, Deserializer, Serialize};

use super::HardState;
use super::history::Stop;
use super::rounds::{self, ChainCheckpoint};

/// The statement type tag of an alarm, in the two-round protocol's signature domain.
const ALARM_TAG: u8 = 5;

/// The statement that a replica signs at threat level *high* or above.
#[must_use]
pub fn alarm_statement(domain: &Domain) -> Statement {
    Statement::new(domain, ALARM_TAG)
}

/// The statement type tag of a `Calm` statement, in the hybrid signature domain of the PBFT instance.
const CALM_TAG: u8 = 6;

/// The statement that a replica signs once its threat level has stayed below *high* for the dwell time.
#[must_use]
pub(super) fn calm_statement(domain: &Domain) -> Statement {
    Statement::new(domain, CALM_TAG)
}

/// A replica's phase within its era.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The replica runs the two-round protocol.
    #[default]
    Rounds,
    /// The replica has stopped and is waiting for the opening instance to decide the start history.
    Stopped,
    /// The start history is decided, and the replica is fetching any missing part of it.
    Opened,
    /// The replica runs PBFT.
    Bft,
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A message of the two-round protocol.
    Rounds(rounds::Message),
    /// A message of the opening, the instance that decides PBFT's start history.
    Opening(pbft::Message),
    /// A message of the main PBFT instance.
    Bft(pbft::Message),
    /// Signed alarms from replicas at threat level *high* or above. f+1 alarms stop the two-round protocol. Any peer
    /// may forward them.
    Alarms(Vec<(NodeId, Signature)>),
    /// A replica's stop statement.
    Stop(Arc<Stop>),
    /// The opening instance's decision, with its commit certificate.
    Opened(Box<pbft::Committed>),
    /// The sender's phase. A peer in a later phase helps it catch up.
    InPhase(Phase),
    /// Signed statements from replicas whose threat level has stayed below *high* for the dwell time. A quorum of them
    /// ends PBFT. Any peer may forward them.
    Calm(Vec<(NodeId, Signature)>),
    /// The sender's final PBFT state, signed as a checkpoint of the next two-round instance. That instance starts from
    /// the state that a quorum signs.
    Root(Box<(ChainCheckpoint, Signature)>),
    /// Evidence that a node is Byzantine.
    Evidence(Arc<Evidence>),
    /// Wraps a message from any era but the first.
    Later {
        /// The era number.
        era: u64,
        /// The wrapped message, which cannot itself be a `Later`.
        #[serde(deserialize_with = "deserialize_inner")]
        message: Box<Message>,
    },
    /// Wraps a message from any epoch but the first. [`epoch`] handles this variant and `Epoch`.
    InEpoch {
        /// The epoch number.
        epoch: u64,
        /// The wrapped message, which cannot itself be an `InEpoch`.
        #[serde(with = "in_era")]
        message: Box<Message>,
    },
    /// An epoch-change message.
    Epoch(Box<epoch::Message>),
}

impl Message {
    /// Whether the message bypasses the queue of a link with a backlog. Votes and requests for data do.
    pub(crate) fn is_urgent(&self) -> bool {
        match self {
            Self::Rounds(message) => message.is_urgent(),
            Self::Opening(message) | Self::Bft(message) => message.is_urgent(),
            Self::Later { message, .. } | Self::InEpoch { message, .. } => message.is_urgent(),
            Self::Opened(_) | Self::Evidence(_) => false,
            Self::Alarms(_) | Self::Stop(_) | Self::InPhase(_) | Self::Calm(_) | Self::Root(_) | Self::Epoch(_) => true,
        }
    }
}

in_epochs!(Message::InEpoch, HardState);

/// A message inside an era wrapper. Wrappers cannot nest, which bounds the decoder's depth.
#[derive(Deserialize)]
#[serde(remote = "Message")]
enum InnerMessage {
    Rounds(rounds::Message),
    Opening(pbft::Message),
    Bft(pbft::Message),
    Alarms(Vec<(NodeId, Signature)>),
    Stop(Arc<Stop>),
    Opened(Box<pbft::Committed>),
    InPhase(Phase),
    Calm(Vec<(NodeId, Signature)>),
    Root(Box<(ChainCheckpoint, Signature)>),
    Evidence(Arc<Evidence>),
}

fn deserialize_inner<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
    InnerMessage::deserialize(deserializer).map(Box::new)
}

/// Serializes the payload of `Message::InEpoch` as an `(era, message)` pair.
mod in_era {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Message, deserialize_inner};

    #[derive(Deserialize)]
    struct EraMessage(u64, #[serde(deserialize_with = "deserialize_inner")] Box<Message>);

    pub(super) fn serialize<S: Serializer>(message: &Message, serializer: S) -> Result<S::Ok, S::Error> {
        match message {
            Message::Later { era, message } => (*era, &**message).serialize(serializer),
            first_era => (0_u64, first_era).serialize(serializer),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
        let EraMessage(era, message) = EraMessage::deserialize(deserializer)?;
        Ok(match era {
            0 => message,
            era => Box::new(Message::Later { era, message }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn era_envelope_round_trips_and_rejects_nesting() {
        let in_later_era = |message| Message::Later { era: 3, message: Box::new(message) };
        let signatures = vec![(NodeId(2), Signature([7; 64]))];
        for message in [Message::Alarms(signatures.clone()), Message::InPhase(Phase::Bft), Message::Calm(signatures)] {
            let bytes = postcard::to_allocvec(&in_later_era(message.clone())).expect("bytes");
            assert_eq!(postcard::from_bytes(&bytes), Ok(in_later_era(message)));
        }

        for era in [0, 3] {
            let inner = Message::InPhase(Phase::Bft);
            let inner = if era == 0 { inner } else { in_later_era(inner) };
            let message = Message::InEpoch { epoch: 2, message: Box::new(inner) };
            let bytes = postcard::to_allocvec(&message).expect("bytes");
            assert_eq!(postcard::from_bytes(&bytes), Ok(message.clone()));
            let json = serde_json::to_string(&message).expect("a text");
            assert_eq!(serde_json::from_str::<Message>(&json).expect("a message"), message);
            let nested = Message::InEpoch { epoch: 3, message: Box::new(message) };
            assert!(postcard::from_bytes::<Message>(&postcard::to_allocvec(&nested).expect("bytes")).is_err());
        }

        let nested = postcard::to_allocvec(&in_later_era(in_later_era(Message::InPhase(Phase::Bft)))).expect("bytes");
        assert!(postcard::from_bytes::<Message>(&nested).is_err());
    }
}
