//! Tests that Raft runs identically in the monomorphized simulator and in the enum-dispatched one that the web UI uses.

use super::Simulation;
use crate::scenario::profile::{FaultPlan, Profile, SHORTEST_RUN, generate};
use crate::scenario::{ProtocolName, Run};

/// Runs a plan in both simulator variants and compares them. Returns the run's line for the golden digest file.
fn compare(protocol: ProtocolName, nodes: u32, seed: u64, plan: &FaultPlan) -> String {
    let scenario = generate(protocol, nodes, seed, plan, SHORTEST_RUN, &[]);
    let mut own = Run::new(&scenario).expect("generated scenarios can run");
    let mut any = Run::by(Simulation::in_one_world, &scenario).expect("the same scenarios run in one world");
    loop {
        let name = format!("{} seed {seed} after {} events", protocol.name(), own.simulation().events());
        assert!(own.take_records() == any.take_records(), "{name}: other records");
        assert_eq!(own.simulation().next_event_at(), any.simulation().next_event_at(), "{name}: another time");
        let went_on = own.step();
        assert_eq!(went_on, any.step(), "{name}: another end");
        if !went_on {
            break;
        }
    }
    let (own, any) = (own.simulation(), any.simulation());
    let name = format!("{} seed {seed}", protocol.name());
    assert!(own.view() == any.view(), "{name}: another view");
    assert_eq!(own.violations(), any.violations(), "{name}");
    assert_eq!(own.coverage(), any.coverage(), "{name}");
    assert_eq!(own.decided(), any.decided(), "{name}");
    assert_eq!((own.digest(), own.events()), (any.digest(), any.events()), "{name}");
    format!("{seed} {} {} {}", plan.signer.name(), any.digest(), any.events())
}

#[test]
fn dispatched_raft_matches_monomorphized_and_golden_digests() {
    let kept = include_str!("../../../tests/golden/digests-raft.txt");
    for seed in crate::sweep::seeds(0..6) {
        let line = compare(ProtocolName::Raft, 5, seed, &Profile::Heavy.plan());
        assert!(kept.lines().any(|kept| kept == line), "{line} is missing");
    }
}
