//! Builds and tests the npm package.
//!
//! `target/package` holds the publishable package: the wasm module, the bindings and type declarations from
//! `wasm-bindgen`, and the files that `wasm/package/build.mjs` adds. Its version is the workspace's. This module does
//! not publish. Read next: `events.rs`, which benchmarks the package.

use crate::{element, page, place, tools};
use anyhow::{Context as _, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The output directory of the package.
pub fn folder() -> PathBuf {
    place::root().join("target/package")
}

/// The source directory of the package.
pub fn sources() -> PathBuf {
    place::root().join("wasm/package")
}

/// Builds the package.
pub fn build() -> Result<()> {
    ensure!(page::has_node(), "the package needs Node 20 or newer with npm");
    let modules = page::compile(page::Build::Release)?;
    let (profile, wasm) = ("wasm-release", "wasm32-unknown-unknown");
    let arguments = ["build", "--locked", "-p", "quorumscope-wasm", "--lib", "--target", wasm, "--profile", profile];
    place::run(&mut place::cargo(&arguments))?;
    let module = place::target().join(wasm).join(profile).join("quorumscope_wasm.wasm");

    let folder = folder();
    place::empty(&folder)?;
    tools::bindgen(&module, "quorumscope")
        .web(true)?
        .typescript(true)
        .omit_default_module_path(true)
        .generate(&folder)?;
    page::bind(&modules.join(page::TAB).with_extension("wasm"), page::TAB, page::Build::Release, &folder)?;
    element::package(&folder)?;
    place::run(Command::new("node").arg(sources().join("build.mjs")).arg(&folder))?;
    eprintln!("the package is in {}", folder.display());
    Ok(())
}

/// Builds the package and runs the named rows of `docs/reference/embed-matrix.md`, or all.
pub fn matrix(names: &[String]) -> Result<()> {
    build()?;
    place::run(Command::new("node").arg(sources().join("matrix/run.mjs")).args(names))
}

/// Builds the package and runs its tests in Node, importing it by name as a user would.
pub fn test() -> Result<()> {
    build()?;
    let user = place::root().join("target/package-user");
    let installed = user.join("node_modules/quorumscope");
    place::empty(&user)?;
    fs::create_dir_all(&installed)?;
    copy_files(&folder(), &installed)?;
    copy_files(&sources().join("test"), &user)?;
    place::run(Command::new("node").arg("--test").current_dir(&user))
}

/// Copies the files of one directory, without recursing into subdirectories.
pub fn copy_files(from: &Path, to: &Path) -> Result<()> {
    for entry in fs::read_dir(from).with_context(|| format!("cannot read {}", from.display()))? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}
