//! The encoding of transitions, and their cost against the bounds.
//!
//! A move encodes a node and an input as a small number. Its outcome is then a table lookup, and millions of paths fit
//! in memory. `cluster` applies moves, and `describe` describes them.

use super::local::small;

/// A transition between two states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Move {
    /// The 0-based index of the node.
    pub(super) node: u8,
    pub(super) input: PackedInput,
    /// The index in the state of the slot that held the delivered message.
    pub(super) slot: Option<u8>,
}

/// The kinds of [`PackedInput`].
pub(super) mod kind {
    pub(crate) const TIMES_OUT: u32 = 0;
    pub(crate) const SYNCS: u32 = 1;
    pub(crate) const LOSES_STORE: u32 = 2;
    pub(crate) const COMMAND: u32 = 3;
    pub(crate) const CRASHES: u32 = 4;
    pub(crate) const RECEIVES: u32 = 5;
}

// The layout of a `PackedInput`: three bits each for the kind, the sender and the crash point, then the argument.
const FIELD_MASK: u32 = 0b111;
const SENDER_SHIFT: u32 = 3;
const CUT_SHIFT: u32 = 6;
const ARGUMENT_SHIFT: u32 = 9;

/// A node's input, packed into a number for the lookup of its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PackedInput(pub(super) u32);

impl PackedInput {
    pub(super) const TIMES_OUT: Self = Self(kind::TIMES_OUT);
    pub(super) const SYNCS: Self = Self(kind::SYNCS);
    pub(super) const LOSES_STORE: Self = Self(kind::LOSES_STORE);

    pub(super) fn command(number: u8) -> Self {
        Self(kind::COMMAND | u32::from(number) << ARGUMENT_SHIFT)
    }

    pub(super) fn crashes(kept: u8) -> Self {
        Self(kind::CRASHES | u32::from(kept) << ARGUMENT_SHIFT)
    }

    pub(super) fn receives(from: u8, message: u32) -> Self {
        Self(kind::RECEIVES | u32::from(from) << SENDER_SHIFT | message << ARGUMENT_SHIFT)
    }

    /// This input, followed by a crash once `after` writes are durable. No step writes more than a few times.
    pub(super) fn cut(self, after: u8) -> Self {
        Self(self.0 | u32::from(after + 1) << CUT_SHIFT)
    }

    /// The number of writes that are durable before the crash, if the step ends in one.
    pub(super) fn cut_after(self) -> Option<u8> {
        small(u64::from((self.0 >> CUT_SHIFT) & FIELD_MASK)).checked_sub(1)
    }

    pub(super) fn kind(self) -> u32 {
        self.0 & FIELD_MASK
    }

    /// The 0-based index of a message's sender.
    pub(super) fn sender(self) -> u32 {
        (self.0 >> SENDER_SHIFT) & FIELD_MASK
    }

    /// The command's number, the number of writes that a crash keeps, or the interned message.
    pub(super) fn argument(self) -> u32 {
        self.0 >> ARGUMENT_SHIFT
    }
}

/// The counts of bounded events so far, and a bit set of the terms that had a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BoundUsage {
    pub(super) crashes: u8,
    pub(super) commands: u8,
    pub(super) lost: u8,
    pub(super) terms_with_leader: u8,
}

impl BoundUsage {
    pub(super) fn of(word: u32) -> Self {
        let [crashes, commands, lost, terms_with_leader] = word.to_le_bytes();
        Self { crashes, commands, lost, terms_with_leader }
    }

    pub(super) fn packed(self) -> u32 {
        u32::from_le_bytes([self.crashes, self.commands, self.lost, self.terms_with_leader])
    }

    pub(super) fn count(&mut self, input: PackedInput) {
        let loses_store = input == PackedInput::LOSES_STORE;
        if input.kind() == kind::COMMAND {
            self.commands += 1;
        }
        if input.kind() == kind::CRASHES || loses_store || input.cut_after().is_some() {
            self.crashes += 1;
        }
        if loses_store {
            self.lost += 1;
        }
    }
}
