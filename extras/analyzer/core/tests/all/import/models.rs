//! Tests the import of TLC counterexamples and ITF traces.

use quorumscope_analysis::import::Target;
use quorumscope_analysis::{Analysis, Axis};

use super::{
    arrow_endpoints, check_named, convert_text, failing_checks, import_text, lane_names, last_value, line_numbers,
    load_sample, terms_and_leaders,
};

fn mark_texts(analysis: &Analysis) -> Vec<&str> {
    analysis.marks.iter().map(|mark| mark.text.as_str()).collect()
}

#[test]
fn tlc_sample_violates_election_safety() {
    let analysis = import_text(&load_sample("tlc-two-leaders.json"));
    assert_eq!((analysis.axis, lane_names(&analysis), analysis.marks.len()), (Axis::Step, vec!["n1", "n2", "n3"], 7));
    assert_eq!(terms_and_leaders(&analysis), [(1, "n2"), (1, "n1")]);
    let safety = check_named(&analysis, "election safety");
    assert_eq!((safety.holds, safety.at), (Some(false), Some(7)));
    assert_eq!(mark_texts(&analysis)[3], "Vote(n = n1, c = n2)");
    assert_eq!([last_value(&analysis, "n1", "votedFor"), last_value(&analysis, "", "count")], ["[n1, n2]", "[n2, n1]"]);
    assert_eq!(arrow_endpoints(&analysis), [("n1", "n2"), ("n2", "n1")]);
}

#[test]
fn tlc_lasso_is_marked_after_last_action() {
    let analysis = import_text(&load_sample("tlc-lasso.json"));
    assert_eq!(lane_names(&analysis), ["0", "1", "2"]);
    assert_eq!(mark_texts(&analysis)[5..], ["Next", "Back to state 1: the behaviour repeats forever."]);
    assert_eq!([last_value(&analysis, "2", "term"), last_value(&analysis, "", "leader")], ["1", "2"]);
}

#[test]
fn quint_sample_violates_election_safety() {
    let analysis = import_text(&load_sample("quint-two-leaders.itf.json"));
    assert_eq!((lane_names(&analysis), analysis.marks.len(), analysis.leaders.len()), (vec!["1", "2", "3"], 9, 2));
    assert_eq!(
        (failing_checks(&analysis), analysis.checks[0].at),
        (vec!["election safety", "the model's property"], Some(8))
    );
    assert_eq!(mark_texts(&analysis)[..2], ["init", "stand(c = 2, n = 1)"]);
    assert!(analysis.values.iter().all(|value| !value.name.contains("mbt") && !value.value.contains('#')));
}

/// TLC writes a function over 1..n as an array.
#[test]
fn array_encoded_function_yields_lanes() {
    let analysis = import_text(
        r#"{"counterexample":{"action":[],"state":[
        [1,{"state":["Leader","Follower"],"currentTerm":[1,1],"queue":[]}],
        [2,{"state":["Leader","Leader"],"currentTerm":[1,2],"queue":[7,8]}]]}}"#,
    );
    assert_eq!(
        (terms_and_leaders(&analysis), failing_checks(&analysis)),
        (vec![(1, "1"), (2, "2")], vec!["the model's property"])
    );
    assert_eq!(
        (line_numbers(&analysis, &analysis.leaders[1].lines), last_value(&analysis, "", "queue")),
        (vec![3], "[7, 8]")
    );
}

/// The older encoding has no `#meta`, plain numbers and a different form of variants.
#[test]
fn itf_reader_accepts_older_encoding() {
    let analysis = import_text(
        r##"{"vars":["nodes"],"loop":0,"states":[{"nodes":{"#map":[
        ["a",{"role":{"tag":"Leader","value":{}},"term":3}],["b",{"role":{"tag":"Follower","value":{}},"term":3}]]}}]}"##,
    );
    assert_eq!((terms_and_leaders(&analysis), last_value(&analysis, "b", "nodes.role")), (vec![(3, "a")], "Follower"));
    assert!(mark_texts(&analysis)[1].starts_with("Back to state 0"));
}

#[test]
fn tlc_to_itf_preserves_values_and_lasso() {
    let values = |analysis: Analysis| {
        analysis.values.into_iter().map(|value| (value.lane, value.name, value.value)).collect::<Vec<_>>()
    };
    for (name, loop_start) in [("tlc-two-leaders.json", None), ("tlc-lasso.json", Some(0))] {
        let itf = convert_text(&load_sample(name), Target::Itf).expect("the input converts").text;
        assert_eq!(import_text(&itf).formats, ["ITF trace"]);
        assert_eq!(values(import_text(&itf)), values(import_text(&load_sample(name))));
        assert_eq!(
            serde_json::from_str::<serde_json::Value>(&itf).expect("the output is JSON")["loop"].as_u64(),
            loop_start
        );
    }
}

#[test]
fn truncated_counterexample_reports_one_problem() {
    let text = load_sample("tlc-lasso.json");
    assert_eq!(import_text(&text).problems, [""; 0]);
    for end in (text.len() / 3..text.trim_end().len()).step_by(crate::sweep::stride()) {
        assert_eq!(import_text(&text[..end]).problems.len(), 1, "{}", &text[..end]);
    }
}
