//! Tests that the inspector's and the debugger's statements follow the cluster's size, its configuration, manual
//! timeouts and the rule switches.

use std::collections::BTreeSet;

use quorumscope_core::event::Event;
use quorumscope_core::protocol::{Operand, RuleOutcome};
use quorumscope_core::protocols::pbft;
use quorumscope_core::quorum::byzantine_quorum;
use quorumscope_core::record::{Body, Names, NodeState, NodeStatus, Record};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Time};
use quorumscope_lab::scenario::{ProtocolName, Scenario, lecture_run};
use quorumscope_testing::sweep;

use super::committed::explain_commit;
use super::premises::qualify;
use super::{Explanation, explain};
use crate::lecture_tests::{AuditedRun, Coverage, claims_waiting, named_node, words};
use crate::step::reasons::{describe_waived_rule, rule_reason};
use crate::step::{RuleRow, Step};
use crate::timeline::Timeline;
use crate::view_model::NodeLog;
use crate::{ProtocolExt as _, View};

/// The records of a finished run.
struct Recording {
    records: Vec<Record>,
    timeline: Timeline,
}

impl Recording {
    fn new(scenario: &Scenario) -> Self {
        Self::from_records(AuditedRun::new(scenario).records)
    }

    fn from_records(records: Vec<Record>) -> Self {
        let mut timeline = Timeline::new();
        timeline.push(records.clone());
        Self { records, timeline }
    }

    fn from_toml(toml: &str) -> Self {
        Self::new(&Scenario::from_toml(toml).expect("a valid scenario"))
    }

    fn explain(&self, record: &Record) -> Explanation {
        explain(record, self.timeline.protocol(), |id| self.records.get(self.timeline.find(id)? as usize), Names::NONE)
    }

    fn final_view(&mut self) -> View {
        self.timeline.view_at(self.timeline.len()).clone()
    }

    /// The steps that evaluate `rule`, with their first records.
    fn steps_with(&mut self, rule: &str) -> Vec<(Step, Record)> {
        let mut steps = Vec::new();
        for (position, record) in (0..).zip(&self.records) {
            if record.evaluations.iter().any(|evaluation| evaluation.rule == rule) {
                steps.push((Step::starting_at(&mut self.timeline, position).expect("a step"), record.clone()));
            }
        }
        steps
    }

    fn commit_sentence(&mut self, node: u32, index: u64) -> String {
        let view = self.final_view();
        explain_commit(self.records.iter().rev(), &view, NodeId(node), LogIndex(index)).expect("the node").sentence
    }
}

/// n2 is cut off and has a request, so every protocol waits for a timeout, which the steps then fire.
fn manual_timeout_run(protocol: ProtocolName) -> Recording {
    let timeouts = "[[step]]\nat = '30ms'\ntimeout = 'n2'\n".repeat(12);
    Recording::from_toml(&format!(
        "protocol = '{}'\nnodes = 4\nuntil = '31ms'\nopen_sessions = true\n\
         [[step]]\nat = '0ms'\npartition = [['n2'], ['rest']]\n\
         [[step]]\nat = '1ms'\npropose = {{ to = 'n2', set = {{ key = 'x', value = '1' }} }}\n{timeouts}",
        protocol.name()
    ))
}

#[test]
fn manual_timeout_reports_no_waiting_time() {
    for protocol in ProtocolName::ALL {
        let recording = manual_timeout_run(protocol);
        let mut manual_count = 0;
        for record in recording.records.iter().filter(|record| record.at == Time(30_000)) {
            let sentence = recording.explain(record).sentence;
            assert!(!claims_waiting(&sentence), "{protocol:?}: {sentence}");
            manual_count += usize::from(sentence.contains("fired manually"));
        }
        assert!(manual_count > 0, "{protocol:?}");
    }
}

#[test]
fn debugger_distinguishes_manual_timeouts() {
    for (protocol, rule) in [(ProtocolName::Raft, "follower.timeout"), (ProtocolName::Pbft, "timeout.expired")] {
        let steps = manual_timeout_run(protocol).steps_with(rule);
        assert!(!steps.is_empty(), "{rule}");
        for (step, _) in steps {
            let row = step.rules.iter().find(|row| row.rule.name == rule).expect(rule);
            assert!(row.values.contains("fired manually"), "{}", row.values);
        }
    }

    let natural_steps =
        Recording::from_toml("protocol = 'raft'\nnodes = 3\nuntil = '400ms'").steps_with("follower.timeout");
    assert!(natural_steps[0].0.rules.iter().all(|row| !row.values.contains("manually")));
}

