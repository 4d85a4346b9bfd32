//! The cells of the table in `docs/reference/faults.md`: one kind of cluster under one fault.
//!
//! A cell asserts what must hold, and returns what the client and the operator saw. Its argument `kind` is a protocol,
//! `shards` or `federation`. The last two need an executable with the feature `federation`.

pub mod cells;
pub mod full_disk;
mod trial;

/// The result of one run.
pub struct CellResult {
    /// The behaviour that a client saw.
    pub client: String,
    /// The symptoms that the operator saw, and the remedy.
    pub operator: String,
}
