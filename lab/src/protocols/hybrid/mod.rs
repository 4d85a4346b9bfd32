//! The hybrid in the laboratory.

mod board;
pub(crate) mod describe;
mod explore;
mod lies;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod present;
pub mod setup;
pub(crate) mod subject;
