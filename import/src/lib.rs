//! Opens logs, traces, histories and counterexamples of other systems as stories.
//!
//! [`Reader`] takes the bytes of files and gives one [`Story`](quorumscope_story::Story). [`convert()`] writes them in
//! another format, and [`what_if()`] writes a moment of a story as a scenario. The crate does no I/O and builds for
//! wasm. Of the laboratory it links only the linearizability checker.
//!
//! Each format has one file. `docs/formats.md` says what each one reads and checks.

mod convert;
mod format;
mod merge;
mod reader;
mod saved;
mod slices;
mod what_if;

pub use convert::{ConvertError, Converted, Target, convert};
pub use reader::{MAX_HELD_BYTES, Reader};
pub use what_if::{WhatIfError, what_if};
