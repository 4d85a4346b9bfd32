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

const IDLE_LIMIT: u64 = 100;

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

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => (1..4_u64, 0..9_u64).prop_map(|(client, number)| Event::Open { client, number }),
        1 => (1..4_u64).prop_map(|client| Event::Close { client }),
        12 => (1..4_u64, prop_oneof![8 => Just(0), 1 => 1..3_usize], 1..9_u64, prop_oneof![3 => Just(0), 1 => 0..9_u64])
            .prop_map(|(client, session_age, number, acknowledged)| {
                Event::Command { client, session_age, number, acknowledged }
            }),
        1 => Just(Event::Restore),
        1 => Just(Event::Tick),
    ]
}

#[derive(Debug)]
struct Session {
    id: LogIndex,
    acknowledged: u64,
    last_used: u64,
    results: BTreeMap<u64, Option<String>>,
}

/// The reference model with the expected state.
#[derive(Debug, Default)]
struct Model {
    sessions: BTreeMap<u64, Session>,
    store: BTreeMap<String, String>,
    /// The number of executions for each (client, session, request number).
    executed: BTreeMap<(u64, LogIndex, u64), u32>,
    /// The ids of the sessions that each client has opened.
    opened: BTreeMap<u64, Vec<LogIndex>>,
}

/// The key and value that `client` writes in request `number`.
fn command_of(client: u64, number: u64) -> (String, String) {
    let key = if (client + number).is_multiple_of(2) { "a" } else { "b" };
    (key.to_owned(), format!("{client}.{number}"))
}

impl Model {
    fn expire(&mut self, now: u64) {
        self.sessions.retain(|_, session| session.last_used + IDLE_LIMIT > now);
    }

    /// The id of a client's latest session, or of the one `age` sessions earlier.
    fn session_id(&self, client: u64, age: usize) -> LogIndex {
        let session_ids = self.opened.get(&client).map_or(&[][..], Vec::as_slice);
        session_ids.iter().rev().nth(age).copied().unwrap_or_default()
    }

    fn command(
        &mut self,
        now: u64,
        client: u64,
        session_id: LogIndex,
        number: u64,
        acknowledged: u64,
    ) -> SessionResponse {
        let Some(session) = self.sessions.get_mut(&client) else { return SessionResponse::NoSession };
        if session.id != session_id {
            return SessionResponse::NoSession;
        }
        session.last_used = now;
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
        let (key, value) = command_of(client, number);
        let previous_value = self.store.insert(key, value);
        *self.executed.entry((client, session_id, number)).or_default() += 1;
        let first_response = response(&previous_value);
        session.results.insert(number, previous_value);
        first_response
    }

