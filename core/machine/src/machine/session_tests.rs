//! Model-based tests of sessions, against a reference model built from plain maps (thesis §6.3).

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use quorumscope_base::entry::{Entry, EntryKind, Tags};
use quorumscope_base::testing::sweep;
use quorumscope_base::types::{ClientId, LogIndex, RequestNumber, TimeDelta, WallTime};

use super::kv::{CommandResult, KeyValue, Operation};
use super::range_of;
use super::session::{self, Payload, SessionResponse, Sessions};
use crate::edge::entry_for;

const IDLE_LIMIT_US: u64 = 100;

#[derive(Clone, Debug)]
enum Event {
    Open {
        client: u64,
        number: u64,
    },
    Close {
        client: u64,
    },
    /// A repeated request number has the same content.
    Command {
        client: u64,
        /// 0 for the client's latest session, 1 for the previous one.
        session_age: usize,
        number: u64,
        acknowledged: u64,
    },
    /// The replica restarts from its own snapshot.
    Restore,
    /// An entry without a command advances log time.
    Tick,
}

fn arbitrary_event() -> impl Strategy<Value = Event> {
    let client = || 1..4_u64;
    let session_age = prop_oneof![8 => Just(0), 1 => 1..3_usize];
    let acknowledged = prop_oneof![3 => Just(0), 1 => 0..9_u64];
    let command =
        (client(), session_age, 1..9_u64, acknowledged).prop_map(|(client, session_age, number, acknowledged)| {
            Event::Command { client, session_age, number, acknowledged }
        });
    prop_oneof![
        3 => (client(), 0..9_u64).prop_map(|(client, number)| Event::Open { client, number }),
        1 => client().prop_map(|client| Event::Close { client }),
        12 => command,
        1 => Just(Event::Restore),
        1 => Just(Event::Tick),
    ]
}

/// The log time between two events. It is usually short, and sometimes long enough to expire sessions.
fn arbitrary_delay_us() -> impl Strategy<Value = u64> {
    prop_oneof![9 => 0..12_u64, 1 => 50..120_u64]
}

#[derive(Debug)]
struct Session {
    id: LogIndex,
    acknowledged: u64,
    last_used_us: u64,
    results: BTreeMap<u64, Option<String>>,
}

/// The reference model with the expected state.
#[derive(Debug, Default)]
struct Model {
    sessions: BTreeMap<u64, Session>,
    store: BTreeMap<String, String>,
    /// The number of executions for each (client, session, request number).
    execution_counts: BTreeMap<(u64, LogIndex, u64), u32>,
    /// The ids of the sessions that each client has opened.
    session_ids: BTreeMap<u64, Vec<LogIndex>>,
}

/// The key and value that `client` writes in request `number`.
fn key_and_value_of(client: u64, number: u64) -> (String, String) {
    let key = if (client + number).is_multiple_of(2) { "a" } else { "b" };
    (key.to_owned(), format!("{client}.{number}"))
}

impl Model {
    fn expire_sessions(&mut self, now_us: u64) {
        self.sessions.retain(|_, session| session.last_used_us + IDLE_LIMIT_US > now_us);
    }

    /// The id of a client's latest session, or of the one `age` sessions earlier.
    fn session_id(&self, client: u64, age: usize) -> LogIndex {
        let session_ids = self.session_ids.get(&client).map_or(&[][..], Vec::as_slice);
        session_ids.iter().rev().nth(age).copied().unwrap_or_default()
    }

    fn apply_command(
        &mut self,
        now_us: u64,
        client: u64,
        session_id: LogIndex,
        number: u64,
        acknowledged: u64,
    ) -> SessionResponse {
        let Some(session) = self.sessions.get_mut(&client) else { return SessionResponse::NoSession };
        if session.id != session_id {
            return SessionResponse::NoSession;
        }

        session.last_used_us = now_us;
        session.acknowledged = session.acknowledged.max(acknowledged);
        let low_water_mark = session.acknowledged;
        session.results.retain(|number, _| *number > low_water_mark);

        let response = |value: &Option<String>| SessionResponse::Result(CommandResult::Value(value.clone()).encode());
        if let Some(result) = session.results.get(&number) {
            return response(result);
        }
        if number <= low_water_mark {
            return SessionResponse::Forgotten;
        }

        let (key, value) = key_and_value_of(client, number);
        let previous_value = self.store.insert(key, value);
        *self.execution_counts.entry((client, session_id, number)).or_default() += 1;
        let first_response = response(&previous_value);
        session.results.insert(number, previous_value);
        first_response
    }

