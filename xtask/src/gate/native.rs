//! Builds the native tests with the `sweep` profile, and runs them with cargo-nextest.
//!
//! `.config/nextest.toml` decides which tests a profile of nextest runs, and how many at a time.

use crate::{features, paths};
use anyhow::{Context as _, Result};
use serde_json::Value;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The Cargo options of every optimised build. With the same features everywhere, each crate compiles once.
const OPTIONS: [&str; 2] = ["--profile=sweep", "--features=quorumscope/extras,xtask/run"];

/// The packages whose tests a step runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packages {
    /// The default members of the workspace.
    Default,
    /// The members in `extras/`.
    Extras,
    /// Both.
    All,
}

/// The path of the `quorumscope` executable that tests start. It has all extras.
pub fn executable() -> PathBuf {
    paths::target().join("sweep/quorumscope")
}

/// The path of the library's example that the page's tests run as a cluster.
pub fn bank_example() -> PathBuf {
    paths::target().join("sweep/examples/bank_node")
}

/// Builds the executables that tests start.
pub fn build_executables() -> Result<()> {
    paths::run(paths::cargo_build(&OPTIONS).args(["--bins", "--example=bank_node"]))
}

/// Builds the tests of the default members, and the executables.
pub fn build_tests() -> Result<()> {
    paths::run(paths::cargo_build(&OPTIONS).args(["--tests", "--bins", "--example=bank_node"]))
}

/// Runs the tests of `packages` that a profile of nextest selects, also the ignored ones.
pub fn run_tests(profile: &str, packages: Packages) -> Result<()> {
    install_nextest()?;
    let mut command = paths::cargo(&["nextest", "run", "--locked", "--tests", "--run-ignored=all"]);
    command.args(["--profile", profile, "--cargo-profile=sweep", OPTIONS[1]]);
    if packages != Packages::Default {
        command.args(features::WHOLE_WORKSPACE);
    }
    if packages == Packages::Extras {
        for package in extra_packages()? {
            command.arg(format!("--filterset=package(={package})"));
        }
    }
    if env::var_os("QUORUMSCOPE_SEEDS").is_none() {
        command.env("QUORUMSCOPE_SEEDS", "most");
    }
    paths::run(command.env("QUORUMSCOPE_BIN", executable()))
}

/// Runs the doctests of the default members, which nextest cannot.
pub fn run_doctests() -> Result<()> {
    paths::run(&mut doctest_command())
}

/// Runs the doctests of all members. Selecting only the extras would compile their dependencies with other features.
pub fn run_all_doctests() -> Result<()> {
    paths::run(doctest_command().args(features::WHOLE_WORKSPACE))
}

fn doctest_command() -> Command {
    let mut command = paths::cargo(&["test", "--locked", "--doc", "--no-fail-fast"]);
    command.args(OPTIONS);
    command
}

fn install_nextest() -> Result<()> {
    let _lock = paths::lock("nextest")?;
    if paths::output(&mut paths::cargo(&["nextest", "--version"])).is_err() {
        paths::run(Command::new("cargo").args(["install", "--locked", "cargo-nextest@0.9.143"]))?;
    }
    Ok(())
}

/// The names of the workspace's members in `extras/`.
fn extra_packages() -> Result<Vec<String>> {
    let metadata = paths::output(&mut paths::cargo(&["metadata", "--locked", "--no-deps", "--format-version=1"]))?;
    let metadata: Value = serde_json::from_slice(&metadata)?;
    let extras_dir = paths::root().join("extras");
    let mut names = Vec::new();
    for package in metadata["packages"].as_array().context("cargo metadata lists no packages")? {
        let manifest = package["manifest_path"].as_str().context("a package has no manifest")?;
        if Path::new(manifest).starts_with(&extras_dir) {
            names.push(package["name"].as_str().context("a package has no name")?.to_owned());
        }
    }
    Ok(names)
}
