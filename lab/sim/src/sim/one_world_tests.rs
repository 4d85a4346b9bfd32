//! Tests that Raft runs identically in the monomorphized simulator and in the enum-dispatched one that the web UI uses.

use super::Simulation;
use crate::scenario::profile::{FaultPlan, Profile, SHORTEST_RUN, generate};
use crate::scenario::{ProtocolName, Run};

/// Runs a plan in both simulator variants and compares them. Returns the run's line for the golden digest file.
fn assert_variants_agree(protocol: ProtocolName, nodes: u32, seed: u64, plan: &FaultPlan) -> String {
    let scenario = generate(protocol, nodes, seed, plan, SHORTEST_RUN, &[]);
    let mut monomorphized = Run::new(&scenario).expect("generated scenarios can run");
    let mut dispatched =
        Run::with_simulation(Simulation::with_enum_dispatch, &scenario).expect("the same scenarios run in one world");
    loop {
        let context = format!("{} seed {seed} after {} events", protocol.name(), monomorphized.simulation().events());
        assert!(monomorphized.take_records() == dispatched.take_records(), "{context}: other records");
        assert_eq!(
            monomorphized.simulation().next_event_at(),
            dispatched.simulation().next_event_at(),
            "{context}: another time"
        );
        let has_stepped = monomorphized.step();
        assert_eq!(has_stepped, dispatched.step(), "{context}: another end");
        if !has_stepped {
            break;
        }
    }
    let monomorphized = monomorphized.simulation();
    let dispatched = dispatched.simulation();
    let context = format!("{} seed {seed}", protocol.name());
    assert!(monomorphized.state() == dispatched.state(), "{context}: another state");
    assert_eq!(monomorphized.violations(), dispatched.violations(), "{context}");
    assert_eq!(monomorphized.coverage(), dispatched.coverage(), "{context}");
    assert_eq!(monomorphized.decided(), dispatched.decided(), "{context}");
    assert_eq!(
        (monomorphized.digest(), monomorphized.events()),
        (dispatched.digest(), dispatched.events()),
        "{context}"
    );
    format!("{seed} {} {} {}", plan.signer.name(), dispatched.digest(), dispatched.events())
}

#[test]
fn dispatched_raft_matches_monomorphized_and_golden_digests() {
    let golden = include_str!("../../../../tests/golden/digests-raft.txt");
    for seed in crate::sweep::seeds(0..6) {
        let line = assert_variants_agree(ProtocolName::Raft, 5, seed, &Profile::Heavy.plan());
        assert!(golden.lines().any(|golden_line| golden_line == line), "{line} is missing");
    }
}
