//! Tests of the captions, with the repository's witnesses.

use std::path::Path;

use super::*;
use crate::rules::search::{MAIN_SAFETY_RULES, SearchProgress, SearchRequest, Searcher, witness_url};

fn witness_counterexample(rule: Rule) -> Counterexample {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
    let scenario = std::fs::read_to_string(path.join(witness_url(rule).expect("a witness"))).expect("a file");
    match Searcher::default().handle(SearchRequest::Witness { rule: rule.name().into(), scenario }).progress {
        SearchProgress::Found(counterexample) => counterexample,
        other => panic!("{}: {other:?}", rule.name()),
    }
}

fn caption_text(counterexample: &Counterexample, kind: CaptionKind) -> &str {
    counterexample.captions.iter().find(|caption| caption.kind == kind).map_or("", |caption| &caption.text)
}

/// The rule's name, followed by one line for each caption of its witness.
fn caption_listing(rule: Rule) -> String {
    let mut lines = vec![format!("{}\n", rule.name())];
    for caption in &witness_counterexample(rule).captions {
        let time_ms = caption.at.0 / 1_000;
        lines.push(format!("  {time_ms:>4} ms  {:?}: {}\n", caption.kind, caption.text));
    }
    lines.concat()
}

/// If a witness or a text changes, check the new captions against `quorumscope trace show` before you record them.
#[test]
fn main_rules_match_their_recorded_captions() {
    let actual = MAIN_SAFETY_RULES.map(caption_listing).join("\n");
    assert!(actual == include_str!("main-rules.txt"), "main-rules.txt differs from:\n{actual}");
}

#[test]
fn rule_without_detector_shows_first_difference() {
    let counterexample = witness_counterexample(Rule::LeaderCopyIsDurable);
    let text = caption_text(&counterexample, CaptionKind::Rule);
    assert!(text.contains("ith the rule on"), "{text}");
}

#[test]
fn late_append_names_the_request_and_the_lost_write() {
    let counterexample = witness_counterexample(Rule::KeepMatchingSuffix);
    let rule_text = caption_text(&counterexample, CaptionKind::Rule);
    assert!(rule_text.contains("a delayed AppendEntries") && rule_text.contains("removes x=1"), "{rule_text}");
    assert!(caption_text(&counterexample, CaptionKind::Client).starts_with("Ann was told that x=1 succeeded"));
}

#[test]
fn stale_read_names_client_and_response() {
    let counterexample = witness_counterexample(Rule::ReadIndexConfirmsLeadership);
    assert!(
        caption_text(&counterexample, CaptionKind::Client).starts_with("Ann gets “old” for “get x"),
        "{:?}",
        counterexample.captions
    );
}

#[test]
fn liveness_failure_names_waiting_request() {
    let counterexample = witness_counterexample(Rule::RandomizedTimeout);
    assert!(
        caption_text(&counterexample, CaptionKind::Client).starts_with("Ann has been waiting for “"),
        "{:?}",
        counterexample.captions
    );
}

/// With the rule on, the same faults must not trigger a detector or report a lost write.
#[test]
fn sound_runs_have_no_rule_or_client_caption() {
    for rule in MAIN_SAFETY_RULES {
        let counterexample = witness_counterexample(rule);
        let mut safe_scenario = Scenario::from_toml(&counterexample.scenario).expect("a scenario");
        safe_scenario.rules_off.retain(|disabled_rule| *disabled_rule != rule);
        let captions = explain(&safe_scenario, &counterexample, &[rule]);
        let reports_failure = |caption: &Caption| matches!(caption.kind, CaptionKind::Rule | CaptionKind::Client);
        assert!(!captions.iter().any(reports_failure), "{}: {captions:?}", rule.name());
    }
}
