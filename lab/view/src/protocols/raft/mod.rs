//! Text and display data for Raft.

mod causes;
pub(crate) mod event_text;
pub(crate) mod messages;
#[cfg(test)]
pub(crate) mod paper_tests;
pub(crate) mod phases;
mod picture;
pub(crate) mod presentation;
mod rationale;
mod reasons;
mod rounds;
pub(crate) mod variables;
