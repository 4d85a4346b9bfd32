//! Tests of the key-value store.

use super::*;

fn apply(store: &mut KeyValue, operation: &Operation) -> CommandResult {
    CommandResult::decode(&store.apply(LogIndex(1), WallTime(0), &operation.encode())).expect("a result")
}

#[test]
fn set_and_delete_return_previous_value() {
    let mut store = KeyValue::default();
    let set = |value: &str| Operation::Set { key: "x".into(), value: value.into() };
    assert_eq!(apply(&mut store, &set("1")), CommandResult::Value(None));
    assert_eq!(apply(&mut store, &set("2")), CommandResult::Value(Some("1".into())));
    assert_eq!(apply(&mut store, &Operation::Get { key: "x".into() }), CommandResult::Value(Some("2".into())));
    assert_eq!(apply(&mut store, &Operation::Delete { key: "x".into() }), CommandResult::Value(Some("2".into())));
    assert_eq!(store.get("x"), None);
}

fn encode_set_with_ttl(value: &str, ttl: TimeDelta) -> Bytes {
    Operation::SetFor { key: "x".into(), value: value.into(), ttl }.encode()
}

#[test]
fn key_expires_at_its_log_time() {
    let mut store = KeyValue::default();
    store.apply(LogIndex(1), WallTime(100), &encode_set_with_ttl("1", TimeDelta(50)));
    assert_eq!(store.next_expiry(), Some(WallTime(150)));
    store.advance(WallTime(149));
    assert_eq!(store.get("x"), Some("1"));

    let old_digest = store.digest();
    store.advance(WallTime(150));
    assert_eq!(store.get("x"), None);
    assert_eq!(store.next_expiry(), None);
    assert_ne!(store.digest(), old_digest, "expiry is part of the state");
}

#[test]
fn expiry_precedes_command() {
    let mut store = KeyValue::default();
    store.apply(LogIndex(1), WallTime(100), &encode_set_with_ttl("1", TimeDelta(50)));
    let get = Operation::Get { key: "x".into() }.encode();
    assert_eq!(CommandResult::decode(&store.apply(LogIndex(2), WallTime(150), &get)), Some(CommandResult::Value(None)));
}

#[test]
fn set_replaces_previous_ttl() {
    let mut store = KeyValue::default();
    store.apply(LogIndex(1), WallTime(100), &encode_set_with_ttl("1", TimeDelta(50)));
    store.apply(LogIndex(2), WallTime(120), &Operation::Set { key: "x".into(), value: "2".into() }.encode());
    store.advance(WallTime(9_999));
    assert_eq!(store.get("x"), Some("2"));

    // A TTL of zero removes the key.
    store.apply(LogIndex(3), WallTime(10_000), &encode_set_with_ttl("3", TimeDelta(0)));
    assert_eq!(store.get("x"), None);
}

#[test]
fn query_serves_get_and_rejects_ttl_write() {
    let mut store = KeyValue::default();
    store.apply(LogIndex(1), WallTime(100), &encode_set_with_ttl("1", TimeDelta(50)));
    let get = Operation::Get { key: "x".into() }.encode();
    assert_eq!(CommandResult::decode(&store.query(&get)), Some(CommandResult::Value(Some("1".into()))));
    assert_eq!(
        CommandResult::decode(&store.query(&encode_set_with_ttl("2", TimeDelta(9)))),
        Some(CommandResult::Malformed)
    );
}

#[test]
fn snapshot_round_trips_and_is_canonical() {
    let mut ascending = KeyValue::without_history();
    let mut descending = KeyValue::without_history();
    let set = |key: u32| Operation::Set { key: format!("k{key}"), value: format!("v{key}") };
    for key in 0..50 {
        apply(&mut ascending, &set(key));
    }
    for key in (0..50).rev() {
        apply(&mut descending, &set(key));
    }
    assert_eq!(ascending.snapshot(), descending.snapshot());

    let mut restored = KeyValue::default();
    assert_eq!(restored.restore(&ascending.snapshot()), Ok(()));
    assert_eq!(restored.digest(), ascending.digest());
    assert_eq!(restored, ascending);
}

#[test]
fn restore_rejects_invalid_snapshot() {
    let mut store = KeyValue::default();
    apply(&mut store, &Operation::Set { key: "x".into(), value: "1".into() });
    let old_store = store.clone();
    assert_eq!(store.restore(&[9, 9, 9]), Err(InvalidSnapshot));

    let stored = || StoredValue { value: "1".into(), expires: None, revision: 2 };
    for keys in [["y", "x"], ["x", "x"]] {
        let entries = keys.map(|key| (key, stored())).to_vec();
        let bytes = postcard::to_allocvec(&(entries, 0_u64, None::<SavedHistory>)).unwrap();
        assert_eq!(store.restore(&bytes), Err(InvalidSnapshot), "keys must be in ascending order");
    }
    assert_eq!(store, old_store);
}

#[test]
fn query_reads_value_without_mutation() {
    let mut store = KeyValue::default();
    let set = Operation::Set { key: "x".into(), value: "1".into() };
    apply(&mut store, &set);
    let old_store = store.clone();

    let read = |query: &Operation| CommandResult::decode(&old_store.query(&query.encode())).expect("a result");
    assert_eq!(read(&Operation::Get { key: "x".into() }), CommandResult::Value(Some("1".into())));
    assert_eq!(read(&set), CommandResult::Malformed);
    assert_eq!(old_store, store);
}

#[test]
fn malformed_command_leaves_state_unchanged() {
    let mut store = KeyValue::default();
    let old_digest = store.digest();
    assert_eq!(
        CommandResult::decode(&store.apply(LogIndex(1), WallTime(0), &[9, 9, 9])),
        Some(CommandResult::Malformed)
    );
    assert_eq!(store.digest(), old_digest);
}

#[test]
fn large_binary_state_has_no_cheap_digest() {
    let mut store = KeyValue::default();
    assert!(store.has_cheap_digest());
    let value = vec![0xff; MAX_DIGESTED_BYTES].into();
    store.entries.insert("x".to_owned(), StoredValue { value, expires: None, revision: 1 });
    assert!(!store.has_cheap_digest());
}
