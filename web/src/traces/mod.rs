//! Trace files: saving a run, and opening a file. `bin/quorumscope_traces.rs` is their codec.

pub mod app;
pub mod model;
pub mod restatement;
pub mod source;