/// The leader of C_old,new crashes, so that commits and an election are both counted in it.
#[test]
fn joint_counts_show_both_configurations() {
    let mut recording = Recording::from_toml(
        "protocol = 'raft'\nnodes = 5\nvoters = 3\nuntil = '500ms'\nnetwork.latency = '10ms'\ndisk = '1ms'\n\
         protocol-config = { election_timeout = ['10s', '20s'], pre_vote = false, check_quorum = false }\n\
         step = [
             { at = '1ms', timeout = 'n1' },
             { at = '100ms', members = { add = ['n4', 'n5'] } },
             { at = '300ms', members = { promote = ['n4', 'n5'], remove = ['n1', 'n2'] } },
             { at = '315ms', crash = 'n1' },
             { at = '350ms', timeout = 'n3' },
         ]",
    );
    let mut joint_rules = Vec::new();
    for (step, _) in recording.steps_with("joint.majorities") {
        for row in step.rules.iter().filter(|row| row.rule.name.ends_with(".majority") && row.values.contains("C_old"))
        {
            let has_minority = ["0 of 3", "1 of 3"].iter().any(|count| row.values.contains(count));
            assert_eq!(row.outcome == Some(RuleOutcome::Failed), has_minority, "{}", row.values);
            joint_rules.push(row.rule.name.as_str());
        }
        assert!(step.events.iter().all(|sentence| !sentence.contains(" needed.")), "{:?}", step.events);
    }
    assert!(joint_rules.contains(&"commit.majority") && joint_rules.contains(&"tally.majority"), "{joint_rules:?}");
}

/// Checks the thresholds in each reason against those that the replica has used. Returns the number of steps.
fn check_commit_thresholds(recording: &mut Recording) -> usize {
    const RULE: &str = "committed.quorum";
    let steps = recording.steps_with(RULE);
    for (step, record) in &steps {
        let evaluation = record.evaluations.iter().find(|evaluation| evaluation.rule == RULE).expect(RULE);
        let rule = step.rules.iter().find(|row| row.rule.name == RULE).expect(RULE).rule;
        let Some([Operand::Number(needed)]) = rule.operand("needed", evaluation) else { panic!("{evaluation}") };
        let reason = rule_reason(rule, Some(step), &View::default(), &[]);
        assert!(reason.ends_with(&format!("a quorum is {needed}.")) && !reason.contains("2f"), "{reason}");
    }
    steps.len()
}

#[test]
fn thresholds_follow_cluster_size() {
    for nodes in 1..=9 {
        let mut recording = Recording::from_toml(&format!(
            "protocol = 'pbft'\nnodes = {nodes}\nuntil = '150ms'\nopen_sessions = true\n\
             step = [{{ at = '1ms', propose = {{ set = {{ key = 'x', value = '1' }} }} }}]"
        ));
        assert!(check_commit_thresholds(&mut recording) > 0, "{nodes}");
        let sentence = recording.commit_sentence(1, 1);
        assert!(sentence.ends_with(&format!("a quorum is {}.", byzantine_quorum(nodes))), "{sentence}");
    }
}

#[test]
fn earlier_epoch_is_not_counted_against_current_voters() {
    let mut recording = Recording::from_toml(
        "protocol = 'pbft'\nnodes = 5\nvoters = 4\nuntil = '900ms'\nopen_sessions = true\n\
         step = [
             { at = '1ms', propose = { set = { key = 'x', value = '1' } } },
             { at = '150ms', members = { promote = 'n5' } },
         ]",
    );
    assert_eq!(recording.final_view().voters.len(), 5);
    let sentence = recording.commit_sentence(1, 1);
    assert!(!sentence.contains("of 5") && !sentence.contains("a quorum is 4"), "{sentence}");
}

#[test]
fn reasons_are_conditional_without_any_rule() {
    let view = View::default();
    let scenario = Scenario::from_toml(include_str!("../../../../scenarios/witness/one-vote-per-term.toml")).unwrap();
    let recording = Recording::new(&scenario);
    let mut explanations = recording.records.iter().map(|record| recording.explain(record));
    let election = explanations.find(|explanation| explanation.sentence.contains(" won ")).expect("a winner");
    let principle = qualify(election.principle, &election.rules, &view, &scenario.rules_off);
    assert!(principle.starts_with("This run has raft.one-vote-per-term off. With all rules on: "), "{principle}");
    assert_eq!(qualify(election.principle, &election.rules, &view, &[]), election.principle);

    for switch in ProtocolName::switchable_rules() {
        let Some(paper) = ProtocolName::best_for_rule(switch).paper() else { continue };
        for rule in paper.rules() {
            let reason = rule_reason(rule, None, &view, &[switch]);
            assert!(reason.contains("With all rules on: "), "{reason}");
            assert_eq!(reason.contains(switch.name()), rule.switch == Some(switch), "{reason}");
        }
    }
}

