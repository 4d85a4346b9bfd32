//! Provides the wasm tools and npm packages that the build needs.
//!
//! The package `xtask/wasm-tools` is linked under the tools' names into a subdirectory of the target directory.
//! `wasm-opt` is not used (see `docs/explanation/decisions/build-time.md`).

use crate::{features, paths};
use anyhow::{Context as _, Result, ensure};
use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const WASM_TOOL_NAMES: [&str; 3] = ["wasm-pack", "wasm-bindgen", "wasm-bindgen-test-runner"];

/// Builds wasm-pack and its tools. Returns the environment variables for a command that uses them.
pub fn wasm_pack_environment() -> Result<Vec<(&'static str, OsString)>> {
    paths::run(&mut paths::cargo(&["build", "--locked", "-p", "wasm-tools", "-p", features::PACKAGE, "--bins"]))?;
    let mut path = vec![link_wasm_tools()?];
    path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    Ok(vec![
        ("PATH", env::join_paths(path)?),
        // The runner allows 20 s for all tests and 5 s for chromedriver to start, and other builds run beside them.
        ("WASM_BINDGEN_TEST_TIMEOUT", "300".into()),
        ("WASM_BINDGEN_TEST_DRIVER_TIMEOUT", "60".into()),
    ])
}

fn link_wasm_tools() -> Result<PathBuf> {
    let dir = paths::target().join("wasm-tools");
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let executable = paths::target().join("debug/wasm-tools");
    let built_at = fs::metadata(&executable)?.modified()?;
    // Another step may be running the tools, so a current link stays in place.
    let _lock = paths::lock("wasm-tools")?;
    for name in WASM_TOOL_NAMES {
        let link = dir.join(name).with_extension(env::consts::EXE_EXTENSION);
        if let Ok(existing) = fs::metadata(&link) {
            if existing.modified()? >= built_at {
                continue;
            }
            fs::remove_file(&link)?;
        }
        fs::hard_link(&executable, &link)
            .or_else(|_| fs::copy(&executable, &link).map(drop))
            .with_context(|| format!("cannot link {}", link.display()))?;
    }
    Ok(dir)
}

/// Installs the packages of `xtask/package-lock.json`, unless they are installed already.
pub fn install_npm_packages() -> Result<()> {
    install_npm_packages_in("xtask")
}

/// Like `install_npm_packages`, for the lock file in `dir`.
pub fn install_npm_packages_in(dir: &str) -> Result<()> {
    let _lock = paths::lock("npm")?;
    let dir = paths::root().join(dir);
    let lock_file = fs::read(dir.join("package-lock.json"))?;
    let stamp = dir.join("node_modules/.installed");
    if fs::read(&stamp).is_ok_and(|installed| installed == lock_file) {
        return Ok(());
    }
    paths::run(Command::new("npm").args(["ci", "--no-audit", "--no-fund", "--prefix"]).arg(&dir))?;
    Ok(fs::write(stamp, lock_file)?)
}

/// Installs the npm packages, and returns a command that runs one of their programs in the repository's root.
pub fn npm_tool(name: &str) -> Result<Command> {
    install_npm_packages()?;
    let mut command = Command::new(paths::root().join("xtask/node_modules/.bin").join(name));
    command.current_dir(paths::root());
    Ok(command)
}

/// Returns the command that runs one project of `playwright.config.mjs`.
pub fn playwright(project: &str) -> Result<Command> {
    let mut command = npm_tool("playwright")?;
    command.args(["test", "--project", project]);
    Ok(command)
}

/// Fails unless a program of this name is in PATH.
pub fn require(program: &str) -> Result<()> {
    ensure!(is_in_path(program), "`{program}` is not in PATH; see ./test for how to install it");
    Ok(())
}

/// Whether a program of this name is in PATH.
pub fn is_in_path(program: &str) -> bool {
    let name = Path::new(program).with_extension(env::consts::EXE_EXTENSION);
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join(&name).is_file())
}
