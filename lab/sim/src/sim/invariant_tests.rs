//! Tests that the simulator checks a protocol's own invariants.

use std::sync::Arc;

use quorumscope_core::record::AnyHard;
use quorumscope_core::types::{Term, Time};

use crate::scenario::{Run, Scenario};

#[test]
fn forgotten_term_breaks_an_invariant() {
    let text = "protocol = 'raft'\nnodes = 3\nuntil = '3s'\n\
                step = [{ at = '1s', crash = 'all' }, { at = '2s', restart = 'n1' }]";
    let mut run = Run::new(&Scenario::from_toml(text).unwrap()).unwrap();
    run.run_until(Time(1_500_000));
    let image = Arc::make_mut(&mut run.simulation_mut().world.nodes[0].disk.image);
    let AnyHard::Raft(hard) = &mut image.hard else { panic!("a Raft run") };
    hard.current_term = Term(0);
    run.run_to_end();
    let details: Vec<_> = run.simulation().violations().iter().map(|violation| &violation.detail).collect();
    assert_eq!(details, ["no entry is from a term after currentTerm"]);
}
