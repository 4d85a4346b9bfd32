//! Tests the import of etcd-io/raft state traces and OTLP spans.

use quorumscope_analysis::{Axis, MarkKind, SpanKind};

use super::{
    ETCD_TRACE, arrow_endpoints, check_named, failing_checks, import_text, lane_name, lane_names, last_value,
    line_numbers, load_sample, reader_with_files, terms_and_leaders,
};

/// Returns the sample state trace with `old` replaced by `new` on line `number` (starting at 1).
fn edited_trace(number: usize, old: &str, new: &str) -> String {
    let mut lines: Vec<_> = load_sample(ETCD_TRACE).lines().map(str::to_owned).collect();
    assert!(lines[number - 1].contains(old));
    lines[number - 1] = lines[number - 1].replace(old, new);
    lines.join("\n")
}

#[test]
fn etcd_state_trace_passes_all_checks() {
    let analysis = import_text(&load_sample(ETCD_TRACE));
    assert_eq!((analysis.axis, lane_names(&analysis)), (Axis::Wall, vec!["1", "2", "3", "4"]));
    assert_eq!(terms_and_leaders(&analysis), [(1, "1"), (2, "2")]);
    assert_eq!(line_numbers(&analysis, &analysis.leaders[1].lines), [366]);
    for lane in lane_names(&analysis) {
        assert_eq!(["last_index", "commit"].map(|variable| last_value(&analysis, lane, variable)), ["11", "11"]);
    }

    assert_eq!((analysis.checks.len(), failing_checks(&analysis), &analysis.problems), (5, vec![], &vec![]));

    let snapshots: Vec<_> = analysis.marks.iter().filter(|mark| mark.kind == MarkKind::Snapshot).collect();
    assert_eq!(snapshots.iter().map(|mark| line_numbers(&analysis, &mark.lines)).collect::<Vec<_>>(), [[254]]);

    let down_spans: Vec<_> = analysis.spans.iter().filter(|span| span.kind == SpanKind::Down).collect();
    assert_eq!(down_spans.iter().map(|span| lane_name(&analysis, span.lane)).collect::<Vec<_>>(), ["1"]);
    assert!(analysis.leaders[0].until.is_some_and(|until| until < analysis.leaders[1].from));

    let received_count =
        analysis.arrows.iter().filter(|arrow| arrow.received.is_some_and(|at| at >= arrow.sent)).count();
    let is_receive_from_peer = |line: &&str| {
        line.contains("\"Receive")
            && !["1", "2"].iter().any(|id| line.contains(&format!(r#""from":"{id}","to":"{id}""#)))
    };
    assert_eq!(received_count, load_sample(ETCD_TRACE).lines().filter(is_receive_from_peer).count());
}

#[test]
fn state_trace_checks_cite_modified_line() {
    for (number, old, new, property) in [
        (20, "StateFollower", "StateLeader", "election safety"),
        (358, r#""state":{"term":2"#, r#""state":{"term":1"#, "term monotonicity"),
        (450, r#""term":1"#, r#""term":0"#, "term monotonicity"),
        (358, r#""commit":9"#, r#""commit":3"#, "commit monotonicity"),
        (358, r#""log":9"#, r#""log":8"#, "commit bounds"),
        (358, r#""MsgVoteResp","term":2"#, r#""MsgVoteResp","term":1"#, "vote uniqueness"),
    ] {
        let analysis = import_text(&edited_trace(number, old, new));
        assert_eq!(failing_checks(&analysis), [property], "line {number}");
        assert!(line_numbers(&analysis, &check_named(&analysis, property).lines).contains(&(number as u64)));
    }
}

#[test]
fn restart_may_roll_back_unannounced_term() {
    let event = |name: &str, term: u64, role: &str| {
        format!(
            r#"{{"event":{{"name":"{name}","nid":"1","state":{{"term":{term},"commit":0}},"role":"State{role}","log":0}}}}"#
        )
    };
    let candidacy = event("BecomeCandidate", 5, "Candidate");
    let step_down = event("BecomeFollower", 4, "Follower");
    assert!(
        failing_checks(&import_text(&[&*candidacy, &event("InitState", 0, "Follower"), &step_down].join("\n")))
            .is_empty()
    );
    assert_eq!(failing_checks(&import_text(&[candidacy, step_down].join("\n"))), ["term monotonicity"]);
}

#[test]
fn per_member_files_match_combined_trace() {
    let combined = load_sample(ETCD_TRACE);
    let lines_of = |id| {
        combined
            .lines()
            .filter(|line| line.contains(&format!(r#""nid":"{id}","state""#)))
            .collect::<Vec<_>>()
            .join("\n")
    };
    let per_member = reader_with_files(&[4, 2, 3, 1].map(lines_of)).finish();
    let combined = import_text(&combined);
    assert_eq!(
        (terms_and_leaders(&per_member), arrow_endpoints(&per_member), failing_checks(&per_member)),
        (terms_and_leaders(&combined), arrow_endpoints(&combined), vec![])
    );
}

#[test]
fn truncated_line_is_reported_and_skipped() {
    let text = load_sample(ETCD_TRACE);
    let analysis = import_text(&text[..text.len() - 40]);
    assert_eq!(analysis.problems, ["Skipped line 476 of file1, which is truncated or corrupt."]);
    assert_eq!(analysis.leaders.len(), 2);
}

#[test]
fn otlp_spans_cite_their_starting_lines() {
    let text = load_sample("otlp-rust-http.json");
    let analysis = import_text(&text);
    assert_eq!((lane_names(&analysis), analysis.spans.len()), (vec!["unknown_service:o"], 2));
    assert!(analysis.arrows.is_empty() && analysis.problems.is_empty() && analysis.missing.is_empty());
    let child = analysis.spans.iter().find(|span| span.text == "receive").expect("the child span exists");
    assert_eq!(child.from, 1_797_634_654_498_579);
    let first_field = text.lines().nth(line_numbers(&analysis, &child.lines)[0] as usize + 1);
    assert!(first_field.is_some_and(|line| line.contains("9844b33c1bf2407d")));
}

/// The arrow is drawn even if the child precedes its parent in the file.
#[test]
fn cross_instance_child_span_gets_arrow() {
    let request = |instance: &str, id: &str, parent: &str, start: u64| {
        let attribute = |key, value| serde_json::json!({ "key": key, "value": { "stringValue": value } });
        let span = serde_json::json!({ "traceId": "aa", "spanId": id, "parentSpanId": parent, "name": "append",
            "startTimeUnixNano": start.to_string(), "endTimeUnixNano": "9000", "status": { "code": 2 } });
        let attributes = [attribute("service.name", "kv"), attribute("service.instance.id", instance)];
        serde_json::json!({ "resourceSpans": [{ "resource": { "attributes": attributes }, "scopeSpans": [{ "spans": [span] }] }] })
    };
    let analysis = import_text(&format!("{}\n{}\n", request("b", "02", "01", 3_000), request("a", "01", "", 1_000)));
    assert_eq!(arrow_endpoints(&analysis), [("kv a", "kv b")]);
    assert_eq!(
        (analysis.arrows[0].received, line_numbers(&analysis, &analysis.arrows[0].lines)),
        (Some(3), vec![2, 1])
    );
    assert!(analysis.spans.iter().all(|span| span.kind == SpanKind::Failed));
}
