//! Unit tests for sessions. The model-based tests are in `machine/session_tests`.

use super::*;
use crate::machine::kv::{CommandResult, KeyValue, Operation};

const CLIENT: ClientId = ClientId(7);

/// The ID of the session that [`with_open_session`] opens.
const FIRST_SESSION: LogIndex = LogIndex(1);

/// Encodes a command that sets `x` in the first session, and acknowledges no result.
fn set_x(value: &str) -> Bytes {
    set_x_in_session(FIRST_SESSION, value)
}

fn set_x_in_session(session: LogIndex, value: &str) -> Bytes {
    encode_set_x(session, value, RequestNumber(0))
}

/// Like [`set_x`], but acknowledges the results up to request `acknowledged`.
fn set_x_acknowledging(value: &str, acknowledged: u64) -> Bytes {
    encode_set_x(FIRST_SESSION, value, RequestNumber(acknowledged))
}

/// Applies an entry of `CLIENT` at log time 0.
fn apply_request(
    sessions: &mut Sessions<KeyValue>,
    index: LogIndex,
    number: RequestNumber,
    payload: &[u8],
) -> SessionResponse {
    sessions.apply(index, WallTime(0), CLIENT, number, payload)
}

fn encode_set_x(session: LogIndex, value: &str, acknowledged: RequestNumber) -> Bytes {
    let command = Operation::Set { key: "x".into(), value: value.into() }.encode();
    Payload::Command { session, acknowledged, command }.encode()
}

fn with_open_session() -> Sessions<KeyValue> {
    let mut sessions = Sessions::default();
    assert_eq!(
        apply_request(&mut sessions, LogIndex(1), RequestNumber(1), &Payload::Open.encode()),
        SessionResponse::Opened(LogIndex(1))
    );
    sessions
}

fn value_of(response: SessionResponse) -> Option<String> {
    let SessionResponse::Result(bytes) = response else { panic!("no result: {response:?}") };
    let Some(CommandResult::Value(value)) = CommandResult::decode(&bytes) else { panic!("unreadable") };
    value
}

#[test]
fn retry_returns_cached_response() {
    let mut sessions = with_open_session();
    let first_response = apply_request(&mut sessions, LogIndex(2), RequestNumber(2), &set_x("1"));
    apply_request(&mut sessions, LogIndex(3), RequestNumber(3), &set_x("2"));
    let retry_response = apply_request(&mut sessions, LogIndex(4), RequestNumber(2), &set_x("1"));
    assert_eq!(first_response, retry_response);
    assert_eq!(sessions.machine().get("x"), Some("2"));
}

/// Pitfall: treating every `number ≤ last` as a duplicate drops lost or reordered commands under pipelining.
#[test]
fn pipelined_commands_execute_out_of_order() {
    for is_rule_on in [true, false] {
        let mut sessions = if is_rule_on { with_open_session() } else { with_open_session().dropping_late_requests() };
        assert_eq!(value_of(apply_request(&mut sessions, LogIndex(2), RequestNumber(3), &set_x("3"))), None);
        let late_response = value_of(apply_request(&mut sessions, LogIndex(3), RequestNumber(2), &set_x("2")));
        assert_eq!(late_response == Some("3".into()), is_rule_on, "only with the rule is the late command executed");
        assert_eq!(sessions.machine().get("x"), Some(if is_rule_on { "2" } else { "3" }));
    }
}

#[test]
fn acknowledged_request_is_never_executed_again() {
    let mut sessions = with_open_session();
    apply_request(&mut sessions, LogIndex(2), RequestNumber(2), &set_x("1"));
    apply_request(&mut sessions, LogIndex(3), RequestNumber(3), &set_x_acknowledging("2", 2));
    let late_response = apply_request(&mut sessions, LogIndex(4), RequestNumber(2), &set_x("1"));
    assert_eq!(late_response, SessionResponse::Forgotten);
    assert_eq!(sessions.machine().get("x"), Some("2"));
}

/// Pitfall: a snapshot whose session table is older than its index.
#[test]
fn snapshot_preserves_session_deduplication() {
    for is_rule_on in [true, false] {
        let mut sessions =
            if is_rule_on { with_open_session() } else { with_open_session().without_sessions_in_snapshots() };
        let first_response = apply_request(&mut sessions, LogIndex(2), RequestNumber(2), &set_x("1"));

        let mut restored = Sessions::<KeyValue>::default();
        assert_eq!(restored.restore(&sessions.snapshot()), Ok(()));
        assert_eq!(restored.digest() == sessions.digest(), is_rule_on);
        let retry_response = apply_request(&mut restored, LogIndex(3), RequestNumber(2), &set_x("1"));
        assert_eq!(
            retry_response == first_response,
            is_rule_on,
            "the snapshot carries the sessions only with the rule"
        );
    }
}

