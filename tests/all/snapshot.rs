//! Tests that snapshots keep logs short without losing state.

use std::path::PathBuf;

use quorumscope_core::types::LogIndex;
use quorumscope_lab::scenario::{Run, Scenario, StepCommand};
use quorumscope_view::View;

fn load_snapshot_scenario() -> Scenario {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../scenarios/snapshot.toml");
    let text = std::fs::read_to_string(&path).expect("the scenario exists");
    Scenario::from_toml(&text).expect("the input is readable")
}

#[test]
fn snapshot_threshold_bounds_logs_without_losing_entries() {
    let mut scenario = load_snapshot_scenario();
    scenario.steps.retain(|step| !matches!(step.command, Some(StepCommand::Snapshot(_))));
    scenario.settings.raft.config.snapshots.threshold = 4;
    scenario.expect.clear();

    let mut run = Run::new(&scenario).expect("valid settings");
    let mut view = View::default();
    while run.step() {
        for record in &run.take_records() {
            view.fold(record);
        }
    }

    for (id, node) in &view.nodes {
        assert!(node.log.len() <= 6 && node.base.index > LogIndex(0), "{id} holds {} entries", node.log.len());
        assert_eq!(node.term_at(node.base.index), Some(node.base.term), "{id}");
        assert_eq!(node.entry(node.base.index), None, "{id}");
    }
    let decided_count = run.simulation().decided().len() as u64;
    assert!((1..=decided_count).all(|index| run.simulation().decided_entry(LogIndex(index)).is_some()));
}
