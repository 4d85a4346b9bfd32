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

fn main() {}

/// Starts the page, or the simulation if this is a worker. `static/start.js` calls it once the module is ready.
///
/// The page runs simulations in `worker`, or in its own thread without one.
#[wasm_bindgen::prelude::wasm_bindgen]
pub fn start(worker: Option<web_sys::Worker>) {
    if !source::worker::serve() {
        yew::Renderer::<app::App>::with_props(source::worker::Props { worker }).render();
    }
}
