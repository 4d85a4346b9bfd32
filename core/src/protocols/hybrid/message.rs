//! The hybrid's messages.
//!
//! The messages of each phase, and those that change the phase. Each statement is signed in the domain of its instance.
//! Messages name their era, except in the first era, which most clusters never leave.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use super::HardState;
use super::history::Stop;
use super::rounds::{self, Sealed};
use crate::crypto::{Domain, Signature, Statement};
use crate::protocols::pbft;
use crate::replica::epoch::{self, in_epochs};
use crate::replica::evidence::Evidence;
use crate::types::NodeId;

/// The kind of an alarm, among the statements of the two rounds.
const ALARM: u8 = 5;

/// The statement that a replica signs at threat level *high* or above.
#[must_use]
pub fn alarm(domain: &Domain) -> Statement {
    Statement::new(domain, ALARM)
}

/// The kind of a calm statement, among the hybrid's statements in PBFT's instance.
const CALM: u8 = 6;

/// The statement that a replica signs once its threat level has stayed below *high* for the dwell time.
#[must_use]
pub(super) fn calm(domain: &Domain) -> Statement {
    Statement::new(domain, CALM)
}

/// A replica's phase within its era.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Two rounds.
    #[default]
    Rounds,
    /// The replica has stopped and waits for the opening to decide the start history.
    Stopped,
    /// The start history is decided. The replica fetches the links that it lacks.
    Opened,
    /// PBFT.
    Bft,
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A message of the two rounds.
    Rounds(rounds::Message),
    /// A message of the opening, the instance that decides PBFT's start history.
    Opening(pbft::Message),
    /// A message of PBFT.
    Bft(pbft::Message),
    /// Alarms of replicas at threat level *high* or above. f+1 alarms end the two rounds. Any peer may forward them.
    Alarms(Vec<(NodeId, Signature)>),
    /// A replica has stopped.
    Stop(Arc<Stop>),
    /// The opening's decision, with its proof.
    Opened(Box<pbft::Committed>),
    /// The sender's phase. A peer in a later phase helps it catch up.
    #[serde(rename = "Where")]
    InPhase(Phase),
    /// Statements of replicas that have been calm for the dwell time. A quorum ends PBFT. Any peer may forward them.
    Calm(Vec<(NodeId, Signature)>),
    /// The sender's final PBFT state, signed as a checkpoint of the next two rounds. They start from the state that a
    /// quorum signs.
    Root(Box<(Sealed, Signature)>),
    /// Evidence that a node has lied.
    Evidence(Arc<Evidence>),
    /// A message of an era after the first.
    Later {
        /// The era.
        era: u64,
        /// The wrapped message. Wrappers of this kind do not nest.
        #[serde(deserialize_with = "flat")]
        message: Box<Message>,
    },
    /// A message of an epoch after the first, in one of its eras. [`epoch`] handles this variant and the next.
    InEpoch {
        /// The epoch.
        epoch: u64,
        /// The wrapped message. Wrappers of this kind do not nest.
        #[serde(with = "in_era")]
        message: Box<Message>,
    },
    /// A message about epochs.
    Epoch(Box<epoch::Message>),
}

in_epochs!(Message::InEpoch, HardState);

/// A message inside an era wrapper. Wrappers cannot nest, which bounds the decoder's depth.
#[derive(Deserialize)]
#[serde(remote = "Message")]
enum Flat {
    Rounds(rounds::Message),
    Opening(pbft::Message),
    Bft(pbft::Message),
    Alarms(Vec<(NodeId, Signature)>),
    Stop(Arc<Stop>),
    Opened(Box<pbft::Committed>),
    #[serde(rename = "Where")]
    InPhase(Phase),
    Calm(Vec<(NodeId, Signature)>),
    Root(Box<(Sealed, Signature)>),
    Evidence(Arc<Evidence>),
}

fn flat<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
    Flat::deserialize(deserializer).map(Box::new)
}

/// Encodes a message of a later epoch as its era and a message of that era.
mod in_era {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Message, flat};

    #[derive(Deserialize)]
    struct Of(u64, #[serde(deserialize_with = "flat")] Box<Message>);

    pub(super) fn serialize<S: Serializer>(message: &Message, serializer: S) -> Result<S::Ok, S::Error> {
        match message {
            Message::Later { era, message } => (*era, &**message).serialize(serializer),
            first => (0_u64, first).serialize(serializer),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Message>, D::Error> {
        let Of(era, message) = Of::deserialize(deserializer)?;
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
    fn a_message_of_a_later_era_travels_and_one_within_another_does_not() {
        let later = |message| Message::Later { era: 3, message: Box::new(message) };
        let said = vec![(NodeId(2), Signature([7; 64]))];
        for message in [Message::Alarms(said.clone()), Message::InPhase(Phase::Bft), Message::Calm(said)] {
            let bytes = postcard::to_allocvec(&later(message.clone())).expect("bytes");
            assert_eq!(postcard::from_bytes(&bytes), Ok(later(message)));
        }
        for era in [0, 3] {
            let said = Message::InPhase(Phase::Bft);
            let said = if era == 0 { said } else { later(said) };
            let message = Message::InEpoch { epoch: 2, message: Box::new(said) };
            let bytes = postcard::to_allocvec(&message).expect("bytes");
            assert_eq!(postcard::from_bytes(&bytes), Ok(message.clone()));
            let text = serde_json::to_string(&message).expect("a text");
            assert_eq!(serde_json::from_str::<Message>(&text).expect("a message"), message);
            let nested = Message::InEpoch { epoch: 3, message: Box::new(message) };
            assert!(postcard::from_bytes::<Message>(&postcard::to_allocvec(&nested).expect("bytes")).is_err());
        }
        let nested = postcard::to_allocvec(&later(later(Message::InPhase(Phase::Bft)))).expect("bytes");
        assert!(postcard::from_bytes::<Message>(&nested).is_err());
    }
}
