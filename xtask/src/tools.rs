//! Provides the wasm tools and npm packages that the build needs.
//!
//! This binary hard-links itself under the tools' names into a subdirectory of the target directory, and prepends that
//! to the PATH of the tools it starts. `wasm-opt` is not used (see `docs/explanation/decisions/build-time.md`).

use crate::paths;
use anyhow::{Context as _, Result, ensure};
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use wasm_bindgen_cli_support::Bindgen;

const NAMES: [&str; 3] = ["wasm-pack", "wasm-bindgen", "wasm-bindgen-test-runner"];

/// Acts as one of the tools if this program was started under its name.
#[cfg(feature = "wasm-pack")]
pub fn answer_to_another_name() -> Option<std::process::ExitCode> {
    use clap::Parser as _;
    use std::process::ExitCode;

    let name = PathBuf::from(env::args_os().next()?);
    let outcome = match name.file_stem()?.to_str()? {
        "wasm-pack" => wasm_pack::command::run_wasm_pack(wasm_pack::Cli::parse().cmd),
        "wasm-bindgen" => wasm_bindgen_cli::wasm_bindgen::run_cli_with_args(env::args_os()),
        "wasm-bindgen-test-runner" => wasm_bindgen_cli::wasm_bindgen_test_runner::run_cli_with_args(env::args_os()),
        _ => return None,
    };
    Some(match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:?}");
            ExitCode::FAILURE
        }
    })
}

/// Returns a command for one of the tools, with the others on its PATH.
pub fn command(name: &str) -> Result<Command> {
    ensure!(cfg!(feature = "wasm-pack"), "this build has no {name}; run ./test wasm-node wasm-browser");
    let dir = link()?;
    let mut path = vec![dir.clone()];
    path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let mut command = Command::new(dir.join(name).with_extension(env::consts::EXE_EXTENSION));
    command.env("PATH", env::join_paths(path)?).current_dir(paths::root());
    Ok(command)
}

fn link() -> Result<PathBuf> {
    let dir = paths::target().join("wasm-tools");
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let this = env::current_exe()?;
    for name in NAMES {
        let link = dir.join(name).with_extension(env::consts::EXE_EXTENSION);
        if link.exists() {
            fs::remove_file(&link)?; // it may be an older build
        }
        fs::hard_link(&this, &link)
            .or_else(|_| fs::copy(&this, &link).map(drop))
            .with_context(|| format!("cannot link {}", link.display()))?;
    }
    Ok(dir)
}

/// Prepares wasm-bindgen to write `name.js` and `name_bg.wasm` for a module, without function names.
pub fn bindgen(module: &Path, name: &str) -> Bindgen {
    let mut bindgen = Bindgen::new();
    bindgen.input_path(module).out_name(name).omit_default_module_path(false).remove_name_section(true).demangle(false);
    bindgen
}

/// Installs the packages of `xtask/package-lock.json`, unless they are installed already.
pub fn npm() -> Result<()> {
    npm_in("xtask")
}

/// Like `npm`, for the lock file in `dir`.
pub fn npm_in(dir: &str) -> Result<()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock();
    let dir = paths::root().join(dir);
    let (wanted, stamp) = (fs::read(dir.join("package-lock.json"))?, dir.join("node_modules/.installed"));
    if fs::read(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    paths::run(Command::new("npm").args(["ci", "--no-audit", "--no-fund", "--prefix"]).arg(&dir))?;
    Ok(fs::write(stamp, wanted)?)
}

/// Whether a program of this name is in PATH.
pub fn has(program: &str) -> bool {
    let name = Path::new(program).with_extension(env::consts::EXE_EXTENSION);
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join(&name).is_file())
}
