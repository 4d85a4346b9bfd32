//! Compares the page's load time with that of an older commit. `extras/bench/node/load.mjs` drives the browser.

use crate::{events, page, paths};
use anyhow::Result;
use std::process::Command;

/// Builds the page and the server of this tree and of `commit`, and visits each `rounds` times.
pub fn compare_with_commit(commit: &str, rounds: u32) -> Result<()> {
    let (_, old_tree) = events::check_out(commit)?;
    let build_server = ["build", "--locked", "-p", "quorumscope"];
    for arguments in [&["xtask", "page"][..], &build_server] {
        paths::run(paths::cargo(arguments).current_dir(&old_tree).env_remove("CARGO_TARGET_DIR"))?;
    }
    page::build(page::Build::Release)?;
    paths::run(&mut paths::cargo(&build_server))?;

    let mut command = Command::new("node");
    command.arg(paths::root().join("extras/bench/node/load.mjs")).arg(rounds.to_string());
    for (target, dist) in [(old_tree.join("target"), old_tree.join("dist")), (paths::target(), paths::dist())] {
        command.arg(target.join("debug/quorumscope")).arg(dist);
    }
    paths::run(&mut command)
}