#[test]
fn format_only_rises_and_survives_snapshot() {
    let mut sessions = Sessions::<KeyValue>::default();
    let old_digest = sessions.digest();
    for level in [5, 4] {
        apply_request(&mut sessions, LogIndex(1), RequestNumber(1), &Payload::RaiseFormat { level }.encode());
    }
    assert_ne!(sessions.digest(), old_digest);
    for state in [sessions.project(&[1]), sessions] {
        let mut restored = Sessions::<KeyValue>::default();
        assert_eq!(restored.restore(&state.snapshot()), Ok(()));
        assert_eq!(restored.format(), 5);
        assert_eq!(restored.digest(), state.digest());
    }
}

#[test]
fn restore_rejects_truncated_snapshot() {
    let mut sessions = with_open_session();
    let old_digest = sessions.digest();
    let snapshot = sessions.snapshot();
    for length in 0..snapshot.len() {
        assert_eq!(sessions.restore(&snapshot[..length]), Err(InvalidSnapshot));
    }
    assert_eq!(sessions.digest(), old_digest);
}

#[test]
fn command_without_session_is_rejected() {
    let mut sessions = Sessions::<KeyValue>::default();
    let response = apply_request(&mut sessions, LogIndex(1), RequestNumber(1), &set_x("1"));
    assert_eq!(response, SessionResponse::NoSession);
    assert_eq!(sessions.machine().get("x"), None);
}

/// Pitfall: a session expires on only one replica.
#[test]
fn idle_session_expires_and_rejects_commands() {
    let mut sessions = with_open_session().with_idle_limit(TimeDelta(100));
    let other_client = ClientId(8);
    sessions.apply(LogIndex(2), WallTime(60), other_client, RequestNumber(1), &Payload::Open.encode());
    let active_response = sessions.apply(LogIndex(3), WallTime(99), CLIENT, RequestNumber(2), &set_x("1"));
    assert!(matches!(active_response, SessionResponse::Result(_)));

    // The other client has been idle since 60, and `CLIENT` since 99.
    sessions.advance(WallTime(160));
    let expired_response =
        sessions.apply(LogIndex(5), WallTime(161), other_client, RequestNumber(2), &set_x_in_session(LogIndex(2), "2"));
    assert_eq!(expired_response, SessionResponse::NoSession);
    let late_response = sessions.apply(LogIndex(6), WallTime(199), CLIENT, RequestNumber(3), &set_x("3"));
    assert_eq!(late_response, SessionResponse::NoSession);
    assert_eq!(sessions.machine().get("x"), Some("1"));
}

/// A duplicate command arrives after its session has expired and its client has opened a new one.
#[test]
fn new_session_rejects_commands_of_expired_one() {
    let mut sessions = with_open_session().with_idle_limit(TimeDelta(100));
    apply_request(&mut sessions, LogIndex(2), RequestNumber(2), &set_x("1"));
    apply_request(&mut sessions, LogIndex(3), RequestNumber(3), &set_x("2"));
    assert_eq!(
        sessions.apply(LogIndex(4), WallTime(200), CLIENT, RequestNumber(4), &set_x("3")),
        SessionResponse::NoSession
    );

    // The client opens a new session, and duplicates from the expired one arrive.
    sessions.apply(LogIndex(5), WallTime(200), CLIENT, RequestNumber(5), &Payload::Open.encode());
    for (number, value) in [(2, "1"), (4, "3")] {
        let response = sessions.apply(LogIndex(6), WallTime(200), CLIENT, RequestNumber(number), &set_x(value));
        assert_eq!(response, SessionResponse::NoSession);
    }
    assert_eq!(sessions.machine().get("x"), Some("2"));

    let new_session_response =
        sessions.apply(LogIndex(7), WallTime(200), CLIENT, RequestNumber(6), &set_x_in_session(LogIndex(5), "4"));
    assert_eq!(value_of(new_session_response), Some("2".into()));
}

/// Duplicates of an open request and a command arrive in order after the original session has expired.
#[test]
fn duplicate_open_does_not_revive_old_commands() {
    for is_rule_on in [true, false] {
        let mut sessions = with_open_session().with_idle_limit(TimeDelta(100));
        if !is_rule_on {
            sessions = sessions.accepting_any_session();
        }
        apply_request(&mut sessions, LogIndex(2), RequestNumber(2), &set_x("1"));
        let repeated_open =
            sessions.apply(LogIndex(3), WallTime(50), CLIENT, RequestNumber(1), &Payload::Open.encode());
        assert_eq!(repeated_open, SessionResponse::Opened(LogIndex(1)), "the session continues");

        // After the expiry, the duplicate opens a different session.
        let late_open = sessions.apply(LogIndex(4), WallTime(200), CLIENT, RequestNumber(1), &Payload::Open.encode());
        assert_eq!(late_open, SessionResponse::Opened(LogIndex(4)));
        sessions.apply(LogIndex(5), WallTime(200), CLIENT, RequestNumber(9), &set_x_in_session(LogIndex(4), "2"));

        let late_response = sessions.apply(LogIndex(6), WallTime(200), CLIENT, RequestNumber(2), &set_x("1"));
        assert_eq!(
            late_response == SessionResponse::NoSession,
            is_rule_on,
            "only with the rule is it rejected: {late_response:?}"
        );
        assert_eq!(sessions.machine().get("x"), Some(if is_rule_on { "2" } else { "1" }));
    }
}

