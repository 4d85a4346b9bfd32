//! Tests that each journal check detects its own violation and nothing else. The journals are hand-written.

use quorumscope_analysis::journal::{PROTOCOL, check_run};
use quorumscope_core::types::Time;
use quorumscope_maelstrom::FieldMap;
use quorumscope_maelstrom::journal::{
    ClientIndex, DeliveryStatus, Event, Fault, Header, Journal, Message, NodeIndex, Operation, Response,
};
use serde_json::{Value, json};

use super::{check_named, failing_checks, import_text, line_numbers, terms_and_leaders};

/// Maelstrom's error codes. Only after `CRASH` may the request still take effect.
const TEMPORARILY_UNAVAILABLE: u64 = 11;
const CRASH: u64 = 13;
const KEY_DOES_NOT_EXIST: u64 = 20;
const PRECONDITION_FAILED: u64 = 22;

fn message(from: u32, to: u32, body: &Value) -> Event {
    Event::Message(Message {
        from: NodeIndex(from),
        to: NodeIndex(to),
        body: body.to_string(),
        status: DeliveryStatus::Lost,
        is_duplicate: false,
    })
}

/// Builds an `AppendEntries` message that carries the whole log. Each entry is a term and a key.
fn append(from: u32, term: u64, log: &[(u64, u64)], commit: u64) -> Event {
    let entries: Vec<_> = log.iter().map(|(term, key)| json!({ "term": term, "key": key })).collect();
    let body = json!({
        "type": "append", "term": term, "prev_log_index": 0, "prev_log_term": 0,
        "entries": entries, "leader_commit": commit,
    });
    message(from, 2, &body)
}

/// Builds a message of type `kind` in which n2 votes for `candidate`.
fn vote(kind: &str, candidate: u32, term: u64) -> Event {
    message(2, candidate, &json!({ "type": kind, "term": term, "voteGranted": true }))
}

fn request_with_response(id: u64, operation: Operation, response: Response) -> Vec<Event> {
    let client = ClientIndex(0);
    let node = NodeIndex(0);
    vec![Event::Request { client, id, node, operation }, Event::Outcome { client, id, node: Some(node), response }]
}

fn write_7(response: Response) -> Vec<Event> {
    request_with_response(2, Operation::Write { key: 1, value: 7 }, response)
}

fn read_returning(value: &str) -> Vec<Event> {
    request_with_response(3, Operation::Read { key: 1 }, Response::Value(value.into()))
}

fn error_response(code: u64) -> Response {
    Response::Error { code, text: String::new() }
}

/// Builds a journal with one event per millisecond, followed by `Event::End`.
fn journal_of(events: Vec<Event>) -> Journal {
    let mut journal = Journal::new(Header { nodes: 3, ..Header::default() });
    for (at, event) in (1..).zip(events.into_iter().chain([Event::End])) {
        journal.push(Time(at * 1_000), event);
    }
    journal
}

/// Returns the name of the failing check, and asserts that it is the same for the journal and its serialized form.
#[track_caller]
fn failed_check(events: Vec<Event>) -> Option<String> {
    let journal = journal_of(events);
    let in_file = import_text(&journal.to_string()).checks.into_iter().find(|check| check.holds == Some(false));
    let failed = check_run(&journal).failure.map(|failure| failure.check);
    assert_eq!(failed, in_file.map(|check| check.name));
    failed
}

/// Returns the checks that compared something, and asserts that an analysis of the file lists no others.
#[track_caller]
fn exercised_checks(events: Vec<Event>) -> Vec<&'static str> {
    let journal = journal_of(events);
    let names: Vec<_> = check_run(&journal)
        .coverage
        .iter()
        .filter(|coverage| coverage.compared > 0)
        .map(|coverage| coverage.check)
        .collect();
    assert_eq!(import_text(&journal.to_string()).checks.iter().map(|check| &check.name).collect::<Vec<_>>(), names);
    names
}