#[test]
fn premature_commit_is_not_credited_to_a_majority() {
    let mut recording = Recording::from_toml(
        "protocol = 'raft'\nnodes = 5\nuntil = '200ms'\nrules = { 'raft.majority-quorum' = false }\n\
         protocol-config = { election_timeout = ['10s', '20s'] }\n\
         step = [{ at = '0ms', partition = [['n1', 'n2'], ['rest']] }, { at = '1ms', timeout = 'n1' }]",
    );
    let sentence = recording.commit_sentence(1, 1);
    assert!(sentence.starts_with("n1 treats entry 1 of term 1 as committed, but "), "{sentence}");
}

/// The indexes that the picture draws as committed in the log of `node`, with the entries' terms.
fn committed_entries(view: &View, node: NodeId) -> Vec<(LogIndex, u64)> {
    let node = &view.nodes[&node];
    let log = NodeLog::new(view, node);
    node.log.iter().filter(|entry| log.is_committed(entry.index)).map(|entry| (entry.index, entry.term.0)).collect()
}

/// Crashes every node of `view`, as a live cluster reports it, and compares what the picture says that it knows.
fn assert_crash_keeps_knowledge(view: &View, template: &Record) {
    for (id, node) in &view.nodes {
        let survived = node.writing.back().map(|write| write.write_id);
        let mut after_crash = view.clone();
        after_crash.fold(&Record { node: Some(*id), body: Body::Crashed { survived }, ..template.clone() });
        assert_eq!(
            committed_entries(&after_crash, *id),
            committed_entries(view, *id),
            "{}: {id} at {}",
            view.name,
            view.at
        );
    }
}

/// After a crash, a live cluster also reports the node's disk, which has no commit index.
#[test]
fn reported_disk_of_crashed_node_keeps_its_knowledge() {
    for protocol in ProtocolName::ALL {
        let mut recording = Recording::from_toml(&format!(
            "protocol = '{}'\nnodes = 4\nuntil = '1500ms'\nopen_sessions = true\n\
             step = [{{ at = '800ms', propose = {{ set = {{ key = 'x', value = '1' }} }} }}]",
            protocol.name()
        ));
        let template = recording.records.last().expect("the run has records").clone();
        let mut view = recording.final_view();
        let id = NodeId(2);
        let known_entries = committed_entries(&view, id);
        assert!(!known_entries.is_empty(), "{protocol:?}");

        let node = &view.nodes[&id];
        let disk = NodeState {
            incarnation: node.incarnation,
            up: false,
            status: NodeStatus::default(),
            hard: node.hard.clone().expect("the node has written its hard state"),
            log: node.stored.clone(),
            base: node.stored_base,
            snapshot: None,
            new_disk: false,
        };
        for body in [Body::Crashed { survived: None }, Body::NodeState(Box::new(disk))] {
            view.fold(&Record { node: Some(id), body, ..template.clone() });
            assert_eq!(committed_entries(&view, id), known_entries, "{protocol:?}");
        }
    }
}

/// The rules whose values say how long a node has waited.
const TIMEOUT_RULES: [&str; 3] = ["follower.timeout", "candidate.timeout", "timeout.expired"];

/// Checks that each number and name in a row is one that the node has reported in that step.
fn assert_row_quotes_operands(row: &RuleRow, record: &Record, case: &str) {
    let is_reported = |operand| record.evaluations.iter().any(|evaluation| evaluation.operands.contains(&operand));
    // A digest and its requests have their own notation.
    let values = row.values.split('#').next().unwrap_or_default();
    for word in words(values) {
        if let Some(node) = named_node(word) {
            assert!(is_reported(Operand::Node(node)), "{case}");
        } else if let Ok(number @ 1..) = word.trim_start_matches('s').parse() {
            assert!(is_reported(Operand::Number(number)), "{case}");
        }
    }
}

