//! Follows the tutorial "Debug your own cluster".

#[allow(dead_code, reason = "the example has a `main`")]
#[path = "../../../node/examples/seats.rs"]
mod example;

use example::{Command, Hall};
use quorumscope_harness::command::{lossy_text, quorumscope};
use quorumscope_harness::process::Sandbox;
use quorumscope_lab::{Rng, StateMachineTest};
use quorumscope_node::ClusterPlan;
use quorumscope_testing::guides::assert_blocks_come_from;

const TUTORIAL: &str = include_str!("../../../docs/tutorials/own-cluster.md");

#[test]
fn tutorial_shows_only_compiled_code() {
    let sources = concat!(include_str!("seats.rs"), include_str!("../../../node/examples/seats.rs"));
    assert_blocks_come_from(sources, TUTORIAL, "rust");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "starts the executable"]
async fn symptoms_and_replay_lead_to_the_planted_command() {
    let sandbox = Sandbox::new(&std::env::temp_dir());
    let dir = sandbox.dir.join("seats");
    let failure = example::run(&dir, &ClusterPlan { port: sandbox.port, ..ClusterPlan::default() }).await.unwrap();
    assert!(failure.contains("diverged"), "{failure}");

    let files = [1, 2, 3].map(|node| dir.join(format!("n{node}/data/n{node}.qs-symptoms")).display().to_string());
    let output = quorumscope(&["trace", "show", &files[0], &files[1], &files[2]]);
    assert!(lossy_text(&output.stdout).contains("diverged"), "{output:?}");

    let report = example::replay(&dir).unwrap().to_string();
    let finding = r#"Gift { seat: 20, owner: "guest 20" }: one replay has a different state than another"#;
    assert!(report.contains(finding) && TUTORIAL.contains(finding), "{report}");
}

fn command(rng: &mut Rng) -> Command {
    let seat = rng.below(50);
    let owner = format!("guest {}", rng.below(9));
    if rng.below(10) == 0 { Command::Gift { seat, owner } } else { Command::Hold { seat, owner } }
}

#[should_panic(expected = "Determinism")]
#[test]
fn replicas_agree() {
    StateMachineTest::new(Hall::default, command).seeds(0..3).check();
}