    fn open_session(&mut self, now_us: u64, index: LogIndex, client: u64, number: u64) -> SessionResponse {
        let session_ids = &mut self.session_ids;
        let new_session = || {
            session_ids.entry(client).or_default().push(index);
            let acknowledged = number.saturating_sub(1);
            let results = BTreeMap::new();
            Session { id: index, acknowledged, last_used_us: now_us, results }
        };
        let session = self.sessions.entry(client).or_insert_with(new_session);
        session.last_used_us = now_us;
        SessionResponse::Opened(session.id)
    }
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(sweep::cases(500)))]

    /// Under retries, pipelining, acknowledgements, expiry, closing, reopening and restarts from snapshots, every
    /// response matches the model, and no request number executes twice within a session.
    #[test]
    fn requests_apply_at_most_once_with_stable_responses(
        events in prop::collection::vec((arbitrary_delay_us(), arbitrary_event()), 0..80)
    ) {
        let empty_state = || Sessions::new(KeyValue::default()).with_idle_limit(TimeDelta(IDLE_LIMIT_US));
        let mut sessions = empty_state();
        let mut model = Model::default();
        let mut now_us = 0;
        for (index, (elapsed_us, event)) in (1..).map(LogIndex).zip(&events) {
            now_us += elapsed_us;
            let mut apply = |client: u64, number: u64, payload: Payload| {
                sessions.apply(index, WallTime(now_us), ClientId(client), RequestNumber(number), &payload.encode())
            };
            match *event {
                Event::Open { client, number } => {
                    let response = apply(client, number, Payload::Open);
                    model.expire_sessions(now_us);
                    prop_assert_eq!(response, model.open_session(now_us, index, client, number));
                }
                Event::Close { client } => {
                    let response = apply(client, 0, Payload::Close);
                    model.expire_sessions(now_us);
                    let was_open = model.sessions.remove(&client).is_some();
                    let expected = if was_open { SessionResponse::Closed } else { SessionResponse::NoSession };
                    prop_assert_eq!(response, expected);
                }
                Event::Command { client, session_age, number, acknowledged } => {
                    let session = model.session_id(client, session_age);
                    let (key, value) = key_and_value_of(client, number);
                    let command = Operation::Set { key, value }.encode();
                    let payload = Payload::Command { session, acknowledged: RequestNumber(acknowledged), command };
                    let response = apply(client, number, payload);
                    model.expire_sessions(now_us);
                    let expected = model.apply_command(now_us, client, session, number, acknowledged);
                    prop_assert_eq!(response, expected, "{}", index);
                }
                Event::Restore => {
                    let mut restored = empty_state();
                    prop_assert_eq!(restored.restore(&sessions.snapshot()), Ok(()));
                    prop_assert_eq!(restored.digest(), sessions.digest());
                    sessions = restored;
                }
                Event::Tick => {
                    sessions.advance(WallTime(now_us));
                    model.expire_sessions(now_us);
                }
            }

            for (key, value) in &model.store {
                let query = Operation::Get { key: key.clone() }.encode();
                let read = SessionResponse::Result(CommandResult::Value(Some(value.clone())).encode());
                prop_assert_eq!(sessions.read(&query), read, "{}", key);
            }
        }
        prop_assert!(model.execution_counts.values().all(|count| *count == 1), "{:?}", model.execution_counts);
    }

    /// After each entry, an edge's state equals the projection of the full state. This also holds if clients reuse a
    /// request number for a different command, and if the edge restarts from its own snapshot.
    #[test]
    fn edge_state_equals_projection_of_full_state(
        events in prop::collection::vec((arbitrary_delay_us(), arbitrary_event(), 0..3_usize), 0..80),
        is_tagged in any::<bool>(),
    ) {
        let ranges = [range_of("a")];
        let empty_state = || Sessions::new(KeyValue::default()).with_idle_limit(TimeDelta(IDLE_LIMIT_US));
        let mut full_state = empty_state();
        let mut edge = empty_state().project(&ranges);
        let mut now_us = 0;
        let mut session_ids = BTreeMap::new();
        for (index, (elapsed_us, event, key_index)) in (1..).map(LogIndex).zip(&events) {
            now_us += elapsed_us;
            let (client, number, payload) = match *event {
                Event::Open { client, number } => (client, number, Payload::Open),
                Event::Close { client } => (client, 0, Payload::Close),
                Event::Command { client, number, acknowledged, .. } => {
                    let session = session_ids.get(&client).copied().unwrap_or_default();
                    let key = ["a", "a/1", "b"][*key_index].into();
                    let value = format!("{index}");
                    let command = Operation::SetFor { key, value, ttl: TimeDelta(40) }.encode();
                    (client, number, Payload::Command { session, acknowledged: RequestNumber(acknowledged), command })
                }
                Event::Restore => {
                    let mut restored = empty_state();
                    prop_assert_eq!(restored.restore(&edge.snapshot()), Ok(()));
                    prop_assert_eq!((restored.digest(), restored.subscription()), (edge.digest(), Some(&ranges[..])));
                    edge = restored;
                    continue;
                }
                Event::Tick => {
                    full_state.advance(WallTime(now_us));
                    edge.advance(WallTime(now_us));
                    continue;
                }
            };

            // The full replica applies the entry.
            let client = ClientId(client);
            let number = RequestNumber(number);
            let payload = payload.encode();
            let tags = if is_tagged { session::ranges_of_payload::<KeyValue>(&payload) } else { Tags::new() };
            let template = quorumscope_base::testing::entries::entry(index.0, 1);
            let entry = Arc::new(Entry { log_time: WallTime(now_us), client, number, tags, payload, ..template });
            let response = full_state.apply(index, entry.log_time, client, number, &entry.payload);
            if let SessionResponse::Opened(session_id) = response {
                session_ids.insert(client.0, session_id);
            }

            // The edge applies the form of the entry that it would receive.
            let edge_entry = entry_for(&ranges, &entry);
            if edge_entry.kind == EntryKind::Elided {
                edge.apply_elided(index, edge_entry.log_time, client, number, &edge_entry.payload);
            } else {
                edge.apply(index, edge_entry.log_time, client, number, &edge_entry.payload);
            }

            let projection = full_state.project(&ranges);
            prop_assert_eq!(edge.digest(), projection.digest(), "{}", index);
            prop_assert_eq!(edge.machine(), projection.machine());
            let read = |key: &str| edge.read(&Operation::Get { key: key.into() }.encode());
            prop_assert_eq!(read("b"), SessionResponse::NotHere);
            prop_assert_eq!(read("a/1"), full_state.read(&Operation::Get { key: "a/1".into() }.encode()));
        }
    }
}
