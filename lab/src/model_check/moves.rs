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
    pub(super) act: PackedInput,
    /// The index in the state of the slot that held the delivered message.
    pub(super) slot: Option<u8>,
}

/// A node's input, packed into a number for the lookup of its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PackedInput(pub(super) u32);

impl PackedInput {
    pub(super) const TIMES_OUT: Self = Self(0);
    pub(super) const SYNCS: Self = Self(1);
    pub(super) const LOSES_STORE: Self = Self(2);

    pub(super) fn command(number: u8) -> Self {
        Self(3 | u32::from(number) << 9)
    }

    pub(super) fn crashes(kept: u8) -> Self {
        Self(4 | u32::from(kept) << 9)
    }

    pub(super) fn receives(from: u8, message: u32) -> Self {
        Self(5 | u32::from(from) << 3 | message << 9)
    }

    /// This input, followed by a crash once `after` writes are durable. No step writes more than a few times.
    pub(super) fn cut(self, after: u8) -> Self {
        Self(self.0 | u32::from(after + 1) << 6)
    }

    /// The number of writes that are durable before the crash, if the step ends in one.
    pub(super) fn cut_after(self) -> Option<u8> {
        small(u64::from(self.0 >> 6 & 7)).checked_sub(1)
    }

    pub(super) fn kind(self) -> u32 {
        self.0 & 7
    }
}

/// The counts of bounded events so far, and a bit set of the terms that had a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BoundUsage {
    pub(super) crashes: u8,
    pub(super) commands: u8,
    pub(super) lost: u8,
    pub(super) led: u8,
}

impl BoundUsage {
    pub(super) fn of(word: u32) -> Self {
        let [crashes, commands, lost, led] = word.to_le_bytes();
        Self { crashes, commands, lost, led }
    }

    pub(super) fn packed(self) -> u32 {
        u32::from_le_bytes([self.crashes, self.commands, self.lost, self.led])
    }

    pub(super) fn count(&mut self, act: PackedInput) {
        self.commands += u8::from(act.kind() == 3);
        self.crashes += u8::from(act.kind() == 4 || act == PackedInput::LOSES_STORE || act.cut_after().is_some());
        self.lost += u8::from(act == PackedInput::LOSES_STORE);
    }
}
