//! Tests the process that measures a step of the gate.

#![cfg(target_os = "linux")]

use std::process::Command;

/// The orphan spins until the kernel ends it after one CPU second. `cat` waits for the end of its output.
#[test]
fn cpu_time_includes_orphans() {
    let script = "( (ulimit -t 1; while :; do :; done) & echo $! ) | cat >pid
                  while kill -0 \"$(cat pid)\" 2>/dev/null; do sleep 0.1; done
                  exit 7";
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_xtask"));
    let output = command.args(["supervise", "--", "sh", "-c", script]).current_dir(dir.path()).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let seconds: f64 = text.trim().strip_prefix("CPU seconds: ").expect(&text).parse().unwrap();
    assert!(seconds >= 0.5, "{text}");
    assert_eq!(output.status.code(), Some(7));
}
