//! Tests a copy of `template/` outside the repository, with the commands of its guide.
//!
//! The copy starts from the workspace's lock file. So its dependency versions are reproducible, and its wasm-bindgen
//! matches the test runner that `tools` builds.

use crate::{paths, tools};
use anyhow::{Context as _, Result, bail, ensure};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

const GUIDE: &str = "docs/how-to/headless.md";

/// Runs the copy's tests in Node, and then plants bugs that they must report as the guide shows.
pub fn test_in_node() -> Result<()> {
    tools::require("node")?;
    let copy = TemplateCopy::new()?;
    copy.passes("wasm-pack test --node")?;
    check_versions(&copy.dir)?;

    plant_bug(&copy.dir.join("src/lib.rs"), "self.sold + count >", "self.sold >")?;
    plant_bug(&copy.dir.join("tests/partition.toml"), "heal = true", "crash = \"leader\"")?;
    let output = copy.shell.run(&copy.dir, "wasm-pack test --node --test cluster", Outcome::Failure)?;
    for text in copy.failure_report.lines().chain(["running seed 0", "unmet expectation", "0 passed; 2 failed"]) {
        expect_text(&output, text)?;
    }
    Ok(())
}

/// Runs the copy's tests in Chromium.
pub fn test_in_browser() -> Result<()> {
    tools::require("chromedriver")?;
    TemplateCopy::new()?.passes("wasm-pack test --headless --chrome")
}

/// Runs the copy's tests natively, which compiles the simulator once more.
pub fn test_natively() -> Result<()> {
    TemplateCopy::new()?.passes("cargo test")
}

/// A copy of the template, set up as the guide says.
struct TemplateCopy {
    shell: Shell,
    dir: PathBuf,
    /// The guide's code block with the commands that run the tests.
    test_commands: String,
    /// The guide's code block with the output of a failed test.
    failure_report: String,
    /// Deletes the copy when dropped.
    _parent: TempDir,
}

impl TemplateCopy {
    fn new() -> Result<Self> {
        let guide = fs::read_to_string(paths::root().join(GUIDE))?;
        let [setup, test_commands, failure_report] = code_blocks(&guide)[..] else {
            bail!("{GUIDE} must have three code blocks: the setup, the test commands and a failure report");
        };
        let shell = Shell::new()?;
        let parent = tempfile::tempdir()?;
        shell.run(parent.path(), setup, Outcome::Success)?;
        Ok(Self {
            shell,
            dir: parent.path().join("my-cluster"),
            test_commands: test_commands.to_owned(),
            failure_report: failure_report.to_owned(),
            _parent: parent,
        })
    }

    /// Fails unless the guide has `command`, and both tests pass with it.
    fn passes(&self, command: &str) -> Result<()> {
        ensure!(self.test_commands.lines().any(|line| line == command), "{GUIDE} does not have `{command}`");
        let output = self.shell.run(&self.dir, command, Outcome::Success)?;
        // The runner also succeeds if it skips all tests.
        expect_text(&output, "test result: ok. 2 passed")
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Success,
    Failure,
}

/// The shell of a user who has installed wasm-pack.
struct Shell {
    environment: Vec<(&'static str, OsString)>,
}

impl Shell {
    fn new() -> Result<Self> {
        let mut environment = tools::wasm_pack_environment()?;
        environment.push(("CLONE", paths::root().into()));
        // The compiled dependencies outlive the copy.
        environment.push(("CARGO_TARGET_DIR", paths::target().join("template").into()));
        environment.push(("CARGO_INCREMENTAL", "0".into()));
        Ok(Self { environment })
    }

    /// Runs `script` in `dir`. Returns its standard output and standard error, interleaved.
    fn run(&self, dir: &Path, script: &str, expected: Outcome) -> Result<String> {
        for line in script.lines() {
            eprintln!("$ {line}");
        }
        // A pipe would block for as long as a leaked browser holds it open.
        let log = tempfile::NamedTempFile::new()?;
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(dir).envs(self.environment.clone());
        command.stdout(log.as_file().try_clone()?).stderr(log.as_file().try_clone()?);
        let status = command.status().context("cannot start `sh`")?;
        let output = fs::read_to_string(log.path())?;
        let outcome = if status.success() { Outcome::Success } else { Outcome::Failure };
        ensure!(outcome == expected, "expected {expected:?}, but the command ended with {status}:\n{output}");
        Ok(output)
    }
}

/// Returns the contents of the fenced code blocks.
fn code_blocks(markdown: &str) -> Vec<&str> {
    let blocks = markdown.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.split_once('\n')).map(|(_language, code)| code).collect()
}

/// Checks that the workspace's lock file has determined every dependency of the copy.
fn check_versions(copy_dir: &Path) -> Result<()> {
    let workspace_lock = fs::read_to_string(paths::root().join("Cargo.lock"))?;
    for package in fs::read_to_string(copy_dir.join("Cargo.lock"))?.split("[[package]]") {
        if let Some(checksum) = package.lines().find(|line| line.starts_with("checksum = ")) {
            ensure!(workspace_lock.contains(checksum), "the template needs a package that Cargo.lock lacks:{package}");
        }
    }
    Ok(())
}

fn plant_bug(file: &Path, old: &str, new: &str) -> Result<()> {
    let text = fs::read_to_string(file)?;
    ensure!(text.contains(old), "cannot plant a bug: {} does not contain `{old}`", file.display());
    Ok(fs::write(file, text.replace(old, new))?)
}

fn expect_text(output: &str, text: &str) -> Result<()> {
    ensure!(output.contains(text), "`{text}` is missing from this output:\n{output}");
    Ok(())
}
