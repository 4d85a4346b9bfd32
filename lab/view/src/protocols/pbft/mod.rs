//! Text and display data for PBFT.

pub(crate) mod batches;
pub(crate) mod event_text;
pub(crate) mod messages;
pub(super) mod new_view;
#[cfg(test)]
pub(crate) mod paper_tests;
pub(crate) mod phases;
pub(crate) mod picture;
pub(crate) mod presentation;
pub(crate) mod tally;
pub(crate) mod variables;
