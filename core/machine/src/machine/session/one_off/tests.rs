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
use crate::machine::session::{MAX_SESSIONS, Owner, SESSION_IDLE_LIMIT, SessionTable, ranges_of_payload};

#[derive(Default)]
struct TestReplica {
    state: Sessions<KeyValue>,
    index: u64,
    time: WallTime,
}

impl TestReplica {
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

/// The nonce of the tests in which it does not matter.
const NONCE: u64 = 1;

/// A deadline that is ahead of the log time 0 at which a replica starts.
const DEADLINE_US: u64 = 9;

fn one_off_set(nonce: u64, deadline_us: u64, key: &str, value: &str) -> Payload {
    let command = Operation::Set { key: key.into(), value: value.into() }.encode();
    OneOff { nonce, deadline: WallTime(deadline_us) }.payload(command)
}

/// Copies arrive early, in time and late. The state passes through each of its stored forms, and an edge follows it.
#[test]
fn random_copies_execute_at_most_once() {
    let initial_state = Sessions::<KeyValue>::default().with_idle_limit(TimeDelta(180));
    let subscription = [range_of("x")];
    let mut edge = initial_state.project(&subscription);
    let mut replica = TestReplica { state: initial_state.clone(), ..TestReplica::default() };
    let mut rng = Rng::new(1, 0);
    let mut writes = Vec::new();
    let mut outcomes = BTreeMap::new();
    let mut table = SessionTable::default();
    let mut changes = Vec::new();

    for nonce in 0..1_000 {
        // Advance log time, now and then by a leap, and create a write.
        replica.time.0 += if rng.below(60) == 0 { rng.below(400) } else { rng.below(4) };
        let key = if rng.below(2) == 0 { "x" } else { "y" };
        let deadline_us = replica.time.0 + rng.below(250);
        let value = rng.below(3).to_string();
        writes.push((key, one_off_set(nonce, deadline_us, key, &value)));

        // Apply a copy of one of the recent writes.
        let write_index = nonce.saturating_sub(rng.below(30)) as usize;
        let (key, write) = &writes[write_index];
        let response = replica.apply(write);
        let is_first_execution = matches!(response, SessionResponse::Result(_)) && !outcomes.contains_key(&write_index);
        assert_eq!(replica.has_written(key), is_first_execution);
        if response != SessionResponse::Forgotten {
            assert_eq!(*outcomes.entry(write_index).or_insert(response.clone()), response);
        }

        // The edge applies the same entry.
        let payload = write.encode();
        let full_entry = Entry {
            log_time: replica.time,
            tags: ranges_of_payload::<KeyValue>(&payload),
            payload,
            ..entry(replica.index, 1)
        };
        edge.apply_entry(edge::entry_for(&subscription, &full_entry.into()).borrowed());
        assert_eq!(edge.digest(), replica.state.project(&subscription).digest());

        // Pass the state through its stored forms.
        changes.push(replica.state.changes_since(&mut table));
        if nonce % 7 == 0 {
            let tree = replica.state.checkpoint().unwrap();
            replica.state = initial_state.clone();
            replica.state.restore_tree(&tree, tree.digest()).unwrap();
        } else if nonce % 11 == 0 {
            let snapshot = replica.state.snapshot();
            replica.state = initial_state.clone();
            replica.state.restore(&snapshot).unwrap();
        }
    }

    let digest = replica.state.digest();
    replica.state.restore_changes(changes);
    assert_eq!(replica.state.digest(), digest);
    let declined_count = outcomes.values().filter(|outcome| **outcome == SessionResponse::TooManyOutstanding).count();
    assert!(declined_count > 10 && outcomes.len() > declined_count + 100);
}

#[test]
fn result_is_stored_until_furthest_deadline() {
    let mut replica = TestReplica::default();
    let idle_limit_us = SESSION_IDLE_LIMIT.0;
    for deadline in [0, idle_limit_us + 1, u64::MAX] {
        assert_eq!(replica.apply(&one_off_set(NONCE, deadline, "x", "1")), SessionResponse::Forgotten);
    }

    let write = one_off_set(NONCE, idle_limit_us, "x", "1");
    let first_response = replica.apply(&write);
    assert!(replica.has_written("x"));
    replica.time = WallTime(idle_limit_us - 1);
    assert_eq!(replica.apply(&write), first_response);

    for time in [idle_limit_us, 2 * idle_limit_us] {
        replica.time = WallTime(time);
        assert_eq!(replica.apply(&write), SessionResponse::Forgotten);
    }
    assert_eq!(replica.state.open_count(), 0);
}

#[test]
fn shared_session_cannot_be_closed_or_evicted() {
    for is_owned in [false, true] {
        let mut replica = TestReplica::default();
        let write = one_off_set(NONCE, DEADLINE_US, "x", "1");
        let first_response = replica.apply(&write);
        assert_eq!(replica.apply_as(SHARED_CLIENT, &Payload::Close), SessionResponse::Malformed);
        for owner in (0..=MAX_SESSIONS as u64).map(Owner) {
            replica.apply(&if is_owned { Payload::OpenFor { owner } } else { Payload::Open });
        }
        assert_eq!(replica.state.open_count(), MAX_SESSIONS as u64);
        assert_eq!(replica.apply(&write), first_response);
    }
}

#[test]
fn full_period_declines_until_its_end() {
    let mut replica = TestReplica::default();
    let period_us = SESSION_IDLE_LIMIT.0 / PERIODS_PER_TIMEOUT;
    for offset in 0..MAX_WRITES_PER_PERIOD as u64 {
        replica.apply(&one_off_set(NONCE, period_us + offset, "x", "1"));
        assert!(replica.has_written("x"));
    }

    for time in [0, period_us, 2 * period_us - 2] {
        replica.time = WallTime(time);
        assert_eq!(
            replica.apply(&one_off_set(NONCE, 2 * period_us - 1, "x", "2")),
            SessionResponse::TooManyOutstanding
        );
    }

    replica.time = WallTime(2 * period_us);
    replica.apply(&one_off_set(NONCE, 2 * period_us + 1, "x", "3"));
    assert_eq!(replica.state.sessions[&SHARED_CLIENT].results.len(), 1);
}

#[test]
fn write_with_unstored_result_is_not_repeated() {
    let mut replica = TestReplica::default();
    let large_set = Operation::Set { key: "x".into(), value: "v".repeat(MAX_RESULT_BYTES) };
    replica.state.machine.apply(LogIndex::ZERO, replica.time, &large_set.encode());
    let write = one_off_set(NONCE, DEADLINE_US, "x", "1");
    assert!(matches!(replica.apply(&write), SessionResponse::Result(_)));
    assert_eq!(replica.state.sessions[&SHARED_CLIENT].result_bytes(), 0);
    assert_eq!(replica.apply(&write), SessionResponse::Forgotten);
    assert!(!replica.has_written("x"));
}

#[test]
fn update_stores_outcome_without_replaced_value() {
    for old_value_bytes in [1, MAX_RESULT_BYTES] {
        let mut replica = TestReplica::default();
        let old_value = Bytes::from(vec![0; old_value_bytes]);
        replica.state.machine.apply(
            LogIndex::ZERO,
            replica.time,
            &Operation::from(Update::set("x", old_value.clone())).encode(),
        );

        let write = OneOff { nonce: NONCE, deadline: WallTime(DEADLINE_US) }
            .payload(Operation::from(Update::delete("x")).encode());
        let written = WriteResult::Done { revision: 2, existed: true };
        for previous in [Some(old_value), None] {
            assert!(
                replica.apply(&write) == SessionResponse::Result(CommandResult::Written { written, previous }.encode())
            );
        }
        assert!(replica.state.sessions[&SHARED_CLIENT].result_bytes() < 32);
    }
}

/// A checkpoint and a state on disk must notice the change too.
#[test]
fn any_entry_discards_expired_results() {
    let mut replica = TestReplica::default();
    let period_us = SESSION_IDLE_LIMIT.0 / PERIODS_PER_TIMEOUT;
    replica.apply(&one_off_set(NONCE, period_us - 1, "x", "1"));
    replica.apply(&one_off_set(NONCE, period_us, "x", "2"));
    let mut table = SessionTable::default();
    let first_changes = replica.state.changes_since(&mut table);
    replica.state.checkpoint();

    replica.state.advance(WallTime(period_us));
    assert_eq!(replica.state.sessions[&SHARED_CLIENT].results.len(), 1);

    let mut restored = Sessions::<KeyValue>::default();
    let tree = replica.state.checkpoint().unwrap();
    restored.restore_tree(&tree, tree.digest()).unwrap();
    assert_eq!(restored.sessions, replica.state.sessions);
    restored.restore_changes(vec![first_changes, replica.state.changes_since(&mut table)]);
    assert_eq!(restored.sessions, replica.state.sessions);
}
