//! Tests that run in Node.
#![cfg(target_arch = "wasm32")]

mod extremes;
mod keys;
mod parity;
#[path = "../shared/mod.rs"]
mod shared;
