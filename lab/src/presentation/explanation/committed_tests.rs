//! Tests of each protocol's explanation of a commit.

use super::*;
use crate::scenario::{Run, Scenario};
use quorumscope_core::record::Body;

fn run(scenario: &str) -> (Vec<Record>, View) {
    let mut run = Run::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
    run.run_to_end();
    (run.take_records(), run.simulation().view())
}

fn told((records, view): &(Vec<Record>, View), node: u32, index: u64) -> String {
    explain_commit(records.iter().rev(), view, NodeId(node), LogIndex(index)).expect("the node is there").sentence
}

const RAFT: &str = "name = \"copies\"\nprotocol = \"raft\"\nnodes = 5\nseed = 4\nuntil = \"900ms\"\n";

#[test]
fn raft_explanation_counts_durable_copies() {
    let run = run(RAFT);
    let sentence = told(&run, 1, 1);
    let term = run.1.nodes.get(&NodeId(1)).and_then(|node| node.term_at(LogIndex(1))).expect("the first entry");
    let start = format!("Entry 1 of term {} is committed: 5 of 5 voters hold it on disk (n1, n2, n3, n4, n5)", term.0);
    assert!(sentence.starts_with(&start), "{sentence}");
    assert!(sentence.ends_with(&format!("a majority stored it during term {}.", term.0)), "{sentence}");
    let support = support(run.0.iter().rev(), &run.1, LogIndex(1), term);
    assert_eq!((support.by.len(), support.words.as_str()), (5, "on 5 of 5 disks"));
}

#[test]
fn support_is_bare_majority_at_commit_time() {
    let (records, _) = run(RAFT);
    let decided = records.iter().position(|record| matches!(record.body, Body::Decided { .. })).expect("a commit");
    let mut view = View::default();
    records[..=decided].iter().for_each(|record| view.fold(record));
    let Body::Decided { index, term } = records[decided].body else { unreachable!("it was found so") };
    assert_eq!(support(records[..=decided].iter().rev(), &view, index, term).words, "on 3 of 5 disks");
}

#[test]
fn pbft_explanation_names_commit_quorum() {
    let run = run(include_str!("../../../../scenarios/pbft-silent-primary.toml"));
    let sentence = told(&run, 2, 1);
    let start = "Entry 1 (view 0) is committed: n2 has commits for sequence number 1 in view 0 from ";
    assert!(sentence.starts_with(start) && sentence.ends_with("; a quorum is 3."), "{sentence}");
    assert!(support(run.0.iter().rev(), &run.1, LogIndex(1), Term(0)).words.starts_with("commits from "));
}

#[test]
fn hotstuff_explanation_names_three_chain() {
    let run = run("name = \"chain\"\nprotocol = \"hotstuff\"\nnodes = 4\nseed = 4\nuntil = \"900ms\"\n[[step]]\nat = \
                   \"100ms\"\npropose = { set = { key = \"x\", value = \"1\" } }\n");
    let sentence = told(&run, 2, 1);
    assert!(sentence.contains(" is committed at n2 by a three-chain: three certified blocks "), "{sentence}");
}
