//! The wasm module of `analysis.html`, which visualizes logs, traces and histories from other systems.
//!
//! The module has two roles: in a worker it parses files into an `Analysis`, and in the window it displays one. Read
//! `model` next for the state, `scene` for the geometry, and `parts` for the markup.

mod app;
mod index;
mod js;
mod model;
mod parts;
mod scene;
#[cfg(test)]
mod tests;
mod window;
mod words;

/// Faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

fn main() {}
