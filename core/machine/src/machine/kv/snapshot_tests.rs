//! Tests that a snapshot holds a large current value once, and still restores the whole history.

use proptest::prelude::*;

use super::*;

fn apply(store: &mut KeyValue, index: u64, update: Update) {
    store.apply(LogIndex(index), WallTime(index), &Operation::from(update).encode());
}

fn restore(snapshot: &[u8]) -> Result<KeyValue, InvalidSnapshot> {
    let mut store = KeyValue::default();
    store.restore(snapshot)?;
    Ok(store)
}

/// The base revision and the bytes of each block that a snapshot covers.
fn saved_blocks(store: &KeyValue) -> Vec<(u64, &[u8])> {
    let history = store.history.as_ref().unwrap();
    history.newest_block_numbers(SAVED_HISTORY_BYTES).map(|number| history.block(number).unwrap()).collect()
}

/// A snapshot whose only key is `x`, and whose events all omit the value of `key`.
fn crafted_snapshot(value_bytes: usize, key: &str, block_count: usize, events_per_block: usize) -> Vec<u8> {
    let stored = StoredValue { value: vec![7; value_bytes].into(), expires: None, revision: 2 };
    let event = postcard::to_allocvec(&(2_u64, HistoryEventKind::SetToCurrent, key, 0_u64)).unwrap();
    let blocks = vec![(0_u64, event.repeat(events_per_block)); block_count];
    postcard::to_allocvec(&(vec![("x", stored)], 0_u64, Some((blocks, 2_u64)))).unwrap()
}

#[test]
fn snapshot_holds_current_values_once() {
    let mut store = KeyValue::default();
    for index in 1..=500 {
        let value: Vec<u8> = (0..1_000_u64).flat_map(|word| Digest::of(&(index, word)).0.to_le_bytes()).collect();
        apply(&mut store, index, Update::set(format!("key{index}"), value));
    }

    let snapshot = store.snapshot();
    assert!(snapshot.len() < 4_010_000, "{} bytes for 4,000,000 bytes of values", snapshot.len());
    assert_eq!(saved_blocks(&store).len(), 130);
    assert!(saved_blocks(&restore(&snapshot).unwrap()) == saved_blocks(&store), "the history has changed");
}

#[test]
fn restore_rejects_omitted_value_of_absent_key() {
    assert!(restore(&crafted_snapshot(300, "x", 1, 1)).is_ok());
    assert_eq!(restore(&crafted_snapshot(300, "y", 1, 1)).err(), Some(InvalidSnapshot));
}

#[test]
fn restore_bounds_expanded_history() {
    let is_valid = |value_bytes, block_count, events_per_block| {
        restore(&crafted_snapshot(value_bytes, "x", block_count, events_per_block)).is_ok()
    };
    assert!(is_valid(100_000, 10, 1));
    assert!(!is_valid(100_000, 11, 1), "the blocks exceed the limit");
    assert!(!is_valid(100_000, 1, 2), "the first event closes the block");
    assert!(is_valid(SAVED_HISTORY_BYTES, 1, 1), "the newest block is saved whatever its size");
}

/// Few keys and few distinct values, so that keys are overwritten, also with a value that they had before.
fn arbitrary_update() -> impl Strategy<Value = Update> {
    let value_bytes = prop::sample::select(vec![0, 9, 255, 256, 1_500, 4_096, 300_000]);
    let ttl = prop::option::of((0..8_u64).prop_map(TimeDelta));
    let value = (0..2_u8, value_bytes).prop_map(|(byte, length)| Bytes::from(vec![byte; length]));
    let action = prop_oneof![
        6 => (value, ttl).prop_map(|(value, ttl)| Action::Set { value, ttl }),
        1 => Just(Action::Delete),
        1 => (0..8_u64).prop_map(|ttl| Action::Renew { ttl: TimeDelta(ttl) }),
    ];
    (0..5, action).prop_map(|(key, action)| Update { action, ..Update::delete(format!("k{key}")) })
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(64))]

    /// One replica restarts from its snapshot now and then. The other never does.
    #[test]
    fn restored_replica_has_same_snapshot_and_watches(
        steps in prop::collection::vec((arbitrary_update(), prop::bool::weighted(0.2)), 1..50)
    ) {
        let mut original = KeyValue::default();
        let mut restarted = KeyValue::default();
        for (index, (update, restarts)) in (1..).zip(steps) {
            apply(&mut original, index, update.clone());
            apply(&mut restarted, index, update);
            if restarts {
                restarted = restore(&restarted.freeze().unwrap().snapshot()).unwrap();
            }
        }
        let restarted = restore(&restarted.snapshot()).unwrap();

        prop_assert_eq!(restarted.digest(), original.digest());
        prop_assert!(restarted.snapshot() == original.snapshot(), "the snapshots differ");
        prop_assert!(saved_blocks(&restarted) == saved_blocks(&original), "the blocks differ");
        let history = restarted.history.as_ref().unwrap();
        for revision in history.oldest_revision()..=history.last_revision() {
            let watch = |store: &KeyValue| store.changes("", &Cursor::after(revision), history.last_revision());
            prop_assert!(watch(&restarted) == watch(&original), "the watches after {} differ", revision);
        }
    }
}
