//! Builds and tests the documentation site in `dist/docs`.
//!
//! The scripts in `docs/site/` do the work. They get the generated reference data from the `quorumscope` binary. Read
//! next: `docs/explanation/decisions/site.md`.

use crate::{page, paths, tools};
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// Builds the binary, and replaces `out` with the site.
pub fn build_with_binary(out: &Path) -> Result<()> {
    paths::run(&mut paths::cargo_build(&["--bin", "quorumscope"]))?;
    build_into(out, &paths::binary())
}

fn build_into(out: &Path, binary: &Path) -> Result<()> {
    ensure!(page::has_node(), "the documentation site needs Node 20 or newer with npm");
    tools::npm_in("docs/site")?;
    paths::run(node(binary).arg("docs/site/build.js").arg(out))
}

/// Builds the page, the binary and the site.
pub fn build_with_page() -> Result<()> {
    page::with_server(|| page::build(page::Build::Release))?;
    build_into(&paths::dist().join("docs"), &paths::binary())
}

/// Builds the site, checks its pages, and runs its examples. The caller has also built the package.
pub fn test(binary: &Path) -> Result<()> {
    build_into(&paths::dist().join("docs"), binary)?;
    tools::npm()?;
    let files = ["examples", "figures", "pages", "shell"].map(|name| format!("docs/site/test/{name}.test.js"));
    paths::run(node(binary).args(["--test", "--test-reporter=spec", "--test-concurrency=2"]).args(files))
}

fn node(binary: &Path) -> Command {
    let mut command = Command::new("node");
    command.current_dir(paths::root()).env("QUORUMSCOPE_BIN", binary);
    command
}
