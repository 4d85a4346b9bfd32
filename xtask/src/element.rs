//! Builds the `<quorum-scope>` custom element.
//!
//! The caller compiles the engine. This module generates its JavaScript bindings and runs
//! `wasm/package/element/build.mjs`, which bundles the scripts. Read next: `docs/reference/element.md` for the output
//! files.

use crate::bindgen::Bindgen;
use crate::{package, paths, tools};
use anyhow::Result;
use std::path::Path;
use std::process::Command;

/// The wasm module that runs the figures.
pub const ENGINE: &str = "quorumscope_engine";

/// Writes the loader, the player, the engine from `modules` and the standalone script into `out`.
pub fn build(modules: &Path, out: &Path) -> Result<()> {
    paths::run(&mut bundle_command(modules, out)?)
}

/// Writes the files of [`build`], and `quorumscope/element` with its types.
pub fn package(modules: &Path, out: &Path) -> Result<()> {
    paths::run(bundle_command(modules, out)?.arg("--package"))
}

/// Writes `quorum-scope.app` into `out`. It holds the parts of the laboratory in `page` that run in an element's frame.
pub fn copy_app(page: &Path, out: &Path) -> Result<()> {
    paths::run(Command::new("node").arg(package::sources().join("element/app/build.mjs")).arg(page).arg(out))
}

/// Generates the engine's bindings, and returns the command that bundles them.
fn bundle_command(modules: &Path, out: &Path) -> Result<Command> {
    tools::install_npm_packages()?;
    let bindings_dir = modules.join("element");
    let bindgen = Bindgen { omit_default_module_path: true, ..Bindgen::default() };
    bindgen.generate(&modules.join(ENGINE).with_extension("wasm"), "engine", &bindings_dir)?;
    let mut command = Command::new("node");
    command.arg(package::sources().join("element/build.mjs")).arg(bindings_dir).arg(out);
    Ok(command)
}
