//! The page's entry point.
//!
//! The module has two roles: in a window it is the page, and in a worker it runs the simulation. Read `app` next for
//! the page, `source` for the origin of records, and `scene` for the geometry.

mod app;
mod document;
mod heap;
mod home;
mod js;
mod keys;
mod link;
mod model;
mod parts;
mod scene;
mod search;
mod shared;
mod source;
mod words;

use quorumscope_figure::{lessons, scenarios};

fn main() {}

/// Starts the page, or the simulation if this is a worker. `laboratory/start.js` calls it once the module is ready.
///
/// The page runs simulations in `worker`, or in its own thread without one. With a `host`, it is embedded.
#[wasm_bindgen::prelude::wasm_bindgen]
pub fn start(worker: Option<web_sys::Worker>, host: Option<js::embed::Host>) {
    quorumscope_lab::sim::link_driver();
    if !source::worker::serve() {
        yew::Renderer::<app::App>::with_props(source::worker::Props { worker, host }).render();
    }
}

/// Returns the editor's completions between two texts, one per line. `laboratory/editor.js` calls it.
#[wasm_bindgen::prelude::wasm_bindgen]
#[must_use]
pub fn completions(before: &str, after: &str) -> String {
    quorumscope_lab::scenario::completions(before, after).join("\n")
}

#[cfg(test)]
use quorumscope_testing::sweep;
