//! Tests of which members must agree.

use crate::scenario::{Run, Scenario};

/// Runs a scenario and returns, for each expectation, whether it held and the failure detail.
fn expectation_results(text: &str) -> Vec<(bool, String)> {
    let mut run = Run::new(&Scenario::from_toml(text).expect("a scenario")).expect("valid scenario");
    run.run_to_end();
    run.expectations().iter().map(|result| (result.held == Some(true), result.detail.clone())).collect()
}

/// Runs a cluster of four voters and the spare n5, which later replaces n4. `extra_toml` adds steps and expectations.
fn results_with_replacement(protocol: &str, extra_toml: &str) -> Vec<(bool, String)> {
    expectation_results(&format!(
        "protocol = \"{protocol}\"\nsigner = \"cheap\"\nnodes = 5\nvoters = 4\nuntil = \"6s\"\n\
         [[step]]\nat = \"500ms\"\npropose = {{ set = {{ key = \"x\", value = \"1\" }} }}\n\
         [[step]]\nat = \"1500ms\"\nmembers = {{ to = \"n2\", promote = \"n5\", remove = \"n4\" }}\n\
         [[step]]\nat = \"3s\"\npropose = {{ set = {{ key = \"y\", value = \"2\" }} }}\n{extra_toml}"
    ))
}

const AGREEMENT_FACTS: &str = "agree = true\napplied_equal = true\nconvicted = \"nobody\"\n";

#[test]
fn agreement_ignores_spare_and_retired_nodes() {
    for protocol in ["pbft", "hotstuff", "hybrid"] {
        let extra_toml = format!(
            "[[expect]]\nat = \"1400ms\"\n{AGREEMENT_FACTS}[[expect]]\nat = \"6s\"\n{AGREEMENT_FACTS}\
             [[expect]]\nat = \"1400ms\"\nagree = [\"n1\", \"n5\"]\n[[expect]]\nat = \"6s\"\nagree = [\"n1\", \"n4\"]\n\
             [[expect]]\nat = \"6s\"\nmembers = {{ at = [\"n1\", \"n5\"], voters = [\"n1\", \"n2\", \"n3\", \"n5\"] }}\n"
        );
        let results = results_with_replacement(protocol, &extra_toml);
        let held: Vec<bool> = results.iter().map(|(held, _)| *held).collect();
        let expected = [true, true, false, false, true];
        assert_eq!(held, expected, "{protocol}: {results:?}");
    }
}

#[test]
fn agreement_includes_lagging_new_voter() {
    let isolate_new_voter = "[[step]]\nat = \"2900ms\"\npartition = [[\"n5\"], [\"rest\"]]\n";
    let extra_toml = format!(
        "{isolate_new_voter}[[expect]]\nat = \"6s\"\nagree = true\n[[expect]]\nat = \"6s\"\napplied_equal = true\n"
    );
    for protocol in ["pbft", "hotstuff", "hybrid"] {
        let results = results_with_replacement(protocol, &extra_toml);
        assert!(results.iter().all(|(held, detail)| !held && detail.contains("n5")), "{protocol}: {results:?}");
    }
}

#[test]
fn agreement_fails_without_live_voters() {
    let crash_voters = "[[step]]\nat = \"3500ms\"\ncrash = [\"n1\", \"n2\", \"n3\", \"n5\"]\n";
    let extra_toml = format!(
        "{crash_voters}[[expect]]\nat = \"6s\"\nagree = true\n[[expect]]\nat = \"6s\"\napplied_equal = true\n\
                        [[expect]]\nat = \"6s\"\nconvicted = \"nobody\"\n"
    );
    let results = results_with_replacement("pbft", &extra_toml);
    assert_eq!(results, vec![(false, "no honest member is up".to_owned()); 3]);
}

#[test]
fn raft_agreement_includes_learners_but_not_spares() {
    let results_with_steps = |steps: &str| {
        expectation_results(&format!(
            "protocol = \"raft\"\nnodes = 4\nvoters = 3\nuntil = \"5s\"\n\
             [[step]]\nat = \"1500ms\"\npropose = {{ set = {{ key = \"x\", value = \"1\" }} }}\n{steps}\
             [[expect]]\nat = \"5s\"\nagree = true\n[[expect]]\nat = \"5s\"\napplied_equal = true\n"
        ))
    };
    assert!(results_with_steps("").iter().all(|(held, _)| *held));
    let add_learner = "[[step]]\nat = \"2s\"\nmembers = { add = \"n4\" }\n";
    assert!(results_with_steps(add_learner).iter().all(|(held, _)| *held), "the node has caught up");
    let isolated_learner = format!("[[step]]\nat = \"1s\"\npartition = [[\"n4\"], [\"rest\"]]\n{add_learner}");
    let results = results_with_steps(&isolated_learner);
    assert!(results.iter().all(|(held, detail)| !held && detail.contains("n4")), "{results:?}");
}
