//! What does the laboratory know about the hybrid?

mod lies;
pub(crate) mod subject;
