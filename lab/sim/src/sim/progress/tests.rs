//! Tests of the conditions under which progress is checked.

use crate::check::property::{COMMITS_UNDER_LOAD, REPLICAS_CONVERGE};
use crate::scenario::{Run, Scenario};

/// Runs a scenario with one endless client. `extra_toml` has further top-level keys.
fn run_under_load(protocol: &str, nodes: u32, until: &str, extra_toml: &str) -> Run {
    let signer = if protocol == "raft" { "" } else { "signer = 'cheap'" };
    let text = format!(
        "protocol = '{protocol}'\nnodes = {nodes}\nuntil = '{until}'\n{signer}\n{extra_toml}\n\
         [[client]]\noperations = 'endless'\nthink = '200ms'\nvalue_bytes = 40"
    );
    let scenario = Scenario::from_toml(&text).expect("a scenario");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
    let mut run = Run::new(&scenario).expect("valid scenario");
    run.set_recording(false);
    run.run_to_end();
    assert_eq!(run.error(), None);
    run
}

fn violated_properties(run: &Run) -> Vec<&str> {
    run.simulation().violations().iter().map(|violation| violation.property.as_str()).collect()
}

#[test]
fn connected_quorum_is_checked_and_passes() {
    for step in
        ["heal = true", "crash = 'n1'", "partition = [['n1'], ['rest']]", "disk = { node = 'n1', latency = '1h' }"]
    {
        let run = run_under_load("raft", 3, "8s", &format!("step = [{{ at = '0s', {step} }}]"));
        assert!(run.simulation().coverage().progress_checks > 100, "{step}");
        assert_eq!(run.simulation().violations(), [], "{step}");
    }
}

#[test]
fn nothing_is_claimed_without_a_guarantee() {
    let step = |step: &str| format!("step = [{{ at = '0s', {step} }}]");
    for (protocol, extra_toml) in [
        ("raft", step("crash = ['n1', 'n2']")),
        ("raft", step("cut = { from = 'n1', to = 'n2' }")),
        ("raft", step("bridge = 'n1'")),
        ("raft", step("cut = { between = 'c1', and = 'n1' }")),
        ("raft", step("drift = { node = 'n1', rate = 0.5 }")),
        ("raft", "network.drop = 0.1".into()),
        ("raft", "network.latency = '100ms'".into()),
        ("raft", "disk = '100ms'".into()),
        ("pbft", "network.latency = '1s'".into()),
        ("pbft", "network.bandwidth = 10000\nprotocol-config.snapshot_chunk_bytes = 100".into()),
        ("pbft", step("byzantine = { node = ['n1', 'n2'], as = ['silent'] }")),
    ] {
        // One sample may precede the step.
        assert!(
            run_under_load(protocol, 4, "2s", &extra_toml).simulation().coverage().progress_checks <= 1,
            "{extra_toml}"
        );
    }
}

/// Without `pbft.timer-grows`, the timeout stays below the time of a request.
#[test]
fn quorum_that_never_commits_is_reported() {
    let extra_toml = "network.latency = '300ms'\nprotocol-config.request_timeout = ['250ms', '4s']\n";
    let without_rule =
        run_under_load("pbft", 4, "30s", &format!("{extra_toml}rules = {{ 'pbft.timer-grows' = false }}"));
    assert!(
        violated_properties(&without_rule).contains(&COMMITS_UNDER_LOAD),
        "{:?}",
        without_rule.simulation().violations()
    );
    assert!(!violated_properties(&run_under_load("pbft", 4, "30s", extra_toml)).contains(&COMMITS_UNDER_LOAD));
}

#[test]
fn follower_that_rejects_every_snapshot_is_reported() {
    let run_with_snapshot_limit = |limit: u32| {
        let extra_toml = format!(
            "protocol-config = {{ snapshot_threshold = 4, retained_entries = 2, max_snapshot_bytes = {limit} }}\n\
             step = [{{ at = '0s', crash = 'n3' }}, {{ at = '4s', restart = 'n3' }}]"
        );
        run_under_load("raft", 3, "12s", &extra_toml)
    };
    assert_eq!(violated_properties(&run_with_snapshot_limit(1)), [REPLICAS_CONVERGE]);
    assert_eq!(run_with_snapshot_limit(100_000).simulation().violations(), []);
}
