//! The long runs on native nodes: `bench-node` and `chaos`.
//!
//! Both tasks build the optimised `quorumscope`, unless `--binary` names one. Their programs are in `tests/`.

use crate::place;
use anyhow::Result;
use std::ffi::OsString;
use std::process::Command;

/// Runs the benchmark beside etcd.
pub fn bench(arguments: &[OsString]) -> Result<()> {
    let mut command = place::cargo(&["run", "--locked", "--release", "-p", "quorumscope-tests", "--bin", "bench-node"]);
    command.args(["--no-default-features", "--features", "bench"]).env("CARGO_TARGET_DIR", place::target());
    run(command, arguments)
}

/// Runs the fault schedule. Its load is light, so the clients are not optimised.
pub fn chaos(arguments: &[OsString]) -> Result<()> {
    run(place::cargo(&["run", "--locked", "-p", "quorumscope-tests", "--example", "chaos"]), arguments)
}

fn run(mut program: Command, arguments: &[OsString]) -> Result<()> {
    program.arg("--").args(arguments);
    let given = |option| arguments.iter().any(|argument| argument.to_string_lossy().starts_with(option));
    if !given("--binary") && !given("--help") {
        place::run(&mut place::cargo(&["build", "--locked", "--release", "-p", "quorumscope"]))?;
        program.arg("--binary").arg(place::target().join("release/quorumscope"));
    }
    place::run(&mut program)
}
