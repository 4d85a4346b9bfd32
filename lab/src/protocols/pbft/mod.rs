//! What does the laboratory know about PBFT?

mod lies;
pub(crate) mod subject;
