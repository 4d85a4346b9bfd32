//! Tests that the inspector's and the debugger's statements follow the cluster's size, its configuration, manual
//! timeouts and the rule switches.

use quorumscope_core::protocol::{Operand, RuleOutcome};
use quorumscope_core::quorum::byzantine_quorum;
use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{LogIndex, NodeId, Time};
use quorumscope_testing::sweep;

use super::committed::explain_commit;
use super::premises::qualify;
use super::{Explanation, explain};
use crate::presentation::step::Step;
use crate::presentation::step::reasons::{describe_waived_rule, rule_reason};
use crate::presentation::timeline::Timeline;
use crate::presentation::view_model::NodeLog;
use crate::scenario::{ProtocolName, Run, Scenario, lecture_run};
use crate::view::View;

/// The records of a finished run.
struct Recording {
    records: Vec<Record>,
    timeline: Timeline,
}

impl Recording {
    fn new(scenario: &Scenario) -> Self {
        let mut run = Run::new(scenario).expect("the scenario can run");
        run.set_lenient(true);
        run.run_to_end();
        let records = run.take_records();
        let mut timeline = Timeline::new();
        timeline.push(records.clone());
        Self { records, timeline }
    }

    fn from_toml(toml: &str) -> Self {
        Self::new(&Scenario::from_toml(toml).expect("a valid scenario"))
    }

    fn explain(&self, record: &Record) -> Explanation {
        explain(record, self.timeline.protocol(), |id| self.timeline.record(self.timeline.find(id)?))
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
            let claims_waiting = ["expired", "timed out", "after waiting"].iter().any(|word| sentence.contains(word));
            assert!(!claims_waiting, "{protocol:?}: {sentence}");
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
        assert_eq!(committed_entries(&after_crash, *id), committed_entries(view, *id), "{id} at {}", view.at);
    }
}

#[test]
fn statements_hold_in_lecture_runs() {
    for seed in sweep::seeds(0..300) {
        let mut recording = Recording::new(&lecture_run(seed));
        check_commit_thresholds(&mut recording);

        let mut view = View::default();
        for record in &recording.records {
            view.fold(record);
            // At this moment the oracle knows of a commit that the followers do not.
            if matches!(record.body, Body::Decided { .. }) {
                assert_crash_keeps_knowledge(&view, record);
            }
            if matches!(record.body, Body::Event(_) | Body::DeadlineReached) {
                let sentence = recording.explain(record).sentence;
                assert!(!sentence.contains('{'), "seed {seed}: {sentence}");
            }
        }

        let reason = qualify("A quorum is correct.", &[], &view, &[]);
        let liars = view.nodes.values().filter(|node| node.is_byzantine).count();
        assert_eq!(reason.contains("no guarantee holds"), 3 * liars >= view.voters.len(), "seed {seed}: {reason}");
    }
}

#[test]
fn statements_hold_without_each_rule() {
    for (first_seed, rule) in (0..).zip(ProtocolName::switchable_rules()).step_by(sweep::stride()) {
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
