//! Runs in which a cluster must withstand an attack.

use crate::check::linearizable::{self, Verdict};
use crate::scenario::{Run, Scenario};

/// The step budget of the linearizability check.
const CHECK_BUDGET: u64 = 100_000;

/// The number of operations of the honest client.
const OPERATIONS: u64 = 16;

/// A scenario with one honest client, followed by `extra_toml`.
pub(crate) fn scenario_toml(protocol: &str, extra_toml: &str) -> String {
    format!(
        "protocol = '{protocol}'\nnodes = 4\nuntil = '30s'\nnetwork.latency = '5ms'\n\
         [[client]]\noperations = {OPERATIONS}\nthink = '20ms'\n{extra_toml}\n"
    )
}

/// Runs the scenario, and asserts that it is safe and that the honest client completes its operations.
pub fn run_safely(protocol: &str, extra_toml: &str) -> Run {
    let scenario = Scenario::from_toml(&scenario_toml(protocol, extra_toml)).expect("a scenario");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
    let mut run = Run::new(&scenario).expect("valid scenario");
    run.run_to_end();

    let history = run.simulation().history();
    assert_eq!((run.error(), run.simulation().violations()), (None, &[][..]), "{protocol} {extra_toml}");
    assert_eq!(linearizable::check(history, CHECK_BUDGET), Verdict::Linearizable, "{protocol} {extra_toml}");
    let completed = history.completed_since(Default::default()).filter(|(_, at)| at.is_some());
    assert_eq!(completed.count() as u64, OPERATIONS, "{protocol} {extra_toml}");
    run
}
