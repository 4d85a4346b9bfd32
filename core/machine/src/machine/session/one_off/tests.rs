//! Tests of late, replayed and excessive one-off writes.

use std::collections::BTreeMap;

use quorumscope_base::entry::Entry;
use quorumscope_base::rng::Rng;
use quorumscope_base::testing::entries::entry;
use quorumscope_base::types::TimeDelta;

use super::*;
use crate::edge;
use crate::machine::kv::{CommandResult, KeyValue, Operation, Update, WriteResult};
use crate::machine::range_of;
use crate::machine::session::{MAX_SESSIONS, Owner, SESSION_IDLE_LIMIT, SessionTable, ranges};

#[derive(Default)]
struct Log {
    state: Sessions<KeyValue>,
    index: u64,
    time: WallTime,
}

impl Log {
    fn apply_as(&mut self, client: ClientId, payload: &Payload) -> SessionResponse {
        self.index += 1;
        self.state.machine.begin_entry(LogIndex(self.index));
        self.state.apply(LogIndex(self.index), self.time, client, RequestNumber(1), &payload.encode())
    }

    /// Each entry has another client, as if another node had proposed it.
    fn apply(&mut self, payload: &Payload) -> SessionResponse {
        self.apply_as(ClientId(self.index + 1), payload)
    }

    /// Whether the last entry has written `key`.
    fn has_written(&self, key: &str) -> bool {
        let store = self.state.machine();
        store.item(key).is_some_and(|item| item.revision == store.revision_at(LogIndex(self.index)))
    }
}

fn set(nonce: u64, deadline_us: u64, key: &str, value: &str) -> Payload {
    let command = Operation::Set { key: key.into(), value: value.into() }.encode();
    OneOff { nonce, deadline: WallTime(deadline_us) }.payload(command)
}

/// Copies arrive early, in time and late. The state passes through each of its stored forms, and an edge follows it.
#[test]
fn random_copies_execute_at_most_once() {
    let blank = Sessions::<KeyValue>::default().with_idle_limit(TimeDelta(180));
    let subscription = [range_of("x")];
    let mut edge = blank.project(&subscription);
    let mut log = Log { state: blank.clone(), ..Log::default() };
    let mut rng = Rng::new(1, 0);
    let mut writes = Vec::new();
    let mut outcomes = BTreeMap::new();
    let mut table = SessionTable::default();
    let mut changes = Vec::new();
    for nonce in 0..1_000 {
        log.time.0 += if rng.below(60) == 0 { rng.below(400) } else { rng.below(4) };
        let key = if rng.below(2) == 0 { "x" } else { "y" };
        writes.push((key, set(nonce, log.time.0 + rng.below(250), key, &rng.below(3).to_string())));
        let chosen = nonce.saturating_sub(rng.below(30)) as usize;
        let (key, write) = &writes[chosen];
        let response = log.apply(write);
        let is_first = matches!(response, SessionResponse::Result(_)) && !outcomes.contains_key(&chosen);
        assert_eq!(log.has_written(key), is_first);
        if response != SessionResponse::Forgotten {
            assert_eq!(*outcomes.entry(chosen).or_insert(response.clone()), response);
        }

        let payload = write.encode();
        let whole = Entry { log_time: log.time, tags: ranges::<KeyValue>(&payload), payload, ..entry(log.index, 1) };
        edge.apply_entry(edge::entry_for(&subscription, &whole.into()).borrowed());
        assert_eq!(edge.digest(), log.state.project(&subscription).digest());

        changes.push(log.state.changes_since(&mut table));
        if nonce % 7 == 0 {
            let tree = log.state.checkpoint().unwrap();
            log.state = blank.clone();
            log.state.restore_tree(&tree, tree.digest()).unwrap();
        } else if nonce % 11 == 0 {
            let snapshot = log.state.snapshot();
            log.state = blank.clone();
            log.state.restore(&snapshot).unwrap();
        }
    }
    let digest = log.state.digest();
    log.state.restore_changes(changes);
    assert_eq!(log.state.digest(), digest);
    let declined = outcomes.values().filter(|outcome| **outcome == SessionResponse::TooManyOutstanding).count();
    assert!(declined > 10 && outcomes.len() > declined + 100);
}

