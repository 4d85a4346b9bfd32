//! Presents records to the user: views, timelines, descriptions, explanations, charts and the debugger's steps.

pub mod chart;
mod circumstances;
pub(crate) mod describe;
pub mod equivocation;
pub mod explanation;
mod fold;
pub mod lanes;
#[cfg(test)]
pub(crate) mod lecture_tests;
pub mod members;
pub mod milestone;
#[cfg(test)]
mod names_tests;
pub mod narrate;
pub mod narration;
pub mod operator;
pub mod paper;
pub mod present;
pub(crate) mod record;
#[cfg(test)]
mod run_tests;
pub mod search;
pub mod snapshots;
mod stall;
pub mod state;
#[cfg(test)]
mod status_tests;
pub mod step;
pub mod summary;
mod tabs;
pub mod timeline;
#[cfg(test)]
mod unconfirmed_tests;
pub mod view_model;
pub mod voters;
