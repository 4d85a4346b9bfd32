//! Tests of revisions, conditions, pagination and watches, applied directly to a store.

use quorumscope_base::entry::{Entry, EntryKind};
use quorumscope_base::membership::Membership;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_base::types::{ClientId, RequestNumber, Term};

use super::*;
use crate::machine::session::{Payload, SESSION_IDLE_LIMIT, Sessions};

/// A store with its applied index and log time.
#[derive(Clone, Default)]
struct Replica {
    store: KeyValue,
    index: u64,
    time_us: u64,
}

impl Replica {
    fn apply(&mut self, operation: impl Into<Operation>) -> CommandResult {
        self.index += 1;
        let command = operation.into().encode();
        let result = self.store.apply(LogIndex(self.index), WallTime(self.time_us), &command);
        CommandResult::decode(&result).unwrap()
    }

    fn write(&mut self, update: Update) -> WriteResult {
        let CommandResult::Written { written, .. } = self.apply(update) else { panic!("expected a write result") };
        written
    }

    /// Applies an update that must succeed, and returns its revision.
    fn write_ok(&mut self, update: Update) -> u64 {
        let WriteResult::Done { revision, .. } = self.write(update) else { panic!("the update succeeds") };
        revision
    }

    fn reloaded_from_snapshot(&self) -> Self {
        let mut store = KeyValue::default();
        store.restore(&self.store.snapshot()).unwrap();
        Self { store, ..*self }
    }

    fn changes(&self, prefix: &str, after: &Cursor) -> Result<ChangeBatch, WatchError> {
        self.store.changes(prefix, after, self.store.revision_at(LogIndex(self.index)))
    }

    fn change_kinds(&self, prefix: &str) -> Vec<(u64, ChangeKind)> {
        let changes = self.changes(prefix, &Cursor::after(0)).unwrap().changes;
        changes.into_iter().map(|(change, _)| (change.revision, change.kind)).collect()
    }

    /// Restores a new cluster at `index` from a backup of this replica.
    fn restored_from_backup(&self, index: u64, revision_floor: u64) -> Self {
        let meta = SnapshotMeta {
            index: LogIndex(self.index),
            term: Term(1),
            log_time: WallTime(0),
            membership: Membership::from_voters(Vec::new()),
            digest: Digest(0),
            subscription: None,
        };
        let backup = Snapshot { meta, data: Sessions::new(self.store.clone()).snapshot().into() };
        let (digest, data) = snapshot_from_backup(&backup, LogIndex(index), revision_floor, TimeDelta(0)).unwrap();
        let mut state = Sessions::<KeyValue>::default();
        state.restore(&data).unwrap();
        assert_eq!(state.digest(), digest);
        Self { store: state.machine().clone(), index, time_us: 0 }
    }
}

fn plain_set(key: &str, value: &str) -> Operation {
    Operation::Set { key: key.into(), value: value.into() }
}

fn set_with_ttl(key: &str, ttl_us: u64) -> Update {
    Update { action: Action::Set { value: "held".into(), ttl: Some(TimeDelta(ttl_us)) }, ..Update::delete(key) }
}

fn renew(key: &str, ttl_us: u64) -> Update {
    Update { action: Action::Renew { ttl: TimeDelta(ttl_us) }, ..Update::delete(key) }
}

#[test]
fn conditions_follow_rfc_9110() {
    let listed = |list: &[u64]| Some(Revisions::These(list.to_vec()));
    for (one_of, none_of, expected) in [
        (None, None, [true, true, true]),
        (Some(Revisions::Any), None, [false, true, true]),
        (None, Some(Revisions::Any), [true, false, false]),
        (listed(&[4, 9]), None, [false, true, false]),
        (listed(&[]), None, [false, false, false]),
        (None, listed(&[4, 9]), [true, false, true]),
        (Some(Revisions::Any), listed(&[4]), [false, false, true]),
    ] {
        let condition = Condition { one_of, none_of };
        let current_revisions = [None, Some(4), Some(6)];
        assert_eq!(current_revisions.map(|current| condition.holds(current)), expected, "{condition:?}");
    }
}

#[test]
fn stale_revision_is_rejected_even_after_delete() {
    let mut replica = Replica::default();
    let first_revision = replica.write_ok(Update::set("x", "1").when(Condition::absent()));
    assert_eq!(
        replica.write(Update::set("x", "2").when(Condition::absent())),
        WriteResult::Unmet { current: Some(first_revision) }
    );

    // The key gets its first value again, but not its first revision.
    let delete_revision = replica.write_ok(Update::delete("x").when(Condition::revision(first_revision)));
    let recreate_revision = replica.write_ok(Update::set("x", "1"));
    assert_eq!(
        replica.write(Update::delete("x").when(Condition::revision(first_revision))),
        WriteResult::Unmet { current: Some(recreate_revision) }
    );

    // Rejected writes and the deletion of an absent key are not changes.
    replica.write_ok(Update::delete("absent"));
    let set = || ChangeKind::Set("1".into());
    assert_eq!(
        replica.change_kinds(""),
        [(first_revision, set()), (delete_revision, ChangeKind::Deleted), (recreate_revision, set())]
    );
}

