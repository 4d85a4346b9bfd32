//! What does the laboratory know about the hybrid?

mod explore;
mod lies;
pub mod setup;
pub(crate) mod subject;
