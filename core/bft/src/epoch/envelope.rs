//! Envelopes that add epochs to a protocol's messages and hard state.
//!
//! The executor sees only the protocol's own types. Each message type therefore has two extra variants: one wraps a
//! message from an epoch after the first, and one carries epoch control messages. Each hard state has an `epoch` field.
//! The `in_epochs` macro implements this module's traits on top of these variants and this field.

use super::{hard, message};

/// A message, classified by its envelope.
#[derive(Clone, Debug, PartialEq)]
pub enum Classified<M> {
    /// A protocol message without an envelope: either from epoch 0, or already unwrapped.
    Unwrapped(M),
    /// A protocol message from the given epoch, which is greater than 0.
    Later(u64, M),
    /// An epoch control message.
    Epoch(Box<message::Message>),
}

/// The borrowed form of `Classified`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ClassifiedRef<'a, M> {
    /// A protocol message without an envelope.
    Unwrapped(&'a M),
    /// A protocol message from the given epoch, which is greater than 0.
    Later(u64, &'a M),
    /// An epoch control message.
    Epoch(&'a message::Message),
}

/// A protocol message type that can carry an epoch number or an epoch control message.
pub trait Envelope: Sized {
    /// Wraps `message` in an envelope for `epoch`.
    fn in_later_epoch(epoch: u64, message: Self) -> Self;

    /// Wraps an epoch control message.
    fn epoch_control(message: message::Message) -> Self;

    /// Classifies the message.
    fn classify(self) -> Classified<Self>;

    /// Like `classify`, but borrows the message.
    fn classify_ref(&self) -> ClassifiedRef<'_, Self>;
}

/// A protocol's hard state that embeds the hard state of the epoch layer.
pub trait EpochStorage {
    /// Returns the epoch state.
    fn epoch(&self) -> &hard::HardState;

    /// Returns a mutable reference to the epoch state.
    fn epoch_mut(&mut self) -> &mut hard::HardState;
}

/// Implements `Envelope` and `EpochStorage` for a message with variants `$later` and `Epoch`, and a state with a field
/// `epoch`.
#[macro_export]
macro_rules! in_epochs {
    ($message:ident :: $later:ident, $hard:ident) => {
        impl $crate::epoch::Envelope for $message {
            fn in_later_epoch(epoch: u64, message: Self) -> Self {
                Self::$later { epoch, message: Box::new(message) }
            }

            fn epoch_control(message: $crate::epoch::Message) -> Self {
                Self::Epoch(Box::new(message))
            }

            fn classify(self) -> $crate::epoch::Classified<Self> {
                match self {
                    Self::$later { epoch, message } => $crate::epoch::Classified::Later(epoch, *message),
                    Self::Epoch(message) => $crate::epoch::Classified::Epoch(message),
                    message => $crate::epoch::Classified::Unwrapped(message),
                }
            }

            fn classify_ref(&self) -> $crate::epoch::ClassifiedRef<'_, Self> {
                match self {
                    Self::$later { epoch, message } => $crate::epoch::ClassifiedRef::Later(*epoch, message),
                    Self::Epoch(message) => $crate::epoch::ClassifiedRef::Epoch(message),
                    message => $crate::epoch::ClassifiedRef::Unwrapped(message),
                }
            }
        }

        impl $crate::epoch::EpochStorage for $hard {
            fn epoch(&self) -> &$crate::epoch::HardState {
                &self.epoch
            }

            fn epoch_mut(&mut self) -> &mut $crate::epoch::HardState {
                &mut self.epoch
            }
        }
    };
}
