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
    /// Opens a session. The fields are the client and the request number.
    Open(u64, u64),
    Close(u64),
    /// A command. The fields are the client, its session (0 for the latest, 1 for the previous one), the request number
    /// and the acknowledged number. A repeated request number has the same content.
    Command(u64, usize, u64, u64),
    /// The replica restarts from its own snapshot.
    Restore,
    /// An entry without a command advances log time.
    Tick,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => (1..4_u64, 0..9_u64).prop_map(|(client, number)| Event::Open(client, number)),
        1 => (1..4_u64).prop_map(Event::Close),
        12 => (1..4_u64, prop_oneof![8 => Just(0), 1 => 1..3_usize], 1..9_u64, prop_oneof![3 => Just(0), 1 => 0..9_u64])
            .prop_map(|(client, session, number, acknowledged)| Event::Command(client, session, number, acknowledged)),
        1 => Just(Event::Restore),
        1 => Just(Event::Tick),
    ]
}

#[derive(Debug)]
struct Session {
    name: LogIndex,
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
    (["a", "b"][(client + number) as usize % 2].to_owned(), format!("{client}.{number}"))
}

impl Model {
    fn expire(&mut self, now: u64) {
        self.sessions.retain(|_, session| session.last_used + IDLE_LIMIT > now);
    }

    /// The id of a client's latest session, or of the one `before` sessions earlier.
    fn named(&self, client: u64, before: usize) -> LogIndex {
        let names = self.opened.get(&client).map_or(&[][..], Vec::as_slice);
        names.iter().rev().nth(before).copied().unwrap_or_default()
    }

    fn command(&mut self, now: u64, client: u64, name: LogIndex, number: u64, acknowledged: u64) -> SessionResponse {
        let Some(session) = self.sessions.get_mut(&client).filter(|session| session.name == name) else {
            return SessionResponse::NoSession;
        };
        session.last_used = now;
        session.acknowledged = session.acknowledged.max(acknowledged);
        let low = session.acknowledged;
        session.results.retain(|number, _| *number > low);
        let response = |value: &Option<String>| SessionResponse::Result(CommandResult::Value(value.clone()).encode());
        if let Some(result) = session.results.get(&number) {
            return response(result);
        }
        if number <= low {
            return SessionResponse::Forgotten;
        }
        let (key, value) = command_of(client, number);
        let before = self.store.insert(key, value);
        *self.executed.entry((client, name, number)).or_default() += 1;
        let told = response(&before);
        session.results.insert(number, before);
        told
    }

    fn open(&mut self, now: u64, index: LogIndex, client: u64, number: u64) -> SessionResponse {
        let opened = &mut self.opened;
        let fresh = || {
            opened.entry(client).or_default().push(index);
            let (acknowledged, results) = (number.saturating_sub(1), BTreeMap::new());
            Session { name: index, acknowledged, last_used: now, results }
        };
        let session = self.sessions.entry(client).or_insert_with(fresh);
        session.last_used = now;
        SessionResponse::Opened(session.name)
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
        let (mut sessions, mut model, mut now) = (empty(), Model::default(), 0);
        for (index, (passes, event)) in (1..).map(LogIndex).zip(&events) {
            now += passes;
            let mut told = |client: u64, number: u64, payload: Payload| {
                sessions.apply(index, WallTime(now), ClientId(client), RequestNumber(number), &payload.encode())
            };
            match *event {
                Event::Open(client, number) => {
                    let response = told(client, number, Payload::Open);
                    model.expire(now);
                    prop_assert_eq!(response, model.open(now, index, client, number));
                }
                Event::Close(client) => {
                    let response = told(client, 0, Payload::Close);
                    model.expire(now);
                    let open = model.sessions.remove(&client).is_some();
                    prop_assert_eq!(response, if open { SessionResponse::Closed } else { SessionResponse::NoSession });
                }
                Event::Command(client, before, number, acknowledged) => {
                    let session = model.named(client, before);
                    let (key, value) = command_of(client, number);
                    let command = Operation::Set { key, value }.encode();
                    let low = RequestNumber(acknowledged);
                    let response = told(client, number, Payload::Command { session, acknowledged: low, command });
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
        prop_assert!(model.executed.values().all(|times| *times == 1), "{:?}", model.executed);
    }

    /// After each entry, an edge's state equals the projection of the full state. This also holds if clients reuse a
    /// request number for a different command, and if the edge restarts from its own snapshot.
    #[test]
    fn edge_state_equals_projection_of_full_state(
        events in prop::collection::vec((prop_oneof![9 => 0..12_u64, 1 => 50..120_u64], event(), 0..3_usize), 0..80),
        tagged in any::<bool>(),
    ) {
        let ranges = [range_of("a")];
        let empty = || Sessions::of(KeyValue::default()).with_idle_limit(TimeDelta(IDLE_LIMIT));
        let (mut whole, mut edge, mut now) = (empty(), empty().project(&ranges), 0);
        let mut opened = BTreeMap::new();
        for (index, (passes, event, key)) in (1..).map(LogIndex).zip(&events) {
            now += passes;
            let (client, number, payload) = match *event {
                Event::Open(client, number) => (client, number, Payload::Open),
                Event::Close(client) => (client, 0, Payload::Close),
                Event::Command(client, _, number, acknowledged) => {
                    let session = opened.get(&client).copied().unwrap_or_default();
                    let (key, value) = (["a", "a/1", "b"][*key].into(), format!("{index}"));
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
                    whole.advance(WallTime(now));
                    edge.advance(WallTime(now));
                    continue;
                }
            };
            let (client, number, payload) = (ClientId(client), RequestNumber(number), payload.encode());
            let tags = if tagged { session::ranges::<KeyValue>(&payload) } else { Tags::new() };
            let like = quorumscope_base::testing::entries::entry(index.0, 1);
            let entry = Arc::new(Entry { log_time: WallTime(now), client, number, tags, payload, ..like });
            if let SessionResponse::Opened(name) = whole.apply(index, entry.log_time, client, number, &entry.payload) {
                opened.insert(client.0, name);
            }
            let fed = entry_for(&ranges, &entry);
            if fed.kind == EntryKind::Elided {
                edge.skip(index, fed.log_time, client, number, &fed.payload);
            } else {
                edge.apply(index, fed.log_time, client, number, &fed.payload);
            }
            let part = whole.project(&ranges);
            prop_assert_eq!(edge.digest(), part.digest(), "{}", index);
            prop_assert_eq!(edge.machine(), part.machine());
            let read = |key: &str| edge.read(&Operation::Get { key: key.into() }.encode());
            prop_assert_eq!(read("b"), SessionResponse::NotHere);
            prop_assert_eq!(read("a/1"), whole.read(&Operation::Get { key: "a/1".into() }.encode()));
        }
    }
}
