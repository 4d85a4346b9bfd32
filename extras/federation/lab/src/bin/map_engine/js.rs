//! JavaScript bindings for the map.
//!
//! This module only converts values; [`quorumscope_federation_lab::map::Run`] documents the methods. Structures are
//! returned as JSON.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_federation::agent::{Fault, RunResult, Runtime, State, WriteSet};
use quorumscope_federation::shard;
use quorumscope_federation_lab::map::shards::Shards;
use quorumscope_federation_lab::map::{Map, examples};
use quorumscope_federation_lab::scenario::{MAX_BYTES, ShardScenario};
use serde::Serialize;
use wasm_bindgen::prelude::*;

#[wasm_bindgen(raw_module = "./agent.js")]
extern "C" {
    /// Returns the response, or `None` if there is no such program. Throws if the program traps.
    #[wasm_bindgen(catch, js_name = runAgent)]
    fn run_agent(
        program: &str,
        request: &[u8],
        get: &dyn Fn(Vec<u8>) -> Option<Vec<u8>>,
        set: &mut dyn FnMut(Vec<u8>, Option<Vec<u8>>),
    ) -> Result<Option<Vec<u8>>, JsValue>;
}

/// Runs programs in the browser's WebAssembly engine. It has no fuel limit, so the page runs only the built-in counter.
#[derive(Debug)]
struct BrowserRuntime;

impl Runtime for BrowserRuntime {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult {
        let change = core::cell::RefCell::new(WriteSet::default());
        let get = |key: Vec<u8>| {
            let pending_write = change.borrow().0.get(&key[..]).cloned();
            pending_write.unwrap_or_else(|| state.get(&key).cloned()).map(Vec::from)
        };
        let mut set = |key: Vec<u8>, value: Option<Vec<u8>>| {
            change.borrow_mut().0.insert(key.into(), value.map(Bytes::from));
        };
        let result = run_agent(program, request, &get, &mut set).map_err(|_| Fault::Trap);
        let response = result.and_then(|response| response.map(Bytes::from).ok_or(Fault::NoProgram));
        RunResult { change: change.take(), ..RunResult::with_response(response) }
    }
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Returns `[lessons, shards, rules, bytes]`: pairs of lesson name and scenario; the shard scenario; pairs of rule name
/// and description, for agents and for shards; and the maximum scenario size.
#[wasm_bindgen]
pub fn catalogue() -> String {
    let agents: Vec<_> = examples::rules().map(|rule| (rule.name(), rule.sentence())).collect();
    let shards: Vec<_> = shard::Rule::ALL.iter().map(|rule| (rule.name(), rule.sentence())).collect();
    to_json(&(examples::LESSONS, examples::SHARDS, [agents, shards], MAX_BYTES))
}

/// Returns a scenario for a cluster of this size.
#[wasm_bindgen]
pub fn sandbox(nodes: u32) -> String {
    examples::sandbox(nodes)
}

/// Returns a scenario that fails because this rule is disabled.
#[wasm_bindgen]
pub fn witness(rule: &str) -> String {
    examples::witness(rule)
}

enum RunKind {
    Agents(Box<Map>),
    Shards(Box<Shards>),
}

/// One run, and its scenario.
#[wasm_bindgen]
pub struct Run {
    kind: RunKind,
    scenario: String,
}

impl Run {
    fn as_dyn(kind: &mut RunKind) -> &mut dyn quorumscope_federation_lab::map::Run {
        match kind {
            RunKind::Agents(map) => &mut **map,
            RunKind::Shards(shards) => &mut **shards,
        }
    }
}

#[wasm_bindgen]
impl Run {
    /// Parses a scenario. Throws an `Error` with the position of any mistake.
    #[wasm_bindgen(constructor)]
    pub fn new(text: String) -> Result<Run, JsError> {
        let kind = if ShardScenario::is_shard_scenario(&text) {
            RunKind::Shards(Box::new(Shards::new(&text)?))
        } else {
            RunKind::Agents(Box::new(Map::new(&text, Arc::new(BrowserRuntime))?))
        };
        Ok(Self { kind, scenario: text })
    }

    /// Advances by one millisecond, unless the run is over or has reached `end`. Returns whether it advanced.
    pub fn tick(&mut self, end: u32) -> bool {
        let run = Self::as_dyn(&mut self.kind);
        if run.now() >= end || run.is_over() {
            return false;
        }
        run.tick();
        true
    }

    /// Runs to the next entry of the log.
    pub fn step(&mut self, end: u32) {
        Self::as_dyn(&mut self.kind).step(end);
    }

    /// Applies a step and returns the extended scenario. Throws an `Error` if the step is rejected.
    pub fn act(&mut self, step: &str) -> Result<String, JsError> {
        Self::as_dyn(&mut self.kind).act(&mut self.scenario, step).map_err(|error| JsError::new(&error.message))?;
        Ok(self.scenario.clone())
    }

    /// A [`quorumscope_federation_lab::map::scene::Setup`].
    pub fn setup(&self) -> String {
        to_json(&match &self.kind {
            RunKind::Agents(map) => map.setup(),
            RunKind::Shards(shards) => shards.setup(),
        })
    }

    /// A [`quorumscope_federation_lab::map::scene::Frame`], or a [`quorumscope_federation_lab::map::shards::Frame`].
    pub fn frame(&mut self) -> String {
        match &mut self.kind {
            RunKind::Agents(map) => to_json(&map.frame()),
            RunKind::Shards(shards) => to_json(&shards.frame()),
        }
    }

    /// A [`quorumscope_federation_lab::map::history::PlacementReasons`], or `null`.
    pub fn why(&self, agent: u32) -> String {
        let reasons = match &self.kind {
            RunKind::Agents(map) => map.placement_reasons(agent),
            RunKind::Shards(_) => None,
        };
        to_json(&reasons)
    }
}
