//! Tests that each rule protects the property that it claims to protect.
//!
//! A rule's witness is a scenario that switches it off and violates a property.
//! The same scenario with the rule on must violate nothing. This shows that the
//! rule is necessary and that the checker detects its absence.

use std::path::{Path, PathBuf};

use quorumscope_core::protocols::raft::{Rule, RuleKind};
use quorumscope_lab::check::linearizable::{self, Verdict};
use quorumscope_lab::check::property;
use quorumscope_lab::scenario::{Fact, LINEARIZABILITY_BUDGET, ProtocolName, Run, Scenario};

fn witness_dir() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../scenarios/witness")
}

/// The witness's file name. Rules of protocols other than Raft are prefixed with the protocol's name.
fn witness_file_stem(rule: Rule) -> String {
    match rule.name().split_once('.') {
        Some(("raft" | "session", name)) => name.into(),
        _ => rule.name().replace('.', "-"),
    }
}

fn load_witness(rule: Rule) -> Scenario {
    let path = witness_dir().join(format!("{}.toml", witness_file_stem(rule)));
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    Scenario::from_toml(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Rules that hide the absence of this one: its witness switches them off in both runs.
fn masking_rules(rule: Rule) -> &'static [Rule] {
    match rule {
        // A joint configuration needs the old majority, which reveals every leader.
        Rule::ChangeAfterOwnCommit => &[Rule::JointConsensus],
        // A leader must extend the highest certificate that a quorum has reported.
        Rule::HotStuffSafeNode | Rule::HotStuffVoteOncePerView | Rule::HotStuffPersistBeforeVote => {
            &[Rule::HotStuffTimeoutCertificates]
        }
        // A replica that skips a dead leader does not wait for the timeout.
        Rule::HotStuffTimerIsCapped => &[Rule::HotStuffSkipFaultyLeader],
        _ => &[],
    }
}

/// Rules without a witness, each with the test in `core` that covers it. `docs/reference/rules.md` gives the reasons.
const UNIT_TESTED_RULES: [(Rule, &str); 10] = [
    (Rule::HotStuffVotesInTimeouts, "votes_in_timeouts_complete_silent_leaders_qc"),
    (Rule::HybridCommitOwnTerm, "older_term_certificate_does_not_commit_directly"),
    (Rule::HybridAlarmsOfSeveral, "one_alarm_switches_if_rule_is_off"),
    (Rule::HybridLeaveOnWordsOfQuorum, "one_calm_replica_cannot_trigger_return"),
    (Rule::HybridDwellDoubles, "second_dwell_time_is_doubled"),
    (Rule::HybridConvictedNeverLeads, "convicted_replica_never_leads"),
    (Rule::HybridWishesOfSeveral, "wishes_of_one_byzantine_replica_are_ignored"),
    (Rule::HybridKeepTimeout, "hybrid_keeps_timeout_on_slow_links"),
    (Rule::EpochChangeByOperatorOnly, "operator_rule_blocks_client_membership_change"),
    (Rule::EpochLinkOfQuorum, "epoch_proof_requires_quorum_of_old_voters"),
];

/// The rules that have a witness.
fn witnessed_rules() -> impl Iterator<Item = Rule> {
    ProtocolName::switchable_rules().filter(|rule| UNIT_TESTED_RULES.iter().all(|(unit_tested, _)| unit_tested != rule))
}

fn kind_name(rule: Rule) -> &'static str {
    match rule.kind() {
        RuleKind::Safety => "safety",
        RuleKind::Liveness => "liveness",
    }
}

/// The cells of a rule's single row in `docs/reference/rules.md`.
fn documented_row(text: &str, rule: Rule) -> Vec<String> {
    let prefix = format!("| `{}` |", rule.name());
    let rows: Vec<_> = text.lines().filter(|line| line.starts_with(&prefix)).collect();
    let [row] = rows.as_slice() else {
        panic!("one row of {} in docs/reference/rules.md, not {}", rule.name(), rows.len())
    };
    row.split('|').map(|cell| cell.trim().to_owned()).collect()
}

fn read_rule_reference() -> String {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/rules.md");
    std::fs::read_to_string(&path).expect("docs/reference/rules.md")
}

/// Appends the text of each Rust file below `dir` to `texts`.
fn collect_rust_sources(dir: &Path, texts: &mut Vec<String>) {
    for entry in std::fs::read_dir(dir).expect("a source directory").map(|entry| entry.expect("an entry").path()) {
        if entry.is_dir() {
            collect_rust_sources(&entry, texts);
        } else if entry.extension().is_some_and(|extension| extension == "rs") {
            texts.push(std::fs::read_to_string(&entry).expect("a source file"));
        }
    }
}

fn run_to_end(scenario: &Scenario) -> Run {
    let mut run = Run::new(scenario).expect("valid settings");
    run.run_to_end();
    assert_eq!(run.error(), None, "{}", scenario.name);
    run
}