#[test]
fn result_is_stored_until_furthest_deadline() {
    let mut log = Log::default();
    let limit = SESSION_IDLE_LIMIT.0;
    for deadline in [0, limit + 1, u64::MAX] {
        assert_eq!(log.apply(&set(1, deadline, "x", "1")), SessionResponse::Forgotten);
    }
    let write = set(1, limit, "x", "1");
    let first = log.apply(&write);
    assert!(log.has_written("x"));
    log.time = WallTime(limit - 1);
    assert_eq!(log.apply(&write), first);
    for time in [limit, 2 * limit] {
        log.time = WallTime(time);
        assert_eq!(log.apply(&write), SessionResponse::Forgotten);
    }
    assert_eq!(log.state.open_count(), 0);
}

#[test]
fn shared_session_cannot_be_closed_or_evicted() {
    for is_owned in [false, true] {
        let mut log = Log::default();
        let write = set(1, 9, "x", "1");
        let first = log.apply(&write);
        assert_eq!(log.apply_as(SHARED, &Payload::Close), SessionResponse::Malformed);
        for owner in (0..=MAX_SESSIONS as u64).map(Owner) {
            log.apply(&if is_owned { Payload::OpenFor { owner } } else { Payload::Open });
        }
        assert_eq!(log.state.open_count(), MAX_SESSIONS as u64);
        assert_eq!(log.apply(&write), first);
    }
}

#[test]
fn full_period_declines_until_its_end() {
    let mut log = Log::default();
    let period = SESSION_IDLE_LIMIT.0 / PERIODS;
    for offset in 0..MAX_PER_PERIOD as u64 {
        log.apply(&set(1, period + offset, "x", "1"));
        assert!(log.has_written("x"));
    }
    for time in [0, period, 2 * period - 2] {
        log.time = WallTime(time);
        assert_eq!(log.apply(&set(1, 2 * period - 1, "x", "2")), SessionResponse::TooManyOutstanding);
    }
    log.time = WallTime(2 * period);
    log.apply(&set(1, 2 * period + 1, "x", "3"));
    assert_eq!(log.state.sessions[&SHARED].results.len(), 1);
}

#[test]
fn write_with_unstored_result_is_not_repeated() {
    let mut log = Log::default();
    let large = Operation::Set { key: "x".into(), value: "v".repeat(MAX_RESULT_BYTES) };
    log.state.machine.apply(LogIndex::ZERO, log.time, &large.encode());
    let write = set(1, 9, "x", "1");
    assert!(matches!(log.apply(&write), SessionResponse::Result(_)));
    assert_eq!(log.state.sessions[&SHARED].result_bytes(), 0);
    assert_eq!(log.apply(&write), SessionResponse::Forgotten);
    assert!(!log.has_written("x"));
}

#[test]
fn update_stores_outcome_without_replaced_value() {
    for bytes in [1, MAX_RESULT_BYTES] {
        let mut log = Log::default();
        let old = Bytes::from(vec![0; bytes]);
        log.state.machine.apply(LogIndex::ZERO, log.time, &Operation::from(Update::set("x", old.clone())).encode());
        let write = OneOff { nonce: 1, deadline: WallTime(9) }.payload(Operation::from(Update::delete("x")).encode());
        let written = WriteResult::Done { revision: 2, existed: true };
        for previous in [Some(old), None] {
            assert!(
                log.apply(&write) == SessionResponse::Result(CommandResult::Written { written, previous }.encode())
            );
        }
        assert!(log.state.sessions[&SHARED].result_bytes() < 32);
    }
}

/// A checkpoint and a state on disk must notice the change too.
#[test]
fn any_entry_discards_expired_results() {
    let mut log = Log::default();
    let period = SESSION_IDLE_LIMIT.0 / PERIODS;
    log.apply(&set(1, period - 1, "x", "1"));
    log.apply(&set(1, period, "x", "2"));
    let mut table = SessionTable::default();
    let before = log.state.changes_since(&mut table);
    log.state.checkpoint();

    log.state.advance(WallTime(period));
    assert_eq!(log.state.sessions[&SHARED].results.len(), 1);

    let mut restored = Sessions::<KeyValue>::default();
    let tree = log.state.checkpoint().unwrap();
    restored.restore_tree(&tree, tree.digest()).unwrap();
    assert_eq!(restored.sessions, log.state.sessions);
    restored.restore_changes(vec![before, log.state.changes_since(&mut table)]);
    assert_eq!(restored.sessions, log.state.sessions);
}
