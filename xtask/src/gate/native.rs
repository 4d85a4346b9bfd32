//! Builds the native tests with the `sweep` profile, and runs them with cargo-nextest.
//!
//! `.config/nextest.toml` decides which tests a profile of nextest runs, and how many at a time.

use crate::{features, paths, tools};
use anyhow::{Context as _, Result};
use serde_json::Value;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The tests of the executable that cover more commands if it has the extras.
const COVER_EXTRAS: &str = "(package(=quorumscope) and (kind(bin) or test(install::)))";

/// The tests that compare the npm package's command with the executable.
const NEED_PACKAGE: &str = "test(npm_package)";

/// The code that a step builds and tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The default members of the workspace. Of the executable's features, only `nats` is on.
    Gate,
    /// All members, and the executable with all extras.
    Extras,
}

impl Scope {
    /// With the same features in every command, each crate compiles once.
    fn cargo_options(self) -> Vec<&'static str> {
        match self {
            Self::Gate => vec!["--features=quorumscope/nats,xtask/run"],
            Self::Extras => [&["--features=quorumscope/extras,xtask/run"][..], &features::WHOLE_WORKSPACE].concat(),
        }
    }
}

/// The path of the `quorumscope` executable that tests start. It has the features of the last build.
pub fn executable() -> PathBuf {
    paths::target().join("sweep/quorumscope")
}

/// Builds the executables that tests start.
pub fn build_executables(scope: Scope) -> Result<()> {
    paths::run(&mut build_command(scope))
}

pub fn build_tests() -> Result<()> {
    paths::run(build_command(Scope::Gate).arg("--tests"))
}

pub fn build_all_tests() -> Result<()> {
    paths::run(build_command(Scope::Extras).arg("--tests"))
}

fn build_command(scope: Scope) -> Command {
    let mut command = paths::cargo_build(&["--profile=sweep", "--bins", "--example=bank_node", "--example=seats"]);
    command.args(scope.cargo_options());
    command
}

pub fn test_simulations() -> Result<()> {
    run_tests(&gate_profile("simulation"), Scope::Gate, "all()")
}

pub fn test_nodes() -> Result<()> {
    build_executables(Scope::Gate)?;
    tools::install_npm_packages()?;
    run_tests(&gate_profile("nodes"), Scope::Gate, &format!("not {NEED_PACKAGE}"))
}

/// The caller has built the package.
pub fn test_npm_command() -> Result<()> {
    run_tests(&gate_profile("nodes"), Scope::Gate, NEED_PACKAGE)
}

pub fn test_extras() -> Result<()> {
    build_executables(Scope::Extras)?;
    let packages: Vec<_> = extra_packages()?.iter().map(|name| format!("package(={name})")).collect();
    run_tests("extras", Scope::Extras, &format!("{COVER_EXTRAS} or {}", packages.join(" or ")))
}

pub fn test_nightly() -> Result<()> {
    build_executables(Scope::Extras)?;
    run_tests("nightly", Scope::Extras, "all()")
}

/// Whether the user has asked for every seed of the long sweeps, for which the gate's time limits are too short.
pub fn runs_all_seeds() -> bool {
    env::var_os("QUORUMSCOPE_SEEDS").is_some_and(|seeds| seeds == "all") || env::var_os("BLESS").is_some()
}

fn gate_profile(name: &str) -> String {
    if runs_all_seeds() { format!("{name}-all-seeds") } else { name.to_owned() }
}

/// Runs the tests that both a profile of nextest and `filterset` select, also the ignored ones.
fn run_tests(profile: &str, scope: Scope, filterset: &str) -> Result<()> {
    install_nextest()?;
    let mut command = paths::cargo(&["nextest", "run", "--locked", "--tests", "--run-ignored=all"]);
    command.args(["--profile", profile, "--cargo-profile=sweep", "--filterset", filterset]).args(scope.cargo_options());
    if env::var_os("QUORUMSCOPE_SEEDS").is_none() {
        command.env("QUORUMSCOPE_SEEDS", "most");
    }
    paths::run(command.env("QUORUMSCOPE_BIN", executable()))
}

/// Runs the doctests of the default members, which nextest cannot.
pub fn run_doctests() -> Result<()> {
    paths::run(&mut doctest_command(Scope::Gate))
}

/// Runs the doctests of all members. Selecting only the extras would compile their dependencies with other features.
pub fn run_all_doctests() -> Result<()> {
    paths::run(&mut doctest_command(Scope::Extras))
}

fn doctest_command(scope: Scope) -> Command {
    let mut command = paths::cargo(&["test", "--locked", "--doc", "--no-fail-fast", "--profile=sweep"]);
    command.args(scope.cargo_options());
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
