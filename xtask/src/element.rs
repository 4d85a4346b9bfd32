//! Builds and tests the `<quorum-scope>` custom element.
//!
//! The caller compiles the engine. This module generates its JavaScript bindings and runs
//! `wasm/package/element/build.mjs`, which bundles the scripts. Read next: `docs/reference/element.md` for the output
//! files.

use crate::bindgen::Bindgen;
use crate::{package, paths, tools};
use anyhow::Result;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const ENGINE: &str = "quorumscope_engine.wasm";

/// The compiled engine, before wasm-bindgen.
pub fn engine_path() -> PathBuf {
    paths::target().join("wasm32-unknown-unknown/wasm-page").join(ENGINE)
}

/// Writes the loader, the player, the engine and the standalone script into `out`.
pub fn build(out: &Path) -> Result<()> {
    paths::run(&mut split_and_prepare_bundler(out)?)
}

/// Like [`build`], for the unoptimised engine in `modules`. That engine is not split.
pub fn build_unsplit(modules: &Path, out: &Path) -> Result<()> {
    tools::install_npm_packages()?;
    let bindings_dir = paths::root().join("target/element-dev");
    paths::create_empty_dir(&bindings_dir)?;
    let bindgen = Bindgen { omit_default_module_path: true, ..Bindgen::default() };
    bindgen.generate(&modules.join(ENGINE), "engine", &bindings_dir)?;
    paths::run(&mut bundle_command(&bindings_dir, out))
}

/// Writes the files of [`build`], and `quorumscope/element` with its types.
pub fn package(out: &Path) -> Result<()> {
    paths::run(split_and_prepare_bundler(out)?.arg("--package"))
}

/// Writes `quorum-scope.app` into `out`. It holds the parts of the laboratory in `page` that run in an element's frame.
pub fn copy_app(page: &Path, out: &Path) -> Result<()> {
    paths::run(Command::new("node").arg(package::sources().join("element/app/build.mjs")).arg(page).arg(out))
}

fn split_and_prepare_bundler(out: &Path) -> Result<Command> {
    tools::install_npm_packages()?;
    let bindings_dir = paths::root().join("target/element");
    fs::create_dir_all(&bindings_dir)?;
    crate::size::split(&engine_path(), "engine", &bindings_dir)?;
    Ok(bundle_command(&bindings_dir, out))
}

fn bundle_command(bindings_dir: &Path, out: &Path) -> Command {
    let mut command = Command::new("node");
    command.arg(package::sources().join("element/build.mjs")).arg(bindings_dir).arg(out);
    command
}

/// Runs the browser tests against `dist/`.
pub fn test() -> Result<()> {
    if !paths::dist().join("quorum-scope.js").exists() {
        crate::page::build(crate::page::Build::Release)?;
    }
    tools::install_npm_packages_in("wasm/package/element/test")?;
    paths::run(&mut tools::playwright("element")?)
}
