//! The JavaScript interface of both wasm modules. `static/tab/worker.js` drives it.
//!
//! This file only converts values; `quorumscope_tabs::tab` has the logic. Times are `performance.now()` milliseconds.

use js_sys::{Array, Uint8Array};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::types::MonoTime;
use quorumscope_tabs::pbft::Attack;
use quorumscope_tabs::tab::{self, Failure, Input, JournalWrite};
use quorumscope_tabs::trust::Invitation;
use serde::Serialize;
use wasm_bindgen::prelude::*;

use crate::pictures::Pictures;

/// Faster and smaller than the default allocator.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

/// Returns the room name in an invitation link, or `undefined` if the link is not an invitation.
#[wasm_bindgen(js_name = roomOf)]
#[must_use]
pub fn room_of(link: &str) -> Option<String> {
    Invitation::from_link(link).map(|invitation| invitation.room.to_string())
}

/// One incarnation of the node in a browser tab.
#[wasm_bindgen]
pub struct Tab {
    tab: tab::Tab<crate::Protocol>,
    /// The journal write that begins this incarnation, until JavaScript takes it.
    first_write: Option<JournalWrite>,
    pictures: Pictures,
}

#[wasm_bindgen]
impl Tab {
    /// Starts the node from the stored keys and frames, and a seed of 32 random bytes.
    ///
    /// # Errors
    /// The link is not an invitation, or the seed is not 32 bytes long.
    #[wasm_bindgen(constructor)]
    pub fn new(link: &str, keys: &[f64], frames: &Array, seed: &[u8], now_ms: f64) -> Result<Self, JsError> {
        let invitation =
            Invitation::from_link(link).ok_or_else(|| JsError::new("the link is not a valid invitation"))?;
        let seed = seed.try_into().map_err(|_| JsError::new("a seed must be 32 bytes"))?;
        let frames = frames.iter().map(|frame| frame.dyn_ref().map(Uint8Array::to_vec).unwrap_or_default());
        let journal = keys.iter().map(|key| *key as u64).zip(frames);
        let (tab, first_write) = tab::Tab::start(invitation, journal, seed, mono_time(now_ms));
        Ok(Self { tab, first_write: Some(first_write), pictures: Pictures::default() })
    }

    /// Takes the storage frame that begins this incarnation, as `[key, bytes, ranges to prune]`.
    #[wasm_bindgen(js_name = startFrame)]
    pub fn start_frame(&mut self) -> JsValue {
        journal_write_to_js(self.first_write.take())
    }

    /// Queues a frame from the relay. `None` means that the connection has closed.
    pub fn receive(&mut self, frame: Option<Vec<u8>>) {
        self.tab.push(frame.map_or(Input::Closed, Input::Frame));
    }

    /// Queues a request: `get`, `set`, `delete`, `attack`, `name`, `predict` or `leave`. The first four produce a
    /// result tagged with `request_id`. The key of `attack` names the attack, and any other key ends it.
    pub fn ask(&mut self, request_id: u32, kind: &str, key: String, value: String) {
        let execute = |operation| Some(Input::Execute(request_id.into(), operation));
        let input = match kind {
            "get" => execute(Operation::Get { key }),
            "set" => execute(Operation::Set { key, value }),
            "delete" => execute(Operation::Delete { key }),
            "attack" => {
                let attack = Attack::ALL.into_iter().find(|attack| attack.name() == key);
                Some(Input::Attack(request_id.into(), attack, value))
            }
            "name" => Some(Input::Name(key)),
            "predict" => key.parse().ok().map(Input::Predict),
            "leave" => Some(Input::Leave),
            _ => None,
        };
        if let Some(input) = input {
            self.tab.push(input);
        }
    }

    /// Returns the time at which the next event loop turn is due, in milliseconds.
    #[wasm_bindgen(js_name = nextTurn)]
    pub fn next_turn(&mut self) -> f64 {
        self.tab.next_turn().0 as f64 / 1_000.0
    }

    /// Begins an event loop turn. Returns the frame to persist, or `null`.
    #[wasm_bindgen(js_name = beginTurn)]
    pub fn begin_turn(&mut self, now_ms: f64) -> JsValue {
        journal_write_to_js(self.tab.begin_turn(mono_time(now_ms)))
    }

    /// Ends the turn. Returns the frames to send to the relay, and each result as `[request_id, value, code, message]`.
    #[wasm_bindgen(js_name = endTurn)]
    pub fn end_turn(&mut self) -> JsValue {
        let output = self.tab.end_turn();
        let to_js_tuple = |(request_id, outcome): (u64, Result<Option<String>, Failure>)| match outcome {
            Ok(value) => (request_id, value, None, None),
            Err(failure) => (request_id, None, Some(failure), Some(failure.to_string())),
        };
        let results: Vec<_> = output.outcomes.into_iter().map(to_js_tuple).collect();
        to_js(&(output.frames, results))
    }

    /// Returns the state that the tab displays.
    #[must_use]
    pub fn screen(&self) -> JsValue {
        to_js(&self.tab.screen())
    }

    /// Returns `[cluster, cluster after a crash, log]` as SVG, with `null` for each picture that has not changed.
    pub fn pictures(&mut self) -> JsValue {
        to_js(&self.pictures.update(&self.tab.screen()))
    }
}

fn mono_time(milliseconds: f64) -> MonoTime {
    MonoTime((milliseconds * 1_000.0) as u64)
}

fn journal_write_to_js(write: Option<JournalWrite>) -> JsValue {
    to_js(&write.map(|JournalWrite { key, bytes, prune }| (key, bytes, prune)))
}

/// Serializes a value, or returns `null` if a number is too large for JavaScript. Terms, indexes and keys never are.
fn to_js(value: &impl Serialize) -> JsValue {
    value.serialize(&serde_wasm_bindgen::Serializer::new().serialize_missing_as_null(true)).unwrap_or(JsValue::NULL)
}
