//! The long runs of the native program: `bench-node`, `bench-federation`, `chaos`, `bench-logs` and `etcd-causes`.
//!
//! Each task builds the optimised `quorumscope`, unless `--binary` names one. Their programs are in `tests/`.

use crate::place;
use anyhow::Result;
use std::ffi::OsString;
use std::process::Command;

/// Runs a benchmark program of `tests/bench/`.
pub fn bench(program: &str, arguments: &[OsString]) -> Result<()> {
    let mut command = place::cargo(&["run", "--locked", "--release", "-p", "quorumscope-bench", "--bin", program]);
    command.args(["--no-default-features", "--"]).env("CARGO_TARGET_DIR", place::target());
    run(command, arguments)
}

/// Runs the fault schedule. Its load is light, so the clients are not optimised.
pub fn chaos(arguments: &[OsString]) -> Result<()> {
    run(place::cargo(&["run", "--locked", "-p", "quorumscope-tests", "--example", "chaos", "--"]), arguments)
}

/// Runs a script of `tests/bench/logs/`.
pub fn on_logs(script: &str, arguments: &[OsString]) -> Result<()> {
    let mut node = Command::new("node");
    node.arg(place::root().join("tests/bench/logs").join(script));
    run(node, arguments)
}

fn run(mut program: Command, arguments: &[OsString]) -> Result<()> {
    program.args(arguments);
    let given = |option| arguments.iter().any(|argument| argument.to_string_lossy().starts_with(option));
    if !given("--binary") && !given("--help") {
        place::run(&mut place::cargo(&["build", "--locked", "--release", "-p", "quorumscope"]))?;
        program.arg("--binary").arg(place::target().join("release/quorumscope"));
    }
    place::run(&mut program)
}
