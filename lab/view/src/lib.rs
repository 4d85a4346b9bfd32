//! Turns the records of a run into views, timelines and text.
//!
//! The records come from the simulator in `quorumscope-lab`, from a live cluster or from a trace file. A [`View`] is
//! the fold of all records up to a cursor. Nothing here knows a pixel or a colour.
//!
//! | module | produces |
//! | --- | --- |
//! | [`timeline`] | the view at any position of a run |
//! | [`view_model`] | the symbols, labels and tallies of a view |
//! | [`event_list`] | one line for each record |
//! | [`captions`] | the main event of a moment, in a sentence |
//! | [`causes`] | why a record happened, an entry is committed, or a node has its role |
//! | [`run_summary`] | a whole run in a few lines |
//! | [`step`] | one step of a node with the paper's rules, for the debugger |
//! | [`lanes`], [`chart`] | space-time diagrams and phase charts |
//!
//! `protocols/<name>/` has each protocol's part. Its `event_text.rs` words the events, and its `presentation.rs` fills
//! in a [`Presentation`](presentation::Presentation).

#[cfg(test)]
mod application_tests;
pub mod captions;
pub mod causes;
pub mod chart;
mod circumstances;
pub mod equivocation;
pub mod event_list;
mod event_text;
mod fold;
pub mod incidents;
pub mod lanes;
#[cfg(test)]
mod lecture_tests;
pub mod machine_state;
pub mod members;
pub mod milestone;
#[cfg(test)]
mod names_tests;
pub mod operator;
pub mod paper;
pub mod presentation;
mod protocols;
mod record_text;
pub mod run_summary;
#[cfg(test)]
mod run_tests;
pub mod search;
pub mod slow_motion;
pub mod snapshots;
mod stall;
#[cfg(test)]
mod status_tests;
pub mod step;
mod tabs;
mod text;
pub mod timeline;
#[cfg(test)]
mod unconfirmed_tests;
mod view;
pub mod view_model;
pub mod voters;

pub use presentation::ProtocolExt;
pub use view::{Failure, Rejection, RejectionReason, TabsView, View};

#[cfg(test)]
use quorumscope_testing::sweep;