#[test]
fn next_expiry_is_never_late() {
    let mut sessions = with_open_session().with_idle_limit(TimeDelta(100));
    assert_eq!(Sessions::<KeyValue>::default().next_expiry(), None);
    sessions.apply(LogIndex(2), WallTime(90), CLIENT, RequestNumber(2), &set_x("1"));
    for time in 91..190 {
        assert!(sessions.next_expiry().is_some_and(|expiry| expiry <= WallTime(190)));
        sessions.advance(WallTime(time));
        assert_eq!(sessions.sessions.len(), 1, "at {time}");
    }
    sessions.advance(WallTime(190));
    assert!(sessions.sessions.is_empty());
    assert_eq!(sessions.next_expiry(), None);
}

/// A backup suspects a leader that ignores an expiry, so replicas with equal states must agree on it.
#[test]
fn next_expiry_depends_only_on_state() {
    let mut sessions = with_open_session();
    let steps = [
        (CLIENT, set_x("1"), 2),
        (ClientId(8), Payload::Open.encode(), 2),
        (CLIENT, Payload::Open.encode(), 3),
        (ClientId(8), Payload::Close.encode(), 4),
    ];
    for (time, (client, payload, oldest_use)) in (2..).zip(steps) {
        sessions.apply(LogIndex(time), WallTime(time), client, RequestNumber(time), &payload);
        let mut restored = with_open_session();
        restored.restore(&sessions.snapshot()).unwrap();
        assert_eq!(sessions.next_expiry(), restored.next_expiry());
        assert_eq!(sessions.next_expiry(), Some(WallTime(oldest_use) + SESSION_IDLE_LIMIT));
    }
}

#[test]
fn full_table_evicts_least_recently_used_session() {
    let mut sessions = with_open_session();
    for client in 0..MAX_SESSIONS as u64 {
        let id = ClientId(100 + client);
        sessions.apply(LogIndex(2 + client), WallTime(0), id, RequestNumber(1), &Payload::Open.encode());
    }

    let evicted_response = apply_request(&mut sessions, LogIndex(9_000), RequestNumber(2), &set_x("1"));
    assert_eq!(evicted_response, SessionResponse::NoSession);
    let payload = set_x_in_session(LogIndex(2), "1");
    let kept_response = sessions.apply(LogIndex(9_001), WallTime(0), ClientId(100), RequestNumber(2), &payload);
    assert!(matches!(kept_response, SessionResponse::Result(_)));
}

#[test]
fn session_bounds_unacknowledged_results() {
    let mut sessions = with_open_session();
    for number in 0..MAX_RESULTS as u64 {
        apply_request(&mut sessions, LogIndex(2 + number), RequestNumber(2 + number), &set_x("1"));
    }

    let next_number = RequestNumber(2 + MAX_RESULTS as u64);
    assert_eq!(
        apply_request(&mut sessions, LogIndex(5_000), next_number, &set_x("2")),
        SessionResponse::TooManyOutstanding
    );
    assert!(matches!(
        apply_request(&mut sessions, LogIndex(5_001), next_number, &set_x_acknowledging("2", 10)),
        SessionResponse::Result(_)
    ));
}

#[test]
fn owned_session_bounds_bytes_of_results() {
    let mut sessions = Sessions::<KeyValue>::default();
    apply_request(&mut sessions, LogIndex(1), RequestNumber(1), &Payload::OpenFor { owner: Owner(1) }.encode());
    let session = sessions.sessions.get_mut(&CLIENT).unwrap();
    session.results.push((RequestNumber(2), vec![0; MAX_RESULT_BYTES].into()));
    let mut apply = |index, acknowledged| {
        apply_request(&mut sessions, LogIndex(index), RequestNumber(3), &set_x_acknowledging("1", acknowledged))
    };
    assert_eq!(apply(3, 0), SessionResponse::TooManyOutstanding);
    assert!(matches!(apply(4, 2), SessionResponse::Bound { .. }));

    sessions.sessions.get_mut(&CLIENT).unwrap().results.push((RequestNumber(5), vec![0; MAX_RESULT_BYTES].into()));
    let oldest_response = apply_request(&mut sessions, LogIndex(5), RequestNumber(4), &set_x_acknowledging("1", 3));
    assert!(matches!(oldest_response, SessionResponse::Bound { .. }), "the oldest request is accepted");
}

