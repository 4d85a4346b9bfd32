//! What does the laboratory know about PBFT?

mod explore;
mod lies;
pub mod setup;
pub(crate) mod subject;
