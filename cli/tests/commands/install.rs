//! Tests of an installed binary: shell completions, and `serve` outside the repository.

use std::process::Command;

use super::{folder, quorumscope, refused, text};

#[test]
fn bash_completes_commands_and_options_but_no_hidden_command() {
    let ask = r#"eval "$("$0" completions bash)"; COMP_WORDS=(quorumscope "$@"); COMP_CWORD=$#
        _quorumscope quorumscope "${COMP_WORDS[$#]}" "${COMP_WORDS[$# - 1]}"; echo "${COMPREPLY[@]}""#;
    for (typed, offered) in [(&["ex"][..], "explore exhaust"), (&["serve", "--li"], "--listen"), (&["ref"], "")] {
        let output = Command::new("bash").args(["-c", ask, env!("CARGO_BIN_EXE_quorumscope")]).args(typed).output();
        assert_eq!(text(&output.expect("bash starts").stdout).trim(), offered);
    }
}

#[test]
fn other_shells_get_a_script_and_an_unknown_one_is_refused() {
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        assert!(text(&quorumscope(&["completions", shell]).stdout).contains("allow-host"), "{shell}");
    }
    assert!(refused(&["completions", "csh"]).contains("zsh"));
}

#[test]
#[cfg(not(feature = "embed-page"))]
fn a_binary_without_a_page_says_how_to_get_one() {
    let mut serve = Command::new(env!("CARGO_BIN_EXE_quorumscope"));
    let output = serve.arg("serve").current_dir(folder("no-page")).output().expect("the binary starts");
    assert_eq!(output.status.code(), Some(3));
    assert!(text(&output.stderr).contains("cargo xtask dist"));
}
