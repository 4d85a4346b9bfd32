//! How does the page begin?
//!
//! The module serves two ends: in a window it is the page, in a worker the
//! simulation beside it. Read `app` next for the page, `source` for where the
//! records come from, `scene` for what is drawn where.

mod app;
mod document;
mod js;
mod keys;
mod link;
mod model;
mod parts;
mod scene;
mod shared;
mod source;
mod words;

use quorumscope_figure::{lessons, scenarios};

/// Faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

fn main() {
    if !source::worker::serve() {
        yew::Renderer::<app::App>::new().render();
    }
}