/// Checks the totals and thresholds in a row against the voters of its node, before or after the step.
fn has_true_counts(run: &AuditedRun, row: &RuleRow, voter_sets: &[Vec<NodeId>]) -> bool {
    let mut totals = Vec::new();
    for phrase in words(&row.values).windows(3) {
        if let [_, "of", total] = phrase {
            totals.extend(total.parse::<usize>());
        }
    }
    let has_operand = |name| row.rule.operands.iter().any(|operand| operand == name);
    let is_voter = |id| voter_sets.iter().any(|voters| voters.contains(id));
    if has_operand("needed") {
        let voters = &voter_sets[0];
        let needed = if row.rule.name == "join.others" { run.max_faulty(voters) + 1 } else { run.safe_quorum(voters) };
        totals == [needed] && row.compared.voters.iter().all(is_voter)
    } else if row.rule.name.ends_with(".majority") || has_operand("oldSize") {
        totals.into_iter().eq(voter_sets.iter().map(Vec::len))
    } else {
        true
    }
}

/// Checks the rows of each new combination of verdicts, and of a sample of the other steps.
fn check_debugger_rows(run: &AuditedRun, timeline: &mut Timeline) -> Coverage {
    const SAMPLE_INTERVAL: usize = 97;
    let mut coverage = Coverage::new();
    let mut seen_verdicts = BTreeSet::new();
    let steps = (0..).zip(&run.records).filter(|(_, record)| !record.evaluations.is_empty());
    for (index, (position, record)) in steps.enumerate() {
        let is_manual = run.is_manual(record);
        let mut is_new = false;
        for evaluation in &record.evaluations {
            is_new |= seen_verdicts.insert((&*evaluation.rule, evaluation.outcome as u8, is_manual));
        }
        let is_joint = record.evaluations.iter().any(|evaluation| evaluation.rule == "joint.majorities");
        if !is_new && !is_joint && !index.is_multiple_of(SAMPLE_INTERVAL) {
            continue;
        }
        let Some(step) = Step::starting_at(timeline, position).filter(|step| !step.is_byzantine) else { continue };
        let voters_before = run.voter_sets(&timeline.view_at(step.before).nodes[&step.node]);
        let voters_after = run.voter_sets(&timeline.view_at(step.after).nodes[&step.node]);
        assert_eq!(step.unknown, 0, "{}: {record:?}", run.scenario.name);

        for row in step.rules.iter().filter(|row| row.outcome.is_some()) {
            let rule = row.rule.name.as_str();
            let case = format!("{}, {} at {} µs, {rule}: {}", run.scenario.name, step.node, step.at.0, row.values);
            assert_row_quotes_operands(row, record, &case);
            let is_true = has_true_counts(run, row, &voters_before) || has_true_counts(run, row, &voters_after);
            assert!(is_true, "{case}: the voters are {voters_before:?}, then {voters_after:?}");

            let reason = rule_reason(row.rule, Some(&step), &View::default(), &[]);
            if let Some((_, thresholds)) = reason.split_once(" For a cluster of ") {
                let voters = &voters_before[0];
                let max_faulty = run.max_faulty(voters);
                let quorum = run.safe_quorum(voters);
                assert_eq!(
                    thresholds,
                    format!("{}, f = {max_faulty} and a quorum is {quorum}.", voters.len()),
                    "{case}"
                );
            }

            if TIMEOUT_RULES.contains(&rule) {
                assert_eq!(row.values.contains("fired manually"), is_manual, "{case}");
            }
            for (situation, is_met) in [
                ("row: manual timeout", is_manual && TIMEOUT_RULES.contains(&rule) && step.at > Time(0)),
                ("row: joint", rule == "joint.majorities"),
                ("row: waived", row.outcome == Some(RuleOutcome::Waived)),
            ] {
                if is_met {
                    coverage.insert(situation.into());
                }
            }
        }
    }
    coverage
}

/// Checks the debugger's rows and the inspector's sentences in `run`.
pub(crate) fn check_statements(run: &AuditedRun) -> Coverage {
    let name = &run.scenario.name;
    let mut recording = Recording::from_records(run.records.clone());
    let mut view = View::default();
    for record in &run.records {
        view.fold(record);
        // At this moment the oracle knows of a commit that the followers do not.
        if matches!(record.body, Body::Decided { .. }) {
            assert_crash_keeps_knowledge(&view, record);
        }
        if matches!(record.body, Body::Event(_) | Body::DeadlineReached) {
            let sentence = recording.explain(record).sentence;
            assert!(!sentence.contains('{'), "{name}: {sentence}");
            assert!(!run.is_manual(record) || !claims_waiting(&sentence), "{name}: {sentence}");
        }
    }

    let reason = qualify("A quorum is correct.", &[], &view, &[]);
    let liars = view.voters.iter().filter(|id| view.nodes[id].is_byzantine).count();
    assert_eq!(reason.contains("no guarantee holds"), liars > run.max_faulty(&view.voters), "{name}: {reason}");
    check_debugger_rows(run, &mut recording.timeline)
}

