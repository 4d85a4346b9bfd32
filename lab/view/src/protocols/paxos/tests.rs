//! Tests that the board and the texts match a run of Multi-Paxos.

use quorumscope_core::record::{Names, Record};
use quorumscope_core::types::Time;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::profile::{Profile, SHORTEST_RUN, generate};
use quorumscope_lab::scenario::{Run, Scenario};

use crate::causes::explain;
use crate::view_model::{self, Board, Table};
use crate::{View, event_list};

fn run_to_end(scenario: &Scenario) -> Vec<Record> {
    let mut run = Run::new(scenario).expect("it can run");
    run.run_to_end();
    run.take_records()
}

/// The board after each record, from the first vote in instance 2 on.
fn boards_of_instance_2(scenario: &Scenario) -> Vec<Table> {
    let mut view = View::default();
    let mut tables = Vec::new();
    for record in &run_to_end(scenario) {
        view.fold(record);
        if let Some(Board::Table(table)) = view_model::board(&view, 1)
            && table.columns[0].label == "2"
        {
            tables.push(table);
        }
    }
    tables
}

#[test]
fn instance_is_chosen_before_any_node_learns() {
    let toml = include_str!("../../../../../scenarios/paxos-chosen-unknown.toml");
    let boards = boards_of_instance_2(&Scenario::from_toml(toml).expect("a scenario"));
    let mut states: Vec<_> = boards.iter().map(|table| table.columns[0].state.as_str()).collect();
    states.dedup();
    assert_eq!(states, ["not chosen", "chosen, not yet learned", "known to n5", "executed"]);
}

#[test]
fn equal_values_in_different_ballots_stay_unchosen() {
    let toml = include_str!("../../../../../scenarios/witness/paxos-count-one-ballot.toml");
    let scenario = Scenario::from_toml(toml).expect("a scenario");
    let table =
        boards_of_instance_2(&Scenario { rules_off: vec![], until: Time(390_000), ..scenario }).pop().expect("a board");
    let cells: Vec<_> = table.rows.iter().map(|row| row.cells[0].text.as_str()).collect();
    assert_eq!(cells, ["x=1 @1.n1", "y=1 @2.n2", "x=1 @3.n3"]);
    assert_eq!((table.columns[0].state.as_str(), table.rows[0].note.as_str()), ("not chosen", "promised 3.n3"));
}

#[test]
fn explanations_are_complete_and_never_cite_raft() {
    for seed in crate::sweep::seeds(0..3) {
        let records = run_to_end(&generate(ProtocolName::Paxos, 5, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[]));
        let lookup = |id| records.binary_search_by_key(&id, |record| record.id).ok().map(|index| &records[index]);
        for record in &records {
            let explanation = explain(record, ProtocolName::Paxos, lookup, Names::NONE);
            assert!(!explanation.sentence.is_empty() && !explanation.sentence.contains('{'), "{explanation:?}");
            assert!(!explanation.paper.contains("Raft"), "{explanation:?}");
        }
    }
}

#[test]
fn event_list_says_chosen_not_committed() {
    let records = run_to_end(
        &Scenario::from_toml(include_str!("../../../../../scenarios/paxos-chosen-unknown.toml")).expect("a scenario"),
    );
    let lines =
        records.iter().filter_map(|record| event_list::event_line(record, ProtocolName::Paxos, |_| None, Names::NONE));
    let lines: Vec<String> = lines.map(|line| line.text).collect();
    assert!(lines.contains(&"instance 2 is chosen".into()), "{lines:?}");
    assert!(!lines.concat().contains("committed"), "{lines:?}");
}
