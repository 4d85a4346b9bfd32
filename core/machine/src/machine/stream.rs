//! Streaming serialization, which avoids a second copy of the state in memory.
//!
//! A state machine writes its values one at a time to a [`Sink`], in postcard encoding.

pub use quorumscope_base::internal::{Sink, put};

/// A closure that writes a serialized state. Every call writes the same bytes.
pub type Stream<'a> = Box<dyn Fn(Sink<'_>) + 'a>;

/// Counts the bytes that `write` produces.
pub fn count_bytes(write: &dyn Fn(Sink<'_>)) -> u64 {
    let mut length = 0;
    write(&mut |chunk| length += chunk.len() as u64);
    length
}

/// Collects the bytes that `write` produces. Calls `write` twice, so that the buffer is allocated at its exact size.
pub fn collect_bytes(write: &dyn Fn(Sink<'_>)) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(count_bytes(write) as usize);
    write(&mut |chunk| bytes.extend_from_slice(chunk));
    bytes
}

#[cfg(test)]
mod tests {
    use quorumscope_base::types::{LogIndex, TimeDelta, WallTime};

    use crate::machine::RawStateMachine as _;
    use crate::machine::kv::{KeyValue, Operation};

    fn set_value(store: &mut KeyValue, index: u64, value_bytes: usize) {
        let key = format!("k{}", index % 100);
        let value = "v".repeat(value_bytes);
        store.apply(LogIndex(index), WallTime(0), &Operation::SetFor { key, value, ttl: TimeDelta(index) }.encode());
    }

    #[test]
    fn frozen_store_is_isolated_from_later_writes() {
        let mut store = KeyValue::default();
        // The history is longer than the part that a snapshot holds.
        for index in 2..300 {
            set_value(&mut store, index, 5_000);
        }
        let frozen = store.freeze().unwrap();
        let digest = store.digest();
        let snapshot = store.snapshot();

        for index in 300..500 {
            set_value(&mut store, index, 9);
        }
        assert_eq!(frozen.digest(), digest);
        assert!(frozen.snapshot() == snapshot, "the snapshot has changed");
    }
}