#[test]
fn full_table_rejects_only_sessions_above_their_share() {
    let mut sessions = Sessions::<KeyValue>::default();
    let apply = |sessions: &mut Sessions<KeyValue>, client, number, payload: Bytes| {
        sessions.apply(LogIndex(1), WallTime(0), ClientId(client), RequestNumber(number), &payload)
    };
    let large_result = Bytes::from(vec![0; MAX_TABLE_BYTES / 16]);

    // Sixteen sessions fill the table, and the last one has only a small result.
    for client in 1..=17 {
        apply(&mut sessions, client, 1, Payload::OpenFor { owner: Owner(client) }.encode());
        let result = if client == 17 { large_result.slice(..100) } else { large_result.clone() };
        sessions.sessions.get_mut(&ClientId(client)).unwrap().results.push((RequestNumber(3), result));
    }

    assert_eq!(apply(&mut sessions, 1, 4, set_x_acknowledging("1", 1)), SessionResponse::TooManyOutstanding);
    assert_eq!(sessions.machine().get("x"), None);

    let cases = [
        (17, 4, 1, "a session within its share"),
        (1, 3, 1, "a retry"),
        (1, 2, 1, "the oldest request"),
        (2, 5, 3, "a request that acknowledges the large result"),
        (1, 4, 1, "the rejected request, once the table has space"),
    ];
    for (client, number, acknowledged, case) in cases {
        let response = apply(&mut sessions, client, number, set_x_acknowledging("1", acknowledged));
        assert!(matches!(response, SessionResponse::Bound { .. }), "{case}");
    }
}

/// The voters reject the last command of the owned session if the previous result is large.
#[test]
fn edge_stops_if_result_sizes_decide() {
    for (open, should_stop) in [(Payload::Open, false), (Payload::OpenFor { owner: Owner(1) }, true)] {
        let mut edge = Sessions::<KeyValue>::default().project(&[crate::machine::range_of("x")]);
        let payloads =
            [open.encode(), set_x("first"), set_x_acknowledging("in turn", 2), set_x_acknowledging("pipelined", 2)];
        for (number, payload) in (1..).zip(payloads) {
            assert_eq!(edge.failure(), None);
            apply_request(&mut edge, LogIndex(number), RequestNumber(number), &payload);
        }
        assert_eq!(edge.failure().is_some(), should_stop);
        assert_eq!(edge.machine().get("x"), Some(if should_stop { "in turn" } else { "pipelined" }));
    }
}

fn read_payload(operation: &Operation) -> Bytes {
    Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(2), command: operation.encode() }.encode()
}

/// Otherwise a client that may only read could fill every replica's disk with copies of one value.
#[test]
fn unacknowledged_reads_store_no_value() {
    for open in [Payload::Open, Payload::OpenFor { owner: Owner(1) }] {
        let mut sessions = Sessions::<KeyValue>::default();
        apply_request(&mut sessions, LogIndex(1), RequestNumber(1), &open.encode());
        apply_request(&mut sessions, LogIndex(2), RequestNumber(2), &set_x(&"v".repeat(10_000)));
        let old_snapshot_len = sessions.snapshot().len();

        let reads = [Operation::Get { key: "x".into() }, Operation::Read { key: "x".into() }];
        for (number, read) in (3..).zip(&reads) {
            let response = apply_request(&mut sessions, LogIndex(number), RequestNumber(number), &read_payload(read));
            assert!(response.encode().len() > 10_000);
        }
        assert!(sessions.snapshot().len() < old_snapshot_len + 100);
    }
}

#[test]
fn retried_read_executes_again() {
    let mut sessions = with_open_session();
    let read = read_payload(&Operation::Get { key: "x".into() });
    assert_eq!(value_of(apply_request(&mut sessions, LogIndex(2), RequestNumber(3), &read)), None);
    apply_request(&mut sessions, LogIndex(3), RequestNumber(4), &set_x("1"));
    assert_eq!(value_of(apply_request(&mut sessions, LogIndex(4), RequestNumber(3), &read)), Some("1".into()));
}

#[test]
fn write_cannot_reuse_number_of_read() {
    let mut sessions = with_open_session();
    apply_request(&mut sessions, LogIndex(2), RequestNumber(3), &read_payload(&Operation::Get { key: "x".into() }));
    apply_request(&mut sessions, LogIndex(3), RequestNumber(3), &set_x("1"));
    assert_eq!(sessions.machine().get("x"), None);
}