#[test]
fn raft_checks_flag_only_violating_messages() {
    let first_commit = || append(0, 1, &[(1, 5)], 1);
    for (property, earlier, violating, valid) in [
        ("vote uniqueness", vote("vote_res", 0, 1), vote("vote_res", 1, 1), vote("vote_res", 1, 2)),
        ("vote uniqueness", vote("vote_res", 0, 1), vote("vote_res", 1, 1), vote("pre_vote_res", 1, 1)),
        ("election safety", first_commit(), append(1, 1, &[], 0), append(1, 2, &[], 0)),
        ("leader append-only", append(1, 2, &[(1, 5)], 0), append(1, 2, &[(2, 5)], 0), append(1, 3, &[(3, 5)], 0)),
        ("log matching", first_commit(), append(1, 2, &[(1, 6)], 0), append(1, 2, &[(1, 5)], 0)),
        ("leader completeness", first_commit(), append(1, 2, &[(2, 6)], 0), append(1, 2, &[(1, 5), (2, 6)], 0)),
    ] {
        let events_ending_with = |last: &Event| vec![append(0, 1, &[], 0), earlier.clone(), last.clone()];
        assert_eq!(failed_check(events_ending_with(&violating)).as_deref(), Some(property));
        assert_eq!(failed_check(events_ending_with(&valid)), None, "{property}");
    }
}

#[test]
fn unusual_valid_messages_pass_checks() {
    let append = |from, term: i64, (index, prev_term): (Value, i64), entries: Value, commit: i64| {
        let body = json!({
            "type": "append", "term": term, "prev_log_index": index, "prev_log_term": prev_term,
            "entries": entries, "leader_commit": commit,
        });
        message(from, 2, &body)
    };
    let first = || append(0, 1, (json!(0), 0), json!([]), 0);
    let rejection = |kind, entries| {
        message(2, 0, &json!({ "type": kind, "term": 1, "success": false, "prev_log_index": 0, "entries": entries }))
    };
    let pre_vote = json!({ "type": "vote_res", "term": 1, "vote_granted": true, "phase": "PRE_VOTE" });
    let cases = [
        vec![first(), rejection("append_entries", json!(7)), rejection("append_entries_back", json!([]))],
        vec![vote("vote_res", 0, 1), message(2, 1, &pre_vote)],
        vec![message(1, 2, &json!({ "type": "pre_vote", "term": 1 })), vote("vote_res", 0, 1), vote("vote_res", 1, 1)],
        // Entries encoded as (index, entry) pairs.
        [(0, 1, 5), (1, 2, 6)]
            .map(|(from, term, key)| append(from, term, (json!(0), 0), json!([[1, { "term": term, "key": key }]]), 0))
            .into(),
        // A zero-based log, whose commit index is a count of entries.
        vec![
            append(0, 1, (Value::Null, 0), json!([{ "term": 1 }]), 0),
            append(0, 1, (json!(0), 1), json!([]), 0),
            append(0, 1, (json!(0), 1), json!([{ "term": 1 }]), 1),
            append(1, 2, (json!(0), 1), json!([{ "term": 2 }]), 1),
        ],
    ];

    for (number, events) in cases.into_iter().enumerate() {
        assert_eq!(failed_check(events), None, "case {number}");
    }
}

#[test]
fn failure_quotes_both_conflicting_messages() {
    let stderr = Event::Stderr { node: NodeIndex(1), text: "I \"lead\"".into() };
    let journal =
        journal_of(vec![append(0, 1, &[], 0), append(0, 1, &[(1, 5)], 1), stderr, append(1, 2, &[(2, 6)], 0)]);
    let failure = check_run(&journal).failure.expect("an entry is lost");
    assert!(failure.to_string().starts_with("Violated: leader completeness"), "{failure}");
    assert!(failure.evidence.len() == 2 && failure.evidence[1].contains("entries=[1 of term 2]"), "{failure}");
    let analysis = import_text(&journal.to_string());
    assert_eq!(line_numbers(&analysis, &check_named(&analysis, "leader completeness").lines), [3, 5]);
    assert_eq!(terms_and_leaders(&analysis), [(1, "n0"), (2, "n1")]);
    assert!(analysis.arrows.len() == 3 && analysis.arrows.iter().all(|arrow| arrow.is_lost));
    assert_eq!(analysis.stderr[0].text, "I \"lead\"");
}

