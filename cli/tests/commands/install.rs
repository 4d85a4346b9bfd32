//! Tests of an installed binary: shell completions, and commands outside the repository.

use std::fs;
use std::process::Command;

use quorumscope_harness::command::binary;

use super::{expect_error, lossy_text, quorumscope, sweep, test_dir};

#[test]
fn bash_completion_omits_hidden_commands() {
    let script = r#"eval "$("$0" completions bash)"; COMP_WORDS=(quorumscope "$@"); COMP_CWORD=$#
        _quorumscope quorumscope "${COMP_WORDS[$#]}" "${COMP_WORDS[$# - 1]}"; echo "${COMPREPLY[@]}""#;
    for (typed_words, expected_completions) in
        [(&["co"][..], "config completions"), (&["serve", "--no"], "--nodes"), (&["ref"], "")]
    {
        let output = Command::new("bash").args(["-c", script]).arg(binary()).args(typed_words).output();
        assert_eq!(lossy_text(&output.expect("bash starts").stdout).trim(), expected_completions);
    }
}

#[test]
fn completions_accepts_only_known_shells() {
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        assert!(lossy_text(&quorumscope(&["completions", shell]).stdout).contains("allow-host"), "{shell}");
    }
    assert!(expect_error(&["completions", "csh"]).contains("zsh"));
}

#[test]
#[cfg(not(feature = "embed-page"))]
fn serve_without_page_suggests_install() {
    let mut serve = Command::new(binary());
    let output = serve.arg("serve").current_dir(test_dir("no-page")).output().expect("the binary starts");
    assert_eq!(output.status.code(), Some(3));
    assert!(lossy_text(&output.stderr).contains("cargo xtask install"));
}

/// `serve` needs a page, so `xtask/dist.test.mjs` runs that example.
#[test]
fn help_examples_run_in_an_empty_directory() {
    let help = lossy_text(&quorumscope(&["--help"]).stdout);
    let examples = help.lines().filter_map(|line| line.strip_prefix("  quorumscope "));
    let examples: Vec<_> = examples.filter(|example| *example != "serve").collect();
    assert_eq!(examples.len(), if cfg!(feature = "analyzer") { 3 } else { 2 });
    for example in examples {
        let mut command = Command::new(binary());
        command.args(example.replace("0..20", if sweep::is_complete() { "0..20" } else { "0..1" }).split(' '));
        let output = command.current_dir(test_dir("help-examples")).output().expect("the binary starts");
        assert!(output.status.success(), "{example}: {}", lossy_text(&output.stderr));
    }
}

#[test]
fn listed_scenarios_run_by_name() {
    let listing = lossy_text(&quorumscope(&["run", "--list"]).stdout);
    assert!(listing.lines().count() > 40);
    for line in listing.lines().step_by(sweep::stride()) {
        let (name, _) = line.split_once(' ').expect("a description follows the name");
        let output = quorumscope(&["run", name]);
        assert!(lossy_text(&output.stdout).lines().count() <= 15, "{name}");
        assert!(output.status.success(), "{name}: {}{}", lossy_text(&output.stdout), lossy_text(&output.stderr));
    }
    assert!(expect_error(&["run", "leader-crsh"]).contains("did you mean \"leader-crash\""));
    assert!(expect_error(&["run", "no/such/file"]).contains("no such file"));
}

#[test]
fn lessons_and_their_pages_open_by_name() {
    for arguments in [["run", "log-replication/1"], ["figure", "log-replication/1"], ["lesson", "leader-election"]] {
        let output = quorumscope(&arguments);
        assert!(output.status.success(), "{arguments:?}: {}", lossy_text(&output.stderr));
    }
    assert!(expect_error(&["run", "figure-8/9"]).contains("\"figure-8/1\" to \"figure-8/4\""));
}

#[test]
fn files_take_precedence_over_built_in_names() {
    let dir = test_dir("shadowed-names");
    fs::write(dir.join("leader-crash"), "neither a scenario nor a log").expect("the directory is writable");
    let output = Command::new(binary()).args(["run", "leader-crash"]).current_dir(&dir).output();
    assert_eq!(output.expect("the binary starts").status.code(), Some(2));
}
