//! What does the laboratory know about HotStuff?

mod explore;
mod lies;
mod rival;
pub mod setup;
pub(crate) mod subject;
