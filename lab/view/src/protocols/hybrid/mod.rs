//! Text and display data for the hybrid protocol.

pub(crate) mod event_text;
pub(crate) mod messages;
pub(crate) mod phases;
mod picture;
pub(crate) mod presentation;
mod tally;
