//! The WebAssembly module of the npm package's simulator. On native targets this binary does nothing.
//!
//! Cargo applies link-time optimisation to a binary, but not to a crate that is both a `cdylib` and an `rlib`.

#[cfg(target_family = "wasm")]
use quorumscope_wasm as _;

fn main() {}