    fn open(&mut self, now: u64, index: LogIndex, client: u64, number: u64) -> SessionResponse {
        let opened = &mut self.opened;
        let new_session = || {
            opened.entry(client).or_default().push(index);
            let acknowledged = number.saturating_sub(1);
            let results = BTreeMap::new();
            Session { id: index, acknowledged, last_used: now, results }
        };
        let session = self.sessions.entry(client).or_insert_with(new_session);
        session.last_used = now;
        SessionResponse::Opened(session.id)
    }
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(sweep::cases(500)))]

    /// Under retries, pipelining, acknowledgements, expiry, closing, reopening and restarts from snapshots, every
    /// response matches the model, and no request number executes twice within a session.
    #[test]
    fn requests_apply_at_most_once_with_stable_responses(
        events in prop::collection::vec((prop_oneof![9 => 0..12_u64, 1 => 50..120_u64], event()), 0..80)
    ) {
        let empty = || Sessions::of(KeyValue::default()).with_idle_limit(TimeDelta(IDLE_LIMIT));
        let mut sessions = empty();
        let mut model = Model::default();
        let mut now = 0;
        for (index, (elapsed, event)) in (1..).map(LogIndex).zip(&events) {
            now += elapsed;
            let mut apply = |client: u64, number: u64, payload: Payload| {
                sessions.apply(index, WallTime(now), ClientId(client), RequestNumber(number), &payload.encode())
            };
            match *event {
                Event::Open { client, number } => {
                    let response = apply(client, number, Payload::Open);
                    model.expire(now);
                    prop_assert_eq!(response, model.open(now, index, client, number));
                }
                Event::Close { client } => {
                    let response = apply(client, 0, Payload::Close);
                    model.expire(now);
                    let was_open = model.sessions.remove(&client).is_some();
                    let expected = if was_open { SessionResponse::Closed } else { SessionResponse::NoSession };
                    prop_assert_eq!(response, expected);
                }
                Event::Command { client, session_age, number, acknowledged } => {
                    let session = model.session_id(client, session_age);
                    let (key, value) = command_of(client, number);
                    let command = Operation::Set { key, value }.encode();
                    let payload = Payload::Command { session, acknowledged: RequestNumber(acknowledged), command };
                    let response = apply(client, number, payload);
                    model.expire(now);
                    let expected = model.command(now, client, session, number, acknowledged);
                    prop_assert_eq!(response, expected, "{}", index);
                }
                Event::Restore => {
                    let mut restored = empty();
                    prop_assert_eq!(restored.restore(&sessions.snapshot()), Ok(()));
                    prop_assert_eq!(restored.digest(), sessions.digest());
                    sessions = restored;
                }
                Event::Tick => {
                    sessions.advance(WallTime(now));
                    model.expire(now);
                }
            }
            for (key, value) in &model.store {
                let query = Operation::Get { key: key.clone() }.encode();
                let read = SessionResponse::Result(CommandResult::Value(Some(value.clone())).encode());
                prop_assert_eq!(sessions.read(&query), read, "{}", key);
            }
        }
        prop_assert!(model.executed.values().all(|count| *count == 1), "{:?}", model.executed);
    }

    /// After each entry, an edge's state equals the projection of the full state. This also holds if clients reuse a
    /// request number for a different command, and if the edge restarts from its own snapshot.
    #[test]
    fn edge_state_equals_projection_of_full_state(
        events in prop::collection::vec((prop_oneof![9 => 0..12_u64, 1 => 50..120_u64], event(), 0..3_usize), 0..80),
        is_tagged in any::<bool>(),
    ) {
        let ranges = [range_of("a")];
        let empty = || Sessions::of(KeyValue::default()).with_idle_limit(TimeDelta(IDLE_LIMIT));
        let mut full_state = empty();
        let mut edge = empty().project(&ranges);
        let mut now = 0;
        let mut opened = BTreeMap::new();
        for (index, (elapsed, event, key)) in (1..).map(LogIndex).zip(&events) {
            now += elapsed;
            let (client, number, payload) = match *event {
                Event::Open { client, number } => (client, number, Payload::Open),
                Event::Close { client } => (client, 0, Payload::Close),
                Event::Command { client, number, acknowledged, .. } => {
                    let session = opened.get(&client).copied().unwrap_or_default();
                    let key = ["a", "a/1", "b"][*key].into();
                    let value = format!("{index}");
                    let command = Operation::SetFor { key, value, ttl: TimeDelta(40) }.encode();
                    (client, number, Payload::Command { session, acknowledged: RequestNumber(acknowledged), command })
                }
                Event::Restore => {
                    let mut restored = empty();
                    prop_assert_eq!(restored.restore(&edge.snapshot()), Ok(()));
                    prop_assert_eq!((restored.digest(), restored.subscription()), (edge.digest(), Some(&ranges[..])));
                    edge = restored;
                    continue;
                }
                Event::Tick => {
                    full_state.advance(WallTime(now));
                    edge.advance(WallTime(now));
                    continue;
                }
            };
            let client = ClientId(client);
            let number = RequestNumber(number);
            let payload = payload.encode();
            let tags = if is_tagged { session::ranges::<KeyValue>(&payload) } else { Tags::new() };
            let template = quorumscope_base::testing::entries::entry(index.0, 1);
            let entry = Arc::new(Entry { log_time: WallTime(now), client, number, tags, payload, ..template });
            let response = full_state.apply(index, entry.log_time, client, number, &entry.payload);
            if let SessionResponse::Opened(session_id) = response {
                opened.insert(client.0, session_id);
            }
            let edge_entry = entry_for(&ranges, &entry);
            if edge_entry.kind == EntryKind::Elided {
                edge.skip(index, edge_entry.log_time, client, number, &edge_entry.payload);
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
