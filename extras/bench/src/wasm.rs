//! JavaScript bindings for the peer loop. `cargo xtask bench-peers-wasm` runs them in Node.

use wasm_bindgen::prelude::wasm_bindgen;

use crate::{CONTENDERS, Race, Setup};

/// The allocator of the npm package, for all contenders.
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

/// A running benchmark of one implementation.
#[wasm_bindgen]
pub struct Loop(Race);

#[wasm_bindgen]
impl Loop {
    /// Starts a cluster of the implementation at index `position` of `contenders()`.
    #[wasm_bindgen(constructor)]
    pub fn new(
        position: usize,
        nodes: u32,
        payload_bytes: usize,
        batch: usize,
        compact_every: Option<u32>,
    ) -> Result<Self, String> {
        let contender = CONTENDERS.get(position).ok_or("there is no such contender")?;
        let setup = Setup { nodes, payload_bytes, batch, compact_every: compact_every.map(u64::from) };
        Ok(Self(Race::start(contender, &setup)))
    }

    /// Commits at least `commands` commands in whole batches, and returns the actual number.
    pub fn run(&mut self, commands: usize) -> f64 {
        self.0.run(commands) as f64
    }

    /// Fails unless every node has applied every command once and in order.
    pub fn finish(&mut self) -> Result<(), String> {
        self.0.finish()
    }
}

/// Returns the names of the benchmarked implementations.
#[wasm_bindgen]
pub fn contenders() -> Vec<String> {
    CONTENDERS.iter().map(|contender| contender.name.to_owned()).collect()
}
