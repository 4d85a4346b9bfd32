//! Acts as `wasm-pack`, `wasm-bindgen` or `wasm-bindgen-test-runner`, depending on the executable's name.
//!
//! The tools are linked as libraries, so `Cargo.lock` pins them to the workspace's `wasm-bindgen` and nothing has to be
//! installed. `xtask/src/tools.rs` creates the links.

use anyhow::{Result, bail};
use clap::Parser as _;
use std::env;
use std::path::PathBuf;

fn main() -> Result<()> {
    let program = PathBuf::from(env::args_os().next().unwrap_or_default());
    match program.file_stem().and_then(|name| name.to_str()) {
        Some("wasm-pack") => wasm_pack::command::run_wasm_pack(wasm_pack::Cli::parse().cmd),
        Some("wasm-bindgen") => wasm_bindgen_cli::wasm_bindgen::run_cli_with_args(env::args_os()),
        Some("wasm-bindgen-test-runner") => {
            wasm_bindgen_cli::wasm_bindgen_test_runner::run_cli_with_args(env::args_os())
        }
        _ => bail!("start this program through a link named wasm-pack, wasm-bindgen or wasm-bindgen-test-runner"),
    }
}
