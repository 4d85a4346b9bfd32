//! How does JavaScript use a map?
//!
//! This file only converts values; [`quorumscope_map::Map`] documents the methods. Structures leave as JSON.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_federation::agent::{Change, Fault, Ran, Runtime, State};
use quorumscope_federation::scenario::MAX_BYTES;
use quorumscope_map::examples;
use serde::Serialize;
use wasm_bindgen::prelude::*;

#[wasm_bindgen(raw_module = "./map-agent.js")]
extern "C" {
    /// Returns the answer, or nothing if there is no such program. It throws if the program traps.
    #[wasm_bindgen(catch, js_name = runAgent)]
    fn run_agent(
        program: &str,
        request: &[u8],
        get: &dyn Fn(Vec<u8>) -> Option<Vec<u8>>,
        set: &mut dyn FnMut(Vec<u8>, Option<Vec<u8>>),
    ) -> Result<Option<Vec<u8>>, JsValue>;
}

/// Runs programs in the browser's own WebAssembly. That has no fuel, so the page runs only the shipped counter.
#[derive(Debug)]
struct Browser;

impl Runtime for Browser {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> Ran {
        let change = core::cell::RefCell::new(Change::default());
        let get = |key: Vec<u8>| {
            let changed = change.borrow().0.get(&key[..]).cloned();
            changed.unwrap_or_else(|| state.get(&key).cloned()).map(Vec::from)
        };
        let mut set = |key: Vec<u8>, value: Option<Vec<u8>>| {
            change.borrow_mut().0.insert(key.into(), value.map(Bytes::from));
        };
        let ran = run_agent(program, request, &get, &mut set).map_err(|_| Fault::Trap);
        let answer = ran.and_then(|answer| answer.map(Bytes::from).ok_or(Fault::NoProgram));
        Ran { change: change.take(), ..Ran::answering(answer) }
    }
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// `[lessons, rules, bytes]`: pairs of name and scenario, pairs of name and sentence, and the longest scenario.
#[wasm_bindgen]
pub fn catalogue() -> String {
    let rules: Vec<_> = examples::rules().map(|rule| (rule.name(), rule.sentence())).collect();
    json(&(examples::LESSONS, rules, MAX_BYTES))
}

/// The scenario of a cluster of this size.
#[wasm_bindgen]
pub fn sandbox(nodes: u32) -> String {
    examples::sandbox(nodes)
}

/// The scenario that fails without this rule.
#[wasm_bindgen]
pub fn witness(rule: &str) -> String {
    examples::witness(rule)
}

/// One run.
#[wasm_bindgen]
pub struct Run(quorumscope_map::Map);

#[wasm_bindgen]
impl Run {
    /// Throws an `Error` with the position of the mistake.
    #[wasm_bindgen(constructor)]
    pub fn new(text: &str) -> Result<Run, JsError> {
        Ok(Self(quorumscope_map::Map::new(text, Arc::new(Browser))?))
    }

    /// The scenario.
    pub fn text(&self) -> String {
        self.0.text().into()
    }

    /// Returns whether the run goes on.
    #[wasm_bindgen(js_name = runUntil)]
    pub fn run_until(&mut self, end: u32) -> bool {
        self.0.run_until(end);
        !self.0.is_over()
    }

    /// The present time.
    pub fn now(&self) -> u32 {
        self.0.now()
    }

    /// Runs to the next entry of the log.
    pub fn step(&mut self, end: u32) {
        self.0.step(end);
    }

    /// Throws an `Error` if the step is refused.
    pub fn act(&mut self, step: &str) -> Result<(), JsError> {
        self.0.act(step).map_err(|error| JsError::new(&error.message))
    }

    /// A [`quorumscope_map::scene::Setup`].
    pub fn setup(&self) -> String {
        json(&self.0.setup())
    }

    /// A [`quorumscope_map::scene::Frame`].
    pub fn frame(&mut self) -> String {
        json(&self.0.frame())
    }

    /// A [`quorumscope_map::history::Why`], or `null`.
    pub fn why(&self, agent: u32) -> String {
        json(&self.0.why(agent))
    }
}
