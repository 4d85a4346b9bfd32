//! What does the laboratory know about Raft?

mod explore;
mod hunt;
pub mod setup;
pub(crate) mod subject;
