//! Replays responses from real three-node clusters: etcd 3.4.23, and nats-server 2.9.10 and 2.15.1.
//!
//! Each file has three rounds of three lines: a stable cluster, just after its leader was killed, and after the
//! election and some writes. A line holds one server's responses without statistics, or `null` if it did not respond.

use serde_json::Value as Json;

use super::{Recording, ResponseError, Status, etcd, nats};
use crate::{Analysis, Cause, SpanKind};

const ETCD: &str = include_str!("answers/etcd-3.4.ndjson");
const OLD_NATS: &str = include_str!("answers/nats-2.9.ndjson");
const NEW_NATS: &str = include_str!("answers/nats-2.15.ndjson");

/// The number of servers in each file, and so the number of lines per round.
const SERVER_COUNT: usize = 3;
const MICROS_PER_SECOND: i64 = 1_000_000;

/// Returns the bodies of the responses in one line, or `None` if the server did not respond.
fn response_bodies(line: &str) -> Option<Vec<Vec<u8>>> {
    let responses: Option<Vec<Json>> = serde_json::from_str(line).unwrap();
    Some(responses?.iter().map(|response| response.to_string().into_bytes()).collect())
}

fn default_account_stream(name: &str) -> nats::Stream {
    nats::Stream { account: "$G".into(), name: name.into() }
}

fn parse_statuses(file: &str) -> Vec<Result<Status, String>> {
    let parse_line = |line| match response_bodies(line).ok_or("connection refused")?.as_slice() {
        [varz, jsz, raftz] => Ok(nats::status(Some(&default_account_stream("ORDERS")), varz, jsz, raftz).unwrap()),
        responses => Ok(etcd::status(&responses[0], &responses[1]).unwrap()),
    };
    file.lines().map(parse_line).collect()
}

fn new_recording() -> Recording {
    Recording::new("status", ["a", "b", "c"].map(String::from), 0)
}

/// Records the given lines of a file at times 1, 2, 3 and so on.
fn replay(file: &str, lines: impl IntoIterator<Item = usize>) -> (Analysis, Vec<String>) {
    let statuses = parse_statuses(file);
    let mut recording = new_recording();
    let mut changes = Vec::new();
    for (at, line) in (1..).zip(lines) {
        changes.extend(recording.record_poll(line % SERVER_COUNT, at, statuses[line].clone()));
    }
    (recording.analysis(), changes)
}

fn leaders_and_terms(analysis: &Analysis) -> Vec<(&str, Option<u64>)> {
    analysis
        .leaders
        .iter()
        .map(|leadership| (analysis.lanes[leadership.leader.0 as usize].name.as_str(), leadership.term))
        .collect()
}

fn value_history<'a>(analysis: &'a Analysis, member: &str, name: &str) -> Vec<&'a str> {
    let member_values = analysis
        .values
        .iter()
        .filter(|value| value.lane.is_some_and(|lane| analysis.lanes[lane.0 as usize].name == member));
    member_values.filter(|value| value.name == name).map(|value| value.value.as_str()).collect()
}

#[test]
fn leader_change_is_detected_with_unknown_cause() {
    let cases = [
        (ETCD, [("m3", Some(2)), ("m2", Some(3))]),
        (OLD_NATS, [("n1", None), ("n3", None)]),
        (NEW_NATS, [("n1", Some(1)), ("n3", Some(2))]),
    ];
    for (file, expected) in cases {
        let (analysis, changes) = replay(file, 0..9);
        assert_eq!(leaders_and_terms(&analysis), expected);
        assert_eq!(analysis.leaders[0].ending.as_ref().map(|ending| ending.cause), Some(Cause::Unknown));
        assert!(analysis.leaders[0].until.is_some_and(|end| end <= 3) && analysis.leaders[1].until.is_none());
        assert_eq!(changes.iter().filter(|change| change.starts_with("LEADER")).count(), 2, "{changes:?}");
    }
}

#[test]
fn leadership_ends_at_last_evidence() {
    let leadership_end_second = |polls: &[(i64, usize)]| {
        let statuses = parse_statuses(ETCD);
        let mut recording = new_recording();
        for &(second, line) in polls {
            recording.record_poll(line % SERVER_COUNT, second * MICROS_PER_SECOND, statuses[line].clone());
        }
        recording.analysis().leaders[0].until.map(|at| at / MICROS_PER_SECOND)
    };

    // The lines of the file: the leader, its missing response, and a follower before and after the election.
    let leader = 2;
    let no_response = 5;
    let follower = 0;
    let follower_after_election = 6;

    // Each poll is a time in seconds and a line.
    assert_eq!(
        leadership_end_second(&[
            (1, follower),
            (2, leader),
            (3, no_response),
            (4, follower),
            (9, follower_after_election)
        ]),
        Some(2),
        "a follower reports a dead leader"
    );
    assert_eq!(
        leadership_end_second(&[
            (1, follower),
            (2, leader),
            (3, no_response),
            (600, follower),
            (609, follower_after_election)
        ]),
        Some(600),
        "only the watcher lost contact"
    );
    assert_eq!(
        leadership_end_second(&[(1, follower), (2, follower), (600, follower_after_election)]),
        Some(2),
        "only a follower is watched"
    );
    assert_eq!(leadership_end_second(&[(1, leader), (2, leader), (600, no_response)]), Some(2), "no member responds");
    assert_eq!(leadership_end_second(&[(1, leader), (2, no_response), (3, leader)]), None, "the member responds again");
}

