//! Finds the `quorumscope` executable, and runs single commands with it.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{env, fs};

use serde_json::Value;

use crate::process::run;

/// Returns the executable under test.
///
/// Cargo names it for the tests of the package `quorumscope`. Other tests take `QUORUMSCOPE_BIN`, or else the
/// executable of their own build profile.
///
/// # Panics
/// Panics if the file does not exist.
pub fn binary() -> PathBuf {
    let chosen = env::var_os("CARGO_BIN_EXE_quorumscope").or_else(|| env::var_os("QUORUMSCOPE_BIN"));
    let binary = chosen.map_or_else(|| profile_dir().join("quorumscope"), PathBuf::from);
    assert!(
        binary.is_file(),
        "there is no {}: build it with `cargo build -p quorumscope`, and add `--features extras` for the tests in extras/",
        binary.display()
    );
    binary
}

/// Returns an example of `quorumscope-node`, from the same build profile as [`binary`].
///
/// # Panics
/// Panics if the file does not exist.
pub fn node_example(name: &str) -> PathBuf {
    let example = binary().with_file_name("examples").join(name);
    let build_command = format!("cargo build -p quorumscope-node --example {name}");
    assert!(example.is_file(), "there is no {}: build it with `{build_command}`", example.display());
    example
}

/// Returns a directory such as `target/debug`. Cargo puts a test executable below its `build` or `examples`.
fn profile_dir() -> PathBuf {
    let test_executable = env::current_exe().expect("the test has a path");
    let build_dir = test_executable.ancestors().find(|dir| dir.ends_with("build") || dir.ends_with("examples"));
    build_dir.and_then(Path::parent).expect("the test is in a build directory").into()
}

/// Creates an empty directory for one test, in `target/tmp`. No two tests may use the same name.
pub fn test_dir(name: &str) -> PathBuf {
    let dir = profile_dir().with_file_name("tmp").join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("the directory can be created");
    dir
}

/// Runs a command to its end.
pub fn quorumscope(arguments: &[&str]) -> Output {
    run(Command::new(binary()).args(arguments))
}

/// Decodes the output of a command.
pub fn lossy_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Runs a command that must be rejected as invalid input, and returns its one-line error.
#[track_caller]
pub fn expect_error(arguments: &[&str]) -> String {
    let output = quorumscope(arguments);
    let line = lossy_text(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{arguments:?}: {line}");
    assert_eq!(line.trim_end().lines().count(), 1, "{arguments:?}: {line}");
    assert!(output.stdout.is_empty(), "{arguments:?}");
    line
}

/// Runs a command with `--json`, checks its exit code, and parses each line of its output.
#[track_caller]
pub fn json_lines(arguments: &[&str], expected_code: i32) -> Vec<Value> {
    let output = quorumscope(&[arguments, &["--json"]].concat());
    assert_eq!(output.status.code(), Some(expected_code), "{arguments:?}: {}", lossy_text(&output.stderr));
    lossy_text(&output.stdout).lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Runs a command that must succeed and print exactly one JSON value.
#[track_caller]
pub fn single_json_value(arguments: &[&str]) -> Value {
    let mut lines = json_lines(arguments, 0);
    assert_eq!(lines.len(), 1, "{arguments:?}");
    lines.remove(0)
}
