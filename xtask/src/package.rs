//! Builds and tests the npm package.
//!
//! `target/package` holds the publishable package: the wasm modules, the bindings and type declarations from
//! `wasm-bindgen`, and the files that `wasm/package/build.mjs` adds. Its version is the workspace's. This module does
//! not publish. Read next: `events.rs`, which benchmarks the package.

use crate::bindgen::Bindgen;
use crate::{element, page, paths};
use anyhow::{Result, ensure};
use std::path::PathBuf;
use std::process::Command;

/// The output directory of the package.
pub fn output_dir() -> PathBuf {
    paths::root().join("target/package")
}

/// The source directory of the package.
pub fn sources() -> PathBuf {
    paths::root().join("wasm/package")
}

/// Compiles the package's wasm module and returns its path.
pub fn compile() -> Result<PathBuf> {
    let profile = "wasm-release";
    let wasm_target = "wasm32-unknown-unknown";
    let arguments =
        ["build", "--locked", "-p", "quorumscope-wasm", "--lib", "--target", wasm_target, "--profile", profile];
    paths::run(&mut paths::cargo(&arguments))?;
    Ok(paths::target().join(wasm_target).join(profile).join("quorumscope_wasm.wasm"))
}

/// Builds the package.
pub fn build() -> Result<()> {
    ensure!(page::has_node(), "the package needs Node 26 or newer with npm");
    let modules = page::compile(page::Build::Release)?;
    let module = compile()?;

    let dir = output_dir();
    paths::create_empty_dir(&dir)?;
    let bindgen = Bindgen { typescript: true, omit_default_module_path: true, ..Bindgen::default() };
    bindgen.generate(&module, "quorumscope", &dir)?;
    Bindgen::default().generate(&page::compile_command()?, "command", &dir)?;
    page::bind_tabs(&modules, page::Build::Release, &dir)?;
    element::package(&modules, &dir)?;
    page::build_embedded_app(&modules, &dir)?;
    paths::run(Command::new("node").arg(sources().join("build.mjs")).arg(&dir))?;
    eprintln!("the package is in {}", dir.display());
    Ok(())
}

/// Builds the package and runs the named rows of `docs/reference/embed-matrix.md`, or all.
pub fn test_embed_matrix(names: &[String]) -> Result<()> {
    build()?;
    paths::run(Command::new("node").arg(sources().join("matrix/run.mjs")).args(names))
}

/// Builds the package and runs its tests in Node, importing it by name as a user would.
pub fn test() -> Result<()> {
    build()?;
    let consumer_dir = paths::root().join("target/package-user");
    let installed = consumer_dir.join("node_modules/quorumscope");
    paths::create_empty_dir(&consumer_dir)?;
    paths::copy_files(&output_dir(), &installed, |_| true)?;
    paths::copy_files(&sources().join("test"), &consumer_dir, |_| true)?;
    paths::run(Command::new("node").arg("--test").current_dir(&consumer_dir))
}
