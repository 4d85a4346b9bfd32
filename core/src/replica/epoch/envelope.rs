//! Envelopes that add epochs to a protocol's messages and hard state.
//!
//! The executor sees only the protocol's own types. Each message type has two extra variants: one wraps a message of a
//! later epoch, and one carries epoch messages. Each hard state has a field for its epoch. [`in_epochs`] names these
//! parts, and this module handles them.

use super::{hard, message};

/// A message, classified by its envelope.
#[derive(Clone, Debug, PartialEq)]
pub enum Sorted<M> {
    /// A bare protocol message: one of epoch 0, or the content of a later one.
    Own(M),
    /// A message of an epoch after 0.
    Later(u64, M),
    /// A message about epochs.
    Epoch(Box<message::Message>),
}

/// The borrowed form of `Sorted`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Seen<'a, M> {
    /// A bare protocol message.
    Own(&'a M),
    /// A message of an epoch after 0.
    Later(u64, &'a M),
    /// A message about epochs.
    Epoch(&'a message::Message),
}

/// A protocol's messages, with those of later epochs and those about epochs.
pub trait Envelope: Sized {
    /// A message of a later epoch.
    fn later(epoch: u64, message: Self) -> Self;

    /// A message about epochs.
    fn about_epochs(message: message::Message) -> Self;

    /// Classifies the message.
    fn sort(self) -> Sorted<Self>;

    /// Like `sort`, but borrows the message.
    fn see(&self) -> Seen<'_, Self>;
}

/// A protocol's hard state that includes the state of epochs.
pub trait Kept {
    /// The state of epochs.
    fn epoch(&self) -> &hard::HardState;

    /// The state of epochs, mutable.
    fn epoch_mut(&mut self) -> &mut hard::HardState;
}

/// Implements `Envelope` and `Kept` for a message with variants `$later` and `Epoch`, and a state with a field `epoch`.
macro_rules! in_epochs {
    ($message:ident :: $later:ident, $hard:ident) => {
        impl $crate::replica::epoch::Envelope for $message {
            fn later(epoch: u64, message: Self) -> Self {
                Self::$later { epoch, message: Box::new(message) }
            }

            fn about_epochs(message: $crate::replica::epoch::Message) -> Self {
                Self::Epoch(Box::new(message))
            }

            fn sort(self) -> $crate::replica::epoch::Sorted<Self> {
                match self {
                    Self::$later { epoch, message } => $crate::replica::epoch::Sorted::Later(epoch, *message),
                    Self::Epoch(message) => $crate::replica::epoch::Sorted::Epoch(message),
                    message => $crate::replica::epoch::Sorted::Own(message),
                }
            }

            fn see(&self) -> $crate::replica::epoch::Seen<'_, Self> {
                match self {
                    Self::$later { epoch, message } => $crate::replica::epoch::Seen::Later(*epoch, message),
                    Self::Epoch(message) => $crate::replica::epoch::Seen::Epoch(message),
                    message => $crate::replica::epoch::Seen::Own(message),
                }
            }
        }

        impl $crate::replica::epoch::Kept for $hard {
            fn epoch(&self) -> &$crate::replica::epoch::HardState {
                &self.epoch
            }

            fn epoch_mut(&mut self) -> &mut $crate::replica::epoch::HardState {
                &mut self.epoch
            }
        }
    };
}
pub(crate) use in_epochs;

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use super::Envelope;
    use crate::protocols::{hotstuff, pbft};

    /// Decoding has a bounded depth, whatever a peer has sent.
    fn travels_and_is_not_nested<M: Envelope + Clone + Debug + PartialEq + Serialize + DeserializeOwned>(own: M) {
        let bytes = |message: &M| postcard::to_allocvec(message).expect("bytes");
        let later = M::later(2, own.clone());
        for message in [&own, &later] {
            assert_eq!(postcard::from_bytes::<M>(&bytes(message)).as_ref(), Ok(message));
        }
        let nested = M::later(3, later);
        assert!(postcard::from_bytes::<M>(&bytes(&nested)).is_err());
    }

    #[test]
    fn a_message_of_a_later_epoch_travels_and_one_within_another_does_not() {
        travels_and_is_not_nested(pbft::Message::FetchValues(Vec::new()));
        travels_and_is_not_nested(hotstuff::Message::Blocks(Vec::new()));
    }
}
