//! Builds and tests the documentation site in `dist/docs`.
//!
//! The scripts in `docs/site/` do the work. They get the generated reference data from the `quorumscope` binary. Read
//! next: `docs/explanation/decisions/site.md`.

use crate::{page, paths, tools};
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// Adds the site to `dist/`. The caller has built the page and the binary.
pub fn build() -> Result<()> {
    build_into(&paths::dist().join("docs"))
}

/// Builds the binary, and replaces `out` with the site.
pub fn build_with_binary(out: &Path) -> Result<()> {
    paths::run(&mut paths::cargo_build(&["-p", "quorumscope"]))?;
    build_into(out)
}

fn build_into(out: &Path) -> Result<()> {
    ensure!(page::has_node(), "the documentation site needs Node 20 or newer with npm");
    tools::npm_in("docs/site")?;
    paths::run(node().arg("docs/site/build.js").arg(out))
}

/// Builds the page, the binary and the site.
pub fn build_with_page() -> Result<()> {
    page::with_server(|| page::build(page::Build::Release))?;
    build()
}

/// Builds the site, checks its pages, and runs its examples. The caller has also built the package.
pub fn test() -> Result<()> {
    build()?;
    tools::npm()?;
    let files = ["examples", "figures", "pages", "shell"].map(|name| format!("docs/site/test/{name}.test.js"));
    paths::run(node().args(["--test", "--test-reporter=spec", "--test-concurrency=2"]).args(files))
}

fn node() -> Command {
    let mut command = Command::new("node");
    command.current_dir(paths::root()).env("QUORUMSCOPE_BIN", paths::binary());
    command
}