#[test]
fn only_definite_error_rules_out_write() {
    for (response, value, holds) in [
        (Response::Ok, "7", true),
        (Response::Ok, "null", false),
        (Response::Timeout, "7", true),
        (Response::Timeout, "null", true),
        (error_response(CRASH), "7", true),
        (error_response(TEMPORARILY_UNAVAILABLE), "7", false),
    ] {
        let failed = failed_check([write_7(response.clone()), read_returning(value)].concat());
        assert_eq!(failed.as_deref(), (!holds).then_some("linearizability"), "{response:?}, {value}");
    }
}

#[test]
fn progress_requires_success_after_heal() {
    let events_with_final = |response| [read_returning("null"), vec![Event::Heal], write_7(response)].concat();
    assert_eq!(failed_check(events_with_final(error_response(TEMPORARILY_UNAVAILABLE))).as_deref(), Some("progress"));
    assert_eq!(exercised_checks(events_with_final(Response::Ok)), ["linearizability", "progress"]);
    let stores_nothing = [
        events_with_final(Response::Ok),
        request_with_response(4, Operation::Read { key: 1 }, error_response(TEMPORARILY_UNAVAILABLE)),
    ]
    .concat();
    assert_eq!(failed_check(stores_nothing).as_deref(), Some("progress"));
}

#[test]
fn protocol_failure_takes_precedence() {
    let exit = Event::Misbehaviour { node: NodeIndex(0), text: "n0 exited.".into(), is_restarting: false };
    assert_eq!(failed_check([read_returning("7"), vec![exit]].concat()).as_deref(), Some(PROTOCOL));
}

