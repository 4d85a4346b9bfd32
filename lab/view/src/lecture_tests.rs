//! Sweeps over the runs that a lecturer shows, and compares tallies, captions and the debugger with the nodes' state.
//!
//! Each run is simulated once. The checks are in the tests of the modules that they check. They take voters and quorums
//! from [`AuditedRun`], which reads the scenario and the nodes, and uses the papers' formulas.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::{Body, ConditionKind, Detail, Record};
use quorumscope_core::types::{NodeId, RecordId};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{QUORUM_RULES, Run, Scenario, Selector, StepCommand, lecture_run, varied_lecture_run};
use quorumscope_lab::state::NodeView;

use crate::protocols::{pbft, raft};
use crate::{captions, causes, sweep, view_model};

/// The names of the situations that a check has met, so that a sweep can tell that it has met them.
pub(crate) type Coverage = BTreeSet<String>;

type Check = fn(&AuditedRun) -> Coverage;

const CHECKS: [(&str, Check); 4] = [
    ("tallies", view_model::tally_tests::check_tallies),
    ("captions", captions::tests::check_captions),
    ("statements", causes::truth_tests::check_statements),
    ("evaluations", check_evaluations),
];

/// A finished run, and the facts about it that do not come from the presentation.
pub(crate) struct AuditedRun {
    pub(crate) scenario: Scenario,
    pub(crate) records: Vec<Record>,
    /// The records that begin a step because a command has fired a timer.
    manual_timeouts: Vec<RecordId>,
}

impl AuditedRun {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let mut run = Run::new(scenario).expect("the scenario can run");
        run.set_lenient(true);
        run.run_to_end();
        let records = run.take_records();

        let mut commands = Vec::new();
        let mut manual_timeouts = Vec::new();
        for record in &records {
            match record.body {
                Body::ConditionChanged { kind: ConditionKind::Timeout, .. } => commands.push(Some(record.id)),
                Body::DeadlineReached if commands.contains(&record.cause) => manual_timeouts.push(record.id),
                _ => {}
            }
        }
        Self { scenario: scenario.clone(), records, manual_timeouts }
    }

    /// Whether `record` belongs to a step whose timer a command has fired.
    pub(crate) fn is_manual(&self, record: &Record) -> bool {
        // The cause of a timeout is the step that has set the timer.
        let step = if matches!(record.body, Body::DeadlineReached) { Some(record.id) } else { record.cause };
        step.is_some_and(|id| self.manual_timeouts.contains(&id))
    }

    /// Whether quorums are one vote too small.
    pub(crate) fn is_weakened(&self) -> bool {
        self.scenario.rules_off.iter().any(|rule| QUORUM_RULES.contains(rule))
    }

    pub(crate) fn initial_voters(&self) -> &[NodeId] {
        if self.scenario.voters.is_empty() { &self.scenario.nodes } else { &self.scenario.voters }
    }

    /// The voters after all membership changes that the scenario requests.
    pub(crate) fn final_voters(&self) -> Vec<NodeId> {
        let mut voters = self.initial_voters().to_vec();
        for step in &self.scenario.steps {
            if let Some(StepCommand::Reconfigure { change, .. }) = &step.command {
                voters.extend(self.scenario.nodes.iter().filter(|id| change.promote.contains(&Selector::Node(**id))));
                voters.retain(|id| !change.remove.contains(&Selector::Node(*id)));
            }
        }
        voters
    }

    /// The sets of voters of which `node` needs a quorum: the old and the new one in a joint configuration, or else one.
    pub(crate) fn voter_sets(&self, node: &NodeView) -> Vec<Vec<NodeId>> {
        let members = if self.scenario.protocol.is_bft() {
            node.epoch_proofs().last().map(|proof| Membership::from_voters(proof.members.voters.clone()))
        } else if let Some(Detail::Paxos(replica)) = node.status.detail.as_deref() {
            Some(replica.members.clone())
        } else if let Some(entry) = node.log.iter().rfind(|entry| entry.kind == EntryKind::Configuration) {
            Membership::decode(&entry.payload)
        } else {
            node.snapshot.as_ref().map(|snapshot| snapshot.membership.clone())
        };
        match members {
            None => vec![self.initial_voters().to_vec()],
            Some(members) if members.outgoing.is_empty() => vec![members.voters],
            Some(members) => vec![members.outgoing, members.voters],
        }
    }

    /// The number of Byzantine nodes that `voters` tolerate.
    pub(crate) fn max_faulty(&self, voters: &[NodeId]) -> usize {
        if self.scenario.protocol.is_bft() { (voters.len() - 1) / 3 } else { 0 }
    }

    /// The smallest number of `voters` of which any two sets share an honest node.
    pub(crate) fn safe_quorum(&self, voters: &[NodeId]) -> usize {
        (voters.len() + self.max_faulty(voters)) / 2 + 1
    }

    /// The number of `voters` that the nodes of this run take for a quorum.
    pub(crate) fn quorum(&self, voters: &[NodeId]) -> usize {
        (self.safe_quorum(voters) - usize::from(self.is_weakened())).max(1)
    }

    /// Whether `nodes` include a quorum of each of `voter_sets`.
    pub(crate) fn is_quorum(&self, voter_sets: &[Vec<NodeId>], nodes: &[NodeId]) -> bool {
        voter_sets.iter().all(|voters| voters.iter().filter(|id| nodes.contains(id)).count() >= self.quorum(voters))
    }
}

