//! Builds the documentation site in `dist/docs`.
//!
//! The scripts in `docs/site/` do the work. They get the generated reference data from the `quorumscope` binary. Read
//! next: `docs/explanation/decisions/site.md`.

use crate::{handlers, page, paths, tools};
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// Builds the binary, and replaces `out` with the site.
pub fn build_with_binary(out: &Path) -> Result<()> {
    paths::run(&mut paths::cargo_build(&["--bin", "quorumscope", paths::ALL_EXTRAS]))?;
    build_into(out, &paths::binary())
}

/// Replaces `out` with the site. Its reference comes from `binary`.
pub fn build_into(out: &Path, binary: &Path) -> Result<()> {
    ensure!(page::has_node(), "the documentation site needs Node 26 or newer with npm");
    tools::install_npm_packages_in("docs/site")?;
    // `docs/site/handlers.js` reads this directory.
    let handlers_dir = paths::root().join("target/handlers");
    handlers::extract(&handlers_dir)?;
    handlers::highlight(&handlers_dir)?;
    let mut command = Command::new("node");
    command.current_dir(paths::root()).env("QUORUMSCOPE_BIN", binary);
    paths::run(command.arg("docs/site/build.js").arg(out))
}

/// Builds the page, the binary and the site.
pub fn build_with_page() -> Result<()> {
    page::with_server(|| page::build(page::Build::Release))?;
    build_into(&paths::dist().join("docs"), &paths::binary())
}