#[test]
fn unresponsive_member_is_unknown_after_last_response() {
    let (analysis, _) = replay(ETCD, [0, 1, 2, 2, 5, 8]);
    let m3 = analysis.spans.iter().filter(|span| span.lane == analysis.leaders[0].leader).skip(1);
    let states: Vec<_> = m3.map(|span| (span.kind, span.from, span.until)).collect();
    assert_eq!(states, [(SpanKind::Leader, 3, 4), (SpanKind::Unknown, 4, 6)]);
    assert_eq!(analysis.marks.len(), 1);
}

#[test]
fn stale_term_leader_is_ignored() {
    let (analysis, _) = replay(ETCD, [0, 1, 2, 6, 7, 2]);
    assert_eq!(leaders_and_terms(&analysis), [("m3", Some(2)), ("m2", Some(3))]);
    assert_eq!(value_history(&analysis, "m1", "match"), ["8", "10"]);
}

#[test]
fn stale_leader_without_terms_is_outvoted() {
    let (analysis, _) = replay(OLD_NATS, [0, 1, 2, 7, 8, 0]);
    assert_eq!(leaders_and_terms(&analysis), [("n1", None), ("n3", None)]);
}

#[test]
fn dead_member_lag_is_unknown_to_new_leader() {
    for (file, dead) in [(ETCD, "m3"), (NEW_NATS, "n1")] {
        let (analysis, _) = replay(file, 0..9);
        assert_eq!(value_history(&analysis, dead, "lag"), ["0", "unknown"]);
    }
}

/// The dead server had 6 of the 11 entries.
#[test]
fn old_nats_reports_whole_log_as_lag() {
    let progress = parse_statuses(OLD_NATS).remove(8).unwrap().progress;
    assert_eq!(
        progress.iter().map(|replica| (replica.id.as_str(), replica.lag)).collect::<Vec<_>>(),
        [("n1", Some(11)), ("n2", Some(0))]
    );
}

#[test]
fn nats_follower_lag_is_ignored() {
    assert!(OLD_NATS.lines().nth(1).unwrap().contains("\"lag\":6"));
    let (analysis, _) = replay(OLD_NATS, 0..3);
    assert_eq!(value_history(&analysis, "n3", "lag"), ["0"]);
}

#[test]
fn single_follower_identifies_leaders() {
    let (analysis, _) = replay(ETCD, [0, 3, 6]);
    assert_eq!(leaders_and_terms(&analysis), [("m3", Some(2)), ("m2", Some(3))]);
}

#[test]
fn etcd_command_line_is_not_recorded() {
    assert!(ETCD.contains("--logger"));
    let (analysis, _) = replay(ETCD, 0..9);
    assert!(!serde_json::to_string(&analysis).unwrap().contains("--logger"));
}

#[test]
fn member_of_other_cluster_is_ignored() {
    let status = parse_statuses(ETCD).remove(0).unwrap();
    let mut recording = new_recording();
    let foreign_status = Status { id: "1".into(), cluster: Some("2".into()), term: Some(9), ..status.clone() };
    recording.record_poll(0, 1, Ok(status));
    recording.record_poll(1, 2, Ok(foreign_status));
    let analysis = recording.analysis();
    assert_eq!((analysis.lanes.len(), analysis.leaders.len()), (3, 1));
    assert!(analysis.problems[0].contains("one cluster at a time"));
}

#[test]
fn wrong_server_or_stream_is_an_error() {
    let nats = response_bodies(NEW_NATS.lines().next().unwrap()).unwrap();
    let etcd = response_bodies(ETCD.lines().next().unwrap()).unwrap();
    assert_eq!(etcd::status(&nats[0], b""), Err(ResponseError::NotEtcd));
    assert_eq!(nats::status(None, &etcd[0], &etcd[0], b""), Err(ResponseError::NotNats));
    let unknown_stream = nats::status(Some(&default_account_stream("OTHER")), &nats[0], &nats[1], &nats[2]);
    assert!(matches!(unknown_stream, Err(ResponseError::NoStream { .. })));
}

#[test]
fn recording_size_is_bounded() {
    let status = parse_statuses(ETCD).remove(2).unwrap();
    let mut recording = new_recording();
    let mut sizes = Vec::new();
    for term in 1..=40_000 {
        recording.record_poll(0, term as i64, Ok(Status { term: Some(term), commit: Some(term), ..status.clone() }));
        if term % 20_000 == 0 {
            let analysis = recording.analysis();
            sizes.push([analysis.values.len(), analysis.spans.len(), analysis.leaders.len(), analysis.lines.len()]);
            assert_eq!(analysis.leaders.last().unwrap().term, Some(term));
        }
    }
    assert_eq!(sizes[0], sizes[1]);
}