#[test]
fn damaged_journal_reports_no_violation() {
    let text =
        journal_of([vec![append(0, 1, &[], 0)], write_7(Response::Ok), read_returning("7")].concat()).to_string();
    assert_eq!(failing_checks(&import_text(&text)), [""; 0]);
    let gap = text.replace(r#""type":"write""#, r#""type":"wr"#);
    for damaged in (0..text.len()).map(|end| &text[..end]).chain([gap.as_str()]) {
        assert!(import_text(damaged).checks.iter().all(|check| check.holds != Some(false)), "{damaged}");
    }
}

#[test]
fn check_without_comparisons_is_not_listed() {
    let mut events = vec![append(0, 1, &[], 0), append(0, 1, &[(1, 5)], 1)];
    assert_eq!(exercised_checks(events.clone()), ["election safety"]);
    events.push(append(1, 2, &[(1, 5)], 1));
    assert_eq!(exercised_checks(events), ["election safety", "log matching", "leader completeness"]);
}

#[test]
fn library_and_nested_messages_are_checked() {
    let dialects: [fn(u64, u64) -> Value; 3] = [
        |term, commit| {
            json!({ "type": "raft", "message": {
                "type": 3, "term": term, "logTerm": 0, "index": 0, "entries": [{ "Term": term }], "commit": commit,
                "snapshot": { "metadata": { "term": 0 } }, "reject": false,
            }})
        },
        |term, commit| {
            json!({ "type": "AppendEntries", "args": {
                "Term": term, "PrevLogEntry": 0, "Entries": [{ "Term": term }], "LeaderCommitIndex": commit,
            }})
        },
        |term, commit| {
            json!({ "term": term, "event": { "Append": {
                "base_index": 0, "entries": [{ "term": term }], "commit_index": commit,
            }}})
        },
    ];

    for body in dialects {
        let events = vec![message(0, 2, &body(1, 0)), message(0, 2, &body(1, 1)), message(1, 2, &body(2, 0))];
        assert_eq!(failed_check(events).as_deref(), Some("leader completeness"), "{}", body(1, 0));
    }
}

#[test]
fn quoted_request_does_not_claim_leadership() {
    let request = json!({ "term": 1, "prev_log_index": 0, "entries": [] });
    for body in [json!({ "type": "stale", "term": 1, "request": request }), json!({ "type": "reject", "of": request })]
    {
        assert_eq!(failed_check(vec![append(0, 1, &[], 0), message(2, 0, &body)]), None, "{body}");
    }
}

#[test]
fn crash_voids_only_an_unused_self_vote() {
    let candidacy = || message(2, 0, &json!({ "type": "request_vote", "term": 1, "last_log_index": 0 }));
    let crash = || Event::Fault(Fault::Crash(NodeIndex(2)));
    for (mut events, is_violation) in [
        (vec![candidacy(), crash()], false),
        (vec![candidacy()], true),
        (vec![candidacy(), append(2, 1, &[], 0), crash()], true),
        (vec![vote("vote_res", 0, 1), crash()], true),
    ] {
        events.push(vote("vote_res", 1, 1));
        assert_eq!(failed_check(events).as_deref(), is_violation.then_some("vote uniqueness"));
    }
}

#[test]
fn deposed_leader_may_send_its_new_log() {
    let steps_down = message(0, 1, &json!({ "type": "append_res", "term": 3, "success": true }));
    assert_eq!(failed_check(vec![append(0, 2, &[(2, 5)], 0), steps_down, append(0, 2, &[(1, 6)], 0)]), None);
    assert_eq!(failed_check(vec![append(0, 2, &[(2, 5)], 0), append(0, 2, &[(3, 6)], 0)]), None);
}

#[test]
fn aborted_run_fails_only_safety_checks() {
    let stuck = [vec![Event::Outage(vec![NodeIndex(1)])], write_7(Response::Timeout)].concat();
    assert_eq!(failed_check(stuck.clone()).as_deref(), Some("majority progress"));
    let aborted = [stuck, vec![Event::Aborted("Too many messages.".into())]].concat();
    assert_eq!(check_run(&journal_of(aborted.clone())).undecided.as_deref(), Some("Too many messages."));
    assert_eq!(failed_check([read_returning("9"), aborted].concat()).as_deref(), Some("linearizability"));
}

#[test]
fn rejected_cas_must_have_seen_another_value() {
    let rejected_cas =
        |from, code| request_with_response(4, Operation::Cas { key: 1, from, to: 8 }, error_response(code));
    let timed_out_write = || request_with_response(5, Operation::Write { key: 1, value: 9 }, Response::Timeout);
    for (events, holds) in [
        (vec![write_7(Response::Ok), rejected_cas(7, PRECONDITION_FAILED)], false),
        (vec![write_7(Response::Ok), rejected_cas(7, KEY_DOES_NOT_EXIST)], false),
        (vec![write_7(Response::Ok), rejected_cas(7, TEMPORARILY_UNAVAILABLE)], true),
        (vec![write_7(Response::Ok), rejected_cas(6, PRECONDITION_FAILED)], true),
        (vec![write_7(Response::Timeout), rejected_cas(7, PRECONDITION_FAILED), read_returning("7")], true),
        (vec![timed_out_write(), write_7(Response::Ok), rejected_cas(7, PRECONDITION_FAILED)], true),
        (
            vec![timed_out_write(), write_7(Response::Ok), rejected_cas(7, PRECONDITION_FAILED), read_returning("7")],
            false,
        ),
    ] {
        assert_eq!(failed_check(events.concat()).as_deref(), (!holds).then_some("linearizability"), "{events:?}");
    }
}

#[test]
fn omitted_commit_index_means_zero() {
    let first = message(0, 2, &json!({ "type": "append", "term": 1, "entries": [{ "term": 1 }] }));
    let events = vec![first, append(0, 1, &[(1, 5)], 1), append(1, 2, &[(2, 6)], 1)];
    assert_eq!(failed_check(events).as_deref(), Some("leader completeness"));
}

#[test]
fn progress_requires_every_final_read() {
    let events = [
        vec![Event::Heal],
        write_7(Response::Ok),
        read_returning("7"),
        request_with_response(4, Operation::Read { key: 2 }, error_response(CRASH)),
    ];
    assert_eq!(failed_check(events.concat()).as_deref(), Some("progress"));
}

#[test]
fn unknown_flag_may_mark_a_pre_vote() {
    let request = message(2, 1, &json!({ "type": "request_vote", "term": 1, "last_log_index": 0, "trial": true }));
    assert_eq!(failed_check(vec![request, vote("vote_res", 0, 1)]), None);
}

#[test]
fn mapped_log_index_in_a_response_is_not_a_candidacy() {
    let response = message(2, 0, &json!({ "type": "stored", "term": 1, "lli": 4, "fine": true }));
    let mut journal = journal_of(vec![vote("vote_res", 0, 1), response]);
    journal.header.fields = FieldMap::from_toml("last_log_index = 'lli'").expect("a mapping");
    assert_eq!(check_run(&journal).failure, None);
}