#[test]
fn statements_hold_without_each_rule() {
    for (first_seed, rule) in (0..).zip(ProtocolName::switchable_rules()).step_by(sweep::long::stride()) {
        let mut scenarios = (first_seed..).map(lecture_run);
        let scenario = scenarios.find(|scenario| scenario.protocol.has_rule(rule)).expect("a protocol with the rule");
        let mut recording = Recording::new(&Scenario { rules_off: vec![rule], ..scenario });
        for record in &recording.records {
            let sentence = describe_waived_rule(&recording.timeline, record, rule).unwrap_or_default();
            assert!(!sentence.contains('{') && !sentence.contains("none"), "{}: {sentence}", rule.name());
        }

        // The inspector calls a node's last committed entry committed only if the oracle agrees.
        let view = recording.final_view();
        for (id, node) in view.nodes.iter().filter(|(_, node)| !node.is_byzantine) {
            let Some(entry) = node.entry(node.known_commit()) else { continue };
            let sentence = recording.commit_sentence(id.0, entry.index.0);
            let is_decided = view.decided.get(&entry.index) == Some(&entry.term);
            assert_eq!(sentence.contains(" treats entry "), !is_decided, "{}: {sentence}", rule.name());
        }
    }
}

/// All commits are lost, so every replica that times the request leaves view 0.
#[test]
fn only_backups_timeout_cites_paper() {
    let timeout_sections = |settings: &str| {
        let recording = Recording::from_toml(&format!(
            "protocol = 'pbft'\nnodes = 4\nuntil = '700ms'\nopen_sessions = true\nclient = [{{ attempts = 1 }}]\n\
             disk = '1ms'\nnetwork.latency = '10ms'\nprotocol-config = {{ {settings} }}\n\
             [[step]]\nat = '100ms'\ndrop = {{ kind = 'commit', for = '1s' }}\n\
             [[step]]\nat = '100ms'\npropose = {{ to = 'n1', set = {{ key = 'x', value = '1' }} }}"
        ));
        let mut sections = BTreeSet::new();
        for record in &recording.records {
            if let Body::Event(Event::Pbft(pbft::Event::ViewChangeBegan { reason, .. })) = &record.body
                && matches!(reason, pbft::ViewChangeReason::RequestWaited(_))
            {
                sections.insert((record.node.expect("a replica").0, recording.explain(record).paper));
            }
        }
        sections
    };
    assert_eq!(timeout_sections(""), BTreeSet::from([(1, "")]));
    assert_eq!(timeout_sections("preset = 'paper'"), BTreeSet::from([2, 3, 4].map(|node| (node, "PBFT §4.4, §4.5.2"))));
}

#[test]
fn lost_vote_request_is_labelled_as_not_repeated() {
    let recording = Recording::from_toml(
        "protocol = 'raft'\nnodes = 3\nuntil = '20ms'\ndisk = '1ms'\nnetwork.latency = '10ms'\n\
         protocol-config.preset = 'paper'\n\
         step = [{ at = '1ms', timeout = 'n1' }, { at = '5ms', drop = { kind = 'request-vote' } }]",
    );
    let loss = recording.records.iter().find(|record| matches!(record.body, Body::Dropped { .. })).expect("a loss");
    let principle = recording.explain(loss).principle;
    assert!(principle.contains("only once"), "{principle}");
}

#[test]
fn forgotten_vote_is_reported_at_each_follower() {
    let mut recording = Recording::from_toml(
        "protocol = 'raft'\nnodes = 3\nuntil = '60ms'\ndisk = '1ms'\nnetwork.latency = '10ms'\n\
         protocol-config.preset = 'paper'\nrules = { 'raft.vote-kept-within-term' = false }\n\
         step = [{ at = '1ms', timeout = 'n1' }]",
    );
    let mut sentences = BTreeSet::new();
    for (_, record) in recording.steps_with("follow.vote") {
        sentences.extend(describe_waived_rule(&recording.timeline, &record, Rule::VoteKeptWithinTerm));
    }
    let expected = ["n2", "n3"].map(|node| format!("{node} forgets that it has voted for n1 in term 1."));
    assert_eq!(sentences, BTreeSet::from(expected));
}
