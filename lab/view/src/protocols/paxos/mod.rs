//! Text and display data for Multi-Paxos.

mod board;
pub(crate) mod event_text;
pub(crate) mod messages;
pub(crate) mod phases;
mod picture;
pub(crate) mod presentation;
mod tally;
#[cfg(test)]
mod tests;
