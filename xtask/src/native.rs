//! Long-running tasks for the native binary: `bench-node`, `bench-federation`, `chaos`, `faults`, `bench-logs` and
//! `etcd-causes`.
//!
//! Each task builds `quorumscope` in release mode, unless `--binary` is given. The programs that they run are in
//! `tests/`.

use crate::paths;
use anyhow::Result;
use std::ffi::OsString;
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
    binary: Option<std::path::PathBuf>,
}

impl Faults {
    /// Runs the selected cells of the fault matrix and updates `docs/reference/faults.md`.
    pub fn run(self) -> Result<()> {
        if self.binary.is_none() {
            paths::run(&mut paths::cargo(&["build", "--locked", "--release", "-p", "quorumscope"]))?;
        }
        let binary = std::path::absolute(self.binary.unwrap_or_else(|| paths::target().join("release/quorumscope")))?;
        let mut test =
            paths::cargo(&["test", "--locked", "--profile", "dev", "-p", "quorumscope-tests", "--test", "all"]);
        test.args(["--", "--ignored", "--nocapture", "faults::clusters_survive_fault_matrix"]);
        let chosen = [("FAULTS_ROWS", self.rows), ("FAULTS_COLUMNS", self.columns), ("FAULTS_SIZES", self.sizes)];
        test.envs(chosen.map(|(variable, words)| (variable, words.unwrap_or_default())));
        paths::run(test.env("QUORUMSCOPE_BIN", binary).env("BLESS", "1"))
    }
}

/// Runs a benchmark program of `tests/bench/`.
pub fn bench(program: &str, arguments: &[OsString]) -> Result<()> {
    let mut command = paths::cargo(&["run", "--locked", "--release", "-p", "quorumscope-bench", "--bin", program]);
    command.args((program == "bench-node").then_some("--features=client"));
    command.args(["--no-default-features", "--"]).env("CARGO_TARGET_DIR", paths::target());
    run(command, arguments)
}

/// Runs the chaos test. Its load is light, so the clients are built without optimisation.
pub fn chaos(arguments: &[OsString]) -> Result<()> {
    run(paths::cargo(&["run", "--locked", "-p", "quorumscope-tests", "--example", "chaos", "--"]), arguments)
}

/// Runs a script of `tests/bench/logs/`.
pub fn on_logs(script: &str, arguments: &[OsString]) -> Result<()> {
    let mut node = Command::new("node");
    node.arg(paths::root().join("tests/bench/logs").join(script));
    run(node, arguments)
}

fn run(mut program: Command, arguments: &[OsString]) -> Result<()> {
    program.args(arguments);
    let given = |option| arguments.iter().any(|argument| argument.to_string_lossy().starts_with(option));
    if !given("--binary") && !given("--help") {
        paths::run(&mut paths::cargo(&["build", "--locked", "--release", "-p", "quorumscope"]))?;
        program.arg("--binary").arg(paths::target().join("release/quorumscope"));
    }
    paths::run(&mut program)
}
