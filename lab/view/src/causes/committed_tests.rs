//! Tests of each protocol's explanation of a commit.

use super::*;
use quorumscope_core::record::Body;
use quorumscope_lab::scenario::{Run, Scenario};

/// The records of a finished run, and its final view.
struct FinishedRun {
    records: Vec<Record>,
    view: View,
}

impl FinishedRun {
    fn new(scenario: &str) -> Self {
        let mut run = Run::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
        run.run_to_end();
        Self { records: run.take_records(), view: View::of(run.simulation()) }
    }

    fn commit_sentence(&self, node: NodeId, index: LogIndex) -> String {
        explain_commit(self.records.iter().rev(), &self.view, node, index).expect("the node is there").sentence
    }
}

const RAFT: &str = "name = \"copies\"\nprotocol = \"raft\"\nnodes = 5\nseed = 4\nuntil = \"900ms\"\n";

#[test]
fn raft_explanation_counts_durable_copies() {
    let run = FinishedRun::new(RAFT);
    let sentence = run.commit_sentence(NodeId(1), LogIndex(1));
    let term = run.view.nodes.get(&NodeId(1)).and_then(|node| node.term_at(LogIndex(1))).expect("the first entry");
    let expected_start =
        format!("Entry 1 of term {} is committed: 5 of 5 voters hold it on disk (n1, n2, n3, n4, n5)", term.0);
    assert!(sentence.starts_with(&expected_start), "{sentence}");
    assert!(sentence.ends_with(&format!("a majority stored it during term {}.", term.0)), "{sentence}");

    let support = commit_support(run.records.iter().rev(), &run.view, LogIndex(1), term);
    assert_eq!((support.nodes.len(), support.text.as_str()), (5, "on 5 of 5 disks"));
}

/// Raft §5.4.2: the copies of an entry from an older term do not commit it.
#[test]
fn older_entry_is_committed_with_a_later_one() {
    let run = FinishedRun::new(include_str!("../../../../web/figure/scenarios/paper/raft-figure-8e.toml"));
    let lookup = |id| run.records.iter().find(|record| record.id == id);
    let commits = run.records.iter().filter(|record| matches!(record.body, Body::Decided { .. }));
    let sentences: Vec<String> = commits
        .map(|record| crate::causes::explain(record, run.view.protocol_name(), lookup, &run.view.names).sentence)
        .collect();
    for expected in [
        "Entry 2 of term 2 is committed together with entry 3 of term 4, which a majority has stored during that term.",
        "Entry 3 of term 4 is committed: a majority has stored it during that term.",
    ] {
        assert!(sentences.iter().any(|sentence| sentence == expected), "{sentences:#?}");
    }
}

#[test]
fn support_is_bare_majority_at_commit_time() {
    let records = FinishedRun::new(RAFT).records;
    let first_commit = records.iter().position(|record| matches!(record.body, Body::Decided { .. })).expect("a commit");
    let mut view = View::default();
    for record in &records[..=first_commit] {
        view.fold(record);
    }

    let Body::Decided { index, term } = records[first_commit].body else {
        unreachable!("the search matched this variant")
    };
    assert_eq!(commit_support(records[..=first_commit].iter().rev(), &view, index, term).text, "on 3 of 5 disks");
}

#[test]
fn pbft_explanation_names_commit_quorum() {
    let run = FinishedRun::new(include_str!("../../../../scenarios/pbft-silent-primary.toml"));
    let sentence = run.commit_sentence(NodeId(2), LogIndex(1));
    let expected_start = "Entry 1 (view 0) is committed: n2 has commits for sequence number 1 in view 0 from ";
    assert!(sentence.starts_with(expected_start) && sentence.ends_with("; a quorum is 3."), "{sentence}");
    assert!(
        commit_support(run.records.iter().rev(), &run.view, LogIndex(1), Term(0)).text.starts_with("commits from ")
    );
}

#[test]
fn hotstuff_explanation_names_three_chain() {
    let run = FinishedRun::new(
        "name = \"chain\"\nprotocol = \"hotstuff\"\nnodes = 4\nseed = 4\nuntil = \"900ms\"\n[[step]]\nat = \
                   \"100ms\"\npropose = { set = { key = \"x\", value = \"1\" } }\n",
    );
    let sentence = run.commit_sentence(NodeId(2), LogIndex(1));
    assert!(sentence.contains(" is committed at n2 by a three-chain: three certified blocks "), "{sentence}");
}
