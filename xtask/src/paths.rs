//! Repository paths and helpers for running commands.
//!
//! `run` prints each command first, in a form that can be pasted into a shell at the repository root.

use anyhow::{Context as _, Result, bail};
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use walkdir::WalkDir;

/// The root of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is a subdirectory of the repository").to_path_buf()
}

/// Cargo's target directory.
pub fn target() -> PathBuf {
    env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), |dir| root().join(dir))
}

/// The path of the `quorumscope` binary for the `dev` profile.
pub fn binary() -> PathBuf {
    target().join("debug/quorumscope").with_extension(env::consts::EXE_EXTENSION)
}

/// The path of the `quorumscope-serve` binary, which `./run` starts.
#[cfg(feature = "run")]
pub fn serve_binary() -> PathBuf {
    target().join("debug/quorumscope-serve").with_extension(env::consts::EXE_EXTENSION)
}

/// The Cargo option that gives the `quorumscope` binary all the commands that an installed one has.
pub const ALL_EXTRAS: &str = "--features=quorumscope/extras";

/// Returns a `cargo build` command that runs at least four jobs, unless `CARGO_BUILD_JOBS` is set.
///
/// With two jobs, cargo starts the core last, and one processor is idle while the crates on top of it compile.
pub fn cargo_build(arguments: &[&str]) -> Command {
    const MIN_JOBS: usize = 4;
    let mut command = cargo(&["build", "--locked"]);
    command.args(arguments);
    let has_few_cores = std::thread::available_parallelism().is_ok_and(|cores| cores.get() < MIN_JOBS);
    if has_few_cores && env::var_os("CARGO_BUILD_JOBS").is_none() {
        command.arg(format!("--jobs={MIN_JOBS}"));
    }
    command
}

/// The output directory of the page.
pub fn dist() -> PathBuf {
    root().join("dist")
}

/// Creates a directory, deleting any existing contents.
pub fn create_empty_dir(dir: &Path) -> Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))
}

/// Lists the files below `dir`, relative to it.
pub fn files_in(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in WalkDir::new(dir) {
        let entry = entry?;
        if entry.file_type().is_file() {
            files.push(entry.path().strip_prefix(dir)?.into());
        }
    }
    Ok(files)
}

/// Recursively copies the files below `from` whose relative path passes `filter`.
pub fn copy_files(from: &Path, to: &Path, filter: fn(&Path) -> bool) -> Result<()> {
    for file in files_in(from)?.into_iter().filter(|file| filter(file)) {
        let copy = to.join(&file);
        fs::create_dir_all(copy.parent().unwrap_or(to))?;
        fs::copy(from.join(&file), copy).with_context(|| format!("cannot copy {}", file.display()))?;
    }
    Ok(())
}

/// Returns a command that runs the cargo that started this program, in the repository root.
pub fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments).current_dir(root());
    // `cargo run` sets these variables. ring's build script tracks them, so inheriting them would trigger a rebuild.
    for (name, _) in env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
            command.env_remove(name);
        }
    }
    command
}

/// Like [`cargo`], in the workspace of the benchmarks. It builds into the same target directory.
pub fn cargo_in_benchmarks(arguments: &[&str]) -> Command {
    let mut command = cargo(arguments);
    command.current_dir(root().join("extras/bench")).env("CARGO_TARGET_DIR", target());
    command
}

/// Waits until no other thread or process holds the lock `name`. Dropping the file releases the lock.
pub fn lock(name: &str) -> Result<fs::File> {
    fs::create_dir_all(target())?;
    let file = fs::File::create(target().join(name).with_extension("lock"))?;
    file.lock()?;
    Ok(file)
}

/// Runs two closures in parallel and returns both results.
pub fn run_in_parallel<T: Send>(first: impl FnOnce() -> T + Send, second: impl FnOnce() -> T) -> (T, T) {
    std::thread::scope(|scope| {
        let first = scope.spawn(first);
        let second = second();
        (first.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), second)
    })
}

/// Prints and runs a command. Fails if it cannot start or exits unsuccessfully.
pub fn run(command: &mut Command) -> Result<()> {
    let line = command_line(command);
    eprintln!("$ {line}");
    let status = command.status().with_context(|| format!("cannot start `{line}`"))?;
    if !status.success() {
        bail!("`{line}` ended with {status}");
    }
    Ok(())
}

/// Runs a command and returns its standard output.
pub fn output(command: &mut Command) -> Result<Vec<u8>> {
    let line = command_line(command);
    let output = command.output().with_context(|| format!("cannot start `{line}`"))?;
    if !output.status.success() {
        bail!("`{line}` ended with {}:\n{}", output.status, String::from_utf8_lossy(&output.stderr));
    }
    Ok(output.stdout)
}

fn command_line(command: &Command) -> String {
    let program = Path::new(command.get_program()).file_stem().unwrap_or_default();
    let mut line = String::new();
    for (name, value) in command.get_envs() {
        if name != "PATH"
            && let Some(value) = value
        {
            line += &format!("{}={value:?} ", name.to_string_lossy());
        }
    }
    line += &program.to_string_lossy();
    for argument in command.get_args() {
        line += &format!(" {}", argument.to_string_lossy());
    }
    line
}
