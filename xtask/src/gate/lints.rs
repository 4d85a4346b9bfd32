//! The formatters, the linters and the type checker. They cover the extras too.

use crate::{declarations, features, paths, tools};
use anyhow::Result;
use std::path::Path;
use std::process::Command;

/// Makes Cargo fail after a warning. Unlike `-D warnings`, it does not change the compiler's arguments.
pub const DENY_WARNINGS: (&str, &str) = ("CARGO_BUILD_WARNINGS", "deny");

/// The features under which clippy and rustdoc see all code.
const ALL_FEATURES: &str = "--features=quorumscope/extras,xtask/bindgen,xtask/run";

pub fn check_format() -> Result<()> {
    paths::run(&mut paths::cargo(&["fmt", "--all", "--check"]))?;
    paths::run(&mut paths::cargo_in_benchmarks(&["fmt", "--check"]))?;
    paths::run(&mut paths::cargo(&["fmt", "--manifest-path=template/Cargo.toml", "--check"]))
}

/// Checks the format and the lints of all JavaScript (`biome.json`).
pub fn biome() -> Result<()> {
    paths::run(tools::npm_tool("biome")?.args(["ci", "--error-on-warnings"]))
}

/// Checks the types of the shipped scripts: those for browsers, and the npm package's command.
pub fn check_types() -> Result<()> {
    declarations::update()?;
    for project in ["web", "wasm/package"] {
        paths::run(tools::npm_tool("tsc")?.args(["--project", project]))?;
    }
    Ok(())
}

fn cargo_lint(subcommand: &str) -> Command {
    let mut command = paths::cargo(&[subcommand, "--locked"]);
    command.envs([DENY_WARNINGS]);
    command
}

/// Lints all code with all features, and then the executable and the library without their optional features.
pub fn clippy() -> Result<()> {
    paths::run(cargo_lint("clippy").args(["--all-targets", ALL_FEATURES]).args(features::WHOLE_WORKSPACE))?;
    for selection in [&["--bin=quorumscope", "--test=commands"][..], &features::MINIMAL_LIBRARY] {
        paths::run(cargo_lint("clippy").args(selection))?;
    }
    Ok(())
}

pub fn clippy_wasm() -> Result<()> {
    let crates = [
        features::PACKAGE,
        "quorumscope-core",
        "quorumscope-lab",
        "quorumscope-figure",
        "quorumscope-author",
        "quorumscope-wasm",
        "quorumscope-web",
        "quorumscope-analysis-page",
        "quorumscope-tab",
        "quorumscope-federation-lab",
    ];
    let mut command = cargo_lint("clippy");
    command.args(["--target", "wasm32-unknown-unknown"]).args(crates.iter().flat_map(|name| ["-p", name]));
    // The other tests are native.
    paths::run(command.args(["--lib", "--bins", "--test=node", "--test=browser"]))
}

/// Builds the API documentation. With the environment that `cargo clippy` sets, it reuses the crates that clippy checked.
pub fn check_docs() -> Result<()> {
    let sysroot = String::from_utf8(paths::output(Command::new("rustc").arg("--print=sysroot"))?)?;
    let mut command = cargo_lint("doc");
    command.env("RUSTC_WORKSPACE_WRAPPER", Path::new(sysroot.trim()).join("bin/clippy-driver")).env("CLIPPY_ARGS", "");
    paths::run(command.args(["--no-deps", "--keep-going", ALL_FEATURES]).args(features::WHOLE_WORKSPACE))
}