#[test]
fn renewal_keeps_revision_and_expiry_precedes_write() {
    let mut replica = Replica::default();
    assert_eq!(replica.write(renew("lock", 9)), WriteResult::NoKey);
    let token = replica.write_ok(set_with_ttl("lock", 10));

    // The renewal moves the expiry from 10 to 19.
    replica.time_us = 9;
    assert_eq!(replica.write_ok(renew("lock", 10).when(Condition::revision(token))), token);
    assert_eq!(replica.store.item("lock").unwrap().remaining_ttl(WallTime(12)), Some(TimeDelta(7)));
    replica.time_us = 18;
    assert_eq!(
        replica.write(set_with_ttl("lock", 10).when(Condition::absent())),
        WriteResult::Unmet { current: Some(token) }
    );

    // The lock expires just before the write in the same entry.
    replica.time_us = 19;
    let next_token = replica.write_ok(set_with_ttl("lock", 10).when(Condition::absent()));
    let set_held = || ChangeKind::Set("held".into());
    assert_eq!(
        replica.change_kinds("lock"),
        [(token, set_held()), (next_token - 1, ChangeKind::Expired), (next_token, set_held())]
    );
}

#[test]
fn expiry_on_tick_takes_revision_from_entry() {
    let mut replica = Replica::default();
    replica.write_ok(set_with_ttl("x", 10));
    let mut state = Sessions::new(replica.store);

    let (client, number, class, tags, payload) = Default::default();
    let index = LogIndex(7);
    let term = Term(1);
    let log_time = WallTime(10);
    let kind = EntryKind::Tick;
    state.apply_entry(Entry { index, term, log_time, kind, client, number, class, tags, payload }.borrowed());

    let replica = Replica { store: state.machine().clone(), index: 7, time_us: 10 };
    assert_eq!(replica.change_kinds("x").last(), Some(&(13, ChangeKind::Expired)));
}

#[test]
fn watch_resumes_from_any_cursor_after_snapshot() {
    let mut replica = Replica::default();
    for key in ["a/1", "b", "a/2", "a/3"] {
        replica.write_ok(set_with_ttl(key, 10));
    }
    replica.time_us = 10;
    replica.write_ok(Update::set("a/1", vec![0, 0xff]));

    let batch = replica.changes("a/", &Cursor::after(0)).unwrap();
    let other_replica = replica.reloaded_from_snapshot();
    assert_eq!(batch.changes.len(), 7);
    let cursors: Vec<String> = batch.changes[3..].iter().map(|(_, cursor)| cursor.to_string()).collect();
    assert_eq!(cursors, ["9.1", "9.3", "9", "10"]);

    for (index, (_, cursor)) in batch.changes.iter().enumerate() {
        let resumed_batch = other_replica.changes("a/", &cursor.to_string().parse().unwrap()).unwrap();
        assert_eq!(&resumed_batch.changes[..], &batch.changes[index + 1..]);
        assert_eq!(resumed_batch.next, batch.next);
    }
    assert_eq!(other_replica.store.item("a/1").unwrap().value, [0, 0xff][..]);
    assert_eq!(other_replica.changes("", &Cursor::after(99)).unwrap().next, Cursor::after(99));

    for text in ["", "+1", "1.", "0.1", "1.2.3", "x", "18446744073709551616"] {
        assert_eq!(
            text.parse().and_then(|cursor| other_replica.changes("", &cursor)),
            Err(WatchError::Foreign),
            "{text}"
        );
    }
}

#[test]
fn history_is_bounded_and_snapshots_agree() {
    let mut replica = Replica::default();
    let value = Bytes::from(vec![7; 400_000]);
    let mut other_replica = replica.clone();

    // One replica restarts now and then, so it keeps less history in memory.
    for round in 0..45 {
        let update = if round % 9 == 0 { Update::set("small", "1") } else { Update::set("x", value.clone()) };
        assert_eq!(replica.write_ok(update.clone()), other_replica.write_ok(update));
        if round % 7 == 0 {
            other_replica = other_replica.reloaded_from_snapshot();
        }
    }
    for _ in 0..3 {
        let update = Update::set("x", value.clone());
        assert_eq!(replica.write_ok(update.clone()), other_replica.write_ok(update));
    }
    assert_eq!(replica.store.snapshot(), other_replica.store.snapshot());
    assert!(replica.store.snapshot().len() < value.len() + SAVED_HISTORY_BYTES);

    let Err(WatchError::Gone { oldest }) = replica.changes("", &Cursor::after(0)) else { panic!("17 MB were written") };
    let batch = replica.changes("", &oldest).unwrap();
    assert_eq!(batch.changes.len(), 3);
    let (first_change, _) = &batch.changes[0];
    assert_eq!(first_change.revision, oldest.0[0] + 2);
    assert!(matches!(replica.reloaded_from_snapshot().changes("", &oldest), Err(WatchError::Gone { .. })));
}