/// Splits a text into numbers, names and requests such as `x=1`.
pub(crate) fn words(text: &str) -> Vec<&str> {
    let parts = text.split(|letter: char| !letter.is_alphanumeric() && letter != '=');
    parts.filter(|part| !matches!(*part, "" | "=")).collect()
}

/// The node that `word` names, if any.
pub(crate) fn named_node(word: &str) -> Option<NodeId> {
    word.strip_prefix('n')?.parse().ok().map(NodeId)
}

/// Whether `text` says that a node has waited in vain, which is false after a manual timeout.
pub(crate) fn claims_waiting(text: &str) -> bool {
    ["expired", "timed out", "after waiting", "no majority responds"].iter().any(|claim| text.contains(claim))
}

/// Checks the verdicts and the values from which the debugger's rows are made.
fn check_evaluations(run: &AuditedRun) -> Coverage {
    match run.scenario.protocol {
        ProtocolName::Raft => raft::paper_tests::judge_records(&run.scenario, &run.records),
        // The judge knows only one epoch. `check_statements` covers the counts of later ones.
        ProtocolName::Pbft if run.final_voters() == run.initial_voters() => {
            pbft::paper_tests::judge_records(&run.scenario, &run.records);
        }
        ProtocolName::Pbft | ProtocolName::Paxos | ProtocolName::HotStuff | ProtocolName::Hybrid => {}
    }
    Coverage::new()
}

/// Applies all checks to all runs, even after a failure. The test's output has the message of each failure.
fn check_runs(generate: fn(u64) -> Scenario, expected_situations: &[&str]) {
    let mut coverage = Coverage::new();
    let mut failures = Vec::new();
    for seed in sweep::long::seeds(0..300) {
        let run = AuditedRun::new(&generate(seed));
        let Scenario { protocol, rules_off, .. } = &run.scenario;
        for (name, check) in CHECKS {
            match catch_unwind(AssertUnwindSafe(|| check(&run))) {
                Ok(mut situations) => coverage.append(&mut situations),
                Err(_) => failures.push(format!("{name} of seed {seed} ({protocol:?} without {rules_off:?})")),
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    let missing: Vec<_> = expected_situations.iter().filter(|situation| !coverage.contains(**situation)).collect();
    assert!(missing.is_empty(), "no run has {missing:?}: {coverage:?}");
}

#[test]
#[ignore = "slow without optimisation"]
fn lecture_runs_are_presented_truthfully() {
    let rows = ["prepare", "commit", "signed by", "votes", "promises", "accepts", "ack"];
    let marks = ["mark: Leader", "mark: SnapshotInstalled", "caption: transfer"];
    check_runs(lecture_run, &[&rows[..], &marks].concat());
}

#[test]
#[ignore = "slow without optimisation"]
fn varied_runs_are_presented_truthfully() {
    let membership = ["old", "new", "tally: later epoch", "caption: joint", "caption: later epoch", "row: joint"];
    let manual_timeouts = ["caption: manual timeout", "row: manual timeout"];
    let rules_off = ["tally: weakened", "caption: rules off", "row: waived", "mark: Violation"];
    check_runs(varied_lecture_run, &[&membership[..], &manual_timeouts, &rules_off].concat());
}
