//! JavaScript bindings for the simulator: a deterministic, headless cluster.
//!
//! ```js
//! import init, { Simulation } from "quorumscope";
//! await init();
//! const sim = new Simulation({ protocol: "raft", nodes: 5, seed: 7 });
//! sim.runUntil(1000);
//! sim.crash(sim.view().nodes.find(n => n.role === "leader" && n.liveness === "up").id);
//! ```
//!
//! The same scenario, seed and commands give the same digest as a native build. See `simulation` for the API and
//! `shapes` for the objects that it returns.

mod convert;
mod error;
pub mod history;
mod memory;
pub mod shapes;
mod simulation;

pub use error::Error;
pub use simulation::Simulation;

use wasm_bindgen::prelude::wasm_bindgen;

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = shapes::DECLARATIONS;

/// Faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();
