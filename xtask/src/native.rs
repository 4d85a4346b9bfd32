//! Long-running tasks for the native binary: `bench-node`, `bench-links`, `bench-federation`, `chaos`, `faults`,
//! `bench-logs`, `etcd-causes` and `validate-traces`.
//!
//! Each task builds `quorumscope` with all extras, unless `--binary` is given: with the `release` profile for a
//! benchmark, and otherwise with `sweep`. The programs that they run are in `tests/` and `extras/`.

use crate::{features, paths};
use anyhow::Result;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

/// Selects the cells of the fault matrix to run.
#[derive(clap::Args)]
pub struct Faults {
    /// Only these kinds of cluster, such as raft,shards
    #[arg(long)]
    rows: Option<String>,
    /// Only faults whose name contains one of these words, such as disk,bit
    #[arg(long)]
    columns: Option<String>,
    /// Disk sizes for the full-disk faults, in MiB, such as 24,450
    #[arg(long)]
    sizes: Option<String>,
    /// The binary to test (default: a new optimised build)
    #[arg(long)]
    binary: Option<PathBuf>,
}

impl Faults {
    /// Runs the selected cells of the fault matrix and updates `docs/reference/faults.md`.
    pub fn run(self) -> Result<()> {
        let binary = match self.binary {
            Some(binary) => std::path::absolute(binary)?,
            None => sweep_binary()?,
        };
        let mut test =
            paths::cargo(&["test", "--locked", "-p", "quorumscope-tests", "-p", features::PACKAGE, "--test", "all"]);
        test.args(["--", "--ignored", "--nocapture", "faults::nightly::clusters_survive_fault_matrix"]);
        let selection = [("FAULTS_ROWS", self.rows), ("FAULTS_COLUMNS", self.columns), ("FAULTS_SIZES", self.sizes)];
        test.envs(selection.map(|(variable, words)| (variable, words.unwrap_or_default())));
        paths::run(test.env("QUORUMSCOPE_BIN", binary).env("BLESS", "1"))
    }
}

/// Runs the benchmark of a federation's processes.
pub fn run_federation_bench(arguments: &[OsString]) -> Result<()> {
    let mut command = paths::cargo(&["run", "--locked", "--release", "-p", "quorumscope-federation-bench"]);
    command.args(["--bin", "bench-federation", "--no-default-features", "--"]);
    run_with_binary(command, arguments, release_binary)
}

/// Runs a benchmark program of `extras/bench/`.
pub fn run_bench(program: &str, arguments: &[OsString]) -> Result<()> {
    let mut command = paths::cargo_in_benchmarks(&["run", "--locked", "--release", "--bin", program]);
    if program == "bench-node" {
        command.arg("--features=client");
    }
    command.args(["--no-default-features", "--"]);
    run_with_binary(command, arguments, release_binary)
}

/// Runs the chaos test. Its load is light, so the clients are built without optimisation.
pub fn run_chaos(arguments: &[OsString]) -> Result<()> {
    run_with_binary(paths::cargo(&["run", "--locked", "--example", "chaos", "--"]), arguments, sweep_binary)
}

/// Runs a script of `extras/`.
pub fn run_script(path: &str, arguments: &[OsString], build_binary: fn() -> Result<PathBuf>) -> Result<()> {
    let mut node = Command::new("node");
    node.arg(paths::root().join("extras").join(path));
    run_with_binary(node, arguments, build_binary)
}

/// Runs the trace validation. The script reads `QUORUMSCOPE_BIN` itself, so that variable also avoids the build.
pub fn validate_traces(arguments: &[OsString]) -> Result<()> {
    let mut node = Command::new("node");
    node.arg(paths::root().join("tests/tla/validate.mjs"));
    if std::env::var_os("QUORUMSCOPE_BIN").is_some() {
        return paths::run(node.args(arguments));
    }
    run_with_binary(node, arguments, sweep_binary)
}

fn run_with_binary(mut program: Command, arguments: &[OsString], build_binary: fn() -> Result<PathBuf>) -> Result<()> {
    program.args(arguments);
    let has_option = |option| arguments.iter().any(|argument| argument.to_string_lossy().starts_with(option));
    if !has_option("--binary") && !has_option("--help") {
        program.arg("--binary").arg(build_binary()?);
    }
    paths::run(&mut program)
}

/// Builds the executable as it is shipped, and returns its path.
pub fn release_binary() -> Result<PathBuf> {
    paths::run(&mut paths::cargo(&["build", "--locked", "--release", "-p", "quorumscope", paths::ALL_EXTRAS]))?;
    Ok(paths::target().join("release/quorumscope"))
}

/// Builds the executable with the `sweep` profile, and returns its path.
pub fn sweep_binary() -> Result<PathBuf> {
    paths::run(&mut paths::cargo_build(&["--profile", "sweep", "--bin", "quorumscope", paths::ALL_EXTRAS]))?;
    Ok(paths::target().join("sweep/quorumscope"))
}