/// Every rule has a witness, which also names the property that it violates.
#[test]
fn each_witness_disables_exactly_its_rule() {
    for rule in witnessed_rules() {
        let scenario = load_witness(rule);
        let mut disabled_rules: Vec<_> = masking_rules(rule).iter().copied().chain([rule]).collect();
        disabled_rules.sort_unstable();
        assert_eq!(scenario.rules_off, disabled_rules, "{}", scenario.name);
        let facts = || scenario.expect.iter().flat_map(|expect| &expect.facts);
        let names_property = facts().all(|fact| matches!(fact, Fact::Violation(Some(_))));
        assert!(names_property && facts().count() > 0, "{} names the property that breaks", scenario.name);
    }
    let files = std::fs::read_dir(witness_dir()).expect("the directory of witnesses").count();
    assert_eq!(files, witnessed_rules().count(), "a file for each rule and no other");
}

#[test]
fn rules_without_witness_have_documented_unit_test() {
    let text = read_rule_reference();
    let mut core_sources = Vec::new();
    collect_rust_sources(&PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../core"), &mut core_sources);
    for (rule, test) in UNIT_TESTED_RULES {
        // The test may be generic over protocols.
        let signatures = [format!("fn {test}("), format!("fn {test}<")];
        let defines_test = |source: &String| signatures.iter().any(|prefix| source.contains(prefix));
        let tests_rule = |source: &String| defines_test(source) && source.contains(&format!("Rule::{rule:?}"));
        assert!(core_sources.iter().any(tests_rule), "{test} and {} in one file", rule.name());

        let cells = documented_row(&text, rule);
        assert_eq!((cells.len(), cells[2].as_str()), (6, kind_name(rule)), "{cells:?}");
        assert_eq!(cells[3], format!("`{test}`"));
        assert!(!cells[4].is_empty(), "{} gives a reason", rule.name());
    }
}

/// The section of the list with this heading, as the cells of its rows.
fn table_rows_in_section(text: &str, heading: &str) -> Vec<Vec<String>> {
    let (_, section) = text.split_once(heading).expect("the section exists");
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let rows = lines.filter(|line| line.starts_with("| ")).skip(2);
    rows.map(|row| row.split('|').map(|cell| cell.trim().to_owned()).collect()).collect()
}

#[test]
fn known_traps_reference_existing_rules_or_tests() {
    let text = include_str!("../../docs/reference/traps.md");
    let mut sources = Vec::new();
    for dir in
        ["../core", "../extras/federation/core", "../node/src", "../node/server/src", "../extras/federation/server/src"]
    {
        collect_rust_sources(&PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(dir), &mut sources);
    }
    let rows = ["## Raft", "## Byzantine", "## Storage"].map(|heading| table_rows_in_section(text, heading)).concat();
    assert!(rows.len() > 50, "{} rows", rows.len());
    for cells in rows {
        let [_, _, mistake, guards, _] = cells.as_slice() else { panic!("three cells: {cells:?}") };
        for guard in guards.split(", ") {
            let name = guard.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')).expect("a name in backticks");
            let signatures = [format!("fn {name}("), format!("fn {name}<")];
            let is_test = || sources.iter().any(|source| signatures.iter().any(|prefix| source.contains(prefix)));
            assert!(Rule::named(name).is_some() || is_test(), "{mistake}: there is no {name}");
        }
    }
}

#[test]
fn witnesses_violate_property_with_rule_disabled() {
    for rule in witnessed_rules().step_by(crate::sweep::stride()) {
        let scenario = load_witness(rule);
        let run = run_to_end(&scenario);
        let failed: Vec<_> = run.expectations().iter().filter(|result| result.held != Some(true)).collect();
        assert!(run.succeeded(), "{} off: {failed:?}; broken: {:#?}", rule.name(), run.simulation().violations());
    }
}

#[test]
fn witnesses_pass_with_rule_enabled() {
    for rule in witnessed_rules().step_by(crate::sweep::stride()) {
        let mut scenario = load_witness(rule);
        scenario.rules_off = masking_rules(rule).to_vec();
        scenario.expect.clear();
        let run = run_to_end(&scenario);
        assert_eq!(run.simulation().violations(), [], "{} on", rule.name());
        let verdict = linearizable::check(run.simulation().history(), LINEARIZABILITY_BUDGET);
        assert_eq!(verdict, Verdict::Linearizable, "{} on", rule.name());
    }
}

#[test]
fn liveness_witnesses_make_progress_with_rule_enabled() {
    for rule in witnessed_rules().filter(|rule| rule.kind() == RuleKind::Liveness).step_by(crate::sweep::stride()) {
        let mut scenario = load_witness(rule);
        let expected_facts: Vec<_> = scenario.expect.iter().flat_map(|expect| expect.facts.clone()).collect();
        assert_eq!(expected_facts, [Fact::Violation(Some(property::LIVENESS.into()))], "{}", rule.name());
        scenario.rules_off = masking_rules(rule).to_vec();
        for expect in &mut scenario.expect {
            expect.facts = vec![Fact::Live];
        }
        let run = run_to_end(&scenario);
        assert!(run.until() >= run.fault_free_period().deadline(), "{} is judged after the bound", rule.name());
        assert!(run.succeeded(), "{} on: {:?}", rule.name(), run.expectations());
    }
}

#[test]
fn safety_witnesses_name_safety_properties() {
    for rule in witnessed_rules().filter(|rule| rule.kind() == RuleKind::Safety) {
        let scenario = load_witness(rule);
        let liveness = Fact::Violation(Some(property::LIVENESS.into()));
        assert!(scenario.expect.iter().all(|expect| !expect.facts.contains(&liveness)), "{}", rule.name());
    }
}
