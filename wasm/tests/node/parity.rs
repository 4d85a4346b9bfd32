//! Checks that wasm generates the same faults from a seed as a native build.
//!
//! `tests/all/parity.rs` replays all golden runs in the shipped package, but it generates their faults natively.

use quorumscope_lab::scenario::profile::{Profile, SHORTEST_RUN, generate};
use quorumscope_lab::scenario::{ProtocolName, Run};
use wasm_bindgen_test::wasm_bindgen_test;

#[wasm_bindgen_test]
fn generated_runs_match_golden_digests() {
    let raft = (ProtocolName::Raft, 5, include_str!("../../../tests/golden/digests-raft.txt"));
    let hotstuff = (ProtocolName::HotStuff, 4, include_str!("../../../tests/golden/digests-hotstuff.txt"));
    for (protocol, nodes, golden) in [raft, hotstuff] {
        for seed in 0..4 {
            let scenario = generate(protocol, nodes, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[]);
            let mut run = Run::new(&scenario).expect("generated scenarios can run");
            run.set_recording(false);
            run.run_to_end();
            let line = format!("{seed} cheap {} {}", run.simulation().digest(), run.simulation().events());
            assert!(golden.lines().any(|golden_line| golden_line == line), "{}: {line}", protocol.name());
        }
    }
}
