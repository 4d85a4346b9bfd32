//! Imports logs, traces, histories and counterexamples from other systems.
//!
//! [`Reader`] consumes the bytes of files and produces one [`Analysis`](crate::Analysis). [`convert()`] converts them
//! to another format, and [`what_if()`] generates a scenario from a point in an analysis. This module does no I/O and
//! builds for wasm. From the laboratory it links only the linearizability checker and the journal types.
//!
//! Each format has its own file. `docs/reference/formats.md` describes what each one reads and checks.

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
pub use reader::{MAX_BUFFERED_BYTES, Reader};
pub use what_if::{WhatIfError, what_if};
