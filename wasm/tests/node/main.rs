//! Tests that run in Node.
#![cfg(target_arch = "wasm32")]

mod keys;
mod parity;
#[path = "../shared/mod.rs"]
mod shared;
