//! Follows the tutorial "Debug your own cluster".

use std::collections::BTreeMap;
use std::time::SystemTime;

use quorumscope_harness::command::{lossy_text, node_example, quorumscope};
use quorumscope_harness::process::{Sandbox, run};
use quorumscope_lab::{Rng, StateMachineTest};
use quorumscope_node::{Context, StateMachine};
use quorumscope_testing::guides::assert_blocks_come_from;
use serde::{Deserialize, Serialize};

const TUTORIAL: &str = include_str!("../../../docs/tutorials/own-cluster.md");

#[test]
fn tutorial_shows_only_compiled_code() {
    let this_file = include_str!("seats.rs");
    let example = include_str!("../../../node/examples/seats.rs");
    assert_blocks_come_from(&[this_file, example].concat(), TUTORIAL, "rust");
    let copy = &this_file[this_file.find("\n#[derive(").unwrap()..];
    assert!(example.contains(copy), "copy the state machine of node/examples/seats.rs to the end of this file");
}

/// Runs the example, and returns its output.
fn seats(arguments: &[&str]) -> String {
    let output = run(std::process::Command::new(node_example("seats")).args(arguments));
    assert!(output.status.success(), "{output:?}");
    lossy_text(&output.stdout)
}

#[test]
#[ignore = "starts the executable"]
fn symptoms_and_replay_lead_to_the_planted_command() {
    let sandbox = Sandbox::new(&std::env::temp_dir());
    let dir = sandbox.dir.join("seats").display().to_string();
    let failure = seats(&["run", &dir, &sandbox.port.to_string()]);
    assert!(failure.contains("diverged"), "{failure}");

    let files = [1, 2, 3].map(|node| format!("{dir}/n{node}/data/n{node}.qs-symptoms"));
    let output = quorumscope(&["trace", "show", &files[0], &files[1], &files[2]]);
    assert!(lossy_text(&output.stdout).contains("diverged"), "{output:?}");

    let report = seats(&["replay", &dir]);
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

// The tutorial's test needs the example's types, which a crate cannot import.

#[derive(Default, Serialize, Deserialize)]
struct Hall {
    owners: BTreeMap<u64, String>,
    last_gift_us: u64,
}

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Hold { seat: u64, owner: String },
    Gift { seat: u64, owner: String },
}

impl StateMachine for Hall {
    type Command = Command;
    type Output = ();

    fn apply(&mut self, command: Command, _: &Context) {
        match command {
            Command::Hold { seat, owner } => _ = self.owners.entry(seat).or_insert(owner),
            Command::Gift { seat, owner } => {
                self.owners.insert(seat, owner);
                self.last_gift_us = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
            }
        }
    }
}
