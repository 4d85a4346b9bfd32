//! Streaming serialization, which avoids a second copy of the state in memory.
//!
//! A state machine writes its values one at a time to a [`Sink`], in postcard encoding.

use postcard::ser_flavors::Flavor;
use serde::Serialize;

pub use crate::snapshot::Sink;

/// A closure that writes a serialized state. Every call writes the same bytes.
pub type Stream<'a> = Box<dyn Fn(Sink<'_>) + 'a>;

/// Serializes `value` to `out`.
pub fn put(out: Sink<'_>, value: &impl Serialize) {
    postcard::serialize_with_flavor(value, Passing(out)).expect("all sequences in a state have a known length");
}

/// Counts the bytes that `write` produces.
pub fn length_of(write: &dyn Fn(Sink<'_>)) -> u64 {
    let mut length = 0;
    write(&mut |piece| length += piece.len() as u64);
    length
}

/// Collects the bytes that `write` produces. Calls `write` twice, so that the buffer is allocated at its exact size.
pub fn collect(write: &dyn Fn(Sink<'_>)) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(length_of(write) as usize);
    write(&mut |piece| bytes.extend_from_slice(piece));
    bytes
}

struct Passing<'a>(Sink<'a>);

impl Flavor for Passing<'_> {
    type Output = ();

    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        (self.0)(bytes);
        Ok(())
    }

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::machine::RawStateMachine as _;
    use crate::machine::kv::{KeyValue, Operation};
    use crate::types::{LogIndex, TimeDelta, WallTime};

    fn set(store: &mut KeyValue, index: u64, bytes: usize) {
        let (key, value) = (format!("k{}", index % 100), "v".repeat(bytes));
        store.apply(LogIndex(index), WallTime(0), &Operation::SetFor { key, value, ttl: TimeDelta(index) }.encode());
    }

    #[test]
    fn frozen_store_is_isolated_from_later_writes() {
        let mut store = KeyValue::default();
        // The history is longer than the part that a snapshot holds.
        (2..300).for_each(|index| set(&mut store, index, 5_000));
        let (frozen, then) = (store.freeze().unwrap(), (store.digest(), store.snapshot()));
        (300..500).for_each(|index| set(&mut store, index, 9));
        assert!((frozen.digest(), frozen.snapshot()) == then);
    }
}
