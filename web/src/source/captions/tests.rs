//! Tests of the captions, with the repository's witnesses.

use std::path::Path;

use super::*;
use crate::source::targeted_search::{SearchProgress, SearchRequest, Searcher, WITH_SHORT_WITNESS, witness_address};

fn witness(rule: Rule) -> Counterexample {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
    let scenario = std::fs::read_to_string(path.join(witness_address(rule).expect("a witness"))).expect("a file");
    match Searcher::default().handle(SearchRequest::Witness { rule: rule.name().into(), scenario }).progress {
        SearchProgress::Found(found) => found,
        other => panic!("{}: {other:?}", rule.name()),
    }
}

fn text(found: &Counterexample, kind: CaptionKind) -> &str {
    found.captions.iter().find(|caption| caption.kind == kind).map_or("", |caption| &caption.text)
}

/// If a witness or a text changes, check the new captions against `quorumscope trace show` before you record them.
#[test]
fn main_rules_match_their_recorded_captions() {
    let line = |caption: &Caption| format!("  {:>4} ms  {:?}: {}\n", caption.at.0 / 1_000, caption.kind, caption.text);
    let section =
        |rule: Rule| format!("{}\n{}", rule.name(), String::from_iter(witness(rule).captions.iter().map(line)));
    let actual = WITH_SHORT_WITNESS.map(section).join("\n");
    assert!(actual == include_str!("main-rules.txt"), "main-rules.txt differs from:\n{actual}");
}

#[test]
fn rule_without_detector_shows_first_difference() {
    let found = witness(Rule::PersistVoteBeforeReply);
    assert_eq!(
        text(&found, CaptionKind::Rule),
        "n3 gives n1 its vote in term 1. With the rule on: n3 gives n1 its vote in term 1, once its disk write completes."
    );
}

#[test]
fn stale_read_names_client_and_response() {
    let found = witness(Rule::ReadIndexConfirmsLeadership);
    assert!(text(&found, CaptionKind::Client).starts_with("Ann gets “old” for “get x"), "{:?}", found.captions);
}

#[test]
fn liveness_failure_names_waiting_request() {
    let found = witness(Rule::RandomizedTimeout);
    assert!(text(&found, CaptionKind::Client).starts_with("Ann has been waiting for “"), "{:?}", found.captions);
}

/// With the rule on, the same faults must not trigger a detector or report a lost write.
#[test]
fn sound_runs_have_no_rule_or_client_caption() {
    for rule in WITH_SHORT_WITNESS {
        let found = witness(rule);
        let mut sound = Scenario::from_toml(&found.scenario).expect("a scenario");
        sound.rules_off.retain(|off| *off != rule);
        let captions = explain(&sound, &found, &[rule]);
        let blames = |caption: &Caption| matches!(caption.kind, CaptionKind::Rule | CaptionKind::Client);
        assert!(!captions.iter().any(blames), "{}: {captions:?}", rule.name());
    }
}

#[test]
fn detail_keeps_quoted_commands() {
    let detail = "n2 applied c2's “set t1 = c1's t2” (t3) at index 1".into();
    let found = Counterexample { detail, ..witness(Rule::OneVotePerTerm) };
    assert_eq!(rules::detail(&found, ProtocolName::Raft), "n2 applied Bob's “set t1 = c1's t2” (term 3) at index 1.");
}

#[test]
fn detail_keeps_values_with_quotation_marks() {
    let command = "“set x = ”\u{2060} c1's t2”";
    let found = Counterexample { detail: format!("c2's {command} (t3)"), ..witness(Rule::OneVotePerTerm) };
    assert_eq!(rules::detail(&found, ProtocolName::Raft), format!("Bob's {command} (term 3)."));
}
