//! The WebAssembly module behind `map.html`. Empty on native targets.

#[cfg(target_family = "wasm")]
mod js;

/// Faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

fn main() {}
