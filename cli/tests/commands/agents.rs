//! Tests of the confirmation prompt of `quorumscope agent delete`.

use std::process::{Command, Output};

use super::{quorumscope, text};

/// Nothing listens on this endpoint, so exit code 3 shows that the command tried to send its request.
const DELETE: [&str; 7] = ["agent", "delete", "counter", "--endpoint", "http://127.0.0.1:1", "--timeout", "100ms"];

const PROMPT: &str = "Delete the agent counter and its state?";

/// Runs a command with a pseudo-terminal as standard input, into which the first argument has been typed.
const ON_TERMINAL: &str = "import os, pty, subprocess, sys
keyboard, terminal = pty.openpty()
os.write(keyboard, sys.argv[1].encode())
sys.exit(subprocess.call(sys.argv[2:], stdin=terminal))";

fn delete_on_terminal(typed: &str, options: &[&str]) -> Output {
    let mut command = Command::new("python3");
    command.args(["-c", ON_TERMINAL, typed, env!("CARGO_BIN_EXE_quorumscope")]).args(DELETE).args(options);
    command.output().expect("python3 starts")
}

#[test]
fn delete_on_terminal_requires_confirmation() {
    // \x04 is Ctrl-D, the end of input.
    for (typed, code) in [("y\n", 3), ("Yes\n", 3), ("n\n", 1), ("\n", 1), ("\x04", 1)] {
        let output = delete_on_terminal(typed, &[]);
        assert_eq!(output.status.code(), Some(code), "{typed:?}: {output:?}");
        assert!(text(&output.stderr).starts_with(PROMPT), "{typed:?}: {output:?}");
    }
}

#[test]
fn delete_skips_prompt_with_yes_or_without_terminal() {
    for output in [delete_on_terminal("n\n", &["--yes"]), quorumscope(&DELETE)] {
        assert_eq!(output.status.code(), Some(3), "{output:?}");
        assert!(!text(&output.stderr).contains(PROMPT), "{output:?}");
    }
}
