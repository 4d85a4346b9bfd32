//! Opens logs, traces, histories and counterexamples of other systems as stories.
//!
//! [`Reader`] takes the bytes of files and gives one [`Story`](crate::Story). [`convert()`] writes them in
//! another format, and [`what_if()`] writes a moment of a story as a scenario. The module does no I/O and builds for
//! wasm. Of the laboratory it links only the linearizability checker and the types of a journal.
//!
//! Each format has one file. `docs/formats.md` says what each one reads and checks.

mod behaviour;
mod ccf_scenario;
mod ccf_trace;
mod convert;
mod draft;
mod etcd_trace;
mod format;
mod guess;
mod history;
mod itf;
mod jepsen;
pub mod journal;
mod linearizability;
pub(crate) mod merge;
mod otlp;
mod own_trace;
mod porcupine;
mod raft_checks;
mod raft_trace;
mod reader;
mod replay;
mod saved;
mod shiviz;
mod shiviz_writer;
mod slices;
mod tlc;
mod what_if;

pub(crate) use behaviour::COUNTEREXAMPLE;
pub use convert::{ConvertError, Converted, Target, convert};
pub(crate) use format::has_no_log;
pub use reader::{MAX_HELD_BYTES, Reader};
pub use what_if::{WhatIfError, what_if};
