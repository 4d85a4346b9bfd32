//! The WebAssembly module behind `npx quorumscope`. On native targets this binary does nothing.

#[cfg(target_family = "wasm")]
mod command;

/// Faster than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

fn main() {}