#[test]
fn pages_respect_limits_and_hide_reserved_keys() {
    let mut replica = Replica::default();
    for (key, bytes) in [("\0", 1), ("a", 1), ("b/1", 600_000), ("b/2", 600_000), ("b/3", 0), ("c", 1)] {
        replica.write_ok(Update::set(key, vec![0; bytes]));
    }

    let list_keys = |prefix: &str, after: Option<&str>, limit| {
        let page = replica.store.list(&ListRequest { prefix: prefix.into(), after: after.map(Into::into), limit });
        let mut words: Vec<&str> = page.items.iter().map(|(key, _)| key.as_str()).collect();
        if page.more {
            words.push("…");
        }
        words.join(" ")
    };
    assert_eq!(list_keys("", None, 0), "a …");
    assert_eq!(list_keys("b/", Some("a"), 9), "b/1 b/2 …");
    assert_eq!(list_keys("b/", Some("b/1"), 2), "b/2 b/3");
    assert_eq!(
        [list_keys("b/", Some("b/3"), 9), list_keys("b/", Some("z"), 9), list_keys("\0", None, 9)],
        ["", "", ""]
    );
}

#[test]
fn plain_sets_get_revisions_that_survive_snapshots() {
    let mut replica = Replica::default();
    for key in ["x", "y", "x"] {
        replica.apply(plain_set(key, "1"));
        replica = replica.reloaded_from_snapshot();
    }
    assert_eq!(["x", "y"].map(|key| replica.store.item(key).unwrap().revision), [6, 4]);
    assert_eq!(replica.change_kinds("y"), [(4, ChangeKind::Set("1".into()))]);
}

#[test]
fn edge_revisions_match_full_replica() {
    let mut full_replica = Replica::default();
    let ranges = [range_of("x")];
    let mut edge = full_replica.clone();
    let compare_and_swap = Update::set("x", "3").when(Condition::revision(6));
    for operation in [plain_set("x", "1"), plain_set("y", "1"), plain_set("x", "2"), compare_and_swap.into()] {
        full_replica.apply(operation.clone());
        if KeyValue::ranges(&operation.encode()).iter().all(|range| ranges.contains(range)) {
            edge.apply(operation);
        }
        edge.index = full_replica.index;
        assert_eq!(edge.store.digest(), full_replica.store.project(&ranges).digest());
    }
    assert_eq!(edge.store.get("x"), Some("3"));
}

#[test]
fn revisions_increase_across_restores_and_clock_skew() {
    const NOW_US: u64 = 1_800_000_000_000_000;
    const JAVASCRIPT_INTEGER_LIMIT: u64 = 1 << 53;

    let mut old_cluster = Replica::default();
    let kept_revision = old_cluster.write_ok(Update::set("x", "1"));
    let backup = old_cluster.clone();
    let mut highest_revision = old_cluster.write_ok(Update::set("x", "2"));

    for (index, revision_floor) in [(1 << 32, 0), (0, NOW_US), (1 << 32, NOW_US + 1_000)] {
        let mut new_cluster = backup.restored_from_backup(index, revision_floor);
        assert_eq!(new_cluster.store.item("x").unwrap().revision, kept_revision);
        assert!(matches!(new_cluster.changes("", &Cursor::after(highest_revision)), Err(WatchError::Gone { .. })));
        let revision = new_cluster.write_ok(Update::set("x", "3"));
        assert!(highest_revision < revision && revision < JAVASCRIPT_INTEGER_LIMIT);
        assert!(new_cluster.restored_from_backup(0, 0).write_ok(Update::delete("x")) > revision);
        highest_revision = revision;
    }
}

#[test]
fn restore_rewinds_keys_and_sessions() {
    let index = LogIndex(2);
    let log_time = WallTime(9_000);
    let mut state = Sessions::<KeyValue>::default();
    state.apply(LogIndex(1), log_time, ClientId(1), RequestNumber(1), &Payload::Open.encode());
    let lease = Operation::SetFor { key: "x".into(), value: "1".into(), ttl: TimeDelta(5) };
    state.machine_mut().apply(index, log_time, &lease.encode());

    let membership = Membership::from_voters(Vec::new());
    let meta = SnapshotMeta { index, term: Term(1), log_time, membership, digest: Digest(0), subscription: None };
    let backup = Snapshot { meta, data: state.snapshot().into() };

    let (digest, data) = snapshot_from_backup(&backup, index, 0, TimeDelta(8_000)).unwrap();
    state.restore(&data).unwrap();
    assert_eq!((state.digest(), state.next_expiry()), (digest, Some(WallTime(1_005))));
    state.advance(WallTime(1_005));
    assert_eq!(state.next_expiry(), Some(WallTime(1_000) + SESSION_IDLE_LIMIT));
}
