//! Tests of session churn and mixed value sizes.

use std::collections::BTreeSet;

use super::profile::{Profile, SHORTEST_RUN, generate};
use super::{ProtocolName, Run, Scenario};
use crate::explore::explore;

/// Four nodes and two clients with 12 operations each. `client_keys` are added to each client.
fn two_client_scenario(protocol: ProtocolName, client_keys: &str, top_level_keys: &str) -> Scenario {
    let signer = if protocol.is_bft() { "signer = 'cheap'" } else { "" };
    let clients = format!("[[client]]\noperations = 12\nkeys = 1\nthink = '1ms'\n{client_keys}\n").repeat(2);
    let text =
        format!("protocol = '{}'\nnodes = 4\nuntil = '8s'\n{signer}\n{top_level_keys}\n{clients}", protocol.name());
    let scenario = Scenario::from_toml(&text).expect("the input is valid");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
    scenario
}

fn completed_run(scenario: &Scenario) -> Run {
    let mut run = Run::new(scenario).expect("valid scenario");
    run.run_to_end();
    assert_eq!(run.simulation().violations(), []);
    assert_eq!(run.simulation().coverage().operations_ok, 24, "{}", scenario.protocol.name());
    run
}

#[test]
fn history_check_finds_duplicates_under_churn() {
    let violates_linearizability = |rules: &str| {
        let top_level_keys = format!("network.duplicate = 0.5\n{rules}");
        let outcome = explore(&two_client_scenario(ProtocolName::Raft, "session_operations = 2", &top_level_keys))
            .expect("valid scenario");
        outcome.violations.iter().any(|violation| violation.property == crate::check::property::LINEARIZABILITY)
    };
    assert!(!violates_linearizability(""));
    assert!(violates_linearizability("rules = { 'session.exactly-once' = false }"));
}

#[test]
fn few_values_are_large() {
    let run = completed_run(&two_client_scenario(ProtocolName::Raft, "large_value_bytes = 500", ""));
    let writes = run.simulation().operations().filter_map(|request| request.operation.as_kv()?.value());
    let (large, small): (Vec<_>, Vec<_>) = writes.partition(|value| value.len() >= 500);
    assert!(!large.is_empty() && large.len() < small.len(), "{} large, {} small", large.len(), small.len());
}

#[test]
fn endless_churn_is_rejected() {
    let text = "protocol = 'raft'\nnodes = 3\n[[client]]\noperations = 'endless'\nsession_operations = 2";
    let error = Scenario::from_toml(text).unwrap_err();
    assert!(error.message.contains("requires a number of operations"), "{error}");
}

#[test]
fn swarm_combines_churn_and_large_values() {
    for protocol in ProtocolName::ALL {
        let mut combinations = BTreeSet::new();
        for seed in 0..100 {
            let scenario = generate(protocol, 4, seed, &Profile::Swarm.plan(), SHORTEST_RUN, &[]);
            // A run with bulk data has workloads of its own.
            let Some(workload) = scenario.clients[0].workload else { continue };
            combinations.insert((workload.session_operations > 0, workload.large_value_bytes > 0));
        }
        assert_eq!(combinations.len(), 4, "{}", protocol.name());
    }
}
