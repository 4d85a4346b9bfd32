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

/// The wasm module of the simulator.
pub const SIMULATOR: &str = "quorumscope_simulator";

/// The wasm module of `npx quorumscope`.
pub const COMMAND: &str = "quorumscope_command";

/// The build profile of the simulator. The package's other modules always share the page's libraries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// `wasm-release`: fast, as shipped to users. It compiles the core and the laboratory once more.
    Release,
    /// `wasm-page`: slower, but only linked from the libraries that the page has compiled.
    Page,
}

/// Compiles the simulator and returns the path of its module.
fn compile_simulator(profile: Profile) -> Result<PathBuf> {
    let dir = match profile {
        Profile::Page => page::compile_only(page::Build::Release, &[SIMULATOR])?,
        Profile::Release => {
            let wasm = "wasm32-unknown-unknown";
            let mut command = paths::cargo_build(&["-p", "quorumscope-wasm", "--bin", SIMULATOR]);
            paths::run(command.args(["--target", wasm, "--profile", "wasm-release"]))?;
            paths::target().join(wasm).join("wasm-release")
        }
    };
    Ok(dir.join(SIMULATOR).with_extension("wasm"))
}

/// Builds the package.
pub fn build(profile: Profile) -> Result<()> {
    ensure!(page::has_node(), "the package needs Node 26 or newer with npm");
    let modules = page::compile(page::Build::Release, page::Pages::WithoutExtras)?;
    page::compile_only(page::Build::Release, &[COMMAND])?;
    let simulator = compile_simulator(profile)?;

    let dir = output_dir();
    paths::create_empty_dir(&dir)?;
    let bindgen = Bindgen { typescript: true, omit_default_module_path: true, ..Bindgen::default() };
    bindgen.generate(&simulator, "quorumscope", &dir)?;
    Bindgen::default().generate(&modules.join(COMMAND).with_extension("wasm"), "command", &dir)?;
    page::bind_tabs(&modules, page::Build::Release, &dir)?;
    element::package(&modules, &dir)?;
    page::build_embedded_app(&modules, &dir)?;
    paths::run(Command::new("node").arg(sources().join("build.mjs")).arg(&dir))?;
    eprintln!("the package is in {}", dir.display());
    Ok(())
}

/// Builds the package and runs the named rows of `docs/reference/embed-matrix.md`, or all.
pub fn test_embed_matrix(names: &[String]) -> Result<()> {
    build(Profile::Release)?;
    paths::run(Command::new("node").arg(sources().join("matrix/run.mjs")).args(names))
}

/// Builds the package and runs its tests in Node, importing it by name as a user would.
pub fn test(profile: Profile) -> Result<()> {
    build(profile)?;
    let consumer_dir = paths::root().join("target/package-user");
    let installed = consumer_dir.join("node_modules/quorumscope");
    paths::create_empty_dir(&consumer_dir)?;
    paths::copy_files(&output_dir(), &installed, |_| true)?;
    paths::copy_files(&sources().join("test"), &consumer_dir, |_| true)?;
    paths::run(Command::new("node").arg("--test").current_dir(&consumer_dir))
}
