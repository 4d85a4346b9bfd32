//! The encoding of transitions, and their cost against the bounds.
//!
//! A move encodes a node and an input as a small number. Its outcome is then a table lookup, and millions of paths fit
//! in memory. `cluster` applies moves, and `describe` describes them.

use super::local::saturating_u8;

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
    pub(crate) const TIMEOUT: u32 = 0;
    pub(crate) const SYNC: u32 = 1;
    pub(crate) const STORE_LOSS: u32 = 2;
    pub(crate) const COMMAND: u32 = 3;
    pub(crate) const CRASH: u32 = 4;
    pub(crate) const DELIVERY: u32 = 5;
}

// The layout of a `PackedInput`: three bits each for the kind, the sender and the crash point, then the argument.
const FIELD_MASK: u32 = 0b111;
const SENDER_SHIFT: u32 = 3;
const CRASH_POINT_SHIFT: u32 = 6;
const ARGUMENT_SHIFT: u32 = 9;

/// A node's input, packed into a number for the lookup of its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PackedInput(pub(super) u32);

impl PackedInput {
    pub(super) const TIMEOUT: Self = Self(kind::TIMEOUT);
    pub(super) const SYNC: Self = Self(kind::SYNC);
    pub(super) const STORE_LOSS: Self = Self(kind::STORE_LOSS);

    pub(super) fn command(number: u8) -> Self {
        Self(kind::COMMAND | u32::from(number) << ARGUMENT_SHIFT)
    }

    pub(super) fn crash(durable_writes: u8) -> Self {
        Self(kind::CRASH | u32::from(durable_writes) << ARGUMENT_SHIFT)
    }

    pub(super) fn delivery(from: u8, message: u32) -> Self {
        Self(kind::DELIVERY | u32::from(from) << SENDER_SHIFT | message << ARGUMENT_SHIFT)
    }

    /// This input, followed by a crash once `durable_writes` writes are durable. No step writes more than a few times.
    pub(super) fn with_crash_after(self, durable_writes: u8) -> Self {
        Self(self.0 | u32::from(durable_writes + 1) << CRASH_POINT_SHIFT)
    }

    /// The number of writes that are durable before the crash, if the step ends in one.
    pub(super) fn writes_before_crash(self) -> Option<u8> {
        // The field holds that number plus one, or 0 if there is no crash.
        let field = (self.0 >> CRASH_POINT_SHIFT) & FIELD_MASK;
        saturating_u8(u64::from(field)).checked_sub(1)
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
    pub(super) lost_stores: u8,
    pub(super) terms_with_leader: u8,
}

impl BoundUsage {
    pub(super) fn unpack(word: u32) -> Self {
        let [crashes, commands, lost_stores, terms_with_leader] = word.to_le_bytes();
        Self { crashes, commands, lost_stores, terms_with_leader }
    }

    pub(super) fn pack(self) -> u32 {
        u32::from_le_bytes([self.crashes, self.commands, self.lost_stores, self.terms_with_leader])
    }

    /// Counts `input` against the bounds that it uses up.
    pub(super) fn charge(&mut self, input: PackedInput) {
        let loses_store = input == PackedInput::STORE_LOSS;
        if input.kind() == kind::COMMAND {
            self.commands += 1;
        }
        if input.kind() == kind::CRASH || loses_store || input.writes_before_crash().is_some() {
            self.crashes += 1;
        }
        if loses_store {
            self.lost_stores += 1;
        }
    }
}
