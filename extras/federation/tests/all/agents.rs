//! Tests of the confirmation prompt of `quorumscope agent delete`.

use std::process::{Command, Output};

use quorumscope_harness::command::{binary, lossy_text, quorumscope};

/// Nothing listens on this endpoint, so exit code 3 shows that the command tried to send its request.
const DELETE_ARGUMENTS: [&str; 7] =
    ["agent", "delete", "counter", "--endpoint", "http://127.0.0.1:1", "--timeout", "100ms"];

const PROMPT: &str = "Delete the agent counter and its state?";

/// Runs a command with a pseudo-terminal as standard input, into which the first argument has been typed.
const TERMINAL_SCRIPT: &str = "import os, pty, subprocess, sys
keyboard, terminal = pty.openpty()
os.write(keyboard, sys.argv[1].encode())
sys.exit(subprocess.call(sys.argv[2:], stdin=terminal))";

fn delete_on_terminal(keyboard_input: &str, options: &[&str]) -> Output {
    let mut command = Command::new("python3");
    command.args(["-c", TERMINAL_SCRIPT, keyboard_input]).arg(binary()).args(DELETE_ARGUMENTS).args(options);
    command.output().expect("python3 starts")
}

#[test]
#[ignore = "starts the executable"]
fn delete_on_terminal_requires_confirmation() {
    // \x04 is Ctrl-D, the end of input.
    for (keyboard_input, code) in [("y\n", 3), ("Yes\n", 3), ("n\n", 1), ("\n", 1), ("\x04", 1)] {
        let output = delete_on_terminal(keyboard_input, &[]);
        assert_eq!(output.status.code(), Some(code), "{keyboard_input:?}: {output:?}");
        assert!(lossy_text(&output.stderr).starts_with(PROMPT), "{keyboard_input:?}: {output:?}");
    }
}

#[test]
#[ignore = "starts the executable"]
fn delete_skips_prompt_with_yes_or_without_terminal() {
    for output in [delete_on_terminal("n\n", &["--yes"]), quorumscope(&DELETE_ARGUMENTS)] {
        assert_eq!(output.status.code(), Some(3), "{output:?}");
        assert!(!lossy_text(&output.stderr).contains(PROMPT), "{output:?}");
    }
}
